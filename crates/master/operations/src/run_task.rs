//! `RunTask` and `StartTask`. Placement is computed here against the local state and validated again by the
//! state machine.
//!
//! Any master may place tasks. Because `apply` rechecks the command, a stale view costs another round but
//! never overcommits an instance. `RunTask` returns the started tasks and, for the rest, the reason why each
//! instance was ineligible.

use crate::capacity_provider::Capacity;
use crate::error::OperationError;
use crate::failure::{self, from_placement_failure, from_rejection};
use crate::service::{check_combined_constraints, check_placement};
use crate::task::TaskView;
use crate::{Caller, Consistency, Failure, Operations, launch_type, network, resolve, token};
use barque_context::access::{Permission, ResourceType};
use barque_model::capacity_provider::StrategyItem;
use barque_model::id::{CapacityProviderName, ClusterName, InstanceId, TaskId};
use barque_model::task_definition::validate_overrides;
use barque_model::{
    LaunchType, NetworkConfiguration, PlacementConstraint, PlacementRules, PlacementStrategy, PropagateTags,
    Subnet, Tag, Task, TaskDefinition, TaskDefinitionStatus, TaskOverride, VpcId, fargate, limits, tag,
};
use barque_placement::{FilterFailure, Request};
use barque_reconcile::capacity::{BatchAssignment, ProviderShares, TaskAssignment, assign};
use barque_reconcile::{batch, view};
use barque_state::command::{ClientToken, CompleteCall, NewTask, StartTasks};
use barque_state::{Command, Output, Rejection, State};
use barque_telemetry::metrics::Scheduler;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Maximum placement rounds. A round is repeated when concurrent calls take the capacity first.
const PLACEMENT_ROUNDS_MAX: usize = 5;

/// The input of `RunTask`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunTask {
    /// `family`, `family:revision` or an ARN.
    pub task_definition: String,
    /// Number of tasks, from 1 to 10.
    pub count: u32,
    /// Constraints in addition to those of the task definition.
    pub placement_constraints: Vec<PlacementConstraint>,
    /// Placement strategies, in order.
    pub placement_strategy: Vec<PlacementStrategy>,
    /// The capacity on which the tasks may be placed.
    pub capacity: Capacity,
    /// Parameters shared with `StartTask`.
    pub launch: Launch,
}

/// Parameters shared by `RunTask` and `StartTask`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Launch {
    /// Task overrides.
    pub overrides: TaskOverride,
    /// The task group. Defaults to `family:NAME`.
    pub group: Option<String>,
    /// The `startedBy` value.
    pub started_by: Option<String>,
    /// The launch type.
    pub launch_type: LaunchType,
    /// The network configuration, for network mode `awsvpc`.
    pub network: Option<NetworkConfiguration>,
    /// The tasks' own tags.
    pub tags: Vec<Tag>,
    /// The source of propagated tags: the task definition or none.
    pub propagate_tags: PropagateTags,
    /// Whether to add ECS managed tags (`enableECSManagedTags`).
    pub enable_managed_tags: bool,
    /// Whether `ExecuteCommand` is enabled for the tasks.
    pub enable_execute_command: bool,
}

/// The result of `RunTask` or `StartTask`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Started {
    /// The tasks that were started.
    pub tasks: Vec<TaskView>,
    /// The reasons why the other tasks were not started.
    pub failures: Vec<Failure>,
}

/// The outcome of the commands that start the tasks of one round.
#[derive(Default)]
struct Batches {
    accepted: Vec<Arc<Task>>,
    rejected: Vec<(TaskId, Rejection)>,
    /// Number of accepted tasks that the state associates with the client token.
    with_token: usize,
    /// Why the remaining commands were not proposed.
    error: Option<OperationError>,
}

/// ECS's message for a cluster without candidate instances.
const NO_INSTANCES: &str = "No Container Instances were found in your cluster.";

/// The result of checking a call's client token.
enum TokenCheck {
    /// A retry, with the original response.
    Repeated(Started),
    /// A new call to execute.
    New(Box<ResolvedLaunch>),
}

