//! `barque service`.

mod balance;
mod deployment;
mod placement;
mod scaling;
mod waiting;

use super::lb::publish::{self, PublishArgs};
use super::lb::unpublish;
use super::network::NetworkArgs;
use crate::connection::Target;
use crate::error::Error;
use crate::invoke::{Invoker, error_code};
use crate::output::{Output, age, key_values, print, table, time};
use barque_client::Channel;
use barque_proto::control::v1::service_service_client::ServiceServiceClient;
use barque_proto::control::v1::tag_service_client::TagServiceClient;
use barque_proto::control::v1::{
    ChangeTagsRequest, CreateServiceRequest, DeleteServiceRequest, GetServiceRequest, ListServicesRequest,
    RollBackServiceRequest, ServiceView, UpdateServiceRequest,
};
use barque_proto::types::v1::{DeploymentConfiguration, ServiceSettings, Tag};
use clap::{Args, Subcommand};
use deployment::{OnFailure, Strategy};
use placement::PlacementArgs;
use tonic::Code;

/// Manage services.
#[derive(Debug, Subcommand)]
pub enum Service {
    /// List services
    Ls(CommonArgs),
    /// Show a service, its scaling and its events
    Show(ServiceArgs),
    /// Create a service
    Create {
        #[command(flatten)]
        one: ServiceArgs,
        /// Task definition, as family or family:revision
        #[arg(long, required_unless_present = "external")]
        taskdef: Option<String>,
        /// Use an external deployment controller, such as `barque taskset`
        #[arg(long, conflicts_with_all = ["taskdef", "daemon"])]
        external: bool,
        /// Number of tasks [default: 1]
        #[arg(long, conflicts_with = "daemon")]
        count: Option<u32>,
        /// Run one task on each instance, including instances that register later
        #[arg(long)]
        daemon: bool,
        #[command(flatten)]
        placing: PlacementArgs,
        #[command(flatten)]
        interfaces: NetworkArgs,
        /// Use launch type FARGATE, on instances that Barque provisions
        #[arg(long, conflicts_with_all = ["daemon", "distinct", "member_of", "strategy"])]
        fargate: bool,
        #[command(flatten)]
        publishing: PublishArgs,
        #[command(flatten)]
        rollout: Rollout,
    },
    /// Update a service's task count, task definition or settings
    Update {
        #[command(flatten)]
        one: ServiceArgs,
        /// Task definition, as family or family:revision
        #[arg(long)]
        taskdef: Option<String>,
        /// Number of tasks
        #[arg(long)]
        count: Option<u32>,
        /// Replace all tasks even if nothing changes
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        placing: PlacementArgs,
        /// Clear the existing constraints and strategies, keeping only those given here
        #[arg(long)]
        place_anew: bool,
        #[command(flatten)]
        interfaces: NetworkArgs,
        #[command(flatten)]
        rollout: Rollout,
    },
    /// Show the moves that would spread a service evenly across zones and instances, without making them
    Balance(ServiceArgs),
    /// List a service's deployments and their outcomes
    Deployments(ServiceArgs),
    /// Continue or roll back a deployment that is paused at a lifecycle hook
    Continue {
        #[command(flatten)]
        one: ServiceArgs,
        /// Roll back instead of continuing
        #[arg(long)]
        rollback: bool,
    },
    /// Roll a service back to an earlier revision
    Rollback {
        #[command(flatten)]
        one: ServiceArgs,
        /// Revision, as listed by `barque service deployments` [default: the last completed one]
        #[arg(long, value_name = "REVISION")]
        to: Option<String>,
        #[command(flatten)]
        waiting: WaitArgs,
    },
    /// Delete a service. If it was published, wait until its tasks have stopped and delete its load balancer
    Rm {
        #[command(flatten)]
        one: ServiceArgs,
        /// Delete even if the desired count is above 0
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        waiting: WaitArgs,
    },
}

/// Cluster, connection and output options.
#[derive(Debug, Args)]
pub struct CommonArgs {
    /// Cluster name
    #[arg(long, default_value = "default")]
    cluster: String,
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    output: Output,
}

/// Arguments that identify one service.
#[derive(Debug, Args)]
pub struct ServiceArgs {
    /// Service name
    service: String,
    #[command(flatten)]
    scope: CommonArgs,
}

