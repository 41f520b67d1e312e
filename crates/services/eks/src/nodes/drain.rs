//! Cordons a node and evicts its pods. Each call makes one attempt, and does not wait.

use super::observe::is_ready;
use crate::driver::DriverError;
use crate::kubernetes::Client;
use serde_json::{Value, json};

const EXCLUDE_LABEL: &str = "node.kubernetes.io/exclude-from-external-load-balancers";

/// What remains on a node.
#[derive(Debug, Default)]
pub(super) struct Remainder {
    /// The pods that have yet to stop, as `NAMESPACE/NAME`.
    pub(super) pods: Vec<String>,
    /// Those whose eviction was refused.
    pub(super) protected: Vec<String>,
}

/// Takes a node out of scheduling and load balancing, or returns it to them.
pub(super) async fn cordon(client: &Client, name: &str, is_cordoned: bool) -> Result<(), DriverError> {
    let patch = json!({
        "metadata": {"labels": {EXCLUDE_LABEL: is_cordoned.then_some("true")}},
        "spec": {"unschedulable": is_cordoned.then_some(true)},
    });
    client.patch(&format!("/api/v1/nodes/{name}"), &patch).await?;
    Ok(())
}

/// Evicts the pods of the Node `object`. With `force`, it deletes those that a PodDisruptionBudget protects.
pub(super) async fn drain(
    client: &Client,
    name: &str,
    object: &Value,
    force: bool,
) -> Result<Remainder, DriverError> {
    if object["spec"]["unschedulable"] != true || object["metadata"]["labels"][EXCLUDE_LABEL].is_null() {
        cordon(client, name, true).await?;
    }
    let list = client.get(&format!("/api/v1/pods?fieldSelector=spec.nodeName%3D{name}")).await?;
    let mut remainder = Remainder::default();
    for pod in
        list["items"].as_array().into_iter().flatten().filter(|pod| delays_drain(pod, is_ready(object)))
    {
        let metadata = &pod["metadata"];
        let [namespace, pod] = ["namespace", "name"].map(|key| metadata[key].as_str().unwrap_or_default());
        remainder.pods.push(format!("{namespace}/{pod}"));
        if !metadata["deletionTimestamp"].is_null() {
            continue;
        }
        let path = format!("/api/v1/namespaces/{namespace}/pods/{pod}");
        let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod},
            "deleteOptions": {"preconditions": {"uid": metadata["uid"]}}});
        let Err(error) = client.post(&format!("{path}/eviction"), &eviction).await else { continue };
        match error.status() {
            // The pod is gone, or another has its name.
            Some(404 | 409) => {}
            Some(_) if force => client.delete(&path).await?,
            Some(_) => remainder.protected.push(format!("{namespace}/{pod}")),
            None => return Err(error.into()),
        }
    }
    Ok(remainder)
}

/// Returns whether a drain waits for the pod. A node that is not ready cannot confirm that a pod has stopped.
fn delays_drain(pod: &Value, is_node_ready: bool) -> bool {
    let metadata = &pod["metadata"];
    let mut owners = metadata["ownerReferences"].as_array().into_iter().flatten();
    let belongs_to_node = owners.any(|owner| matches!(owner["kind"].as_str(), Some("DaemonSet" | "Node")));
    let has_ended = matches!(pod["status"]["phase"].as_str(), Some("Succeeded" | "Failed"));
    !belongs_to_node && !has_ended && (is_node_ready || metadata["deletionTimestamp"].is_null())
}
