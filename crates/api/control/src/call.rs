//! Call handling shared by all RPCs: caller identity, timeouts, concurrency limits, pagination and the
//! response's log index.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use barque_model_codec::batch;
use barque_operations::call::CallHandle;
use barque_operations::{
    Caller, Consistency, ErrorKind, OperationError, Operations, Page, Paged, Readable, precondition,
};
use barque_service_kit::{Catalog, Services};
use barque_state::command::ClientToken;
use prost::{Message, Name};
use tonic::{Response, Status};

use crate::NodeIdentity;
use crate::agents::TaskLimiter;
use crate::error::{INDEX_KEY, status};
use crate::quota::{Permit, Quota};

/// Timeout of a unary call. It covers a leader election plus the placement rounds of `RunTask`. Callers can
/// set a shorter one with `grpc-timeout`.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Maximum concurrent calls per principal; the total limit is twice this. Calls mostly wait for consensus
/// rather than CPU, so the limit is high. Queueing more calls would only delay all of them.
pub const CALLS_MAX: usize = 2048;

/// Maximum concurrent streams per principal (Logs, Exec, files, ports, LoadImage, Watch); the total limit is
/// twice this. Each stream holds buffers for its whole lifetime.
pub const STREAMS_MAX: usize = 512;

/// Maximum message size in either direction. Matches the default limit of gRPC clients.
pub const MESSAGE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Maximum size of a list response, leaving headroom for the other fields of the message.
pub(crate) const RESPONSE_BYTES_MAX: usize = MESSAGE_BYTES_MAX - 64 * 1024;

/// The default and maximum page size.
pub(crate) const PAGE_ITEMS: (usize, usize) = (100, 1000);

/// The implementation of every service. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Api {
    pub(crate) operations: Operations,
    pub(crate) node: Arc<NodeIdentity>,
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) services: Services,
    pub(crate) deliveries: Arc<TaskLimiter>,
    caller: Arc<Caller>,
    /// Whose share of `calls` and `streams` the call takes. All sessions of a role have one share.
    payer: Arc<str>,
    calls: Quota,
    streams: Quota,
}

impl Api {
    /// Creates an API that acts as the root user until a caller is set.
    pub(crate) fn new(
        operations: Operations,
        node: NodeIdentity,
        catalog: Catalog,
        services: Services,
    ) -> Self {
        Self {
            node: Arc::new(node),
            catalog: Arc::new(catalog),
            services,
            deliveries: Arc::default(),
            caller: Arc::new(Caller { principal: operations.root_principal() }),
            payer: "root".into(),
            operations,
            calls: Quota::new(CALLS_MAX),
            streams: Quota::new(STREAMS_MAX),
        }
    }

    /// Returns a copy that acts for the sender of `call`.
    pub(crate) fn for_call(&self, call: CallHandle) -> Self {
        let (arn, _) = self.operations.identify(&call.requester().principal);
        Self {
            caller: Arc::new(Caller { principal: arn }),
            payer: call.requester().principal.payer().into(),
            operations: self.operations.for_call(call),
            ..self.clone()
        }
    }

    /// Pairs each item of a page with whether the caller may describe it.
    pub(crate) async fn marked<T: Readable>(
        &self,
        page: impl Future<Output = Result<Paged<T>, OperationError>>,
    ) -> Result<Paged<(T, bool)>, OperationError> {
        let Paged { items, next } = page.await?;
        Ok(Paged { items: self.operations.mark_readable(items).await?, next })
    }

    /// Returns the caller on whose behalf changes are made.
    pub(crate) fn caller(&self) -> &Caller {
        &self.caller
    }

    /// Runs a mutating call. The response carries the index from before the change, so a watch from that
    /// index sees the change's own events.
    pub(crate) async fn change<T>(
        &self,
        call: impl Future<Output = Result<T, Status>>,
    ) -> Result<Response<T>, Status> {
        let _permit = admit(&self.calls, &self.payer)?;
        let index = *self.operations.replica().applied().borrow();
        let timeout_message =
            "the call timed out and its outcome is unknown; check the current state before retrying";
        Ok(with_index(with_timeout(call, timeout_message).await?, index))
    }

    /// Like [`Self::change`], but the change is rejected unless its resource has the expected version.
    pub(crate) async fn change_if<T>(
        &self,
        expected_version: Option<u64>,
        call: impl Future<Output = Result<T, Status>>,
    ) -> Result<Response<T>, Status> {
        self.change(precondition::if_version(expected_version, Box::pin(call))).await
    }