/// The result of one placement round.
enum Round {
    /// A retry, with the original response.
    Repeated(Started),
    /// The placement decisions.
    Placed(BatchAssignment),
}

/// The result of all placement rounds.
enum Outcome {
    /// A retry, with the original response.
    Repeated(Started),
    /// The call was executed.
    Started {
        started: Started,
        /// Number of tasks stored with the client token, which are those of the first successful command.
        token_task_count: usize,
    },
}

/// A call with its names resolved.
struct ResolvedLaunch {
    cluster: ClusterName,
    definition: Arc<TaskDefinition>,
    group: String,
    launch: Launch,
    /// The capacity provider strategy. Empty means any instance.
    strategy: Vec<StrategyItem>,
    /// The constraints and strategies stored with a task while it waits for capacity.
    placement: PlacementRules,
    /// The zones that the subnets allow.
    zones: Option<Vec<String>>,
    /// Whether the security groups block any traffic.
    is_filtered: bool,
    is_encrypted: bool,
    /// The static host ports on which load balancers listen, with the instance of each node.
    listener_ports: Vec<(barque_model::Port, InstanceId)>,
    /// The subnets that the tasks may use, and their VPC.
    subnets: Vec<Subnet>,
    vpc: VpcId,
}

impl Operations {
    /// Places and starts 1 to 10 tasks.
    ///
    /// # Errors
    ///
    /// Returns `ClusterNotFoundException`, `ClientException` for an unknown or INACTIVE revision,
    /// `InvalidParameterException` for invalid input, or `ConflictException` if the token was used with
    /// different parameters. Tasks that cannot be placed are reported as failures, not errors.
    pub async fn run_task(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        request: RunTask,
        client_token: Option<&str>,
    ) -> Result<Started, OperationError> {
        let required = |state: &State| {
            let permission = self.launch_permission(state, cluster, Permission::new("ecs:RunTask"));
            permission.tasks(&request.task_definition, &request.launch).capacity(&request.capacity).build()
        };
        self.authorize_all(Consistency::Linearizable, required).await?;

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
        // Check the token first, so that a retry gets its original response even if the request is no longer
        // valid.
        let call = self.read(Consistency::Linearizable, |state| {
            if let Some(started) = self.previous_result(state, &name, token.as_ref())? {
                return Ok(TokenCheck::Repeated(started));
            }
            let mut resolved = self.resolve_launch(
                state,
                cluster,
                &request.task_definition,
                &request.launch,
                &request.capacity,
            )?;
            let constraints = &request.placement_constraints;
            let strategy = &request.placement_strategy;
            launch_type::check(&resolved.definition, resolved.launch.launch_type, constraints, strategy)?;
            launch_type::check_size(&resolved.definition, &resolved.launch)?;
            resolved.placement =
                PlacementRules { constraints: constraints.clone(), strategy: strategy.clone() };
            check_combined_constraints(&request.placement_constraints, &resolved.definition)?;
            Ok(TokenCheck::New(Box::new(resolved)))
        });
        let resolved = match call.await? {
            TokenCheck::Repeated(started) => return Ok(started),
            TokenCheck::New(resolved) => resolved,
        };
        let placement = placement_request(&resolved, &request)?;
        self.place_and_start(caller, &resolved, placement, token).await
    }

