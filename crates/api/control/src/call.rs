//! What all calls share: who calls, how long it may take, how many there may be, which index the answer is true for.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use barque_model_codec::batch;
use barque_operations::access::Principal;
use barque_operations::{Caller, Consistency, ErrorKind, OperationError, Operations, Page, Paged};
use prost::Message;
use tonic::{Response, Status};

use crate::NodeIdentity;
use crate::error::{INDEX_KEY, status};
use crate::quota::{Permit, Quota};

/// How long a call may take that is not a stream. Longer than a change of leaders plus the rounds of placement behind
/// RunTask; a caller with less patience sends `grpc-timeout`.
pub const CALL_TIME_MAX: Duration = Duration::from_secs(30);

/// Calls of one principal under way at most; all together may have twice as many.
/// Each waits for consensus rather than for a processor, so this is far above what one
/// master can answer in a moment; beyond it, waiting would only make all of them late.
pub const CALLS_MAX: usize = 2048;

/// Streams of one principal under way at most (Logs, Exec, files, ports, LoadImage, Watch), because each holds buffers for as long as
/// it lives. All together may have twice as many.
pub const STREAMS_MAX: usize = 512;

/// Size of a message at most, in either direction. Also what gRPC clients accept by default.
pub const MESSAGE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Room for what a message holds beside its list.
pub(crate) const ANSWER_BYTES_MAX: usize = MESSAGE_BYTES_MAX - 64 * 1024;

/// Items on a page if the caller does not say, and at most.
pub(crate) const PAGE_ITEMS: (usize, usize) = (100, 1000);

/// The implementation of every service. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Api {
    pub(crate) operations: Operations,
    pub(crate) node: Arc<NodeIdentity>,
    caller: Arc<Caller>,
    calls: Quota,
    streams: Quota,
}

impl Api {
    /// In the account's own name, until somebody calls.
    pub(crate) fn new(operations: Operations, node: NodeIdentity) -> Self {
        Self {
            node: Arc::new(node),
            caller: Arc::new(Caller { principal: operations.root_principal() }),
            operations,
            calls: Quota::new(CALLS_MAX),
            streams: Quota::new(STREAMS_MAX),
        }
    }

    /// The same in the name of another caller.
    pub(crate) fn in_the_name_of(&self, principal: &Principal) -> Self {
        let arn = principal.arn(self.operations.scope());
        Self { caller: Arc::new(Caller { principal: arn }), ..self.clone() }
    }

    /// In whose name changes are made.
    pub(crate) fn caller(&self) -> &Caller {
        &self.caller
    }

    /// Answers a call that changes something. Its index is that of before the change: the change's own events, and all
    /// that follow, come after it.
    pub(crate) async fn change<T>(
        &self,
        call: impl Future<Output = Result<T, Status>>,
    ) -> Result<Response<T>, Status> {
        let _permit = admit(&self.calls, &self.caller)?;
        let index = *self.operations.replica().applied().borrow();
        let unknown = "nobody answered in time, the outcome is unknown: ask before trying again";
        Ok(with_index(in_time(call, unknown).await?, index))
    }

    /// Answers a call that changes nothing: waits until the state here is as fresh as asked for, then reads it. The
    /// call itself reads [`Consistency::Stale`], or it would wait twice.
    pub(crate) async fn read<T>(
        &self,
        stale: bool,
        call: impl Future<Output = Result<T, Status>>,
    ) -> Result<Response<T>, Status> {
        let _permit = admit(&self.calls, &self.caller)?;
        let consistency = if stale { Consistency::Stale } else { Consistency::Linearizable };
        let answer = async {
            let ready = self.operations.ready(consistency).await;
            let index = ready.map_err(|error| status(OperationError::from(error)))?;
            Ok((call.await?, index))
        };
        let (answer, index) = in_time(answer, "nobody answered in time").await?;
        Ok(with_index(answer, index))
    }

    /// The right to keep a stream, for as long as it is held.
    pub(crate) fn admit_stream(&self) -> Result<Permit, Status> {
        admit(&self.streams, &self.caller)
    }
}

/// A page of a list, shortened until it fits a message. `list` gives a page, `answer` makes the message of it.
pub(crate) async fn page<T, M: Message, F: Future<Output = Result<Paged<T>, OperationError>>>(
    size: u32,
    token: String,
    list: impl Fn(Page) -> F,
    answer: impl Fn(Paged<T>) -> M,
) -> Result<M, Status> {
    let (usual, most) = PAGE_ITEMS;
    let size = usize::try_from(size).unwrap_or(most);
    let token = Some(token).filter(|token| !token.is_empty());
    let mut limit = if size == 0 { usual } else { size.min(most) };
    loop {
        let message = answer(list(Page { limit, token: token.clone() }).await.map_err(status)?);
        if message.encoded_len() <= ANSWER_BYTES_MAX || limit == 1 {
            return Ok(message);
        }
        limit = limit.div_ceil(2);
    }
}

/// As many items as fit into a message, beginning after the name in `token`, and the token of the next page. `items` are in the order
/// of their names.
pub(crate) fn page_by_name<T: Message>(
    items: impl Iterator<Item = T>,
    token: &str,
    name: impl Fn(&T) -> &str,
) -> (Vec<T>, String) {
    let mut rest = items.skip_while(|item| name(item) <= token).peekable();
    let page = batch::take(&mut rest, ANSWER_BYTES_MAX);
    let next = page.last().filter(|_| rest.peek().is_some()).map(|last| name(last).to_owned());
    (page, next.unwrap_or_default())
}

/// Runs a call for as long as calls may take.
pub(crate) async fn in_time<T>(
    call: impl Future<Output = Result<T, Status>>,
    late: &'static str,
) -> Result<T, Status> {
    match tokio::time::timeout(CALL_TIME_MAX, call).await {
        Ok(answer) => answer,
        Err(_) => Err(status(OperationError::new(ErrorKind::Timeout, late))),
    }
}

fn admit(quota: &Quota, caller: &Caller) -> Result<Permit, Status> {
    quota.try_acquire(&caller.principal).ok_or_else(|| {
        let message = "this master has too many calls under way: try again, or ask another master";
        status(OperationError::new(ErrorKind::Unavailable, message))
    })
}

fn with_index<T>(answer: T, index: u64) -> Response<T> {
    let mut response = Response::new(answer);
    response.metadata_mut().insert(INDEX_KEY, index.into());
    response
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_proto::types::v1::Alarm;

    #[test]
    fn a_list_larger_than_a_message_comes_in_pages() {
        let alarm =
            |number| Alarm { name: format!("{number:04}"), reason: "x".repeat(1024), ..Alarm::default() };
        let page = |token: &str| page_by_name((0..5000).map(alarm), token, |alarm| &alarm.name);
        let (first, token) = page("");
        assert!(first.iter().map(batch::element_bytes).sum::<usize>() <= MESSAGE_BYTES_MAX);
        let (second, end) = page(&token);
        assert_eq!((first.len() + second.len(), end.as_str()), (5000, ""));
    }
}
