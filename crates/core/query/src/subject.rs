//! The interface through which expressions read an instance.

/// A container instance as seen by the query language.
///
/// Methods return borrowed data, so that a view over the state needs no copies.
pub trait Subject {
    /// Returns whether the agent is connected.
    fn agent_connected(&self) -> bool;

    /// Returns the agent's version, such as `1.14.5`, or `None` if it is unknown.
    fn agent_version(&self) -> Option<&str>;

    /// Returns the EC2 instance ID, or `None` for an instance outside EC2.
    fn ec2_instance_id(&self) -> Option<&str>;

    /// Returns the registration time in milliseconds since the Unix epoch.
    fn registered_at_ms(&self) -> u64;

    /// Returns the number of running tasks.
    fn running_tasks_count(&self) -> u64;

    /// Returns the value of a built-in or custom attribute. An attribute without a value is `Some("")`.
    fn attribute(&self, name: &str) -> Option<&str>;

    /// Returns whether `accept` returns true for the group of any task on the instance. The call order is
    /// unspecified.
    fn any_task_group(&self, accept: &mut dyn FnMut(&str) -> bool) -> bool;

    /// Returns whether a task of the group runs on the instance. Override this if an index is faster.
    fn has_task_group(&self, name: &str) -> bool {
        self.any_task_group(&mut |group| group == name)
    }
}
