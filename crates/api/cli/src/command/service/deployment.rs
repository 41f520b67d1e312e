//! `barque service deployments` and `barque service continue`, and the deployment options.

use crate::error::Error;
use crate::output::{age, table};
use barque_proto::control::v1::service_service_client::ServiceServiceClient;
use barque_proto::control::v1::{
    ContinueServiceDeploymentRequest, ListServiceDeploymentsRequest, ListServiceDeploymentsResponse,
};
use barque_proto::types::v1::{
    AlarmGuard, CircuitBreaker, DeploymentConfiguration, EarlySuccess, LifecycleHook, LifecycleHooks, Rollout,
};
use clap::ValueEnum;

use super::ServiceArgs;

/// The action when a deployment's tasks fail repeatedly.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum OnFailure {
    /// Keep retrying with increasing backoff.
    Retry,
    /// Fail the deployment.
    Stop,
    /// Fail the deployment and roll back to the last completed one.
    Rollback,
}

impl OnFailure {
    pub(super) fn circuit_breaker(self) -> CircuitBreaker {
        CircuitBreaker {
            enable: self != Self::Retry,
            rollback: self == Self::Rollback,
            ..CircuitBreaker::default()
        }
    }
}

/// The deployment strategy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Strategy {
    /// Replace tasks gradually.
    Rolling,
    /// Switch all at once, when all new tasks are healthy.
    BlueGreen,
    /// Like blue-green, but shift traffic in steps of 10%.
    Linear,
    /// Like blue-green, but shift 5% of the traffic first.
    Canary,
}

/// Builds the rollout configuration, or returns `None` if no option was given.
pub(super) fn rollout(
    strategy: Option<Strategy>,
    (bake_min, early_success_percent): (Option<u32>, Option<u32>),
    pauses: &[String],
    alarms: &[String],
) -> Option<Rollout> {
    let api_value = |strategy| match strategy {
        Strategy::Rolling => "ROLLING".to_owned(),
        Strategy::BlueGreen => "BLUE_GREEN".to_owned(),
        Strategy::Linear => "LINEAR".to_owned(),
        Strategy::Canary => "CANARY".to_owned(),
    };
    // One day, which is ECS's default.
    let hook = LifecycleHook {
        stages: pauses.to_vec(),
        timeout_min: 1440,
        timeout_action: "ROLLBACK".into(),
        function: None,
    };
    let rollout = Rollout {
        strategy: strategy.map(api_value),
        bake_min,
        hooks: (!pauses.is_empty()).then(|| LifecycleHooks { items: vec![hook] }),
        alarms: (!alarms.is_empty()).then(|| AlarmGuard {
            enable: true,
            rollback: true,
            names: alarms.to_vec(),
        }),
        early_success: early_success_percent.map(|healthy_percent| EarlySuccess {
            enable: true,
            healthy_percent,
            cleanup: "DEFERRED".into(),
        }),
        ..Rollout::default()
    };
    (rollout != Rollout::default()).then_some(rollout)
}

/// Removes the steps of other strategies, which a shown configuration has and a request must not have.
pub(super) fn as_request(mut shown: DeploymentConfiguration) -> DeploymentConfiguration {
    if let Some(Rollout { strategy, linear, canary, .. }) = &mut shown.rollout {
        linear.take_if(|_| strategy.as_deref() != Some("LINEAR"));
        canary.take_if(|_| strategy.as_deref() != Some("CANARY"));
    }
    shown
}

/// Continues or rolls back the latest deployment, if it is paused.
pub(super) async fn resume(ServiceArgs { service, scope }: ServiceArgs, rollback: bool) -> Result<(), Error> {
    let mut client = ServiceServiceClient::new(scope.target.connect().await?);
    let request = ListServiceDeploymentsRequest {
        cluster: scope.cluster.clone(),
        service: service.clone(),
        page_size: 1,
        ..Default::default()
    };
    let listed = client.list_service_deployments(request).await?.into_inner();
    let latest = listed.deployments.into_iter().next();
    let pauses =
        latest.iter().filter_map(|latest| latest.progress.as_ref()).flat_map(|progress| &progress.pauses);
    let open = pauses.into_iter().find(|pause| pause.status == "AWAITING_ACTION");
    let (Some(latest), Some(open)) = (&latest, open) else {
        return Err(Error::Input(format!("no deployment of service {service} is paused")));
    };
    let request = ContinueServiceDeploymentRequest {
        service_deployment: format!("{}/{service}/{}", scope.cluster, latest.id),
        pause: open.id,
        action: if rollback { "ROLLBACK".into() } else { "CONTINUE".into() },
        ..Default::default()
    };
    let resumed = client.continue_service_deployment(request).await?.into_inner();
    scope.output.print(&resumed, |resumed| resumed.service_deployment.clone())
}

pub(super) async fn list(ServiceArgs { service, scope }: ServiceArgs) -> Result<(), Error> {
    let mut client = ServiceServiceClient::new(scope.target.connect().await?);
    let request = ListServiceDeploymentsRequest {
        cluster: scope.cluster,
        service,
        page_size: 1000,
        ..Default::default()
    };
    let listed = client.list_service_deployments(request).await?.into_inner();
    scope.output.print(&listed, render_table)
}

fn render_table(listed: &ListServiceDeploymentsResponse) -> String {
    let definition = |id: u64| {
        let revision = listed.revisions.iter().find(|revision| revision.id == id);
        revision.map_or_else(|| "-".into(), |revision| format!("{}:{}", revision.family, revision.revision))
    };
    let rows = listed.deployments.iter().map(|deployment| {
        let rollback_definition = deployment.rollback.as_ref().map(|rollback| definition(rollback.revision));
        let is_finished = deployment.finished_at_ms != 0;
        let stage =
            deployment.progress.as_ref().filter(|_| !is_finished).map(|progress| progress.stage.clone());
        vec![
            format!("ecs-svc/{}", deployment.target),
            definition(deployment.target),
            deployment.status.clone(),
            stage.unwrap_or_else(|| "-".into()),
            rollback_definition.unwrap_or_else(|| "-".into()),
            deployment.failed_tasks.to_string(),
            age(deployment.created_at_ms),
            deployment.status_reason.clone(),
        ]
    });
    table(&["revision", "definition", "status", "stage", "back to", "failures", "age", "reason"], rows)
}
