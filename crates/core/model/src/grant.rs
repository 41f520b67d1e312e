//! What the masters trust a host with. A join token carries a grant, and the state keeps it for the instance that
//! joined with the token until that instance is deregistered.

use crate::attribute::{INGRESS_ADDRESS, INSTANCE_GROUP};
use crate::{Attribute, ClusterName, Invalid, managed};
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::str::FromStr;

/// A duty that gives a host access to more than the tasks of its own cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum HostRole {
    /// The host can be chosen for the nodes of any load balancer, and then receives its TLS keys.
    Ingress,
    /// The host can run the control planes and nodes of Kubernetes clusters, and then receives their keys.
    Kubernetes,
    /// The host runs the `FARGATE` tasks of every cluster, and receives their secrets and credentials.
    Fargate,
}

impl HostRole {
    /// All roles.
    pub const ALL: [Self; 3] = [Self::Ingress, Self::Kubernetes, Self::Fargate];

    /// Returns the name in tokens and on the command line.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Ingress => "ingress",
            Self::Kubernetes => "kubernetes",
            Self::Fargate => "fargate",
        }
    }

    /// Returns the attributes by which placement finds the hosts that have the role.
    #[must_use]
    pub const fn attributes(self) -> &'static [&'static str] {
        match self {
            Self::Ingress => &[INGRESS_ADDRESS],
            Self::Kubernetes => &[managed::KEYS_CAPABILITY, managed::NODE_CAPABILITY],
            Self::Fargate => &[crate::fargate::POOL_ATTRIBUTE],
        }
    }
}

impl FromStr for HostRole {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let role = Self::ALL.into_iter().find(|role| role.as_str() == text);
        role.ok_or_else(|| {
            Invalid::parameter(format!("'{text}' is not a role: use ingress, kubernetes or fargate"))
        })
    }
}

/// The cluster and the roles of a host. Its text form is `cluster=NAME[,group=NAME][,ROLE]...`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Grant {
    /// The only cluster into which the host may register.
    pub cluster: ClusterName,
    /// The instance group of which the host is a member.
    pub group: Option<String>,
    /// The roles.
    pub roles: BTreeSet<HostRole>,
}

impl Grant {
    /// Returns a grant for `cluster` without a group or roles.
    #[must_use]
    pub const fn new(cluster: ClusterName) -> Self {
        Self { cluster, group: None, roles: BTreeSet::new() }
    }

    /// Returns the grant with every role.
    #[must_use]
    pub fn with_all_roles(self) -> Self {
        Self { roles: HostRole::ALL.into(), ..self }
    }

    /// Returns the grant with an instance group.
    ///
    /// # Errors
    ///
    /// Returns an error if the name is not a valid attribute value.
    pub fn with_group(self, group: Option<String>) -> Result<Self, Invalid> {
        Attribute { name: INSTANCE_GROUP.into(), value: group.clone() }.validate()?;
        Ok(Self { group, ..self })
    }

    /// Limits what an agent reports about itself to this grant. The attributes of other roles are removed, and
    /// that of the granted group is added.
    ///
    /// # Errors
    ///
    /// Returns an error if the agent names another cluster or another instance group.
    pub fn restrict(&self, cluster: &ClusterName, attributes: &mut Vec<Attribute>) -> Result<(), Invalid> {
        let refuse = |claim: String| {
            Invalid::client(format!(
                "the agent names {claim}, but its grant is '{self}': correct the agent's settings, or join \
                 with a token from `barque join-token` that grants it"
            ))
        };
        if *cluster != self.cluster {
            return Err(refuse(format!("the cluster '{cluster}'")));
        }

        let mut groups = attributes.iter().filter(|attribute| attribute.name == INSTANCE_GROUP);
        if let Some(other) = groups.find(|group| group.value != self.group) {
            let name = other.value.as_deref().unwrap_or_default();
            return Err(refuse(format!("the instance group '{name}'")));
        }

        for role in HostRole::ALL.into_iter().filter(|role| !self.roles.contains(role)) {
            attributes.retain(|attribute| !role.attributes().contains(&attribute.name.as_str()));
        }
        if self.roles.is_empty() {
            // A template describes the machines of every cluster.
            attributes.retain(|attribute| attribute.name != crate::attribute::MACHINE_TEMPLATE);
        }
        if self.group.is_some() {
            attributes.push(Attribute { name: INSTANCE_GROUP.into(), value: self.group.clone() });
        }
        Ok(())
    }
}

impl Default for Grant {
    /// The grant of a token that names nothing: the default cluster and every role.
    fn default() -> Self {
        Self::new(ClusterName::new("default").expect("the name is valid")).with_all_roles()
    }
}

impl fmt::Display for Grant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cluster={}", self.cluster)?;
        if let Some(group) = &self.group {
            write!(f, ",group={group}")?;
        }
        self.roles.iter().try_for_each(|role| write!(f, ",{}", role.as_str()))
    }
}

impl FromStr for Grant {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let mut parts = text.split(',');
        let cluster = parts.next().and_then(|part| part.strip_prefix("cluster="));
        let mut grant = Self::new(ClusterName::new(cluster.unwrap_or_default())?);

        for part in parts {
            match part.strip_prefix("group=") {
                Some(group) => grant = grant.with_group(Some(group.into()))?,
                None => _ = grant.roles.insert(part.parse()?),
            }
        }
        Ok(grant)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;
    use alloc::vec;

    fn attribute(name: &str, value: &str) -> Attribute {
        Attribute { name: name.into(), value: Some(value.into()) }
    }

    #[test]
    fn text_form_round_trips() {
        for text in ["cluster=a", "cluster=default,ingress,kubernetes", "cluster=a,group=web hosts,ingress"] {
            assert_eq!(text.parse::<Grant>().unwrap().to_string(), text);
        }
        for text in ["", "ingress", "cluster=*", "cluster=a,root", "cluster=a,group="] {
            assert!(text.parse::<Grant>().is_err(), "{text}");
        }
    }

    #[test]
    fn agent_keeps_only_the_attributes_of_granted_roles() {
        let grant: Grant = "cluster=a,group=web,kubernetes".parse().unwrap();
        let nodes = attribute(managed::NODE_CAPABILITY, "true");
        let mut attributes = vec![attribute(INGRESS_ADDRESS, "10.0.0.1"), nodes.clone()];

        grant.restrict(&grant.cluster, &mut attributes).unwrap();

        assert_eq!(attributes, [nodes, attribute(INSTANCE_GROUP, "web")]);
    }

    #[test]
    fn agent_cannot_choose_its_cluster_or_group() {
        let grant: Grant = "cluster=a".parse().unwrap();

        assert!(grant.restrict(&ClusterName::new("b").unwrap(), &mut Vec::new()).is_err());
        assert!(grant.restrict(&grant.cluster, &mut vec![attribute(INSTANCE_GROUP, "web")]).is_err());
    }
}
