//! The access policies, which resemble the user-facing cluster roles of Kubernetes.
//!
//! Source: "Review access policy permissions" in the Amazon EKS User Guide. The group `extensions` is omitted,
//! because no supported version serves it.

use crate::stored::AccessEntry;
use serde::Deserialize;

/// The policy of a cluster's creator.
pub(crate) const CLUSTER_ADMIN: &str = "AmazonEKSClusterAdminPolicy";

/// Returns whether a policy allows a request. `None` is a request for a URL that is not a resource.
type Allows = fn(Option<&Request>) -> bool;

/// The policies, sorted by name.
pub(crate) const POLICIES: [(&str, Allows); 6] = [
    ("AmazonEKSAdminPolicy", |request| matches(&[VIEW, READ_SECRETS, EDIT, ADMIN], request)),
    ("AmazonEKSAdminViewPolicy", |request| request.is_some_and(Request::is_read)),
    (CLUSTER_ADMIN, |_| true),
    ("AmazonEKSEditPolicy", |request| matches(&[VIEW, READ_SECRETS, EDIT], request)),
    ("AmazonEKSSecretReaderPolicy", |request| matches(&[READ_SECRETS], request)),
    ("AmazonEKSViewPolicy", |request| matches(&[VIEW], request)),
];

/// Verbs, an API group, and resources of that group. Verbs and resources are separated by spaces.
type Rule = (&'static str, &'static str, &'static str);

const READ: &str = "get list watch";
const WRITE: &str = "create update patch delete deletecollection";
/// The subresources that open a connection to a pod, a node or a Service. A WebSocket needs only the verb `get`.
const CONNECT: &str = "attach exec portforward proxy";

const VIEW: &[Rule] = &[
    (READ, "", "bindings configmaps endpoints events limitranges serviceaccounts"),
    (READ, "", "namespaces namespaces/status resourcequotas resourcequotas/status"),
    (READ, "", "persistentvolumeclaims persistentvolumeclaims/status"),
    (READ, "", "pods pods/log pods/status services services/status"),
    (READ, "", "replicationcontrollers replicationcontrollers/scale replicationcontrollers/status"),
    (READ, "apps", "controllerrevisions daemonsets daemonsets/status"),
    (READ, "apps", "deployments deployments/scale deployments/status"),
    (READ, "apps", "replicasets replicasets/scale replicasets/status"),
    (READ, "apps", "statefulsets statefulsets/scale statefulsets/status"),
    (READ, "autoscaling", "horizontalpodautoscalers horizontalpodautoscalers/status"),
    (READ, "batch", "cronjobs cronjobs/status jobs jobs/status"),
    (READ, "discovery.k8s.io", "endpointslices"),
    (READ, "networking.k8s.io", "ingresses ingresses/status networkpolicies"),
    (READ, "policy", "poddisruptionbudgets poddisruptionbudgets/status"),
];

const READ_SECRETS: &[Rule] = &[(READ, "", "secrets")];

const EDIT: &[Rule] = &[
    ("impersonate", "", "serviceaccounts"),
    (READ, "", "pods/attach pods/exec pods/portforward pods/proxy services/proxy"),
    (WRITE, "", "pods/attach pods/exec pods/portforward pods/proxy services/proxy"),
    (WRITE, "", "configmaps events persistentvolumeclaims pods secrets serviceaccounts services"),
    (WRITE, "", "replicationcontrollers replicationcontrollers/scale"),
    (WRITE, "apps", "daemonsets deployments deployments/rollback deployments/scale"),
    (WRITE, "apps", "replicasets replicasets/scale statefulsets statefulsets/scale"),
    (WRITE, "autoscaling", "horizontalpodautoscalers"),
    (WRITE, "batch", "cronjobs jobs"),
    (WRITE, "networking.k8s.io", "ingresses networkpolicies"),
    (WRITE, "policy", "poddisruptionbudgets"),
];

const ADMIN: &[Rule] = &[
    ("create", "authorization.k8s.io", "localsubjectaccessreviews"),
    (READ, "rbac.authorization.k8s.io", "rolebindings roles"),
    (WRITE, "rbac.authorization.k8s.io", "rolebindings roles"),
];

/// The `resourceAttributes` of a `SubjectAccessReview`.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Request {
    /// Empty for a resource of the whole cluster, and for a request across all namespaces.
    namespace: String,
    verb: String,
    group: String,
    resource: String,
    subresource: String,
}

impl Request {
    fn is_read(&self) -> bool {
        has(READ, &self.verb) && !has(CONNECT, &self.subresource)
    }
}

fn has(list: &str, item: &str) -> bool {
    list.split(' ').any(|each| each == item)
}

fn matches(rule_sets: &[&[Rule]], request: Option<&Request>) -> bool {
    let Some(Request { verb, group, resource, subresource, .. }) = request else { return false };
    let resource =
        if subresource.is_empty() { resource.clone() } else { format!("{resource}/{subresource}") };
    let mut rules = rule_sets.iter().copied().flatten();
    rules.any(|(verbs, own_group, resources)| {
        own_group == group && has(verbs, verb) && has(resources, &resource)
    })
}

/// Returns the ARN of a policy.
pub(crate) fn arn(name: &str) -> String {
    format!("arn:aws:eks::aws:cluster-access-policy/{name}")
}

fn is_in_scope(namespaces: &[String], request: Option<&Request>) -> bool {
    let namespace = request.map(|request| request.namespace.as_str()).filter(|name| !name.is_empty());
    let covers = |pattern: &String, name: &str| {
        pattern.strip_suffix('*').map_or(pattern == name, |start| name.starts_with(start))
    };
    namespaces.is_empty()
        || namespace.is_some_and(|name| namespaces.iter().any(|pattern| covers(pattern, name)))
}

/// Returns the name of a policy of `entry` that allows the request.
pub(super) fn allowing(entry: &AccessEntry, request: Option<&Request>) -> Option<&'static str> {
    let applies =
        |name: &str| entry.policies.get(name).is_some_and(|scope| is_in_scope(&scope.namespaces, request));
    POLICIES.into_iter().find(|(name, allows)| applies(name) && allows(request)).map(|(name, _)| name)
}
