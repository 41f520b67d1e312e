//! Discovery probes, which query a peer's data directory and addresses and announce this node's own address.
//!
//! A healthy cluster sends none. A leader probes members that are silent or whose record is incomplete. Any
//! other node probes all members while it has no contact with a leader or its own record is out of date, so
//! masters that have moved find each other even without a quorum.

use crate::core::Core;
use crate::operation::status::status;
use crate::supervisor::publish_halt;
use crate::transport::Lane;
use barque_proto::raft::v1 as proto;
use barque_storage::{Halt, Node, wire};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;
use tonic::Status;

/// Interval between probe rounds.
const PROBE_INTERVAL: Duration = Duration::from_millis(500);
/// A member or leader is probed after this much silence. A needless probe costs one small call.
const SILENCE_MAX: Duration = Duration::from_secs(1);
/// Timeout of a probe, including name resolution and a TLS handshake over a slow link. Peers are probed
/// concurrently, so a slow peer does not delay the others.
const PROBE_TIMEOUT: Duration = Duration::from_secs(15);

/// The state of probing.
pub(crate) struct Discovery {
    /// This node as it is configured.
    pub(super) configured: Node,
    sole_founder_delay: Duration,
    /// The configured Raft addresses of the founders (the initial members of the cluster).
    founders: Mutex<BTreeMap<u64, String>>,
    /// Members that have probed this node since it last probed them, with the Raft address that each
    /// announced.
    announced: Mutex<BTreeMap<u64, String>>,
    /// When this node started, or a member of an existing cluster last called it.
    quiet_since: Mutex<Instant>,
    wake: Notify,
}

/// A peer's response to a probe.
#[derive(Clone, Debug)]
pub(super) struct Peer {
    /// The peer's configured name and addresses, with the ID of the data directory that it is using.
    pub(super) node: Node,
    pub(super) has_log: bool,
    /// Whether a committed membership has recorded the peer's directory ID, or the directory held a member's
    /// data before it had an ID.
    pub(super) is_established: bool,
    /// The address at which the peer responded.
    pub(super) reached_at: String,
}

impl Discovery {
    pub(crate) fn new(configured: Node, sole_founder_delay: Duration) -> Self {
        Self {
            configured,
            sole_founder_delay,
            founders: Mutex::default(),
            announced: Mutex::default(),
            quiet_since: Mutex::new(Instant::now()),
            wake: Notify::new(),
        }
    }

    /// Starts the next probe round immediately.
    pub(crate) fn probe_now(&self) {
        self.wake.notify_one();
    }

    /// Records a call from a member of an existing cluster.
    pub(crate) fn note_existing_cluster(&self) {
        *self.quiet_since.lock() = Instant::now();
    }

    /// Returns whether no member of an existing cluster has called during the sole founder's delay.
    pub(super) fn has_been_quiet(&self) -> bool {
        self.quiet_since.lock().elapsed() >= self.sole_founder_delay
    }

    pub(super) fn set_founders(&self, founders: &BTreeMap<u64, Node>) {
        *self.founders.lock() = founders.iter().map(|(id, node)| (*id, node.raft_addr.clone())).collect();
    }
}

/// Returns whether two records of a master have the same three addresses.
pub(super) fn have_same_addresses(left: &Node, right: &Node) -> bool {
    (&left.raft_addr, &left.control_addr, &left.aws_addr)
        == (&right.raft_addr, &right.control_addr, &right.aws_addr)
}

/// Probes peers until the node shuts down.
pub(crate) async fn run(core: Arc<Core>) {
    let mut probes = FuturesUnordered::new();
    let mut in_flight = BTreeSet::new();
    let core = &core;
    let mut has_warned = false;
    let mut next_round = Instant::now();
    loop {
        tokio::select! {
            biased;
            Some(id) = probes.next() => {
                in_flight.remove(&id);
                continue;
            }
            () = core.discovery.wake.notified() => {}
            () = tokio::time::sleep_until(next_round) => {}
        }
        next_round = Instant::now() + PROBE_INTERVAL;
        let configured = &core.discovery.configured;
        let outdated =
            core.member(core.node_id).filter(|recorded| !have_same_addresses(recorded, configured));
        if let Some(recorded) = outdated.as_ref().filter(|_| !has_warned) {
            tracing::warn!(
                recorded = ?[&recorded.raft_addr, &recorded.control_addr, &recorded.aws_addr],
                configured = ?[&configured.raft_addr, &configured.control_addr, &configured.aws_addr],
                "this master's addresses differ from the recorded ones; the leader adopts them unless \
                 another Raft address is recorded and still responds"
            );
            has_warned = true;
        }
        for id in due_members(core, outdated.is_some()).await {
            if in_flight.insert(id) {
                probes.push(async move {
                    core.probe_and_repair(id).await;
                    id
                });
            }
        }
    }
}

