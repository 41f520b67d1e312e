//! Carries out one action against the runtime and tells what became of it.

use super::Shared;
use super::spec::{self, container_id, task_key};
use super::view::HealthCheck;
use crate::checkpoint::TaskMemory;
use crate::environment_file::Reader;
use crate::gpu;
use crate::log_delivery::{self, LAST_LINES_TIME_MAX};
use crate::role::of_role;
use barque_model::{ContainerDefinition, TaskId, Timestamp};
use barque_runtime::{
    ContainerSpec, ContainerState, ExecOutput, ExecSpec, Mount, MountSource, ObservedContainer, RuntimeError,
    RuntimeErrorKind, TaskKey,
};
use barque_task_engine::action::SIGTERM;
use barque_task_engine::{Action, Fact, Failure, FailureKind, Observed, ObservedState, Started};
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// What is kept of the words of a health check, as with Docker.
const CHECK_OUTPUT_BYTES_MAX: usize = 4096;
/// The engine gives an action up at its deadline; a moment later the call is abandoned too.
const DEADLINE_GRACE: Duration = Duration::from_secs(1);

/// How long the end of a log router waits for what the others have said: less than a signal may take.
const ROUTER_WAITS_MAX: Duration = Duration::from_secs(5);

/// Carries an action out. `None` if it did not end in time: the engine has noticed by then.
pub(super) async fn execute(
    shared: Arc<Shared>,
    memory: Arc<TaskMemory>,
    action: Action,
    deadline_ms: u64,
) -> Option<Fact> {
    let within = Duration::from_millis(deadline_ms) + DEADLINE_GRACE;
    let outcome = tokio::time::timeout(within, act(&shared, &memory, &action)).await.ok()?;
    Some(outcome.unwrap_or_else(|error| {
        tracing::debug!(task = %memory.task.id, ?action, %error, "an action failed");
        Fact::Failed { action, failure: failure(&error) }
    }))
}

async fn act(shared: &Shared, memory: &Arc<TaskMemory>, action: &Action) -> Result<Fact, RuntimeError> {
    let (runtime, id) = (&shared.runtime, memory.task.id);
    match action {
        Action::CreateSandbox => {
            let scope = shared.scope.lock().clone();
            let mut sandbox = spec::sandbox(&scope, memory.generation, &memory.task, &memory.definition)?;
            sandbox.limits.pids_max = shared.task_pids_max;
            shared.policy.admit_sandbox(&sandbox)?;
            let _permit = shared.starts.acquire().await;
            runtime.create_sandbox(&sandbox).await?;
            Ok(Fact::SandboxCreated)
        }
        Action::Pull { image } => {
            let credentials =
                shared.registry_users.of_containers(&shared.secrets, &memory.containers(), image)?;
            let _turn = shared.pulls.turn(image).await;
            let pulled = runtime.pull(image, shared.pull_behavior, credentials.as_ref()).await?;
            // What no registry gave is named by the digest of its configuration.
            let is_from_registry = !pulled.digest.is_empty();
            let image_digest = if is_from_registry { pulled.digest } else { pulled.image_id };
            Ok(Fact::Pulled { image: image.clone(), image_digest, is_from_registry })
        }
        // Boxed, or each action would take the room of this one.
        Action::Create { container } => Box::pin(create(shared, memory, container)).await,
        Action::Start { container } => start(shared, memory, container, false).await,
        Action::Restart { container } => start(shared, memory, container, true).await,
        Action::Signal { container, signal } => {
            // To ask politely is to ask as the image wants to be asked.
            match *signal {
                SIGTERM => {
                    let definition = definition(memory, container)?;
                    if definition.firelens_configuration.is_some() {
                        // Those who write to it have ended. It still has to hear the last of it, and to be asked in time.
                        let half = Duration::from_millis(shared.settings.stop_timeout_ms_of(definition) / 2);
                        let containers = &memory.definition.spec;
                        let writers = |name: &str| {
                            containers.container(name).is_some_and(ContainerDefinition::logs_to_router)
                        };
                        let heard = shared.log_deliveries.last_lines(id, &shared.views, writers);
                        let _ = tokio::time::timeout(half.min(ROUTER_WAITS_MAX), heard).await;
                    }
                    runtime.stop_container(&container_id(id, container)).await?;
                }
                signal => runtime.signal_container(&container_id(id, container), signal).await?,
            }
            Ok(Fact::Signalled { container: container.clone(), signal: *signal })
        }
        Action::CheckHealth { container } => {
            let check = check_health(shared, id, definition(memory, container)?).await?;
            let is_healthy = check.exit_code == 0;
            shared.views.put_check(id, container, check);
            Ok(Fact::HealthChecked { container: container.clone(), is_healthy })
        }
        Action::RemoveSandbox => {
            let heard = shared.log_deliveries.last_lines(id, &shared.views, |_| true);
            if tokio::time::timeout(LAST_LINES_TIME_MAX, heard).await.is_err() {
                tracing::warn!(task = %id, "the last lines of a task were not taken in time and are lost");
            }
            remove_sandbox(shared, &task_key(id)).await?;
            Ok(Fact::SandboxRemoved)
        }
    }
}