    /// Returns the client token of a creating call, whose field is `token`.
    pub(crate) fn token<R: Name + std::fmt::Debug>(
        &self,
        token: &str,
        request: &R,
    ) -> Result<Option<ClientToken>, Status> {
        self.operations.client_token(R::NAME, token, request).map_err(status)
    }

    /// Runs a read-only call after waiting for the requested consistency. `call` must read with
    /// [`Consistency::Stale`] to avoid a second wait.
    pub(crate) async fn read<T>(
        &self,
        stale: bool,
        call: impl Future<Output = Result<T, Status>>,
    ) -> Result<Response<T>, Status> {
        let _permit = admit(&self.calls, &self.payer)?;
        let consistency = if stale { Consistency::Stale } else { Consistency::Linearizable };
        let result = async {
            let ready = self.operations.ready(consistency).await;
            let index = ready.map_err(|error| status(OperationError::from(error)))?;
            Ok((call.await?, index))
        };
        let (result, index) = with_timeout(result, "the call timed out").await?;
        Ok(with_index(result, index))
    }

    /// Acquires a stream permit, which must be held for the lifetime of the stream.
    pub(crate) fn admit_stream(&self) -> Result<Permit, Status> {
        admit(&self.streams, &self.payer)
    }
}

/// Returns the number of items for a requested page size, in which 0 means the default.
pub(crate) fn page_size(requested: u32) -> usize {
    let (default_size, max_size) = PAGE_ITEMS;
    if requested == 0 { default_size } else { usize::try_from(requested).unwrap_or(max_size).min(max_size) }
}

/// Fetches a page with `list` and converts it with `to_response`, halving the page size until the message
/// fits the size limit.
pub(crate) async fn page<T, M: Message, F: Future<Output = Result<Paged<T>, OperationError>>>(
    size: u32,
    token: String,
    list: impl Fn(Page) -> F,
    to_response: impl Fn(Paged<T>) -> M,
) -> Result<M, Status> {
    let token = Some(token).filter(|token| !token.is_empty());
    let mut limit = page_size(size);
    loop {
        let message = to_response(list(Page { limit, token: token.clone() }).await.map_err(status)?);
        if message.encoded_len() <= RESPONSE_BYTES_MAX || limit == 1 {
            return Ok(message);
        }
        limit = limit.div_ceil(2);
    }
}

/// Returns as many items after the name in `token` as fit in a message, and the next page's token. `items`
/// must be ordered by name.
pub(crate) fn page_by_name<T: Message>(
    items: impl Iterator<Item = T>,
    token: &str,
    name: impl Fn(&T) -> &str,
) -> (Vec<T>, String) {
    let mut rest = items.skip_while(|item| name(item) <= token).peekable();
    let page = batch::take(&mut rest, RESPONSE_BYTES_MAX);
    let next = page.last().filter(|_| rest.peek().is_some()).map(|last| name(last).to_owned());
    (page, next.unwrap_or_default())
}

/// Runs a call with the standard timeout.
pub(crate) async fn with_timeout<T>(
    call: impl Future<Output = Result<T, Status>>,
    timeout_message: &'static str,
) -> Result<T, Status> {
    match tokio::time::timeout(CALL_TIMEOUT, call).await {
        Ok(result) => result,
        Err(_) => Err(status(OperationError::new(ErrorKind::Timeout, timeout_message))),
    }
}

fn admit(quota: &Quota, payer: &str) -> Result<Permit, Status> {
    quota.try_acquire(payer).ok_or_else(|| {
        let message = "this master has too many concurrent calls; retry, or use another master";
        status(OperationError::new(ErrorKind::Unavailable, message))
    })
}

fn with_index<T>(message: T, index: u64) -> Response<T> {
    let mut response = Response::new(message);
    response.metadata_mut().insert(INDEX_KEY, index.into());
    response
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_proto::types::v1::Alarm;

    #[test]
    fn paginates_list_larger_than_message_limit() {
        let alarm =
            |number| Alarm { name: format!("{number:04}"), reason: "x".repeat(1024), ..Alarm::default() };
        let page = |token: &str| page_by_name((0..5000).map(alarm), token, |alarm| &alarm.name);
        let (first, token) = page("");
        assert!(first.iter().map(batch::element_bytes).sum::<usize>() <= MESSAGE_BYTES_MAX);
        let (second, end) = page(&token);
        assert_eq!((first.len() + second.len(), end.as_str()), (5000, ""));
    }
}
