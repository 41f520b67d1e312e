//! Join requests from new masters, and audit records and events about membership changes.

use crate::replica::Replica;
use barque_consensus::MembershipError;
use barque_model::AuditRecord;
use barque_proto::raft::v1::Node;
use barque_state::Command;
use barque_state::command::RecordMasterEvent;
use barque_storage::wire::read_node;

/// The principal under which masters change their own membership.
const AUTOPILOT: &str = "barque:autopilot";

/// An action that masters took automatically.
#[derive(Debug, Clone, Copy)]
pub struct MasterAction<'a> {
    /// The action name as used in policies, such as `barque:ReplaceMaster`.
    pub action: &'a str,
    /// The master that was affected or that acted.
    pub master: &'a str,
    /// Other resources involved, such as masters or an instance.
    pub others: &'a [&'a str],
    /// A human-readable description.
    pub message: &'a str,
}

impl Replica {
    /// Adds a joining master as a learner and waits until it has caught up.
    ///
    /// # Errors
    ///
    /// Returns a [`MembershipError`] if the change is rejected or times out.
    pub async fn join(&self, node_id: u64, node: Node) -> Result<(), MembershipError> {
        let node = read_node(node);
        let is_new = !self.consensus().status().members.contains_key(&node_id);
        self.consensus().add_learner(node_id, &node).await?;
        if is_new {
            let message = format!("master {} has joined in zone {} as a learner", node.name, node.zone);
            let action = "barque:AddLearner";
            let master = node.name.as_str();
            self.record_action(MasterAction { action, master, others: &[], message: &message }).await;
        }
        Ok(())
    }

    /// Records an automatic action in the audit trail and as an event. The action has already happened, so a
    /// failure is only logged.
    pub async fn record_action(&self, master_action: MasterAction<'_>) {
        let MasterAction { action, master, others, message } = master_action;
        tracing::warn!(action, master, message, "a master took an automatic action");
        let record = AuditRecord {
            at: self.wall_clock(),
            principal: AUTOPILOT.to_owned(),
            source: String::new(),
            action: action.to_owned(),
            resources: [&[master], others].concat().join(" "),
            outcome: "OK".to_owned(),
            master: self.own_name(),
            count: 1,
        };
        let event = RecordMasterEvent { master: master.to_owned(), message: message.to_owned() };
        let recorded = self.propose_audited(vec![record], AUTOPILOT, Command::RecordMasterEvent(event)).await;
        if let Err(error) = recorded {
            tracing::warn!(%error, "failed to record the action in the audit trail");
        }
    }

    /// Records an event about a principal's change to a master.
    pub async fn record_master_event(&self, principal: &str, master: &str, message: &str) {
        let event = RecordMasterEvent { master: master.to_owned(), message: message.to_owned() };
        if let Err(error) = self.propose(principal, Command::RecordMasterEvent(event)).await {
            tracing::debug!(%error, message, "failed to record the master event");
        }
    }

    fn own_name(&self) -> String {
        self.consensus().name().unwrap_or_default()
    }
}
