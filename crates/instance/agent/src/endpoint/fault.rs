//! Lets a task with `enableFaultInjection` impair its own network, through `${ECS_AGENT_URI}/fault/v1/KIND/VERB`.
//!
//! The paths, members, statuses and status codes are those of Amazon's agent.

use super::caller::Caller;
use super::state::ActiveListener;
use crate::fault::FaultError;
use crate::naming::scope;
use axum::Json;
use axum::body::to_bytes;
use axum::extract::Request;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use barque_host::fault::FaultError as HostError;
use barque_proto::types::v1::TaskFault;
use barque_proto::types::v1::task_fault::{BlackholePort, Destinations, Kind, Latency, PacketLoss};
use barque_streams::task_fault::DURATION_MAX;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use std::sync::Arc;
use std::time::Instant;

/// Limits a request to some hundred sources, each of which becomes a rule in the kernel.
const BODY_BYTES_MAX: usize = 8 << 10;

const BLACKHOLE: &str = "network-blackhole-port";
const LATENCY: &str = "network-latency";
const PACKET_LOSS: &str = "network-packet-loss";

/// A status code and the message for the member `Error`.
struct Failure(StatusCode, String);

impl Failure {
    fn bad_request(message: impl Into<String>) -> Self {
        Self(StatusCode::BAD_REQUEST, message.into())
    }
}

impl From<FaultError> for Failure {
    fn from(error: FaultError) -> Self {
        let is_invalid = matches!(
            error,
            FaultError::Invalid(_) | FaultError::Unresolved(_) | FaultError::Host(HostError::HostNetwork)
        );
        let is_conflict =
            matches!(error, FaultError::Host(HostError::LatencyInEffect | HostError::TooMany(_)));

        let status = match (is_invalid, is_conflict) {
            (true, _) => StatusCode::BAD_REQUEST,
            (_, true) => StatusCode::CONFLICT,
            _ => StatusCode::INTERNAL_SERVER_ERROR,
        };
        Self(status, error.to_string())
    }
}

/// The members of all requests. Amazon's agent ignores the case of their names.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Body {
    port: Option<u16>,
    protocol: Option<String>,
    #[serde(rename = "traffictype")]
    traffic_type: Option<String>,
    #[serde(rename = "delaymilliseconds")]
    delay_ms: Option<u32>,
    #[serde(rename = "jittermilliseconds")]
    jitter_ms: Option<u32>,
    #[serde(rename = "losspercent")]
    loss_percent: Option<u32>,
    #[serde(rename = "flowspercent")]
    flows_percent: Option<u32>,
    sources: Option<Vec<String>>,
    #[serde(rename = "sourcestofilter")]
    sources_to_filter: Option<Vec<String>>,
}

fn required<T>(value: Option<T>, member: &str) -> Result<T, Failure> {
    value.ok_or_else(|| Failure::bad_request(format!("required parameter {member} is missing")))
}

/// Returns whether `value` is the second of two `choices`.
fn is_second(value: Option<&str>, member: &str, choices: [&str; 2]) -> Result<bool, Failure> {
    let value = required(value, member)?;
    let invalid = || Failure::bad_request(format!("invalid value {value:.64} for parameter {member}"));
    choices.contains(&value).then_some(value == choices[1]).ok_or_else(invalid)
}

impl Body {
    async fn read(request: Request) -> Result<Self, Failure> {
        let bytes = to_bytes(request.into_body(), BODY_BYTES_MAX).await;
        let bytes = bytes.map_err(|error| Failure::bad_request(error.to_string()))?;
        if bytes.is_empty() {
            return Ok(Self::default());
        }

        let parse = |members: Map<String, Value>| {
            let members = members.into_iter().map(|(name, value)| (name.to_ascii_lowercase(), value));
            serde_json::from_value(Value::Object(members.collect()))
        };
        let body = serde_json::from_slice(&bytes).and_then(parse);
        body.map_err(|error| Failure::bad_request(format!("failed to decode the request: {error}")))
    }

    fn blackhole(&self) -> Result<BlackholePort, Failure> {
        Ok(BlackholePort {
            port: required(self.port, "Port")?.into(),
            udp: is_second(self.protocol.as_deref(), "Protocol", ["tcp", "udp"])?,
            egress: is_second(self.traffic_type.as_deref(), "TrafficType", ["ingress", "egress"])?,
            excluded: self.sources_to_filter.clone().unwrap_or_default(),
        })
    }

