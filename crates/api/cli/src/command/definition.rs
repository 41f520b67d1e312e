//! Builds and changes task definitions from Docker's options, for `barque run` and `barque service`.

mod values;

pub(super) use values::variable;

use super::{image, role};
use crate::error::Error;
use barque_client::Channel;
use barque_proto::control::v1::task_definition_service_client::TaskDefinitionServiceClient;
use barque_proto::control::v1::{GetTaskDefinitionRequest, RegisterTaskDefinitionRequest};
use barque_proto::types::v1::{ContainerDefinition, PortMapping, TaskDefinitionSpec};
use clap::Args;
use std::collections::BTreeMap;
use std::path::PathBuf;
use values::Mount;

/// The memory that a container without `--memory` reserves. As in Docker, it has no limit.
const RESERVATION_MIB: u32 = 128;

/// The options that describe a container.
#[derive(Debug, Default, PartialEq, Args)]
pub(super) struct ContainerArgs {
    /// Image; a name without a registry is first looked up in the installation's own
    #[arg(long)]
    pub(super) image: Option<String>,
    /// Set a variable, or pass this process's; may be repeated
    #[arg(long, short = 'e', value_name = "NAME[=VALUE]")]
    env: Vec<String>,
    /// Read variables from a file with one NAME[=VALUE] per line; may be repeated
    #[arg(long, value_name = "FILE")]
    env_file: Vec<PathBuf>,
    /// Mount a persistent volume by its name, or a directory of the instance by its absolute path; may be repeated.
    /// OPTION is ro, or exclusive for a volume that only one task may use at a time
    #[arg(long = "volume", short = 'v', value_name = "SOURCE:PATH[:OPTION]", value_parser = Mount::parse)]
    volumes: Vec<Mount>,
    /// Memory limit, in MiB or with the unit m or g [default: no limit, and 128 MiB are reserved]
    #[arg(long, short = 'm', value_name = "SIZE", value_parser = values::mebibytes)]
    memory: Option<u32>,
    /// Replace the image's entry point with this program
    #[arg(long, value_name = "PROGRAM")]
    entrypoint: Option<String>,
    /// Run as this user
    #[arg(long, short = 'u')]
    user: Option<String>,
    /// Run in this directory
    #[arg(long, short = 'w', value_name = "DIR")]
    workdir: Option<String>,
    /// Execution role, by name or ARN [default: barque-execution for an image in the installation's registry]
    #[arg(long, value_name = "ROLE")]
    execution_role: Option<String>,
    /// Replace the image's command
    #[arg(last = true, value_name = "COMMAND")]
    pub(super) command: Vec<String>,
}

/// The options of a new task definition that do not describe its container.
#[derive(Debug, Args)]
pub(super) struct DefinitionArgs {
    /// Network mode: bridge, host, none or awsvpc
    #[arg(long, default_value = "bridge", requires = "image", value_name = "MODE")]
    network: String,
    /// Keep the log only on the instance, instead of also storing it in the log group /ecs/FAMILY
    #[arg(long, requires = "image")]
    local_logs: bool,
}

impl DefinitionArgs {
    /// Returns a definition with the one container `main`, to which [`ContainerArgs::apply`] adds the image.
    pub(super) async fn spec(
        &self,
        channel: &Channel,
        family: String,
        port_mappings: Vec<PortMapping>,
        is_fargate: bool,
    ) -> TaskDefinitionSpec {
        let mut container = ContainerDefinition {
            name: "main".into(),
            memory_reservation_mib: Some(RESERVATION_MIB),
            essential: Some(true),
            port_mappings,
            ..ContainerDefinition::default()
        };
        // On Fargate, the `awslogs` driver requires an execution role.
        if !self.local_logs && !is_fargate {
            container.log_configuration = Some(crate::log_configuration(channel.clone(), &family).await);
        }

        let mut spec = TaskDefinitionSpec {
            family,
            network_mode: self.network.clone(),
            containers: vec![container],
            ..TaskDefinitionSpec::default()
        };
        if is_fargate {
            spec.network_mode = "awsvpc".into();
            set_fargate_size(&mut spec, RESERVATION_MIB);
        }
        spec
    }
}

impl ContainerArgs {
    pub(super) fn is_set(&self) -> bool {
        *self != Self::default()
    }

    /// Returns whether every given option is one that `RunTask` can override.
    pub(super) fn is_override(&self) -> bool {
        let Self { env, env_file, command, .. } = self;
        *self
            == Self {
                env: env.clone(),
                env_file: env_file.clone(),
                command: command.clone(),
                ..Self::default()
            }
    }

    pub(super) fn has_named_volume(&self) -> bool {
        self.volumes.iter().any(|mount| !mount.is_host_path())
    }

