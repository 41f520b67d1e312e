//! The leader's handling of liveness reports: marks instances connected or lost, and checks state digests.

use crate::digest_check::DigestOutcome;
use crate::inner::Inner;
use crate::liveness::ConnectivityChanges;
use crate::liveness_report::{instance_id, shortage_from_proto, shortage_to_proto};
use barque_model::InstanceId;
use barque_proto::peer::v1::{LivenessReport, LivenessReportResponse};
use barque_state::command::SetInstancesConnected;
use barque_state::{Command, RequestId};
use bytes::Bytes;
use prost::Message;
use std::time::{Duration, Instant};

/// Maximum changes per command. A command for a whole fleet could exceed the entry size limit.
const CHANGES_MAX: usize = 10_000;

/// Maximum number of instances that one log line names.
const LOGGED_NAMES_MAX: usize = 10;

/// Halt reason of a master whose state has diverged.
pub(crate) const DIVERGED: &str =
    "its state differs from the majority's at the same index; restore it from its peers";

/// Handles another master's liveness report and returns the leader's corrections. A non-leader responds with
/// `leader` unset.
pub(crate) fn handle_report(inner: &Inner, request: Bytes) -> LivenessReportResponse {
    if inner.replica.consensus().leader_token().is_none() {
        return LivenessReportResponse::default();
    }
    let LivenessReport {
        node_id,
        sessions,
        digest_index,
        digest,
        disk_shortage,
        is_overloaded: is_late,
        duplicate_agent_alarms,
        alarms,
    } = match LivenessReport::decode(request) {
        Ok(request) => request,
        Err(error) => {
            tracing::error!(%error, "failed to decode a liveness report");
            return LivenessReportResponse::default();
        }
    };
    let now = Instant::now();
    let mut liveness = inner.liveness.lock();
    if is_late {
        liveness.record_delay(now);
    }
    let superseded = sessions
        .into_iter()
        .filter(|session| {
            let Some(instance) = instance_id(&session.instance) else { return false };
            let at = now.checked_sub(Duration::from_millis(session.heartbeat_age_ms.into())).unwrap_or(now);
            !liveness.record_heartbeat(instance, at, session.session_number, node_id)
        })
        .map(|session| session.instance)
        .collect();
    drop(liveness);
    let diverged = check_digest(inner, node_id, digest_index, digest);
    let disks = inner.replica.disks();
    disks.record_remote(node_id, disk_shortage.as_ref().map(shortage_from_proto));
    let disk_shortages = disks.shortages().into_iter().map(shortage_to_proto).collect();
    inner.duplicates.relay(&duplicate_agent_alarms, now);
    let duplicate_agent_alarms = inner.duplicates.alarms(now);
    inner.replica.alarms().record_remote(node_id, alarms);
    let alarms = inner.replica.alarms().all().into_iter().map(Into::into).collect();
    LivenessReportResponse {
        leader: true,
        control_loops: inner.replica.control_loops().local(),
        superseded,
        diverged,
        disk_shortages,
        duplicate_agent_alarms,
        alarms,
    }
}

/// Records the heartbeats of the leader's own sessions.
pub(crate) fn record_local_sessions(inner: &Inner) {
    let mut liveness = inner.liveness.lock();
    if inner.overload.is_overloaded() {
        liveness.record_delay(Instant::now());
    }
    for (instance, at, number) in inner.sessions.last_seen() {
        if !liveness.record_heartbeat(instance, at, number, inner.config.node_id) {
            inner.sessions.end(instance, number);
        }
    }
}

/// Compares recorded heartbeats with the state, and proposes the connectivity changes.
pub(crate) async fn update_connectivity(inner: &Inner) {
    let known: Vec<(InstanceId, bool)> = inner
        .replica
        .with_state(|state| state.instances().map(|instance| (instance.id, instance.connected)).collect());
    let ConnectivityChanges { connected, lost } =
        inner.liveness.lock().evaluate(known.into_iter(), Instant::now(), inner.config.heartbeat_timeout);
    let changes: Vec<(InstanceId, bool)> =
        connected.into_iter().map(|id| (id, true)).chain(lost.into_iter().map(|id| (id, false))).collect();
    // A leader that is partitioned while proposing must resume reporting for its own agents well before their
    // heartbeat timeout.
    let deadline = inner.config.heartbeat_timeout / 4;
    for changes in changes.chunks(CHANGES_MAX) {
        let command = Command::SetInstancesConnected(SetInstancesConnected { changes: changes.to_vec() });
        let request = RequestId(rand::random());
        if let Err(error) =
            inner.replica.propose_with_id(request, "barque:dispatcher", command, deadline).await
        {
            tracing::warn!(%error, "failed to record agent connectivity; retrying at the next interval");
            return;
        }
        log_changes(inner, changes);
        let mut liveness = inner.liveness.lock();
        for (instance, _) in changes.iter().filter(|(_, connected)| !connected) {
            liveness.mark_lost(*instance);
        }
    }
}

/// Logs the instances whose agents were lost and those whose agents have connected, by name.
fn log_changes(inner: &Inner, changes: &[(InstanceId, bool)]) {
    for is_connected in [false, true] {
        let changed = changes.iter().filter(|(_, connected)| *connected == is_connected).map(|(id, _)| *id);
        let count = changed.clone().count();
        if count == 0 {
            continue;
        }
        let instances = inner.replica.with_state(|state| {
            let name = |id| state.instance(id).map_or_else(|| id.to_string(), |known| known.name.clone());
            changed.take(LOGGED_NAMES_MAX).map(name).collect::<Vec<_>>().join(",")
        });
        if is_connected {
            tracing::info!(count, %instances, "agents have connected");
        } else {
            tracing::warn!(count, %instances, "agents are disconnected: the heartbeat timeout has expired");
        }
    }
}

/// Compares a master's digest with the leader's. Returns `true` if that master has diverged, and halts the
/// leader if it has diverged itself.
fn check_digest(inner: &Inner, node_id: u64, index: u64, digest: u64) -> bool {
    let replica = &inner.replica;
    let status = replica.consensus().status();
    let voters = status.voters;
    let master = status.members.get(&node_id).map(|node| node.name.as_str());
    let own = replica.digest_at(index);
    let outcome = inner.digest_check.lock().compare(node_id, index, own, digest, &voters);
    match outcome {
        DigestOutcome::Equal => false,
        DigestOutcome::Undecided => {
            tracing::error!(
                master,
                index,
                "a master's state differs from this leader's; waiting for other masters to decide \
                 which is correct"
            );
            false
        }
        DigestOutcome::PeerDiverged => {
            tracing::error!(master, index, "a master's state differs from the majority's; it will halt");
            true
        }
        DigestOutcome::LeaderDiverged => {
            tracing::error!(index, "this leader's state differs from the majority's; halting");
            replica.halt(DIVERGED);
            false
        }
    }
}
