//! `barque service`.

mod balance;
mod copy;
mod create;
mod deployment;
mod placement;
mod scaling;
mod show;
mod update;
mod waiting;

use crate::connection::Target;
use crate::error::Error;
use crate::invoke::Invoker;
use crate::output::Output;
use barque_client::Channel;
use barque_elb_client::unpublish;
use barque_proto::control::v1::service_service_client::ServiceServiceClient;
use barque_proto::control::v1::{DeleteServiceRequest, RollBackServiceRequest, ServiceView};
use barque_proto::types::v1::{DeploymentConfiguration, ServiceSettings, Tag};
use clap::{Args, Subcommand};
use deployment::{OnFailure, Strategy};

/// Manage services.
#[derive(Debug, Subcommand)]
pub enum Service {
    /// List services
    Ls(CommonArgs),
    /// Show a service with its failed tasks, URL, scaling and events
    Show(ServiceArgs),
    /// Create a service from an image or a task definition
    Create(Box<create::Create>),
    /// Deploy another image, other variables or another task definition, or change a service's count or settings
    Update(Box<update::Update>),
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
        #[arg(long, short = 'f')]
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
pub(super) struct Rollout {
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
    /// Makes deployments stop the old task first, so that two tasks never write to its volume.
    fn stop_first(&mut self) {
        self.min_healthy.get_or_insert(0);
        self.max.get_or_insert(100);
    }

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
            Self::Ls(scope) => show::list(scope).await,
            Self::Show(one) => show::one(one).await,
            Self::Create(create) => create.run().await,
            Self::Update(update) => update.run().await,
            Self::Balance(one) => balance::show(one).await,
            Self::Deployments(one) => deployment::list(one).await,
            Self::Continue { one, rollback } => deployment::resume(one, rollback).await,
            Self::Rollback { one, to, waiting } => {
                let channel = one.scope.target.connect().await?;
                let mut client = ServiceServiceClient::new(channel.clone());
                let request = RollBackServiceRequest {
                    cluster: one.scope.cluster.clone(),
                    service: one.service.clone(),
                    revision: to.unwrap_or_default(),
                    ..Default::default()
                };
                let view = client.roll_back_service(request).await?.into_inner().service;
                finish(&channel, &one, view, &waiting).await
            }
            Self::Rm { one, force, waiting } => remove(one, force, &waiting).await,
        }
    }
}

async fn remove(one: ServiceArgs, force: bool, waiting: &WaitArgs) -> Result<(), Error> {
    let channel = one.scope.target.connect().await?;
    let mut client = ServiceServiceClient::new(channel.clone());
    let invoker = Invoker::new(channel.clone());
    let cluster = one.scope.cluster.clone();
    let service = one.service.clone();
    let view = client
        .delete_service(DeleteServiceRequest { cluster, service, force, ..Default::default() })
        .await?
        .into_inner()
        .service;
    let deleted = view.as_ref().and_then(|view| view.service.clone()).unwrap_or_default();

    let mut is_published = unpublish::is_published(&invoker, &one.scope.cluster, &deleted).await?;
    if is_published
        && let Some(other) = unpublish::other_user(&invoker, &one.scope.cluster, &one.service).await?
    {
        let balancer = barque_elb_client::publish::name(&one.scope.cluster, &one.service);
        eprintln!(
            "barque: the load balancer stays, because the service {other} uses it; `barque lb rm {balancer}` deletes it"
        );
        is_published = false;
    }

    // The load balancer must outlast the requests that the tasks are finishing.
    finish(&channel, &one, view, &WaitArgs { wait: waiting.wait || is_published, ..*waiting }).await?;
    if is_published {
        unpublish::delete(&invoker, &one.scope.cluster, &one.service).await?;
    }
    Ok(())
}

/// Prints the service. With `--wait`, first waits until its deployment or deletion is complete.
async fn finish(
    channel: &Channel,
    one: &ServiceArgs,
    view: Option<ServiceView>,
    waiting: &WaitArgs,
) -> Result<(), Error> {
    let mut last = barque_proto::control::v1::GetServiceResponse { service: view };
    if waiting.wait {
        last.service = Some(
            waiting::until_complete(channel, one, &last.service.unwrap_or_default(), waiting.timeout).await?,
        );
    }
    one.scope.output.print(&last, |last| show::render_table(last.service.as_slice(), None))
}
