//! The stored resources: their IDs, their references, and the transitions that the API and the leader share.

use crate::stored::{AccessEntry, Cluster, Issue, Nodegroup, Status, Update, UpdateStatus};
use barque_service_kit::{IndexEntry, Reference, Resource, StoreError, Transaction};

/// The index of access entries by `CLUSTER/PRINCIPAL_ID`.
pub(crate) const PRINCIPAL_INDEX: &str = "principal";

impl Resource for Cluster {
    const KIND: &'static str = "eks:cluster";
    const QUOTA: u32 = 100;

    fn id(&self) -> String {
        self.name.clone()
    }
}

impl Resource for Nodegroup {
    const KIND: &'static str = "eks:nodegroup";
    const QUOTA: u32 = 3000;

    fn id(&self) -> String {
        child_id(&self.cluster, &self.name)
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::restrict(Cluster::key(&self.cluster))]
    }
}

impl Resource for Update {
    const KIND: &'static str = "eks:update";

    fn id(&self) -> String {
        update_id(&self.cluster, &self.nodegroup, &self.update_id)
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(if self.nodegroup.is_empty() {
            Cluster::key(&self.cluster)
        } else {
            Nodegroup::key(&child_id(&self.cluster, &self.nodegroup))
        })]
    }
}

impl Resource for AccessEntry {
    const KIND: &'static str = "eks:access-entry";

    fn id(&self) -> String {
        child_id(&self.cluster, &self.principal_arn)
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        vec![IndexEntry::unique(PRINCIPAL_INDEX, child_id(&self.cluster, &self.principal_id))]
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(Cluster::key(&self.cluster))]
    }
}

/// Returns the ID of a node group or an access entry. With an empty `name`, it is the prefix of all of them.
pub(crate) fn child_id(cluster: &str, name: &str) -> String {
    format!("{cluster}/{name}")
}

/// Returns the ID of an update. `nodegroup` is empty for an update of the cluster.
pub(crate) fn update_id(cluster: &str, nodegroup: &str, id: &str) -> String {
    format!("{cluster}/{nodegroup}/{id}")
}

impl Issue {
    /// Creates an issue without resource IDs. An unknown `code` is reported as `Other` or `Unknown`.
    pub(crate) fn new(code: &str, message: impl Into<String>) -> Self {
        Self { code: code.to_owned(), message: message.into(), resource_ids: Vec::new() }
    }
}

impl Cluster {
    /// Returns whether a log type, such as `audit`, is enabled.
    pub(crate) fn logs(&self, log_type: &str) -> bool {
        self.log_types.iter().any(|name| name == log_type)
    }

    /// Ends the update in progress, if any: with success if `errors` is empty. The caller puts the cluster.
    ///
    /// # Errors
    ///
    /// Returns the error of the store.
    pub fn finish_update(&mut self, tx: &mut Transaction<'_>, errors: Vec<Issue>) -> Result<(), StoreError> {
        if self.status() == Status::Updating {
            if errors.is_empty() {
                self.version.clone_from(&self.target_version);
            }
            self.set_status(Status::Active);
            finish(tx, &update_id(&self.name, "", &std::mem::take(&mut self.update_id)), errors)?;
        }
        Ok(())
    }
}

impl Nodegroup {
    /// Ends the update in progress, if any: with success if `errors` is empty. The caller puts the node group.
    ///
    /// # Errors
    ///
    /// Returns the error of the store.
    pub fn finish_update(&mut self, tx: &mut Transaction<'_>, errors: Vec<Issue>) -> Result<(), StoreError> {
        if self.status() == Status::Updating {
            let id = update_id(&self.cluster, &self.name, &std::mem::take(&mut self.update_id));
            let is_upgrade =
                tx.get::<Update>(&id)?.is_some_and(|update| update.update_type == "VersionUpdate");
            if is_upgrade && errors.is_empty() {
                self.version.clone_from(&self.target_version);
            }
            self.set_status(Status::Active);
            finish(tx, &id, errors)?;
        }
        Ok(())
    }
}

fn finish(tx: &mut Transaction<'_>, id: &str, errors: Vec<Issue>) -> Result<(), StoreError> {
    let Some(update) = tx.get::<Update>(id)? else { return Ok(()) };
    let status = if errors.is_empty() { UpdateStatus::Successful } else { UpdateStatus::Failed };
    tx.put(&Update { status: status.into(), errors, ..update.value })
}
