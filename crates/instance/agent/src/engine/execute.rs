//! Executes one action against the runtime and returns the resulting fact.

use super::Shared;
use super::spec::{self, container_id, task_key};
use super::view::HealthCheck;
use crate::checkpoint::TaskState;
use crate::environment_file::Reader;
use crate::gpu;
use crate::log_delivery::{self, DRAIN_TIMEOUT};
use crate::policy::TaskPolicy;
use crate::role::static_credentials;
use crate::secret::add_file_variables;
use crate::task_client::InitializationError;
use barque_log_driver::redact;
use barque_model::{ContainerDefinition, TaskId, Timestamp, container_labels};
use barque_runtime::{
    ContainerSpec, ContainerState, ExecOutput, ExecSpec, Mount, MountSource, ObservedContainer, RuntimeError,
    RuntimeErrorKind, SandboxSpec, TaskKey,
};
use barque_task_engine::action::SIGTERM;
use barque_task_engine::{Action, Fact, Failure, FailureKind, Observed, ObservedState, Started};
use std::collections::btree_map::Entry;
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// Maximum health check output retained, in bytes. Docker uses the same limit.
const CHECK_OUTPUT_BYTES_MAX: usize = 4096;
/// Time between the engine's deadline for an action and cancellation of the runtime call.
const DEADLINE_GRACE: Duration = Duration::from_secs(1);