/// Deployment options, and whether to wait for the deployment.
#[derive(Debug, Args)]
pub struct Rollout {
    /// Minimum healthy tasks during a deployment, in percent [default: 100, or 0 for daemons]
    #[arg(long, value_name = "PERCENT")]
    min_healthy: Option<u32>,
    /// Maximum tasks during a deployment, in percent [default: 200, or 100 for daemons]
    #[arg(long, value_name = "PERCENT")]
    max: Option<u32>,
    /// Action when the deployment's tasks fail repeatedly
    #[arg(long, value_enum)]
    on_failure: Option<OnFailure>,
    /// Deployment strategy [default: rolling]
    #[arg(long, value_enum, value_name = "STRATEGY")]
    rollout: Option<Strategy>,
    /// Percentage of new tasks that must be healthy for the deployment to complete early [default: 100]
    #[arg(long = "done-at", value_name = "PERCENT")]
    early_success_percent: Option<u32>,
    /// Bake time: minutes to keep the old tasks after the new ones take over
    #[arg(long, value_name = "MINUTES")]
    bake: Option<u32>,
    /// Lifecycle stage to pause at, such as POST_SCALE_UP; may be repeated
    #[arg(long, value_name = "STAGE")]
    pause: Vec<String>,
    /// Alarm that rolls back a deployment; may be repeated
    #[arg(long, value_name = "ALARM")]
    alarm: Vec<String>,
    /// Seconds that a task without a health check must have run to count as healthy
    #[arg(long, value_name = "SECONDS")]
    healthy_after: Option<u32>,
    /// Move tasks when they are unevenly spread across zones or instances [default: true, if the service is
    /// eligible]
    #[arg(long, value_name = "BOOL")]
    rebalance: Option<bool>,
    /// Policy for tasks whose agent is disconnected: keep, replace, replace:SECONDS, fence or fence:SECONDS
    /// [default: replace]
    #[arg(long, value_name = "POLICY")]
    on_disconnect: Option<String>,
    #[command(flatten)]
    waiting: WaitArgs,
}

/// Options for waiting.
#[derive(Debug, Args)]
pub struct WaitArgs {
    /// Wait until the operation completes, and fail if it does not
    #[arg(long)]
    wait: bool,
    /// Maximum seconds to wait
    #[arg(long, default_value_t = 300, value_name = "SECONDS")]
    timeout: u64,
}

impl Rollout {
    fn configuration(&self) -> Option<DeploymentConfiguration> {
        let configuration = DeploymentConfiguration {
            minimum_healthy_percent: self.min_healthy,
            maximum_percent: self.max,
            circuit_breaker: self.on_failure.map(OnFailure::circuit_breaker),
            healthy_after_s: self.healthy_after,
            rollout: deployment::rollout(
                self.rollout,
                (self.bake, self.early_success_percent),
                &self.pause,
                &self.alarm,
            ),
        };
        (configuration != DeploymentConfiguration::default()).then_some(configuration)
    }

    /// The disconnect policy is stored as a tag, so that ECS clients can set it too.
    fn tags(&self) -> Vec<Tag> {
        let policy = self.on_disconnect.iter();
        policy.map(|value| Tag { key: "barque:on-disconnect".into(), value: value.clone() }).collect()
    }

    fn settings(&self) -> Option<ServiceSettings> {
        let availability_zone_rebalancing = Some(self.rebalance?);
        Some(ServiceSettings { availability_zone_rebalancing, ..ServiceSettings::default() })
    }
}

impl Service {
    pub(super) async fn run(self) -> Result<(), Error> {
        match self {
            Self::Ls(scope) => list(scope).await,
            Self::Show(one) => show_one(one).await,
            Self::Create {
                one,
                taskdef,
                external,
                count,
                daemon,
                placing,
                interfaces,
                fargate,
                publishing,
                rollout,
            } => {
                let request = CreateServiceRequest {
                    cluster: one.scope.cluster.clone(),
                    name: one.service.clone(),
                    task_definition: taskdef.unwrap_or_default(),
                    deployment_controller: if external { "EXTERNAL".into() } else { String::new() },
                    desired_count: if daemon { 0 } else { count.unwrap_or(1) },
                    scheduling_strategy: if daemon { "DAEMON".into() } else { String::new() },
                    deployment_configuration: rollout.configuration(),
                    placement_constraints: placing.constraints(),
                    placement_strategy: placing.strategies(),
                    settings: rollout.settings(),
                    tags: rollout.tags(),
                    network_configuration: interfaces.configuration(),
                    launch_type: if fargate { "FARGATE".into() } else { String::new() },
                    ..CreateServiceRequest::default()
                };
                create(&one, request, &publishing, &rollout.waiting).await
            }
            Self::Update { one, taskdef, count, force, placing, place_anew, interfaces, rollout } => {
                let (placement_constraints, placement_strategy) = placing.changes(place_anew);
                let request = UpdateServiceRequest {
                    cluster: one.scope.cluster.clone(),
                    service: one.service.clone(),
                    task_definition: taskdef,
                    desired_count: count,
                    deployment_configuration: rollout.configuration(),
                    force_new_deployment: force,
                    placement_constraints,
                    placement_strategy,
                    settings: rollout.settings(),
                    network_configuration: interfaces.configuration(),
                    ..UpdateServiceRequest::default()
                };
                update(one, request, &rollout).await
            }
            Self::Balance(one) => balance::show(one).await,
            Self::Deployments(one) => deployment::list(one).await,
            Self::Continue { one, rollback } => deployment::resume(one, rollback).await,
            Self::Rollback { one, to, waiting } => {
                let mut client = ServiceServiceClient::new(one.scope.target.connect().await?);
                let request = RollBackServiceRequest {
                    cluster: one.scope.cluster.clone(),
                    service: one.service.clone(),
                    revision: to.unwrap_or_default(),
                    ..Default::default()
                };
                let view = client.roll_back_service(request).await?.into_inner().service;
                finish(&mut client, &one, view, &waiting).await
            }
            Self::Rm { one, force, waiting } => remove(one, force, &waiting).await,
        }
    }
}

