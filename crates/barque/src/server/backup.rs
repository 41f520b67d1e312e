//! Backup location and schedule of a master.

use super::ServerConfig;
use super::blobs::BlobStores;
use crate::error::Error;
use crate::secret;
use barque_backup::{BackupPolicy, BackupScheduler, Backups, Origin, S3, Store};
use barque_identity::CertificateAuthority;
use barque_replica::Replica;
use serde::{Deserialize, Serialize};
use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

const DAY_S: u64 = 24 * 60 * 60;

/// The `[backup]` table of the master configuration file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct BackupConfig {
    /// Destination: a directory shared by all masters, or `s3://BUCKET/PREFIX`.
    to: String,
    /// File with the passphrase or key that encrypts backups. Required for restoring them.
    pub(crate) key_file: PathBuf,
    /// Interval between backups. 0 creates backups only on request.
    #[serde(default = "default_every_s")]
    every_s: u64,
    /// Number of backups retained.
    #[serde(default = "default_keep")]
    keep: usize,
    /// Number of days that backups are retained.
    #[serde(default = "default_keep_days")]
    keep_days: u32,
    /// Whether each backup also copies the new objects of the embedded blob store, such as image layers.
    #[serde(default = "default_include_blobs")]
    include_blobs: bool,
    /// Endpoint of an S3-compatible store. Defaults to Amazon S3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    endpoint: Option<String>,
    /// Region of the bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    region: Option<String>,
    /// Access key for S3. Defaults to credentials from the environment or the instance role.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    access_key_id: Option<String>,
    /// Secret of the access key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    secret_access_key: Option<String>,
}

impl BackupConfig {
    /// Opens the backup store.
    ///
    /// # Errors
    ///
    /// Returns an error if the destination or the S3 settings are invalid.
    pub(crate) fn store(&self) -> Result<Store, Error> {
        Ok(Store::open(&self.to, &self.s3())?)
    }

    /// Returns the settings for an S3 destination.
    pub(crate) fn s3(&self) -> S3 {
        let access_key = self.access_key_id.clone().zip(self.secret_access_key.clone());
        S3 { endpoint: self.endpoint.clone(), region: self.region.clone(), access_key }
    }

    /// Reads the backup passphrase or key.
    ///
    /// # Errors
    ///
    /// Returns an error if `key_file` cannot be read or is empty.
    pub(crate) fn secret(&self) -> Result<Vec<u8>, Error> {
        secret::read_file(&self.key_file)
            .map_err(|error| format!("[backup] key_file {}: {error}", self.key_file.display()).into())
    }

    /// Returns the interval between scheduled backups, or `None` if there is no schedule.
    pub(super) fn interval(&self) -> Option<Duration> {
        Some(Duration::from_secs(self.every_s)).filter(|every| !every.is_zero())
    }

    fn plan(&self) -> Result<BackupPolicy, Error> {
        Ok(BackupPolicy {
            interval: self.interval(),
            count_max: self.keep,
            retention: Duration::from_secs(u64::from(self.keep_days) * DAY_S),
            secret: self.secret()?,
        })
    }
}

/// Creates the backup handle and scheduler, if backups are configured.
pub(super) fn prepare(
    config: &ServerConfig,
    replica: &Replica,
    blobs: &BlobStores,
    cluster_id: &str,
    authority: Option<&Arc<CertificateAuthority>>,
) -> Result<(Option<Backups>, Option<BackupScheduler>), Error> {
    let Some(backup) = &config.backup else { return Ok((None, None)) };
    let (store, policy) = (backup.store()?, backup.plan()?);
    let origin = Origin {
        cluster_id: cluster_id.to_owned(),
        name: config.name.clone(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        ca_pem: authority.cloned().map(|authority| -> Arc<dyn Fn() -> String + Send + Sync> {
            Arc::new(move || authority.to_pem())
        }),
        attachments: backup
            .include_blobs
            .then(|| blobs.embedded.attachments(store.clone(), policy.secret.clone())),
    };
    let (backups, scheduler) = Backups::new(replica.clone(), store, policy, origin);
    Ok((Some(backups), Some(scheduler)))
}

/// Runs the backup scheduler, if there is one. Never returns.
pub(super) async fn run_scheduler(scheduler: Option<BackupScheduler>) -> Infallible {
    match scheduler {
        Some(scheduler) => scheduler.run().await,
        None => std::future::pending().await,
    }
}

fn default_every_s() -> u64 {
    DAY_S
}

fn default_include_blobs() -> bool {
    true
}

fn default_keep() -> usize {
    14
}

fn default_keep_days() -> u32 {
    90
}
