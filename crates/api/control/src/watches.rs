//! Streams state changes as they are applied.

mod filter;

use std::collections::VecDeque;
use std::iter::Peekable;
use std::time::Duration;

use barque_model::id::ClusterName;
use barque_model_codec::{ToProto, batch};
use barque_operations::Operations;
use barque_operations::watch::Watch;
use barque_proto::control::v1::change::Value;
use barque_proto::control::v1::watch_service_server::WatchService;
use barque_proto::control::v1::{
    Change, CursorExpired, ListPastEventsRequest, ListPastEventsResponse, WatchRequest, WatchResponse,
};
use barque_state::{Event, Subject};
use futures::StreamExt;
use futures::stream::BoxStream;
use tonic::{Request, Response, Status};

use crate::call::Api;
use crate::error::status;
use crate::quota::Permit;
use crate::read_mask::Selection;
use crate::{past_events, view};
use filter::Filter;

/// Interval at which an idle watch reports its index, so that a client can detect a dead connection.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// Time that a watch waits for a leader, so that an ordinary election does not end it.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(3);

/// Maximum total size of the changes in one message.
const CHANGES_BYTES_MAX: usize = 1024 * 1024;
/// Maximum changes per message. An entry with more or larger changes is split across messages.
const CHANGES_MAX: usize = 100;

type Changes = Peekable<Box<dyn Iterator<Item = Change> + Send>>;
type Responses = BoxStream<'static, Result<WatchResponse, Status>>;

#[tonic::async_trait]
impl WatchService for Api {
    type WatchStream = Responses;

    async fn watch(&self, request: Request<WatchRequest>) -> Result<Response<Responses>, Status> {
        let after_index = request.get_ref().after_index;
        let permit = self.admit_stream()?;
        let filter = Filter::parse(self, request.into_inner())?;

        let cluster = filter.cluster.as_ref().map(ClusterName::as_str);
        let watch = self.operations.watch(cluster, (after_index != 0).then_some(after_index));
        let watch = watch.await.map_err(status)?;
        let initial = WatchResponse { index: watch.cursor(), ..WatchResponse::default() };
        let watcher = Watcher {
            last_index: initial.index,
            watch,
            filter,
            operations: self.operations.clone(),
            ready: VecDeque::from([initial]),
            entries: VecDeque::new(),
            end: None,
            _permit: permit,
        };
        Ok(Response::new(futures::stream::unfold(Some(watcher), next).boxed()))
    }

    async fn list_past_events(
        &self,
        request: Request<ListPastEventsRequest>,
    ) -> Result<Response<ListPastEventsResponse>, Status> {
        self.read(false, past_events::list(self, request.into_inner())).await
    }
}

struct Watcher {
    watch: Watch,
    filter: Filter,
    operations: Operations,
    /// Responses that are built but not yet sent.
    ready: VecDeque<WatchResponse>,
    /// Unsent changes, grouped by log entry. They share their values with the state and are encoded one
    /// message at a time, so a slow watcher holds little memory.
    entries: VecDeque<(u64, Changes)>,
    /// The final status, sent after all pending responses.
    end: Option<Status>,
    /// Index of the last response built.
    last_index: u64,
    _permit: Permit,
}

async fn next(watcher: Option<Watcher>) -> Option<(Result<WatchResponse, Status>, Option<Watcher>)> {
    let mut watcher = watcher?;
    loop {
        if let Some(response) = watcher.ready.pop_front() {
            return Some((Ok(response), Some(watcher)));
        }
        if let Some((index, mut changes)) = watcher.entries.pop_front() {
            let response = response(index, &mut changes);
            if changes.peek().is_some() {
                watcher.entries.push_front((index, changes));
            }
            watcher.last_index = response.index;
            return Some((Ok(response), Some(watcher)));
        }
        if let Some(end) = watcher.end.take() {
            return Some((Err(end), None));
        }
        if let Err(end) = watcher.fill().await {
            return Some((Err(end), None));
        }
    }
}

