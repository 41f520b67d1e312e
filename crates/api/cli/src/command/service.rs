//! `barque service`.

mod balance;
mod deployment;
mod placing;

use super::network::Interfaces;
use crate::connection::Target;
use crate::error::Error;
use crate::output::{Output, age, facts, table, time};
use crate::wait::{self, Progress};
use barque_proto::control::v1::services_client::ServicesClient;
use barque_proto::control::v1::tags_client::TagsClient;
use barque_proto::control::v1::{
    ChangeTagsRequest, CreateServiceRequest, DeleteServiceRequest, GetServiceRequest, ListServicesRequest,
    ListServicesResponse, RollBackServiceRequest, ServiceView, UpdateServiceRequest,
};
use barque_proto::types::v1::{DeploymentConfiguration, ServiceSettings, Tag};
use clap::{Args, Subcommand};
use deployment::{How, OnFailure};
use placing::Placing;
use tonic::transport::Channel;

/// What to do with services.
#[derive(Debug, Subcommand)]
pub enum Service {
    /// List services
    Ls(Scope),
    /// Show one service with its events
    Show(One),
    /// Create a service
    Create {
        #[command(flatten)]
        one: One,
        /// family or family:revision
        #[arg(long, required_unless_present = "external")]
        taskdef: Option<String>,
        /// Leave the deployments to another program, or to `barque taskset`
        #[arg(long, conflicts_with_all = ["taskdef", "daemon"])]
        external: bool,
        /// How many tasks [default: 1]
        #[arg(long, conflicts_with = "daemon")]
        count: Option<u32>,
        /// One task on each instance, also on those that come later
        #[arg(long)]
        daemon: bool,
        #[command(flatten)]
        placing: Placing,
        #[command(flatten)]
        interfaces: Interfaces,
        /// On machines that Barque provides for them: launch type FARGATE
        #[arg(long, conflicts_with_all = ["daemon", "distinct", "member_of", "strategy"])]
        fargate: bool,
        #[command(flatten)]
        rollout: Rollout,
    },
    /// Change a service: its count, its definition, or both
    Update {
        #[command(flatten)]
        one: One,
        /// family or family:revision
        #[arg(long)]
        taskdef: Option<String>,
        /// How many tasks
        #[arg(long)]
        count: Option<u32>,
        /// Replace all tasks even if nothing changes
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        placing: Placing,
        /// Forget the constraints and strategies that it had, but for those given here
        #[arg(long)]
        place_anew: bool,
        #[command(flatten)]
        interfaces: Interfaces,
        #[command(flatten)]
        rollout: Rollout,
    },
    /// Show the moves that would spread a service evenly over zones and instances; nothing changes
    Balance(One),
    /// List what became of the deployments of a service
    Deployments(One),
    /// Let a deployment go on that paused at a lifecycle hook, or take it back
    Continue {
        #[command(flatten)]
        one: One,
        /// Take it back
        #[arg(long)]
        rollback: bool,
    },
    /// Take a service back to a former revision
    Rollback {
        #[command(flatten)]
        one: One,
        /// Revision as `barque service deployments` shows it [default: the last that was completed]
        #[arg(long, value_name = "REVISION")]
        to: Option<String>,
        #[command(flatten)]
        waiting: Waiting,
    },
    /// Delete a service
    Rm {
        #[command(flatten)]
        one: One,
        /// Even if it should have tasks
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        waiting: Waiting,
    },
}

/// Where, and how to print.
#[derive(Debug, Args)]
pub struct Scope {
    /// The cluster
    #[arg(long, default_value = "default")]
    cluster: String,
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    output: Output,
}

/// One service.
#[derive(Debug, Args)]
pub struct One {
    /// Its name
    service: String,
    #[command(flatten)]
    scope: Scope,
}

/// How deployments go, and whether to wait for this one.
#[derive(Debug, Args)]
pub struct Rollout {
    /// Fewest healthy tasks during a deployment, in percent [default: 100, of daemons 0]
    #[arg(long, value_name = "PERCENT")]
    min_healthy: Option<u32>,
    /// Most tasks during a deployment, in percent [default: 200, of daemons 100]
    #[arg(long, value_name = "PERCENT")]
    max: Option<u32>,
    /// What to do when its tasks fail again and again
    #[arg(long, value_enum)]
    on_failure: Option<OnFailure>,
    /// How new tasks take over from old ones [default: rolling]
    #[arg(long, value_enum, value_name = "HOW")]
    rollout: Option<How>,
    /// Percent of the new tasks that must be well for a deployment to count as done, while the rest still comes [default: 100]
    #[arg(long, value_name = "PERCENT")]
    done_at: Option<u32>,
    /// Minutes that the old tasks stay after that
    #[arg(long, value_name = "MINUTES")]
    bake: Option<u32>,
    /// Lifecycle stage to pause at, such as POST_SCALE_UP; may be repeated
    #[arg(long, value_name = "STAGE")]
    pause: Vec<String>,
    /// Alarm that takes a deployment back; may be repeated
    #[arg(long, value_name = "ALARM")]
    alarm: Vec<String>,
    /// Seconds that a task without a health check must have run to count as healthy
    #[arg(long, value_name = "SECONDS")]
    healthy_after: Option<u32>,
    /// Move tasks when they have come to stand unevenly over zones or instances [default: true, where it is possible]
    #[arg(long, value_name = "BOOL")]
    rebalance: Option<bool>,
    /// What becomes of tasks whose agent is silent: keep, replace, replace:SECONDS, fence or fence:SECONDS [default: replace]
    #[arg(long, value_name = "POLICY")]
    on_disconnect: Option<String>,
    #[command(flatten)]
    waiting: Waiting,
}

