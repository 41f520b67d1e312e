//! Operations on container instances.

use crate::error::OperationError;
use crate::page::{Page, Paged};
use crate::{Caller, Consistency, Described, Failure, Operations, resolve};
use barque_context::access::{Permission, ResourceType};
use barque_model::device::Device;
use barque_model::id::{ClusterName, InstanceId};
use barque_model::{CapacityProviderName, ContainerInstance, InstanceStatus, Port, Resources, limits};
use barque_reconcile::view;
use barque_state::command::{DeregisterInstance, SetInstanceStatus};
use barque_state::{Command, Output, Rejection, State};
use std::sync::Arc;

/// A container instance and its resource usage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InstanceView {
    /// The instance.
    pub instance: Arc<ContainerInstance>,
    /// Its ARN.
    pub arn: String,
    /// The resources available to new tasks, including those that stopping tasks are releasing.
    pub remaining: Resources,
    /// Ports used by tasks, sorted.
    pub used_ports: Vec<Port>,
    /// Devices, such as GPUs, that tasks use fully or partly, sorted.
    pub used_devices: Vec<Device>,
    /// Number of tasks whose desired status is RUNNING, which is ECS's `runningTasksCount` of an instance.
    pub desired_running_task_count: u32,
    /// Number of RUNNING tasks.
    pub running_task_count: u32,
    /// Number of tasks that have not reached RUNNING yet.
    pub pending_task_count: u32,
    /// The capacity provider that the instance belongs to.
    pub capacity_provider: Option<CapacityProviderName>,
}

/// Filter for listing instances.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct InstanceFilter {
    /// An expression in the cluster query language.
    pub filter: Option<String>,
    /// Only instances with this status. `None` means all except INACTIVE.
    pub status: Option<InstanceStatus>,
    /// Whether to exclude the instances that Barque provisions for `FARGATE` tasks.
    pub excludes_fargate: bool,
}

impl Operations {
    /// Authorizes `action` on an instance, and returns the instance. `name` is added to the audit record.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException`, or the error of [`Operations::get_instance`].
    pub async fn authorize_instance(
        &self,
        action: &'static str,
        cluster: Option<&str>,
        text: &str,
        name: Option<&str>,
    ) -> Result<InstanceView, OperationError> {
        let permission = Permission::new(action).in_cluster(cluster).on(ResourceType::Instance, [text]);
        let authorized = self.authorize(permission.affects(ResourceType::Named, name)).await?;

        authorized.get_instance(cluster, text, Consistency::Linearizable).await
    }

    /// Describes instances by ID or ARN. Recently deregistered instances are returned as INACTIVE.
    ///
    /// # Errors
    ///
    /// Returns `ClusterNotFoundException`, or `InvalidParameterException` for a malformed ID or more than 100
    /// IDs.
    pub async fn describe_instances(
        &self,
        cluster: Option<&str>,
        instances: &[String],
        consistency: Consistency,
    ) -> Result<Described<InstanceView>, OperationError> {
        let permission = Permission::new("ecs:DescribeContainerInstances")
            .in_cluster(cluster)
            .on(ResourceType::Instance, instances);
        self.authorize_read(consistency, permission).await?;

        if instances.is_empty() {
            return Err(OperationError::invalid("Container instance cannot be empty."));
        }
        if instances.len() > limits::DESCRIBE_MAX {
            return Err(OperationError::invalid("Container instances cannot have more than 100 elements."));
        }
        self.read(consistency, |state| {
            let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
            let mut described = Described { found: Vec::new(), failures: Vec::new() };
            for text in instances {
                let parsed = self.scope().parse_instance(cluster, text);
                let Some(id) = described.id_or_missing(text, parsed)? else { continue };
                let known = state.instance(id).or_else(|| state.deregistered_instance(id));
                match known.filter(|instance| instance.cluster == *cluster) {
                    Some(instance) => described.found.push(self.instance_view(state, instance)),
                    None => described.failures.push(Failure::missing(self.scope().instance(cluster, id))),
                }
            }
            Ok(described)
        })
        .await
    }

    /// Returns an instance by ID, ARN, unique ID prefix or host name.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` unless exactly one instance matches.
    pub async fn get_instance(
        &self,
        cluster: Option<&str>,
        text: &str,
        consistency: Consistency,
    ) -> Result<InstanceView, OperationError> {
        let permission = Permission::new("ecs:DescribeContainerInstances")
            .in_cluster(cluster)
            .on(ResourceType::Instance, [text]);
        self.authorize_read(consistency, permission).await?;

        self.read(consistency, |state| {
            let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
            let instance = resolve::instance(state, self.scope(), cluster, text)?;
            Ok(self.instance_view(state, instance))
        })
        .await
    }