/// Returns the members to probe now. A leader includes itself when its own record needs a change.
async fn due_members(core: &Core, has_moved: bool) -> Vec<u64> {
    let status = status(core);
    let announced = core.discovery.announced.lock().clone();
    let is_leader = status.leader == Some(core.node_id);
    let last_contact =
        core.raft.with_raft_state(|state| state.vote_last_modified().filter(|_| state.vote_ref().committed));
    let has_leader_contact =
        last_contact.await.ok().flatten().is_some_and(|at| openraft::Instant::elapsed(&at) < SILENCE_MAX);
    let must_announce = has_moved || !has_leader_contact || !core.has_recorded_directory();
    let is_due = |id: u64, node: &Node| match (is_leader, id == core.node_id) {
        (true, true) => {
            has_moved || node.directory_id == 0 || core.membership().membership().get_joint_config().len() > 1
        }
        (true, false) => {
            let is_silent =
                status.silent_for.get(&id).copied().flatten().is_none_or(|silence| silence > SILENCE_MAX);
            let has_lost_entry = core.peers.routes.lost_entry(id).is_some();
            is_silent
                || has_lost_entry
                || node.directory_id == 0
                || node.is_rejoining
                || announced.contains_key(&id)
        }
        (false, true) => false,
        (false, false) => {
            must_announce
                || announced.get(&id).is_some_and(|addr| core.peers.routes.address(id).as_ref() != Some(addr))
        }
    };
    status.members.iter().filter(|(id, node)| is_due(**id, node)).map(|(id, _)| *id).collect()
}

impl Core {
    /// Returns whether this node has any log entry, assuming that a halted node does. Queries Raft directly,
    /// because the metrics lag.
    pub(super) async fn has_log(&self) -> bool {
        let has_members =
            self.raft.with_raft_state(|state| state.membership_state.effective().log_id().is_some());
        has_members.await.unwrap_or(true)
    }

    /// Probes a member at its current address. Its announced and configured addresses are tried only if that
    /// fails, so a copy of a running master cannot take its place.
    pub(super) async fn locate(&self, id: u64) -> Option<Peer> {
        let current = self.peers.routes.address(id)?;
        let announced = self.discovery.announced.lock().remove(&id);
        if let Ok(peer) = self.probe(id, &current).await {
            return Some(peer);
        }
        let own = (id == self.node_id).then(|| self.discovery.configured.raft_addr.clone());
        let configured = self.discovery.founders.lock().get(&id).cloned();
        for addr in [own, announced, configured].into_iter().flatten() {
            if addr != current
                && let Ok(peer) = self.probe(id, &addr).await
            {
                tracing::info!(master = peer.node.name, from = current, to = addr, "a master has moved");
                self.peers.routes.redirect(id, &addr);
                return Some(peer);
            }
        }
        None
    }

    /// Probes a node at one address, and notifies it of any entry that it was found to have lost.
    pub(super) async fn probe(&self, id: u64, addr: &str) -> Result<Peer, Status> {
        let lost = self.peers.routes.lost_entry(id);
        let request = proto::ProbeRequest {
            rolled_back_directory_id: lost.map_or(0, |_| self.peers.routes.directory_id(id)),
            acknowledged: wire::log_id_option(lost.as_ref()),
            ..proto::ProbeRequest::default()
        };
        let peer = self.send_probe(id, addr, request).await?;
        if lost.is_some() {
            self.peers.routes.clear_lost_entry(id);
        }
        Ok(peer)
    }

    pub(super) async fn send_probe(
        &self,
        id: u64,
        addr: &str,
        request: proto::ProbeRequest,
    ) -> Result<Peer, Status> {
        let raft_addr = self.discovery.configured.raft_addr.clone();
        let request = proto::ProbeRequest {
            node_id: self.node_id,
            raft_addr,
            has_log: self.has_log().await,
            ..request
        };
        let mut client = self.peers.client_at(id, addr, Lane::Forward)?;
        let response = tokio::time::timeout(PROBE_TIMEOUT, client.probe(request)).await;
        let response = response.map_err(|_| Status::deadline_exceeded("the probe timed out"))??;
        let proto::ProbeResponse { node, has_log, is_established } = response.into_inner();
        Ok(Peer {
            node: wire::read_node(node.unwrap_or_default()),
            has_log,
            is_established,
            reached_at: addr.to_owned(),
        })
    }

    /// Handles a probe from another node.
    pub(crate) async fn handle_probe(
        &self,
        request: proto::ProbeRequest,
    ) -> Result<proto::ProbeResponse, Status> {
        let identity = self.directory.identity();
        if request.has_log {
            self.discovery.note_existing_cluster();
        }
        if request.node_id != self.node_id && self.member(request.node_id).is_some() {
            self.discovery.announced.lock().insert(request.node_id, request.raft_addr);
        }
        if request.rolled_back_directory_id == identity.id
            && let Ok(Some(entry)) = wire::read_log_id_option(request.acknowledged)
        {
            self.directory.report_lost(entry);
        }
        if request.rejected_directory_id == identity.id {
            let dir = self.directory.path.display();
            let reason = format!(
                "{dir} holds data, but is not the data directory that the cluster has recorded for this master. Run `mv {dir}/raft {dir}/raft.old` and start this master again: it rejoins by itself"
            );
            publish_halt(&self.halt, Halt::new(reason));
        }
        if let Some(halt) = self.halted() {
            return Err(Status::unavailable(format!("this node has stopped: {halt}")));
        }
        let node = Node { directory_id: identity.id, ..self.discovery.configured.clone() };
        let has_log = self.has_log().await;
        let is_established = identity.is_established;
        Ok(proto::ProbeResponse { node: Some(wire::node(&node)), has_log, is_established })
    }
}
