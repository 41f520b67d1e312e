//! Tells the leader who is alive, once per heartbeat interval; the leader judges. Both have a thread to themselves: a master
//! that is late with what clients want must not be late with this, or its agents leave it all at once.

use crate::inner::Inner;
use crate::judgement::{DIVERGED, judge, note_own};
use crate::{duplicates, task_network};
use barque_model::InstanceId;
use barque_proto::agent::v1::{Masters, master_message};
use barque_proto::peer::v1 as wire;
use barque_proto::peer::v1::{VouchRequest, VouchResponse, Vouched};
use barque_replica::DiskShortage;
use prost::Message;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The shortest deadline of a liveness report, however frequent the reports are: it must exceed any supported round trip.
const REPORT_TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// Runs until the dispatcher stops.
pub(crate) async fn run(inner: Arc<Inner>) {
    let interval = inner.config.heartbeat_interval;
    let mut announced = inner.master_addresses();
    loop {
        let leads = inner.replica.consensus().leader_token().is_some();
        if inner.liveness.lock().lead(leads) {
            inner.agreement.lock().reset();
        }
        let known_to_leader = if leads {
            note_own(&inner);
            judge(&inner).await;
            let rivals = inner.liveness.lock().take_rivals();
            rivals.into_iter().for_each(|instance| duplicates::report_conflict(&inner, instance));
            true
        } else {
            vouch(&inner).await
        };
        announce(&inner, &mut announced);
        task_network::announce(&inner);
        // While no leader listens, this master's agents get no acknowledgement: try sooner, but not all masters at once.
        let pause =
            if known_to_leader { interval } else { interval.mul_f64(0.125 + rand::random::<f64>() / 4.0) };
        tokio::select! {
            () = inner.stop.cancelled() => return,
            () = tokio::time::sleep(pause) => {}
        }
    }
}

/// A follower tells the leader. Says whether the leader heard it; if not, the next try comes soon.
async fn vouch(inner: &Inner) -> bool {
    let status = inner.replica.consensus().status();
    let others = |id: &u64| *id != inner.config.node_id;
    let Some(leader) = status.leader.filter(others).and_then(|id| status.members.get(&id)) else {
        return false;
    };
    let checkpoint = inner.replica.newest_checkpoint();
    let heard = inner.sessions.heard();
    let heard_at = Instant::now();
    let request = VouchRequest {
        node_id: inner.config.node_id,
        sessions: heard.iter().map(vouched).collect(),
        digest_index: checkpoint.map_or(0, |checkpoint| checkpoint.index),
        digest: checkpoint.map_or(0, |checkpoint| checkpoint.digest),
        disk_shortage: inner.replica.disks().own().map(shortage_to_proto),
        is_late: inner.lateness.is_late(),
        duplicate_agent_alarms: inner.duplicates.detected(heard_at),
    };
    let deadline = inner.config.heartbeat_interval.max(REPORT_TIMEOUT_MIN);
    let answer = inner.replica.consensus().tell_leader(request.encode_to_vec().into(), deadline).await;
    let response = match answer.map(VouchResponse::decode) {
        Ok(Ok(response)) => response,
        Ok(Err(error)) => {
            tracing::error!(leader = leader.name, %error, "the answer to a vouch cannot be read");
            return false;
        }
        Err(status) => {
            tracing::debug!(leader = leader.name, %status, "could not vouch");
            return false;
        }
    };
    heed(inner, &heard, &response);
    if response.leader {
        hear_of_disks(inner, &response);
        inner.duplicates.relay(&response.duplicate_agent_alarms, heard_at);
        *inner.vouched_at.lock() = Some(heard_at);
    }
    response.leader
}

/// What the leader knows of the others' disks holds here too.
fn hear_of_disks(inner: &Inner, response: &VouchResponse) {
    let told: Vec<DiskShortage> = response.disk_shortages.iter().map(shortage_from_proto).collect();
    for id in inner.replica.consensus().status().members.into_keys() {
        inner.replica.disks().hear(id, told.iter().find(|shortage| shortage.node_id == id).copied());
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

fn vouched((instance, at, session_number): &(InstanceId, Instant, u64)) -> Vouched {
    Vouched {
        instance: instance.0.to_be_bytes().to_vec().into(),
        silent_ms: u32::try_from(at.elapsed().as_millis()).unwrap_or(u32::MAX),
        session_number: *session_number,
    }
}

/// Ends the sessions that the leader knows newer ones of: those that it was told of, and no session that began since.
fn heed(inner: &Inner, told: &[(InstanceId, Instant, u64)], response: &VouchResponse) {
    for superseded in response.superseded.iter().filter_map(|bytes| instance_id(bytes)) {
        // In order, as the sessions are.
        if let Ok(at) = told.binary_search_by_key(&superseded, |(instance, ..)| *instance)
            && let Some((instance, _, number)) = told.get(at)
        {
            inner.sessions.end(*instance, *number);
        }
    }
    if response.diverged {
        // Going on would serve wrong answers and act on them: better one master less.
        tracing::error!("the state of this master differs from the majority's at the same index: it halts");
        inner.replica.halt(DIVERGED);
    }
}

/// Tells the agents when the masters have changed, so that they can find those that came when those they know are gone.
fn announce(inner: &Inner, announced: &mut Vec<String>) {
    let addresses = inner.master_addresses();
    if addresses != *announced {
        inner.peers.keep(&addresses);
        inner.sessions.tell_all(&master_message::Message::Masters(Masters { grpc: addresses.clone() }));
        *announced = addresses;
    }
}

/// Reads an instance id of 16 bytes.
pub(crate) fn instance_id(bytes: &[u8]) -> Option<InstanceId> {
    bytes.try_into().ok().map(|bytes| InstanceId(u128::from_be_bytes(bytes)))
}