    /// Starts one task on each of 1 to 10 specified instances.
    ///
    /// # Errors
    ///
    /// Same as [`Operations::run_task`]. Instances that cannot take the task are reported as failures, not
    /// errors.
    pub async fn start_task(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        task_definition: &str,
        instances: &[String],
        launch: Launch,
        client_token: Option<&str>,
    ) -> Result<Started, OperationError> {
        let required = |state: &State| {
            let start = Permission::new("ecs:StartTask").for_each(
                "ecs:container-instances",
                ResourceType::Instance,
                instances,
            );
            self.launch_permission(state, cluster, start).tasks(task_definition, &launch).build()
        };
        self.authorize_all(Consistency::Linearizable, required).await?;

        if instances.is_empty() {
            return Err(OperationError::invalid("Container instances cannot be empty."));
        }
        if instances.len() > limits::START_TASK_INSTANCES_MAX {
            return Err(OperationError::invalid("Container instances cannot have more than 10 elements."));
        }
        check_launch(&launch, limits::START_TASK_STARTED_BY_LENGTH_MAX)?;

        let name = self.scope().parse_cluster(cluster.filter(|text| !text.is_empty()))?;
        let parameters = (task_definition, instances, &launch);
        let length_max = limits::RUN_TASK_TOKEN_LENGTH_MAX;
        let token = token::client_token("StartTask", name.as_str(), client_token, length_max, &parameters)?;
        let call = self.read(Consistency::Linearizable, |state| {
            if let Some(started) = self.previous_result(state, &name, token.as_ref())? {
                return Ok(TokenCheck::Repeated(started));
            }
            let resolved =
                self.resolve_launch(state, cluster, task_definition, &launch, &Capacity::AnyInstance)?;
            Ok(TokenCheck::New(Box::new(resolved)))
        });
        match call.await? {
            TokenCheck::Repeated(started) => Ok(started),
            TokenCheck::New(resolved) => self.start_on(caller, &resolved, instances, token).await,
        }
    }

    async fn start_on(
        &self,
        caller: &Caller,
        resolved: &ResolvedLaunch,
        instances: &[String],
        token: Option<ClientToken>,
    ) -> Result<Started, OperationError> {
        let mut started = Started { tasks: Vec::new(), failures: Vec::new() };
        let mut targets = Vec::new();
        for text in instances {
            let id = self.resolve_instance_id(&resolved.cluster, text)?;
            let has_full_disk = self.replica().with_state(|state| {
                let known = state.instance(id).filter(|instance| instance.cluster == resolved.cluster);
                known.map(|instance| instance.has_full_disk())
            });
            let scope = self.scope();
            let cluster = &resolved.cluster;
            match has_full_disk {
                None => started.failures.push(Failure::missing(scope.instance(cluster, id))),
                Some(true) => {
                    started.failures.push(failure::from_evaluation(
                        scope,
                        cluster,
                        id,
                        &FilterFailure::FullDisk,
                    ));
                }
                Some(false) => targets.push(id),
            }
        }
        if targets.is_empty() {
            return Ok(started);
        }
        let tasks: Vec<NewTask> = targets
            .into_iter()
            .map(|instance| new_task(resolved, TaskAssignment::on(instance), false))
            .collect();
        let Batches { accepted, rejected, with_token, error } =
            self.start(caller, &resolved.cluster, &tasks, token.clone()).await?;
        started.failures.extend(error.as_ref().map(failure::from_error));
        started.tasks = self.task_views(&accepted);
        started.failures.extend(rejected.iter().filter_map(|(id, rejection)| {
            let instance = tasks.iter().find(|task| task.id == *id)?.instance?;
            Some(from_rejection(self.scope(), &resolved.cluster, instance, rejection))
        }));

        // The tasks of a concurrent duplicate of this call are recorded by that call.
        if accepted.iter().all(|task| tasks.iter().any(|new| new.id == task.id)) {
            self.complete_call(caller, token, &started, with_token).await;
        }
        Ok(started)
    }

