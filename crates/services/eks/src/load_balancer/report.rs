//! Reports the state of a Service's load balancer in the Service's status and in events.
//!
//! An event accompanies each change of the condition, so the controller needs no memory of what it has reported.

use super::objects::{FINALIZER, Service};
use crate::driver::{DriverError, Progress};
use crate::kubernetes::Client;
use barque_model::Timestamp;
use serde_json::{Value, json};

const CONDITION: &str = "LoadBalancerReady";
/// Kubernetes limits the message of an event to 1 KiB.
const MESSAGE_LENGTH_MAX: usize = 900;

/// The state of a Service's load balancer.
#[derive(Debug)]
pub(super) enum Outcome {
    /// It serves all ports under this DNS name.
    Ready(String),
    /// It has no node yet, for this reason.
    Provisioning(String),
    /// It does not match the Service, for this reason.
    Failed(String),
}

/// Returns the change to a Service's status and the corresponding event, or `None` if the status is current.
pub(super) fn changes(service: &Service, outcome: &Outcome, now: Timestamp) -> Option<(Value, Value)> {
    let (status, kind, reason, message) = match outcome {
        Outcome::Ready(name) => {
            ("True", "Normal", "EnsuredLoadBalancer", format!("The load balancer is {name}."))
        }
        Outcome::Provisioning(reason) => ("False", "Normal", "EnsuringLoadBalancer", reason.clone()),
        Outcome::Failed(cause) => ("False", "Warning", "SyncLoadBalancerFailed", cause.clone()),
    };
    let message: String = message.chars().take(MESSAGE_LENGTH_MAX).collect();
    let hostname = if let Outcome::Ready(name) = outcome { Some(name) } else { None };
    let current = conditions(service).find(|condition| condition["type"] == CONDITION);
    if current.is_some_and(|it| it["reason"] == reason && it["message"] == message)
        && hostname
            .is_none_or(|name| service.status["loadBalancer"]["ingress"] == json!([{"hostname": name}]))
    {
        return None;
    }
    let time = jiff::Timestamp::from_second((now.0 / 1000).cast_signed()).unwrap_or_default().to_string();
    let condition = json!({"type": CONDITION, "status": status, "reason": reason, "message": message, "lastTransitionTime": time});
    let mut status = json!({"conditions": other_conditions(service).chain([&condition]).collect::<Vec<_>>()});
    if let Some(name) = hostname {
        status["loadBalancer"] = json!({"ingress": [{"hostname": name}]});
    }
    let metadata = &service.metadata;
    let event = json!({
        "metadata": {"generateName": format!("{}.", metadata.name)},
        "involvedObject": {
            "apiVersion": "v1", "kind": "Service",
            "namespace": metadata.namespace, "name": metadata.name, "uid": metadata.uid,
        },
        "source": {"component": "barque-service-controller"},
        "type": kind, "reason": reason, "message": message,
        "count": 1, "firstTimestamp": time, "lastTimestamp": time,
    });
    Some((status, event))
}

/// Brings the status up to date. Returns `Busy` if it has changed.
pub(super) async fn publish(
    client: &Client,
    service: &Service,
    outcome: &Outcome,
    now: Timestamp,
) -> Result<Progress, DriverError> {
    let Some((status, event)) = changes(service, outcome, now) else { return Ok(Progress::Idle) };
    patch_status(client, service, status).await?;
    // A namespace that is being deleted accepts no events.
    let path = format!("/api/v1/namespaces/{}/events", service.metadata.namespace);
    if let Err(error) = client.post(&path, &event).await {
        tracing::debug!(%error, service = service.path(), "failed to record an event");
    }
    Ok(Progress::Busy)
}

pub(super) async fn add_finalizer(client: &Client, service: &Service) -> Result<(), DriverError> {
    let finalizers = service.metadata.finalizers.iter().map(String::as_str).chain([FINALIZER]);
    set_finalizers(client, service, &service.metadata.resource_version, finalizers.collect()).await
}

/// Removes the load balancer from the status, and the finalizer.
pub(super) async fn release(client: &Client, service: &Service) -> Result<(), DriverError> {
    // Another controller uses the same finalizer for its class.
    if !service.is_ours() {
        return Ok(());
    }
    let conditions: Vec<_> = other_conditions(service).collect();
    let status = json!({"conditions": conditions, "loadBalancer": {"ingress": null}});
    let patched = patch_status(client, service, status).await?;
    let version = patched["metadata"]["resourceVersion"].as_str().unwrap_or_default();
    let finalizers = service.metadata.finalizers.iter().map(String::as_str).filter(|it| *it != FINALIZER);
    set_finalizers(client, service, version, finalizers.collect()).await
}

/// A merge patch replaces whole lists, so each is conditional on the version from which it was derived.
async fn patch_status(client: &Client, service: &Service, status: Value) -> Result<Value, DriverError> {
    let patch = json!({"metadata": {"resourceVersion": service.metadata.resource_version}, "status": status});
    Ok(client.patch(&format!("{}/status", service.path()), &patch).await?)
}

async fn set_finalizers(
    client: &Client,
    service: &Service,
    version: &str,
    finalizers: Vec<&str>,
) -> Result<(), DriverError> {
    let patch = json!({"metadata": {"resourceVersion": version, "finalizers": finalizers}});
    Ok(client.patch(&service.path(), &patch).await.map(drop)?)
}

fn conditions(service: &Service) -> impl Iterator<Item = &Value> {
    service.status["conditions"].as_array().into_iter().flatten()
}

fn other_conditions(service: &Service) -> impl Iterator<Item = &Value> {
    conditions(service).filter(|condition| condition["type"] != CONDITION)
}
