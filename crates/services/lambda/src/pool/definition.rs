//! The task definitions of functions. The first invocation of a revision registers one, and the next update
//! deletes it.

use super::{Pool, exchange, not_ready, stop, tasks_of};
use crate::code::parse_builtin;
use crate::stored::Function;
use crate::version;
use barque_context::function::caller;
use barque_context::{Consistency, MasterContext, OperationError};
use barque_model::container_definition::{LogConfiguration, LogDriver};
use barque_model::function::{
    CAPABILITY, CONTAINER, IDLE_TIMEOUT_LABEL, NAME_LABEL, REPOSITORY_LABEL, REVISION_LABEL,
    is_function_definition, label,
};
use barque_model::task_definition::{CpuArchitecture, RuntimePlatform, TaskDefinitionSpec};
use barque_model::{ContainerDefinition, Family, PlacementConstraint, TaskDefinition, TaskDefinitionStatus};
use barque_service_kit::code::from_operation;
use barque_service_kit::{Error, View, read};
use barque_state::State;
use std::collections::BTreeMap;
use std::sync::Arc;

const CODE_PATH: &str = "/var/task";

/// The operator has not mapped a runtime to an image.
#[derive(Debug, thiserror::Error)]
#[error(
    "The runtime {0} has no image on this server. An operator must add `\"{0}\" = \"IMAGE\"` to the \
     [functions.runtimes] table of the masters' settings."
)]
struct UnknownRuntime(String);

/// Returns the image in which the zip files of a runtime run.
fn runtime_image(master: &MasterContext, runtime: &str) -> Result<String, UnknownRuntime> {
    master
        .settings()
        .functions
        .runtimes
        .get(runtime)
        .cloned()
        .ok_or_else(|| UnknownRuntime(runtime.to_owned()))
}

pub(super) fn family(name: &str) -> String {
    format!("barque-lambda-{name}")
}

/// Returns the function's definitions that are not being deleted.
fn definitions(state: &State, name: &str) -> Vec<Arc<TaskDefinition>> {
    let Ok(family) = Family::new(&family(name)) else { return Vec::new() };
    let own = state.task_definitions(Some(&family)).filter(|definition| is_function_definition(definition));
    own.filter(|definition| definition.status != TaskDefinitionStatus::DeleteInProgress).cloned().collect()
}

/// Returns an active definition for the function's revision, and registers one if there is none.
pub(super) async fn ensure(
    master: &MasterContext,
    function: &Function,
) -> Result<Arc<TaskDefinition>, Error> {
    let spec = spec(master, function)?;
    let existing = master.replica().with_state(|state| definitions(state, &function.name));
    let is_current = |own: &Arc<TaskDefinition>| {
        own.status == TaskDefinitionStatus::Active && own.spec.containers == spec.containers
    };
    match existing.into_iter().find(is_current) {
        Some(definition) => Ok(definition),
        None => master.ecs().register_task_definition(&caller(), spec).await.map_err(from_operation),
    }
}

fn spec(master: &MasterContext, function: &Function) -> Result<TaskDefinitionSpec, Error> {
    let family = Family::new(&family(&function.name)).map_err(|error| Error::invalid(error.to_string()))?;
    let cpu_architecture = CpuArchitecture::parse(&function.architecture.to_ascii_uppercase());
    Ok(TaskDefinitionSpec {
        task_role_arn: function.role_arn.clone(),
        execution_role_arn: function.role_arn.clone(),
        placement_constraints: vec![PlacementConstraint::MemberOf(format!("attribute:{CAPABILITY} exists"))],
        runtime_platform: cpu_architecture
            .map(|_| RuntimePlatform { cpu_architecture, operating_system_family: None }),
        ..TaskDefinitionSpec::new(family, vec![container(master, function)?])
    })
}

