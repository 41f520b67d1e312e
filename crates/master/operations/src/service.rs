//! Operations on services.

use crate::capacity_provider::Capacity;
use crate::error::OperationError;
use crate::page::{Page, Paged};
use crate::task_definition::placement_constraints;
use crate::task_set::TaskSetView;
use crate::{Caller, Consistency, Described, Failure, Operations, launch_type, network, resolve, token};
use barque_model::capacity_provider::StrategyItem;
use barque_model::id::{ClusterName, DeploymentId, ServiceKey, ServiceName, TaskDefinitionId};
use barque_model::placement::BinpackField;
use barque_model::{
    DeploymentConfiguration, DeploymentConfigurationChange, DeploymentController, LaunchType,
    NetworkConfiguration, PlacementConstraint, PlacementStrategy, SchedulingStrategy, Service,
    ServiceSettings, ServiceSettingsChange, ServiceStatus, Tag, TaskDefinition, fargate, limits, rebalancing,
    tag,
};
use barque_reconcile::tally;
use barque_state::command::{ClientToken, CreateService, DeleteService, ServiceChanges, UpdateService};
use barque_state::{Command, Rejection, State};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A service with what is counted in it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceView {
    /// The service.
    pub service: Arc<Service>,
    /// Its ARN.
    pub arn: String,
    /// Tasks RUNNING.
    pub running_count: u32,
    /// Tasks on their way to RUNNING.
    pub pending_count: u32,
    /// Tasks RUNNING and on their way, per deployment.
    pub deployments: BTreeMap<DeploymentId, (u32, u32)>,
    /// Its task sets, if somebody else steers it.
    pub task_sets: Vec<TaskSetView>,
}

/// What a caller wants to create.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceRequest {
    /// Its name.
    pub name: String,
    /// Who replaces its tasks by others.
    pub controller: DeploymentController,
    /// `family`, `family:revision` or an ARN; empty with an EXTERNAL controller, whose task sets say it.
    pub task_definition: String,
    /// How many; REPLICA must have it unless its controller is EXTERNAL, DAEMON must not.
    pub desired_count: Option<u32>,
    /// How deployments go: what is left out is ECS's default for the strategy.
    pub deployment_configuration: DeploymentConfigurationChange,
    /// How tasks are scheduled.
    pub scheduling_strategy: SchedulingStrategy,
    /// Rules that bind.
    pub placement_constraints: Vec<PlacementConstraint>,
    /// Preferences, in order.
    pub placement_strategy: Vec<PlacementStrategy>,
    /// How tasks are launched.
    pub launch_type: LaunchType,
    /// Whose machines they may go to.
    pub capacity: Capacity,
    /// Where the interfaces of its tasks belong, in network mode `awsvpc`.
    pub network: Option<NetworkConfiguration>,
    /// What else it is told about its tasks.
    pub settings: ServiceSettingsChange,
    /// Its tags.
    pub tags: Vec<Tag>,
}

/// What a caller wants to change; `None` stays.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ServiceUpdate {
    /// `family`, `family:revision` or an ARN.
    pub task_definition: Option<String>,
    /// How many.
    pub desired_count: Option<u32>,
    /// How deployments go: what is left out stays.
    pub deployment_configuration: DeploymentConfigurationChange,
    /// Rules that bind.
    pub placement_constraints: Option<Vec<PlacementConstraint>>,
    /// Preferences.
    pub placement_strategy: Option<Vec<PlacementStrategy>>,
    /// Which capacity providers get which part of the tasks.
    pub capacity_provider_strategy: Option<Vec<StrategyItem>>,
    /// Where the interfaces of its tasks belong.
    pub network: Option<NetworkConfiguration>,
    /// What else it is told about its tasks.
    pub settings: ServiceSettingsChange,
    /// Begin a deployment even if nothing else changes.
    pub force_new_deployment: bool,
    /// Go back to this revision of the service, as a whole.
    pub revision: Option<DeploymentId>,
}

/// Which services to list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ServiceFilter {
    /// Only launched so.
    pub launch_type: Option<LaunchType>,
    /// Only scheduled so.
    pub scheduling_strategy: Option<SchedulingStrategy>,
}

