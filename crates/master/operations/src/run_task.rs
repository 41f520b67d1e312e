//! Starting tasks: placed here against the state, decided by the state.
//!
//! Any master may place: its decision is a command that `apply` checks again, so a stale view costs another round, never an
//! oversold instance. `RunTask` answers with what started and, for the rest, what kept each instance from taking it.

use crate::capacity_provider::Capacity;
use crate::error::OperationError;
use crate::failure::{self, failure_of, failures_of};
use crate::service::{check_placement, constraints_together};
use crate::task::TaskView;
use crate::{Caller, Consistency, Failure, Operations, launch_type, network, resolve, token};
use barque_model::capacity_provider::StrategyItem;
use barque_model::id::{CapacityProviderName, ClusterName, InstanceId, TaskId};
use barque_model::task_definition::validate_overrides;
use barque_model::{
    LaunchType, NetworkConfiguration, PlacementConstraint, PlacementStrategy, PlacementWish, PropagateTags,
    Tag, Task, TaskDefinition, TaskDefinitionStatus, TaskOverride, fargate, limits, tag,
};
use barque_placement::{Request, Verdict};
use barque_reconcile::capacity::{Seat, Seating, Shares, seat};
use barque_reconcile::{batch, view};
use barque_state::command::{ClientToken, CompleteCall, NewTask, StartTasks};
use barque_state::{Command, Output, Rejection, State};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Rounds of placing what the state refused because others were faster.
const ROUNDS: usize = 5;

/// What a caller of RunTask wants.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunTask {
    /// `family`, `family:revision` or an ARN.
    pub task_definition: String,
    /// How many: 1 to 10.
    pub count: u32,
    /// Rules that bind, beside the definition's.
    pub placement_constraints: Vec<PlacementConstraint>,
    /// Preferences, in order.
    pub placement_strategy: Vec<PlacementStrategy>,
    /// Whose machines they may go to.
    pub capacity: Capacity,
    /// What RunTask and StartTask share.
    pub launch: Launch,
}

/// What RunTask and StartTask share.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Launch {
    /// Changes for these tasks.
    pub overrides: TaskOverride,
    /// Their group; `None` means `family:NAME`.
    pub group: Option<String>,
    /// Who starts them.
    pub started_by: Option<String>,
    /// How they are launched.
    pub launch_type: LaunchType,
    /// Where their interfaces belong, in network mode `awsvpc`.
    pub network: Option<NetworkConfiguration>,
    /// Their own tags.
    pub tags: Vec<Tag>,
    /// Whose tags they get beside: their definition's or nobody's.
    pub propagate_tags: PropagateTags,
    /// Whether they get the tags of ECS itself (`enableECSManagedTags`).
    pub enable_managed_tags: bool,
    /// Whether ExecuteCommand may run commands in them.
    pub enable_execute_command: bool,
}

/// What became of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Started {
    /// The tasks that were started.
    pub tasks: Vec<TaskView>,
    /// Why the others were not.
    pub failures: Vec<Failure>,
}

/// The outcome of the commands that start the tasks of one round.
#[derive(Default)]
struct Batches {
    accepted: Vec<Arc<Task>>,
    refused: Vec<(TaskId, Rejection)>,
    /// How many of the accepted tasks the state remembers for the client token.
    with_token: usize,
    /// Why the remaining commands were not proposed.
    error: Option<OperationError>,
}

/// ECS's words for a cluster in which nothing could ever be placed.
const NO_INSTANCES: &str = "No Container Instances were found in your cluster.";

/// What a call turns out to be.
enum Call {
    /// Made before: this was its answer.
    Repeated(Started),
    /// To be carried out.
    New(Box<Resolved>),
}

/// What one round of placing comes to.
enum Round {
    /// The call was made before: this was its answer.
    Repeated(Started),
    /// Who goes where.
    Placed(Seating),
}

/// What all rounds come to.
enum Outcome {
    /// The call was made before: this was its answer.
    Repeated(Started),
    /// It was carried out.
    Started {
        started: Started,
        /// How many of the tasks started in the first round that started any: those that its token stands for.
        first: usize,
    },
}

/// A call whose names are resolved.
struct Resolved {
    cluster: ClusterName,
    definition: Arc<TaskDefinition>,
    group: String,
    launch: Launch,
    /// Which capacity providers get which part; empty means any instance.
    strategy: Vec<StrategyItem>,
    /// What a task remembers while it waits for capacity.
    wish: PlacementWish,
    /// Where they may be because of their subnets.
    zones: Option<Vec<String>>,
    /// Whether their security groups keep anything from them.
    is_filtered: bool,
}