/// Maximum time that stopping a log router waits for the other containers' logs to drain. It is shorter than
/// the signal deadline.
const ROUTER_DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// The failure of an action.
#[derive(Debug, thiserror::Error)]
pub(super) enum ActionError {
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
    #[error(transparent)]
    Initialization(#[from] InitializationError),
}

/// Executes an action. Returns `None` on timeout, which the engine has already detected by then.
pub(super) async fn execute(
    shared: Arc<Shared>,
    state: Arc<TaskState>,
    action: Action,
    deadline_ms: u64,
) -> Option<Fact> {
    let timeout = Duration::from_millis(deadline_ms) + DEADLINE_GRACE;
    let outcome = tokio::time::timeout(timeout, run_action(&shared, &state, &action)).await.ok()?;
    Some(outcome.unwrap_or_else(|error| {
        tracing::debug!(task = %state.task.id, ?action, %error, "action failed");
        Fact::Failed { action, failure: failure(&error) }
    }))
}

async fn run_action(shared: &Shared, state: &Arc<TaskState>, action: &Action) -> Result<Fact, ActionError> {
    let runtime = &shared.runtime;
    let id = state.task.id;
    match action {
        Action::CreateSandbox => {
            let sandbox = admit_sandbox(shared, state)?;
            Box::pin(shared.secrets.check(state)).await?;
            write_secret_files(shared, state).await?;
            Box::pin(super::volumes::prepare(shared, state)).await?;
            let _permit = shared.starts.acquire().await;
            runtime.create_sandbox(&sandbox).await?;
            Ok(Fact::SandboxCreated)
        }
        Action::Pull { image } => {
            let pulled = Box::pin(super::image::pull(shared, state, image)).await?;
            // An image that did not come from a registry is identified by its configuration digest.
            let is_from_registry = !pulled.digest.is_empty();
            let image_digest = if is_from_registry { pulled.digest } else { pulled.image_id };
            Ok(Fact::Pulled { image: image.clone(), image_digest, is_from_registry })
        }
        // Boxed so that this large future does not inflate the future of every action.
        Action::Create { container } => Box::pin(create(shared, state, container)).await,
        Action::Start { container } => start(shared, state, container, false).await,
        Action::Restart { container } => start(shared, state, container, true).await,
        Action::Signal { container, signal } => {
            // A graceful stop uses the image's own stop signal.
            match *signal {
                SIGTERM => {
                    let definition = definition(state, container)?;
                    if definition.firelens_configuration.is_some() {
                        // The containers that log to this router have exited. Drain their last lines, but
                        // leave time for the stop.
                        let half = Duration::from_millis(shared.settings.stop_timeout_ms_of(definition) / 2);
                        let containers = &state.definition.spec;
                        let writers = |name: &str| {
                            containers.container(name).is_some_and(ContainerDefinition::logs_to_router)
                        };
                        let drained = shared.log_deliveries.drain(id, &shared.views, writers);
                        let _ = tokio::time::timeout(half.min(ROUTER_DRAIN_TIMEOUT), drained).await;
                    }
                    runtime.stop_container(&container_id(id, container)).await?;
                }
                signal => runtime.signal_container(&container_id(id, container), signal).await?,
            }
            Ok(Fact::Signalled { container: container.clone(), signal: *signal })
        }
        Action::CheckHealth { container } => {
            let checked = container_id(id, container);
            let mut paused = shared.paused.subscribe();
            let check = tokio::select! {
                biased;
                // A container that is paused for a backup cannot answer, so its last result stands.
                () = async { drop(paused.wait_for(|paused| paused.contains(&checked)).await) } => {
                    let unanswered = HealthCheck { exit_code: -1, output: "The container is paused.".to_owned() };
                    shared.views.last_check(id, container).unwrap_or(unanswered)
                }
                check = check_health(shared, id, definition(state, container)?) => check?,
            };
            let is_healthy = check.exit_code == 0;
            shared.views.put_check(id, container, check);
            Ok(Fact::HealthChecked { container: container.clone(), is_healthy })
        }
        Action::RemoveSandbox => {
            drain_logs(shared, state).await;
            remove_sandbox(shared, &task_key(id)).await?;
            Ok(Fact::SandboxRemoved)
        }
    }
}

/// Builds the spec of a task's sandbox, unless the host's policy rejects the task.
fn admit_sandbox(shared: &Shared, state: &TaskState) -> Result<SandboxSpec, RuntimeError> {
    let scope = shared.scope.lock().clone();
    let policy = shared.policy_for(state);
    let is_pool_task = shared.pool.includes(&state.task);

    let mut sandbox = spec::sandbox(&scope, state.generation, &state.task, &state.definition)?;
    sandbox.limits.pids_max = policy.pids_max(shared.task_pids_max);
    sandbox.blocks_link_local = is_pool_task;
    // On a dedicated machine, the machine's own disk is the default limit.
    if !shared.limits_storage && !is_pool_task {
        sandbox.ephemeral_storage_gib = None;
    }

    policy.admit_task(&state.definition, &state.task.overrides)?;
    policy.admit_sandbox(&sandbox)?;
    policy.admit_definition(&state.definition)?;
    Ok(sandbox)
}

/// Waits for a task's last lines, unless the instance needs the space that the task takes.
async fn drain_logs(shared: &Shared, state: &TaskState) {
    let id = state.task.id;
    let deliveries = &shared.log_deliveries;

    // A log router has stopped with its task, and will accept no more lines.
    let has_destination = |name: &str| {
        state.definition.spec.container(name).is_some_and(|container| !container.logs_to_router())
    };

    loop {
        let before = deliveries.positions(id);
        if tokio::time::timeout(DRAIN_TIMEOUT, deliveries.drain(id, &shared.views, has_destination))
            .await
            .is_ok()
        {
            return;
        }

        let is_stalled = deliveries.positions(id) == before;
        let is_excess = shared.views.stopped_beyond(shared.stopped_tasks_max).contains(&id);

        // After a start has timed out, only the removal makes sure that the task has stopped.
        let is_stopping = shared.views.get(id).is_none_or(|task| task.stopped_at.is_none());

        if is_stalled && (is_excess || is_stopping) || shared.full_disk.borrow().is_some() {
            tracing::warn!(task = %id, "removing a task early; its undelivered log lines are lost");
            return;
        }
    }
}

async fn create(shared: &Shared, state: &Arc<TaskState>, container: &str) -> Result<Fact, ActionError> {
    let definition = definition(state, container)?;
    let mut container_spec =
        apply_policy(shared.policy_for(state), spec::container(&state.task, &state.definition, definition)?)
            .await?;
    // The policy limits what users request. The operator has allowed nodes separately, and the files are the agent's.
    container_spec.privileged |= shared.policy_for(state).admit_node(&state.definition, definition)?;
    Box::pin(super::volumes::attach(shared, state, definition, &mut container_spec)).await?;
    write_secret_files(shared, state).await?;
    let files = shared.secret_files.mounts(state.task.id, definition)?;
    let files = Box::pin(super::copies::copy(shared.runtime.as_ref(), &container_spec, files)).await?;
    container_spec.mounts.extend(files);
    // The Docker Engine applies a container's limit instead of its task's.
    let task_pids_max = shared.policy_for(state).pids_max(shared.task_pids_max);
    if task_pids_max > 0 {
        container_spec.limits.pids_max = container_spec.limits.pids_max.min(task_pids_max);
    }
    // The task's overrides take precedence over secrets, and both over environment files.
    for (name, value) in shared.secrets.variables(&state.task, definition).await? {
        if let Entry::Vacant(variable) = container_spec.environment.entry(name) {
            container_spec.secret_names.push(variable.key().clone());
            variable.insert(value);
        }
    }
    let files = environment_files(shared, state, state.task.overrides.environment_files(definition)).await?;
    add_file_variables(&mut container_spec.environment, &files);
    let secret_options = shared.secrets.log_options(&state.task, definition).await?;
    let secrets: Vec<String> = secret_options.values().cloned().collect();
    // Errors quote invalid log options.
    let redacted = |error: RuntimeError| RuntimeError::new(error.kind, redact(error.message, &secrets));
    let logs = log_delivery::settings(shared, state, container, &secret_options).await.map_err(redacted)?;
    container_spec.image = Box::pin(super::image::local_name(shared, state, definition)).await?;
    shared.add_endpoint_variables(&mut container_spec.environment, state, container);
    Box::pin(shared.functions.prepare_container(&shared.secrets.masters, &mut container_spec, state)).await?;
    let has_shared_volumes = state.definition.spec.shared_volumes().next().is_some();
    let _volumes = if has_shared_volumes { Some(shared.shared_volumes.read().await) } else { None };
    let _permit = shared.starts.acquire().await;
    gpu::assign(&mut container_spec, &state.task, &shared.gpus);
    if let Some(name) = spec::host_name(&shared.scope.lock(), &state.task, &state.definition) {
        container_spec.hostname = name;
    }
    container_spec.logs = logs;
    if let Some(routers) = &shared.log_routers {
        let scope = shared.scope.lock().clone();
        routers.prepare_container(&mut container_spec, state, &scope).await?;
    }
    if let Some(files) = &shared.metadata_files {
        let result = files.write_initial(state, &mut container_spec).await;
        warn_metadata_file_error(result.err(), container);
    }

    let reserved = state.excluded_host_ports.iter().filter_map(|port| u16::try_from(*port).ok());
    container_spec.excluded_host_ports =
        reserved.chain(shared.views.routed_ports_since(&state.task)).collect();

    shared.runtime.create_container(&container_spec).await.map_err(redacted)?;
    shared.deliver_log(state, definition);
    Ok(Fact::Created { container: container.to_owned() })
}

/// Starts a container, or restarts an exited one if `is_restart` is set.
async fn start(
    shared: &Shared,
    state: &TaskState,
    container: &str,
    is_restart: bool,
) -> Result<Fact, ActionError> {
    let id = container_id(state.task.id, container);
    recheck_policy(shared, state, container).await?;
    write_secret_files(shared, state).await?;
    if let Some(link) = &shared.proxy {
        crate::proxy::wait_for_ports(link, &state.task.ports).await;
    }

    let mut attachment = None;
    if !is_restart && container_labels::awaits_client(definition(state, container)?) {
        attachment = Some(Box::pin(shared.clients.attach(&*shared.runtime, &id)).await?);
    }

    let permit = shared.starts.acquire().await;
    let started = if is_restart {
        shared.runtime.restart_container(&id).await
    } else {
        shared.runtime.start_container(&id).await
    };
    drop(permit);
    let started = match started {
        Err(error) if error.kind == RuntimeErrorKind::SecretsRequired => {
            let secrets = shared.secrets.variables(&state.task, definition(state, container)?);
            let secrets = Box::pin(secrets).await?;
            let _permit = shared.starts.acquire().await;
            shared.runtime.restart_with_secrets(&id, &secrets).await?
        }
        started => started?,
    };
    if let Some(attachment) = attachment {
        attachment.hand_over();
    }

    let pid = started.pid;
    let started = Started {
        runtime_id: started.runtime_id,
        image_digest: started.image_id,
        bindings: spec::bindings(&started.ports),
        at: Timestamp(started.started_at_ms),
    };
    if let Some(files) = &shared.metadata_files {
        let finished = files.write_ready(state, container, (pid, &started)).await;
        warn_metadata_file_error(finished.err(), container);
    }
    Ok(Fact::Started { container: container.to_owned(), started })
}

async fn write_secret_files(shared: &Shared, state: &TaskState) -> Result<(), InitializationError> {
    Box::pin(shared.secret_files.write_missing(&shared.secrets, state)).await
}

/// Ends the processes that the runtime still has for a stopped task. After a failure they end when the
/// sandbox is removed.
pub(super) async fn stop_sandbox(shared: Arc<Shared>, task: TaskId) {
    if let Err(error) = shared.runtime.stop_sandbox(&task_key(task)).await {
        tracing::warn!(%task, %error, "failed to stop the sandbox of a stopped task");
    }
    shared.secret_files.remove(task);
    shared.functions.remove_code(task).await;
}

/// Removes all of a task's resources from this host.
pub(super) async fn remove_sandbox(shared: &Shared, task: &TaskKey) -> Result<(), RuntimeError> {
    shared.runtime.remove_sandbox(task).await?;
    if let Ok(task) = task.0.parse() {
        shared.secret_files.remove(task);
        shared.task_volumes.remove_task(task);
        shared.functions.remove_task(task).await;
    }
    if let Some(files) = &shared.metadata_files {
        let removed = files.remove(task).await;
        warn_metadata_file_error(removed.err(), &task.0);
    }
    if let Some(routers) = &shared.log_routers
        && let Err(error) = routers.remove(task).await
    {
        tracing::warn!(%error, task = task.0, "failed to remove the log router's files");
    }
    Ok(())
}

/// Logs a metadata file error. Such an error must not fail the container.
fn warn_metadata_file_error(error: Option<io::Error>, owner: &str) {
    if let Some(error) = error {
        tracing::warn!(%error, owner, "failed to update a metadata file");
    }
}

/// Reads the contents of the environment files using the task's execution role.
async fn environment_files(
    shared: &Shared,
    state: &TaskState,
    arns: &[String],
) -> Result<Vec<String>, RuntimeError> {
    if arns.is_empty() {
        return Ok(Vec::new());
    }
    let region = shared.scope.lock().region.clone();
    let is_pool_task = shared.pool.includes(&state.task);

    // A server authorizes the task's role, but a directory is open to every task.
    let location = shared.secrets.host.environment_files.as_deref();
    let reader = Reader {
        location: location.filter(|location| !is_pool_task || location.contains("://")),
        region: &region,
        credentials: static_credentials(&shared.roles, state.execution_role(), is_pool_task),
    };
    reader.read_all(arns).await
}

/// Checks the container's host mounts against the policy again. Containers that ran since its creation may
/// have placed symlinks there, and a Docker Engine in its own mount namespace follows them.
async fn recheck_policy(shared: &Shared, state: &TaskState, container: &str) -> Result<(), RuntimeError> {
    // The agent may have restarted with a stricter policy since it created the sandbox.
    shared.policy_for(state).admit_task(&state.definition, &state.task.overrides)?;

    let mut sources = vec![container];
    let mut index = 0;
    while let Some(name) = sources.get(index) {
        index += 1;
        let definition = definition(state, name)?;
        for from in &definition.volumes_from {
            if !sources.contains(&from.source_container.as_str()) {
                sources.push(&from.source_container);
            }
        }
        let has_devices = definition.linux_parameters.as_ref().is_some_and(|linux| !linux.devices.is_empty());
        if has_devices || !definition.mount_points.is_empty() {
            apply_policy(
                shared.policy_for(state),
                spec::container(&state.task, &state.definition, definition)?,
            )
            .await?;
        }
    }
    Ok(())
}

/// Applies the host's task policy to the container.
async fn apply_policy(
    policy: &Arc<TaskPolicy>,
    mut container: ContainerSpec,
) -> Result<ContainerSpec, RuntimeError> {
    let policy = Arc::clone(policy);
    let touches_host = |mount: &Mount| match &mount.source {
        MountSource::Host(_) => true,
        // Volume options can bind a host directory.
        MountSource::Volume(volume) => !volume.options.is_empty(),
    };
    let reads_files = container.mounts.iter().any(touches_host) || !container.linux.devices.is_empty();
    let admit = move || policy.admit(&mut container).map(|()| container);
    if !reads_files {
        return admit();
    }
    // A network file system can block, so keep this off the async worker threads.
    tokio::task::spawn_blocking(admit).await.unwrap_or_else(|error| {
        Err(RuntimeError::new(
            RuntimeErrorKind::Unavailable,
            format!("failed to evaluate the task policy: {error}"),
        ))
    })
}

fn definition<'a>(state: &'a TaskState, container: &str) -> Result<&'a ContainerDefinition, RuntimeError> {
    state.definition.spec.container(container).ok_or_else(|| {
        let message = format!("the task definition has no container {container}");
        RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, message)
    })
}

