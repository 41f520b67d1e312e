//! Operations on services.

use crate::capacity_provider::Capacity;
use crate::error::OperationError;
use crate::page::{Page, Paged};
use crate::routing::check_controller;
use crate::routing_validator::RoutingRequest;
use crate::task_definition::validate_constraints;
use crate::task_set::TaskSetView;
use crate::{Caller, Consistency, Described, Failure, Operations, launch_type, network, resolve, token};
use barque_context::access::{Permission, ResourceType};
use barque_model::capacity_provider::StrategyItem;
use barque_model::id::{ClusterName, DeploymentId, ServiceKey, ServiceName, TaskDefinitionId};
use barque_model::placement::BinpackField;
use barque_model::task_definition::NetworkMode;
use barque_model::volume::VolumeConfiguration;
use barque_model::{
    DeploymentConfiguration, DeploymentConfigurationChange, DeploymentController, DeploymentStrategy,
    LaunchType, NetworkConfiguration, PlacementConstraint, PlacementStrategy, Routing, RoutingChange,
    SchedulingStrategy, Service, ServiceSettings, ServiceSettingsChange, ServiceStatus, Tag, TaskDefinition,
    TaskOverride, Verbatim, fargate, limits, rebalancing, tag,
};
use barque_reconcile::task_counts;
use barque_state::command::{ClientToken, CreateService, DeleteService, ServiceChanges, UpdateService};
use barque_state::{Command, Output, Rejection, State};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A service and its task counts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceView {
    /// The service.
    pub service: Arc<Service>,
    /// Its ARN.
    pub arn: String,
    /// Number of RUNNING tasks.
    pub running_count: u32,
    /// Number of tasks that have not reached RUNNING yet.
    pub pending_count: u32,
    /// Number of healthy tasks of the PRIMARY deployment.
    pub healthy_count: u32,
    /// Running and pending task counts per deployment.
    pub deployments: BTreeMap<DeploymentId, (u32, u32)>,
    /// The task sets, for a service with an EXTERNAL deployment controller.
    pub task_sets: Vec<TaskSetView>,
    /// The network mode of its task definition, if it has one.
    pub network_mode: Option<NetworkMode>,
}

/// The input of `CreateService`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceRequest {
    /// The service name.
    pub name: String,
    /// The deployment controller.
    pub controller: DeploymentController,
    /// `family`, `family:revision` or an ARN. Empty with an EXTERNAL controller, where task sets specify it.
    pub task_definition: String,
    /// The desired task count. Required for REPLICA unless the controller is EXTERNAL; not allowed for
    /// DAEMON.
    pub desired_count: Option<u32>,
    /// The deployment configuration. Omitted values use ECS's defaults for the scheduling strategy.
    pub deployment_configuration: DeploymentConfigurationChange,
    /// The scheduling strategy.
    pub scheduling_strategy: SchedulingStrategy,
    /// Placement constraints.
    pub placement_constraints: Vec<PlacementConstraint>,
    /// Placement strategies, in order.
    pub placement_strategy: Vec<PlacementStrategy>,
    /// The launch type.
    pub launch_type: LaunchType,
    /// The capacity on which tasks may be placed.
    pub capacity: Capacity,
    /// The network configuration, for network mode `awsvpc`.
    pub network: Option<NetworkConfiguration>,
    /// Other service settings.
    pub settings: ServiceSettingsChange,
    /// The service's tags.
    pub tags: Vec<Tag>,
    /// Request members that the AWS API returns as given.
    pub verbatim: Verbatim,
    /// Load balancers, registries and Service Connect.
    pub routing: Routing,
    /// The sizes of the volumes that are configured at launch.
    pub volumes: Vec<VolumeConfiguration>,
    /// The role for load balancers. Barque needs none, but as on AWS the caller must be allowed to pass it.
    pub role: Option<String>,
}