    /// Fails if a service with these options could never reach its desired count.
    pub(super) fn check_count(&self, is_single: bool) -> Result<(), Error> {
        if !is_single && self.volumes.iter().any(|mount| mount.is_exclusive) {
            let message = "only one task can use an exclusive volume; pass --count 1 without --daemon";
            return Err(Error::Input(message.into()));
        }
        Ok(())
    }

    pub(super) fn has_host_path(&self) -> bool {
        self.volumes.iter().any(Mount::is_host_path)
    }

    /// Returns the variables of `--env-file` and `--env`. A later value replaces an earlier one.
    pub(super) fn environment(&self) -> Result<BTreeMap<String, String>, Error> {
        let mut variables = BTreeMap::new();
        for file in &self.env_file {
            variables.extend(values::variables_of_file(&crate::file::text(file)?));
        }

        variables.extend(self.env.iter().map(String::as_str).filter_map(variable));
        Ok(variables)
    }

    /// Applies the given options to the container at `index`.
    pub(super) async fn apply(
        &self,
        channel: &Channel,
        spec: &mut TaskDefinitionSpec,
        index: usize,
    ) -> Result<(), Error> {
        let environment = self.environment()?;
        for mount in &self.volumes {
            mount.add_to(spec, index);
        }

        if let Some(role) = &self.execution_role {
            spec.execution_role_arn.clone_from(role);
        }
        if let Some(name) = &self.image {
            let (image, is_builtin) = image::resolve(channel, name).await?;
            spec.containers[index].image = image;
            if is_builtin && spec.execution_role_arn.is_empty() {
                spec.execution_role_arn = role::default_execution_role(channel).await?;
            }
        }

        let container = &mut spec.containers[index];
        container.environment.extend(environment);
        if let Some(program) = &self.entrypoint {
            container.entry_point = vec![program.clone()];
        }
        if !self.command.is_empty() {
            container.command.clone_from(&self.command);
        }
        if let Some(user) = &self.user {
            container.user.clone_from(user);
        }
        if let Some(directory) = &self.workdir {
            container.working_directory.clone_from(directory);
        }

        if let Some(memory_mib) = self.memory {
            container.memory_mib = Some(memory_mib);
            container.memory_reservation_mib = None;
            if spec.memory_mib.is_some_and(|task_mib| task_mib < memory_mib) && spec.network_mode == "awsvpc"
            {
                set_fargate_size(spec, memory_mib);
            }
        }
        Ok(())
    }
}

/// Raises the task's size to the smallest Fargate size with at least this much memory.
fn set_fargate_size(spec: &mut TaskDefinitionSpec, memory_mib: u32) {
    let sizes = [(256, 512), (256, 1024), (256, 2048), (512, 4096), (1024, 8192), (2048, 16384)];
    let size = sizes.into_iter().find(|(_, max_memory)| memory_mib <= *max_memory);
    let (cpu_units, memory_mib) = size.unwrap_or((4096, 30720));

    spec.cpu_units = spec.cpu_units.max(Some(cpu_units));
    spec.memory_mib = Some(memory_mib);
}

/// Fetches a definition in the form in which it can be registered again.
pub(super) async fn fetch(channel: &Channel, task_definition: String) -> Result<TaskDefinitionSpec, Error> {
    let request = GetTaskDefinitionRequest { task_definition, stale: false };
    let response = TaskDefinitionServiceClient::new(channel.clone()).get_task_definition(request).await?;

    let spec = response.into_inner().task_definition.and_then(|definition| definition.spec);
    Ok(as_request(spec.unwrap_or_default()))
}

/// Converts a stored or decoded definition to a request, in which an omitted network mode is an empty one.
pub(super) fn as_request(mut spec: TaskDefinitionSpec) -> TaskDefinitionSpec {
    if !spec.network_mode_given {
        spec.network_mode.clear();
    }
    spec
}

/// Registers a revision and returns its ARN.
pub(super) async fn register(channel: &Channel, spec: TaskDefinitionSpec) -> Result<String, Error> {
    let request = RegisterTaskDefinitionRequest { spec: Some(spec), ..Default::default() };
    let response =
        TaskDefinitionServiceClient::new(channel.clone()).register_task_definition(request).await?;
    Ok(response.into_inner().arn)
}

/// Returns the index of the container `name`, or else of the first essential container.
pub(super) fn container_index(spec: &TaskDefinitionSpec, name: Option<&str>) -> Result<usize, Error> {
    let is_selected = |container: &ContainerDefinition| {
        name.map_or(container.essential.unwrap_or(true), |name| container.name == name)
    };

    spec.containers.iter().position(is_selected).ok_or_else(|| {
        let family = &spec.family;
        let name = name.unwrap_or("that is essential");
        Error::Input(format!(
            "{family} has no container {name}; `barque taskdef show {family}` lists its containers"
        ))
    })
}
