//! Operations on clusters.

use crate::authorization::applicable;
use crate::capacity_provider::check_associated;
use crate::error::OperationError;
use crate::page::{Page, Paged};
use crate::{Caller, Described, Failure, Operations};
use barque_context::access::{Permission, ResourceType};
use barque_model::capacity_provider::validate_strategy;
use barque_model::cluster::ExecuteCommandConfiguration;
use barque_model::status::ExecuteCommandLogging;
use barque_model::{
    AccountSettingName, CapacityProvider, Cluster, ClusterCapacity, ClusterName, ContainerInsights,
    LaunchType, Scope, ServiceStatus, Tag, Verbatim, fargate, limits, tag,
};
use barque_reconcile::{Reservation, reservation};
use barque_replica::Consistency;
use barque_state::command::{CommitWith, CreateCluster, DeleteCluster, UpdateCluster};
use barque_state::store::{Commit, Write};
use barque_state::{CapacityRejection, Command, Rejection, State};
use std::sync::Arc;

/// A cluster and its statistics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterView {
    /// The cluster.
    pub cluster: Arc<Cluster>,
    /// Its ARN.
    pub arn: String,
    /// Number of registered container instances.
    pub instance_count: u32,
    /// Number of RUNNING tasks.
    pub running_task_count: u32,
    /// Number of tasks that have not reached RUNNING yet.
    pub pending_task_count: u32,
    /// Number of ACTIVE services.
    pub active_service_count: u32,
    /// Number of DRAINING services.
    pub draining_service_count: u32,
    /// The associated capacity providers, except the built-in ones.
    pub providers: Vec<Arc<CapacityProvider>>,
    /// The capacity providers that the call disassociated from the cluster, except the built-in ones.
    pub removed_providers: Vec<Arc<CapacityProvider>>,
    /// The reserved share of its instances' resources.
    pub reservation: Reservation,
    /// The portion of these counts with launch type `FARGATE`.
    pub fargate: FargateCounts,
}

/// A cluster's statistics for launch type `FARGATE`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct FargateCounts {
    /// Number of instances that Barque provisions.
    pub instances: u32,
    /// Number of RUNNING tasks.
    pub running_tasks: u32,
    /// Number of tasks that have not reached RUNNING yet.
    pub pending_tasks: u32,
    /// Number of ACTIVE services.
    pub active_services: u32,
    /// Number of DRAINING services.
    pub draining_services: u32,
}

/// Changes to a cluster's settings. `None` leaves a setting unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ClusterUpdate {
    /// The `containerInsights` setting.
    pub container_insights: Option<ContainerInsights>,
    /// The logging and encryption configuration for `ExecuteCommand`.
    pub execute_command: Option<ExecuteCommandConfiguration>,
    /// The capacity providers and default strategy.
    pub capacity: Option<ClusterCapacity>,
    /// The name or ARN of the default Service Connect namespace. An unknown name creates one, and an empty value
    /// removes the default.
    pub default_namespace: Option<String>,
    /// Changes to the members that the AWS API returns as given. See [`Verbatim::update`].
    pub verbatim: Verbatim,
}

impl ClusterUpdate {
    /// Adds the capacity providers and the namespace that the update associates with the cluster.
    fn with_providers(&self, scope: &Scope, permission: Permission) -> Permission {
        let providers = self.capacity.iter().flat_map(|capacity| &capacity.providers);
        let arns: Vec<String> = providers.map(|name| scope.capacity_provider(name)).collect();
        let namespace = self.default_namespace.clone().filter(|text| text.starts_with("arn:"));
        permission.key_values("ecs:capacity-provider", &arns).refers_to(arns.into_iter().chain(namespace))
    }

    fn validate(&self) -> Result<(), OperationError> {
        if let Some(capacity) = &self.capacity {
            validate_strategy(&capacity.default_strategy)?;
            check_associated(capacity, &capacity.default_strategy)?;
        }
        let overrides =
            self.execute_command.as_ref().filter(|config| config.logging == ExecuteCommandLogging::Override);
        if overrides.is_some_and(|config| config.log.is_none()) {
            return Err(OperationError::invalid("logConfiguration is required when logging is OVERRIDE."));
        }
        Ok(())
    }
}

