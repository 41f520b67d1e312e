//! The options with which an operator states the grant of a join token.

use barque_model::{ClusterName, Grant, HostRole, Invalid};
use clap::Args;

/// What the hosts that join with a token are trusted with.
#[derive(Debug, Args)]
pub struct GrantOptions {
    /// Cluster into which the agents may register; with this option they have only the roles that --role names
    /// [default: the cluster `default`, with all roles]
    #[arg(long, value_name = "NAME", conflicts_with = "master")]
    cluster: Option<String>,
    /// Roles of the agents: `ingress` hosts load balancers and receives their TLS keys, `kubernetes` runs
    /// Kubernetes nodes, and `fargate` runs the Fargate tasks of every cluster and receives their secrets
    #[arg(long = "role", value_name = "ROLE", value_delimiter = ',', conflicts_with = "master")]
    roles: Vec<HostRole>,
    /// Instance group of which the agents are members, as a capacity provider names it
    #[arg(long, value_name = "NAME", conflicts_with = "master")]
    group: Option<String>,
}

impl GrantOptions {
    /// Returns the grant.
    ///
    /// # Errors
    ///
    /// Returns an error if a name is invalid.
    pub fn grant(&self) -> Result<Grant, Invalid> {
        let mut grant =
            self.cluster.as_deref().map(ClusterName::new).transpose()?.map(Grant::new).unwrap_or_default();
        if !self.roles.is_empty() {
            grant.roles = self.roles.iter().copied().collect();
        }
        grant.with_group(self.group.clone())
    }
}
