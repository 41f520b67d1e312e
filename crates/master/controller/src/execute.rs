//! Executes a plan by proposing its commands in order.

use crate::driver::Job;
use crate::traffic::Traffic;
use barque_buggify::buggify;
use barque_reconcile::{Plan, report_failure};
use barque_replica::{LeaderToken, ProposeError, Replica};
use barque_state::{Command, Output, RequestId};
use barque_telemetry::metrics::Scheduler;
use std::time::Duration;

/// The principal of the controller's proposals.
pub(crate) const PRINCIPAL: &str = "barque:controller";
/// Timeout of one proposal attempt. It is longer than an election.
pub(crate) const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Consecutive plan failures after which the cause is reported in the service's events. Isolated failures are
/// races with other changes.
const REPORTED_FAILURES: u32 = 5;

/// The reason a plan was not fully executed.
#[derive(Debug)]
enum PlanFailure {
    /// This master is no longer the leader.
    Abandoned,
    /// The next plan may succeed.
    Transient(String),
    /// The next plan would fail in the same way.
    Permanent(String),
}

/// Proposes a plan's commands in order and returns whether all were accepted. Stops at the first rejection,
/// because later commands depend on earlier ones. `failures` is the number of consecutive failed plans for
/// this job.
///
/// Commands are appended only under the leadership in which the plan was made. The next leader plans again,
/// and two plans for the same state could together stop more tasks than either one would.
///
/// Traffic is shifted last, once its targets exist.
pub(crate) async fn execute_plan(
    replica: &Replica,
    traffic: &dyn Traffic,
    job: &Job,
    plan: Plan,
    failures: u32,
) -> bool {
    let Some(token) = replica.consensus().leader_token() else { return false };
    let cause = match propose_all(replica, traffic, job, &token, plan).await {
        Ok(()) => return true,
        Err(PlanFailure::Permanent(cause)) => cause,
        Err(PlanFailure::Transient(cause)) if failures + 1 >= REPORTED_FAILURES => cause,
        Err(PlanFailure::Transient(_) | PlanFailure::Abandoned) => return false,
    };
    if let Job::Service(key) = job
        && let Some(command) = replica.with_state(|state| report_failure(state, key, &cause, replica.now()))
    {
        // If this fails too, the next plan failure retries it.
        let _ = propose(replica, job, &token, command).await;
    }
    false
}

async fn propose_all(
    replica: &Replica,
    traffic: &dyn Traffic,
    job: &Job,
    token: &LeaderToken,
    plan: Plan,
) -> Result<(), PlanFailure> {
    for command in plan.commands {
        if buggify!(AbandonsPlan) {
            return Err(PlanFailure::Abandoned);
        }
        propose(replica, job, token, command).await?;
    }
    let Some(shift) = plan.traffic else { return Ok(()) };
    if let Err(error) = traffic.direct(&shift).await {
        tracing::warn!(?job, %error, "failed to direct traffic; retrying");
        return Err(PlanFailure::Transient(format!("failed to direct traffic: {error}")));
    }
    propose(replica, job, token, shift.completion_command()).await
}

async fn propose(
    replica: &Replica,
    job: &Job,
    token: &LeaderToken,
    command: Command,
) -> Result<(), PlanFailure> {
    let request = RequestId(rand::random());
    loop {
        let error =
            match replica.propose_under(token, request, PRINCIPAL, command.clone(), PROPOSE_TIMEOUT).await {
                Ok(applied) => return check_outcome(job, applied.outcome),
                Err(error) => error,
            };
        let failure = match error {
            // The command may be in the log, and a new plan would not account for it. Retrying with the same
            // request ID applies it once and returns its outcome.
            ProposeError::OutcomeUnknown => {
                tracing::debug!(?job, "the outcome of a command is unknown; retrying");
                continue;
            }
            ProposeError::TooLarge { .. } | ProposeError::FeatureLevel { .. } => {
                PlanFailure::Permanent(error.to_string())
            }
            ProposeError::DiskFull(_) | ProposeError::Overloaded(_) => {
                PlanFailure::Transient(error.to_string())
            }
            ProposeError::NoLeader | ProposeError::Stopped(_) => PlanFailure::Abandoned,
        };
        tracing::warn!(?job, %error, "failed to propose a planned command");
        return Err(failure);
    }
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