impl ServiceFilter {
    fn admits(&self, service: &Service) -> bool {
        self.launch_type.is_none_or(|wanted| service.launch_type == wanted)
            && self.scheduling_strategy.is_none_or(|wanted| service.scheduling_strategy == wanted)
    }
}

impl Operations {
    /// Creates a service.
    ///
    /// # Errors
    /// `InvalidParameterException` for bad input or a name in use, `ClientException` for an unknown or INACTIVE revision,
    /// `ClusterNotFoundException`.
    pub async fn create_service(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        request: ServiceRequest,
        client_token: Option<&str>,
    ) -> Result<ServiceView, OperationError> {
        let name = ServiceName::new(&request.name)?;
        let strategy = request.scheduling_strategy;
        let desired_count = count_of(&request)?;
        // Task sets are steady as soon as their tasks run.
        let healthy_after_s =
            self.healthy_after_s.filter(|_| request.controller == DeploymentController::Ecs);
        let usual =
            DeploymentConfiguration { healthy_after_s, ..DeploymentConfiguration::default_of(strategy) };
        let configuration = request.deployment_configuration.clone().applied_to(usual);
        configuration.validate(strategy)?;
        check_placement(&request.placement_constraints, &request.placement_strategy)?;
        tag::validate(&request.tags)?;
        let settings = settings_of(&request, configuration.maximum_percent)?;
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
        let (definition, providers) = match self.resolve_request(cluster, &request).await {
            // A call that is made again has its answer even if it could not be made anew.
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
        });
        self.propose(caller, command).await.map_err(|error| self.name_taken(error))?;
        self.service_by_key(&key)
    }

    fn was_created_by(&self, key: &ServiceKey, token: Option<&ClientToken>) -> bool {
        self.replica().with_state(|state| {
            let used = token.and_then(|token| Some((token, state.token(&token.token)?)));
            let used = used.filter(|(token, used)| token.parameters_digest == used.parameters_digest);
            let service = state.service(key).filter(|service| service.status != ServiceStatus::Inactive);
            used.zip(service).is_some_and(|((_, used), service)| service.created_at == used.used_at)
        })
    }

    /// A name is taken by a service that lives, or by one that is still ending: that one will be free soon.
    fn name_taken(&self, error: OperationError) -> OperationError {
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

    /// Changes a service; a new definition, another network or `force_new_deployment` begins a deployment.
    ///
    /// # Errors
    /// `ServiceNotFoundException`, `ServiceNotActiveException`, `ClientException` for an unknown or INACTIVE revision,
    /// `InvalidParameterException` for bad input.
    pub async fn update_service(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        service: &str,
        update: ServiceUpdate,
    ) -> Result<ServiceView, OperationError> {
        update.desired_count.map_or(Ok(()), check_count)?;
        check_placement(
            update.placement_constraints.as_deref().unwrap_or_default(),
            update.placement_strategy.as_deref().unwrap_or_default(),
        )?;
        let (key, definition) = self
            .read(Consistency::Linearizable, |state| {
                let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
                let service = resolve::service(state, self.scope(), cluster, service)?;
                let definition = match &update.task_definition {
                    None => None,
                    Some(text) => Some(resolve::task_definition(state, self.scope(), text)?),
                };
                let current = || state.task_definition(service.definition.as_ref()?);
                if let Some(in_force) = definition.or_else(current) {
                    check_update(state, service, &update, in_force)?;
                }
                check_rebalancing(service, &update)?;
                Ok((service.key.clone(), definition.map(|definition| definition.id.clone())))
            })
            .await?;
        let capacity_provider_strategy = match update.capacity_provider_strategy {
            None => None,
            Some(strategy) if strategy.is_empty() => Some(strategy),
            Some(strategy) => Some(self.strategy_in(&key.cluster, &Capacity::Strategy(strategy))?),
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
        };
        let deployment = DeploymentId::from_entropy(rand::random());
        self.propose(caller, Command::UpdateService(UpdateService { key: key.clone(), changes, deployment }))
            .await?;
        self.service_by_key(&key)
    }

    /// Deletes a service: DRAINING until its tasks have stopped.
    ///
    /// # Errors
    /// `ServiceNotFoundException`, `ServiceNotActiveException`, `InvalidParameterException` above 0 without `force`.
    pub async fn delete_service(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        service: &str,
        force: bool,
    ) -> Result<ServiceView, OperationError> {
        let key = self
            .read(Consistency::Linearizable, |state| {
                let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
                Ok(resolve::service(state, self.scope(), cluster, service)?.key.clone())
            })
            .await?;
        self.propose(caller, Command::DeleteService(DeleteService { key: key.clone(), force })).await?;
        self.service_by_key(&key)
    }

    /// The services of these names or ARNs, INACTIVE ones too.
    ///
    /// # Errors
    /// `ClusterNotFoundException`, or `InvalidParameterException` for a malformed name, none at all or more than 10.
    pub async fn describe_services(
        &self,
        cluster: Option<&str>,
        services: &[String],
        consistency: Consistency,
    ) -> Result<Described<ServiceView>, OperationError> {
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
                let key =
                    ServiceKey { cluster: cluster.clone(), name: self.scope().parse_service(cluster, text)? };
                match state.service(&key) {
                    Some(service) => described.found.push(self.service_view(state, service)),
                    None => described.failures.push(Failure::missing(self.scope().service(&key))),
                }
            }
            Ok(described)
        })
        .await
    }

    /// The ACTIVE services of a cluster in order of their names, as far as the filter admits them.
    ///
    /// # Errors
    /// `ClusterNotFoundException`, or `InvalidParameterException` for a bad token.
    pub async fn list_services(
        &self,
        cluster: Option<&str>,
        filter: ServiceFilter,
        page: &Page,
        consistency: Consistency,
    ) -> Result<Paged<ServiceView>, OperationError> {
        let after = page.after(|name| ServiceName::new(name).ok())?;
        self.read(consistency, |state| {
            let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
            let all = state.services_of(cluster);
            let rest = all.filter(|service| after.as_ref().is_none_or(|after| service.key.name > *after));
            let active =
                rest.filter(|service| service.status == ServiceStatus::Active && filter.admits(service));
            let paged = Paged::cut(active, page, |service| service.key.name.to_string());
            Ok(paged.map(|service| self.service_view(state, service)))
        })
        .await
    }

    /// The definition and the capacity provider strategy in force, if all goes together.
    async fn resolve_request(
        &self,
        cluster: Option<&str>,
        request: &ServiceRequest,
    ) -> Result<(Option<TaskDefinitionId>, Vec<StrategyItem>), OperationError> {
        self.read(Consistency::Linearizable, |state| {
            let cluster = resolve::cluster(state, self.scope(), cluster)?;
            if request.controller == DeploymentController::External {
                return Ok((None, Vec::new()));
            }
            let definition = resolve::task_definition(state, self.scope(), &request.task_definition)?;
            let (constraints, strategy) = (&request.placement_constraints, &request.placement_strategy);
            constraints_together(constraints, definition)?;
            let providers = request.capacity.strategy(cluster)?;
            let launch_type = fargate::launch_type(request.launch_type, &providers);
            launch_type::check(definition, launch_type, constraints, strategy)?;
            launch_type::check_scheduling(launch_type, request.scheduling_strategy)?;
            network::check(state, definition, launch_type, request.network.as_ref())?;
            Ok((Some(definition.id.clone()), providers))
        })
        .await
    }

    pub(crate) fn strategy_in(
        &self,
        cluster: &ClusterName,
        capacity: &Capacity,
    ) -> Result<Vec<StrategyItem>, OperationError> {
        self.replica().with_state(|state| {
            let found = state.cluster(cluster).ok_or_else(|| Rejection::ClusterNotFound(cluster.clone()))?;
            capacity.strategy(found)
        })
    }

    pub(crate) fn service_by_key(&self, key: &ServiceKey) -> Result<ServiceView, OperationError> {
        self.replica().with_state(|state| {
            let service = state.service(key).ok_or_else(|| Rejection::ServiceNotFound(key.clone()))?;
            Ok(self.service_view(state, service))
        })
    }

    fn service_view(&self, state: &State, service: &Arc<Service>) -> ServiceView {
        let whole = tally(state, &service.key, None);
        let deployments = service.deployments.iter().map(|deployment| {
            let part = tally(state, &service.key, Some(deployment.id));
            (deployment.id, (part.running, part.pending))
        });
        ServiceView {
            arn: self.scope().service(&service.key),
            service: Arc::clone(service),
            running_count: whole.running,
            pending_count: whole.pending,
            deployments: deployments.collect(),
            task_sets: self.task_sets_of(state, service),
        }
    }
}