impl Operations {
    /// Places and starts 1 to 10 tasks.
    ///
    /// # Errors
    /// `ClusterNotFoundException`, `ClientException` for an unknown or INACTIVE revision, `InvalidParameterException` for bad
    /// input, `ConflictException` for a token used with other parameters. Tasks that find no place are failures, not errors.
    pub async fn run_task(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        request: RunTask,
        client_token: Option<&str>,
    ) -> Result<Started, OperationError> {
        if !(1..=limits::RUN_TASK_COUNT_MAX).contains(&request.count) {
            return Err(OperationError::invalid("Count must be between 1 and 10."));
        }
        check_placement(&request.placement_constraints, &request.placement_strategy)?;
        check_launch(&request.launch, limits::RUN_TASK_STARTED_BY_LENGTH_MAX)?;
        let name = self.scope().parse_cluster(cluster.filter(|text| !text.is_empty()))?;
        let token = token::client_token(
            "RunTask",
            name.as_str(),
            client_token,
            limits::RUN_TASK_TOKEN_LENGTH_MAX,
            &request,
        )?;
        // The token first: a call that is made again has its answer even if it could not be made anew.
        let call = self.read(Consistency::Linearizable, |state| {
            if let Some(started) = self.remembered(state, &name, token.as_ref())? {
                return Ok(Call::Repeated(started));
            }
            let mut resolved = self.resolve_launch(
                state,
                cluster,
                &request.task_definition,
                &request.launch,
                &request.capacity,
            )?;
            let (constraints, strategy) = (&request.placement_constraints, &request.placement_strategy);
            launch_type::check(&resolved.definition, resolved.launch.launch_type, constraints, strategy)?;
            launch_type::check_size(&resolved.definition, &resolved.launch)?;
            resolved.wish = PlacementWish { constraints: constraints.clone(), strategy: strategy.clone() };
            constraints_together(&request.placement_constraints, &resolved.definition)?;
            Ok(Call::New(Box::new(resolved)))
        });
        let resolved = match call.await? {
            Call::Repeated(started) => return Ok(started),
            Call::New(resolved) => resolved,
        };
        let wanted = placement_request(&resolved, &request)?;
        self.place_and_start(caller, &resolved, wanted, token).await
    }

    /// Starts one task on each of 1 to 10 instances, wherever the caller says.
    ///
    /// # Errors
    /// As [`Operations::run_task`]. Instances that do not take it are failures, not errors.
    pub async fn start_task(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        task_definition: &str,
        instances: &[String],
        launch: Launch,
    ) -> Result<Started, OperationError> {
        if instances.is_empty() {
            return Err(OperationError::invalid("Container instances cannot be empty."));
        }
        if instances.len() > limits::START_TASK_INSTANCES_MAX {
            return Err(OperationError::invalid("Container instances cannot have more than 10 elements."));
        }
        check_launch(&launch, limits::START_TASK_STARTED_BY_LENGTH_MAX)?;
        let resolved = self
            .read(Consistency::Linearizable, |state| {
                self.resolve_launch(state, cluster, task_definition, &launch, &Capacity::AnyInstance)
            })
            .await?;
        let mut started = Started { tasks: Vec::new(), failures: Vec::new() };
        let mut targets = Vec::new();
        for text in instances {
            let id = self.instance_named(&resolved.cluster, text)?;
            let has_full_disk = self.replica().with_state(|state| {
                let known = state.instance(id).filter(|instance| instance.cluster == resolved.cluster);
                known.map(|instance| instance.has_full_disk())
            });
            let (scope, cluster) = (self.scope(), &resolved.cluster);
            match has_full_disk {
                None => started.failures.push(Failure::missing(scope.instance(cluster, id))),
                Some(true) => {
                    started.failures.push(failure::of_verdict(scope, cluster, id, &Verdict::FullDisk));
                }
                Some(false) => targets.push(id),
            }
        }
        if targets.is_empty() {
            return Ok(started);
        }
        let tasks: Vec<NewTask> =
            targets.into_iter().map(|instance| new_task(&resolved, Seat::on(instance), false)).collect();
        let Batches { accepted, refused, error, .. } =
            self.start(caller, &resolved.cluster, &tasks, None).await?;
        started.failures.extend(error.as_ref().map(failure::of_call));
        started.tasks = self.task_views(&accepted);
        started.failures.extend(refused.iter().filter_map(|(id, rejection)| {
            let instance = tasks.iter().find(|task| task.id == *id)?.instance?;
            Some(failure_of(self.scope(), &resolved.cluster, instance, rejection))
        }));
        Ok(started)
    }

