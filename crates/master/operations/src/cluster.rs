//! Operations on clusters.

use crate::capacity_provider::check_associated;
use crate::error::OperationError;
use crate::page::{Page, Paged};
use crate::{Caller, Described, Failure, Operations};
use barque_model::capacity_provider::validate_strategy;
use barque_model::cluster::ExecuteCommandConfiguration;
use barque_model::status::ExecuteCommandLogging;
use barque_model::{
    Cluster, ClusterCapacity, ClusterName, ContainerInsights, LaunchType, ServiceStatus, Tag, fargate,
    limits, tag,
};
use barque_reconcile::{Reservation, reservation};
use barque_replica::Consistency;
use barque_state::command::{CreateCluster, DeleteCluster, UpdateCluster};
use barque_state::{CapacityRejection, Command, Rejection, State};
use std::sync::Arc;

/// A cluster with what is counted in it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterView {
    /// The cluster.
    pub cluster: Arc<Cluster>,
    /// Its ARN.
    pub arn: String,
    /// Container instances registered.
    pub instance_count: u32,
    /// Tasks RUNNING.
    pub running_task_count: u32,
    /// Tasks on their way to RUNNING.
    pub pending_task_count: u32,
    /// Services ACTIVE.
    pub active_service_count: u32,
    /// How much of its machines is reserved.
    pub reservation: Reservation,
    /// What of these is of launch type `FARGATE`.
    pub fargate: FargateCounts,
}

/// How much of a cluster is of launch type `FARGATE`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct FargateCounts {
    /// Instances that Barque provides.
    pub instances: u32,
    /// Tasks RUNNING.
    pub running_tasks: u32,
    /// Tasks on their way to RUNNING.
    pub pending_tasks: u32,
    /// Services ACTIVE.
    pub active_services: u32,
}

/// What a caller wants to set for a cluster; `None` stays.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ClusterUpdate {
    /// `containerInsights`.
    pub container_insights: Option<ContainerInsights>,
    /// What is kept of commands that users run in containers.
    pub execute_command: Option<ExecuteCommandConfiguration>,
    /// Its capacity providers and default strategy.
    pub capacity: Option<ClusterCapacity>,
}

impl ClusterUpdate {
    fn validate(&self) -> Result<(), OperationError> {
        if let Some(capacity) = &self.capacity {
            validate_strategy(&capacity.default_strategy)?;
            check_associated(capacity, &capacity.default_strategy)?;
        }
        let overrides =
            self.execute_command.as_ref().filter(|given| given.logging == ExecuteCommandLogging::Override);
        if overrides.is_some_and(|given| given.log.is_none()) {
            return Err(OperationError::invalid("logConfiguration must be given with the logging OVERRIDE."));
        }
        Ok(())
    }
}

impl Operations {
    /// Creates a cluster; one that exists is answered as it is. No name means `default`.
    ///
    /// # Errors
    /// `InvalidParameterException` for a bad name or bad tags.
    pub async fn create_cluster(
        &self,
        caller: &Caller,
        name: Option<&str>,
        tags: Vec<Tag>,
    ) -> Result<ClusterView, OperationError> {
        let name = ClusterName::new(name.unwrap_or("default"))?;
        tag::validate(&tags)?;
        self.propose(caller, Command::CreateCluster(CreateCluster { name: name.clone(), tags })).await?;
        self.cluster_view(&name)
    }

    /// Creates a cluster with settings. Those of one that exists stay as they are, as everything about it does.
    ///
    /// # Errors
    /// As [`Operations::create_cluster`] and [`Operations::update_cluster`].
    pub async fn create_cluster_with(
        &self,
        caller: &Caller,
        name: Option<&str>,
        tags: Vec<Tag>,
        update: ClusterUpdate,
    ) -> Result<ClusterView, OperationError> {
        let key = ClusterName::new(name.unwrap_or("default"))?;
        update.validate()?;
        let exists = self.read(Consistency::Linearizable, |state| {
            // Before anything is made: what is refused changes nothing.
            for provider in update.capacity.iter().flat_map(|capacity| &capacity.providers) {
                if state.capacity_provider(provider).is_none() && !fargate::is_provider(provider) {
                    return Err(Rejection::from(CapacityRejection::ProviderNotFound(provider.clone())).into());
                }
            }
            Ok(state.cluster(&key).is_some_and(|cluster| cluster.active))
        });
        let exists = exists.await?;
        let created = self.create_cluster(caller, name, tags).await?;
        if exists || update == ClusterUpdate::default() {
            return Ok(created);
        }
        self.update_cluster(caller, Some(key.as_str()), update).await
    }