/// Whether to wait.
#[derive(Debug, Args)]
pub struct Waiting {
    /// Wait until it is done
    #[arg(long)]
    wait: bool,
    /// Seconds to wait at most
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
            rollout: deployment::rollout(self.rollout, (self.bake, self.done_at), &self.pause, &self.alarm),
        };
        (configuration != DeploymentConfiguration::default()).then_some(configuration)
    }

    /// The policy is a tag, so that clients of ECS can set it too.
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
            Self::Create { one, taskdef, external, count, daemon, placing, interfaces, fargate, rollout } => {
                let mut client = ServicesClient::new(one.scope.target.connect().await?);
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
                let view = client.create_service(request).await?.into_inner().service;
                finish(&mut client, &one, view, &rollout.waiting).await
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
                let mut client = ServicesClient::new(one.scope.target.connect().await?);
                let request = RollBackServiceRequest {
                    cluster: one.scope.cluster.clone(),
                    service: one.service.clone(),
                    revision: to.unwrap_or_default(),
                };
                let view = client.roll_back_service(request).await?.into_inner().service;
                finish(&mut client, &one, view, &waiting).await
            }
            Self::Rm { one, force, waiting } => remove(one, force, &waiting).await,
        }
    }
}

async fn remove(one: One, force: bool, waiting: &Waiting) -> Result<(), Error> {
    let mut client = ServicesClient::new(one.scope.target.connect().await?);
    let (cluster, service) = (one.scope.cluster.clone(), one.service.clone());
    let view =
        client.delete_service(DeleteServiceRequest { cluster, service, force }).await?.into_inner().service;
    finish(&mut client, &one, view, waiting).await
}

async fn update(one: One, request: UpdateServiceRequest, rollout: &Rollout) -> Result<(), Error> {
    let channel = one.scope.target.connect().await?;
    let mut client = ServicesClient::new(channel.clone());
    let view = client.update_service(request).await?.into_inner().service;
    if rollout.on_disconnect.is_some() {
        let arn = view.as_ref().map(|view| view.arn.clone()).unwrap_or_default();
        let change = ChangeTagsRequest { arn, set: rollout.tags(), removed: Vec::new() };
        TagsClient::new(channel).change_tags(change).await?;
    }
    finish(&mut client, &one, view, &rollout.waiting).await
}

async fn show_one(One { service, scope }: One) -> Result<(), Error> {
    let mut client = ServicesClient::new(scope.target.connect().await?);
    let request = GetServiceRequest { cluster: scope.cluster.clone(), service, stale: false };
    let found = client.get_service(request).await?.into_inner();
    scope.output.print(&found, |found| found.service.as_ref().map(show).unwrap_or_default())
}

async fn list(scope: Scope) -> Result<(), Error> {
    let mut client = ServicesClient::new(scope.target.connect().await?);
    let mut all = ListServicesResponse::default();
    loop {
        let request = ListServicesRequest {
            cluster: scope.cluster.clone(),
            page_token: all.next_page_token.clone(),
            ..ListServicesRequest::default()
        };
        let page = client.list_services(request).await?.into_inner();
        all.services.extend(page.services);
        all.next_page_token = page.next_page_token;
        if all.next_page_token.is_empty() {
            return scope.output.print(&all, |all| people(&all.services));
        }
    }
}

/// Prints the service; with `--wait` after it has become steady, or is gone.
async fn finish(
    client: &mut ServicesClient<Channel>,
    one: &One,
    view: Option<ServiceView>,
    waiting: &Waiting,
) -> Result<(), Error> {
    let mut last = barque_proto::control::v1::GetServiceResponse { service: view };
    if waiting.wait {
        let request = GetServiceRequest {
            cluster: one.scope.cluster.clone(),
            service: one.service.clone(),
            stale: false,
        };
        last = wait::until(waiting.timeout, one.scope.output.is_json(), async || {
            let found = client.get_service(request.clone()).await?.into_inner();
            let progress = found.service.as_ref().and_then(not_steady);
            Ok(progress.map_or_else(|| Progress::Reached(found.clone()), Progress::NotYet))
        })
        .await?;
    }
    one.scope.output.print(&last, |last| people(last.service.as_slice()))
}

/// What is missing to a steady service, or to a deleted one.
fn not_steady(view: &ServiceView) -> Option<String> {
    let service = view.service.clone().unwrap_or_default();
    if service.status == "INACTIVE" {
        return None;
    }
    // Another program may keep several task sets for as long as it likes.
    let is_steered = service.controller == "EXTERNAL";
    let steady = service.status == "ACTIVE"
        && (is_steered || service.deployments.len() == 1)
        && view.running_count == service.desired_count;
    let last_word = service.events.first().map(|event| event.message.clone()).unwrap_or_default();
    (!steady).then(|| {
        format!(
            "{} of {} running, {} pending, {} deployments. {last_word}",
            view.running_count,
            service.desired_count,
            view.pending_count,
            service.deployments.len()
        )
    })
}

/// A service that another program deploys may have none yet.
fn definition(family: &str, revision: u32) -> String {
    if family.is_empty() { "-".into() } else { format!("{family}:{revision}") }
}

fn people(services: &[ServiceView]) -> String {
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

fn show(view: &ServiceView) -> String {
    let service = view.service.clone().unwrap_or_default();
    let configuration = service.deployment_configuration.unwrap_or_default();
    let head = facts(&[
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
