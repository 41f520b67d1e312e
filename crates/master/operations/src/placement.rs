//! Dry-run placement: reports where tasks would be placed and why other instances are ineligible.

use crate::error::OperationError;
use crate::service::check_placement;
use crate::{Consistency, Operations, resolve};
use barque_context::access::{Permission, ResourceType};
use barque_model::{
    Attribute, ClusterName, ContainerInstance, LaunchType, PlacementConstraint, PlacementStrategy,
    TaskDefinition, TaskId, TaskOverride, attribute, limits,
};
use barque_placement::{Candidate, FilterFailure, Placement, Request, check, place, service_strategies};
use barque_reconcile::Move;
use barque_reconcile::capacity::{new_machine_failure, prospective_instance};
use barque_reconcile::view::{self, SERVICE_GROUP_PREFIX};
use barque_state::State;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The hypothetical tasks to place.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PlanRequest {
    /// `family`, `family:revision` or an ARN. Defaults to the service's task definition.
    pub task_definition: Option<String>,
    /// Places the tasks as part of this service, with its group, constraints and strategies.
    pub service: Option<String>,
    /// Number of tasks; at least 1.
    pub count: u32,
    /// Constraints in addition to those of the task definition and the service.
    pub placement_constraints: Vec<PlacementConstraint>,
    /// Placement strategies. Defaults to those of the service.
    pub placement_strategy: Vec<PlacementStrategy>,
    /// Task overrides.
    pub overrides: TaskOverride,
}

/// The result of a dry-run placement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlacementPlan {
    /// One entry per instance of the cluster, ordered by ID, followed by any instance that would be
    /// provisioned.
    pub evaluations: Vec<InstanceEvaluation>,
    /// The instance of each placed task, in order. A `FARGATE` task may be placed on a placeholder for an
    /// instance that would be provisioned.
    pub placements: Vec<Arc<ContainerInstance>>,
    /// Number of tasks that cannot be placed.
    pub unplaced: u32,
    /// A one-line explanation of the placement failure. Empty if all tasks are placed.
    pub summary: String,
}

/// The placement evaluation of one instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InstanceEvaluation {
    /// The instance.
    pub instance: Arc<ContainerInstance>,
    /// The instance ARN.
    pub arn: String,
    /// The first reason why the instance cannot take a task now, or `None` if it can.
    pub ineligibility: Option<FilterFailure>,
    /// Number of tasks that the instance would receive.
    pub tasks: u32,
}

/// A plan for spreading a service's tasks more evenly.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rebalancing {
    /// Whether automatic rebalancing is enabled.
    pub enabled: bool,
    /// The reason why the service cannot be rebalanced, even if rebalancing is enabled.
    pub obstacle: Option<&'static str>,
    /// The moves that would balance the service, in order; at most 100.
    pub moves: Vec<TaskMove>,
}

/// A task that would be replaced by one on another instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskMove {
    /// The task that is stopped once its replacement is healthy.
    pub task: TaskId,
    /// The task's current instance.
    pub from: Arc<ContainerInstance>,
    /// The replacement's instance, which is a placeholder if it has yet to be provisioned.
    pub to: Arc<ContainerInstance>,
}

impl Operations {
    /// Computes the moves that would spread a service evenly across zones and instances, without changing
    /// anything.
    ///
    /// # Errors
    ///
    /// Returns `ClusterNotFoundException` or `ServiceNotFoundException`.
    pub async fn plan_rebalancing(
        &self,
        cluster: Option<&str>,
        service: &str,
        consistency: Consistency,
    ) -> Result<Rebalancing, OperationError> {
        let permission = Permission::new("barque:PlanRebalancing")
            .on_cluster(cluster)
            .affects(ResourceType::Service, [service]);
        self.authorize_read(consistency, permission).await?;

        self.read(consistency, |state| {
            let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
            let service = resolve::service(state, self.scope(), cluster, service)?;
            let moves = barque_reconcile::moves(state, &service.key, state.now(), rand::random());
            let to_task_move = |Move { task, from, to }: Move| {
                Some(TaskMove { task, from: state.instance(from)?.clone(), to })
            };
            Ok(Rebalancing {
                enabled: service.settings.availability_zone_rebalancing,
                obstacle: service.rebalancing_ineligibility_reason(),
                moves: moves.into_iter().filter_map(to_task_move).collect(),
            })
        })
        .await
    }

