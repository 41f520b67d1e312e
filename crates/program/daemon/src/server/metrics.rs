//! The gauges that a master reads for each scrape, from its own memory.

mod workload;

use super::ServerConfig;
use super::blobs::BlobStores;
use crate::metrics::{add_certificates, process, route};
use axum::routing::MethodRouter;
use barque_backup::Backups;
use barque_blobs::Usage;
use barque_consensus::{Role, Status};
use barque_dispatcher::Dispatcher;
use barque_identity::{Security, ServerCertificate};
use barque_operations::Operations;
use barque_proto::control::v1::ControlLoop;
use barque_replica::{AlarmKind, Health};
use barque_telemetry::metrics::{Catalog, install_master};
use std::sync::Arc;
use std::time::Duration;
use workload::Workload;

/// Starts recording metrics, and returns the handler of `/metrics`.
pub(super) fn start(
    config: &ServerConfig,
    operations: &Operations,
    dispatcher: &Dispatcher,
    blobs: &BlobStores,
    security: &Security,
    aws: Option<Arc<ServerCertificate>>,
) -> MethodRouter {
    let operations = operations.clone();
    let dispatcher = dispatcher.clone();
    let security = security.clone();
    let name = config.name.clone();
    let zone = config.zone.clone();
    let data_dir = config.data_dir.clone();
    let blobs = blobs.embedded.clone();
    route(install_master(), move || {
        let sample = Sample {
            identity: [&name, &zone],
            status: Some(operations.replica().consensus().status()),
            raft_usage: Some(operations.replica().consensus().usage()),
            lease_confirmations: Some(operations.replica().consensus().lease_confirmations()),
            health: Some(operations.health()),
            workload: operations.replica().with_state(Workload::of),
            sessions: dispatcher.session_count(),
            backup_interval: operations.settings().backups.as_ref().and_then(Backups::interval),
            blobs: blobs.usage(),
            control_loops: operations.replica().control_loops().local(),
            logs: super::logs::Sample::of(&operations),
        };
        let mut catalog = Catalog::default();
        sample.add_to(&mut catalog);
        let ca = security.ca_expires_at();
        let own = security.certificate_expires_at();
        let aws = aws.as_ref().and_then(|certificate| certificate.expires_at().ok());
        add_certificates(&mut catalog, &[("ca", ca), ("master", own), ("aws", aws)]);
        process::add(&mut catalog, "master", &data_dir);
        catalog
    })
}

/// The values of one scrape. The default serves to describe the metrics.
#[derive(Debug, Default)]
pub(crate) struct Sample<'a> {
    /// The master's name and zone.
    identity: [&'a str; 2],
    status: Option<Status>,
    raft_usage: Option<barque_consensus::Usage>,
    lease_confirmations: Option<u64>,
    health: Option<Health>,
    workload: Workload,
    sessions: usize,
    backup_interval: Option<Duration>,
    blobs: Usage,
    control_loops: Vec<ControlLoop>,
    logs: super::logs::Sample,
}