/// Runs a container's health check. The exit code determines the result.
async fn check_health(
    shared: &Shared,
    id: TaskId,
    definition: &ContainerDefinition,
) -> Result<HealthCheck, RuntimeError> {
    let Some(check) = &definition.health_check else { return Ok(HealthCheck::default()) };
    let command = match check.command.split_first() {
        Some((kind, line)) if kind == "CMD-SHELL" => {
            vec!["/bin/sh".to_owned(), "-c".to_owned(), line.join(" ")]
        }
        Some((kind, words)) if kind == "CMD" => words.to_vec(),
        _ => check.command.clone(),
    };
    let exec = ExecSpec { command, ..ExecSpec::default() };
    let mut session = shared.runtime.exec(&container_id(id, &definition.name), exec).await?;
    let mut output = Vec::new();
    while let Some(chunk) = session.output.recv().await {
        match chunk {
            ExecOutput::Stdout(bytes) | ExecOutput::Stderr(bytes) => {
                let remaining = CHECK_OUTPUT_BYTES_MAX.saturating_sub(output.len());
                output.extend(bytes.into_iter().take(remaining));
            }
            ExecOutput::Exited { exit_code } => {
                return Ok(HealthCheck { exit_code, output: String::from_utf8_lossy(&output).into_owned() });
            }
        }
    }
    Ok(HealthCheck { exit_code: -1, output: "The health check did not complete.".to_owned() })
}