    fn destinations(&self) -> Result<Destinations, Failure> {
        if self.flows_percent == Some(0) {
            return Err(Failure::bad_request("invalid value 0 for parameter FlowsPercent"));
        }

        Ok(Destinations {
            included: required(self.sources.clone().filter(|sources| !sources.is_empty()), "Sources")?,
            excluded: self.sources_to_filter.clone().unwrap_or_default(),
            flows_percent: self.flows_percent.unwrap_or_default(),
        })
    }

    /// Returns the name of the fault that the request addresses.
    fn name(&self, kind: &str) -> Result<String, Failure> {
        if kind != BLACKHOLE {
            return Ok(kind.to_owned());
        }

        let BlackholePort { port, udp, egress, .. } = self.blackhole()?;
        Ok(format!(
            "{}-{}-{port}",
            if egress { "egress" } else { "ingress" },
            if udp { "udp" } else { "tcp" }
        ))
    }

    fn fault(&self, kind: &str) -> Result<TaskFault, Failure> {
        let kind = match kind {
            BLACKHOLE => Kind::BlackholePort(self.blackhole()?),
            LATENCY => Kind::Latency(Latency {
                delay_ms: required(self.delay_ms, "DelayMilliseconds")?,
                jitter_ms: required(self.jitter_ms, "JitterMilliseconds")?,
                destinations: Some(self.destinations()?),
            }),
            _ => Kind::PacketLoss(PacketLoss {
                percent: required(self.loss_percent, "LossPercent")?,
                destinations: Some(self.destinations()?),
            }),
        };
        Ok(TaskFault { kind: Some(kind) })
    }
}

/// Serves a request from the container with the path ID `id`.
pub(super) async fn handle(
    listener: &Arc<ActiveListener>,
    id: &str,
    kind: &str,
    verb: &str,
    request: Request,
) -> Result<Response, Response> {
    if ![BLACKHOLE, LATENCY, PACKET_LOSS].contains(&kind) || !["start", "stop", "status"].contains(&verb) {
        return Err(StatusCode::NOT_FOUND.into_response());
    }
    if request.method() != Method::POST {
        return Err(StatusCode::METHOD_NOT_ALLOWED.into_response());
    }

    let caller = Caller::admit(listener, listener.resolve_path_id(id))?;
    match serve(caller, kind, verb, request).await {
        Ok(status) => Ok(Json(json!({ "Status": status })).into_response()),
        Err(Failure(status, message)) => Err((status, Json(json!({ "Error": message }))).into_response()),
    }
}

async fn serve(
    caller: Option<Caller>,
    kind: &str,
    verb: &str,
    request: Request,
) -> Result<&'static str, Failure> {
    let unknown = || Failure(StatusCode::NOT_FOUND, "unable to find the task of this request".to_owned());
    let caller = caller.ok_or_else(unknown)?.started().await;
    let endpoint = &caller.listener.endpoint;

    if caller.view.state.definition.spec.enable_fault_injection != Some(true) {
        let arn = scope(&endpoint.session.lock().identity).task(&caller.view.cluster, caller.view.id);
        return Err(Failure::bad_request(format!("enableFaultInjection is not enabled for task: {arn}")));
    }

    let body = Body::read(request).await?;
    let name = body.name(kind)?;
    let target = endpoint.faults.target(caller.view.id).await?;
    let running = target.network_faults().await?;
    let is_running = |name: &str| running.iter().any(|other| other == name);

    if verb == "status" {
        return Ok(if is_running(&name) { "running" } else { "not-running" });
    }
    if verb == "stop" {
        return Ok(target.stop(&name).await.map(|()| "stopped")?);
    }

    let fault = body.fault(kind)?;
    let conflict = [LATENCY, PACKET_LOSS].into_iter().find(|other| kind != BLACKHOLE && is_running(other));
    if let Some(other) = conflict {
        let message = format!("There is already one {} fault running", other.replace('-', " "));
        return Err(Failure(StatusCode::CONFLICT, message));
    }

    target.start(&name, &fault, Instant::now() + DURATION_MAX).await?;
    Ok("running")
}