    /// Lists a cluster's instances, ordered by ID.
    ///
    /// # Errors
    ///
    /// Returns `ClusterNotFoundException`, or `InvalidParameterException` for an invalid filter or token.
    pub async fn list_instances(
        &self,
        cluster: Option<&str>,
        filter: &InstanceFilter,
        page: &Page,
        consistency: Consistency,
    ) -> Result<Paged<InstanceView>, OperationError> {
        let permission = Permission::new("ecs:ListContainerInstances").on_cluster(cluster);
        self.authorize_read(consistency, permission).await?;

        let expression = match filter.filter.as_deref().filter(|text| !text.is_empty()) {
            None => None,
            Some(text) => Some(barque_query::parse(text).map_err(|error| {
                OperationError::invalid(format!("Invalid filter: {}", error.render(text)))
            })?),
        };
        let after = page.after(|id| id.parse::<InstanceId>().ok())?;
        self.read(consistency, |state| {
            let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
            let former = filter.status == Some(InstanceStatus::Inactive);
            let registered = (!former).then(|| state.instances_of(cluster)).into_iter().flatten();
            let former = former.then(|| state.deregistered_instances_of(cluster)).into_iter().flatten();
            let matching = registered
                .chain(former)
                .filter(|instance| after.is_none_or(|after| instance.id > after))
                .filter(|instance| filter.status.is_none_or(|status| instance.status == status))
                .filter(|instance| !(filter.excludes_fargate && instance.is_fargate()))
                .filter(|instance| {
                    expression.as_ref().is_none_or(|expression| {
                        view::for_instance(state, cluster, instance.id)
                            .is_some_and(|candidate| expression.matches(&candidate))
                    })
                });
            let paged = Paged::take_page(matching, page, |instance| instance.id.to_string());
            Ok(paged.map(|instance| self.instance_view(state, instance)))
        })
        .await
    }

    /// Sets up to 10 instances to ACTIVE or DRAINING.
    ///
    /// # Errors
    ///
    /// Returns `ClusterNotFoundException`, or `InvalidParameterException` for any other status, a malformed
    /// ID or more than 10 instances.
    pub async fn set_instances_status(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        instances: &[String],
        status: &str,
    ) -> Result<Described<InstanceView>, OperationError> {
        let permission = Permission::new("ecs:UpdateContainerInstancesState")
            .in_cluster(cluster)
            .on(ResourceType::Instance, instances);
        self.authorize(permission).await?;

        let status = match InstanceStatus::parse(status) {
            Some(status @ (InstanceStatus::Active | InstanceStatus::Draining)) => status,
            _ => {
                return Err(OperationError::invalid(
                    "Container instance status must be one of ACTIVE, DRAINING.",
                ));
            }
        };
        if instances.is_empty() || instances.len() > limits::UPDATE_INSTANCES_MAX {
            return Err(OperationError::invalid("containerInstances must have 1 to 10 elements."));
        }
        let (cluster, ids) = self
            .read(Consistency::Linearizable, |state| {
                let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
                let ids = instances
                    .iter()
                    .map(|text| resolve_or_id(self, state, cluster, text))
                    .collect::<Result<Vec<InstanceId>, OperationError>>()?;
                Ok((cluster.clone(), ids))
            })
            .await?;
        let mut described = Described { found: Vec::new(), failures: Vec::new() };
        for instance in ids {
            let command = SetInstanceStatus { cluster: cluster.clone(), instance, status };
            match self.propose(caller, Command::SetInstanceStatus(command)).await {
                Ok(_) => described.found.extend(self.replica().with_state(|state| {
                    state.instance(instance).map(|instance| self.instance_view(state, instance))
                })),
                Err(OperationError { rejection: Some(Rejection::InstanceNotFound(_)), .. }) => {
                    described.failures.push(Failure::missing(self.scope().instance(&cluster, instance)));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(described)
    }

    /// Deregisters an instance and returns its last state, with status INACTIVE.
    ///
    /// # Errors
    ///
    /// Returns `ClusterNotFoundException`, or `InvalidParameterException` if the instance does not exist, or
    /// has tasks and `force` is not set.
    pub async fn deregister_instance(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        text: &str,
        force: bool,
    ) -> Result<InstanceView, OperationError> {
        let permission = Permission::new("ecs:DeregisterContainerInstance")
            .on_cluster(cluster)
            .affects(ResourceType::Instance, [text]);
        let authorized = self.authorize(permission).await?;

        let view = authorized.get_instance(cluster, text, Consistency::Linearizable).await?;
        let cluster = view.instance.cluster.clone();
        let instance = view.instance.id;
        let command = DeregisterInstance { cluster, instance, force };
        match self.propose(caller, Command::DeregisterInstance(command)).await? {
            Output::Instance(instance) => Ok(InstanceView { instance, ..view }),
            Output::Done
            | Output::Cluster(_)
            | Output::TaskDefinition(_)
            | Output::Service(_)
            | Output::Tasks { .. } => Ok(view),
        }
    }

    /// Adds its current usage to an instance.
    #[must_use]
    pub fn instance_view(&self, state: &State, instance: &Arc<ContainerInstance>) -> InstanceView {
        let usage = state.claimed_usage(instance).unwrap_or_default().into_owned();
        InstanceView {
            arn: self.scope().instance(&instance.cluster, instance.id),
            remaining: Resources {
                cpu_units: instance.registered.cpu_units.saturating_sub(usage.reserved.cpu_units),
                memory_mib: instance.registered.memory_mib.saturating_sub(usage.reserved.memory_mib),
            },
            used_ports: usage.ports.into_keys().collect(),
            used_devices: usage.devices.into_keys().collect(),
            desired_running_task_count: usage.tasks - usage.terminating_tasks,
            running_task_count: usage.running_tasks,
            pending_task_count: usage.pending_tasks,
            capacity_provider: state.provider_of(instance).map(|provider| provider.name.clone()),
            instance: Arc::clone(instance),
        }
    }
}

/// Accepts a well-formed but unknown ID, so that it becomes a per-instance failure instead of failing the
/// call.
fn resolve_or_id(
    operations: &Operations,
    state: &State,
    cluster: &ClusterName,
    text: &str,
) -> Result<InstanceId, OperationError> {
    match operations.scope().parse_instance(cluster, text) {
        Ok(id) => Ok(id),
        Err(_) => resolve::instance(state, operations.scope(), cluster, text).map(|instance| instance.id),
    }
}