    /// An instance by its id or ARN, which need not be there, or one that is there by its name or the beginning of its id.
    fn instance_named(&self, cluster: &ClusterName, text: &str) -> Result<InstanceId, OperationError> {
        self.scope().parse_instance(cluster, text).or_else(|malformed| {
            let found = self.replica().with_state(|state| {
                resolve::instance(state, self.scope(), cluster, text).map(|instance| instance.id)
            });
            found.map_err(|_| malformed.into())
        })
    }

    fn resolve_launch(
        &self,
        state: &State,
        cluster: Option<&str>,
        task_definition: &str,
        launch: &Launch,
        capacity: &Capacity,
    ) -> Result<Resolved, OperationError> {
        let cluster = resolve::cluster(state, self.scope(), cluster)?;
        let (strategy, cluster) = (capacity.strategy(cluster)?, cluster.name.clone());
        let mut launch = launch.clone();
        launch.launch_type = fargate::launch_type(launch.launch_type, &strategy);
        let definition = Arc::clone(resolve::task_definition(state, self.scope(), task_definition)?);
        if definition.status != TaskDefinitionStatus::Active {
            return Err(Rejection::TaskDefinitionInactive(definition.id.clone()).into());
        }
        validate_overrides(&definition.spec, &launch.overrides)?;
        network::check(state, &definition, launch.launch_type, launch.network.as_ref())?;
        let group = launch.group.clone().unwrap_or_else(|| format!("family:{}", definition.id.family));
        launch.tags = tags_of_tasks(&cluster, &definition, &launch)?;
        let zones = state.network().zones(launch.network.as_ref());
        let wish = PlacementWish::default();
        let is_filtered = state.is_filtered(launch.network.as_ref());
        Ok(Resolved { cluster, definition, group, launch, strategy, wish, zones, is_filtered })
    }

    /// The answer that a token was given before, if it was.
    fn remembered(
        &self,
        state: &State,
        cluster: &ClusterName,
        token: Option<&ClientToken>,
    ) -> Result<Option<Started>, OperationError> {
        let Some((token, used)) = token.and_then(|token| Some((token, state.token(&token.token)?))) else {
            return Ok(None);
        };
        if used.parameters_digest != token.parameters_digest {
            return Err(self.conflict(cluster, &used.tasks));
        }
        let tasks =
            used.tasks.iter().filter_map(|id| state.task(*id)).map(|task| self.task_view(state, task));
        Ok(Some(Started { tasks: tasks.collect(), failures: used.failures.clone() }))
    }

    fn conflict(&self, cluster: &ClusterName, tasks: &[TaskId]) -> OperationError {
        let mut error = OperationError::from(Rejection::TokenConflict(tasks.to_vec()));
        error.resource_ids = tasks.iter().map(|id| self.scope().task(cluster, *id)).collect();
        error
    }

    /// Places and starts, and sees to it that the same call has the same answer when it is made again.
    async fn place_and_start(
        &self,
        caller: &Caller,
        resolved: &Resolved,
        wanted: Request,
        token: Option<ClientToken>,
    ) -> Result<Started, OperationError> {
        let (started, first) = match self.place_in_rounds(caller, resolved, wanted, token.as_ref()).await? {
            Outcome::Repeated(started) => return Ok(started),
            Outcome::Started { started, first } => (started, first),
        };
        let Some(ClientToken { token, .. }) = token.filter(|_| first > 0) else { return Ok(started) };
        if started.tasks.len() > first || !started.failures.is_empty() {
            let tasks = started.tasks.iter().map(|view| view.task.id).collect();
            let command = CompleteCall { token, tasks, failures: started.failures.clone() };
            if let Err(error) = self.propose(caller, Command::CompleteCall(command)).await {
                // The tasks run: an error now would say that nothing was done.
                tracing::debug!(%error, "a repeated call would hear of its first tasks only");
            }
        }
        Ok(started)
    }

