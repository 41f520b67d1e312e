//! Amazon Resource Names in the long format, and the short forms that callers may use instead.

use crate::error::Invalid;
use crate::id::{
    CapacityProviderName, ClusterName, DeploymentId, Family, InstanceId, ServiceKey, ServiceName,
    TaskDefinitionId, TaskId,
};
use crate::tag::TaggedResource;
use alloc::format;
use alloc::string::String;
use core::fmt::{self, Write as _};

/// The fields of `arn:PARTITION:SERVICE:REGION:ACCOUNT:RESOURCE`. Any of them may be empty.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Arn<'a> {
    /// Partition, such as `aws`.
    pub partition: &'a str,
    /// Service namespace, such as `ecs`.
    pub service: &'a str,
    /// Region. It is empty for a global resource.
    pub region: &'a str,
    /// Account ID, or `aws` for a managed policy.
    pub account: &'a str,
    /// The rest of the text, which may contain colons.
    pub resource: &'a str,
}

impl<'a> Arn<'a> {
    /// Splits an ARN without validating its fields. Returns `None` if `text` lacks the prefix or a field.
    ///
    /// ```
    /// use barque_model::Arn;
    ///
    /// let arn = Arn::parse("arn:aws:logs:us-east-1:123456789012:log-group:web");
    /// assert_eq!(arn.map(|arn| arn.resource), Some("log-group:web"));
    /// assert_eq!(Arn::parse("arn:aws:logs"), None);
    /// ```
    #[must_use]
    pub fn parse(text: &'a str) -> Option<Self> {
        let mut fields = text.strip_prefix("arn:")?.splitn(5, ':');
        Some(Self {
            partition: fields.next()?,
            service: fields.next()?,
            region: fields.next()?,
            account: fields.next()?,
            resource: fields.next()?,
        })
    }
}

/// The region and account in all ARNs of an installation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scope {
    /// Region, such as `us-east-1`.
    pub region: String,
    /// Account ID: twelve digits.
    pub account: String,
}

impl Scope {
    /// Returns `arn:aws:SERVICE:REGION:ACCOUNT:RESOURCE`.
    #[must_use]
    pub fn arn(&self, service: &str, resource: impl fmt::Display) -> String {
        // Preallocate enough for most ARNs, because a list response formats up to a hundred.
        let mut arn = String::with_capacity(128);
        // Writing to a String cannot fail.
        let _ = write!(arn, "arn:aws:{service}:{}:{}:{resource}", self.region, self.account);
        arn
    }

    /// Returns `arn:aws:SERVICE::ACCOUNT:RESOURCE`, for services without regions, such as IAM and STS.
    #[must_use]
    pub fn global_arn(&self, service: &str, resource: impl fmt::Display) -> String {
        format!("arn:aws:{service}::{}:{resource}", self.account)
    }

    /// Returns the ARN ending in `cluster/NAME`.
    #[must_use]
    pub fn cluster(&self, name: &ClusterName) -> String {
        self.arn("ecs", format_args!("cluster/{name}"))
    }

    /// Returns the ARN ending in `service/CLUSTER/NAME`.
    #[must_use]
    pub fn service(&self, key: &ServiceKey) -> String {
        self.arn("ecs", format_args!("service/{}/{}", key.cluster, key.name))
    }

    /// Returns the ARN ending in `capacity-provider/NAME`.
    #[must_use]
    pub fn capacity_provider(&self, name: &CapacityProviderName) -> String {
        self.arn("ecs", format_args!("capacity-provider/{name}"))
    }

    /// Parses a capacity provider's name or ARN.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for a malformed name or an ARN outside this scope.
    pub fn parse_capacity_provider(&self, text: &str) -> Result<CapacityProviderName, Invalid> {
        CapacityProviderName::new(self.resource("capacity-provider", text)?)
    }

    /// Returns the ARN ending in `task/CLUSTER/ID`.
    #[must_use]
    pub fn task(&self, cluster: &ClusterName, id: TaskId) -> String {
        self.arn("ecs", format_args!("task/{cluster}/{id}"))
    }

    /// Returns the ARN ending in `container-instance/CLUSTER/ID`.
    #[must_use]
    pub fn instance(&self, cluster: &ClusterName, id: InstanceId) -> String {
        self.arn("ecs", format_args!("container-instance/{cluster}/{id}"))
    }

    /// Returns the ARN ending in `container/CLUSTER/TASK/UUID`. Containers have no ID of their own, so the
    /// UUID is derived from the task ID and the container's `index` in the task definition.
    #[must_use]
    pub fn container(&self, cluster: &ClusterName, task: TaskId, index: usize) -> String {
        // The odd multiplier keeps the IDs within a task distinct.
        let number = task.0 ^ (index as u128 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835);
        let mut uuid = format!("{number:032x}");
        for at in [20, 16, 12, 8] {
            uuid.insert(at, '-');
        }
        self.arn("ecs", format_args!("container/{cluster}/{task}/{uuid}"))
    }

    /// Returns the ARN ending in `task-definition/FAMILY:REVISION`.
    #[must_use]
    pub fn task_definition(&self, id: &TaskDefinitionId) -> String {
        self.arn("ecs", format_args!("task-definition/{id}"))
    }

    /// Returns the ARN ending in `service-deployment/CLUSTER/SERVICE/DIGITS`.
    #[must_use]
    pub fn service_deployment(&self, key: &ServiceKey, id: DeploymentId) -> String {
        self.arn("ecs", format_args!("service-deployment/{}/{}/{:019}", key.cluster, key.name, id.0))
    }

    /// Returns the ARN ending in `service-revision/CLUSTER/SERVICE/DIGITS`.
    #[must_use]
    pub fn service_revision(&self, key: &ServiceKey, id: DeploymentId) -> String {
        self.arn("ecs", format_args!("service-revision/{}/{}/{:019}", key.cluster, key.name, id.0))
    }