fn container(master: &MasterContext, function: &Function) -> Result<ContainerDefinition, Error> {
    let code = function.code();
    let version = function.version_name();
    let log_group = function.log_group();
    let options = [
        ("awslogs-group", log_group.as_str()),
        ("awslogs-region", &master.scope().region),
        ("awslogs-stream-prefix", &version),
        ("awslogs-create-group", "true"),
        ("mode", "non-blocking"),
    ];
    let mut container = ContainerDefinition {
        name: CONTAINER.to_owned(),
        image: code.resolved_image,
        essential: true,
        memory_mib: Some(function.memory_mib.unsigned_abs()),
        entry_point: function.entry_point.clone(),
        command: function.command.clone(),
        working_directory: function.working_directory.clone(),
        environment: map([
            ("AWS_LAMBDA_FUNCTION_NAME", &function.name),
            ("AWS_LAMBDA_FUNCTION_VERSION", &version),
            ("AWS_LAMBDA_FUNCTION_MEMORY_SIZE", &function.memory_mib.to_string()),
            ("AWS_LAMBDA_INITIALIZATION_TYPE", "on-demand"),
            ("AWS_LAMBDA_LOG_GROUP_NAME", &log_group),
            ("LAMBDA_TASK_ROOT", CODE_PATH),
            ("_HANDLER", &function.handler),
        ]),
        log_configuration: Some(LogConfiguration {
            driver: LogDriver::Awslogs,
            options: map(options),
            secret_options: Vec::new(),
        }),
        ..ContainerDefinition::default()
    };
    let image;
    let mut repository = code.repository.as_str();
    if !function.is_image() {
        image = runtime_image(master, &function.runtime)
            .map_err(|error| not_ready(&format!("of its runtime. {error}")))?;
        repository = parse_builtin(master, &image).map_or("", |(repository, _)| repository);
        (container.image, container.working_directory) = (image.clone(), CODE_PATH.to_owned());
        if function.runtime.starts_with("provided") {
            container.entry_point = vec![format!("{CODE_PATH}/bootstrap")];
        }
        container.command = vec![function.handler.clone()];
    }
    container.docker_labels = map([
        (NAME_LABEL, &function.name),
        (REVISION_LABEL, &function.revision),
        (IDLE_TIMEOUT_LABEL, &master.settings().functions.idle_timeout_s.to_string()),
        (REPOSITORY_LABEL, repository),
    ]);
    Ok(container)
}

/// Collects the pairs that have a value.
fn map<const N: usize>(pairs: [(&str, &str); N]) -> BTreeMap<String, String> {
    let present = pairs.into_iter().filter(|(_, value)| !value.is_empty());
    present.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Removes the definitions and tasks of the revisions that no version of a function has, or all of them if it has been deleted. A
/// task that this misses receives no more invocations, and stops after its idle timeout.
pub(crate) async fn remove_outdated(master: &MasterContext, pool: &Pool, name: &str) {
    if let Err(error) = try_remove_outdated(master, pool, name).await {
        tracing::warn!(function = name, %error, "failed to remove the tasks of a function's earlier revisions");
    }
}

async fn try_remove_outdated(master: &MasterContext, pool: &Pool, name: &str) -> Result<(), OperationError> {
    // The revision is read last, so that nothing newer than it is taken for outdated.
    let (mut definitions, mut tasks) = master
        .replica()
        .with_state(|state| (definitions(state, name), tasks_of(state, name).cloned().collect::<Vec<_>>()));
    let find_current = |view: &View<'_>| {
        let mut current = Vec::new();
        for definition in &definitions {
            let revision = label(definition, REVISION_LABEL).unwrap_or_default();
            current.extend(version::with_revision(view, name, revision)?.map(|_| definition.id.clone()));
        }
        view.get::<Function>(name).map(|function| (function, current))
    };
    let (function, current) = read(master, Consistency::Stale, find_current).await?;

    definitions.retain(|definition| !current.contains(&definition.id));
    tasks.retain(|task| !current.contains(&task.definition) && !task.is_terminating());
    pool.known.lock().retain(|(function, _), _| function != name);
    for task in tasks {
        if function.is_none() {
            stop(master, &task, "The function was deleted").await;
        } else {
            let master = master.clone();
            // An unreachable agent must not delay the update.
            tokio::spawn(async move { exchange::retire(&master, &task).await });
        }
    }
    for definition in definitions {
        let id = definition.id.to_string();
        master.ecs().deregister_task_definition(&caller(), &id).await?;
        master.ecs().delete_task_definitions(&caller(), &[id]).await?;
    }
    Ok(())
}
