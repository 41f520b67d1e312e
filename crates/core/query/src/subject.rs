//! What an expression is asked about.

/// A container instance as the query language sees it.
///
/// Methods borrow, so that a view over the state answers without copying.
pub trait Subject {
    /// Whether the agent is connected.
    fn agent_connected(&self) -> bool;

    /// The agent's version, as `1.14.5`; `None` while it is unknown.
    fn agent_version(&self) -> Option<&str>;

    /// The EC2 instance id; `None` for an instance outside EC2.
    fn ec2_instance_id(&self) -> Option<&str>;

    /// When the instance was registered, in milliseconds since 1970 UTC.
    fn registered_at_ms(&self) -> u64;

    /// How many tasks run on the instance.
    fn running_tasks_count(&self) -> u64;

    /// The value of an attribute, built in or custom. An attribute without a value is `Some("")`: it exists.
    fn attribute(&self, name: &str) -> Option<&str>;

    /// Whether `accept` says yes to the group of any task on the instance; it may be asked in any order.
    fn any_task_group(&self, accept: &mut dyn FnMut(&str) -> bool) -> bool;

    /// Whether a task of the group runs here. Override it where an index answers faster.
    fn has_task_group(&self, name: &str) -> bool {
        self.any_task_group(&mut |group| group == name)
    }
}