/// The input of `UpdateService`. `None` leaves a value unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ServiceUpdate {
    /// `family`, `family:revision` or an ARN.
    pub task_definition: Option<String>,
    /// The desired task count.
    pub desired_count: Option<u32>,
    /// The deployment configuration. Omitted values are unchanged.
    pub deployment_configuration: DeploymentConfigurationChange,
    /// Placement constraints.
    pub placement_constraints: Option<Vec<PlacementConstraint>>,
    /// Placement strategies.
    pub placement_strategy: Option<Vec<PlacementStrategy>>,
    /// The capacity provider strategy.
    pub capacity_provider_strategy: Option<Vec<StrategyItem>>,
    /// The network configuration.
    pub network: Option<NetworkConfiguration>,
    /// Other service settings.
    pub settings: ServiceSettingsChange,
    /// Whether to start a deployment even if nothing else changes.
    pub force_new_deployment: bool,
    /// The deployment controller, which cannot be changed.
    pub controller: Option<DeploymentController>,
    /// A service revision to restore in full.
    pub revision: Option<DeploymentId>,
    /// Changes to the members that the AWS API returns as given. See [`Verbatim::update`].
    pub verbatim: Verbatim,
    /// Changes to load balancers, registries and Service Connect.
    pub routing: RoutingChange,
    /// The sizes of the volumes that are configured at launch.
    pub volumes: Option<Vec<VolumeConfiguration>>,
}

/// Filter for listing services.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ServiceFilter {
    /// Only services with this launch type.
    pub launch_type: Option<LaunchType>,
    /// Only services with this scheduling strategy.
    pub scheduling_strategy: Option<SchedulingStrategy>,
}

impl ServiceFilter {
    fn matches(&self, service: &Service) -> bool {
        self.launch_type.is_none_or(|expected| service.launch_type == expected)
            && self.scheduling_strategy.is_none_or(|expected| service.scheduling_strategy == expected)
    }
}

impl Operations {
    /// Creates a service.
    ///
    /// # Errors
    ///
    /// Returns `ClusterNotFoundException`, `InvalidParameterException` for invalid input or a name in use, or
    /// `ClientException` for an unknown or INACTIVE revision.
    pub async fn create_service(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        mut request: ServiceRequest,
        client_token: Option<&str>,
    ) -> Result<ServiceView, OperationError> {
        self.use_default_namespace(cluster, request.routing.service_connect.as_mut()).await?;

        let required = |state: &State| {
            let create = Permission::new("ecs:CreateService")
                .on(ResourceType::Service, [&request.name])
                .tags(&request.tags);
            self.launch_permission(state, cluster, create.on(ResourceType::ServiceRole, &request.role))
                .definition(&request.task_definition, &TaskOverride::default(), request.network.as_ref())
                .capacity(&request.capacity)
                .settings(&request.settings)
                .rollout(&request.deployment_configuration.rollout)
                .routing(&request.routing)
                .build()
        };
        self.authorize_all(Consistency::Linearizable, required).await?;

        let name = ServiceName::new(&request.name)?;
        let strategy = request.scheduling_strategy;
        let desired_count = initial_count(&request)?;
        // Task sets reach steady state as soon as their tasks are running.
        let healthy_after_s = Some(self.settings().healthy_after_s)
            .filter(|seconds| *seconds > 0 && request.controller == DeploymentController::Ecs);
        let defaults =
            DeploymentConfiguration { healthy_after_s, ..DeploymentConfiguration::default_for(strategy) };
        let configuration = request.deployment_configuration.clone().applied_to(defaults);
        check_steps(&request.deployment_configuration, DeploymentStrategy::Rolling)?;
        configuration.validate(strategy)?;
        check_placement(&request.placement_constraints, &request.placement_strategy)?;
        tag::validate(&request.tags)?;
        let settings = initial_settings(&request, configuration.maximum_percent)?;
        let key = ServiceKey {
            cluster: self.scope().parse_cluster(cluster.filter(|text| !text.is_empty()))?,
            name,
        };
        let token = token::client_token(
            "CreateService",
            key.cluster.as_str(),
            client_token,
            limits::CREATE_SERVICE_TOKEN_LENGTH_MAX,
            &request,
        )?;
        let (definition, providers, routing) = match self.resolve_request(cluster, &key, &request).await {
            // A retry gets its original response even if the request is no longer valid.
            Err(_) if self.was_created_by(&key, token.as_ref()) => return self.service_by_key(&key),
            resolved => resolved?,
        };
        let command = Command::CreateService(CreateService {
            key: key.clone(),
            definition,
            desired_count,
            scheduling_strategy: strategy,
            deployment_configuration: configuration,
            placement_constraints: request.placement_constraints,
            placement_strategy: request.placement_strategy,
            launch_type: fargate::launch_type(request.launch_type, &providers),
            capacity_provider_strategy: providers,
            network: request.network,
            settings,
            tags: request.tags,
            deployment: DeploymentId::from_entropy(rand::random()),
            created_by: caller.principal.clone(),
            token,
            verbatim: request.verbatim,
            volumes: request.volumes,
            routing,
        });
        let output =
            self.propose(caller, command).await.map_err(|error| self.explain_name_conflict(error))?;
        self.changed_service(&key, &output)
    }

