//! Control loops that follow the clock instead of single resources, such as sweepers and samplers.

use crate::driver::{Loop, drive};
use crate::error::ProviderError;
use crate::reconciler::{Leader, PassResult, Reconciler};
use barque_model::Timestamp;
use barque_replica::Replica;
use barque_state::{Event, State};
use parking_lot::Mutex;

/// The key of a loop that has only one.
pub const EVERYTHING: &str = "the installation";

/// Work that the leader repeats for as long as it is needed.
pub trait Periodic: Send + Sync + 'static {
    /// What the work keeps between runs; see [`Reconciler::Memory`].
    type Memory: Default + Send;

    /// The work runs whenever the time is [`Periodic::PHASE_MS`] after a multiple of this interval.
    const INTERVAL_MS: u64;

    /// The offset of a run within its interval.
    const PHASE_MS: u64 = 0;

    /// The kinds of the rows that make the work necessary. With none, it always is.
    const KINDS: &'static [&'static str] = &[];

    /// Returns the loop's name, which is unique on a master.
    fn name(&self) -> &'static str;

    /// Returns whether there is a reason to run. While there is none, the loop has no timer.
    fn is_needed(&self, leader: &Leader) -> impl Future<Output = bool> + Send {
        let has_rows = |state: &State| Self::KINDS.iter().any(|kind| state.store().count(kind) > 0);
        std::future::ready(Self::KINDS.is_empty() || leader.replica.with_state(has_rows))
    }

    /// Returns whether an event may have made the work necessary; see [`Reconciler::concerns`].
    fn concerns(&self, _state: &State, event: &Event) -> bool {
        matches!(event, Event::ResourceChanged(key) if Self::KINDS.contains(&key.kind.as_str()))
    }

    /// Does the work once. After a failure, it runs again at its next time.
    fn run(
        &self,
        leader: &Leader,
        memory: &mut Self::Memory,
    ) -> impl Future<Output = Result<(), ProviderError>> + Send;

    /// Returns the latest time of a run that is not after `now`.
    #[must_use]
    fn slot(now: Timestamp) -> Timestamp {
        Timestamp(now.0 - now.0.saturating_sub(Self::PHASE_MS) % Self::INTERVAL_MS)
    }
}

/// Returns a loop that repeats `work` whenever this master is the leader.
pub fn repeat(replica: &Replica, work: impl Periodic) -> Loop {
    drive(replica, Repeater { work, due_at: Mutex::new(None) })
}

struct Repeater<P> {
    work: P,
    /// The time of the next run, with the term that set it; `None` while the work is not needed.
    due_at: Mutex<Option<(Timestamp, u64)>>,
}

impl<P: Periodic> Reconciler for Repeater<P> {
    type Key = &'static str;
    type Memory = P::Memory;

    fn name(&self) -> &'static str {
        self.work.name()
    }

    fn all(&self, _: &State) -> Vec<Self::Key> {
        vec![EVERYTHING]
    }

    fn affected(&self, state: &State, events: &[&Event]) -> Vec<Self::Key> {
        let starts =
            events.iter().any(|event| self.work.concerns(state, event)) && self.due_at.lock().is_none();
        Vec::from_iter(starts.then_some(EVERYTHING))
    }

    async fn reconcile(&self, leader: &Leader, _: &Self::Key, memory: &mut P::Memory) -> PassResult {
        let now = leader.now();
        let is_due = self.due_at.lock().is_some_and(|(at, term)| at <= now && term == leader.token.term);
        if is_due {
            self.work.run(leader, memory).await?;
        }

        // Events count again from here, so that none is missed while the check runs.
        *self.due_at.lock() = None;
        let next_at = self.work.is_needed(leader).await.then(|| self.retry_at(now, 0));

        *self.due_at.lock() = next_at.map(|at| (at, leader.token.term));
        Ok(next_at)
    }

    fn retry_at(&self, now: Timestamp, _: u32) -> Timestamp {
        P::slot(now).plus_ms(P::INTERVAL_MS)
    }
}