impl Operations {
    /// Creates a cluster, or returns the existing one unchanged. The name defaults to `default`.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for an invalid name or tags.
    pub async fn create_cluster(
        &self,
        caller: &Caller,
        name: Option<&str>,
        tags: Vec<Tag>,
    ) -> Result<ClusterView, OperationError> {
        let permission = Permission::new("ecs:CreateCluster").on_cluster(name).tags(&tags);
        self.authorize(permission).await?;

        let name = ClusterName::new(name.unwrap_or("default"))?;
        tag::validate(&tags)?;
        self.propose(caller, Command::CreateCluster(CreateCluster { name: name.clone(), tags })).await?;
        self.cluster_view(&name)
    }

    /// Creates a cluster with settings, or returns the existing one unchanged. `containerInsights` defaults to
    /// the caller's account setting.
    ///
    /// # Errors
    ///
    /// Same as [`Operations::create_cluster`] and [`Operations::update_cluster`].
    pub async fn create_cluster_with(
        &self,
        caller: &Caller,
        name: Option<&str>,
        tags: Vec<Tag>,
        mut update: ClusterUpdate,
    ) -> Result<ClusterView, OperationError> {
        let permission = Permission::new("ecs:CreateCluster").on_cluster(name).tags(&tags);
        let authorized = self.authorize(update.with_providers(self.scope(), permission)).await?;

        let key = ClusterName::new(name.unwrap_or("default"))?;
        update.validate()?;
        let exists = self.read(Consistency::Linearizable, |state| {
            // Validate before creating the cluster, so that a rejected call changes nothing.
            for provider in update.capacity.iter().flat_map(|capacity| &capacity.providers) {
                if state.capacity_provider(provider).is_none() && !fargate::is_provider(provider) {
                    return Err(Rejection::from(CapacityRejection::ProviderNotFound(provider.clone())).into());
                }
            }
            if let Some(text) = &update.default_namespace {
                self.default_namespace(state, text)?;
            }
            Ok(state.cluster(&key).is_some_and(|cluster| cluster.active))
        });
        let exists = exists.await?;
        update.container_insights = update.container_insights.or_else(|| self.default_insights(caller));
        let created = authorized.create_cluster(caller, name, tags).await?;
        if exists || update == ClusterUpdate::default() {
            return Ok(created);
        }
        authorized.update_cluster(caller, Some(key.as_str()), update).await
    }

    /// Updates a cluster's settings.
    ///
    /// # Errors
    ///
    /// Returns `ClusterNotFoundException`, `ClientException` for an unknown capacity provider,
    /// `ResourceInUseException` if a provider in use is removed, or `InvalidParameterException` for an
    /// invalid strategy.
    pub async fn update_cluster(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        update: ClusterUpdate,
    ) -> Result<ClusterView, OperationError> {
        let has_settings = update.container_insights.is_some()
            || update.execute_command.is_some()
            || update.default_namespace.is_some();
        let actions = [
            ("ecs:UpdateCluster", has_settings),
            ("ecs:PutClusterCapacityProviders", update.capacity.is_some()),
        ];
        let describe =
            |permission: Permission| update.with_providers(self.scope(), permission.on_cluster(cluster));
        self.authorize_all(Consistency::Linearizable, |_| applicable(actions, describe)).await?;

        let name = self.scope().parse_cluster(cluster.filter(|text| !text.is_empty()))?;
        update.validate()?;
        let ClusterUpdate { container_insights, execute_command, capacity, default_namespace, verbatim } =
            update;
        let resolved = self.read(Consistency::Linearizable, |state| {
            default_namespace.as_deref().map(|text| self.default_namespace(state, text)).transpose()
        });
        let (default_namespace_arn, creation) = resolved.await?.unzip();
        // Finding the owner reads the state, so it cannot be part of the read above.
        let creation = creation.map(|commit| commit.map(|commit| charged_to(commit, self.current_owner())));

        let command = UpdateCluster {
            name: name.clone(),
            container_insights,
            execute_command,
            capacity,
            default_namespace_arn,
            verbatim,
        };
        let command = match creation.flatten() {
            Some(commit) => {
                Command::CommitWith(CommitWith { commit, command: Command::UpdateCluster(command).into() })
            }
            None => Command::UpdateCluster(command),
        };
        self.change_cluster(caller, &name, command).await
    }