    pub(crate) fn update_permission(
        &self,
        state: &State,
        cluster: Option<&str>,
        service: &str,
        update: &ServiceUpdate,
    ) -> Vec<Permission> {
        let permission = Permission::new("ecs:UpdateService").on(ResourceType::Service, [service]);
        self.launch_permission(state, cluster, permission).update(service, update).build()
    }

    fn was_created_by(&self, key: &ServiceKey, token: Option<&ClientToken>) -> bool {
        self.replica().with_state(|state| {
            let used = token.and_then(|token| Some((token, state.token(&token.token)?)));
            let used = used.filter(|(token, used)| token.parameters_digest == used.parameters_digest);
            let service = state.service(key).filter(|service| service.status != ServiceStatus::Inactive);
            used.zip(service).is_some_and(|((_, used), service)| service.created_at == used.used_at)
        })
    }

    /// Substitutes ECS's specific message if the name belongs to a DRAINING service, which will release it
    /// soon.
    fn explain_name_conflict(&self, error: OperationError) -> OperationError {
        let Some(Rejection::ServiceExists(key)) = &error.rejection else { return error };
        let status = self.replica().with_state(|state| state.service(key).map(|service| service.status));
        if status == Some(ServiceStatus::Draining) {
            return OperationError {
                message: "Unable to Start a service that is still Draining.".into(),
                ..error
            };
        }
        error
    }

    /// Updates a service. A new task definition, a new network configuration or `force_new_deployment` starts
    /// a deployment.
    ///
    /// # Errors
    ///
    /// Returns `ServiceNotFoundException`, `ServiceNotActiveException`, `ClientException` for an unknown or
    /// INACTIVE revision, or `InvalidParameterException` for invalid input.
    pub async fn update_service(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        service: &str,
        mut update: ServiceUpdate,
    ) -> Result<ServiceView, OperationError> {
        self.use_default_namespace(cluster, update.routing.service_connect.as_mut()).await?;

        let required = |state: &State| self.update_permission(state, cluster, service, &update);
        self.authorize_all(Consistency::Linearizable, required).await?;

        update.desired_count.map_or(Ok(()), check_count)?;
        check_placement(
            update.placement_constraints.as_deref().unwrap_or_default(),
            update.placement_strategy.as_deref().unwrap_or_default(),
        )?;
        let (key, definition, routing) = self
            .read(Consistency::Linearizable, |state| {
                let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
                let service = resolve::service(state, self.scope(), cluster, service)?;
                if update.controller.is_some_and(|controller| controller != service.controller) {
                    let message =
                        "The deploymentController of a service cannot be changed. Create a new service.";
                    return Err(OperationError::invalid(message));
                }
                let definition = match &update.task_definition {
                    None => None,
                    Some(text) => Some(resolve::task_definition(state, self.scope(), text)?),
                };
                let current = || state.task_definition(service.definition.as_ref()?);
                if let Some(effective) = definition.or_else(current) {
                    check_update(state, service, &update, effective)?;
                }
                check_rebalancing(service, &update)?;
                check_steps(
                    &update.deployment_configuration,
                    service.deployment_configuration.rollout.strategy,
                )?;
                let spec = definition.or_else(current).map(|effective| &effective.spec);
                let routing = self.resolve_routing_change(state, service, &update, spec)?;
                Ok((service.key.clone(), definition.map(|definition| definition.id.clone()), routing))
            })
            .await?;
        let capacity_provider_strategy = match update.capacity_provider_strategy {
            None => None,
            Some(strategy) if strategy.is_empty() => Some(strategy),
            Some(strategy) => Some(self.effective_strategy(&key.cluster, &Capacity::Strategy(strategy))?),
        };
        let changes = ServiceChanges {
            definition,
            desired_count: update.desired_count,
            deployment_configuration: update.deployment_configuration,
            placement_constraints: update.placement_constraints,
            placement_strategy: update.placement_strategy,
            capacity_provider_strategy,
            network: update.network,
            settings: update.settings,
            force_new_deployment: update.force_new_deployment,
            revision: update.revision,
            verbatim: update.verbatim,
            volumes: update.volumes,
            routing,
        };
        let deployment = DeploymentId::from_entropy(rand::random());
        let command = Command::UpdateService(UpdateService { key: key.clone(), changes, deployment });
        let output = self.propose(caller, command).await?;
        self.changed_service(&key, &output)
    }

