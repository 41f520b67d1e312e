//! Matches the events of ECS and of the outbox against the rules of the default bus.

use std::collections::VecDeque;
use std::convert::Infallible;

use barque_context::{Consistency, MasterContext};
use barque_model::Timestamp;
use barque_outbox::stored::PendingEvent;
use barque_replica::{FeedGap, FeedItem};
use barque_service_kit::control::{EVERYTHING, Event, Leader, PassResult, Reconciler, State, decodable};
use barque_service_kit::{Resource, StoreError, StoreRejection, read};

use super::commit;
use crate::ecs_events;
use crate::resource::DEFAULT;
use crate::route::Batch;
use crate::stored::Cursor;

/// Maximum number of events or changes in one pass.
const PASS_LENGTH_MAX: usize = 128;
/// How long the stored cursor may lag behind changes that matched no rule.
const CURSOR_LAG_MS_MAX: u64 = 1000;

async fn stored_cursor(master: &MasterContext) -> Result<Option<Cursor>, StoreError> {
    read(master, Consistency::Stale, |view| Ok(view.get::<Cursor>(DEFAULT)?.map(|cursor| cursor.value))).await
}

/// Releases the changes that the leader has consumed. Every master runs this.
pub(super) async fn trim_feed(master: MasterContext) -> Infallible {
    let mut changes = master.replica().subscribe_rows(&[Cursor::KIND]);
    loop {
        if let Ok(Some(cursor)) = stored_cursor(&master).await {
            master.replica().trim_feed((cursor.index, cursor.ordinal));
        }

        // The sender is a part of the replica.
        let _ = changes.changed().await;
    }
}

/// Routes all events under one key, because they share a cursor.
pub(super) struct Router(pub(super) MasterContext);

impl Reconciler for Router {
    type Key = &'static str;
    type Memory = Position;

    fn name(&self) -> &'static str {
        "event-routing"
    }

    fn all(&self, _: &State) -> Vec<Self::Key> {
        vec![EVERYTHING]
    }

    fn affected(&self, state: &State, events: &[&Event]) -> Vec<Self::Key> {
        let is_routed = |event: &&Event| {
            let Event::ResourceChanged(key) = event else {
                let is_in_feed =
                    event.task().is_some() || event.service().is_some() || event.instance().is_some();
                return is_in_feed && state.store().count(Cursor::KIND) > 0;
            };
            [PendingEvent::KIND, Cursor::KIND].contains(&key.kind.as_str())
        };
        Vec::from_iter(events.iter().any(is_routed).then_some(EVERYTHING))
    }

    async fn reconcile(&self, leader: &Leader, _: &Self::Key, memory: &mut Position) -> PassResult {
        // A failure discards the position, so that the next pass starts again at the stored cursor.
        let mut position = std::mem::take(memory);
        let may_have_more = route_pending(&self.0).await? | position.route_changes(&self.0).await?;

        *memory = position;
        Ok(if may_have_more { Some(leader.now()) } else { memory.store_at_ms.map(Timestamp) })
    }
}

/// Routes some of the outbox's events. Returns whether there were any.
async fn route_pending(master: &MasterContext) -> Result<bool, StoreError> {
    let pending: Vec<_> = read(master, Consistency::Stale, |view| {
        Ok::<_, StoreError>(
            view.list::<PendingEvent>("", None).filter_map(decodable).take(PASS_LENGTH_MAX).collect(),
        )
    })
    .await?;
    let mut batch = Batch::new(master);
    let mut ids = Vec::new();
    while let Some(event) = pending.get(ids.len()).filter(|_| !batch.is_full()) {
        batch.add_event(DEFAULT, &serde_json::from_str(&event.document).unwrap_or_default()).await?;
        ids.push(&event.id);
    }
    if !ids.is_empty() {
        let full = commit(master, |tx| {
            for id in &ids {
                if !tx.delete::<PendingEvent>(id)? {
                    return Err(StoreRejection::Conflict.into());
                }
            }
            batch.write(tx)
        });
        batch.report(&full.await?);
    }
    Ok(!ids.is_empty())
}

