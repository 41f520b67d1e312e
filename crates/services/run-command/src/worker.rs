//! The leader's loop, which delivers commands, collects their results and deletes old ones.
//!
//! Everything that matters is in the store or on the agents, so a new leader starts with no state of its own.
//! It repeats requests, which agents recognize by the command ID.

mod poll;
mod retention;
mod step;

pub(crate) use retention::ROW_BYTES;

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use barque_operations::{Caller, Consistency, Operations};
use barque_service_kit::{Error, Resource, StoreError, read, transact};
use prost::Message as _;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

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
/// Minimum time between two passes, so that changes are batched.
const PASS_INTERVAL_MIN: Duration = Duration::from_millis(20);
/// Maximum time between two passes, and the delay after a failure.
const PASS_INTERVAL_MAX: Duration = Duration::from_secs(1);
const EXPIRY_INTERVAL: Duration = Duration::from_secs(10 * 60);

/// Runs the loop whenever this master is the leader, from the first command on.
pub(crate) async fn run(operations: Operations) -> Infallible {
    operations.replica().wait_for_rows(&[Command::KIND]).await;
    let mut leadership = operations.replica().consensus().watch_leader();
    loop {
        let is_leader = leadership.borrow_and_update().is_local;
        tokio::select! {
            never = Worker::new(&operations).run(), if is_leader => return never,
            changed = leadership.changed() => if changed.is_err() {
                return std::future::pending().await;
            },
        }
    }
}

struct Worker<'a> {
    operations: &'a Operations,
    caller: Caller,
    polls: JoinSet<(Invocation, Report)>,
    /// The reports that have not been stored yet.
    reports: Vec<(Invocation, Report)>,
    /// The IDs of the invocations in `polls` and `reports`.
    busy: BTreeSet<String>,
    /// The start of the last poll of each active invocation in its current state.
    polled_at: BTreeMap<(String, State), Instant>,
    expiry_due_at: Instant,
}

impl<'a> Worker<'a> {
    fn new(operations: &'a Operations) -> Self {
        Self {
            operations,
            caller: Caller { principal: "run-command".to_owned() },
            polls: JoinSet::new(),
            reports: Vec::new(),
            busy: BTreeSet::new(),
            polled_at: BTreeMap::new(),
            expiry_due_at: Instant::now(),
        }
    }

    async fn run(mut self) -> Infallible {
        // After this barrier, the leader's stale reads include everything that its predecessor committed.
        while self.operations.ready(Consistency::Linearizable).await.is_err() {
            sleep(PASS_INTERVAL_MAX).await;
        }
        let mut applied = self.operations.replica().applied();
        loop {
            applied.mark_unchanged();
            if let Err(error) = self.pass().await {
                tracing::warn!(%error, "failed to advance SSM commands; retrying");
                sleep(PASS_INTERVAL_MAX).await;
            }
            let mut joined = tokio::select! {
                Some(joined) = self.polls.join_next() => Some(joined),
                Ok(()) = applied.changed() => None,
                () = sleep(PASS_INTERVAL_MAX) => None,
            };
            sleep(PASS_INTERVAL_MIN).await;
            while let Some(result) = joined.take().or_else(|| self.polls.try_join_next()) {
                match result {
                    Ok(report) => self.reports.push(report),
                    Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
                    // Polls are cancelled only when the runtime shuts down.
                    Err(_) => {}
                }
            }
        }
    }

    /// Advances every active command, even if one of them fails.
    async fn pass(&mut self) -> Result<(), Error> {
        let is_due = Instant::now() >= self.expiry_due_at;
        if is_due {
            self.expiry_due_at = Instant::now() + EXPIRY_INTERVAL;
        }
        let mut outcome =
            retention::clean_up(self.operations, &self.caller, is_due).await.map_err(Error::from);
        let active = read(self.operations, Consistency::Stale, |view| {
            view.list::<ActiveCommand>("", None).collect::<Result<Vec<_>, StoreError>>()
        });
        let active = active.await?;
        let mut reports = self.take_reports();
        let mut pollable = Vec::new();
        for command in active.iter().rev() {
            let reports = reports.remove(&command.command_id).unwrap_or_default();
            match self.step(&command.command_id, &reports).await {
                Ok(invocations) => pollable.extend(invocations),
                Err(error) => outcome = Err(error),
            }
        }
        self.start_polls(pollable).await.and(outcome)
    }

    /// Removes the oldest reports, and returns them by command ID. If they are not stored, the agents are
    /// polled for them again.
    fn take_reports(&mut self) -> BTreeMap<String, Reports> {
        let mut taken = BTreeMap::<String, Reports>::new();
        let mut size_bytes = 0;
        let fitting = self.reports.iter().take_while(|(_, report)| {
            size_bytes += report.output.encoded_len();
            size_bytes <= REPORTS_BYTES_MAX
        });
        let count = fitting.count();
        for (invocation, report) in self.reports.drain(..count) {
            self.busy.remove(&invocation.id());
            taken.entry(invocation.command_id).or_default().insert(invocation.instance_id, report);
        }
        taken
    }

    /// Commits the command's next state, and returns the invocations to poll.
    async fn step(&self, command_id: &str, reports: &Reports) -> Result<Vec<Invocation>, Error> {
        let mut step =
            read(self.operations, Consistency::Stale, |view| Step::plan(view, command_id, reports)).await?;
        if step.as_ref().is_some_and(Step::has_changes) {
            step = transact(self.operations, &self.caller, |tx| {
                let Some(mut step) = Step::plan(tx, command_id, reports)? else { return Ok(None) };
                step.write(tx).map(|()| Some(step))
            })
            .await?;
        }
        Ok(step.map(Step::into_pollable).unwrap_or_default())
    }

    /// Polls the invocations that are due, beginning with those that have waited longest.
    async fn start_polls(&mut self, pollable: Vec<Invocation>) -> Result<(), Error> {
        let now = Instant::now();
        let previous = std::mem::take(&mut self.polled_at);
        let mut due = Vec::new();
        for invocation in pollable {
            let key = (invocation.id(), invocation.state());
            let polled_at = previous.get(&key).copied();
            let is_due =
                polled_at.is_none_or(|at| now - at >= Duration::from_millis(POLL_INTERVAL_MS.into()));
            if is_due && !self.busy.contains(&key.0) {
                due.push((polled_at, invocation));
            }
            self.polled_at.extend(polled_at.map(|at| (key, at)));
        }
        due.sort_by_key(|(polled_at, _)| *polled_at);
        let room = POLLS_MAX.saturating_sub(self.busy.len());
        let has_backlog = due.len() > room;
        for (_, invocation) in due.into_iter().take(room) {
            let is_awaited = has_backlog || invocation.state() == State::Sent;
            let wait_ms = if is_awaited { SHORT_WAIT_MS } else { POLL_INTERVAL_MS };
            let request =
                read(self.operations, Consistency::Stale, |view| poll::request(view, &invocation, wait_ms));
            let request = request.await?;
            let operations = self.operations.clone();
            self.busy.insert(invocation.id());
            self.polled_at.insert((invocation.id(), invocation.state()), now);
            self.polls.spawn(async move {
                let report = poll::send(&operations, &invocation, request).await;
                (invocation, report)
            });
        }
        Ok(())
    }
}