    /// Deletes a service. The service is DRAINING until its tasks have stopped.
    ///
    /// # Errors
    ///
    /// Returns `ServiceNotFoundException`, `ServiceNotActiveException`, or `InvalidParameterException` if the
    /// desired count is above 0 and `force` is not set.
    pub async fn delete_service(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        service: &str,
        force: bool,
    ) -> Result<ServiceView, OperationError> {
        let permission =
            Permission::new("ecs:DeleteService").in_cluster(cluster).on(ResourceType::Service, [service]);
        self.authorize(permission).await?;

        let key = self
            .read(Consistency::Linearizable, |state| {
                let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
                Ok(resolve::service(state, self.scope(), cluster, service)?.key.clone())
            })
            .await?;
        self.propose(caller, Command::DeleteService(DeleteService { key: key.clone(), force })).await?;
        self.service_by_key(&key)
    }

    /// Describes services by name or ARN, including INACTIVE ones.
    ///
    /// # Errors
    ///
    /// Returns `ClusterNotFoundException`, or `InvalidParameterException` for a malformed ARN, an empty list
    /// or more than 10 names.
    pub async fn describe_services(
        &self,
        cluster: Option<&str>,
        services: &[String],
        consistency: Consistency,
    ) -> Result<Described<ServiceView>, OperationError> {
        let permission =
            Permission::new("ecs:DescribeServices").in_cluster(cluster).on(ResourceType::Service, services);
        self.authorize_read(consistency, permission).await?;

        if services.is_empty() {
            return Err(OperationError::invalid("Services cannot be empty."));
        }
        if services.len() > limits::DESCRIBE_SERVICES_MAX {
            return Err(OperationError::invalid("Services cannot have more than 10 elements."));
        }
        self.read(consistency, |state| {
            let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
            let mut described = Described { found: Vec::new(), failures: Vec::new() };
            for text in services {
                let parsed = self.scope().parse_service(cluster, text);
                let Some(name) = described.name_or_missing(text, parsed)? else { continue };
                let key = ServiceKey { cluster: cluster.clone(), name };
                match state.service(&key) {
                    Some(service) => described.found.push(self.service_view(state, service)),
                    None => described.failures.push(Failure::missing(self.scope().service(&key))),
                }
            }
            Ok(described)
        })
        .await
    }

    /// Lists a cluster's ACTIVE services that match the filter, ordered by name.
    ///
    /// # Errors
    ///
    /// Returns `ClusterNotFoundException`, or `InvalidParameterException` for an invalid token.
    pub async fn list_services(
        &self,
        cluster: Option<&str>,
        filter: ServiceFilter,
        page: &Page,
        consistency: Consistency,
    ) -> Result<Paged<ServiceView>, OperationError> {
        self.authorize_read(consistency, Permission::new("ecs:ListServices").in_cluster(cluster)).await?;

        let after = page.after(|name| ServiceName::new(name).ok())?;
        self.read(consistency, |state| {
            let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
            let all = state.services_of(cluster);
            let rest = all.filter(|service| after.as_ref().is_none_or(|after| service.key.name > *after));
            let active =
                rest.filter(|service| service.status == ServiceStatus::Active && filter.matches(service));
            let paged = Paged::take_page(active, page, |service| service.key.name.to_string());
            Ok(paged.map(|service| self.service_view(state, service)))
        })
        .await
    }

    /// Resolves the task definition, effective capacity provider strategy and routing, and checks that the
    /// request is consistent with them.
    async fn resolve_request(
        &self,
        cluster: Option<&str>,
        key: &ServiceKey,
        request: &ServiceRequest,
    ) -> Result<(Option<TaskDefinitionId>, Vec<StrategyItem>, Routing), OperationError> {
        check_controller(request.controller, &request.routing)?;
        let rollout =
            request.deployment_configuration.rollout.strategy.unwrap_or(DeploymentStrategy::Rolling);
        self.read(Consistency::Linearizable, |state| {
            let cluster = resolve::cluster(state, self.scope(), cluster)?;
            let routing = |definition| {
                let scope = self.scope();
                let network = request.network.as_ref();
                let context = RoutingRequest { state, scope, service: key, definition, network };
                self.resolve_routing(&context, request.routing.clone(), rollout)
            };
            if request.controller == DeploymentController::External {
                return Ok((None, Vec::new(), routing(None)?));
            }
            let definition = resolve::task_definition(state, self.scope(), &request.task_definition)?;
            let constraints = &request.placement_constraints;
            let strategy = &request.placement_strategy;
            check_combined_constraints(constraints, definition)?;
            let providers = request.capacity.strategy(cluster)?;
            let launch_type = fargate::launch_type(request.launch_type, &providers);
            launch_type::check(definition, launch_type, constraints, strategy)?;
            launch_type::check_scheduling(launch_type, request.scheduling_strategy)?;
            network::check(state, definition, launch_type, request.network.as_ref())?;
            Ok((Some(definition.id.clone()), providers, routing(Some(&definition.spec))?))
        })
        .await
    }