impl Sample<'_> {
    pub(crate) fn add_to(&self, catalog: &mut Catalog) {
        catalog.gauges("barque_master_info", "Always 1", ["master", "zone"], [(self.identity, 1.0)]);
        let sessions = self.sessions as f64;
        catalog.gauge(
            "barque_master_agent_sessions",
            "Agents that have a session with this master",
            sessions,
        );
        catalog.gauge(
            "barque_backup_interval_seconds",
            "Interval between scheduled backups, or 0 if there is no schedule",
            self.backup_interval.unwrap_or_default().as_secs_f64(),
        );
        self.add_blobs(catalog);
        self.add_control_loops(catalog);
        self.logs.add_to(catalog);
        self.add_raft(catalog);
        self.add_compaction(catalog);
        self.add_health(catalog);
        self.workload.add_to(catalog);
    }

    fn add_control_loops(&self, catalog: &mut Catalog) {
        let mut add = |name, help, read: fn(&ControlLoop) -> u64| {
            let values = self.control_loops.iter().map(|it| ([it.name.as_str()], read(it) as f64));
            catalog.gauges(name, help, ["loop"], values);
        };

        add("barque_control_loop_queue_depth", "Resources that the leader has yet to reconcile", |it| {
            it.queue_depth
        });
        add("barque_control_loop_failing_resources", "Resources whose last pass failed", |it| {
            it.failing_count
        });
        add("barque_control_loop_passes", "Passes since this master became the leader", |it| it.pass_count);
        add("barque_control_loop_last_success_timestamp_seconds", "When a pass last succeeded, or 0", |it| {
            it.last_success_at_ms / 1000
        });
    }

    fn add_blobs(&self, catalog: &mut Catalog) {
        let Usage { objects, missing_objects, used_bytes, available_bytes } = self.blobs;
        let mut add = |name, help, value: u64| catalog.gauge(name, help, value as f64);
        add("barque_blobs_objects", "Objects in the embedded blob store", objects);
        add(
            "barque_blobs_missing_objects",
            "Objects of which this master has no intact copy yet",
            missing_objects,
        );
        add("barque_blobs_used_bytes", "Size of the embedded blob store on this master", used_bytes);
        add(
            "barque_blobs_available_bytes",
            "Space that the quota and the disk leave for more blobs",
            available_bytes,
        );
    }

    fn add_raft(&self, catalog: &mut Catalog) {
        let status = self.status.as_ref();
        let mut add = |name, help, read: fn(&Status) -> Option<u64>| {
            catalog.gauge(name, help, status.map(|status| read(status).unwrap_or_default() as f64));
        };
        add("barque_raft_term", "Current Raft term. It increases with each election", |status| {
            Some(status.term)
        });
        add("barque_raft_last_log_index", "Index of the last entry in the log", |status| {
            status.last_log_index
        });
        add("barque_raft_commit_index", "Index of the last committed entry", |status| status.committed_index);
        add("barque_raft_applied_index", "Index of the last applied entry", |status| status.applied_index);
        add("barque_raft_snapshot_index", "Index of the newest snapshot", |status| status.snapshot_index);
        let members = status.into_iter().flat_map(|status| {
            [(["voter"], status.voters.len() as f64), (["learner"], status.learners.len() as f64)]
        });
        catalog.gauges(
            "barque_raft_members",
            "Masters by `role`, which is `voter` or `learner`",
            ["role"],
            members,
        );
        catalog.counter(
            "barque_raft_lease_confirmations",
            "Batches of reads that this master confirmed with its lease while it was the leader",
            self.lease_confirmations.map(|count| count as f64),
        );
    }

    fn add_compaction(&self, catalog: &mut Catalog) {
        let usage = self.raft_usage;
        catalog.gauge(
            "barque_raft_unsnapshotted_log_bytes",
            "Size of the entries applied since the newest snapshot, including 512 bytes of overhead for each",
            usage.map(|usage| usage.log_bytes as f64),
        );
        catalog.gauge(
            "barque_raft_snapshot_state_bytes",
            "Uncompressed size of the state in the newest snapshot",
            usage.map(|usage| usage.state_bytes as f64),
        );
        catalog.counter(
            "barque_raft_snapshots",
            "Snapshots that this master has built",
            usage.map(|usage| usage.built_snapshots as f64),
        );
        catalog.counter(
            "barque_raft_snapshot_bytes",
            "Uncompressed size of the snapshots that this master has built",
            usage.map(|usage| usage.built_bytes as f64),
        );
    }

    fn add_health(&self, catalog: &mut Catalog) {
        let health = self.health.as_ref();
        let both = self.status.as_ref().zip(self.health.as_ref());
        catalog.gauge(
            "barque_raft_has_quorum",
            "1 if this master is in contact with a leader that has a quorum, otherwise 0",
            health.map(|health| f64::from(health.has_quorum)),
        );
        catalog.gauge(
            "barque_raft_is_leader",
            "1 if this master is the leader and has a quorum, otherwise 0",
            both.map(|(status, health)| f64::from(status.role == Role::Leader && health.has_quorum)),
        );
        catalog.gauge(
            "barque_raft_failure_tolerance",
            "Number of further voters that can fail before the quorum is lost",
            health.map(|health| f64::from(health.failure_tolerance)),
        );
        let members = both.into_iter().flat_map(|(status, health)| {
            status
                .members
                .iter()
                .filter_map(|(id, node)| Some(([node.name.as_str()], health.members.get(id)?)))
        });
        catalog.gauges(
            "barque_raft_member_reachable",
            "1 if the master `member` responds, as far as this master knows, otherwise 0",
            ["member"],
            members.clone().map(|(name, member)| (name, f64::from(member.is_reachable))),
        );
        catalog.gauges(
            "barque_raft_member_lag_entries",
            "Committed entries that the master `member` lacks",
            ["member"],
            members.map(|(name, member)| (name, member.lag_entries as f64)),
        );
        let active = health.into_iter().flat_map(|health| &health.alarms).map(|alarm| (alarm.kind, 1.0));
        let alarms = AlarmKind::ALL.into_iter().map(|kind| (kind, 0.0)).chain(active);
        catalog.gauges(
            "barque_alarms",
            "Active alarms by kind, as `barque status` lists them. Every kind has a series",
            ["kind"],
            alarms.map(|(kind, count)| ([kind.as_str()], count)),
        );
    }
}
