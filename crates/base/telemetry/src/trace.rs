//! Spans, and the W3C `traceparent` header.
//!
//! A request's ID is also the ID of a trace, in which agents record the task starts and stops that the request
//! caused. The request's own span is the root of that trace, unless the client sent a `traceparent`. The span
//! then joins the client's trace, and links connect the two traces.

use crate::RequestId;
use std::sync::OnceLock;
use std::time::SystemTime;

static EXPORTER: OnceLock<Box<dyn Exporter>> = OnceLock::new();

/// Samples and exports spans.
pub trait Exporter: Send + Sync {
    /// Returns whether to record a request. `trace_id` is the parent's, or uniformly random.
    fn should_sample(&self, trace_id: u128, parent: Option<TraceParent>) -> bool;

    /// Queues a span that has just ended. Must not block.
    fn export(&self, span: Span);

    /// Blocks until the queued spans are sent or a timeout expires.
    fn flush(&self);
}

/// Turns tracing on for the rest of the process. Later calls have no effect.
pub fn install(exporter: Box<dyn Exporter>) {
    let _ = EXPORTER.set(exporter);
}

/// Returns the exporter, or `None` if tracing is off.
#[must_use]
pub fn exporter() -> Option<&'static dyn Exporter> {
    EXPORTER.get().map(AsRef::as_ref)
}

/// Identifies a span.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SpanContext {
    /// The trace ID, never zero.
    pub trace_id: u128,
    /// The span ID, never zero.
    pub span_id: u64,
}

impl From<RequestId> for SpanContext {
    fn from(request: RequestId) -> Self {
        Self { trace_id: request.trace_id(), span_id: request.span_id() }
    }
}

/// A client's span, from its `traceparent` header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TraceParent {
    /// The client's span.
    pub context: SpanContext,
    /// Whether the client records its trace.
    pub is_sampled: bool,
}

impl TraceParent {
    /// Parses a header as W3C Trace Context specifies. Returns `None` if it is invalid.
    pub(crate) fn parse(header: &[u8]) -> Option<Self> {
        let mut fields = std::str::from_utf8(header).ok()?.trim().split('-');
        let mut number = |digits: usize| {
            let is_hex = |field: &&str| field.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
            u128::from_str_radix(fields.next().filter(|field| field.len() == digits).filter(is_hex)?, 16).ok()
        };
        let version = number(2)?;
        let trace_id = number(32)?;
        let span_id = number(16)?;
        let flags = number(2)?;
        // Later versions may append fields.
        let is_valid_version = version != 0xff && (version > 0 || fields.next().is_none());
        let context = SpanContext { trace_id, span_id: u64::try_from(span_id).ok()? };
        (is_valid_version && trace_id != 0 && span_id != 0)
            .then_some(Self { context, is_sampled: flags & 1 == 1 })
    }
}

/// OpenTelemetry's span kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Serves a client's request.
    Server,
    /// Carries out work that another process requested asynchronously.
    Consumer,
    /// A step of its parent.
    Internal,
}

/// A span in progress. It is discarded unless [`Span::end`] is called.
#[derive(Debug, Clone)]
pub struct Span {
    /// The name, from a bounded set.
    pub name: String,
    /// The kind.
    pub kind: Kind,
    /// The span's own IDs.
    pub context: SpanContext,
    /// The parent in the same trace, or `None` for a root.
    pub parent_span_id: Option<u64>,
    /// A related span in another trace.
    pub link: Option<SpanContext>,
    /// The request that caused the span.
    pub request: RequestId,
    /// The start time.
    pub started_at: SystemTime,
    /// Attributes other than the request ID.
    pub attributes: Vec<(&'static str, String)>,
    /// Why the operation failed, if it did.
    pub error: Option<String>,
}

impl Span {
    /// Starts a span for work that `request` caused on another host. Returns `None` if tracing is off or the
    /// request is not sampled.
    #[must_use]
    pub fn caused_by(request: RequestId, name: &str) -> Option<Self> {
        exporter().filter(|_| request.is_sampled())?;
        Some(Self { kind: Kind::Consumer, ..Self::start(request, request.into(), name) })
    }

    /// Starts a step of this span.
    #[must_use]
    pub fn child(&self, name: &str) -> Self {
        Self::start(self.request, self.context, name)
    }

    pub(crate) fn start(request: RequestId, parent: SpanContext, name: &str) -> Self {
        Self {
            name: name.to_owned(),
            kind: Kind::Internal,
            context: SpanContext { span_id: rand::random_range(1..=u64::MAX), ..parent },
            parent_span_id: Some(parent.span_id),
            link: None,
            request,
            started_at: SystemTime::now(),
            attributes: Vec::new(),
            error: None,
        }
    }

    /// Adds an attribute.
    #[must_use]
    pub fn with(mut self, key: &'static str, value: impl ToString) -> Self {
        self.attributes.push((key, value.to_string()));
        self
    }

    /// Ends and exports the span.
    pub fn end(self, error: Option<String>) {
        if let Some(exporter) = exporter() {
            exporter.export(Self { error, ..self });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of the W3C specification.
    const HEADER: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";

    fn parse(header: &str) -> Option<TraceParent> {
        TraceParent::parse(header.as_bytes())
    }

    #[test]
    fn parses_traceparent() {
        let context =
            SpanContext { trace_id: 0x4bf9_2f35_77b3_4da6_a3ce_929d_0e0e_4736, span_id: 0xf0_67aa_0ba9_02b7 };
        assert_eq!(parse(HEADER), Some(TraceParent { context, is_sampled: true }));
        assert_eq!(parse(&HEADER.replace("-01", "-02")), Some(TraceParent { context, is_sampled: false }));
        assert_eq!(parse(&format!("cc{}-later", &HEADER[2..])), parse(HEADER));
    }

    #[test]
    fn ignores_invalid_traceparent() {
        let invalid = [
            String::new(),
            HEADER.to_uppercase(),
            format!("{HEADER}-later"),
            format!("ff{}", &HEADER[2..]),
            HEADER.replace("4bf92f3577b34da6a3ce929d0e0e4736", &"0".repeat(32)),
            HEADER.replace("00f067aa0ba902b7", &"0".repeat(16)),
            HEADER.replace("-4b", "-+b"),
            HEADER.replace("-4b", "-é"),
            HEADER.replace("-01", ""),
        ];
        for header in invalid {
            assert_eq!(parse(&header), None, "{header}");
        }
        assert_eq!(TraceParent::parse(b"\xff\xfe"), None);
    }
}
