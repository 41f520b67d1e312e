//! `barque run`.

use super::network::NetworkArgs;
use super::task;
use crate::connection::Target;
use crate::diagnosis::explain;
use crate::error::Error;
use crate::output::Output;
use crate::wait::{self, Progress};
use barque_client::Channel;
use barque_proto::control::v1::task_definition_service_client::TaskDefinitionServiceClient;
use barque_proto::control::v1::task_service_client::TaskServiceClient;
use barque_proto::control::v1::{
    GetTaskDefinitionRequest, RegisterTaskDefinitionRequest, RunTaskRequest, RunTaskResponse,
    StartTaskRequest, StartTaskResponse, TaskView,
};
use barque_proto::types::v1::{ContainerDefinition, PortMapping, TaskDefinitionSpec};
use clap::Args;
use std::process::ExitCode;

/// Options of `barque run`.
#[derive(Debug, Args)]
pub struct Run {
    /// Task definition, as family or family:revision; required unless --image is set
    #[arg(required_unless_present = "image", conflicts_with = "image")]
    taskdef: Option<String>,
    /// Run this image, after registering a task definition named after it
    #[arg(long)]
    image: Option<String>,
    /// Memory of the container, in MiB
    #[arg(long, default_value_t = 128, requires = "image", value_name = "MIB")]
    memory: u32,
    /// Ports to publish: CONTAINER for a dynamic host port, or HOST:CONTAINER; may be repeated
    #[arg(long = "port", short = 'p', requires = "image", value_name = "PORT")]
    ports: Vec<String>,
    /// Network mode: bridge, host, none or awsvpc
    #[arg(long, default_value = "bridge", requires = "image", value_name = "MODE")]
    network: String,
    #[command(flatten)]
    interfaces: NetworkArgs,
    /// Use launch type FARGATE and network mode awsvpc, on an instance that Barque provisions
    #[arg(long)]
    fargate: bool,
    /// Keep the log only on the instance, instead of also storing it in the log group /ecs/FAMILY
    #[arg(long, requires = "image")]
    local_logs: bool,
    /// Number of tasks
    #[arg(long, default_value_t = 1)]
    count: u32,
    /// Run on this instance, by ID or host name; may be repeated to run one task on each
    #[arg(long, value_name = "INSTANCE", conflicts_with_all = ["count", "fargate"])]
    on: Vec<String>,
    /// Wait until the tasks are running, and pass their health checks
    #[arg(long)]
    wait: bool,
    /// Maximum seconds to wait
    #[arg(long, default_value_t = 120, value_name = "SECONDS")]
    timeout: u64,
    /// Cluster name
    #[arg(long, default_value = "default")]
    cluster: String,
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    output: Output,
    /// Override the image's command
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<String>,
}

