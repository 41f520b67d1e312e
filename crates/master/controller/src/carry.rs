//! Carrying out a plan: its commands are proposed one after the other.

use crate::driver::Job;
use crate::traffic::Traffic;
use barque_buggify::buggify;
use barque_reconcile::{Plan, report_failure};
use barque_replica::{LeaderToken, ProposeError, Replica};
use barque_state::{Command, Output, RequestId};
use std::time::Duration;

/// In whose name the controller proposes.
pub(crate) const PRINCIPAL: &str = "barque:controller";
/// How long one attempt to propose may take. Longer than an election.
pub(crate) const DEADLINE: Duration = Duration::from_secs(5);

/// Consecutive failures of a service's plans after which its events report the cause. Single ones are races with other changes.
const REPORTED_FAILURES: u32 = 5;

/// Why a plan was not carried out to its end.
#[derive(Debug)]
enum Setback {
    /// This master stopped leading.
    Abandoned,
    /// The next plan may succeed.
    Transient(String),
    /// The next plan would fail in the same way.
    Permanent(String),
}

/// Proposes the commands of a plan in order; stops at the first that is refused, because later ones speak of earlier ones.
/// Says whether all were accepted. `failures` is how many plans of the job failed in a row before this one.
///
/// All of them go into the log under the leadership in which the plan was made, or not at all: the next leader plans anew, and
/// two plans for one state together could stop more than either would.
///
/// Traffic is directed after that: what it should go to exists then.
pub(crate) async fn carry_out(
    replica: &Replica,
    traffic: &dyn Traffic,
    job: &Job,
    plan: Plan,
    failures: u32,
) -> bool {
    let Some(token) = replica.consensus().leader_token() else { return false };
    let cause = match propose_all(replica, traffic, job, &token, plan).await {
        Ok(()) => return true,
        Err(Setback::Permanent(cause)) => cause,
        Err(Setback::Transient(cause)) if failures + 1 >= REPORTED_FAILURES => cause,
        Err(Setback::Transient(_) | Setback::Abandoned) => return false,
    };
    if let Job::Service(key) = job
        && let Some(command) = replica.with_state(|state| report_failure(state, key, &cause, replica.now()))
    {
        // If this fails too, the next failure of a plan tries again.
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
) -> Result<(), Setback> {
    for command in plan.commands {
        if buggify!(LeavesPlan) {
            return Err(Setback::Abandoned);
        }
        propose(replica, job, token, command).await?;
    }
    let Some(shift) = plan.traffic else { return Ok(()) };
    if let Err(error) = traffic.direct(&shift).await {
        tracing::warn!(?job, %error, "traffic could not be directed; trying again");
        return Err(Setback::Transient(format!("failed to direct traffic: {error}")));
    }
    propose(replica, job, token, shift.done()).await
}

async fn propose(replica: &Replica, job: &Job, token: &LeaderToken, command: Command) -> Result<(), Setback> {
    let request = RequestId(rand::random());
    loop {
        let error = match replica.propose_under(token, request, PRINCIPAL, command.clone(), DEADLINE).await {
            Ok(applied) => return accepted(job, applied.outcome),
            Err(error) => error,
        };
        let setback = match error {
            // It may be in the log, and a new plan made now would not know of it: as the same request it is applied once,
            // and its outcome learned.
            ProposeError::OutcomeUnknown => {
                tracing::debug!(?job, "the outcome of a command is not known yet");
                continue;
            }
            ProposeError::TooLarge { .. } | ProposeError::FeatureLevel { .. } => {
                Setback::Permanent(error.to_string())
            }
            ProposeError::DiskFull(_) | ProposeError::Overloaded(_) => Setback::Transient(error.to_string()),
            ProposeError::NoLeader | ProposeError::Stopped(_) => Setback::Abandoned,
        };
        tracing::warn!(?job, %error, "a command of a plan was not proposed");
        return Err(setback);
    }
}

fn accepted(job: &Job, outcome: Result<Output, barque_state::Rejection>) -> Result<(), Setback> {
    match outcome {
        Ok(Output::Tasks { refused, .. }) => {
            for (task, rejection) in &refused {
                tracing::debug!(?job, %task, %rejection, "a task of a plan was refused");
            }
            refused.first().map_or(Ok(()), |(_, rejection)| Err(Setback::Transient(rejection.to_string())))
        }
        Ok(
            Output::Done
            | Output::Cluster(_)
            | Output::TaskDefinition(_)
            | Output::Instance(_)
            | Output::Service(_),
        ) => Ok(()),
        Err(rejection) => {
            tracing::debug!(?job, %rejection, "a command of a plan was refused");
            Err(Setback::Transient(rejection.to_string()))
        }
    }
}