    /// Resolves an ID or ARN, which need not exist, or the name or ID prefix of an existing instance.
    fn resolve_instance_id(&self, cluster: &ClusterName, text: &str) -> Result<InstanceId, OperationError> {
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
    ) -> Result<ResolvedLaunch, OperationError> {
        let cluster = resolve::cluster(state, self.scope(), cluster)?;
        let strategy = capacity.strategy(cluster)?;
        let cluster = cluster.name.clone();
        let mut launch = launch.clone();
        launch.launch_type = fargate::launch_type(launch.launch_type, &strategy);
        let definition = Arc::clone(resolve::task_definition(state, self.scope(), task_definition)?);
        if definition.status != TaskDefinitionStatus::Active {
            return Err(Rejection::TaskDefinitionInactive(definition.id.clone()).into());
        }
        validate_overrides(&definition.spec, &launch.overrides)?;
        // The tasks have no IDs yet. Their agents have the check repeated with the real ARNs.
        let task_arn = self.scope().task(&cluster, TaskId(0));
        if !barque_model::function::is_function_definition(&definition) {
            self.check_task_roles(state, &definition.spec, &launch.overrides, &task_arn)?;
        } else if !self.is_starting_function {
            let message = "The task definition belongs to a Lambda function. Invoke the function instead.";
            return Err(OperationError::client(message));
        }
        network::check(state, &definition, launch.launch_type, launch.network.as_ref())?;
        let group = launch.group.clone().unwrap_or_else(|| format!("family:{}", definition.id.family));
        launch.tags = task_tags(&cluster, &definition, &launch)?;
        let zones = state.network().zones(launch.network.as_ref());
        let placement = PlacementRules::default();
        let is_filtered = state.restricts_traffic(launch.network.as_ref());
        let subnets = state.network().allowed_subnets(launch.network.as_ref()).cloned().collect();
        let vpc = state.network().vpc_of(launch.network.as_ref());
        let nodes =
            |port| barque_reconcile::listeners::instances(state, port, None).map(move |id| (port, id));
        let listener_ports = definition.spec.static_ports().into_iter().flat_map(nodes).collect();
        Ok(ResolvedLaunch {
            cluster,
            definition,
            group,
            launch,
            strategy,
            placement,
            zones,
            is_filtered,
            is_encrypted: state.is_network_encrypted(),
            listener_ports,
            subnets,
            vpc,
        })
    }

