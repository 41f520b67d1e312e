//! Reports the state of a load balancer in the status of its objects, and in events.

use super::objects::{FINALIZER, Ingress, Service};
use super::plan::{Request, Source};
use crate::driver::{DriverError, Progress};
use crate::kubernetes::{Client, Event};
use serde_json::{Value, json};

const CONDITION: &str = "LoadBalancerReady";

/// The state of a load balancer.
#[derive(Debug)]
pub(super) enum Outcome {
    /// It serves all ports under this DNS name.
    Ready(String),
    /// It has no node yet, for this reason.
    Provisioning(String),
    /// It does not match its objects, for this reason.
    Failed(String),
}

impl Outcome {
    fn event(&self) -> Event {
        match self {
            Self::Ready(name) => {
                Event::normal("EnsuredLoadBalancer", format!("The load balancer is {name}."))
            }
            Self::Provisioning(reason) => Event::normal("EnsuringLoadBalancer", reason),
            Self::Failed(cause) => Event::warning("SyncLoadBalancerFailed", cause),
        }
    }

    /// Returns the member `loadBalancer` for an object's status, if that needs to change.
    fn address(&self, status: &Value) -> Option<Value> {
        let Self::Ready(name) = self else { return None };
        Some(json!({"ingress": [{"hostname": name}]})).filter(|it| *it != status["loadBalancer"])
    }
}

/// Brings the objects of a request up to date. Returns `Busy` if one has changed.
pub(super) async fn publish(
    client: &Client,
    request: &Request<'_>,
    outcome: &Outcome,
) -> Result<Progress, DriverError> {
    let mut progress = Progress::Idle;
    let mut references = Vec::new();

    match &request.source {
        Source::Service(service) => {
            references.push(service.metadata.reference("v1", "Service"));
            if let Some(status) = service_status(service, outcome, &client.timestamp()) {
                patch_status(client, service, status).await?;
                progress = Progress::Busy;
            }
        }
        Source::Ingresses(members) => {
            for ingress in members {
                references.push(ingress.metadata.reference("networking.k8s.io/v1", "Ingress"));
                progress = progress.and(publish_address(client, ingress, outcome).await?);
            }
        }
    }

    // An Ingress has no condition that would keep a failure, so its event is renewed when it expires.
    let is_news =
        progress == Progress::Busy || request.identity.is_ingress && !matches!(outcome, Outcome::Ready(_));
    let warnings = request.spec.iter().flat_map(|spec| &spec.warnings);
    let events = Vec::from_iter(
        warnings.map(|it| Event::warning("SettingIgnored", it)).chain(is_news.then(|| outcome.event())),
    );
    for reference in &references {
        for event in &events {
            client.record(reference, event).await;
        }
    }
    Ok(progress)
}

async fn publish_address(
    client: &Client,
    ingress: &Ingress,
    outcome: &Outcome,
) -> Result<Progress, DriverError> {
    let Some(address) = outcome.address(&ingress.status) else { return Ok(Progress::Idle) };

    let metadata = &ingress.metadata;
    let path = format!(
        "/apis/networking.k8s.io/v1/namespaces/{}/ingresses/{}/status",
        metadata.namespace, metadata.name
    );
    client.patch(&path, &json!({"status": {"loadBalancer": address}})).await?;
    Ok(Progress::Busy)
}

/// Returns the change to a Service's status, or `None` if the status is current.
pub(super) fn service_status(service: &Service, outcome: &Outcome, time: &str) -> Option<Value> {
    let Event { reason, message, .. } = outcome.event();
    let address = outcome.address(&service.status);
    let current = conditions(service).find(|condition| condition["type"] == CONDITION);
    if address.is_none() && current.is_some_and(|it| it["reason"] == reason && it["message"] == message) {
        return None;
    }

    let status = if matches!(outcome, Outcome::Ready(_)) { "True" } else { "False" };
    let condition = json!({"type": CONDITION, "status": status, "reason": reason, "message": message, "lastTransitionTime": time});
    let mut status = json!({"conditions": other_conditions(service).chain([&condition]).collect::<Vec<_>>()});
    if let Some(address) = address {
        status["loadBalancer"] = address;
    }
    Some(status)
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