async fn create(shared: &Shared, memory: &Arc<TaskMemory>, container: &str) -> Result<Fact, RuntimeError> {
    let definition = definition(memory, container)?;
    let container_spec = spec::container(&memory.task, &memory.definition, definition)?;
    let (image, mut definition) = (memory.image_of(definition), definition.clone());
    definition.environment_files = memory.task.overrides.environment_files(&definition).to_vec();
    let files = environment_files(shared, memory, &definition.environment_files).await?;
    let mut container_spec = furnished(shared, container_spec, definition, files).await?;
    let logs = log_delivery::settings(shared, memory, container).await?;
    container_spec.image = image;
    let _permit = shared.starts.acquire().await;
    shared.direct(&mut container_spec.environment, memory, container);
    gpu::give(&mut container_spec, &memory.task, &shared.gpus);
    if let Some(name) = spec::host_name(&shared.scope.lock(), &memory.task) {
        container_spec.hostname = name;
    }
    container_spec.logs = logs;
    if let Some(routers) = &shared.log_routers {
        let scope = shared.scope.lock().clone();
        routers.furnish(&mut container_spec, memory, &scope).await?;
    }
    if let Some(files) = &shared.metadata_files {
        let begun = files.begin(memory, &mut container_spec).await;
        missed(begun.err(), container);
    }
    shared.runtime.create_container(&container_spec).await?;
    shared.deliver_log(memory, self::definition(memory, container)?);
    Ok(Fact::Created { container: container.to_owned() })
}

/// Starts a container, or an ended one `again`.
async fn start(
    shared: &Shared,
    memory: &TaskMemory,
    container: &str,
    again: bool,
) -> Result<Fact, RuntimeError> {
    let id = container_id(memory.task.id, container);
    admit_again(shared, memory, container).await?;
    let _permit = shared.starts.acquire().await;
    let started = if again {
        shared.runtime.restart_container(&id).await?
    } else {
        shared.runtime.start_container(&id).await?
    };
    let pid = started.pid;
    let started = Started {
        runtime_id: started.runtime_id,
        image_digest: started.image_id,
        bindings: spec::bindings(&started.ports),
        at: Timestamp(started.started_at_ms),
    };
    if let Some(files) = &shared.metadata_files {
        let finished = files.finish(memory, container, (pid, &started)).await;
        missed(finished.err(), container);
    }
    Ok(Fact::Started { container: container.to_owned(), started })
}

/// Removes everything that a task left on this machine.
pub(super) async fn remove_sandbox(shared: &Shared, task: &TaskKey) -> Result<(), RuntimeError> {
    shared.runtime.remove_sandbox(task).await?;
    if let Some(files) = &shared.metadata_files {
        let removed = files.remove(task).await;
        missed(removed.err(), &task.0);
    }
    if let Some(routers) = &shared.log_routers
        && let Err(error) = routers.remove(task).await
    {
        tracing::warn!(%error, task = task.0, "the files of a log router are still there");
    }
    Ok(())
}

/// A container does without its file rather than without its life.
fn missed(error: Option<io::Error>, whose: &str) {
    if let Some(error) = error {
        tracing::warn!(%error, whose, "a metadata file is not as it should be");
    }
}

/// The texts of the files of environment, as the task's execution role may read them.
async fn environment_files(
    shared: &Shared,
    memory: &TaskMemory,
    arns: &[String],
) -> Result<Vec<String>, RuntimeError> {
    if arns.is_empty() {
        return Ok(Vec::new());
    }
    let region = shared.scope.lock().region.clone();
    let reader = Reader {
        place: shared.secrets.environment_files.as_deref(),
        region: &region,
        signer: of_role(&shared.roles, memory.execution_role()),
    };
    reader.texts(arns).await
}