    /// Returns the ARN ending in `task-set/CLUSTER/SERVICE/ecs-svc/DIGITS`.
    #[must_use]
    pub fn task_set(&self, key: &ServiceKey, id: DeploymentId) -> String {
        self.arn("ecs", format_args!("task-set/{}/{}/{id}", key.cluster, key.name))
    }

    /// Parses the ID or ARN of a task set of the service `key`.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for a malformed ID or an ARN of another scope or service.
    pub fn parse_task_set(&self, key: &ServiceKey, text: &str) -> Result<DeploymentId, Invalid> {
        let resource = self.resource("task-set", text)?;
        let service = format!("{}/{}/", key.cluster, key.name);
        resource.strip_prefix(&service).unwrap_or(resource).parse()
    }

    /// Returns the ARN of a taggable resource.
    #[must_use]
    pub fn tagged(&self, resource: &TaggedResource) -> String {
        self.arn("ecs", resource)
    }

    /// Parses the ARN of a taggable resource.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` unless it is a long ARN of a taggable resource in this region and
    /// account.
    pub fn parse_tagged(&self, arn: &str) -> Result<TaggedResource, Invalid> {
        let resource = arn.strip_prefix(&self.arn("ecs", ""));
        resource
            .ok_or_else(|| {
                Invalid::parameter(format!(
                    "Invalid identifier: {arn} is not an ARN of this region and account"
                ))
            })?
            .parse()
    }

    /// Returns the part of an ARN after `TYPE/`, or `text` itself if it is not an ARN.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for an ARN of another type, region or account.
    pub fn resource<'a>(&self, kind: &str, text: &'a str) -> Result<&'a str, Invalid> {
        if !text.starts_with("arn:") {
            return Ok(text);
        }

        let arn = Arn::parse(text).unwrap_or_default();
        let is_in_scope = arn.service == "ecs" && arn.region == self.region && arn.account == self.account;
        match arn.resource.strip_prefix(kind).and_then(|rest| rest.strip_prefix('/')) {
            Some(rest) if is_in_scope && !rest.is_empty() => Ok(rest),
            _ => Err(Invalid::parameter(format!(
                "Invalid identifier: {text} is not a {kind} ARN of this region and account"
            ))),
        }
    }

    /// Parses a cluster's name or ARN. `None` means `default`.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for a malformed name or an ARN outside this scope.
    pub fn parse_cluster(&self, text: Option<&str>) -> Result<ClusterName, Invalid> {
        ClusterName::new(self.resource("cluster", text.unwrap_or("default"))?)
    }

    /// Parses a service's name or ARN, in the long or the old format.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for a malformed name or an ARN of another scope or cluster.
    pub fn parse_service(&self, cluster: &ClusterName, text: &str) -> Result<ServiceName, Invalid> {
        ServiceName::new(in_cluster(cluster, self.resource("service", text)?)?)
    }

    /// Parses a `service-deployment` or `service-revision` ARN, or `CLUSTER/SERVICE/DIGITS`.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for any other text or an ARN outside this scope.
    pub fn parse_service_child(&self, kind: &str, text: &str) -> Result<(ServiceKey, DeploymentId), Invalid> {
        let malformed = || Invalid::parameter(format!("Invalid identifier: {text} is not a {kind} ARN"));
        let mut parts = self.resource(kind, text)?.splitn(3, '/');
        let (Some(cluster), Some(name), Some(digits)) = (parts.next(), parts.next(), parts.next()) else {
            return Err(malformed());
        };
        let key = ServiceKey { cluster: ClusterName::new(cluster)?, name: ServiceName::new(name)? };
        let digits = Some(digits).filter(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()));
        let number = digits.and_then(|digits| digits.parse().ok()).ok_or_else(malformed)?;
        Ok((key, DeploymentId(number)))
    }

    /// Parses a task's ID or ARN.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for a malformed ID or an ARN of another scope or cluster.
    pub fn parse_task(&self, cluster: &ClusterName, text: &str) -> Result<TaskId, Invalid> {
        in_cluster(cluster, self.resource("task", text)?)?.parse()
    }

    /// Parses a container instance's ID or ARN.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for a malformed ID or an ARN of another scope or cluster.
    pub fn parse_instance(&self, cluster: &ClusterName, text: &str) -> Result<InstanceId, Invalid> {
        in_cluster(cluster, self.resource("container-instance", text)?)?.parse()
    }

    /// Parses `family`, `family:revision` or the ARN of either. No revision means the latest ACTIVE one.
    ///
    /// # Errors
    ///
    /// Returns `ClientException` if the revision is not a positive number or the family is malformed.
    pub fn parse_task_definition(&self, text: &str) -> Result<(Family, Option<u32>), Invalid> {
        let name = self.resource("task-definition", text)?;
        let (family, revision) = match name.split_once(':') {
            None => (name, None),
            Some((family, digits)) => match digits.parse::<u32>() {
                Ok(revision) if revision > 0 => (family, Some(revision)),
                _ => return Err(Invalid::client(format!("Invalid revision number. Number: {digits}"))),
            },
        };
        Ok((Family::new(family)?, revision))
    }
}

/// Strips an optional `CLUSTER/` prefix, which must match `cluster`.
fn in_cluster<'a>(cluster: &ClusterName, text: &'a str) -> Result<&'a str, Invalid> {
    match text.split_once('/') {
        None => Ok(text),
        Some((arn_cluster, rest)) if arn_cluster == cluster.as_str() => Ok(rest),
        Some((arn_cluster, _)) => {
            Err(Invalid::parameter(format!("Identifier is for {arn_cluster}. Cluster is {cluster}.")))
        }
    }
}