/// What a new service is told about its tasks. It is rebalanced unless it says otherwise or cannot be.
fn settings_of(request: &ServiceRequest, maximum_percent: u32) -> Result<ServiceSettings, OperationError> {
    let obstacle = rebalancing::obstacle(
        request.controller,
        request.scheduling_strategy,
        request.launch_type,
        maximum_percent,
        &request.placement_constraints,
        &request.placement_strategy,
    );
    let usual = ServiceSettings { availability_zone_rebalancing: obstacle.is_none(), ..Default::default() };
    match obstacle.filter(|_| request.settings.availability_zone_rebalancing == Some(true)) {
        Some(obstacle) => Err(OperationError::invalid(obstacle)),
        None => Ok(request.settings.applied_to(usual)),
    }
}

/// Whoever asks for rebalancing hears if the service cannot have it. A later change that rules it out lets it rest.
fn check_rebalancing(service: &Service, update: &ServiceUpdate) -> Result<(), OperationError> {
    if update.settings.availability_zone_rebalancing != Some(true) {
        return Ok(());
    }
    let configuration =
        update.deployment_configuration.clone().applied_to(service.deployment_configuration.clone());
    let obstacle = rebalancing::obstacle(
        service.controller,
        service.scheduling_strategy,
        service.launch_type,
        configuration.maximum_percent,
        update.placement_constraints.as_ref().unwrap_or(&service.placement_constraints),
        update.placement_strategy.as_ref().unwrap_or(&service.placement_strategy),
    );
    obstacle.map_or(Ok(()), |obstacle| Err(OperationError::invalid(obstacle)))
}