async fn create(
    one: &ServiceArgs,
    mut request: CreateServiceRequest,
    publishing: &PublishArgs,
    waiting: &WaitArgs,
) -> Result<(), Error> {
    let channel = one.scope.target.connect().await?;
    let mut client = ServiceServiceClient::new(channel.clone());
    let cluster = &one.scope.cluster;
    let name = &one.service;
    if !publishing.is_set() {
        let view = client.create_service(request).await?.into_inner().service;
        return finish(&mut client, one, view, waiting).await;
    }
    // The cleanup after a failure must not delete the load balancer of an existing service.
    match client
        .get_service(GetServiceRequest { cluster: cluster.clone(), service: name.clone(), stale: false })
        .await
    {
        Ok(found)
            if found
                .get_ref()
                .service
                .iter()
                .flat_map(|it| &it.service)
                .any(|it| it.status != "INACTIVE") =>
        {
            return Err(Error::Input(format!("the service {name} already exists")));
        }
        Err(status) if status.code() != Code::NotFound => return Err(status.into()),
        Ok(_) | Err(_) => {}
    }
    let created = match publishing.attach(channel.clone(), &mut request).await {
        Ok(()) => client.create_service(request).await.map_err(Error::from),
        Err(error) => Err(error),
    };
    // After these errors, the service may have been created.
    let unknown = [Code::DeadlineExceeded, Code::Unavailable, Code::Unknown];
    let is_rejected =
        |error: &Error| !matches!(error, Error::Rpc { status } if unknown.contains(&status.code()));
    if created.as_ref().is_err_and(is_rejected)
        && let Err(error) = unpublish::delete(&Invoker::new(channel.clone()), cluster, name).await
    {
        eprintln!("barque: failed to delete the service's load balancer: {error}");
    }
    finish(&mut client, one, created?.into_inner().service, waiting).await?;
    let is_json = one.scope.output.is_json();
    let (url, problem) =
        publish::url(channel, &publish::name(cluster, name), &publishing.domains, is_json).await?;
    if let Some(message) = problem {
        if waiting.wait {
            return Err(Error::NotReached(message));
        }
        eprintln!("barque: {message}");
    }
    if is_json {
        eprintln!("{url}");
        return Ok(());
    }
    print(&format!("\n{url}"))
}

async fn remove(one: ServiceArgs, force: bool, waiting: &WaitArgs) -> Result<(), Error> {
    let channel = one.scope.target.connect().await?;
    let mut client = ServiceServiceClient::new(channel.clone());
    let invoker = Invoker::new(channel);
    let cluster = one.scope.cluster.clone();
    let service = one.service.clone();
    let view = client
        .delete_service(DeleteServiceRequest { cluster, service, force, ..Default::default() })
        .await?
        .into_inner()
        .service;
    let deleted = view.as_ref().and_then(|view| view.service.clone()).unwrap_or_default();
    let is_published = unpublish::is_published(&invoker, &one.scope.cluster, &deleted).await?;
    // The load balancer must outlast the requests that the tasks are finishing.
    finish(&mut client, &one, view, &WaitArgs { wait: waiting.wait || is_published, ..*waiting }).await?;
    if is_published {
        unpublish::delete(&invoker, &one.scope.cluster, &one.service).await?;
    }
    Ok(())
}

