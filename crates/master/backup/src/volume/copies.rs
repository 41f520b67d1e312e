//! Lists, spreads and deletes the copies of a volume's backups on all masters.

use super::local::Local;
use super::remote::{self, Remote};
use super::{Content, Listing, VolumeBackup, VolumeBackups};
use crate::error::BackupError;
use barque_proto::backup::v1::CopyName;
use futures::future::join_all;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a listing waits for a master. A restore after the loss of a master is delayed by this much.
const LIST_TIMEOUT: Duration = Duration::from_secs(5);

/// The store of one master.
pub(super) enum Holder<'a> {
    Local(&'a Local),
    Remote(Remote),
}

impl Holder<'_> {
    async fn list(self, volume: &str) -> Result<BTreeMap<String, u64>, BackupError> {
        match self {
            Self::Local(local) => local.list(volume).await,
            Self::Remote(remote) => remote.list(volume).await,
        }
    }

    pub(super) async fn read(self, name: &CopyName) -> Result<Content, BackupError> {
        match self {
            Self::Local(local) => local.read(name).await,
            Self::Remote(remote) => remote.read(name).await,
        }
    }

    async fn write(self, name: &CopyName, file: Content) -> Result<(), BackupError> {
        match self {
            Self::Local(local) => local.write(name, file).await,
            Self::Remote(remote) => remote.write(name, file).await,
        }
    }

    async fn delete(self, name: &CopyName) -> Result<(), BackupError> {
        match self {
            Self::Local(local) => local.delete(name).await,
            Self::Remote(remote) => remote.delete(name).await,
        }
    }
}

impl VolumeBackups {
    /// Lists the backups of a volume on all masters that respond. Each names this master first, if it has a copy.
    pub async fn list(&self, volume: &str) -> Listing {
        let masters = self.masters();
        let list = async |master: &String| {
            let listed = tokio::time::timeout(LIST_TIMEOUT, self.holder(master)?.list(volume)).await;
            listed.unwrap_or_else(|_| Err(remote::failed(master, "it did not list its backups in time")))
        };
        let results = join_all(masters.iter().map(list).collect::<Vec<_>>()).await;

        let mut backups = BTreeMap::new();
        let mut unreachable = Vec::new();
        for (master, result) in masters.into_iter().zip(results) {
            let sizes = result.map_err(|error| unreachable.push((master.clone(), error))).unwrap_or_default();
            for found in sizes.iter().filter_map(|(id, size_bytes)| VolumeBackup::parse(id, *size_bytes)) {
                backups.entry(found.id.clone()).or_insert(found).masters.push(master.clone());
            }
        }
        Listing { backups: backups.into_values().rev().collect(), unreachable }
    }

    /// Deletes all but the newest `keep` scheduled backups, and copies the others to the masters that lack them. A
    /// failure is logged, and left to the next call. Returns the resulting backups.
    pub async fn synchronize(&self, volume: &str, keep: Option<usize>) -> Listing {
        let mut listing = self.list(volume).await;
        let mut scheduled = 0;
        let expired: Vec<VolumeBackup> = Vec::from_iter(listing.backups.extract_if(.., |backup| {
            scheduled += usize::from(backup.is_scheduled);
            backup.is_scheduled && keep.is_some_and(|keep| scheduled > keep.max(1))
        }));

        for backup in &expired {
            if let Err(error) = self.delete(volume, backup).await {
                tracing::warn!(volume, backup.id, %error, "failed to delete an old backup of a volume");
            }
        }

        let mut masters = self.masters();
        masters.retain(|master| listing.unreachable.iter().all(|(unreachable, _)| unreachable != master));
        for backup in &mut listing.backups {
            for master in &masters {
                match self.copy(volume, backup, master).await {
                    Ok(()) if backup.masters.contains(master) => {}
                    Ok(()) => backup.masters.push(master.clone()),
                    Err(error) => {
                        tracing::warn!(volume, backup.id, master, %error, "failed to copy the backup of a volume")
                    }
                }
            }
        }
        listing
    }

    /// Deletes a backup from the masters that it names.
    ///
    /// # Errors
    ///
    /// Returns the first error of a master.
    pub async fn delete(&self, volume: &str, backup: &VolumeBackup) -> Result<(), BackupError> {
        let name = CopyName { volume: volume.to_owned(), id: backup.id.clone() };
        for master in &backup.masters {
            self.holder(master)?.delete(&name).await?;
        }
        Ok(())
    }

    /// Returns the names of all masters, starting with this one.
    #[must_use]
    pub fn masters(&self) -> Vec<String> {
        let consensus = self.replica.consensus();
        let status = consensus.status();

        let mut members = Vec::from_iter(&status.members);
        members.sort_by_key(|(id, _)| **id != consensus.node_id());
        members.into_iter().map(|(_, node)| node.name.clone()).collect()
    }

    /// Gives `master` the first intact copy of a backup, unless it has one.
    async fn copy(&self, volume: &str, backup: &VolumeBackup, master: &String) -> Result<(), BackupError> {
        let name = CopyName { volume: volume.to_owned(), id: backup.id.clone() };
        let mut outcome = Ok(());
        if backup.masters.contains(master) {
            return outcome;
        }

        for source in &backup.masters {
            outcome =
                async { self.holder(master)?.write(&name, self.holder(source)?.read(&name).await?).await }
                    .await;
            if outcome.is_ok() {
                break;
            }
        }
        outcome
    }

    pub(super) fn holder(&self, master: &str) -> Result<Holder<'_>, BackupError> {
        let consensus = self.replica.consensus();
        match consensus.status().members.iter().find(|(_, node)| node.name == master) {
            Some((id, _)) if *id == consensus.node_id() => Ok(Holder::Local(&self.local)),
            Some((_, node)) => Remote::new(master, &node.control_addr, &self.security).map(Holder::Remote),
            None => Err(remote::failed(master, "it has been removed")),
        }
    }
}
