//! `barque service deployments`, and how a deployment is told to go.

use crate::error::Error;
use crate::output::{age, table};
use barque_proto::control::v1::services_client::ServicesClient;
use barque_proto::control::v1::{
    ContinueServiceDeploymentRequest, ListServiceDeploymentsRequest, ListServiceDeploymentsResponse,
};
use barque_proto::types::v1::{
    AlarmGuard, CircuitBreaker, EarlySuccess, LifecycleHook, LifecycleHooks, Rollout,
};
use clap::ValueEnum;

use super::One;

/// What to do when tasks of a deployment fail again and again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum OnFailure {
    /// Go on trying, less and less often.
    Retry,
    /// Give the deployment up.
    Stop,
    /// Give it up and go back to the last one that was completed.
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

/// How new tasks take over from old ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum How {
    /// One after the other.
    Rolling,
    /// All at once, when all new ones are well.
    BlueGreen,
    /// As blue-green, with traffic in steps of 10 %.
    Linear,
    /// As blue-green, with 5 % of the traffic first.
    Canary,
}

/// What a call says of it; `None` if nothing was said.
pub(super) fn rollout(
    how: Option<How>,
    (bake_min, done_at): (Option<u32>, Option<u32>),
    pauses: &[String],
    alarms: &[String],
) -> Option<Rollout> {
    let word = |how| match how {
        How::Rolling => "ROLLING".to_owned(),
        How::BlueGreen => "BLUE_GREEN".to_owned(),
        How::Linear => "LINEAR".to_owned(),
        How::Canary => "CANARY".to_owned(),
    };
    // A day, as ECS has it where nothing is said.
    let hook =
        LifecycleHook { stages: pauses.to_vec(), timeout_min: 1440, timeout_action: "ROLLBACK".into() };
    let rollout = Rollout {
        strategy: how.map(word),
        bake_min,
        hooks: (!pauses.is_empty()).then(|| LifecycleHooks { items: vec![hook] }),
        alarms: (!alarms.is_empty()).then(|| AlarmGuard {
            enable: true,
            rollback: true,
            names: alarms.to_vec(),
        }),
        early_success: done_at.map(|healthy_percent| EarlySuccess {
            enable: true,
            healthy_percent,
            cleanup: "DEFERRED".into(),
        }),
        ..Rollout::default()
    };
    (rollout != Rollout::default()).then_some(rollout)
}

/// Ends the pause of the latest deployment.
pub(super) async fn resume(One { service, scope }: One, rollback: bool) -> Result<(), Error> {
    let mut client = ServicesClient::new(scope.target.connect().await?);
    let request = ListServiceDeploymentsRequest {
        cluster: scope.cluster.clone(),
        service: service.clone(),
        page_size: 1,
        ..Default::default()
    };
    let listed = client.list_service_deployments(request).await?.into_inner();
    let latest = listed.deployments.into_iter().next();
    let pauses = latest.iter().filter_map(|latest| latest.progress.as_ref()).flat_map(|it| &it.pauses);
    let open = pauses.into_iter().find(|pause| pause.status == "AWAITING_ACTION");
    let (Some(latest), Some(open)) = (&latest, open) else {
        return Err(Error::Input(format!("no deployment of service {service} is paused")));
    };
    let request = ContinueServiceDeploymentRequest {
        service_deployment: format!("{}/{service}/{}", scope.cluster, latest.id),
        pause: open.id,
        action: if rollback { "ROLLBACK".into() } else { "CONTINUE".into() },
    };
    let resumed = client.continue_service_deployment(request).await?.into_inner();
    scope.output.print(&resumed, |resumed| resumed.service_deployment.clone())
}

pub(super) async fn list(One { service, scope }: One) -> Result<(), Error> {
    let mut client = ServicesClient::new(scope.target.connect().await?);
    let request = ListServiceDeploymentsRequest {
        cluster: scope.cluster,
        service,
        page_size: 1000,
        ..Default::default()
    };
    let listed = client.list_service_deployments(request).await?.into_inner();
    scope.output.print(&listed, people)
}

fn people(listed: &ListServiceDeploymentsResponse) -> String {
    let definition = |id: u64| {
        let revision = listed.revisions.iter().find(|revision| revision.id == id);
        revision.map_or_else(|| "-".into(), |revision| format!("{}:{}", revision.family, revision.revision))
    };
    let rows = listed.deployments.iter().map(|deployment| {
        let back = deployment.rollback.as_ref().map(|rollback| definition(rollback.revision));
        let is_over = deployment.finished_at_ms != 0;
        let stage = deployment.progress.as_ref().filter(|_| !is_over).map(|progress| progress.stage.clone());
        vec![
            format!("ecs-svc/{}", deployment.target),
            definition(deployment.target),
            deployment.status.clone(),
            stage.unwrap_or_else(|| "-".into()),
            back.unwrap_or_else(|| "-".into()),
            deployment.failed_tasks.to_string(),
            age(deployment.created_at_ms),
            deployment.status_reason.clone(),
        ]
    });
    table(&["revision", "definition", "status", "stage", "back to", "failures", "age", "reason"], rows)
}
