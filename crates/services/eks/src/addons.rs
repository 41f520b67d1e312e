//! The add-ons: the Kubernetes objects through which a cluster uses what Barque runs.
//!
//! An add-on's objects are applied when it is created or overwritten, and then belong to the cluster's users. A ConfigMap
//! records what has been applied, so a cluster that is restored from an older snapshot gets the objects again.

mod admission;

use crate::driver::{ClusterContext, DriverError, Progress};
use crate::kubernetes::Client;
use crate::rows::children;
use crate::stored::{Addon, Cluster, PodIdentityAssociation, Status};
use barque_context::Consistency;
use barque_service_kit::{Resource, StoreError, read, transact};
use serde_json::{Map, Value, json};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::net::Ipv4Addr;

pub(crate) const POD_IDENTITY: &str = "eks-pod-identity-agent";
/// The names and the types of all add-ons, sorted.
pub(crate) const CATALOG: [(&str, &str); 6] = [
    ("aws-ebs-csi-driver", "storage"),
    ("aws-load-balancer-controller", "networking"),
    ("coredns", "networking"),
    (POD_IDENTITY, "security"),
    ("kube-proxy", "networking"),
    ("vpc-cni", "networking"),
];
/// The add-ons that `bootstrapSelfManagedAddons` selects. A cluster starts with all others.
pub(crate) const SELF_MANAGED: [&str; 2] = ["coredns", "kube-proxy"];

/// The ConfigMap that has an entry for each applied add-on, and the digest of the admission policies.
const RECORD: &str = "barque-add-ons";
const POLICIES_KEY: &str = "admission-policies";
/// The position of the DNS Service's address in the range of Services.
const DNS_OFFSET: u32 = 10;

/// Kubernetes objects by their paths.
type Objects = BTreeMap<String, Value>;

/// Returns the address of the cluster's DNS Service.
pub(crate) fn dns_address(cluster: &Cluster) -> Result<Ipv4Addr, DriverError> {
    let range = &cluster.service_ipv4_cidr;
    let first = range.split_once('/').and_then(|(first, _)| first.parse::<Ipv4Addr>().ok());
    let address = first.map(|first| Ipv4Addr::from_bits(first.to_bits() | DNS_OFFSET));
    address.ok_or_else(|| DriverError::Unexpected(format!("the range of Services, '{range}', is invalid")))
}

/// Makes one round for the add-ons, the admission policies and the Pod Identity associations of a cluster.
pub(crate) async fn reconcile(context: &ClusterContext) -> Result<Progress, DriverError> {
    if context.is_deleting() {
        return Ok(Progress::Idle);
    }
    let (addons, associations) = read(&context.master, Consistency::Stale, |view| {
        let cluster = &context.cluster.name;
        Ok::<_, StoreError>((
            children::<Addon>(view, cluster)?,
            children::<PodIdentityAssociation>(view, cluster)?,
        ))
    })
    .await?;
    let client = &context.kubernetes();

    let is_enabled = addons.iter().any(|addon| addon.name == POD_IDENTITY);
    let roles =
        associations.iter().filter(|_| is_enabled).map(|it| (it.subject(), it.role_arn.clone().into()));
    let current = read_config_map(client, admission::ASSOCIATIONS).await?;
    write_config_map(client, admission::ASSOCIATIONS, &current, roles.collect()).await?;

    let applied = read_config_map(client, RECORD).await?;
    let policies = admission::policies(&context.master.scope().region);
    let digest = Value::from(format!("{:x}", Sha256::digest(json!(policies).to_string())));
    let mut failure = None;
    if applied.get(POLICIES_KEY) != Some(&digest) {
        failure = apply(client, &policies).await.err();
    }

    let mut record = Map::from_iter(failure.is_none().then(|| (POLICIES_KEY.to_owned(), digest)));
    for addon in &addons {
        // A user may have replaced an object with one that cannot be overwritten, which must not hold up the others.
        match advance(context, client, addon, applied.contains_key(&addon.name)).await {
            Ok(()) if addon.status() == Status::Deleting => {}
            Ok(()) => drop(record.insert(addon.name.clone(), "applied".into())),
            Err(error) => {
                record.extend(applied.get(&addon.name).map(|it| (addon.name.clone(), it.clone())));
                failure = Some(error);
            }
        }
    }

    write_config_map(client, RECORD, &applied, record).await?;
    failure.map_or(Ok(Progress::Idle), Err)
}

async fn advance(
    context: &ClusterContext,
    client: &Client,
    addon: &Addon,
    is_applied: bool,
) -> Result<(), DriverError> {
    let is_deleting = addon.status() == Status::Deleting;
    if addon.status() == Status::Active && is_applied {
        return Ok(());
    }

    let objects = objects(&context.cluster, &addon.name)?;
    let outcome = async {
        if !is_deleting {
            apply(client, &objects).await?;
        }
        for path in objects.keys().filter(|_| is_deleting && !addon.is_preserved) {
            client.delete(path).await?;
        }
        Ok::<_, DriverError>(())
    };
    let outcome = outcome.await;

    let next = match &outcome {
        Ok(()) if is_deleting => None,
        Ok(()) => Some(Addon { status: Status::Active.into(), error: String::new(), ..addon.clone() }),
        Err(error) => Some(Addon { error: format!("{:.1000}", error.to_string()), ..addon.clone() }),
    };
    let caller = context.caller();
    let record = transact(&context.master, &caller, |tx| {
        if tx.get::<Addon>(&addon.id())?.is_none_or(|current| current.value != *addon) {
            return Ok(());
        }
        match &next {
            Some(next) => tx.put(next),
            None => tx.delete::<Addon>(&addon.id()).map(drop),
        }
    });

    record.await?;
    outcome
}

fn objects(cluster: &Cluster, addon: &str) -> Result<Objects, DriverError> {
    let text =
        include_str!("addons/objects.json").replace("$CLUSTER_DNS", &dns_address(cluster)?.to_string());
    let mut all: BTreeMap<String, Objects> = serde_json::from_str(&text)
        .map_err(|error| DriverError::Unexpected(format!("failed to parse the add-ons: {error}")))?;

    Ok(all.remove(addon).unwrap_or_default())
}

async fn apply(client: &Client, objects: &Objects) -> Result<(), DriverError> {
    for (path, object) in objects {
        client.apply(path, object).await?;
    }
    Ok(())
}

fn config_map_path(name: &str) -> String {
    format!("/api/v1/namespaces/kube-system/configmaps/{name}")
}

async fn read_config_map(client: &Client, name: &str) -> Result<Map<String, Value>, DriverError> {
    let found = client.find(&config_map_path(name)).await?;
    Ok(found.and_then(|object| object["data"].as_object().cloned()).unwrap_or_default())
}

async fn write_config_map(
    client: &Client,
    name: &str,
    current: &Map<String, Value>,
    data: Map<String, Value>,
) -> Result<(), DriverError> {
    if data != *current {
        let object =
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data});
        client.apply(&config_map_path(name), &object).await?;
    }
    Ok(())
}
