//! The leader's loop, which runs experiments.
//!
//! Everything that matters is in the experiment's row, so a new leader starts with no state of its own.

mod drain;
mod job;
mod progress;
mod resolve;

use crate::SERVICE;
use crate::definition::Definition;
use crate::experiment::ACTIVE;
use crate::stored::{Experiment, Status};
use crate::tags::Named;
use barque_context::access::Requester;
use barque_context::{Caller, Consistency, MasterContext};
use barque_model::{AlarmState, Timestamp};
use barque_monitoring::Alarm;
use barque_service_kit::code::from_operation;
use barque_service_kit::control::{self, Event, Leader, PassResult, Reconciler, State};
use barque_service_kit::{Code, Error, Key, Resource, Services, View, read, transact};
use job::{Job, Outcome};
use rand::seq::SliceRandom;
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::task::JoinSet;

/// Maximum number of an experiment's jobs in flight.
const JOBS_MAX: usize = 32;
/// The longest pause before a job that has failed temporarily is repeated.
const RETRY_BACKOFF_MAX: Duration = Duration::from_secs(1);
/// Maximum time between two passes of an active experiment.
const PASS_INTERVAL_MS_MAX: u64 = 1000;

/// Calls other services for one experiment.
#[derive(Clone)]
struct Calls {
    master: MasterContext,
    services: Services,
    experiment_id: String,
    role_arn: String,
}

impl Calls {
    /// Assumes the role anew for each call, so that a change of its policies applies at once.
    fn requester(&self) -> Result<Requester, Error> {
        let source_arn = Experiment::arn(self.master.scope(), &self.experiment_id);
        self.master.assume_service_role(SERVICE, &self.role_arn, &source_arn).map_err(from_operation)
    }

    async fn invoke(&self, action: &str, input: Value) -> Result<Value, Error> {
        self.services.invoke(&self.master, &self.requester()?, action, input).await
    }
}

/// Returns whether a call may succeed if it is repeated.
fn is_transient(error: &Error) -> bool {
    [Code::Internal, Code::Throttled, Code::TimedOut, Code::Overloaded].contains(&error.code)
        || ["ServerException", "ThrottlingException"].contains(&error.code.json_name())
}

pub(crate) struct Experiments {
    master: MasterContext,
    services: Services,
    /// Signals that a job has ended.
    job_ended: Arc<Notify>,
}

/// The jobs of one experiment. They run beside its passes, so that an agent that hangs delays no stop condition.
#[derive(Default)]
pub(crate) struct Jobs {
    running: JoinSet<(Job, Outcome)>,
    /// The [`Job::slot`] of each running job.
    slots: BTreeSet<(String, String)>,
}

impl Reconciler for Experiments {
    type Key = Key;
    type Memory = Jobs;

