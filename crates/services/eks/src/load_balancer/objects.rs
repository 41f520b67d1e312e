//! The parts of Kubernetes objects that the controller reads.

use crate::kubernetes::{Client, Error};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The finalizer with which Kubernetes lets a controller delete a load balancer before its Service.
pub(super) const FINALIZER: &str = "service.kubernetes.io/load-balancer-cleanup";
/// The class of the AWS Load Balancer Controller.
const CLASS: &str = "service.k8s.aws/nlb";

/// The controller that an IngressClass names, which is also that of AWS.
const INGRESS_CONTROLLER: &str = "ingress.k8s.aws/alb";

/// The objects that ask for load balancers.
#[derive(Debug, Default)]
pub(super) struct Objects {
    /// The Services of type LoadBalancer and, if there are Ingresses, all others.
    pub(super) services: Vec<Service>,
    /// The Ingresses of this controller.
    pub(super) ingresses: Vec<Ingress>,
}

impl Objects {
    pub(super) async fn list(client: &Client) -> Result<Self, Error> {
        let mut ingresses: Vec<Ingress> = client.list("/apis/networking.k8s.io/v1/ingresses").await?;
        if !ingresses.is_empty() {
            let classes: Vec<Value> = client.list("/apis/networking.k8s.io/v1/ingressclasses").await?;
            ingresses
                .retain(|ingress| ingress.metadata.deletion_timestamp.is_none() && ingress.is_ours(&classes));
        }

        let selector = if ingresses.is_empty() { "?fieldSelector=spec.type%3DLoadBalancer" } else { "" };
        Ok(Self { services: client.list(&format!("/api/v1/services{selector}")).await?, ingresses })
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Metadata {
    pub(super) namespace: String,
    pub(super) name: String,
    pub(super) uid: String,
    pub(super) resource_version: String,
    pub(super) creation_timestamp: String,
    pub(super) deletion_timestamp: Option<String>,
    pub(super) finalizers: Vec<String>,
    pub(super) labels: BTreeMap<String, String>,
    pub(super) annotations: BTreeMap<String, String>,
}

impl Metadata {
    /// Returns the `ObjectReference` of an event.
    pub(super) fn reference(&self, api_version: &str, kind: &str) -> Value {
        json!({"apiVersion": api_version, "kind": kind, "namespace": self.namespace, "name": self.name, "uid": self.uid})
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Service {
    pub(super) metadata: Metadata,
    pub(super) spec: ServiceSpec,
    pub(super) status: Value,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ServiceSpec {
    pub(super) r#type: String,
    pub(super) ports: Vec<ServicePort>,
    pub(super) load_balancer_class: Option<String>,
    #[serde(rename = "loadBalancerIP")]
    pub(super) load_balancer_ip: String,
    pub(super) load_balancer_source_ranges: Vec<String>,
    pub(super) health_check_node_port: u16,
    pub(super) session_affinity: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ServicePort {
    pub(super) name: String,
    pub(super) port: u16,
    pub(super) node_port: u16,
    pub(super) protocol: String,
}

impl Service {
    /// Returns whether the Service leaves its load balancer to this controller.
    pub(super) fn is_ours(&self) -> bool {
        self.spec.load_balancer_class.as_ref().is_none_or(|class| class == CLASS)
    }

    pub(super) const fn is_deleting(&self) -> bool {
        self.metadata.deletion_timestamp.is_some()
    }

    pub(super) fn has_finalizer(&self) -> bool {
        self.metadata.finalizers.iter().any(|finalizer| finalizer == FINALIZER)
    }

    pub(super) fn path(&self) -> String {
        service_path(&self.metadata.namespace, &self.metadata.name)
    }
}

/// Returns the path of a Service. Kubernetes restricts both names to DNS labels.
pub(super) fn service_path(namespace: &str, name: &str) -> String {
    format!("/api/v1/namespaces/{namespace}/services/{name}")
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Ingress {
    pub(super) metadata: Metadata,
    pub(super) spec: Value,
    pub(super) status: Value,
}

impl Ingress {
    /// The name `alb` needs no IngressClass, so deleting that by mistake deletes no load balancer.
    fn is_ours(&self, classes: &[Value]) -> bool {
        let annotation = self.metadata.annotations.get("kubernetes.io/ingress.class").map(String::as_str);
        let Some(name) = annotation.or(self.spec["ingressClassName"].as_str()) else { return false };

        let class = classes.iter().find(|class| class["metadata"]["name"] == name);
        class.map_or(name == "alb", |class| class["spec"]["controller"] == INGRESS_CONTROLLER)
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Node {
    pub(super) metadata: Metadata,
    pub(super) status: NodeStatus,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct NodeStatus {
    pub(super) addresses: Vec<NodeAddress>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct NodeAddress {
    pub(super) r#type: String,
    pub(super) address: String,
}
