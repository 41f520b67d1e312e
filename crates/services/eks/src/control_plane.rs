//! The control plane of a cluster: in each of three zones an etcd member, and a task with the API server, the
//! controller manager and the scheduler.
//!
//! ```text
//! endpoint (security groups, load balancer) --> observe (ECS, probes) --> plan (pure) --> execute
//! ```
//!
//! # Invariants
//! - An etcd member never changes. A new image, certificate, instance or volume means a new member, which joins as
//!   a learner. A healthy member leaves only after its successor votes.
//! - A member is removed only if a majority of the remaining voters is healthy.
//! - Only the first process of a founding member can start without peers, so a lost volume never yields an empty
//!   cluster.
//! - An API server is replaced by starting its successor first, in one zone at a time.

mod contents;
mod definitions;
mod endpoint;
mod etcd;
mod execute;
mod lifecycle;
mod observe;
mod plan;
mod restore;
mod snapshots;

pub(crate) use contents::file;
pub(crate) use endpoint::remove as remove_network;
pub(crate) use lifecycle::{create, delete_rows, is_abandoned, report_deletion, stop};
pub(crate) use snapshots::reconcile as reconcile_snapshots;

use crate::driver::{ClusterContext, DriverError, Progress};
use crate::pki::Pki;
use crate::settings;
use crate::stored::{Cluster, ControlPlane, Issue, Member, Stage};
use barque_context::managed;
use barque_model::managed::NAME_PREFIX;
use barque_model::{Task, Timestamp};
use barque_service_kit::{IndexEntry, Reference, Resource, StoreError, View, transact};

/// The number of zones of a control plane.
const ZONES: usize = 3;
/// The name of the API server's container.
pub(crate) const API_SERVER: &str = "kube-apiserver";
pub(crate) const API_SERVER_PORT: u16 = 443;
/// The name of the container of an etcd member.
const ETCD: &str = "etcd";
const ETCD_CLIENT_PORT: u16 = 2379;
const ETCD_PEER_PORT: u16 = 2380;

const BY_RESOURCE_ID: &str = "resource-id";
const BY_PORT: &str = "port";

impl Resource for ControlPlane {
    const KIND: &'static str = "eks:control-plane";

    fn id(&self) -> String {
        self.cluster.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        vec![
            IndexEntry::unique(BY_RESOURCE_ID, &self.resource_id),
            IndexEntry::unique(BY_PORT, self.port.to_string()),
        ]
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(Cluster::key(&self.cluster))]
    }
}

impl ControlPlane {
    /// Returns the name of one of the cluster's resources: 20 characters and `suffix`.
    pub(crate) fn resource_name(&self, suffix: &str) -> String {
        format!("{NAME_PREFIX}{}-{suffix}", self.resource_id)
    }

    /// Returns the URL of the Kubernetes API inside the VPC.
    pub(crate) fn internal_endpoint(&self) -> String {
        format!("https://{}:{}", self.dns_name, self.port)
    }

    /// Returns the name of the service and the family of a zone's API server.
    pub(crate) fn api_service(&self, zone: usize) -> String {
        self.resource_name(&format!("api-{}", zone + 1))
    }

    /// Returns the name of a member in etcd, which is also that of its service, family and volume.
    fn member_name(&self, member: &Member) -> String {
        self.resource_name(&format!("etcd-{}", member.number))
    }

    /// Returns the name of the service that fills a member's volume from a snapshot.
    fn restore_service(&self, member: &Member) -> String {
        self.resource_name(&format!("restore-{}", member.number))
    }

    fn member_host(&self, member: &Member) -> String {
        format!("{}.{}.barque.internal", self.member_name(member), self.ecs_cluster.to_ascii_lowercase())
    }

    fn member_url(&self, member: &Member, port: u16) -> String {
        format!("https://{}:{port}", self.member_host(member))
    }

    fn members_in(&self, stage: Stage) -> impl DoubleEndedIterator<Item = &Member> {
        self.members.iter().filter(move |member| member.stage() == stage)
    }

    /// Returns the member that a zone's API server should use.
    fn serving_member(&self, zone: usize) -> Option<&Member> {
        self.members_in(Stage::Active).rfind(|member| member.zone_index() == zone)
    }

    fn zone_name(&self, zone: usize) -> &str {
        self.zones.get(zone).map_or("", |zone| &zone.name)
    }
}

impl Member {
    const fn zone_index(&self) -> usize {
        self.zone as usize
    }

    /// Returns whether the member starts without data and without peers.
    fn founds_cluster(&self) -> bool {
        self.stage() == Stage::Founding && !self.is_restored
    }