impl Run {
    pub(super) async fn run(self) -> Result<ExitCode, Error> {
        let channel = self.target.connect().await?;
        let task_definition = match (&self.taskdef, &self.image) {
            (Some(_), _) if !self.command.is_empty() => {
                return Err(Error::Input(
                    "a command requires --image; a task definition specifies its own command".into(),
                ));
            }
            (Some(named), _) => named.clone(),
            (None, Some(image)) => self.register(channel.clone(), image).await?,
            (None, None) => return Err(Error::Input("specify a task definition or --image".into())),
        };
        let has_check =
            self.wait && self.image.is_none() && has_health_check(&channel, task_definition.clone()).await?;

        let mut client = TaskServiceClient::new(channel.clone());
        let mut response = self.start(&mut client, task_definition).await?;
        if self.wait && response.failures.is_empty() {
            let outcome = self.until_ready(&mut client, &mut response.tasks, has_check).await;
            explain(outcome, &channel, async { Ok(response.tasks.clone()) }).await?;
        }
        self.output.print(&response, |response| task::render_table(&response.tasks))?;
        for failure in &response.failures {
            eprintln!("barque: not placed: {} {} {}", failure.reason, failure.detail, failure.arn);
        }
        Ok(if response.failures.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }

    async fn start(
        &self,
        client: &mut TaskServiceClient<Channel>,
        task_definition: String,
    ) -> Result<RunTaskResponse, Error> {
        if !self.on.is_empty() {
            let request = StartTaskRequest {
                cluster: self.cluster.clone(),
                task_definition,
                instances: self.on.clone(),
                network_configuration: self.interfaces.configuration(),
                ..StartTaskRequest::default()
            };
            let StartTaskResponse { tasks, failures } = client.start_task(request).await?.into_inner();
            return Ok(RunTaskResponse { tasks, failures });
        }
        let request = RunTaskRequest {
            cluster: self.cluster.clone(),
            task_definition,
            count: self.count,
            network_configuration: self.interfaces.configuration(),
            launch_type: if self.fargate { "FARGATE".into() } else { String::new() },
            ..RunTaskRequest::default()
        };
        Ok(client.run_task(request).await?.into_inner())
    }

    async fn register(&self, channel: Channel, image: &str) -> Result<String, Error> {
        let family = family_of(image);
        // On Fargate, the `awslogs` driver requires an execution role.
        let log_configuration = if self.local_logs || self.fargate {
            None
        } else {
            Some(crate::log_configuration(channel.clone(), &family).await)
        };
        let container = ContainerDefinition {
            log_configuration,
            name: "main".into(),
            image: image.into(),
            memory_mib: Some(self.memory),
            essential: Some(true),
            command: self.command.clone(),
            port_mappings: self.ports.iter().map(|text| port(text)).collect::<Result<_, _>>()?,
            ..ContainerDefinition::default()
        };
        let mut spec = TaskDefinitionSpec {
            family,
            network_mode: self.network.clone(),
            containers: vec![container],
            ..TaskDefinitionSpec::default()
        };
        if self.fargate {
            let (cpu_units, memory_mib) = fargate_size(self.memory);
            spec.network_mode = "awsvpc".into();
            (spec.cpu_units, spec.memory_mib) = (Some(cpu_units), Some(memory_mib));
        }
        let request = RegisterTaskDefinitionRequest { spec: Some(spec), ..Default::default() };
        let registered =
            TaskDefinitionServiceClient::new(channel).register_task_definition(request).await?.into_inner();
        Ok(registered.arn)
    }

    /// Refreshes `views` until all tasks are running and, if they have a health check, healthy.
    async fn until_ready(
        &self,
        client: &mut TaskServiceClient<Channel>,
        views: &mut [TaskView],
        has_check: bool,
    ) -> Result<(), Error> {
        wait::until(self.timeout, self.output.is_json(), async || {
            let mut ready_count = 0;

            for view in views.iter_mut() {
                *view =
                    task::get(client, &self.cluster, &task::id(Some(view))).await?.task.unwrap_or_default();
                let Some(found) = &view.task else { continue };

                let failed = |cause| {
                    Err(Error::NotReached(format!("a task {cause}:\n{}", task::render_details(view))))
                };
                match (found.last_status.as_str(), found.health.as_str()) {
                    ("STOPPED", _) => return failed("has stopped"),
                    (_, "UNHEALTHY") => return failed("is unhealthy"),
                    ("RUNNING", health) if health == "HEALTHY" || !has_check => ready_count += 1,
                    _ => {}
                }
            }

            if ready_count == views.len() {
                return Ok(Progress::Reached(()));
            }
            let goal = if has_check { "healthy" } else { "running" };
            Ok(Progress::NotYet(format!("{ready_count} of {} tasks are {goal}", views.len())))
        })
        .await
    }
}

/// Returns whether an essential container has a health check. Only those decide a task's health.
async fn has_health_check(channel: &Channel, task_definition: String) -> Result<bool, Error> {
    let request = GetTaskDefinitionRequest { task_definition, stale: false };
    let response =
        TaskDefinitionServiceClient::new(channel.clone()).get_task_definition(request).await?.into_inner();

    let spec = response.task_definition.and_then(|definition| definition.spec).unwrap_or_default();
    Ok(spec.containers.iter().any(|container| container.essential() && container.health_check.is_some()))
}

/// Derives a family name from an image: `ghcr.io/team/web:1.2` becomes `web`.
fn family_of(image: &str) -> String {
    let last = image.rsplit('/').next().unwrap_or(image);
    let name = last.split([':', '@']).next().unwrap_or(last);
    name.chars().map(|c| if c.is_ascii_alphanumeric() || c == '-' || c == '_' { c } else { '-' }).collect()
}

/// Returns the smallest Fargate size with at least this much memory.
fn fargate_size(memory_mib: u32) -> (u32, u32) {
    let sizes = [(256, 512), (256, 1024), (256, 2048), (512, 4096), (1024, 8192), (2048, 16384)];
    sizes.into_iter().find(|(_, max_memory)| memory_mib <= *max_memory).unwrap_or((4096, 30720))
}

fn port(text: &str) -> Result<PortMapping, Error> {
    let invalid = || Error::Input(format!("'{text}' is not a valid port; use a form such as 80 or 8080:80"));
    let (host, container) = text.split_once(':').unwrap_or(("0", text));
    let number = |text: &str| text.parse::<u16>().map(u32::from).map_err(|_| invalid());
    Ok(PortMapping {
        host_port: number(host)?,
        container_port: number(container)?,
        protocol: "tcp".into(),
        ..PortMapping::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn derives_family_from_image() {
        assert_eq!(family_of("registry.example:5000/team/web.app:1.2"), "web-app");
        assert_eq!(family_of("busybox@sha256:abc"), "busybox");
    }

    #[test]
    fn ports_are_dynamic_or_static() {
        assert_eq!(port("80").unwrap().host_port, 0);
        assert_eq!(port("8080:80").unwrap().host_port, 8080);
        assert!(port("web").is_err());
    }
}