    async fn place_in_rounds(
        &self,
        caller: &Caller,
        resolved: &Resolved,
        mut wanted: Request,
        token: Option<&ClientToken>,
    ) -> Result<Outcome, OperationError> {
        let mut started = Started { tasks: Vec::new(), failures: Vec::new() };
        let mut first = 0;
        for _ in 0..ROUNDS {
            // The token stands for the call, and the call for the first tasks that were started for it.
            let token = token.filter(|_| first == 0);
            let round = self.replica().with_state(|state| {
                // The same call may have come twice at once: what the other one has started is no lack of room for this one.
                if let Some(started) = self.remembered(state, &resolved.cluster, token)? {
                    return Ok(Round::Repeated(started));
                }
                let present = by_provider(&started.tasks);
                let shares = Shares {
                    launch_type: resolved.launch.launch_type,
                    strategy: &resolved.strategy,
                    present: &present,
                };
                let seating = seat(self.replica(), state, &resolved.cluster, &wanted, shares, rand::random());
                Ok::<_, OperationError>(Round::Placed(seating))
            })?;
            let Seating { seats, refused } = match round {
                Round::Repeated(started) => return Ok(Outcome::Repeated(started)),
                Round::Placed(seating) => seating,
            };
            let tasks: Vec<NewTask> =
                seats.into_iter().map(|seat| new_task(resolved, seat, wanted.distinct_instance)).collect();
            let mut lost = 0;
            if !tasks.is_empty() {
                let round = self.start(caller, &resolved.cluster, &tasks, token.cloned()).await;
                let Batches { accepted, refused, with_token, error } = match round {
                    Ok(outcome) => outcome,
                    Err(error) if started.tasks.is_empty() => return Err(error),
                    // Tasks of the rounds before run: an error now would say that nothing was done.
                    Err(error) => {
                        started.failures.push(failure::of_call(&error));
                        return Ok(Outcome::Started { started, first });
                    }
                };
                let is_ours = |task: &Arc<Task>| tasks.iter().any(|new| new.id == task.id);
                if !accepted.iter().all(is_ours) {
                    // The same call came twice at once, and the other one was first.
                    let tasks = self.task_views(&accepted);
                    return Ok(Outcome::Repeated(Started { tasks, failures: Vec::new() }));
                }
                started.tasks.extend(self.task_views(&accepted));
                if first == 0 {
                    first = with_token;
                }
                if let Some(error) = error {
                    started.failures.push(failure::of_call(&error));
                    return Ok(Outcome::Started { started, first });
                }
                lost = u32::try_from(refused.len()).unwrap_or(u32::MAX);
            }
            match refused {
                None if lost == 0 => return Ok(Outcome::Started { started, first }),
                Some(refusal) if lost == 0 => {
                    if refusal.verdicts.is_empty() && started.tasks.is_empty() {
                        return Err(OperationError::invalid(NO_INSTANCES));
                    }
                    started.failures.extend(failures_of(self.scope(), &resolved.cluster, &refusal));
                    return Ok(Outcome::Started { started, first });
                }
                refusal => wanted.count = lost + refusal.map_or(0, |refusal| refusal.count),
            }
        }
        started.failures.push(Failure {
            arn: String::new(),
            reason: "RESOURCE:CONTENTION".into(),
            detail: format!("{} tasks found no place before others took it: try again", wanted.count),
        });
        Ok(Outcome::Started { started, first })
    }

    /// Starts tasks with as many commands as their size requires. Fails only if no task was started.
    async fn start(
        &self,
        caller: &Caller,
        cluster: &ClusterName,
        tasks: &[NewTask],
        token: Option<ClientToken>,
    ) -> Result<Batches, OperationError> {
        let mut done = Batches::default();
        for batch in batch::split(tasks.iter().cloned()) {
            let token = token.clone().filter(|_| done.accepted.is_empty());
            let (accepted, refused) = match self.start_batch(caller, cluster, batch, token).await {
                Ok(outcome) => outcome,
                Err(error) if done.accepted.is_empty() => return Err(error),
                Err(error) => return Ok(Batches { error: Some(error), ..done }),
            };
            // The token was used by a concurrent call, whose tasks these are.
            let is_repeated = accepted.iter().any(|task| tasks.iter().all(|new| new.id != task.id));
            if done.accepted.is_empty() {
                done.with_token = accepted.len();
            }
            done.accepted.extend(accepted);
            done.refused.extend(refused);
            if is_repeated {
                break;
            }
        }
        Ok(done)
    }

