//! Masters that come and go: new ones that ask to be members, and what everybody is told of it.

use crate::clock::wall_clock;
use crate::replica::Replica;
use barque_codec::feature_level::NON_VOTERS;
use barque_consensus::MembershipError;
use barque_model::AuditRecord;
use barque_proto::raft::v1::Node;
use barque_state::command::{RecordCalls, RecordMasterEvent};
use barque_state::{Command, State};
use barque_storage::wire::read_node;

/// In whose name masters change their own members.
const AUTOPILOT: &str = "barque:autopilot";

/// Something that masters have done by themselves.
#[derive(Debug, Clone, Copy)]
pub struct MasterAction<'a> {
    /// As policies name it: `barque:ReplaceMaster`.
    pub action: &'a str,
    /// The master that it was done to, or that did it.
    pub master: &'a str,
    /// What else it concerns: other masters, an instance.
    pub others: &'a [&'a str],
    /// What happened, for people.
    pub message: &'a str,
}

impl Replica {
    /// Makes a new master a member without a vote, as it has asked, and waits until it has nearly all entries.
    ///
    /// # Errors
    /// See [`MembershipError`].
    pub async fn join(&self, node_id: u64, node: Node) -> Result<(), MembershipError> {
        let node = read_node(node);
        if node.non_voter && self.with_state(State::feature_level) < NON_VOTERS {
            let reason = format!(
                "masters that never vote need feature level {NON_VOTERS}: `barque upgrade --finalize`"
            );
            return Err(MembershipError::Refused(reason));
        }
        let is_new = !self.consensus().status().members.contains_key(&node_id);
        self.consensus().add_learner(node_id, &node).await?;
        if is_new {
            let message = format!("master {} has joined in zone {}, without a vote", node.name, node.zone);
            let (action, master) = ("barque:AddLearner", node.name.as_str());
            self.record(MasterAction { action, master, others: &[], message: &message }).await;
        }
        Ok(())
    }

    /// Puts into the audit trail and among the events what masters have done by themselves. It is done in any case: a failure is only
    /// logged.
    pub async fn record(&self, what: MasterAction<'_>) {
        let MasterAction { action, master, others, message } = what;
        tracing::warn!(action, master, message, "a master has acted by itself");
        let record = AuditRecord {
            at: wall_clock(),
            principal: AUTOPILOT.to_owned(),
            source: String::new(),
            action: action.to_owned(),
            resources: [&[master], others].concat().join(" "),
            outcome: "OK".to_owned(),
            master: self.own_name(),
            count: 1,
        };
        let recorded = if self.tells_of_masters() {
            let event = RecordMasterEvent { master: master.to_owned(), message: message.to_owned() };
            self.propose_for(vec![record], AUTOPILOT, Command::RecordMasterEvent(event)).await
        } else {
            let calls = RecordCalls { records: vec![record] };
            self.propose(AUTOPILOT, Command::RecordCalls(calls)).await
        };
        if let Err(error) = recorded {
            tracing::warn!(%error, "this is not in the audit trail");
        }
    }

    /// Tells among the events what somebody has done to a master, if the masters know such events yet.
    pub async fn tell_of_master(&self, principal: &str, master: &str, message: &str) {
        if !self.tells_of_masters() {
            return;
        }
        let event = RecordMasterEvent { master: master.to_owned(), message: message.to_owned() };
        if let Err(error) = self.propose(principal, Command::RecordMasterEvent(event)).await {
            tracing::debug!(%error, message, "this is not among the events");
        }
    }

    fn tells_of_masters(&self) -> bool {
        let event = RecordMasterEvent { master: String::new(), message: String::new() };
        let level = self.with_state(State::feature_level);
        barque_codec::feature_level::check_proposal(&Command::RecordMasterEvent(event), level).is_ok()
    }

    fn own_name(&self) -> String {
        self.consensus().name().unwrap_or_default()
    }
}
