//! The first and the last steps in the life of a control plane.

use super::{BY_PORT, BY_RESOURCE_ID, ZONES, execute, failure, observe, report};
use crate::driver::{ClusterContext, DriverError, Progress};
use crate::pki::Pki;
use crate::settings::{self, Settings};
use crate::stored::{Cluster, ControlPlane, Issue, Status, Zone};
use barque_context::{Consistency, MasterContext, managed};
use barque_routing::elb::Listener;
use barque_service_kit::{StoreError, Transaction, View, read, transact};
use std::collections::BTreeSet;

/// Creates the row and the keys of a control plane. Returns `Idle` if the cluster needs none.
pub(crate) async fn create(master: &MasterContext, name: &str) -> Result<Progress, DriverError> {
    let pki = Pki::generate(master.replica().now())?;
    let settings = settings::of(master);
    transact(master, &managed::caller(), |tx| {
        let Some(mut cluster) = live_cluster(tx, name)? else { return Ok(Progress::Idle) };
        if cluster.status() == Status::Failed || tx.get::<ControlPlane>(name)?.is_some() {
            return Ok(Progress::Idle);
        }
        match new_row(tx, &cluster, &settings)? {
            Ok(row) => {
                tx.put(&ControlPlane { ca_certificate: pki.ca_certificate().to_owned(), ..row })?;
                tx.set_secret::<ControlPlane>(name, Some(&pki.encode()?))?;
                pki.ca_certificate().clone_into(&mut cluster.certificate_authority);
            }
            Err(issue) => {
                cluster.set_status(Status::Failed);
                cluster.issues = vec![issue];
            }
        }
        tx.put(&cluster)?;
        Ok(Progress::Busy)
    })
    .await
}

fn live_cluster(view: &View<'_>, name: &str) -> Result<Option<Cluster>, StoreError> {
    Ok(view.get::<Cluster>(name)?.map(|it| it.value).filter(|cluster| cluster.status() != Status::Deleting))
}

/// Returns whether a cluster is gone or is being deleted.
pub(crate) async fn is_abandoned(master: &MasterContext, name: &str) -> bool {
    matches!(read(master, Consistency::Stale, |view| live_cluster(view, name)).await, Ok(None))
}

fn new_row(
    tx: &mut Transaction<'_>,
    cluster: &Cluster,
    settings: &Settings,
) -> Result<Result<ControlPlane, Issue>, StoreError> {
    let zones = choose_zones(tx, cluster, settings);
    if zones.len() < ZONES {
        let message =
            "The cluster's subnets no longer cover two zones. Delete the cluster, and create it again.";
        return Ok(Err(Issue::new("Ec2SubnetNotFound", message)));
    }
    let listeners = tx.list::<Listener>("", None).map(|listener| Ok(listener?.port));
    let used = listeners.collect::<Result<BTreeSet<u32>, StoreError>>()?;
    let is_free =
        |port: &u32| !used.contains(port) && tx.count::<ControlPlane>(BY_PORT, &port.to_string(), 1) == 0;
    let Some(port) = (u32::from(settings.first_port)..=u32::from(u16::MAX)).find(is_free) else {
        let message = "No port is free for the endpoint. Lower `first_port` in the [kubernetes] table of the \
                       masters' settings, delete the cluster, and create it again.";
        return Ok(Err(Issue::new("ResourceLimitExceeded", message)));
    };
    let resource_id = loop {
        let id = tx.random_string(b"0123456789abcdef", 8);
        if tx.count::<ControlPlane>(BY_RESOURCE_ID, &id, 1) == 0 {
            break id;
        }
    };
    let cluster = cluster.name.clone();
    let ecs_cluster = settings.cluster.clone();
    Ok(Ok(ControlPlane { cluster, resource_id, ecs_cluster, port, zones, ..ControlPlane::default() }))
}

/// Returns up to three zones of the cluster's subnets, preferring those that have capacity. Of two, it repeats one.
fn choose_zones(view: &View<'_>, cluster: &Cluster, settings: &Settings) -> Vec<Zone> {
    let mut names = BTreeSet::new();
    let subnets = cluster.subnet_ids.iter().filter_map(|id| view.network().subnet(id.parse().ok()?));
    let mut zones = Vec::from_iter(subnets.filter(|subnet| names.insert(&subnet.zone)).map(|subnet| Zone {
        name: subnet.zone.clone(),
        subnet: subnet.id.to_string(),
        version: cluster.version.clone(),
    }));
    zones.sort_by_cached_key(|zone| {
        let has_capacity =
            view.with_state(|state| !observe::hosts(state, &settings.cluster, &zone.name).is_empty());
        (has_capacity != Some(true), zone.name.clone())
    });

    zones.extend(zones.first().cloned());
    zones.truncate(ZONES);
    zones
}

/// Removes the tasks and volumes of a control plane. Returns `Idle` when none is left.
pub(crate) async fn stop(context: &ClusterContext) -> Result<Progress, DriverError> {
    let row = &context.control_plane;
    let mut progress = Progress::Idle;
    for zone in 0..row.zones.len() {
        progress = progress.and(context.remove_service(&row.api_service(zone)).await?);
    }
    // An API server that has lost etcd does not stop before its timeout.
    if progress == Progress::Busy && has_reachable_api_servers(context) {
        return Ok(progress);
    }
    for member in &row.members {
        progress = progress.and(execute::dispose(context, member).await?);
    }
    Ok(progress)
}

fn has_reachable_api_servers(context: &ClusterContext) -> bool {
    let mut keys =
        (0..ZONES).filter_map(|zone| context.service_key(&context.control_plane.api_service(zone)));
    context.master.replica().with_state(|state| {
        keys.any(|key| state.tasks_of_service(&key).any(|task| observe::is_present(state, task)))
    })
}

/// Records what a deletion waits for.
pub(crate) async fn report_deletion(
    context: &ClusterContext,
    error: Option<&DriverError>,
) -> Result<(), DriverError> {
    let row = &context.control_plane;
    let lost: BTreeSet<String> = context.master.replica().with_state(|state| {
        let members = row.members.iter().filter_map(|member| state.instance(member.instance.parse().ok()?));
        let keys = (0..ZONES).filter_map(|zone| context.service_key(&row.api_service(zone)));
        let tasks =
            keys.flat_map(|key| Vec::from_iter(state.tasks_of_service(&key).filter(|it| !it.is_stopped())));
        let disks = state.volumes().filter(|volume| volume.key.name().starts_with(&row.resource_name("")));
        let homes = disks.filter_map(|disk| state.instance(disk.home));
        let instances = members.chain(homes).chain(tasks.filter_map(|task| state.instance_of(task)));
        instances.filter(|instance| !instance.connected).map(|instance| instance.name.clone()).collect()
    });
    let waits = lost.iter().map(|name| {
        let message = format!(
            "The deletion waits for the disconnected container instance {name}, which has tasks or volumes of the \
             cluster. Reconnect its agent, or deregister it by force."
        );
        Issue::new("Other", message)
    });
    report(
        context,
        waits.chain(error.map(|error| failure("delete the cluster's resources", error))).collect(),
    )
    .await
}

/// Deletes a cluster that has no resources left, together with the rows that refer to it.
pub(crate) async fn delete_rows(master: &MasterContext, name: &str) -> Result<(), StoreError> {
    transact(master, &managed::caller(), |tx| {
        if tx.get::<Cluster>(name)?.is_some_and(|cluster| cluster.status() == Status::Deleting) {
            tx.delete::<Cluster>(name)?;
        }
        Ok(())
    })
    .await
}