    pub(crate) fn effective_strategy(
        &self,
        cluster: &ClusterName,
        capacity: &Capacity,
    ) -> Result<Vec<StrategyItem>, OperationError> {
        self.replica().with_state(|state| {
            let found = state.cluster(cluster).ok_or_else(|| Rejection::ClusterNotFound(cluster.clone()))?;
            capacity.strategy(found)
        })
    }

    /// Returns the service as a command left it. The state may already hold another caller's deployment, which a client
    /// would then mistake for its own.
    fn changed_service(&self, key: &ServiceKey, output: &Output) -> Result<ServiceView, OperationError> {
        let Output::Service(service) = output else { return self.service_by_key(key) };
        Ok(self.replica().with_state(|state| self.service_view(state, service)))
    }

    pub(crate) fn service_by_key(&self, key: &ServiceKey) -> Result<ServiceView, OperationError> {
        self.replica().with_state(|state| {
            let service = state.service(key).ok_or_else(|| Rejection::ServiceNotFound(key.clone()))?;
            Ok(self.service_view(state, service))
        })
    }

    fn service_view(&self, state: &State, service: &Arc<Service>) -> ServiceView {
        let total = task_counts(state, &service.key, None);
        let deployments = service.deployments.iter().map(|deployment| {
            let counts = task_counts(state, &service.key, Some(deployment.id));
            (deployment.id, (counts.running, counts.pending))
        });
        let definition = service.definition.as_ref().and_then(|id| state.task_definition(id));
        ServiceView {
            arn: self.scope().service(&service.key),
            service: Arc::clone(service),
            running_count: total.running,
            pending_count: total.pending,
            healthy_count: barque_reconcile::healthy_count(state, service, self.replica().now()),
            deployments: deployments.collect(),
            task_sets: self.task_sets_of(state, service),
            network_mode: definition.map(|definition| definition.spec.network_mode),
        }
    }
}

/// Returns a new service's settings. Rebalancing is enabled by default if the service is eligible.
fn initial_settings(
    request: &ServiceRequest,
    maximum_percent: u32,
) -> Result<ServiceSettings, OperationError> {
    let obstacle = rebalancing::ineligibility_reason(
        request.controller,
        request.scheduling_strategy,
        request.launch_type,
        maximum_percent,
        &request.placement_constraints,
        &request.placement_strategy,
    );
    let defaults =
        ServiceSettings { availability_zone_rebalancing: obstacle.is_none(), ..Default::default() };
    match obstacle.filter(|_| request.settings.availability_zone_rebalancing == Some(true)) {
        Some(obstacle) => Err(OperationError::invalid(obstacle)),
        None => Ok(request.settings.applied_to(defaults)),
    }
}

/// Rejects an explicit request for rebalancing if the service is ineligible. A later update that makes the
/// service ineligible only suspends rebalancing.
fn check_rebalancing(service: &Service, update: &ServiceUpdate) -> Result<(), OperationError> {
    if update.settings.availability_zone_rebalancing != Some(true) {
        return Ok(());
    }
    let configuration =
        update.deployment_configuration.clone().applied_to(service.deployment_configuration.clone());
    let obstacle = rebalancing::ineligibility_reason(
        service.controller,
        service.scheduling_strategy,
        service.launch_type,
        configuration.maximum_percent,
        update.placement_constraints.as_ref().unwrap_or(&service.placement_constraints),
        update.placement_strategy.as_ref().unwrap_or(&service.placement_strategy),
    );
    obstacle.map_or(Ok(()), |obstacle| Err(OperationError::invalid(obstacle)))
}

/// Rejects steps that the resulting deployment strategy would ignore.
fn check_steps(
    change: &DeploymentConfigurationChange,
    current: DeploymentStrategy,
) -> Result<(), OperationError> {
    if change.rollout.has_mismatched_steps(change.rollout.strategy.unwrap_or(current)) {
        return Err(OperationError::invalid(
            "linearConfiguration is only valid with the strategy LINEAR, and canaryConfiguration with CANARY.",
        ));
    }
    Ok(())
}