    /// Changes what is set for a cluster.
    ///
    /// # Errors
    /// `ClusterNotFoundException`, `ClientException` for an unknown capacity provider, `ResourceInUseException` if one that is
    /// in use is left out, `InvalidParameterException` for a bad strategy.
    pub async fn update_cluster(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        update: ClusterUpdate,
    ) -> Result<ClusterView, OperationError> {
        let name = self.scope().parse_cluster(cluster.filter(|text| !text.is_empty()))?;
        update.validate()?;
        let ClusterUpdate { container_insights, execute_command, capacity } = update;
        let command = UpdateCluster { name: name.clone(), container_insights, execute_command, capacity };
        self.propose(caller, Command::UpdateCluster(command)).await?;
        self.cluster_view(&name)
    }

    /// Makes an empty cluster INACTIVE.
    ///
    /// # Errors
    /// `ClusterNotFoundException`, or `ClusterContains...` while it is not empty.
    pub async fn delete_cluster(
        &self,
        caller: &Caller,
        cluster: &str,
    ) -> Result<ClusterView, OperationError> {
        let name = self.scope().parse_cluster(Some(cluster))?;
        self.propose(caller, Command::DeleteCluster(DeleteCluster { name: name.clone() })).await?;
        self.cluster_view(&name)
    }

    /// The clusters of these names or ARNs; none means `default`.
    ///
    /// # Errors
    /// `InvalidParameterException` for more than 100.
    pub async fn describe_clusters(
        &self,
        clusters: &[String],
        consistency: Consistency,
    ) -> Result<Described<ClusterView>, OperationError> {
        if clusters.len() > limits::DESCRIBE_MAX {
            return Err(OperationError::invalid("Clusters cannot have more than 100 elements."));
        }
        let default = ["default".to_owned()];
        let asked = if clusters.is_empty() { &default } else { clusters };
        self.read(consistency, |state| {
            let mut described = Described { found: Vec::new(), failures: Vec::new() };
            for text in asked {
                let name = self.scope().parse_cluster(Some(text))?;
                match state.cluster(&name) {
                    Some(cluster) => described.found.push(view(self, state, cluster)),
                    None => described.failures.push(Failure {
                        arn: self.scope().cluster(&name),
                        reason: "MISSING".into(),
                        detail: String::new(),
                    }),
                }
            }
            Ok(described)
        })
        .await
    }

    /// All active clusters in order of their names.
    ///
    /// # Errors
    /// `InvalidParameterException` for a bad token.
    pub async fn list_clusters(
        &self,
        page: &Page,
        consistency: Consistency,
    ) -> Result<Paged<ClusterView>, OperationError> {
        let after = page.after(|name| ClusterName::new(name).ok())?;
        self.read(consistency, |state| {
            let rest =
                state.clusters().filter(|cluster| after.as_ref().is_none_or(|after| cluster.name > *after));
            let active = rest.filter(|cluster| cluster.active);
            let paged = Paged::cut(active, page, |cluster| cluster.name.to_string());
            Ok(paged.map(|cluster| view(self, state, cluster)))
        })
        .await
    }

    fn cluster_view(&self, name: &ClusterName) -> Result<ClusterView, OperationError> {
        self.replica().with_state(|state| {
            let cluster = state.cluster(name).ok_or(Rejection::ClusterNotFound(name.clone()))?;
            Ok(view(self, state, cluster))
        })
    }
}

fn view(operations: &Operations, state: &State, cluster: &Arc<Cluster>) -> ClusterView {
    let (mut instances, mut running, mut pending) = (0_u32, 0_u32, 0_u32);
    let mut of_fargate = FargateCounts::default();
    for instance in state.instances_of(&cluster.name) {
        instances += 1;
        of_fargate.instances += u32::from(instance.is_provided());
        if let Some(usage) = state.usage(instance.id) {
            running += usage.running_tasks;
            pending += usage.pending_tasks;
            if instance.is_provided() {
                of_fargate.running_tasks += usage.running_tasks;
                of_fargate.pending_tasks += usage.pending_tasks;
            }
        }
    }
    for task in state.waiting_tasks().filter(|task| task.cluster == cluster.name) {
        pending += 1;
        of_fargate.pending_tasks += u32::from(task.launch_type == LaunchType::Fargate);
    }
    let mut services = 0;
    let all = state.services_of(&cluster.name);
    for service in all.filter(|service| service.status == ServiceStatus::Active) {
        services += 1;
        of_fargate.active_services += u32::from(service.launch_type == LaunchType::Fargate);
    }
    ClusterView {
        cluster: Arc::clone(cluster),
        arn: operations.scope().cluster(&cluster.name),
        instance_count: instances,
        running_task_count: running,
        pending_task_count: pending,
        active_service_count: services,
        reservation: reservation(state, &cluster.name),
        fargate: of_fargate,
    }
}
