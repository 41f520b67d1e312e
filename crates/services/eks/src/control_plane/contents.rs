//! The contents of the files and variables that the tasks of a control plane receive.

use super::{API_SERVER_PORT, ETCD_PEER_PORT};
use crate::driver::DriverError;
use crate::files::FileRequest;
use crate::pki::{Authority, Subject, kubeconfig};
use crate::stored::{ControlPlane, Member, Stage};
use serde_json::json;
use std::net::Ipv4Addr;
use std::time::Duration;

/// The agent answers these reviews, or forwards them to a master.
const WEBHOOKS: &str = "http://169.254.170.2/eks/v1";

/// Returns the content of a file. A `.pem` file has a new certificate and its key.
pub(crate) fn file(request: &FileRequest<'_>) -> Result<String, DriverError> {
    let FileRequest { control_plane: row, pki, .. } = request;
    let lifetime = Duration::from_secs(request.settings.certificate_lifetime_s.into());
    let issue = |authority: &Authority, user: &str, group: Option<&str>, hosts: &[String]| {
        authority.issue(Subject { user, group, hosts }, request.now, lifetime)
    };
    let local = |user: &str| {
        let credentials = issue(&pki.cluster, user, None, &[]);
        credentials.map(|it| pki.kubeconfig_with(&format!("https://127.0.0.1:{API_SERVER_PORT}"), &it))
    };
    let webhook = |path: &str| kubeconfig(&json!({"server": format!("{WEBHOOKS}/{path}")}), &json!({}));
    Ok(match request.name {
        "ca.crt" => pki.cluster.certificate.clone(),
        "ca.key" => pki.cluster.key.clone(),
        "etcd-ca.crt" => pki.etcd.certificate.clone(),
        "front-proxy-ca.crt" => pki.front_proxy.certificate.clone(),
        "service-account.key" => pki.service_account_key.clone(),
        "service-account.pub" => pki.service_account_public_key()?,
        "encryption.json" => encryption(&pki.encryption_key),
        "audit-policy.json" => audit_policy(),
        "apiserver.pem" => issue(&pki.cluster, "kube-apiserver", None, &api_server_hosts(request))?,
        "kubelet-client.pem" => {
            issue(&pki.cluster, "kube-apiserver-kubelet-client", Some("system:masters"), &[])?
        }
        "front-proxy-client.pem" => issue(&pki.front_proxy, "front-proxy-client", None, &[])?,
        "etcd-client.pem" => issue(&pki.etcd, "kube-apiserver-etcd-client", None, &[])?,
        "controller-manager.conf" => local("system:kube-controller-manager")?,
        "scheduler.conf" => local("system:kube-scheduler")?,
        "token-review.conf" => webhook("tokenreview"),
        "access-review.conf" => webhook("subjectaccessreview"),
        "etcd.pem" => {
            let hosts = [row.member_host(own_member(request)?), Ipv4Addr::LOCALHOST.to_string()];
            issue(&pki.etcd, "etcd", None, &hosts)?
        }
        "initial-cluster" => initial_cluster(row, own_member(request)?),
        "initial-cluster-state" => {
            if own_member(request)?.founds_cluster() { "new" } else { "existing" }.to_owned()
        }
        name => return Err(DriverError::Unexpected(format!("a control plane has no file '{name}'"))),
    })
}

fn own_member<'a>(request: &FileRequest<'a>) -> Result<&'a Member, DriverError> {
    let row = request.control_plane;
    let family = request.task.definition.family.as_str();
    let member = row.members.iter().find(|member| member.is_wanted() && row.member_name(member) == family);
    member.ok_or_else(|| DriverError::Unexpected("the task is no longer a member of etcd".to_owned()))
}

/// Returns the peers that a member uses if it has no data. Only a joining member has any. A voter that has lost its
/// data therefore exits, instead of voting without the entries that it has acknowledged.
fn initial_cluster(row: &ControlPlane, member: &Member) -> String {
    let is_peer = |other: &&Member| {
        other.number == member.number
            || member.stage() == Stage::Joining && (other.is_wanted() || other.stage() == Stage::Leaving)
    };
    let entry = |peer: &Member| format!("{}={}", row.member_name(peer), row.member_url(peer, ETCD_PEER_PORT));
    Vec::from_iter(row.members.iter().filter(is_peer).map(entry)).join(",")
}

fn api_server_hosts(request: &FileRequest<'_>) -> Vec<String> {
    let row = request.control_plane;
    let names = [
        "kubernetes",
        "kubernetes.default",
        "kubernetes.default.svc",
        "kubernetes.default.svc.cluster.local",
    ];
    let services =
        request.cluster.service_ipv4_cidr.split('/').next().and_then(|it| it.parse::<Ipv4Addr>().ok());
    let service = services.map(|first| Ipv4Addr::from_bits(first.to_bits() | 1));
    let addresses = [service, request.task.held_address(), Some(Ipv4Addr::LOCALHOST)].into_iter().flatten();
    let names = names.into_iter().chain(["localhost", &row.dns_name]).map(str::to_owned);
    names.chain(addresses.map(|address| address.to_string())).chain(row.addresses.iter().cloned()).collect()
}

/// Records who did what, but no objects, which can hold secrets. It omits the requests that only repeat.
fn audit_policy() -> String {
    let policy = json!({
        "apiVersion": "audit.k8s.io/v1",
        "kind": "Policy",
        "omitStages": ["RequestReceived"],
        "rules": [
            {"level": "None", "nonResourceURLs": ["/healthz*", "/livez*", "/readyz*"]},
            {"level": "None", "verbs": ["get", "update"], "resources": [{"group": "coordination.k8s.io"}]},
            {"level": "None", "verbs": ["get", "list"], "users": [barque_model::managed::PRINCIPAL]},
            {"level": "Metadata"},
        ],
    });
    policy.to_string()
}

fn encryption(key: &str) -> String {
    let config = json!({
        "apiVersion": "apiserver.config.k8s.io/v1",
        "kind": "EncryptionConfiguration",
        "resources": [{"resources": ["secrets"], "providers": [{"secretbox": {"keys": [{"name": "1", "secret": key}]}}]}],
    });
    config.to_string()
}