/// Checks that the update is consistent with the unchanged settings and the resulting task definition.
fn check_update(
    state: &State,
    service: &Service,
    update: &ServiceUpdate,
    definition: &TaskDefinition,
) -> Result<(), OperationError> {
    let constraints = update.placement_constraints.as_ref().unwrap_or(&service.placement_constraints);
    let strategy = update.placement_strategy.as_ref().unwrap_or(&service.placement_strategy);
    let providers = update.capacity_provider_strategy.as_deref().unwrap_or_default();
    let launch_type = fargate::launch_type(service.launch_type, providers);
    check_combined_constraints(constraints, definition)?;
    launch_type::check(definition, launch_type, constraints, strategy)?;
    launch_type::check_scheduling(launch_type, service.scheduling_strategy)?;
    network::check(state, definition, launch_type, update.network.as_ref())
}

/// Validates and returns a new service's desired count.
fn initial_count(request: &ServiceRequest) -> Result<u32, OperationError> {
    if request.controller == DeploymentController::External {
        return initial_external_count(request);
    }
    match (request.scheduling_strategy, request.desired_count) {
        (SchedulingStrategy::Replica, Some(count)) => check_count(count).map(|()| count),
        (SchedulingStrategy::Replica, None) => {
            Err(OperationError::invalid("desiredCount is required for the REPLICA scheduling strategy."))
        }
        (SchedulingStrategy::Daemon, None) if request.placement_strategy.is_empty() => Ok(0),
        (SchedulingStrategy::Daemon, None) => Err(OperationError::invalid(
            "The daemon scheduling strategy does not support a placement strategy. Remove it and try again.",
        )),
        (SchedulingStrategy::Daemon, Some(_)) => Err(OperationError::invalid(
            "The daemon scheduling strategy does not support a desired count for services. Remove the desired count \
             value and try again.",
        )),
    }
}

/// With an EXTERNAL controller the count is optional, because it can be set later, like the task sets.
fn initial_external_count(request: &ServiceRequest) -> Result<u32, OperationError> {
    if request.scheduling_strategy == SchedulingStrategy::Daemon {
        return Err(OperationError::invalid(
            "The EXTERNAL deployment controller does not support the DAEMON scheduling strategy.",
        ));
    }
    if !request.volumes.is_empty() {
        return Err(OperationError::invalid(
            "The EXTERNAL deployment controller does not support volumeConfigurations.",
        ));
    }
    if !request.task_definition.is_empty() {
        return Err(OperationError::invalid("TaskDefinition must be blank."));
    }
    if matches!(request.capacity, Capacity::Strategy(_)) {
        return Err(OperationError::invalid(
            "A service with an EXTERNAL deployment controller has no capacity provider strategy. Specify it \
             on the service's task sets.",
        ));
    }
    let count = request.desired_count.unwrap_or_default();
    check_count(count).map(|()| count)
}

fn check_count(desired_count: u32) -> Result<(), OperationError> {
    if desired_count > limits::SERVICE_DESIRED_COUNT_MAX {
        return Err(OperationError::invalid(format!(
            "desiredCount cannot be above {}.",
            limits::SERVICE_DESIRED_COUNT_MAX
        )));
    }
    Ok(())
}

pub(crate) fn check_placement(
    constraints: &[PlacementConstraint],
    strategy: &[PlacementStrategy],
) -> Result<(), OperationError> {
    validate_constraints(constraints)?;
    if strategy.len() > limits::PLACEMENT_STRATEGIES_MAX {
        return Err(OperationError::invalid("Too many placement strategies: at most 5."));
    }
    if strategy.iter().skip(1).any(|item| *item == PlacementStrategy::Binpack(BinpackField::Gpu)) {
        return Err(OperationError::invalid("The placement strategy binpack on gpu must be the first one."));
    }
    Ok(())
}

/// Applies the constraint limit to the call's and the task definition's constraints combined.
pub(crate) fn check_combined_constraints(
    constraints: &[PlacementConstraint],
    definition: &TaskDefinition,
) -> Result<(), OperationError> {
    if constraints.len() + definition.spec.placement_constraints.len() > limits::PLACEMENT_CONSTRAINTS_MAX {
        return Err(OperationError::invalid(
            "Too many placement constraints: at most 10 together with those of the task definition.",
        ));
    }
    Ok(())
}