/// The container as the policy of this machine lets it be, with the environment of `files` and the secrets that its definition
/// names.
async fn furnished(
    shared: &Shared,
    mut container: ContainerSpec,
    definition: ContainerDefinition,
    files: Vec<String>,
) -> Result<ContainerSpec, RuntimeError> {
    container = admitted(shared, container).await?;
    // What the task itself overrides stands above all.
    for (name, value) in shared.secrets.environment(&definition, &files)? {
        container.environment.entry(name).or_insert(value);
    }
    Ok(container)
}

/// Looks once more at what a container mounts of the machine: those that have run since it was created may have put links there, and a
/// Docker Engine that has mounts of its own follows them.
async fn admit_again(shared: &Shared, memory: &TaskMemory, container: &str) -> Result<(), RuntimeError> {
    let mut sources = vec![container];
    let mut looked_at = 0;
    while let Some(name) = sources.get(looked_at) {
        looked_at += 1;
        let definition = definition(memory, name)?;
        for from in &definition.volumes_from {
            if !sources.contains(&from.source_container.as_str()) {
                sources.push(&from.source_container);
            }
        }
        let has_devices = definition.linux_parameters.as_ref().is_some_and(|linux| !linux.devices.is_empty());
        if has_devices || !definition.mount_points.is_empty() {
            admitted(shared, spec::container(&memory.task, &memory.definition, definition)?).await?;
        }
    }
    Ok(())
}

/// The container as the policy of this machine lets it be.
async fn admitted(shared: &Shared, mut container: ContainerSpec) -> Result<ContainerSpec, RuntimeError> {
    let policy = Arc::clone(&shared.policy);
    let of_machine = |mount: &Mount| match &mount.source {
        MountSource::Host(_) => true,
        // Its options may bind a directory of this machine.
        MountSource::Volume(volume) => !volume.options.is_empty(),
    };
    let reads_files = container.mounts.iter().any(of_machine) || !container.linux.devices.is_empty();
    let admit = move || policy.admit(&mut container).map(|()| container);
    if !reads_files {
        return admit();
    }
    // A file system may be as slow as the network behind it: not on the threads of the agent.
    tokio::task::spawn_blocking(admit).await.unwrap_or_else(|error| {
        Err(RuntimeError::new(
            RuntimeErrorKind::Unavailable,
            format!("the policy was not looked at: {error}"),
        ))
    })
}

fn definition<'a>(memory: &'a TaskMemory, container: &str) -> Result<&'a ContainerDefinition, RuntimeError> {
    memory.definition.spec.container(container).ok_or_else(|| {
        let message = format!("the task definition has no container {container}");
        RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, message)
    })
}

/// Runs the health check of a container; its exit code is the verdict.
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
    while let Some(said) = session.output.recv().await {
        match said {
            ExecOutput::Stdout(bytes) | ExecOutput::Stderr(bytes) => {
                let room = CHECK_OUTPUT_BYTES_MAX.saturating_sub(output.len());
                output.extend(bytes.into_iter().take(room));
            }
            ExecOutput::Exited { exit_code } => {
                return Ok(HealthCheck { exit_code, output: String::from_utf8_lossy(&output).into_owned() });
            }
        }
    }
    Ok(HealthCheck { exit_code: -1, output: "The check did not end.".to_owned() })
}

fn failure(error: &RuntimeError) -> Failure {
    let kind = match error.kind {
        RuntimeErrorKind::Unavailable => FailureKind::Transient,
        RuntimeErrorKind::Timeout => FailureKind::TimedOut,
        RuntimeErrorKind::NotFound => FailureKind::Gone,
        RuntimeErrorKind::CannotPullContainer
        | RuntimeErrorKind::CannotCreateContainer
        | RuntimeErrorKind::CannotStartContainer
        | RuntimeErrorKind::CannotStopContainer => FailureKind::Final,
    };
    Failure { kind, reason: error.to_string() }
}

/// The containers of one task, in the engine's words.
pub(super) fn observed(containers: &[ObservedContainer], task: TaskId) -> Vec<Observed> {
    let key = task_key(task);
    let one = |container: &ObservedContainer| Observed {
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
    containers.iter().filter(|container| container.id.task == key).map(one).collect()
}
