//! Reports agent heartbeats to the leader once per heartbeat interval; the leader expires silent instances.
//! Both run on a dedicated thread, because a master that is slow to serve clients must still report on time,
//! or it would lose all of its agents at once.

use crate::failure_detector::{DIVERGED, record_local_sessions, update_connectivity};
use crate::inner::Inner;
use crate::{duplicates, task_network};
use barque_model::InstanceId;
use barque_proto::agent::v1::{Masters, master_message};
use barque_proto::peer::v1 as wire;
use barque_proto::peer::v1::{LiveSession, LivenessReport, LivenessReportResponse};
use barque_replica::DiskShortage;
use prost::Message;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Minimum timeout of a liveness report, regardless of the interval. It must exceed any supported round trip.
const REPORT_TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// Runs until the dispatcher stops.
pub(crate) async fn run(inner: Arc<Inner>) {
    let interval = inner.config.heartbeat_interval;
    let mut announced = inner.master_addresses();
    loop {
        let is_leader = inner.replica.consensus().leader_token().is_some();
        if inner.liveness.lock().set_leader(is_leader) {
            inner.digest_check.lock().reset();
        }
        let is_reported = if is_leader {
            record_local_sessions(&inner);
            update_connectivity(&inner).await;
            let duplicate_agents = inner.liveness.lock().take_duplicates();
            duplicate_agents.into_iter().for_each(|instance| duplicates::report_conflict(&inner, instance));
            true
        } else {
            send_report(&inner).await
        };
        announce_masters(&inner, &mut announced);
        task_network::announce(&inner);
        // Until the leader receives a report, this master's agents get no acknowledgements, so retry sooner,
        // with jitter.
        let delay =
            if is_reported { interval } else { interval.mul_f64(0.125 + rand::random::<f64>() / 4.0) };
        tokio::select! {
            () = inner.stop.cancelled() => return,
            () = tokio::time::sleep(delay) => {}
        }
    }
}

/// Sends a follower's liveness report to the leader. Returns whether the leader received it.
async fn send_report(inner: &Inner) -> bool {
    let status = inner.replica.consensus().status();
    let Some(leader_id) = inner.replica.consensus().remote_leader() else { return false };
    let Some(leader) = status.members.get(&leader_id) else {
        return false;
    };
    let checkpoint = inner.replica.newest_checkpoint();
    let sessions = inner.sessions.last_seen();
    let reported_at = Instant::now();
    let request = LivenessReport {
        node_id: inner.config.node_id,
        sessions: sessions.iter().map(session_to_proto).collect(),
        digest_index: checkpoint.map_or(0, |checkpoint| checkpoint.index),
        digest: checkpoint.map_or(0, |checkpoint| checkpoint.digest),
        disk_shortage: inner.replica.disks().local_shortage().map(shortage_to_proto),
        is_overloaded: inner.overload.is_overloaded(),
        duplicate_agent_alarms: inner.duplicates.detected(reported_at),
        alarms: inner.replica.alarms().local().into_iter().map(Into::into).collect(),
    };
    let deadline = inner.config.heartbeat_interval.max(REPORT_TIMEOUT_MIN);
    let result = inner.replica.consensus().send_to_leader(request.encode_to_vec().into(), deadline).await;
    let response = match result.map(LivenessReportResponse::decode) {
        Ok(Ok(response)) => response,
        Ok(Err(error)) => {
            tracing::error!(leader = leader.name, %error, "failed to decode the response to a liveness report");
            return false;
        }
        Err(status) => {
            tracing::debug!(leader = leader.name, %status, "failed to send the liveness report");
            return false;
        }
    };
    apply_response(inner, &sessions, &response);
    if response.leader {
        apply_disk_shortages(inner, &response);
        inner.duplicates.relay(&response.duplicate_agent_alarms, reported_at);
        inner.replica.alarms().record_remote(leader_id, response.alarms);
        inner.replica.control_loops().record_remote(response.control_loops);

        // A master whose disk has stalled can still report, but its agents would never get another assignment.
        if inner.replica.is_applying() {
            *inner.reported_at.lock() = Some(reported_at);
        }
    }
    response.leader
}

/// Applies the disk shortages that the leader reported.
fn apply_disk_shortages(inner: &Inner, response: &LivenessReportResponse) {
    let shortages: Vec<DiskShortage> = response.disk_shortages.iter().map(shortage_from_proto).collect();
    for id in inner.replica.consensus().status().members.into_keys() {
        inner
            .replica
            .disks()
            .record_remote(id, shortages.iter().find(|shortage| shortage.node_id == id).copied());
    }
}

pub(crate) fn shortage_to_proto(shortage: DiskShortage) -> wire::DiskShortage {
    let DiskShortage { node_id, free_bytes, total_bytes } = shortage;
    wire::DiskShortage { node_id, free_bytes, total_bytes }
}

pub(crate) fn shortage_from_proto(shortage: &wire::DiskShortage) -> DiskShortage {
    let wire::DiskShortage { node_id, free_bytes, total_bytes } = *shortage;
    DiskShortage { node_id, free_bytes, total_bytes }
}

fn session_to_proto((instance, at, session_number): &(InstanceId, Instant, u64)) -> LiveSession {
    LiveSession {
        instance: instance.0.to_be_bytes().to_vec().into(),
        heartbeat_age_ms: u32::try_from(at.elapsed().as_millis()).unwrap_or(u32::MAX),
        session_number: *session_number,
    }
}

/// Ends the reported sessions that the leader marks as superseded, but none that started since the report.
/// Halts if this master has diverged.
fn apply_response(inner: &Inner, reported: &[(InstanceId, Instant, u64)], response: &LivenessReportResponse) {
    for superseded in response.superseded.iter().filter_map(|bytes| instance_id(bytes)) {
        // The reported sessions are sorted by instance.
        if let Ok(index) = reported.binary_search_by_key(&superseded, |(instance, ..)| *instance)
            && let Some((instance, _, number)) = reported.get(index)
        {
            inner.sessions.end(*instance, *number);
        }
    }
    if response.diverged {
        // A diverged master would serve and act on wrong data, so it is safer to halt.
        tracing::error!("this master's state differs from the majority's at the same index; halting");
        inner.replica.halt(DIVERGED);
    }
}

/// Notifies agents when the set of masters changes, so that they can find new masters after the ones they
/// know are gone.
fn announce_masters(inner: &Inner, announced: &mut Vec<String>) {
    let addresses = inner.master_addresses();
    if addresses != *announced {
        inner.peers.retain(&addresses);
        inner.sessions.broadcast(&master_message::Message::Masters(Masters { grpc: addresses.clone() }));
        *announced = addresses;
    }
}

/// Decodes a 16-byte instance ID.
pub(crate) fn instance_id(bytes: &[u8]) -> Option<InstanceId> {
    bytes.try_into().ok().map(|bytes| InstanceId(u128::from_be_bytes(bytes)))
}
