//! Exports spans over OTLP/HTTP, as configured by OpenTelemetry's standard environment variables.

use crate::error::Error;
use barque_telemetry::trace::{self, Exporter, Kind, Span, TraceParent};
use opentelemetry::trace::{
    Link, SpanContext, SpanId, SpanKind, Status, TraceContextExt, TraceFlags, TraceState,
};
use opentelemetry::{Context, InstrumentationScope, Key, KeyValue};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::resource::{EnvResourceDetector, TelemetryResourceDetector};
use opentelemetry_sdk::trace::{
    BatchSpanProcessor, Config, SamplingDecision, ShouldSample, SpanData, SpanEvents, SpanExporter,
    SpanLinks, SpanProcessor,
};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::SystemTime;

/// Sends the remaining spans when it is dropped.
#[must_use = "spans are flushed when the guard is dropped"]
pub(crate) struct FlushGuard;

impl Drop for FlushGuard {
    fn drop(&mut self) {
        if let Some(exporter) = trace::exporter() {
            exporter.flush();
        }
    }
}

/// Starts the export if the environment requests it. An invalid setting is logged and leaves tracing off,
/// because it must not keep a master or agent from starting. `instance` defaults to the host name.
pub(crate) fn start(service: &'static str, instance: Option<&str>) -> FlushGuard {
    let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    match is_requested(variable).and_then(|is_on| is_on.then(|| Otlp::new(service, instance)).transpose()) {
        Ok(None) => {}
        Ok(Some(exporter)) => {
            trace::install(Box::new(exporter));
            tracing::info!("exporting traces over OTLP");
        }
        Err(error) => tracing::error!(%error, "failed to set up the export of traces; continuing without it"),
    }
    FlushGuard
}

/// Returns whether the variables turn the export on.
fn is_requested(variable: impl Fn(&str) -> Option<String>) -> Result<bool, Error> {
    let setting = |name: &str| {
        variable(&format!("OTEL_EXPORTER_OTLP_TRACES_{name}"))
            .or_else(|| variable(&format!("OTEL_EXPORTER_OTLP_{name}")))
    };
    let is_selected = match variable("OTEL_TRACES_EXPORTER") {
        Some(exporters) => exporters.split(',').any(|exporter| exporter.trim() == "otlp"),
        None => setting("ENDPOINT").is_some(),
    };
    if !is_selected || variable("OTEL_SDK_DISABLED").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
        return Ok(false);
    }
    match setting("PROTOCOL").filter(|protocol| protocol != "http/protobuf") {
        None => Ok(true),
        Some(protocol) => Err(format!(
            "the OTLP protocol {protocol} is not supported: use http/protobuf, usually on port 4318"
        )
        .into()),
    }
}

/// Passes spans to the SDK's batch processor, which has a bounded queue and its own thread. The SDK's tracer
/// is not used, because it would generate the IDs that Barque derives from request IDs.
struct Otlp {
    sampler: Box<dyn ShouldSample>,
    processor: BatchSpanProcessor,
}

impl Otlp {
    fn new(service: &'static str, instance: Option<&str>) -> Result<Self, Error> {
        // An error means that the provider is already installed.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let inner = opentelemetry_otlp::SpanExporter::builder().with_http().build()?;
        let mut processor =
            BatchSpanProcessor::builder(Logged { inner, is_failing: AtomicBool::new(false) }).build();
        let name = std::env::var("OTEL_SERVICE_NAME").ok().filter(|name| !name.is_empty());
        let instance =
            instance.map(str::to_owned).or_else(|| nix::unistd::gethostname().ok()?.into_string().ok());
        let resource = Resource::builder_empty()
            .with_service_name(service)
            .with_attribute(KeyValue::new("service.version", env!("CARGO_PKG_VERSION")))
            .with_attributes(instance.map(|instance| KeyValue::new("service.instance.id", instance)))
            .with_detectors(&[Box::new(TelemetryResourceDetector), Box::new(EnvResourceDetector::new())])
            .with_attributes(name.map(|name| KeyValue::new("service.name", name)));
        processor.set_resource(&resource.build());
        Ok(Self { sampler: Config::default().sampler, processor })
    }
}