    fn name(&self) -> &'static str {
        "experiments"
    }

    fn all(&self, state: &State) -> Vec<Key> {
        control::indexed_keys::<Experiment>(state, ACTIVE.0, ACTIVE.1)
    }

    fn affected(&self, state: &State, events: &[&Event]) -> Vec<Key> {
        let has_changed = control::changed(events, &[Experiment::KIND, Alarm::KIND]).next().is_some();
        if has_changed { self.all(state) } else { Vec::new() }
    }

    async fn woken(&self) -> Vec<Key> {
        self.job_ended.notified().await;
        self.master.replica().with_state(|state| self.all(state))
    }

    async fn reconcile(&self, _: &Leader, key: &Key, jobs: &mut Jobs) -> PassResult {
        let stored = read(&self.master, Consistency::Stale, |view| view.get::<Experiment>(&key.id)).await?;
        let Some(stored) = stored.filter(|stored| !stored.status().is_final()) else { return Ok(None) };

        let definition = Definition::from_json(&stored.definition_json)?;
        let calls = Calls {
            master: self.master.clone(),
            services: self.services.clone(),
            experiment_id: key.id.clone(),
            role_arn: definition.role_arn.clone(),
        };

        let is_initiating = stored.status() == Status::Initiating;
        let resolution = if is_initiating { Some(resolve::targets(&calls, &definition).await) } else { None };
        let resolution = match resolution {
            Some(Err(error)) if is_transient(&error) => return Err(error.into()),
            resolution => resolution,
        };
        let outcomes = jobs.take_outcomes();

        let caller = Caller { principal: "barque:fis".to_owned() };
        let (experiment, now_ms) = transact(&self.master, &caller, |tx| {
            let now_ms = tx.now().0;
            let mut experiment = Experiment::find(tx, &key.id)?.value;

            check_alarms(tx, &definition, &mut experiment)?;
            resolution.iter().for_each(|resolution| experiment.start(resolution, now_ms));
            outcomes.iter().for_each(|(job, outcome)| experiment.record(job, outcome, now_ms));
            experiment.advance(&definition, now_ms)?;

            tx.put(&experiment)?;
            Ok::<_, Error>((experiment, now_ms))
        })
        .await?;

        // In a fixed order, the jobs for lost agents could occupy every slot for good.
        let mut due = experiment.jobs(&definition, now_ms)?;
        due.shuffle(&mut rand::rng());
        for job in due {
            self.start_job(jobs, &calls, job);
        }

        let deadline_ms = experiment.next_deadline_ms(&definition, now_ms)?.unwrap_or(u64::MAX);
        Ok(Some(Timestamp(deadline_ms.min(now_ms + PASS_INTERVAL_MS_MAX))))
    }
}

impl Experiments {
    pub(crate) fn new(master: MasterContext, services: Services) -> Self {
        Self { master, services, job_ended: Arc::default() }
    }

    fn start_job(&self, jobs: &mut Jobs, calls: &Calls, job: Job) {
        if jobs.running.len() >= JOBS_MAX || !jobs.slots.insert(job.slot()) {
            return;
        }

        let calls = calls.clone();
        let job_ended = Arc::clone(&self.job_ended);
        jobs.running.spawn(async move {
            let outcome = Box::pin(job.run(&calls)).await;
            if let Err(error) = &outcome {
                tracing::info!(experiment = calls.experiment_id, job.action, job.arn, %error, "a fault was not changed");
            }
            if outcome.as_ref().is_err_and(|error| job.is_ending || is_transient(error)) {
                // Jitter separates the drains of several experiments, which conflict if they coincide.
                tokio::time::sleep(RETRY_BACKOFF_MAX.mul_f64(rand::random())).await;
            }

            job_ended.notify_one();
            (job, outcome)
        });
    }
}

impl Jobs {
    /// Removes the jobs that have ended. If their outcomes are not stored, the jobs are repeated.
    fn take_outcomes(&mut self) -> Vec<(Job, Outcome)> {
        let mut outcomes = Vec::new();

        while let Some(joined) = self.running.try_join_next() {
            match joined {
                Ok((job, outcome)) => {
                    self.slots.remove(&job.slot());
                    outcomes.push((job, outcome));
                }
                Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
                // Jobs are cancelled only when the runtime shuts down.
                Err(_) => {}
            }
        }
        outcomes
    }
}

/// Stops an experiment whose alarm is in the state `ALARM`, and fails one that has lost its alarm.
fn check_alarms(view: &View<'_>, definition: &Definition, experiment: &mut Experiment) -> Result<(), Error> {
    for name in definition.alarms(view.scope())? {
        match view.get::<Alarm>(name)?.map(|alarm| alarm.state()) {
            None => experiment.fail(&format!("The alarm {name} of a stop condition does not exist.")),
            Some(AlarmState::Alarm) if experiment.status() == Status::Initiating => {
                experiment
                    .fail(&format!("The alarm {name} of a stop condition is already in the state ALARM."));
            }
            Some(AlarmState::Alarm) => {
                experiment.stop(&format!("Experiment halted by stop condition: alarm {name}."))
            }
            Some(AlarmState::Ok | AlarmState::InsufficientData) => {}
        }
    }
    Ok(())
}