async fn update(one: ServiceArgs, request: UpdateServiceRequest, rollout: &Rollout) -> Result<(), Error> {
    let channel = one.scope.target.connect().await?;
    let mut client = ServiceServiceClient::new(channel.clone());
    let view = client.update_service(request).await?.into_inner().service;
    if rollout.on_disconnect.is_some() {
        let arn = view.as_ref().map(|view| view.arn.clone()).unwrap_or_default();
        let change =
            ChangeTagsRequest { arn, set: rollout.tags(), removed: Vec::new(), ..Default::default() };
        TagServiceClient::new(channel).change_tags(change).await?;
    }
    finish(&mut client, &one, view, &rollout.waiting).await
}

async fn show_one(ServiceArgs { service, scope }: ServiceArgs) -> Result<(), Error> {
    let channel = scope.target.connect().await?;
    let request = GetServiceRequest { cluster: scope.cluster.clone(), service, stale: false };
    let found = ServiceServiceClient::new(channel.clone()).get_service(request).await?.into_inner();
    let scaling = match found.service.as_ref().filter(|_| !scope.output.is_json()) {
        None => None,
        Some(view) => match scaling::describe(&Invoker::new(channel), &view.arn).await {
            // The service is still of use to a caller who may not read its scaling.
            Err(error) if error_code(&error) == Some("AccessDeniedException") => None,
            result => result?,
        },
    };
    scope.output.print(&found, |found| {
        let details = found.service.as_ref().map(render_details).unwrap_or_default();
        scaling.as_ref().map_or(details.clone(), |scaling| format!("{}\n\n{scaling}", details.trim_end()))
    })
}

async fn list(scope: CommonArgs) -> Result<(), Error> {
    let request = ListServicesRequest { cluster: scope.cluster.clone(), ..Default::default() };
    let all = scope.target.connect().await?.list(request).await?;
    scope.output.print(&all, |all| render_table(&all.services))
}

/// Prints the service. With `--wait`, first waits until its deployment or deletion is complete.
async fn finish(
    client: &mut ServiceServiceClient<Channel>,
    one: &ServiceArgs,
    view: Option<ServiceView>,
    waiting: &WaitArgs,
) -> Result<(), Error> {
    let mut last = barque_proto::control::v1::GetServiceResponse { service: view };
    if waiting.wait {
        last.service = Some(
            waiting::until_complete(client, one, &last.service.unwrap_or_default(), waiting.timeout).await?,
        );
    }
    one.scope.output.print(&last, |last| render_table(last.service.as_slice()))
}

/// Formats a task definition. A service with an external controller may not have one yet.
fn definition(family: &str, revision: u32) -> String {
    if family.is_empty() { "-".into() } else { format!("{family}:{revision}") }
}

fn render_table(services: &[ServiceView]) -> String {
    let rows = services.iter().map(|view| {
        let service = view.service.clone().unwrap_or_default();
        let rollout =
            service.deployments.first().map(|first| first.rollout_state.clone()).unwrap_or_default();
        vec![
            service.name,
            service.status,
            definition(&service.family, service.revision),
            service.desired_count.to_string(),
            view.running_count.to_string(),
            view.pending_count.to_string(),
            if rollout.is_empty() { "-".into() } else { rollout },
            age(service.created_at_ms),
        ]
    });
    table(&["service", "status", "definition", "desired", "running", "pending", "rollout", "age"], rows)
}

fn render_details(view: &ServiceView) -> String {
    let service = view.service.clone().unwrap_or_default();
    let configuration = service.deployment_configuration.unwrap_or_default();
    let head = key_values(&[
        ("service", service.name.clone()),
        ("arn", view.arn.clone()),
        ("status", service.status.clone()),
        ("definition", definition(&service.family, service.revision)),
        (
            "tasks",
            format!(
                "{} desired, {} running, {} pending",
                service.desired_count, view.running_count, view.pending_count
            ),
        ),
        (
            "deployments",
            format!(
                "at least {} % healthy, at most {} %",
                configuration.minimum_healthy_percent(),
                configuration.maximum_percent()
            ),
        ),
        ("created", time(service.created_at_ms)),
    ]);
    let rows = service.deployments.iter().map(|deployment| {
        let counts =
            view.deployments.iter().find(|counts| counts.id == deployment.id).copied().unwrap_or_default();
        vec![
            format!("ecs-svc/{}", deployment.id),
            deployment.status.clone(),
            format!("{}:{}", deployment.family, deployment.revision),
            deployment.desired_count.to_string(),
            counts.running_count.to_string(),
            counts.pending_count.to_string(),
            deployment.rollout_state.clone(),
        ]
    });
    let deployments =
        table(&["deployment", "status", "definition", "desired", "running", "pending", "rollout"], rows);
    let events = service.events.iter().take(20).map(|event| vec![age(event.at_ms), event.message.clone()]);
    format!("{head}\n{deployments}\n\n{}", table(&["age", "event"], events))
}
