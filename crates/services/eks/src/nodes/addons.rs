//! CoreDNS and the permissions of kube-proxy. They are installed once, and then belong to the cluster's users.

use crate::driver::DriverError;
use crate::kubernetes::Client;
use crate::stored::Cluster;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;

/// Created last, so it also records that the installation is complete.
const PROXY_BINDING: &str = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/eks:kube-proxy";
/// The position of the DNS Service's address in the range of Services.
const DNS_OFFSET: u32 = 10;

#[derive(Deserialize)]
struct Manifests {
    /// The objects by path.
    dns: BTreeMap<String, Value>,
    proxy: Value,
}

/// Returns the address of the cluster's DNS Service.
pub(super) fn dns_address(cluster: &Cluster) -> Result<Ipv4Addr, DriverError> {
    let range = &cluster.service_ipv4_cidr;
    let first = range.split_once('/').and_then(|(first, _)| first.parse::<Ipv4Addr>().ok());
    let address = first.map(|first| Ipv4Addr::from_bits(first.to_bits() | DNS_OFFSET));
    address.ok_or_else(|| DriverError::Unexpected(format!("the range of Services, '{range}', is invalid")))
}

pub(super) async fn install(client: &Client, cluster: &Cluster) -> Result<(), DriverError> {
    if !cluster.bootstrap_addons {
        return Ok(());
    }
    match client.get(PROXY_BINDING).await {
        Err(error) if error.status() == Some(404) => {}
        other => return Ok(other.map(drop)?),
    }
    let text = include_str!("addons.json").replace("$CLUSTER_DNS", &dns_address(cluster)?.to_string());
    let manifests: Manifests = serde_json::from_str(&text)
        .map_err(|error| DriverError::Unexpected(format!("failed to parse the add-ons: {error}")))?;
    for (path, object) in &manifests.dns {
        client.apply(path, object).await?;
    }
    client.apply(PROXY_BINDING, &manifests.proxy).await?;
    Ok(())
}
