//! Executes a plan by proposing its commands in order.

use crate::reconciler::Leader;
use crate::scheduler::Job;
use crate::traffic::Traffic;
use barque_buggify::buggify;
use barque_reconcile::{Plan, report_failure};
use barque_replica::ProposeError;
use barque_state::{Command, Output};
use barque_telemetry::metrics::Scheduler;

/// The principal of the controller's proposals.
pub(crate) const PRINCIPAL: &str = "barque:controller";

/// Consecutive plan failures after which the cause is reported in the service's events. Isolated failures are
/// races with other changes.
const REPORTED_FAILURES: u32 = 5;

/// The reason a plan was not fully executed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PlanFailure {
    #[error("this master is no longer the leader")]
    Abandoned,
    /// The next plan may succeed.
    #[error("{0}")]
    Transient(String),
    /// The next plan would fail in the same way.
    #[error("{0}")]
    Permanent(String),
}

/// Proposes a plan's commands in order. Stops at the first rejection, because later commands depend on earlier ones.
///
/// Commands are appended only under the leadership in which the plan was made. The next leader plans again,
/// and two plans for the same state could together stop more tasks than either one would.
///
/// Traffic is shifted last, once its targets exist.
pub(crate) async fn execute_plan(
    leader: &Leader,
    traffic: &dyn Traffic,
    job: &Job,
    plan: Plan,
) -> Result<(), PlanFailure> {
    let Err(failure) = propose_all(leader, traffic, job, plan).await else { return Ok(()) };
    let cause = match &failure {
        PlanFailure::Permanent(cause) => cause,
        PlanFailure::Transient(cause) if leader.failures + 1 >= REPORTED_FAILURES => cause,
        PlanFailure::Transient(_) | PlanFailure::Abandoned => return Err(failure),
    };

    if let Job::Service(key) = job
        && let Some(command) =
            leader.replica.with_state(|state| report_failure(state, key, cause, leader.now()))
    {
        // If this fails too, the next plan failure retries it.
        let _ = propose(leader, job, command).await;
    }
    Err(failure)
}

async fn propose_all(
    leader: &Leader,
    traffic: &dyn Traffic,
    job: &Job,
    plan: Plan,
) -> Result<(), PlanFailure> {
    for command in plan.commands {
        if buggify!(AbandonsPlan) {
            return Err(PlanFailure::Abandoned);
        }
        propose(leader, job, command).await?;
    }

    let Some(shift) = plan.traffic else { return Ok(()) };
    if let Err(error) = traffic.direct(&shift).await {
        return Err(PlanFailure::Transient(format!("failed to direct traffic: {error}")));
    }
    propose(leader, job, shift.completion_command()).await
}

async fn propose(leader: &Leader, job: &Job, command: Command) -> Result<(), PlanFailure> {
    let applied = leader.propose(PRINCIPAL, command).await.map_err(|error| match error {
        ProposeError::TooLarge { .. } | ProposeError::FeatureLevel { .. } => {
            PlanFailure::Permanent(error.to_string())
        }
        ProposeError::DiskFull(_) | ProposeError::Overloaded(_) => PlanFailure::Transient(error.to_string()),
        ProposeError::NoLeader | ProposeError::OutcomeUnknown | ProposeError::Stopped(_) => {
            PlanFailure::Abandoned
        }
    })?;

    check_outcome(job, applied.outcome)
}

fn check_outcome(job: &Job, outcome: Result<Output, barque_state::Rejection>) -> Result<(), PlanFailure> {
    match outcome {
        Ok(Output::Tasks { rejected, .. }) => {
            Scheduler::count_conflicts(rejected.len());
            for (task, rejection) in &rejected {
                tracing::debug!(?job, %task, %rejection, "a planned task was rejected");
            }
            rejected
                .first()
                .map_or(Ok(()), |(_, rejection)| Err(PlanFailure::Transient(rejection.to_string())))
        }
        Ok(
            Output::Done
            | Output::Cluster(_)
            | Output::TaskDefinition(_)
            | Output::Instance(_)
            | Output::Service(_),
        ) => Ok(()),
        Err(rejection) => {
            tracing::debug!(?job, %rejection, "a planned command was rejected");
            Err(PlanFailure::Transient(rejection.to_string()))
        }
    }
}
