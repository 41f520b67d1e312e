//! Amazon Resource Names in the long format, and the short forms that callers may use in their place.

use crate::error::Invalid;
use crate::id::{
    CapacityProviderName, ClusterName, DeploymentId, Family, InstanceId, ServiceKey, ServiceName,
    TaskDefinitionId, TaskId,
};
use crate::tag::Tagged;
use alloc::format;
use alloc::string::String;
use core::fmt::{self, Write as _};

/// The region and account that all names of an installation carry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scope {
    /// Such as `us-east-1`.
    pub region: String,
    /// Twelve digits.
    pub account: String,
}

impl Scope {
    fn arn(&self, resource: fmt::Arguments<'_>) -> String {
        // Room for most at once: lists have a hundred of them.
        let mut arn = String::with_capacity(128);
        // Writing to a String cannot fail.
        let _ = write!(arn, "arn:aws:ecs:{}:{}:{resource}", self.region, self.account);
        arn
    }

    /// `cluster/NAME`.
    #[must_use]
    pub fn cluster(&self, name: &ClusterName) -> String {
        self.arn(format_args!("cluster/{name}"))
    }

    /// `service/CLUSTER/NAME`.
    #[must_use]
    pub fn service(&self, key: &ServiceKey) -> String {
        self.arn(format_args!("service/{}/{}", key.cluster, key.name))
    }

    /// `capacity-provider/NAME`.
    #[must_use]
    pub fn capacity_provider(&self, name: &CapacityProviderName) -> String {
        self.arn(format_args!("capacity-provider/{name}"))
    }

    /// Reads a capacity provider's name or ARN.
    ///
    /// # Errors
    /// `InvalidParameterException` for a malformed name or a foreign ARN.
    pub fn parse_capacity_provider(&self, text: &str) -> Result<CapacityProviderName, Invalid> {
        CapacityProviderName::new(self.resource("capacity-provider", text)?)
    }

    /// `task/CLUSTER/ID`.
    #[must_use]
    pub fn task(&self, cluster: &ClusterName, id: TaskId) -> String {
        self.arn(format_args!("task/{cluster}/{id}"))
    }

    /// `container-instance/CLUSTER/ID`.
    #[must_use]
    pub fn instance(&self, cluster: &ClusterName, id: InstanceId) -> String {
        self.arn(format_args!("container-instance/{cluster}/{id}"))
    }

    /// `container/CLUSTER/TASK/ID`; the container's id is derived from its place in the task.
    #[must_use]
    pub fn container(&self, cluster: &ClusterName, task: TaskId, container: &str) -> String {
        self.arn(format_args!("container/{cluster}/{task}/{container}"))
    }

    /// `task-definition/FAMILY:REVISION`.
    #[must_use]
    pub fn task_definition(&self, id: &TaskDefinitionId) -> String {
        self.arn(format_args!("task-definition/{id}"))
    }

    /// `service-deployment/CLUSTER/SERVICE/DIGITS`.
    #[must_use]
    pub fn service_deployment(&self, key: &ServiceKey, id: DeploymentId) -> String {
        self.arn(format_args!("service-deployment/{}/{}/{:019}", key.cluster, key.name, id.0))
    }

    /// `service-revision/CLUSTER/SERVICE/DIGITS`.
    #[must_use]
    pub fn service_revision(&self, key: &ServiceKey, id: DeploymentId) -> String {
        self.arn(format_args!("service-revision/{}/{}/{:019}", key.cluster, key.name, id.0))
    }

    /// `task-set/CLUSTER/SERVICE/ecs-svc/DIGITS`.
    #[must_use]
    pub fn task_set(&self, key: &ServiceKey, id: DeploymentId) -> String {
        self.arn(format_args!("task-set/{}/{}/{id}", key.cluster, key.name))
    }

    /// Reads the id or the ARN of a task set of this service.
    ///
    /// # Errors
    /// `InvalidParameterException` for a malformed id, a foreign ARN or another service's.
    pub fn parse_task_set(&self, key: &ServiceKey, text: &str) -> Result<DeploymentId, Invalid> {
        let resource = self.resource("task-set", text)?;
        let service = format!("{}/{}/", key.cluster, key.name);
        resource.strip_prefix(&service).unwrap_or(resource).parse()
    }

    /// The ARN of something that can carry tags.
    #[must_use]
    pub fn tagged(&self, resource: &Tagged) -> String {
        self.arn(format_args!("{resource}"))
    }

