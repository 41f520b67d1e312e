//! Tags and taggable resources.

use crate::error::Invalid;
use crate::healthy_after::{self, HEALTHY_AFTER_TAG};
use crate::id::{
    CapacityProviderName, ClusterName, DeploymentId, Family, InstanceId, ServiceKey, ServiceName,
    TaskDefinitionId, TaskId,
};
use crate::limits;
use crate::on_disconnect::{ON_DISCONNECT_TAG, OnDisconnect};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::str::FromStr;

/// A key-value pair.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tag {
    /// 1 to 128 characters, not beginning with `aws:`.
    pub key: String,
    /// Up to 256 characters.
    pub value: String,
}

/// A taggable resource. Displayed as the resource part of its ARN, such as `service/prod/front`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TaggedResource {
    /// A cluster.
    Cluster(ClusterName),
    /// A container instance in its cluster.
    Instance(ClusterName, InstanceId),
    /// A service.
    Service(ServiceKey),
    /// A task in its cluster.
    Task(ClusterName, TaskId),
    /// A revision of a task definition.
    TaskDefinition(TaskDefinitionId),
    /// A capacity provider.
    CapacityProvider(CapacityProviderName),
    /// A task set of a service.
    TaskSet(ServiceKey, DeploymentId),
}

impl TaggedResource {
    /// Returns the resource's cluster, if it belongs to one or is one.
    #[must_use]
    pub const fn cluster(&self) -> Option<&ClusterName> {
        match self {
            Self::Cluster(name) | Self::Instance(name, _) | Self::Task(name, _) => Some(name),
            Self::Service(key) | Self::TaskSet(key, _) => Some(&key.cluster),
            Self::TaskDefinition(_) | Self::CapacityProvider(_) => None,
        }
    }
}

impl fmt::Display for TaggedResource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster(name) => write!(f, "cluster/{name}"),
            Self::Instance(cluster, id) => write!(f, "container-instance/{cluster}/{id}"),
            Self::Service(key) => write!(f, "service/{key}"),
            Self::Task(cluster, id) => write!(f, "task/{cluster}/{id}"),
            Self::TaskDefinition(id) => write!(f, "task-definition/{id}"),
            Self::CapacityProvider(name) => write!(f, "capacity-provider/{name}"),
            Self::TaskSet(key, id) => write!(f, "task-set/{key}/{id}"),
        }
    }
}

impl FromStr for TaggedResource {
    type Err = Invalid;

    /// Parses the [`Display`](fmt::Display) format.
    fn from_str(text: &str) -> Result<Self, Invalid> {
        let malformed =
            || Invalid::parameter(format!("Invalid identifier: {text} is not a taggable resource."));
        let (kind, rest) = text.split_once('/').ok_or_else(malformed)?;
        match (kind, rest.split_once('/')) {
            ("cluster", None) => ClusterName::new(rest).map(Self::Cluster),
            ("capacity-provider", None) => CapacityProviderName::new(rest).map(Self::CapacityProvider),
            ("task-definition", None) => {
                let (family, revision) = rest.split_once(':').ok_or_else(malformed)?;
                let revision = revision.parse().map_err(|_| malformed())?;
                Ok(Self::TaskDefinition(TaskDefinitionId { family: Family::new(family)?, revision }))
            }
            ("container-instance", Some((cluster, id))) => {
                Ok(Self::Instance(ClusterName::new(cluster)?, id.parse()?))
            }
            ("service", Some((cluster, name))) => {
                let cluster = ClusterName::new(cluster)?;
                let name = ServiceName::new(name)?;
                Ok(Self::Service(ServiceKey { cluster, name }))
            }
            ("task-set", Some((cluster, rest))) => {
                let (name, id) = rest.split_once('/').ok_or_else(malformed)?;
                let cluster = ClusterName::new(cluster)?;
                let name = ServiceName::new(name)?;
                Ok(Self::TaskSet(ServiceKey { cluster, name }, id.parse()?))
            }
            ("task", Some((cluster, id))) => Ok(Self::Task(ClusterName::new(cluster)?, id.parse()?)),
            ("container-instance" | "service" | "task", None) => {
                Err(Invalid::parameter("Long arn format must be used for tagging operations"))
            }
            _ => Err(malformed()),
        }
    }
}

/// Returns whether only the server may set tags with this key.
#[must_use]
pub fn is_reserved(key: &str) -> bool {
    key.get(..4).is_some_and(|start| start.eq_ignore_ascii_case("aws:"))
}

/// Returns the ECS managed tags of a task (`enableECSManagedTags`).
#[must_use]
pub fn managed(cluster: &ClusterName, service: Option<&ServiceName>) -> Vec<Tag> {
    let values = [("clusterName", Some(cluster.as_str())), ("serviceName", service.map(ServiceName::as_str))];
    let tag = |(key, value): (&str, Option<&str>)| {
        Some(Tag { key: format!("aws:ecs:{key}"), value: value?.into() })
    };
    values.into_iter().filter_map(tag).collect()
}

/// Returns `tags` with those in `set` added or overwritten and the `removed` keys deleted.
#[must_use]
pub fn apply_changes(tags: &[Tag], set: &[Tag], removed: &[String]) -> Vec<Tag> {
    let is_retained = |tag: &&Tag| !removed.contains(&tag.key) && !set.iter().any(|new| new.key == tag.key);
    tags.iter().filter(is_retained).chain(set).cloned().collect()
}

/// Validates a set of tags: at most 50, with unique and well-formed keys.
///
/// # Errors
///
/// Returns `InvalidParameterException` for too many tags or the first invalid one.
pub fn validate(tags: &[Tag]) -> Result<(), Invalid> {
    if tags.len() > limits::TAGS_MAX {
        return Err(Invalid::parameter(format!(
            "Too many tags: {} of at most {}",
            tags.len(),
            limits::TAGS_MAX
        )));
    }
    let mut keys: Vec<&str> = tags.iter().map(|tag| tag.key.as_str()).collect();
    keys.sort_unstable();
    if let Some(pair) = keys.windows(2).find(|pair| pair[0] == pair[1]) {
        return Err(Invalid::parameter(format!("Duplicate tag keys found: {}", pair[0])));
    }
    for Tag { key, value } in tags {
        let length = key.chars().count();
        if !(1..=limits::TAG_KEY_LENGTH_MAX).contains(&length) || is_reserved(key) {
            return Err(Invalid::parameter(format!("Invalid tag key: '{key}'")));
        }
        if value.chars().count() > limits::TAG_VALUE_LENGTH_MAX {
            return Err(Invalid::parameter(format!("Value of tag '{key}' is too long")));
        }
        if key == ON_DISCONNECT_TAG && OnDisconnect::parse(value).is_none() {
            return Err(Invalid::parameter(format!(
                "Tag '{key}' must be keep, replace, replace:SECONDS, fence or fence:SECONDS (from 10), not '{value}'"
            )));
        }
        if key == HEALTHY_AFTER_TAG && healthy_after::parse(value).is_none() {
            return Err(Invalid::parameter(format!("Tag '{key}' must be 0 to 3600 seconds, not '{value}'")));
        }
    }
    Ok(())
}