    async fn start_batch(
        &self,
        caller: &Caller,
        cluster: &ClusterName,
        tasks: Vec<NewTask>,
        token: Option<ClientToken>,
    ) -> Result<(Vec<Arc<Task>>, Vec<(TaskId, Rejection)>), OperationError> {
        let command = StartTasks { cluster: cluster.clone(), tasks, token };
        let output =
            self.propose(caller, Command::StartTasks(command)).await.map_err(|error| {
                match &error.rejection {
                    Some(Rejection::TokenConflict(tasks)) => self.conflict(cluster, tasks),
                    _ => error,
                }
            })?;
        match output {
            Output::Tasks { accepted, refused } => Ok((accepted, refused)),
            Output::Done
            | Output::Cluster(_)
            | Output::TaskDefinition(_)
            | Output::Instance(_)
            | Output::Service(_) => {
                Err(OperationError::new(crate::ErrorKind::Server, "The state answered with something else."))
            }
        }
    }

    fn task_views(&self, tasks: &[Arc<Task>]) -> Vec<TaskView> {
        self.replica().with_state(|state| tasks.iter().map(|task| self.task_view(state, task)).collect())
    }
}

fn placement_request(resolved: &Resolved, request: &RunTask) -> Result<Request, OperationError> {
    let spec = &resolved.definition.spec;
    let unreadable =
        |error| OperationError::invalid(format!("Invalid placement constraint expression: {error}"));
    let wanted = Request::new(spec, resolved.group.clone(), request.count)
        .and_then(|wanted| wanted.with_constraints(&request.placement_constraints))
        .map_err(unreadable)?
        .with_attributes(&resolved.definition.requires_attributes)
        .with_zones(resolved.zones.clone())
        .with_filter(resolved.is_filtered)
        .with_strategies(request.placement_strategy.clone());
    Ok(wanted.with_overrides(spec, &resolved.launch.overrides))
}

/// How many tasks each capacity provider has got.
fn by_provider(tasks: &[TaskView]) -> BTreeMap<CapacityProviderName, u32> {
    let mut counts = BTreeMap::new();
    for provider in tasks.iter().filter_map(|view| view.task.capacity_provider.clone()) {
        *counts.entry(provider).or_default() += 1;
    }
    counts
}

fn new_task(resolved: &Resolved, seat: Seat, distinct_instance: bool) -> NewTask {
    NewTask {
        id: TaskId(rand::random()),
        network: seat.network(resolved.launch.network.as_ref()),
        instance: seat.instance,
        definition: resolved.definition.id.clone(),
        overrides: resolved.launch.overrides.clone(),
        group: resolved.group.clone(),
        started_by: resolved.launch.started_by.clone().unwrap_or_default(),
        service: None,
        launch_type: resolved.launch.launch_type,
        capacity_provider: seat.provider,
        placement: resolved.wish.clone(),
        tags: resolved.launch.tags.clone(),
        enable_execute_command: resolved.launch.enable_execute_command,
        distinct_instance,
    }
}

/// The tags of tasks: their definition's if those are wanted, then the call's own, which win, then those of ECS itself.
fn tags_of_tasks(
    cluster: &ClusterName,
    definition: &TaskDefinition,
    launch: &Launch,
) -> Result<Vec<Tag>, OperationError> {
    let propagated = match launch.propagate_tags {
        PropagateTags::Nobody => &[],
        PropagateTags::TaskDefinition => definition.spec.tags.as_slice(),
        PropagateTags::Service => {
            let message = "A task that no service starts cannot get a service's tags: propagateTags must be \
                           TASK_DEFINITION or NONE.";
            return Err(OperationError::invalid(message));
        }
    };
    let mut tags = tag::changed(propagated, &launch.tags, &[]);
    tag::validate(&tags)?;
    if launch.enable_managed_tags {
        tags.extend(tag::managed(cluster, None));
    }
    Ok(tags)
}

/// What can be said of a launch without looking at anything else.
fn check_launch(launch: &Launch, started_by_length_max: usize) -> Result<(), OperationError> {
    tag::validate(&launch.tags)?;
    if launch.started_by.as_ref().is_some_and(|text| text.chars().count() > started_by_length_max) {
        return Err(OperationError::invalid(format!(
            "startedBy cannot be above {started_by_length_max} characters."
        )));
    }
    let group = launch.group.as_deref().unwrap_or_default();
    if group.starts_with(view::SERVICE_GROUP_PREFIX) {
        return Err(OperationError::invalid("The group of a task cannot start with 'service:'."));
    }
    if group.chars().count() > limits::NAME_LENGTH_MAX {
        return Err(OperationError::invalid(format!(
            "group cannot be above {} characters.",
            limits::NAME_LENGTH_MAX
        )));
    }
    Ok(())
}