#[derive(Default)]
pub(super) struct Position {
    /// The cursor in the store.
    stored: Option<Cursor>,
    /// The position reached, which is ahead of `stored` by changes that matched no rule.
    reached: Cursor,
    /// When `reached` must be stored, if it is ahead.
    store_at_ms: Option<u64>,
    /// The changes to route next, each with the position that routing it reaches.
    backlog: VecDeque<(FeedItem, Cursor)>,
}

impl Position {
    /// Routes some of ECS's changes. Returns whether there were any.
    async fn route_changes(&mut self, master: &MasterContext) -> Result<bool, StoreError> {
        let stored = stored_cursor(master).await?;
        if stored != self.stored {
            *self = Self { stored, reached: stored.unwrap_or_default(), ..Self::default() };
        }
        if stored.is_none() {
            return Ok(false);
        }
        let before = self.reached;
        if self.backlog.is_empty() {
            self.fill_backlog(master);
        }
        let mut batch = Batch::new(master);
        let mut count = 0;
        let ecs = master.ecs_api()?;
        while count < PASS_LENGTH_MAX
            && !batch.is_full()
            && let Some((item, reached)) = self.backlog.pop_front()
        {
            if !master.replica().with_state(|state| item.subject.is_function_task(state)) {
                for event in ecs_events::of(&*ecs, master.scope(), &item) {
                    batch.add_event(DEFAULT, &event).await?;
                }
            }
            (self.reached, count) = (reached, count + 1);
        }
        let now_ms = master.replica().now().0;
        if Some(self.reached) != stored {
            self.store_at_ms.get_or_insert(now_ms + CURSOR_LAG_MS_MAX);
        }
        let mut full = Vec::new();
        if !batch.is_empty() || self.store_at_ms.is_some_and(|at_ms| at_ms <= now_ms) {
            full = commit(master, |tx| {
                if tx.get::<Cursor>(DEFAULT)?.map(|cursor| cursor.value) != stored {
                    return Err(StoreRejection::Conflict.into());
                }
                tx.put(&self.reached)?;
                batch.write(tx)
            })
            .await?;
            (self.stored, self.store_at_ms) = (Some(self.reached), None);
        }
        batch.report(&full);
        Ok(count > 0 || self.reached != before)
    }

    fn fill_backlog(&mut self, master: &MasterContext) {
        let replica = master.replica();
        let reached = self.reached;
        let cursor = |(index, ordinal), at: Timestamp| Cursor { index, ordinal, at_ms: at.0 };
        let FeedGap(end) = match replica.feed_after((reached.index, reached.ordinal), PASS_LENGTH_MAX) {
            Ok(items) => {
                self.backlog
                    .extend(items.into_iter().map(|item| (item.clone(), cursor(item.position, item.at))));
                return;
            }
            Err(gap) => gap,
        };
        // Usually a restart from a snapshot, with nothing missed. Otherwise the latest state replaces the changes.
        let mut missed =
            replica.with_state(|state| ecs_events::changed_after(state, Timestamp(reached.at_ms)));
        let resumes_at = replica.feed_after(end, 1).ok().and_then(|items| Some(items.first()?.at));
        missed.retain(|(at, _)| resumes_at.is_none_or(|resumes_at| *at < resumes_at));
        missed.sort_by_key(|(at, _)| *at);
        self.backlog.extend(
            missed.into_iter().map(|(at, subject)| (FeedItem { position: end, at, subject }, reached)),
        );
        let count = self.backlog.len();
        match self.backlog.back_mut() {
            Some((item, last)) => {
                tracing::warn!(
                    count,
                    "some changes of ECS's resources are unavailable; sending their latest state"
                );
                *last = cursor(end, item.at);
            }
            None => self.reached = cursor(end, Timestamp(reached.at_ms)),
        }
    }
}
