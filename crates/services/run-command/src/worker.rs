//! The leader's loop, which delivers commands, collects their results and deletes old ones.
//!
//! Everything that matters is in the store or on the agents, so a new leader starts with no state of its own.
//! It repeats requests, which agents recognize by the command ID.

mod poll;
mod retention;
mod step;

pub(crate) use retention::{ROW_BYTES, Retention};

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use barque_context::{Caller, Consistency, MasterContext};
use barque_service_kit::control::{self, Event, Leader, PassResult, Reconciler};
use barque_service_kit::{Error, Key, Resource, read, transact};
use prost::Message as _;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::lifecycle::Report;
use crate::stored::{ActiveCommand, Command, Invocation, State};
use step::{Reports, Step};

/// Maximum number of polls that are in flight or whose reports are not yet stored.
const POLLS_MAX: usize = 128;
/// Minimum time between two polls of an invocation in the same state. An agent holds a poll for this long, so
/// the end of a script is reported at once.
const POLL_INTERVAL_MS: u32 = 2000;
/// How long an agent holds a poll that rate control or another invocation is waiting for.
const SHORT_WAIT_MS: u32 = 200;
/// Maximum size of the reports in one transaction, which must fit in a log entry beside all invocations.
const REPORTS_BYTES_MAX: usize = 192 << 10;
/// Maximum time between two passes of a command, which bounds how late a timeout is noticed.
const PASS_INTERVAL_MS_MAX: u64 = 1000;

fn caller() -> Caller {
    Caller { principal: "barque:run-command".to_owned() }
}

pub(crate) struct Commands {
    master: MasterContext,
    slots: Arc<Semaphore>,
    /// Signals that a poll has ended.
    reported: Arc<Notify>,
}

/// The polls of one command.
#[derive(Default)]
pub(crate) struct Polls {
    /// A report keeps its slot until it is taken.
    running: JoinSet<(Invocation, Result<Report, Error>, Option<OwnedSemaphorePermit>)>,
    /// The report that did not fit in the previous transaction.
    left_over: Option<(Invocation, Report)>,
    /// The IDs of the invocations in `running` and `left_over`.
    busy: BTreeSet<String>,
    /// The start of the last poll of each invocation, and its state then.
    started: BTreeMap<String, (State, Instant)>,
}

impl Reconciler for Commands {
    type Key = Key;
    type Memory = Polls;

    const PAUSE_MS: u64 = 20;

    fn name(&self) -> &'static str {
        "commands"
    }

    fn all(&self, state: &control::State) -> Vec<Key> {
        control::keys::<ActiveCommand>(state, "")
    }

    fn affected(&self, _: &control::State, events: &[&Event]) -> Vec<Key> {
        let rows = control::changed(events, &[Command::KIND, Invocation::KIND]);
        rows.filter_map(|key| key.id.split('/').next()).map(ActiveCommand::key).collect()
    }

    async fn woken(&self) -> Vec<Key> {
        self.reported.notified().await;
        self.master.replica().with_state(|state| self.all(state))
    }

    async fn reconcile(&self, leader: &Leader, key: &Key, memory: &mut Polls) -> PassResult {
        if leader.replica.with_state(|state| state.store().get(key).is_none()) {
            return Ok(None);
        }

        // A failure abandons the polls, so that a command in backoff occupies no slots.
        let mut polls = std::mem::take(memory);
        let reports = polls.take_reports()?;
        for invocation in self.step(&key.id, &reports).await? {
            self.start_poll(&mut polls, invocation);
        }

        *memory = polls;
        Ok(Some(leader.now().plus_ms(if memory.left_over.is_some() { 0 } else { PASS_INTERVAL_MS_MAX })))
    }
}

impl Commands {
    pub(crate) fn new(master: MasterContext) -> Self {
        Self { master, slots: Semaphore::new(POLLS_MAX).into(), reported: Arc::default() }
    }

    /// Commits the command's next state, and returns the invocations to poll.
    async fn step(&self, command_id: &str, reports: &Reports) -> Result<Vec<Invocation>, Error> {
        let mut step =
            read(&self.master, Consistency::Stale, |view| Step::plan(view, command_id, reports)).await?;
        if step.as_ref().is_some_and(Step::has_changes) {
            step = transact(&self.master, &caller(), |tx| {
                let Some(mut step) = Step::plan(tx, command_id, reports)? else { return Ok(None) };
                step.write(tx).map(|()| Some(step))
            })
            .await?;
        }
        Ok(step.map(Step::into_pollable).unwrap_or_default())
    }

    /// Polls an invocation if it is due. The polls of all commands get their slots in the order of these calls.
    fn start_poll(&self, polls: &mut Polls, invocation: Invocation) {
        let interval = Duration::from_millis(POLL_INTERVAL_MS.into());
        let is_recent =
            |(state, at): &(State, Instant)| *state == invocation.state() && at.elapsed() < interval;
        if polls.started.get(&invocation.id()).is_some_and(is_recent) || !polls.busy.insert(invocation.id()) {
            return;
        }
        polls.started.insert(invocation.id(), (invocation.state(), Instant::now()));

        let master = self.master.clone();
        let slots = Arc::clone(&self.slots);
        let reported = Arc::clone(&self.reported);
        polls.running.spawn(async move {
            let slot = Arc::clone(&slots).acquire_owned().await.ok();
            let is_awaited = slots.available_permits() == 0 || invocation.state() == State::Sent;
            let wait_ms = if is_awaited { SHORT_WAIT_MS } else { POLL_INTERVAL_MS };

            let report = Box::pin(poll_current(&master, &invocation, wait_ms)).await;
            reported.notify_one();
            (invocation, report, slot)
        });
    }
}

async fn poll_current(master: &MasterContext, queued: &Invocation, wait_ms: u32) -> Result<Report, Error> {
    // The command may have been cancelled while the poll waited for its slot.
    let request = read(master, Consistency::Stale, |view| {
        poll::request(view, view.get::<Invocation>(&queued.id())?.as_deref().unwrap_or(queued), wait_ms)
    });
    Ok(poll::send(master, queued, request.await?).await)
}

impl Polls {
    /// Removes as many reports as fit in one transaction. If they are not stored, the agents are polled for them again.
    fn take_reports(&mut self) -> Result<Reports, Error> {
        let mut taken = Reports::new();
        let mut size_bytes = 0;

        while let Some((invocation, report)) = self.next_report()? {
            size_bytes += report.output.encoded_len();
            if size_bytes > REPORTS_BYTES_MAX {
                self.left_over = Some((invocation, report));
                break;
            }

            self.busy.remove(&invocation.id());
            taken.insert(invocation.instance_id, report);
        }
        Ok(taken)
    }

    fn next_report(&mut self) -> Result<Option<(Invocation, Report)>, Error> {
        if self.left_over.is_some() {
            return Ok(self.left_over.take());
        }

        match self.running.try_join_next() {
            Some(Ok((invocation, report, _slot))) => Ok(Some((invocation, report?))),
            Some(Err(error)) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            // Polls are cancelled only when the runtime shuts down.
            Some(Err(_)) | None => Ok(None),
        }
    }
}