    /// Changes only the Container Insights setting of a cluster, for which AWS has an action of its own.
    ///
    /// # Errors
    ///
    /// Same as [`Operations::update_cluster`].
    pub async fn update_cluster_settings(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        container_insights: Option<ContainerInsights>,
    ) -> Result<ClusterView, OperationError> {
        let authorized =
            self.authorize(Permission::new("ecs:UpdateClusterSettings").on_cluster(cluster)).await?;

        authorized
            .update_cluster(caller, cluster, ClusterUpdate { container_insights, ..ClusterUpdate::default() })
            .await
    }

    /// Marks an empty cluster INACTIVE.
    ///
    /// # Errors
    ///
    /// Returns `ClusterNotFoundException`, or `ClusterContains...` if the cluster is not empty.
    pub async fn delete_cluster(
        &self,
        caller: &Caller,
        cluster: &str,
    ) -> Result<ClusterView, OperationError> {
        let permission = Permission::new("ecs:DeleteCluster").on_cluster(Some(cluster));
        self.authorize(permission).await?;

        let name = self.scope().parse_cluster(Some(cluster))?;
        self.change_cluster(caller, &name, Command::DeleteCluster(DeleteCluster { name: name.clone() })).await
    }

    /// Describes clusters by name or ARN. An empty list means `default`.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for more than 100 clusters.
    pub async fn describe_clusters(
        &self,
        clusters: &[String],
        consistency: Consistency,
    ) -> Result<Described<ClusterView>, OperationError> {
        let permission = Permission::new("ecs:DescribeClusters").on(ResourceType::Cluster, clusters);
        self.authorize_read(consistency, permission).await?;

        if clusters.len() > limits::DESCRIBE_MAX {
            return Err(OperationError::invalid("Clusters cannot have more than 100 elements."));
        }
        let default = ["default".to_owned()];
        let requested = if clusters.is_empty() { &default } else { clusters };
        self.read(consistency, |state| {
            let mut described = Described { found: Vec::new(), failures: Vec::new() };
            for text in requested {
                let parsed = self.scope().parse_cluster(Some(text));
                let Some(name) = described.name_or_missing(text, parsed)? else { continue };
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

    /// Lists the active clusters, ordered by name.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for an invalid token.
    pub async fn list_clusters(
        &self,
        page: &Page,
        consistency: Consistency,
    ) -> Result<Paged<ClusterView>, OperationError> {
        self.authorize_read(consistency, Permission::new("ecs:ListClusters")).await?;

        let after = page.after(|name| ClusterName::new(name).ok())?;
        self.read(consistency, |state| {
            let rest =
                state.clusters().filter(|cluster| after.as_ref().is_none_or(|after| cluster.name > *after));
            let active = rest.filter(|cluster| cluster.active);
            let paged = Paged::take_page(active, page, |cluster| cluster.name.to_string());
            Ok(paged.map(|cluster| view(self, state, cluster)))
        })
        .await
    }

    /// Returns the caller's `containerInsights` account setting, unless it is disabled.
    fn default_insights(&self, caller: &Caller) -> Option<ContainerInsights> {
        let setting = self.replica().with_state(|state| {
            self.effective_setting(state, AccountSettingName::ContainerInsights, &caller.principal)
        });
        ContainerInsights::parse(&setting).filter(|insights| *insights != ContainerInsights::Disabled)
    }

    /// Proposes `command`, and returns the cluster with the capacity providers that the command removed.
    async fn change_cluster(
        &self,
        caller: &Caller,
        name: &ClusterName,
        command: Command,
    ) -> Result<ClusterView, OperationError> {
        let before = self.read(Consistency::Linearizable, |state| {
            Ok(state.cluster(name).map(|cluster| providers(state, cluster)).unwrap_or_default())
        });
        let mut removed_providers = before.await?;
        self.propose(caller, command).await?;
        let view = self.cluster_view(name)?;
        removed_providers.retain(|provider| !view.cluster.has_provider(provider));
        Ok(ClusterView { removed_providers, ..view })
    }

    /// Returns a cluster from the local state, without authorization.
    ///
    /// # Errors
    ///
    /// Returns an error if it does not exist.
    pub fn cluster_view(&self, name: &ClusterName) -> Result<ClusterView, OperationError> {
        self.replica().with_state(|state| {
            let cluster = state.cluster(name).ok_or(Rejection::ClusterNotFound(name.clone()))?;
            Ok(view(self, state, cluster))
        })
    }
}

fn providers(state: &State, cluster: &Cluster) -> Vec<Arc<CapacityProvider>> {
    let names = cluster.settings.capacity.providers.iter();
    names.filter_map(|name| state.capacity_provider(name)).cloned().collect()
}

fn view(operations: &Operations, state: &State, cluster: &Arc<Cluster>) -> ClusterView {
    let mut instances = 0_u32;
    let mut running = 0_u32;
    let mut pending = 0_u32;
    let mut fargate_counts = FargateCounts::default();
    for instance in state.instances_of(&cluster.name) {
        instances += 1;
        fargate_counts.instances += u32::from(instance.is_fargate());
        if let Some(usage) = state.usage(instance.id) {
            running +=
                usage.running_tasks - usage.fargate_tasks.values().map(|(running, _)| running).sum::<u32>();
            pending +=
                usage.pending_tasks - usage.fargate_tasks.values().map(|(_, pending)| pending).sum::<u32>();
        }
    }

    // A host may have left the pool with its tasks, so all instances are visited.
    let usages = state.instances().filter_map(|instance| state.usage(instance.id));
    for (running_tasks, pending_tasks) in usages.filter_map(|usage| usage.fargate_tasks.get(&cluster.name)) {
        fargate_counts.running_tasks += running_tasks;
        fargate_counts.pending_tasks += pending_tasks;
    }
    running += fargate_counts.running_tasks;
    pending += fargate_counts.pending_tasks;

    for task in state.waiting_tasks().filter(|task| task.cluster == cluster.name) {
        pending += 1;
        fargate_counts.pending_tasks += u32::from(task.launch_type == LaunchType::Fargate);
    }
    let mut services = 0;
    let mut draining = 0;
    for service in state.services_of(&cluster.name) {
        let (total, on_fargate) = match service.status {
            ServiceStatus::Active => (&mut services, &mut fargate_counts.active_services),
            ServiceStatus::Draining => (&mut draining, &mut fargate_counts.draining_services),
            ServiceStatus::Inactive => continue,
        };
        *total += 1;
        *on_fargate += u32::from(service.launch_type == LaunchType::Fargate);
    }
    ClusterView {
        cluster: Arc::clone(cluster),
        arn: operations.scope().cluster(&cluster.name),
        instance_count: instances,
        running_task_count: running,
        pending_task_count: pending,
        active_service_count: services,
        draining_service_count: draining,
        providers: providers(state, cluster),
        removed_providers: Vec::new(),
        reservation: reservation(state, &cluster.name),
        fargate: fargate_counts,
    }
}

/// Charges `owner` for the rows that `commit` creates.
fn charged_to(mut commit: Commit, owner: Option<String>) -> Commit {
    for write in &mut commit.writes {
        if let Write::Put { row, .. } = write {
            Arc::make_mut(row).owner = owner.clone().unwrap_or_default();
        }
    }
    commit
}