    /// Returns the original response if the client token has been used before.
    fn previous_result(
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

    /// Places and starts the tasks, and stores the full result under the client token so that a retry gets
    /// the same response.
    async fn place_and_start(
        &self,
        caller: &Caller,
        resolved: &ResolvedLaunch,
        request: Request,
        token: Option<ClientToken>,
    ) -> Result<Started, OperationError> {
        let (started, token_task_count) =
            match self.place_in_rounds(caller, resolved, request, token.as_ref()).await? {
                Outcome::Repeated(started) => return Ok(started),
                Outcome::Started { started, token_task_count } => (started, token_task_count),
            };
        self.complete_call(caller, token, &started, token_task_count).await;
        Ok(started)
    }

    /// Stores the result under the client token, if it goes beyond the `token_task_count` tasks that are stored.
    async fn complete_call(
        &self,
        caller: &Caller,
        token: Option<ClientToken>,
        started: &Started,
        token_task_count: usize,
    ) {
        let Some(ClientToken { token, .. }) = token.filter(|_| token_task_count > 0) else { return };
        if started.tasks.len() > token_task_count || !started.failures.is_empty() {
            let tasks = started.tasks.iter().map(|view| view.task.id).collect();
            let command = CompleteCall { token, tasks, failures: started.failures.clone() };
            if let Err(error) = self.propose(caller, Command::CompleteCall(command)).await {
                // The tasks have started, and an error would imply that nothing changed.
                tracing::debug!(%error, "failed to store the full result; a retry would return only the first tasks");
            }
        }
    }

    async fn place_in_rounds(
        &self,
        caller: &Caller,
        resolved: &ResolvedLaunch,
        mut request: Request,
        token: Option<&ClientToken>,
    ) -> Result<Outcome, OperationError> {
        let mut started = Started { tasks: Vec::new(), failures: Vec::new() };
        let mut token_task_count = 0;
        let distinct_instance = request.distinct_instance;
        for _ in 0..PLACEMENT_ROUNDS_MAX {
            // Only the first command that starts tasks carries the token.
            let token = token.filter(|_| token_task_count == 0);
            let round = self.replica().with_state(|state| {
                // A concurrent duplicate of this call may have started the tasks. Return those instead of
                // reporting a lack of capacity.
                if let Some(started) = self.previous_result(state, &resolved.cluster, token)? {
                    return Ok(Round::Repeated(started));
                }
                Ok::<_, OperationError>(Round::Placed(self.place_round(state, resolved, &request, &started)))
            })?;
            let BatchAssignment { assignments, unplaced } = match round {
                Round::Repeated(started) => return Ok(Outcome::Repeated(started)),
                Round::Placed(placement) => placement,
            };
            let tasks: Vec<NewTask> =
                assignments.into_iter().map(|target| new_task(resolved, target, distinct_instance)).collect();
            let mut conflicts = 0;
            if !tasks.is_empty() {
                let round = self.start(caller, &resolved.cluster, &tasks, token.cloned()).await;
                let Batches { accepted, rejected, with_token, error } = match round {
                    Ok(outcome) => outcome,
                    Err(error) if started.tasks.is_empty() => return Err(error),
                    // Earlier rounds started tasks, and an error would imply that nothing changed.
                    Err(error) => {
                        started.failures.push(failure::from_error(&error));
                        return Ok(Outcome::Started { started, token_task_count });
                    }
                };
                let is_ours = |task: &Arc<Task>| tasks.iter().any(|new| new.id == task.id);
                let views = self.task_views(&accepted);
                if !accepted.iter().all(is_ours) {
                    // A concurrent duplicate of this call committed first.
                    return Ok(Outcome::Repeated(Started { tasks: views, failures: Vec::new() }));
                }
                started.tasks.extend(views);
                if token_task_count == 0 {
                    token_task_count = with_token;
                }
                if let Some(error) = error {
                    started.failures.push(failure::from_error(&error));
                    return Ok(Outcome::Started { started, token_task_count });
                }
                Scheduler::count_conflicts(rejected.len());
                conflicts = u32::try_from(rejected.len()).unwrap_or(u32::MAX);
            }
            match unplaced {
                None if conflicts == 0 => return Ok(Outcome::Started { started, token_task_count }),
                Some(failure) if conflicts == 0 => {
                    let is_explained =
                        !failure.reasons.is_empty() || failure.new_machine.is_some() || failure.is_on_pool;
                    if !is_explained && started.tasks.is_empty() {
                        return Err(OperationError::invalid(NO_INSTANCES));
                    }
                    let failures = from_placement_failure(self.scope(), &resolved.cluster, &failure);
                    started.failures.extend(failures);
                    return Ok(Outcome::Started { started, token_task_count });
                }
                failure => request.count = conflicts + failure.map_or(0, |failure| failure.count),
            }
        }
        started.failures.push(Failure {
            arn: String::new(),
            reason: "RESOURCE:CONTENTION".into(),
            detail: format!("concurrent requests took the capacity for {} tasks: try again", request.count),
        });
        Ok(Outcome::Started { started, token_task_count })
    }

    /// Computes one placement round. `started` holds the tasks of the earlier rounds.
    fn place_round(
        &self,
        state: &State,
        resolved: &ResolvedLaunch,
        request: &Request,
        started: &Started,
    ) -> BatchAssignment {
        let _timer = Scheduler::RunTask.timer();
        let launch_type = resolved.launch.launch_type;
        let present = count_by_provider(&started.tasks);
        let shares = ProviderShares { launch_type, strategy: &resolved.strategy, present: &present };
        // An earlier round, or a concurrent call, may have given a volume its home.
        let volumes = state.volume_constraint(&resolved.cluster, &resolved.definition.spec);
        let request = &request.clone().with_volumes(volumes);

        let placement = assign(self.replica(), state, &resolved.cluster, request, shares, rand::random());
        let unplaced = placement.unplaced.as_ref().map_or(0, |failure| failure.count);
        Scheduler::RunTask.count(placement.assignments.len() as u64, unplaced.into());
        placement
    }

    /// Starts tasks with as many commands as their size requires. Fails only if no task was started.
    async fn start(
        &self,
        caller: &Caller,
        cluster: &ClusterName,
        tasks: &[NewTask],
        token: Option<ClientToken>,
    ) -> Result<Batches, OperationError> {
        let mut batches = Batches::default();
        for batch in batch::split(tasks.iter().cloned()) {
            let token = token.clone().filter(|_| batches.accepted.is_empty());
            let (accepted, rejected) = match self.start_batch(caller, cluster, batch, token).await {
                Ok(outcome) => outcome,
                Err(error) if batches.accepted.is_empty() => return Err(error),
                Err(error) => return Ok(Batches { error: Some(error), ..batches }),
            };
            // The token was used by a concurrent call, whose tasks these are.
            let is_repeated = accepted.iter().any(|task| tasks.iter().all(|new| new.id != task.id));
            if batches.accepted.is_empty() {
                batches.with_token = accepted.len();
            }
            batches.accepted.extend(accepted);
            batches.rejected.extend(rejected);
            if is_repeated {
                break;
            }
        }
        Ok(batches)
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
            Output::Tasks { accepted, rejected } => Ok((accepted, rejected)),
            Output::Done
            | Output::Cluster(_)
            | Output::TaskDefinition(_)
            | Output::Instance(_)
            | Output::Service(_) => Err(OperationError::new(
                crate::ErrorKind::Server,
                "The state machine returned an unexpected output.",
            )),
        }
    }

