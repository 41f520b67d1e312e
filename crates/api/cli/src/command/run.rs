//! `barque run`.

use super::attach::Attached;
use super::definition::{self, ContainerArgs, DefinitionArgs};
use super::network::NetworkArgs;
use super::task;
use crate::connection::Target;
use crate::diagnosis::{explain, with_remedy};
use crate::error::Error;
use crate::output::Output;
use crate::terminal::RawTerminal;
use crate::wait::{self, Progress};
use barque_client::Channel;
use barque_model::container_labels::ATTACH_LABEL;
use barque_proto::control::v1::task_service_client::TaskServiceClient;
use barque_proto::control::v1::{
    RunTaskRequest, RunTaskResponse, StartTaskRequest, StartTaskResponse, TaskView,
};
use barque_proto::types::v1::{ContainerOverride, PortMapping, TaskOverride};
use clap::Args;
use std::process::ExitCode;

/// Options of `barque run`.
#[derive(Debug, Args)]
pub struct Run {
    /// Task definition, as family or family:revision; required unless --image is set
    #[arg(required_unless_present = "image", conflicts_with = "image")]
    taskdef: Option<String>,
    #[command(flatten)]
    container: ContainerArgs,
    /// Ports to publish: CONTAINER for a dynamic host port, or HOST:CONTAINER; may be repeated
    #[arg(long = "port", short = 'p', alias = "publish", requires = "image", value_name = "PORT")]
    ports: Vec<String>,
    /// Print the tasks instead of their output; the default for a task definition, several tasks and -o json
    #[arg(long, short = 'd')]
    detach: bool,
    /// Print the task's output, and exit with its exit code; the default for --image
    #[arg(long, short = 'a', conflicts_with_all = ["detach", "count", "format"])]
    attach: bool,
    /// Send standard input to the container, which ends with this command
    #[arg(long, short = 'i', requires = "image", conflicts_with_all = ["detach", "count", "format"])]
    interactive: bool,
    /// Allocate a terminal
    #[arg(long, short = 't', requires = "image")]
    tty: bool,
    /// Accepted for scripts that were written for Docker; stopped tasks are always removed after a while
    #[arg(long, hide = true)]
    rm: bool,
    #[command(flatten)]
    definition: DefinitionArgs,
    #[command(flatten)]
    interfaces: NetworkArgs,
    /// Use launch type FARGATE and network mode awsvpc, on an instance that Barque provisions
    #[arg(long)]
    fargate: bool,
    /// Number of tasks
    #[arg(long, default_value_t = 1)]
    count: u32,
    /// Run on this instance, by ID or host name; may be repeated to run one task on each
    #[arg(long, value_name = "INSTANCE", conflicts_with_all = ["count", "fargate"])]
    on: Vec<String>,
    /// If detached, wait until the tasks are running and pass their health checks
    #[arg(long)]
    wait: bool,
    /// Maximum seconds for --wait
    #[arg(long, default_value_t = 120, value_name = "SECONDS")]
    timeout: u64,
    /// Cluster name
    #[arg(long, default_value = "default")]
    cluster: String,
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    output: Output,
}

/// What to start, and how to follow it.
#[derive(Default)]
struct Launch {
    task_definition: String,
    overrides: Option<TaskOverride>,
    /// The container whose exit code becomes this process's.
    container_index: usize,
    /// Whether an essential container has a health check. Only those decide a task's health.
    has_health_check: bool,
}