impl Watcher {
    /// Waits for changes or for the progress interval, and queues the responses.
    async fn fill(&mut self) -> Result<(), Status> {
        let changes = match tokio::time::timeout(PROGRESS_INTERVAL, self.watch.next()).await {
            Err(_) => {
                self.require_quorum().await?;
                self.queue_progress();
                return Ok(());
            }
            Ok(Err(expiry)) => {
                let expired = Some(CursorExpired { oldest_index: expiry.oldest });
                self.ready.push_back(WatchResponse { index: self.last_index, changes: Vec::new(), expired });
                self.end = Some(Status::out_of_range(expiry.to_string()));
                return Ok(());
            }
            Ok(Ok(None)) => {
                let message = format!(
                    "this master is shutting down; resume the watch on another master from index {}",
                    self.last_index
                );
                return Err(Status::unavailable(message));
            }
            Ok(Ok(Some(changes))) => changes,
        };
        for entry in changes {
            let selected = Vec::from_iter(entry.events.iter().filter(|event| self.filter.selects(event)));
            if selected.is_empty() {
                continue;
            }

            let found = self.operations.replica().with_state(|state| {
                let with_value = |event| Some((event, self.filter.subject(state, event)?));
                selected.into_iter().filter_map(with_value).collect()
            });
            let visible = self.operations.visible_changes(found).await.map_err(status)?;
            let found: Vec<PendingChange> = visible.into_iter().map(PendingChange::new).collect();
            if !found.is_empty() {
                let changes: Box<dyn Iterator<Item = Change> + Send> =
                    Box::new(found.into_iter().map(PendingChange::into_change));
                self.entries.push_back((entry.index, changes.peekable()));
            }
        }

        // A client that waits for its own write must learn that the watch has passed it.
        if self.entries.back().is_none_or(|(index, _)| *index < self.watch.cursor()) {
            self.queue_progress();
        }
        Ok(())
    }

    /// Fails if this master has no quorum. Its watches would otherwise look idle while they miss changes.
    async fn require_quorum(&mut self) -> Result<(), Status> {
        let mut ready = self.operations.replica().consensus().watch_ready();
        if tokio::time::timeout(ELECTION_TIMEOUT, ready.wait_for(|is_ready| *is_ready)).await.is_ok() {
            return Ok(());
        }
        let index = self.last_index;
        Err(Status::unavailable(format!(
            "this master has no quorum; resume the watch on another master from index {index}"
        )))
    }

    fn queue_progress(&mut self) {
        let changes: Box<dyn Iterator<Item = Change> + Send> = Box::new(std::iter::empty());
        self.entries.push_back((self.watch.cursor(), changes.peekable()));
    }
}

/// Builds the next response for an entry. All but the last carry the previous index, so a watcher that
/// resumes from one of them receives the whole entry again.
fn response(index: u64, rest: &mut Peekable<impl Iterator<Item = Change>>) -> WatchResponse {
    let mut changes = Vec::new();
    let mut bytes = 0;
    while changes.len() < CHANGES_MAX
        && let Some(change) = rest
            .next_if(|change| changes.is_empty() || bytes + batch::element_bytes(change) <= CHANGES_BYTES_MAX)
    {
        bytes += batch::element_bytes(&change);
        changes.push(change);
    }
    let index = if rest.peek().is_none() { index } else { index.saturating_sub(1) };
    WatchResponse { index, changes, expired: None }
}

/// A change whose value is shared with the state. It is encoded after the state lock is released.
struct PendingChange {
    kind: &'static str,
    resource_kind: String,
    id: String,
    value: Subject,
}

impl PendingChange {
    fn new((event, value): (&Event, Subject)) -> Self {
        let (resource_kind, id) = filter::resource(event);
        Self { kind: event.kind(), resource_kind: resource_kind.to_owned(), id, value }
    }

    fn into_change(self) -> Change {
        let value = match self.value {
            Subject::Absent => None,
            Subject::Cluster(value) => Some(Value::Cluster(value.to_proto())),
            Subject::CapacityProvider(value) => Some(Value::CapacityProvider(value.to_proto())),
            Subject::TaskDefinition(value) => Some(Value::TaskDefinition(value.to_proto())),
            Subject::Instance(value) => Some(Value::Instance(value.to_proto())),
            Subject::Task(value) => Some(Value::Task(view::task_message(&value, &Selection::All))),
            Subject::Service(value) => Some(Value::Service(view::service_message(&value))),
        };
        Change { kind: self.kind.to_owned(), value, id: self.id, resource_kind: self.resource_kind }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the index and change count of each response for an entry with `count` changes of size `bytes`.
    fn shape(count: usize, bytes: usize) -> Vec<(u64, usize)> {
        let mut changes =
            vec![Change { id: "x".repeat(bytes), ..Change::default() }; count].into_iter().peekable();
        let responses = std::iter::from_fn(|| changes.peek().is_some().then(|| response(7, &mut changes)));
        responses.map(|response| (response.index, response.changes.len())).collect()
    }

    #[test]
    fn only_last_response_carries_entry_index() {
        assert_eq!(shape(100, 0), [(7, 100)]);
        assert_eq!(shape(250, 0), [(6, 100), (6, 100), (7, 50)]);
    }

    #[test]
    fn large_changes_are_split_by_size() {
        assert_eq!(shape(100, 50_000), [(6, 20), (6, 20), (6, 20), (6, 20), (7, 20)]);
    }
}