fn failure(error: &ActionError) -> Failure {
    let ActionError::Runtime(error) = error else {
        return Failure { kind: FailureKind::Initialization, reason: error.to_string() };
    };
    let kind = match error.kind {
        RuntimeErrorKind::Unavailable => FailureKind::Transient,
        RuntimeErrorKind::Timeout => FailureKind::TimedOut,
        RuntimeErrorKind::NotFound => FailureKind::NotFound,
        RuntimeErrorKind::CannotPullContainer
        | RuntimeErrorKind::CannotCreateContainer
        | RuntimeErrorKind::CannotStartContainer
        | RuntimeErrorKind::SecretsRequired
        | RuntimeErrorKind::CannotStopContainer => FailureKind::Permanent,
    };
    Failure { kind, reason: error.to_string() }
}

/// Converts the runtime's containers of one task to the engine's representation.
pub(super) fn observed(containers: &[ObservedContainer], task: TaskId) -> Vec<Observed> {
    let key = task_key(task);
    let convert = |container: &ObservedContainer| Observed {
        container: container.id.name.clone(),
        runtime_id: container.runtime_id.clone(),
        image_digest: container.image_id.clone(),
        bindings: spec::bindings(&container.ports),
        state: match container.state {
            ContainerState::Created => ObservedState::Created,
            ContainerState::Running { started_at_ms, .. } => {
                ObservedState::Running { started_at: Timestamp(started_at_ms) }
            }
            ContainerState::Exited { exit_code, oom_killed, finished_at_ms } => {
                ObservedState::Exited { exit_code, oom_killed, at: Timestamp(finished_at_ms) }
            }
        },
    };
    containers.iter().filter(|container| container.id.task == key).map(convert).collect()
}