    /// Reads the ARN of something that can carry tags.
    ///
    /// # Errors
    /// `InvalidParameterException` if it is no long ARN of this region and account, or of something without tags.
    pub fn parse_tagged(&self, arn: &str) -> Result<Tagged, Invalid> {
        let resource = arn.strip_prefix(&self.arn(format_args!("")));
        resource
            .ok_or_else(|| {
                Invalid::parameter(format!("Invalid identifier: {arn} is no ARN of this region and account"))
            })?
            .parse()
    }

    /// The part after `TYPE/` of an ARN of this scope, or the text itself if it is no ARN.
    ///
    /// # Errors
    /// `InvalidParameterException` if it is an ARN of another type, region or account.
    pub fn resource<'a>(&self, kind: &str, text: &'a str) -> Result<&'a str, Invalid> {
        if !text.starts_with("arn:") {
            return Ok(text);
        }
        let mut parts = text.splitn(6, ':');
        let (_, _, service) = (parts.next(), parts.next(), parts.next());
        let (region, account, resource) = (parts.next(), parts.next(), parts.next().unwrap_or_default());
        let ours = service == Some("ecs") && region == Some(&self.region) && account == Some(&self.account);
        match resource.strip_prefix(kind).and_then(|rest| rest.strip_prefix('/')) {
            Some(rest) if ours && !rest.is_empty() => Ok(rest),
            _ => Err(Invalid::parameter(format!(
                "Invalid identifier: {text} is no {kind} ARN of this region and account"
            ))),
        }
    }

    /// Reads a cluster's name or ARN; nothing means `default`.
    ///
    /// # Errors
    /// `InvalidParameterException` for a malformed name or a foreign ARN.
    pub fn parse_cluster(&self, text: Option<&str>) -> Result<ClusterName, Invalid> {
        ClusterName::new(self.resource("cluster", text.unwrap_or("default"))?)
    }

    /// Reads a service's name or ARN (old format too); the cluster in an ARN must be `cluster`.
    ///
    /// # Errors
    /// `InvalidParameterException` for a malformed name, a foreign ARN or another cluster's.
    pub fn parse_service(&self, cluster: &ClusterName, text: &str) -> Result<ServiceName, Invalid> {
        ServiceName::new(in_cluster(cluster, self.resource("service", text)?)?)
    }

    /// Reads the ARN of a part of a service (`service-deployment`, `service-revision`), or `CLUSTER/SERVICE/DIGITS`.
    ///
    /// # Errors
    /// `InvalidParameterException` for anything else or a foreign ARN.
    pub fn parse_part(&self, kind: &str, text: &str) -> Result<(ServiceKey, DeploymentId), Invalid> {
        let malformed = || Invalid::parameter(format!("Invalid identifier: {text} is no {kind} ARN"));
        let mut parts = self.resource(kind, text)?.splitn(3, '/');
        let (Some(cluster), Some(name), Some(digits)) = (parts.next(), parts.next(), parts.next()) else {
            return Err(malformed());
        };
        let key = ServiceKey { cluster: ClusterName::new(cluster)?, name: ServiceName::new(name)? };
        let digits = Some(digits).filter(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()));
        let number = digits.and_then(|digits| digits.parse().ok()).ok_or_else(malformed)?;
        Ok((key, DeploymentId(number)))
    }

    /// Reads a task's id or ARN.
    ///
    /// # Errors
    /// `InvalidParameterException` for a malformed id, a foreign ARN or another cluster's.
    pub fn parse_task(&self, cluster: &ClusterName, text: &str) -> Result<TaskId, Invalid> {
        in_cluster(cluster, self.resource("task", text)?)?.parse()
    }

    /// Reads a container instance's id or ARN.
    ///
    /// # Errors
    /// `InvalidParameterException` for a malformed id, a foreign ARN or another cluster's.
    pub fn parse_instance(&self, cluster: &ClusterName, text: &str) -> Result<InstanceId, Invalid> {
        in_cluster(cluster, self.resource("container-instance", text)?)?.parse()
    }

    /// Reads `family`, `family:revision` or their ARN; no revision means the latest ACTIVE one.
    ///
    /// # Errors
    /// `ClientException` if the revision is no positive number or the family malformed.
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

/// `CLUSTER/REST` where the cluster must be `cluster`, or `REST` alone.
fn in_cluster<'a>(cluster: &ClusterName, text: &'a str) -> Result<&'a str, Invalid> {
    match text.split_once('/') {
        None => Ok(text),
        Some((named, rest)) if named == cluster.as_str() => Ok(rest),
        Some((named, _)) => {
            Err(Invalid::parameter(format!("Identifier is for {named}. Cluster is {cluster}.")))
        }
    }
}