    /// Simulates placing tasks and evaluates every instance, without changing anything.
    ///
    /// # Errors
    ///
    /// Returns the errors of `RunTask` for the same input, or `ServiceNotFoundException` for an unknown
    /// service.
    pub async fn plan_tasks(
        &self,
        cluster: Option<&str>,
        plan: &PlanRequest,
        consistency: Consistency,
    ) -> Result<PlacementPlan, OperationError> {
        self.authorize_read(consistency, Permission::new("barque:PlanTasks").on_cluster(cluster)).await?;

        if !(1..=limits::SERVICE_DESIRED_COUNT_MAX).contains(&plan.count) {
            let max = limits::SERVICE_DESIRED_COUNT_MAX;
            return Err(OperationError::invalid(format!("Count must be between 1 and {max}.")));
        }
        check_placement(&plan.placement_constraints, &plan.placement_strategy)?;
        self.read(consistency, |state| {
            let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
            let (request, launch_type) = self.request(state, cluster, plan)?;
            let is_on_pool = state.uses_pool_with(launch_type, request.volumes.is_some());
            let (hosts, request) = view::scope(state, cluster, launch_type, request);
            let request = view::prepare_request(state, &hosts, request);
            let mut view = view::for_cluster(state, &hosts, &request);
            let before: Vec<(Candidate, Option<FilterFailure>)> = view
                .in_order()
                .map(|candidate| (candidate.clone(), check(&request, candidate.eventual()).err()))
                .collect();
            let Placement { placed, mut unplaced } = place(&request, &mut view, rand::random());
            let mut tasks: BTreeMap<_, u32> = BTreeMap::new();
            for placed in &placed {
                *tasks.entry(placed.instance).or_default() += 1;
            }
            let evaluate =
                |(candidate, ineligibility): (Candidate, Option<FilterFailure>)| InstanceEvaluation {
                    arn: self.scope().instance(&candidate.instance.cluster, candidate.instance.id),
                    tasks: tasks.get(&candidate.instance.id).copied().unwrap_or_default(),
                    instance: candidate.instance,
                    ineligibility,
                };
            let placements = placed.iter().filter_map(|placed| state.instance(placed.instance).cloned());
            let mut placements: Vec<Arc<ContainerInstance>> = placements.collect();
            let mut evaluations: Vec<InstanceEvaluation> = before.into_iter().map(evaluate).collect();
            if let Some(failure) = unplaced.as_mut().filter(|_| is_on_pool) {
                failure.is_on_pool = true;
            } else if let Some(failure) = unplaced.as_mut().filter(|_| launch_type == LaunchType::Fargate) {
                let instance = Arc::new(prospective_instance(cluster, &request));
                failure.new_machine = new_machine_failure(state, cluster, &instance.name, &request);
                let ineligibility = failure.new_machine.clone();
                let tasks = unplaced.take_if(|_| ineligibility.is_none()).map_or(0, |failure| failure.count);
                placements.extend((0..tasks).map(|_| Arc::clone(&instance)));
                let arn = self.scope().instance(cluster, instance.id);
                evaluations.push(InstanceEvaluation { instance, arn, ineligibility, tasks });
            } else if let Some((failure, name)) = unplaced.as_mut().zip(plan.service.as_deref()) {
                let strategy =
                    &resolve::service(state, self.scope(), cluster, name)?.capacity_provider_strategy;
                failure.new_machine = strategy
                    .iter()
                    .filter_map(|item| state.capacity_provider(&item.provider))
                    .filter(|provider| provider.settings.scaling.enabled)
                    .find_map(|provider| {
                        new_machine_failure(state, cluster, provider.group_name(), &request)
                    });
            }
            Ok(PlacementPlan {
                evaluations,
                placements,
                unplaced: unplaced.as_ref().map_or(0, |failure| failure.count),
                summary: unplaced.map(|failure| failure.to_string()).unwrap_or_default(),
            })
        })
        .await
    }

    /// Builds the placement request, and returns it with the launch type of its tasks.
    fn request(
        &self,
        state: &State,
        cluster: &ClusterName,
        plan: &PlanRequest,
    ) -> Result<(Request, LaunchType), OperationError> {
        let service = plan.service.as_deref();
        let service = service.map(|text| resolve::service(state, self.scope(), cluster, text)).transpose()?;
        let definition: &Arc<TaskDefinition> = match (&plan.task_definition, service) {
            (Some(text), _) => resolve::task_definition(state, self.scope(), text)?,
            (None, Some(service)) => {
                let id = service.definition.as_ref().ok_or_else(|| {
                    OperationError::invalid("The service has no primary task set. Specify a task definition.")
                })?;
                resolve::task_definition(state, self.scope(), &id.to_string())?
            }
            (None, None) => return Err(OperationError::invalid("Specify a task definition or a service.")),
        };
        let group = match service {
            Some(service) => format!("{SERVICE_GROUP_PREFIX}{}", service.key.name),
            None => format!("family:{}", definition.id.family),
        };
        let service_constraints =
            service.map(|service| service.placement_constraints.as_slice()).unwrap_or_default();
        let strategies = match service {
            Some(service) if plan.placement_strategy.is_empty() => {
                service_strategies(&service.placement_strategy)
            }
            _ => plan.placement_strategy.clone(),
        };
        let request = Request::new(&definition.spec, group, plan.count)
            .and_then(|request| request.with_constraints(service_constraints))
            .and_then(|request| request.with_constraints(&plan.placement_constraints));
        let request = request.map_err(|error| {
            OperationError::invalid(format!("Invalid placement constraint expression: {error}"))
        })?;
        let network = service.and_then(|service| service.network.as_ref());
        let request = request
            .with_attributes(&definition.requires_attributes)
            .with_zones(state.network().zones(network))
            .with_routing(service.map(|service| &service.routing))
            .with_volumes(state.volume_constraint(cluster, &definition.spec))
            .with_listeners(barque_reconcile::listeners::avoided_instances(
                state,
                &definition.spec,
                service.map(|it| &it.routing),
                service.map(|it| (&it.key.cluster, &it.key.name)),
            ))
            .with_vpc(state.network().vpc_of(network))
            .with_encryption(state.is_network_encrypted())
            .with_security_group_filter(state.restricts_traffic(network))
            .with_strategies(strategies);
        let mut request = request.with_overrides(&definition.spec, &plan.overrides);
        let launch_type = service.map_or(LaunchType::Ec2, |service| service.launch_type);
        if launch_type == LaunchType::Fargate && !state.uses_pool_with(launch_type, request.volumes.is_some())
        {
            let group = Some(prospective_instance(cluster, &request).name);
            request.attributes.push(Attribute { name: attribute::INSTANCE_GROUP.into(), value: group });
        }
        Ok((request, launch_type))
    }
}
