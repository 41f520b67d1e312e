//! One API request, from its arrival to its response: its ID, its metrics and its span.

use crate::metrics::{self, Timer};
use crate::request_id::RequestId;
use crate::trace::{self, Kind, Span, SpanContext, TraceParent};
use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Instant;

/// The operation of a request that names no operation that Barque knows.
pub const UNKNOWN_OPERATION: &str = "unknown";

tokio::task_local! {
    /// The request that the current task is serving.
    static CURRENT: Arc<Context>;
}

/// The part of a request that the layers below the API can access.
#[derive(Debug)]
struct Context {
    id: RequestId,
    /// The request's span, if it is recorded.
    span: Option<SpanContext>,
    proposals: AtomicU32,
}

/// The class of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The request succeeded.
    Success,
    /// The request was invalid, unauthorized or throttled.
    ClientError,
    /// The master could not serve the request.
    ServerError,
    /// The client disconnected before the response.
    Cancelled,
}

impl Outcome {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Success => "success",
            Self::ClientError => "client_error",
            Self::ServerError => "server_error",
            Self::Cancelled => "cancelled",
        }
    }
}

/// An API request in progress. It is recorded when dropped, as cancelled unless [`ApiRequest::end`] was called.
#[derive(Debug)]
pub struct ApiRequest {
    context: Arc<Context>,
    protocol: &'static str,
    operation: Cow<'static, str>,
    outcome: (Outcome, &'static str),
    started_at: Instant,
    span: Option<Span>,
}

impl ApiRequest {
    /// Begins a request and generates its ID. `traceparent` is the value of that header, if any.
    #[must_use]
    pub fn begin(protocol: &'static str, traceparent: Option<&[u8]>) -> Self {
        let random: u128 = rand::random();
        let exporter = trace::exporter();
        let parent = exporter.and(traceparent).and_then(TraceParent::parse);
        let trace_id = parent.map_or(random, |parent| parent.context.trace_id);
        let is_sampled = exporter.is_some_and(|exporter| exporter.should_sample(trace_id, parent));
        let id = RequestId::new(random, is_sampled);
        let span = is_sampled.then(|| {
            let parent = parent.map(|parent| parent.context);
            let context = SpanContext { span_id: id.span_id(), ..parent.unwrap_or_else(|| id.into()) };
            let parent_span_id = parent.map(|parent| parent.span_id);
            Span { kind: Kind::Server, context, parent_span_id, ..Span::start(id, context, "") }
        });
        let context =
            Context { id, span: span.as_ref().map(|span| span.context), proposals: AtomicU32::new(0) };
        Self {
            context: Arc::new(context),
            protocol,
            operation: UNKNOWN_OPERATION.into(),
            outcome: (Outcome::Cancelled, "Cancelled"),
            started_at: Instant::now(),
            span,
        }
    }

    /// Returns the request's ID.
    #[must_use]
    pub fn id(&self) -> RequestId {
        self.context.id
    }

    /// Returns the ID of the request that the current task is serving.
    #[must_use]
    pub fn current_id() -> Option<RequestId> {
        CURRENT.try_with(|context| context.id).ok()
    }

    /// Names the operation. The name becomes a label value, so it must be one that Barque knows by the time
    /// that the request is dropped.
    pub fn set_operation(&mut self, operation: impl Into<Cow<'static, str>>) {
        self.operation = operation.into();
    }

    /// Runs `work` as part of this request.
    pub fn scope<F: Future>(&self, work: F) -> impl Future<Output = F::Output> + use<F> {
        CURRENT.scope(Arc::clone(&self.context), work)
    }

    /// Ends the request. `code` is `OK` or the protocol's name for the error.
    pub fn end(mut self, outcome: Outcome, code: &'static str) {
        self.outcome = (outcome, code);
    }

    fn export(&self, span: Span) {
        let (outcome, code) = self.outcome;
        let error = (outcome == Outcome::ServerError).then(|| code.to_owned());
        let mut span = Span { name: self.operation.to_string(), ..span }
            .with("rpc.system", if self.protocol == "aws" { "aws-api" } else { self.protocol })
            .with("rpc.method", &self.operation)
            .with("barque.response.code", code);
        // Agents know only the request ID, so their spans need a root in the trace with that ID.
        if span.parent_span_id.is_some() && self.context.proposals.load(Ordering::Relaxed) > 0 {
            let context = self.id().into();
            let link = Some(span.context);
            Span { kind: Kind::Internal, context, parent_span_id: None, link, ..span.clone() }
                .end(error.clone());
            span.link = Some(context);
        }
        span.end(error);
    }
}

impl Drop for ApiRequest {
    fn drop(&mut self) {
        if let Some(metrics) = metrics::master() {
            let protocol = self.protocol;
            let operation = &*self.operation;
            let (outcome, code) = self.outcome;
            metrics.api_requests.with([protocol, operation, outcome.as_str(), code]).inc();
            metrics.api_duration.with([protocol, operation]).observe(self.started_at.elapsed().as_secs_f64());
        }
        if let Some(span) = self.span.take() {
            self.export(span);
        }
    }
}

/// A proposal to the Raft log, which may be part of an API request.
#[derive(Debug)]
pub struct Proposal {
    _timer: Timer,
    span: Option<Span>,
}

impl Proposal {
    /// Returns an unused ID for a log entry of the current request. Returns `None` outside a request, or if
    /// the request has used all of its IDs.
    #[must_use]
    pub fn next_entry_id() -> Option<u128> {
        let next =
            |context: &Arc<Context>| context.id.entry_id(context.proposals.fetch_add(1, Ordering::Relaxed));
        CURRENT.try_with(next).ok().flatten()
    }

    /// Begins a proposal.
    #[must_use]
    pub fn begin() -> Self {
        let start = |context: &Arc<Context>| Some(Span::start(context.id, context.span?, "raft commit"));
        let timer = Timer::start(metrics::master().map(|metrics| metrics.proposal_duration.clone()));
        Self { _timer: timer, span: CURRENT.try_with(start).ok().flatten() }
    }

    /// Ends a proposal that was committed at `index`.
    pub fn committed(self, index: u64) {
        if let Some(span) = self.span {
            span.with("barque.raft.index", index).end(None);
        }
    }

    /// Ends a proposal that failed. `reason` becomes a label value.
    pub fn failed(self, reason: &'static str) {
        if let Some(metrics) = metrics::master() {
            metrics.proposal_failures.with([reason]).inc();
        }
        if let Some(span) = self.span {
            span.end(Some(reason.to_owned()));
        }
    }
}