impl Run {
    pub(super) async fn run(self) -> Result<ExitCode, Error> {
        if (self.attach || self.interactive) && self.on.len() > 1 {
            return Err(Error::Input("only one task can be attached; name one instance with --on".into()));
        }
        if self.interactive && self.tty && !RawTerminal::is_available() {
            return Err(Error::Input("-it requires a terminal; omit -t in scripts".into()));
        }

        let channel = self.target.connect().await?;
        let launch = match &self.taskdef {
            Some(name) => self.of_definition(&channel, name).await?,
            None => self.of_image(&channel).await?,
        };

        let mut client = TaskServiceClient::new(channel.clone());
        let mut response = self.start(&mut client, &launch).await?;
        if self.is_attached() && response.failures.is_empty() {
            let task = task::id(response.tasks.first());
            let attached = Attached { channel, target: self.target, cluster: self.cluster, task };
            if self.interactive {
                return attached.interact(self.tty).await;
            }
            return attached.follow(launch.container_index).await;
        }

        if self.wait && response.failures.is_empty() {
            let outcome = self.until_ready(&mut client, &mut response.tasks, launch.has_health_check).await;
            explain(outcome, &channel, async { Ok(response.tasks.clone()) }).await?;
        }
        if !self.is_attached() {
            self.output.print(&response, |response| task::render_table(&response.tasks))?;
        }
        for failure in &response.failures {
            eprintln!(
                "barque: not placed: {} {} {}",
                failure.reason,
                failure.arn,
                with_remedy(&failure.detail)
            );
        }
        Ok(if response.failures.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }

    fn is_attached(&self) -> bool {
        let is_one_task = self.count == 1 && self.on.len() <= 1;
        self.attach || self.taskdef.is_none() && is_one_task && !self.detach && !self.output.is_json()
    }

    async fn of_definition(&self, channel: &Channel, name: &str) -> Result<Launch, Error> {
        let has_tag = name.split_once(':').is_some_and(|(_, revision)| revision.parse::<u32>().is_err());
        if !name.starts_with("arn:") && (has_tag || name.contains('/')) {
            return Err(Error::Input(format!(
                "'{name}' is not a task definition; try `barque run --image {name}`"
            )));
        }
        if !self.container.is_override() {
            let message =
                "a task definition accepts only variables and a command; the other options require --image";
            return Err(Error::Input(message.into()));
        }

        // A plain start needs no permission to read the definition.
        let mut launch = Launch { task_definition: name.to_owned(), ..Launch::default() };
        if !self.wait && !self.attach && !self.container.is_set() {
            return Ok(launch);
        }

        let spec = definition::fetch(channel, name.to_owned()).await?;
        launch.container_index = definition::container_index(&spec, None)?;
        launch.has_health_check =
            spec.containers.iter().any(|it| it.essential() && it.health_check.is_some());

        if self.container.is_set() {
            let container = ContainerOverride {
                name: spec.containers[launch.container_index].name.clone(),
                command: self.container.command.clone(),
                environment: self.container.environment()?,
                ..ContainerOverride::default()
            };
            launch.overrides = Some(TaskOverride { containers: vec![container], ..TaskOverride::default() });
        }
        Ok(launch)
    }

    async fn of_image(&self, channel: &Channel) -> Result<Launch, Error> {
        let family = family_of(self.container.image.as_deref().unwrap_or_default());
        let ports = self.ports.iter().map(|text| port(text)).collect::<Result<_, _>>()?;
        let mut spec = self.definition.spec(channel, family, ports, self.fargate).await;
        self.container.apply(channel, &mut spec, 0).await?;

        let container = &mut spec.containers[0];
        container.pseudo_terminal = self.tty.then_some(true);
        if self.interactive {
            container.interactive = Some(true);
            container.docker_labels.insert(ATTACH_LABEL.into(), "true".into());
        }

        let task_definition = definition::register(channel, spec).await?;
        Ok(Launch { task_definition, ..Launch::default() })
    }

    async fn start(
        &self,
        client: &mut TaskServiceClient<Channel>,
        launch: &Launch,
    ) -> Result<RunTaskResponse, Error> {
        if !self.on.is_empty() {
            let request = StartTaskRequest {
                cluster: self.cluster.clone(),
                task_definition: launch.task_definition.clone(),
                overrides: launch.overrides.clone(),
                instances: self.on.clone(),
                network_configuration: self.interfaces.configuration(),
                ..StartTaskRequest::default()
            };
            let StartTaskResponse { tasks, failures } = client.start_task(request).await?.into_inner();
            return Ok(RunTaskResponse { tasks, failures });
        }
        let request = RunTaskRequest {
            cluster: self.cluster.clone(),
            task_definition: launch.task_definition.clone(),
            overrides: launch.overrides.clone(),
            count: self.count,
            network_configuration: self.interfaces.configuration(),
            launch_type: if self.fargate { "FARGATE".into() } else { String::new() },
            ..RunTaskRequest::default()
        };
        Ok(client.run_task(request).await?.into_inner())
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

/// Derives a family name from an image: `ghcr.io/team/web:1.2` becomes `run-web`. Without the prefix, a one-off command
/// would become the latest revision of the service `web`.
fn family_of(image: &str) -> String {
    let last = image.rsplit('/').next().unwrap_or(image);
    let name = last.split([':', '@']).next().unwrap_or(last);
    let name = name.chars().map(|c| if c.is_ascii_alphanumeric() || c == '-' || c == '_' { c } else { '-' });
    format!("run-{}", String::from_iter(name))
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
        assert_eq!(family_of("registry.example:5000/team/web.app:1.2"), "run-web-app");
        assert_eq!(family_of("busybox@sha256:abc"), "run-busybox");
    }

    #[test]
    fn ports_are_dynamic_or_static() {
        assert_eq!(port("80").unwrap().host_port, 0);
        assert_eq!(port("8080:80").unwrap().host_port, 8080);
        assert!(port("web").is_err());
    }
}