/// Whether what changes goes together with what stays, and with the definition that will be in force.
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
    constraints_together(constraints, definition)?;
    launch_type::check(definition, launch_type, constraints, strategy)?;
    launch_type::check_scheduling(launch_type, service.scheduling_strategy)?;
    network::check(state, definition, launch_type, update.network.as_ref())
}

/// The count that a new service begins with.
fn count_of(request: &ServiceRequest) -> Result<u32, OperationError> {
    if request.controller == DeploymentController::External {
        return count_of_external(request);
    }
    match (request.scheduling_strategy, request.desired_count) {
        (SchedulingStrategy::Replica, Some(count)) => check_count(count).map(|()| count),
        (SchedulingStrategy::Replica, None) => {
            Err(OperationError::invalid("desiredCount must be given for the REPLICA scheduling strategy."))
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

/// Its count may come later, as its task sets do.
fn count_of_external(request: &ServiceRequest) -> Result<u32, OperationError> {
    if request.scheduling_strategy == SchedulingStrategy::Daemon {
        return Err(OperationError::invalid(
            "The EXTERNAL deployment controller does not support the DAEMON scheduling strategy.",
        ));
    }
    if !request.task_definition.is_empty() || matches!(request.capacity, Capacity::Strategy(_)) {
        return Err(OperationError::invalid(
            "A service with an EXTERNAL deployment controller has neither a task definition nor a capacity provider \
             strategy. Give them to its task sets.",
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
    placement_constraints(constraints)?;
    if strategy.len() > limits::PLACEMENT_STRATEGIES_MAX {
        return Err(OperationError::invalid("Too many placement strategies: at most 5."));
    }
    if strategy.iter().skip(1).any(|each| *each == PlacementStrategy::Binpack(BinpackField::Gpu)) {
        return Err(OperationError::invalid("The placement strategy binpack on gpu must be the first one."));
    }
    Ok(())
}

/// The bound holds for the constraints of a call and those of its definition together.
pub(crate) fn constraints_together(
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