    /// Returns whether the member is meant to be part of the etcd cluster.
    fn is_wanted(&self) -> bool {
        matches!(self.stage(), Stage::Founding | Stage::Joining | Stage::Active)
    }
}

/// Returns the control plane of a cluster with its secrets.
pub(crate) fn load(view: &View<'_>, cluster: &str) -> Result<Option<(ControlPlane, Pki)>, DriverError> {
    let Some(row) = view.get::<ControlPlane>(cluster)? else { return Ok(None) };
    let secret = row.secret.as_ref().map(|secret| view.open(secret)).transpose()?;
    Ok(Some((row.value, Pki::decode(&secret.unwrap_or_default())?)))
}

/// Returns the control plane of the cluster that `task` is a part of.
pub(crate) fn of_task(view: &View<'_>, task: &Task) -> Option<ControlPlane> {
    view.with_state(|state| managed::definition_of(state, task).map(drop))??;
    let (id, _) = task.definition.family.as_str().strip_prefix(NAME_PREFIX)?.split_once('-')?;

    Some(view.find::<ControlPlane>(BY_RESOURCE_ID, id, None).next()?.ok()?.value)
}

/// Returns the name of the cluster for which `task` runs an API server.
pub(crate) fn cluster_of_task(view: &View<'_>, task: &Task) -> Option<String> {
    let row = of_task(view, task)?;
    (0..ZONES).any(|zone| row.api_service(zone) == task.definition.family.as_str()).then_some(row.cluster)
}

/// Reconciles one control plane. It remembers only for how long parts have been unhealthy, so a new leader waits
/// for the timeouts again.
pub(crate) struct Reconciler {
    timers: plan::Timers,
}

impl Reconciler {
    pub(crate) fn new(now: Timestamp) -> Self {
        Self { timers: plan::Timers::new(now) }
    }

    pub(crate) async fn round(&mut self, mut context: ClusterContext) -> Result<Progress, DriverError> {
        let (is_endpoint_ready, mut issues) = match endpoint::ensure(&mut context).await {
            Ok(issues) => (issues.is_empty(), issues),
            Err(error) => (false, vec![failure("set up the security groups and the load balancer", &error)]),
        };
        let mut progress = Progress::Busy;
        if !context.control_plane.security_group.is_empty() {
            let observation = observe::observe(&context, is_endpoint_ready).await;
            self.timers.update(&context.control_plane, &observation);
            let input = plan::Input {
                cluster: &context.cluster,
                row: &context.control_plane,
                seen: &observation,
                timers: &self.timers,
                settings: &settings::of(&context.master),
            };
            let plan = input.plan();
            if !plan.is_converging {
                progress = Progress::Idle;
            }
            issues.extend(plan.issues);
            for step in plan.steps {
                if let Err(error) = execute::execute(&mut context, &observation, &step).await {
                    issues.extend(execute::explain(&context, &step, &error));
                }
            }
        }
        report(&context, issues).await?;
        Ok(progress)
    }
}

fn failure(action: &str, error: &DriverError) -> Issue {
    Issue::new("InternalFailure", format!("Failed to {action}; retrying. Cause: {error}"))
}

/// Replaces the cluster's health issues, unless its status has changed since the round began.
async fn report(context: &ClusterContext, issues: Vec<Issue>) -> Result<(), DriverError> {
    if issues == context.cluster.issues {
        return Ok(());
    }
    update_cluster(context, |cluster| {
        if cluster.status == context.cluster.status {
            cluster.issues.clone_from(&issues);
        }
    })
    .await
}

async fn update_cluster(context: &ClusterContext, change: impl Fn(&mut Cluster)) -> Result<(), DriverError> {
    transact(&context.master, &context.caller(), |tx| {
        let Some(mut cluster) = tx.get::<Cluster>(&context.cluster.name)? else { return Ok(()) };
        change(&mut cluster.value);
        Ok(tx.put(&cluster.value)?)
    })
    .await
}

/// Changes the stored control plane, and returns the result.
async fn update(
    context: &ClusterContext,
    change: impl Fn(&mut ControlPlane),
) -> Result<ControlPlane, StoreError> {
    transact(&context.master, &context.caller(), |tx| {
        let name = &context.cluster.name;
        let stored =
            tx.get::<ControlPlane>(name)?.ok_or_else(|| StoreError::NotFound(ControlPlane::key(name)))?;
        let mut row = stored.value.clone();
        change(&mut row);
        if row != stored.value {
            tx.put(&row)?;
        }
        Ok(row)
    })
    .await
}
