//! Where tasks would go, and why not elsewhere: asked without starting anything.

use crate::error::OperationError;
use crate::service::check_placement;
use crate::{Consistency, Operations, resolve};
use barque_model::{
    Attribute, ClusterName, ContainerInstance, LaunchType, PlacementConstraint, PlacementStrategy,
    TaskDefinition, TaskId, TaskOverride, attribute, limits,
};
use barque_placement::{Candidate, Placement, Request, Verdict, check, place, service_strategies};
use barque_reconcile::Move;
use barque_reconcile::capacity::machine_to_come;
use barque_reconcile::view::{self, SERVICE_GROUP_PREFIX};
use barque_state::State;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Tasks that nobody starts yet.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Question {
    /// `family`, `family:revision` or an ARN; `None` means what the service runs.
    pub task_definition: Option<String>,
    /// As tasks of this service: in its group, under its constraints and strategies.
    pub service: Option<String>,
    /// How many, from 1.
    pub count: u32,
    /// Rules that bind, beside those of the definition and the service.
    pub placement_constraints: Vec<PlacementConstraint>,
    /// Preferences; none means those of the service.
    pub placement_strategy: Vec<PlacementStrategy>,
    /// Changes for these tasks.
    pub overrides: TaskOverride,
}

/// Where they would go.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer {
    /// Every instance of the cluster, in order of their ids, and behind them what is still to come.
    pub findings: Vec<Finding>,
    /// The instance of each task that finds a place, in their order. Tasks of launch type `FARGATE` always do: of a machine that is
    /// still to come this is what it will be like.
    pub places: Vec<Arc<ContainerInstance>>,
    /// Tasks that find none.
    pub unplaced: u32,
    /// What keeps them from it, in a line; empty if all find a place.
    pub summary: String,
}

/// What placement makes of an instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The instance.
    pub instance: Arc<ContainerInstance>,
    /// Its ARN.
    pub arn: String,
    /// The first thing that keeps a task from it as it is now; `None` if it would take one.
    pub verdict: Option<Verdict>,
    /// How many of the tasks it would get.
    pub tasks: u32,
}

/// How a service could be spread more evenly.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rebalancing {
    /// Whether its tasks are moved by themselves.
    pub enabled: bool,
    /// Why they never are, even if that is enabled.
    pub obstacle: Option<&'static str>,
    /// The moves that would make it even, in their order; up to 100.
    pub moves: Vec<TaskMove>,
}

/// A task that would start anew elsewhere.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskMove {
    /// The task that goes once its successor is healthy.
    pub task: TaskId,
    /// Its instance.
    pub from: Arc<ContainerInstance>,
    /// That of the successor; of one that is still to come only what it will be like.
    pub to: Arc<ContainerInstance>,
}

impl Operations {
    /// The moves that would spread a service evenly over zones and instances. Nothing changes.
    ///
    /// # Errors
    /// `ClusterNotFoundException`, `ServiceNotFoundException`.
    pub async fn plan_rebalancing(
        &self,
        cluster: Option<&str>,
        service: &str,
        consistency: Consistency,
    ) -> Result<Rebalancing, OperationError> {
        self.read(consistency, |state| {
            let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
            let service = resolve::service(state, self.scope(), cluster, service)?;
            let moves = barque_reconcile::moves(state, &service.key, state.now(), rand::random());
            let named = |Move { task, from, to }: Move| {
                Some(TaskMove { task, from: state.instance(from)?.clone(), to })
            };
            Ok(Rebalancing {
                enabled: service.settings.availability_zone_rebalancing,
                obstacle: service.rebalancing_obstacle(),
                moves: moves.into_iter().filter_map(named).collect(),
            })
        })
        .await
    }

