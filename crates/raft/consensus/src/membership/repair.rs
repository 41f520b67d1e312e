//! Repairs a member's record on the leader when a probe shows that it is out of date.

use super::Edit;
use super::discovery::{Peer, have_same_addresses};
use crate::core::{ChangeFailure, Core};
use barque_proto::raft::v1::ProbeRequest;
use barque_storage::Node;

/// One step towards a correct record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Demotes a member that has lost its data to a learner.
    Demote,
    /// Records the member's actual directory.
    RecordDirectory,
    /// Halts a member whose directory holds another history. Its log IDs may collide with this cluster's, so
    /// replication cannot be trusted to correct it.
    Reject,
    /// Records the member's actual addresses.
    RecordAddresses,
    /// Promotes a rejoining member back to voter.
    Promote,
}

fn next_step(recorded: &Node, peer: &Peer, is_voter: bool, has_caught_up: bool) -> Option<Step> {
    if peer.node.directory_id != recorded.directory_id {
        return Some(match (peer.is_established, is_voter) {
            (true, _) if recorded.directory_id == 0 => Step::RecordDirectory,
            (true, _) => Step::Reject,
            (false, true) => Step::Demote,
            (false, false) => Step::RecordDirectory,
        });
    }
    // A master that responds at an address other than its configured one is behind a proxy or an alias, so
    // keep the recorded address.
    if peer.reached_at == peer.node.raft_addr && !have_same_addresses(recorded, &peer.node) {
        return Some(Step::RecordAddresses);
    }
    (recorded.is_rejoining && has_caught_up).then_some(Step::Promote)
}

impl Core {
    /// Probes a member and, on the leader, repairs its record as far as currently possible.
    pub(super) async fn probe_and_repair(&self, id: u64) {
        loop {
            match self.repair(id).await {
                Ok(true) => {}
                Ok(false) | Err(ChangeFailure::NotLeader(_)) => return,
                Err(ChangeFailure::Rejected(reason)) => {
                    let master = self.member(id).unwrap_or_default().name;
                    return tracing::warn!(master, reason, "failed to update the membership for this master");
                }
            }
        }
    }

    /// Performs one repair step. Returns whether the membership changed.
    async fn repair(&self, id: u64) -> Result<bool, ChangeFailure> {
        // Read before the probe: a step is valid only for the record that its evidence was gathered under.
        let before = self.membership();
        let Some(recorded) = before.membership().get_node(&id) else { return Ok(false) };
        if before.membership().get_joint_config().len() > 1 && id == self.node_id {
            return self.reconfigure(|_| Ok(None)).await.map(|()| false);
        }
        let peer = if id == self.node_id && recorded.directory_id == 0 {
            Some(self.own_directory(recorded))
        } else {
            self.locate(id).await
        };
        let Some(peer) = peer else { return Ok(false) };
        let is_voter = before.membership().voter_ids().any(|voter| voter == id);
        let Some(step) = next_step(recorded, &peer, is_voter, self.has_caught_up(id)?) else {
            return Ok(false);
        };
        let found = peer.node.clone();
        let node = recorded.clone();
        let edit = Edit::new(before.membership());
        let (edit, message) = match step {
            Step::Reject => return self.reject(id, recorded, &peer).await.map(|()| false),
            Step::Demote => {
                (edit.demote(id, recorded), "a master has lost its data and is rejoining as a learner")
            }
            Step::RecordDirectory => (
                edit.set(id, Node { directory_id: found.directory_id, ..node }),
                "recorded the data directory of a master",
            ),
            Step::RecordAddresses => {
                let Node { raft_addr, control_addr, aws_addr, .. } = found;
                (
                    edit.set(id, Node { raft_addr, control_addr, aws_addr, ..node }),
                    "recorded the new addresses of a master",
                )
            }
            Step::Promote => (edit.promote(id, recorded), "a master has caught up and is a voter again"),
        };
        let is_current = |members: &_| before.membership() == members;
        self.reconfigure(|members| {
            if is_current(members) { Ok(Some(edit)) } else { Err(ChangeFailure::NotLeader(None)) }
        })
        .await?;
        tracing::warn!(master = recorded.name, "{message}");
        // The metrics may still show the old membership, in which case the next round continues.
        Ok(self.membership().log_id() != before.log_id())
    }

    /// Returns what a probe of this node would report about its directory, without using the network.
    fn own_directory(&self, recorded: &Node) -> Peer {
        let identity = self.directory.identity();
        let node = Node { directory_id: identity.id, ..recorded.clone() };
        Peer {
            reached_at: node.raft_addr.clone(),
            node,
            has_log: true,
            is_established: identity.is_established,
        }
    }

    async fn reject(&self, id: u64, recorded: &Node, peer: &Peer) -> Result<(), ChangeFailure> {
        // A deposed leader may have missed the entry that recorded this directory.
        let is_confirmed = matches!(self.read_index().await, Ok(Ok(_)));
        if !is_confirmed || self.member(id).as_ref() != Some(recorded) {
            return Err(ChangeFailure::NotLeader(None));
        }
        tracing::error!(
            master = recorded.name,
            "a master runs on a data directory other than the recorded one; stopping it"
        );
        let request =
            ProbeRequest { rejected_directory_id: peer.node.directory_id, ..ProbeRequest::default() };
        // The peer returns an error as it halts. If the call is lost, the next round repeats it.
        let _ = self.send_probe(id, &peer.reached_at, request).await;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(directory_id: u64, raft_addr: &str) -> Node {
        Node { directory_id, raft_addr: raft_addr.to_owned(), ..Node::default() }
    }

    fn peer(node: Node, is_established: bool, reached_at: &str) -> Peer {
        Peer { node, has_log: is_established, is_established, reached_at: reached_at.to_owned() }
    }

    #[test]
    fn records_new_directory_only_for_learner() {
        let empty = peer(node(2, "a"), false, "a");
        for recorded in [node(1, "a"), node(0, "a")] {
            assert_eq!(next_step(&recorded, &empty, true, true), Some(Step::Demote));
            assert_eq!(next_step(&recorded, &empty, false, true), Some(Step::RecordDirectory));
        }
    }

    #[test]
    fn adopts_established_directory_only_if_none_recorded() {
        let full = peer(node(2, "a"), true, "a");
        assert_eq!(next_step(&node(0, "a"), &full, true, true), Some(Step::RecordDirectory));
        assert_eq!(next_step(&node(1, "a"), &full, true, true), Some(Step::Reject));
        assert_eq!(next_step(&node(2, "a"), &full, true, true), None);
    }

    #[test]
    fn records_address_only_if_reached_there() {
        let step = |reached_at| next_step(&node(1, "a"), &peer(node(1, "b"), true, reached_at), true, true);
        assert_eq!((step("a"), step("b")), (None, Some(Step::RecordAddresses)));
    }
}
