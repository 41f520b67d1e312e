//! The stored resources: their IDs, their references, and the transitions that the API and the leader share.

use crate::stored::{
    AccessEntry, Addon, Cluster, Issue, Nodegroup, PodIdentityAssociation, Status, Update, UpdateStatus,
};
use barque_service_kit::{IndexEntry, Reference, Resource, StoreError, Transaction, View};

/// The index of access entries by `CLUSTER/PRINCIPAL_ID`.
pub(crate) const PRINCIPAL_INDEX: &str = "principal";
/// The index of Pod Identity associations by `CLUSTER/NAMESPACE.SERVICE_ACCOUNT`.
pub(crate) const SERVICE_ACCOUNT_INDEX: &str = "service-account";
/// The index of clusters by the last part of their issuer's URL.
pub(crate) const ISSUER_INDEX: &str = "issuer";

impl Resource for Cluster {
    const KIND: &'static str = "eks:cluster";
    const QUOTA: u32 = 100;

    fn id(&self) -> String {
        self.name.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        Vec::from_iter((!self.uid.is_empty()).then(|| IndexEntry::unique(ISSUER_INDEX, self.issuer_id())))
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
        let subject = if self.addon.is_empty() { self.nodegroup.clone() } else { addon_subject(&self.addon) };
        update_id(&self.cluster, &subject, &self.update_id)
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(if !self.addon.is_empty() {
            Addon::key(&child_id(&self.cluster, &self.addon))
        } else if self.nodegroup.is_empty() {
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

impl Resource for Addon {
    const KIND: &'static str = "eks:addon";

    fn id(&self) -> String {
        child_id(&self.cluster, &self.name)
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(Cluster::key(&self.cluster))]
    }
}

impl Resource for PodIdentityAssociation {
    const KIND: &'static str = "eks:pod-identity-association";

    fn id(&self) -> String {
        child_id(&self.cluster, &self.association_id)
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        vec![IndexEntry::unique(SERVICE_ACCOUNT_INDEX, child_id(&self.cluster, &self.subject()))]
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(Cluster::key(&self.cluster))]
    }
}

impl PodIdentityAssociation {
    /// Returns `NAMESPACE.SERVICE_ACCOUNT`, which is unambiguous because a namespace has no period.
    pub(crate) fn subject(&self) -> String {
        format!("{}.{}", self.namespace, self.service_account)
    }

    /// Returns the association that has the cluster and the service account of this one.
    pub(crate) fn stored(&self, view: &View<'_>) -> Result<Option<Self>, StoreError> {
        let key = child_id(&self.cluster, &self.subject());
        view.find::<Self>(SERVICE_ACCOUNT_INDEX, &key, None).map(|row| Ok(row?.value)).next().transpose()
    }
}

/// Returns the rows of one kind that belong to a cluster.
pub(crate) fn children<R: Resource>(view: &View<'_>, cluster: &str) -> Result<Vec<R>, StoreError> {
    view.list::<R>(&child_id(cluster, ""), None).map(|row| Ok(row?.value)).collect()
}

/// Returns what stands for an add-on in the IDs of its updates. No node group has such a name.
pub(crate) fn addon_subject(name: &str) -> String {
    format!("addon:{name}")
}

/// Returns the ID of a row that belongs to a cluster. With an empty `name`, it is the prefix of all of them.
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
    /// Returns the URL of the issuer of service account tokens. It only names the cluster, and is not served.
    pub(crate) fn issuer(&self, region: &str) -> String {
        format!("https://oidc.eks.{region}.barque.internal/id/{}", self.issuer_id())
    }

    fn issuer_id(&self) -> String {
        self.uid.replace('-', "").to_ascii_uppercase()
    }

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