    fn task_views(&self, tasks: &[Arc<Task>]) -> Vec<TaskView> {
        self.replica().with_state(|state| tasks.iter().map(|task| self.task_view(state, task)).collect())
    }
}

fn placement_request(resolved: &ResolvedLaunch, request: &RunTask) -> Result<Request, OperationError> {
    let spec = &resolved.definition.spec;
    let invalid_expression =
        |error| OperationError::invalid(format!("Invalid placement constraint expression: {error}"));
    let placement = Request::new(spec, resolved.group.clone(), request.count)
        .and_then(|placement| placement.with_constraints(&request.placement_constraints))
        .map_err(invalid_expression)?
        .with_attributes(&resolved.definition.requires_attributes)
        .with_zones(resolved.zones.clone())
        .with_listeners(|port| resolved.listener_ports.iter().filter(move |it| it.0 == port).map(|it| it.1))
        .with_vpc(resolved.vpc)
        .with_encryption(resolved.is_encrypted)
        .with_security_group_filter(resolved.is_filtered)
        .with_strategies(request.placement_strategy.clone());
    Ok(placement.with_overrides(spec, &resolved.launch.overrides))
}

/// Counts tasks by capacity provider.
fn count_by_provider(tasks: &[TaskView]) -> BTreeMap<CapacityProviderName, u32> {
    let mut counts = BTreeMap::new();
    for provider in tasks.iter().filter_map(|view| view.task.capacity_provider.clone()) {
        *counts.entry(provider).or_default() += 1;
    }
    counts
}

fn new_task(resolved: &ResolvedLaunch, seat: TaskAssignment, distinct_instance: bool) -> NewTask {
    NewTask {
        id: TaskId(rand::random()),
        network: seat.network(&resolved.subnets, resolved.launch.network.as_ref()),
        instance: seat.instance,
        definition: resolved.definition.id.clone(),
        overrides: resolved.launch.overrides.clone(),
        group: resolved.group.clone(),
        started_by: resolved.launch.started_by.clone().unwrap_or_default(),
        service: None,
        launch_type: resolved.launch.launch_type,
        capacity_provider: seat.provider,
        placement: resolved.placement.clone(),
        tags: resolved.launch.tags.clone(),
        enable_execute_command: resolved.launch.enable_execute_command,
        distinct_instance,
    }
}

/// Merges the task tags: propagated tags from the definition, then the call's tags, which take precedence,
/// then ECS managed tags.
fn task_tags(
    cluster: &ClusterName,
    definition: &TaskDefinition,
    launch: &Launch,
) -> Result<Vec<Tag>, OperationError> {
    let propagated = match launch.propagate_tags {
        PropagateTags::None => &[],
        PropagateTags::TaskDefinition => definition.spec.tags.as_slice(),
        PropagateTags::Service => {
            let message = "A standalone task cannot inherit a service's tags: propagateTags must be TASK_DEFINITION \
             or NONE.";
            return Err(OperationError::invalid(message));
        }
    };
    let mut tags = tag::apply_changes(propagated, &launch.tags, &[]);
    tag::validate(&tags)?;
    if launch.enable_managed_tags {
        tags.extend(tag::managed(cluster, None));
    }
    Ok(tags)
}

/// Performs the validation that does not depend on the state.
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