fn span_context(context: trace::SpanContext, is_sampled: bool, is_remote: bool) -> SpanContext {
    let flags = TraceFlags::default().with_sampled(is_sampled);
    SpanContext::new(context.trace_id.into(), context.span_id.into(), flags, is_remote, TraceState::NONE)
}

impl Exporter for Otlp {
    fn should_sample(&self, trace_id: u128, parent: Option<TraceParent>) -> bool {
        let parent = parent.map(|parent| {
            Context::new().with_remote_span_context(span_context(parent.context, parent.is_sampled, true))
        });
        let result =
            self.sampler.should_sample(parent.as_ref(), trace_id.into(), "", &SpanKind::Server, &[], &[]);
        result.decision == SamplingDecision::RecordAndSample
    }

    fn export(&self, span: Span) {
        let attributes = span.attributes.into_iter().chain([("barque.request_id", span.request.to_string())]);
        let mut links = SpanLinks::default();
        links.links.extend(span.link.map(|link| Link::with_context(span_context(link, true, false))));
        self.processor.on_end(SpanData {
            span_context: span_context(span.context, true, false),
            parent_span_id: span.parent_span_id.map_or(SpanId::INVALID, SpanId::from),
            parent_span_is_remote: span.parent_span_id.is_some() && span.kind != Kind::Internal,
            span_kind: match span.kind {
                Kind::Server => SpanKind::Server,
                Kind::Consumer => SpanKind::Consumer,
                Kind::Internal => SpanKind::Internal,
            },
            name: span.name.into(),
            start_time: span.started_at,
            end_time: SystemTime::now().max(span.started_at),
            attributes: attributes
                .map(|(key, value)| KeyValue::new(Key::from_static_str(key), value))
                .collect(),
            dropped_attributes_count: 0,
            events: SpanEvents::default(),
            links,
            status: span.error.map_or(Status::Unset, Status::error),
            instrumentation_scope: InstrumentationScope::builder("barque").build(),
        });
    }

    fn flush(&self) {
        // `Logged` reports the failure.
        let _ = self.processor.force_flush();
    }
}

/// Logs one line when the export starts to fail and one when it recovers.
#[derive(Debug)]
struct Logged {
    inner: opentelemetry_otlp::SpanExporter,
    is_failing: AtomicBool,
}

impl SpanExporter for Logged {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        let result = self.inner.export(batch).await;
        match (self.is_failing.swap(result.is_err(), Ordering::Relaxed), &result) {
            (false, Err(error)) => {
                tracing::warn!(%error, "failed to export spans; dropping them until the receiver recovers")
            }
            (true, Ok(())) => tracing::info!("the export of spans has recovered"),
            (false, Ok(())) | (true, Err(_)) => {}
        }
        result
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.inner.set_resource(resource);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decide(variables: &[(&str, &str)]) -> Option<bool> {
        let find =
            |name: &str| variables.iter().find(|(key, _)| *key == name).map(|(_, value)| (*value).to_owned());
        is_requested(find).ok()
    }

    #[test]
    fn export_is_off_unless_requested() {
        let endpoint = ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://collector:4318");
        assert_eq!(decide(&[]), Some(false));
        assert_eq!(
            decide(&[("OTEL_SERVICE_NAME", "a"), ("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc")]),
            Some(false)
        );
        assert_eq!(decide(&[endpoint]), Some(true));
        assert_eq!(decide(&[("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "http://a/v1/traces")]), Some(true));
        assert_eq!(decide(&[("OTEL_TRACES_EXPORTER", "otlp")]), Some(true));
        assert_eq!(decide(&[endpoint, ("OTEL_TRACES_EXPORTER", "none")]), Some(false));
        assert_eq!(decide(&[endpoint, ("OTEL_SDK_DISABLED", "TRUE")]), Some(false));
        assert_eq!(decide(&[endpoint, ("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc")]), None);
    }
}
