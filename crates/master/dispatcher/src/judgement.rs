//! What the leader makes of the masters' vouches: who is alive, who is lost, and whose state is the odd one.

use crate::agreement::Verdict;
use crate::inner::Inner;
use crate::liveness::Verdicts;
use crate::vouch::{instance_id, shortage_from_proto, shortage_to_proto};
use barque_model::InstanceId;
use barque_proto::peer::v1::{VouchRequest, VouchResponse};
use barque_state::command::SetInstancesConnected;
use barque_state::{Command, RequestId};
use bytes::Bytes;
use prost::Message;
use std::time::{Duration, Instant};

/// Changes in one command at most: one of a whole fleet would be larger than an entry may be.
const CHANGES_MAX: usize = 10_000;

/// Why a master halts whose state is the odd one.
pub(crate) const DIVERGED: &str =
    "its state differs from the majority's at the same index; restore it from its peers";

/// What another master vouches for, and what the leader knows better. One that does not lead says so.
pub(crate) fn hear(inner: &Inner, request: Bytes) -> VouchResponse {
    if inner.replica.consensus().leader_token().is_none() {
        return VouchResponse::default();
    }
    let VouchRequest {
        node_id,
        sessions,
        digest_index,
        digest,
        disk_shortage,
        is_late,
        duplicate_agent_alarms,
    } = match VouchRequest::decode(request) {
        Ok(request) => request,
        Err(error) => {
            tracing::error!(%error, "a vouch cannot be read");
            return VouchResponse::default();
        }
    };
    let now = Instant::now();
    let mut liveness = inner.liveness.lock();
    if is_late {
        liveness.note_late(now);
    }
    let superseded = sessions
        .into_iter()
        .filter(|vouched| {
            let Some(instance) = instance_id(&vouched.instance) else { return false };
            let at = now.checked_sub(Duration::from_millis(vouched.silent_ms.into())).unwrap_or(now);
            !liveness.note(instance, at, vouched.session_number, node_id)
        })
        .map(|vouched| vouched.instance)
        .collect();
    drop(liveness);
    let diverged = compare(inner, node_id, digest_index, digest);
    let disks = inner.replica.disks();
    disks.hear(node_id, disk_shortage.as_ref().map(shortage_from_proto));
    let disk_shortages = disks.shortages().into_iter().map(shortage_to_proto).collect();
    inner.duplicates.relay(&duplicate_agent_alarms, now);
    let duplicate_agent_alarms = inner.duplicates.alarms(now);
    VouchResponse { leader: true, superseded, diverged, disk_shortages, duplicate_agent_alarms }
}

/// The leader notes its own sessions.
pub(crate) fn note_own(inner: &Inner) {
    let mut liveness = inner.liveness.lock();
    if inner.lateness.is_late() {
        liveness.note_late(Instant::now());
    }
    for (instance, at, number) in inner.sessions.heard() {
        if !liveness.note(instance, at, number, inner.config.node_id) {
            inner.sessions.end(instance, number);
        }
    }
}

/// The leader compares what it heard with what the state says, and proposes the difference.
pub(crate) async fn judge(inner: &Inner) {
    let known: Vec<(InstanceId, bool)> = inner
        .replica
        .with_state(|state| state.instances().map(|instance| (instance.id, instance.connected)).collect());
    let Verdicts { connected, lost } =
        inner.liveness.lock().judge(known.into_iter(), Instant::now(), inner.config.lost_after);
    let changes: Vec<(InstanceId, bool)> =
        connected.into_iter().map(|id| (id, true)).chain(lost.into_iter().map(|id| (id, false))).collect();
    // A leader that is cut off while it proposes must go back to vouching for its agents long before they count as lost.
    let deadline = inner.config.lost_after / 4;
    for changes in changes.chunks(CHANGES_MAX) {
        let shown = changes.get(..changes.len().min(10)).unwrap_or_default();
        tracing::info!(count = changes.len(), first = ?shown, "agents came or went");
        let command = Command::SetInstancesConnected(SetInstancesConnected { changes: changes.to_vec() });
        let request = RequestId(rand::random());
        if let Err(error) = inner.replica.propose_as(request, "barque:dispatcher", command, deadline).await {
            tracing::warn!(%error, "could not record who is connected; the next beat tries again");
            return;
        }
        let mut liveness = inner.liveness.lock();
        for (instance, _) in changes.iter().filter(|(_, connected)| !connected) {
            liveness.recorded_lost(*instance);
        }
    }
}

/// Compares a digest with the leader's own. True if the other master is the odd one; a leader that is, halts.
fn compare(inner: &Inner, node_id: u64, index: u64, digest: u64) -> bool {
    let replica = &inner.replica;
    let voters = replica.consensus().status().voters;
    let own = replica.digest_at(index);
    let verdict = inner.agreement.lock().compare(node_id, index, own, digest, &voters);
    match verdict {
        Verdict::Equal => false,
        Verdict::Undecided => {
            tracing::error!(
                node_id,
                index,
                "a master's state differs from this one's; who is right, others must say"
            );
            false
        }
        Verdict::OtherIsOdd => {
            tracing::error!(node_id, index, "a master's state differs from the majority's; it will halt");
            true
        }
        Verdict::LeaderIsOdd => {
            tracing::error!(index, "the state of this leader differs from the majority's; it halts");
            replica.halt(DIVERGED);
            false
        }
    }
}