    /// Places tasks without starting them, and looks at every instance. Nothing changes.
    ///
    /// # Errors
    /// As `RunTask` for the same input; `ServiceNotFoundException` for an unknown service.
    pub async fn plan_tasks(
        &self,
        cluster: Option<&str>,
        question: &Question,
        consistency: Consistency,
    ) -> Result<Answer, OperationError> {
        if !(1..=limits::SERVICE_DESIRED_COUNT_MAX).contains(&question.count) {
            let most = limits::SERVICE_DESIRED_COUNT_MAX;
            return Err(OperationError::invalid(format!("Count must be between 1 and {most}.")));
        }
        check_placement(&question.placement_constraints, &question.placement_strategy)?;
        self.read(consistency, |state| {
            let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
            let (request, is_fargate) = self.request(state, cluster, question)?;
            let request = view::prepared(state, cluster, request);
            let mut view = view::of_cluster(state, cluster, &request);
            let before: Vec<(Candidate, Option<Verdict>)> =
                view.in_order().map(|each| (each.clone(), check(&request, each).err())).collect();
            let Placement { placed, mut refused } = place(&request, &mut view, rand::random());
            let mut tasks: BTreeMap<_, u32> = BTreeMap::new();
            for placed in &placed {
                *tasks.entry(placed.instance).or_default() += 1;
            }
            let finding = |(candidate, verdict): (Candidate, Option<Verdict>)| Finding {
                arn: self.scope().instance(cluster, candidate.instance.id),
                tasks: tasks.get(&candidate.instance.id).copied().unwrap_or_default(),
                instance: candidate.instance,
                verdict,
            };
            let places = placed.iter().filter_map(|placed| state.instance(placed.instance).cloned());
            let mut places: Vec<Arc<ContainerInstance>> = places.collect();
            let mut findings: Vec<Finding> = before.into_iter().map(finding).collect();
            if let Some(refusal) = refused.take_if(|_| is_fargate) {
                let instance = Arc::new(machine_to_come(cluster, &request));
                places.extend((0..refusal.count).map(|_| Arc::clone(&instance)));
                let arn = self.scope().instance(cluster, instance.id);
                findings.push(Finding { instance, arn, verdict: None, tasks: refusal.count });
            }
            Ok(Answer {
                findings,
                places,
                unplaced: refused.as_ref().map_or(0, |refusal| refusal.count),
                summary: refused.map(|refusal| refusal.to_string()).unwrap_or_default(),
            })
        })
        .await
    }

    /// What to place, and whether machines come for it.
    fn request(
        &self,
        state: &State,
        cluster: &ClusterName,
        question: &Question,
    ) -> Result<(Request, bool), OperationError> {
        let service = question.service.as_deref();
        let service = service.map(|text| resolve::service(state, self.scope(), cluster, text)).transpose()?;
        let definition: &Arc<TaskDefinition> = match (&question.task_definition, service) {
            (Some(text), _) => resolve::task_definition(state, self.scope(), text)?,
            (None, Some(service)) => {
                let id = service.definition.as_ref().ok_or_else(|| {
                    OperationError::invalid("The service has no primary task set: name a task definition.")
                })?;
                resolve::task_definition(state, self.scope(), &id.to_string())?
            }
            (None, None) => return Err(OperationError::invalid("Name a task definition or a service.")),
        };
        let group = match service {
            Some(service) => format!("{SERVICE_GROUP_PREFIX}{}", service.key.name),
            None => format!("family:{}", definition.id.family),
        };
        let of_service = service.map(|service| service.placement_constraints.as_slice()).unwrap_or_default();
        let strategies = match service {
            Some(service) if question.placement_strategy.is_empty() => {
                service_strategies(&service.placement_strategy)
            }
            _ => question.placement_strategy.clone(),
        };
        let request = Request::new(&definition.spec, group, question.count)
            .and_then(|request| request.with_constraints(of_service))
            .and_then(|request| request.with_constraints(&question.placement_constraints));
        let request = request.map_err(|error| {
            OperationError::invalid(format!("Invalid placement constraint expression: {error}"))
        })?;
        let network = service.and_then(|service| service.network.as_ref());
        let request = request
            .with_attributes(&definition.requires_attributes)
            .with_zones(state.network().zones(network))
            .with_filter(state.is_filtered(network))
            .with_strategies(strategies);
        let mut request = request.with_overrides(&definition.spec, &question.overrides);
        let is_fargate = service.is_some_and(|service| service.launch_type == LaunchType::Fargate);
        if is_fargate {
            let group = Some(machine_to_come(cluster, &request).name);
            request.attributes.push(Attribute { name: attribute::INSTANCE_GROUP.into(), value: group });
        }
        Ok((request, is_fargate))
    }
}
