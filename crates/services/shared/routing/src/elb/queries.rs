//! Reads that follow the relations between rows.

use barque_service_kit::{Resource, StoreError, Stored, View};

use super::resources::{BY_SECURITY_GROUP, BY_SUBNET};
use super::{Listener, LoadBalancer, Node, Rule, TargetGroup};

/// The state of a load balancer, which is derived from its nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Status {
    /// No node serves yet, for the given reason.
    Provisioning(String),
    /// At least one node serves, and none reports an error.
    Active,
    /// A node reports the given errors.
    Impaired(String),
}

impl LoadBalancer {
    /// Returns the listeners, sorted by ID.
    ///
    /// # Errors
    ///
    /// Returns an error if a row cannot be decoded. So do the other reads.
    pub fn listeners(&self, view: &View<'_>) -> Result<Vec<Stored<Listener>>, StoreError> {
        view.referrers(&Self::key(&self.id()), None).collect()
    }

    /// Returns the nodes, sorted by instance.
    ///
    /// # Errors
    ///
    /// Returns an error if a row cannot be decoded.
    pub fn nodes(&self, view: &View<'_>) -> Result<Vec<Stored<Node>>, StoreError> {
        view.list(&format!("{}:", self.id()), None).collect()
    }

    /// Returns the state and its reason.
    ///
    /// # Errors
    ///
    /// Returns an error if a row cannot be decoded.
    pub fn status(&self, view: &View<'_>) -> Result<Status, StoreError> {
        let nodes = self.nodes(view)?;
        let mut errors: Vec<&str> = nodes.iter().flat_map(|node| &node.errors).map(String::as_str).collect();
        errors.sort_unstable();
        errors.dedup();
        Ok(if !errors.is_empty() {
            Status::Impaired(errors.join("; "))
        } else if nodes.iter().any(|node| node.is_ready) {
            Status::Active
        } else if nodes.is_empty() {
            let reason = "No container instance hosts the load balancer yet. It needs an active instance whose \
                          agent has an ingress address and, for an internal load balancer or ip targets, runs as root.";
            Status::Provisioning(reason.into())
        } else {
            Status::Provisioning("The proxies have not applied the configuration yet.".into())
        })
    }
}

impl Listener {
    /// Returns the rules in the order of evaluation: by priority, and the default rule last.
    ///
    /// # Errors
    ///
    /// Returns an error if a row cannot be decoded.
    pub fn rules(&self, view: &View<'_>) -> Result<Vec<Stored<Rule>>, StoreError> {
        let mut rules: Vec<Stored<Rule>> =
            view.referrers(&Self::key(&self.id()), None).collect::<Result<_, _>>()?;
        rules.sort_by_key(|rule| (rule.is_default(), rule.priority));
        Ok(rules)
    }
}

impl TargetGroup {
    /// Returns the load balancer whose rules forward to this group. There is at most one.
    ///
    /// # Errors
    ///
    /// Returns an error if a row cannot be decoded.
    pub fn load_balancer(&self, view: &View<'_>) -> Result<Option<Stored<LoadBalancer>>, StoreError> {
        let rule = view.referrers::<Rule>(&Self::key(&self.id()), None).next().transpose()?;
        rule.map_or(Ok(None), |rule| view.get(rule.load_balancer()))
    }

    /// Returns the groups of a Classic load balancer, one for each listener.
    ///
    /// # Errors
    ///
    /// Returns an error if a row cannot be decoded.
    pub fn of_classic(view: &View<'_>, load_balancer: &str) -> Result<Vec<Stored<Self>>, StoreError> {
        view.referrers(&LoadBalancer::key(load_balancer), None).collect()
    }
}

/// Returns the load balancers that use a subnet, which prevent its deletion.
///
/// # Errors
///
/// Returns an error if a row cannot be decoded.
pub fn users_of_subnet(view: &View<'_>, subnet: &str) -> Result<Vec<Stored<LoadBalancer>>, StoreError> {
    view.find(BY_SUBNET, subnet, None).collect()
}

/// Returns the load balancers that use a security group, which prevent its deletion.
///
/// # Errors
///
/// Returns an error if a row cannot be decoded.
pub fn users_of_security_group(
    view: &View<'_>,
    group: &str,
) -> Result<Vec<Stored<LoadBalancer>>, StoreError> {
    view.find(BY_SECURITY_GROUP, group, None).collect()
}
