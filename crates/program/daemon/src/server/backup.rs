//! Backup location and schedule of a master.

use crate::error::Error;
use crate::secret;
use barque_backup::volume::VolumeBackups;
use barque_backup::{BackupPolicy, Backups, Origin, S3, Store};
use barque_blobs::Blobs;
use barque_identity::{CertificateAuthority, Security};
use barque_operations::Operations;
use barque_replica::AlarmKind;
use futures::FutureExt;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio_util::task::AbortOnDropHandle;
use tonic::service::Routes;

const OPEN_TIMEOUT: Duration = Duration::from_secs(8);
const DIRECTORY_MARKER: &str = ".barque-backups";
const DAY_S: u64 = 24 * 60 * 60;

/// The `[backup]` table of the master configuration file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BackupConfig {
    /// Destination: a directory shared by all masters, or `s3://BUCKET/PREFIX`.
    to: String,
    /// File with the passphrase or key that encrypts backups. Required for restoring them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_file: Option<PathBuf>,
    /// The content of `key_file` in hexadecimal, which is how the masters share it. One of the two is required.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    key_hex: Option<String>,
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
    pub fn store(&self) -> Result<Store, Error> {
        Ok(Store::open(&self.to, &self.s3())?)
    }

    /// Opens the store for writing backups. Does not block on a network file system that hangs.
    pub(super) async fn open_store(&self) -> Result<Store, Error> {
        let config = self.clone();
        let open = move || config.store().inspect(|_| config.mark_directory());

        let opened = tokio::time::timeout(OPEN_TIMEOUT, tokio::task::spawn_blocking(open)).await;
        opened.map_err(|_elapsed| format!("the backup destination {} does not respond", self.to))??
    }

    /// Lets the agents of all hosts that mount the directory recognize it, and keep their tasks out of it.
    fn mark_directory(&self) {
        let directory = Path::new(&self.to);
        if directory.is_dir() {
            // A directory that is not writable also fails the next backup, which reports it.
            let _ = std::fs::write(directory.join(DIRECTORY_MARKER), "");
        }
    }

    /// Returns the settings for an S3 destination.
    pub fn s3(&self) -> S3 {
        let access_key = self.access_key_id.clone().zip(self.secret_access_key.clone());
        S3 { endpoint: self.endpoint.clone(), region: self.region.clone(), access_key }
    }

    /// Reads the backup passphrase or key.
    ///
    /// # Errors
    ///
    /// Returns an error if the key cannot be read or is empty.
    pub fn secret(&self) -> Result<Vec<u8>, Error> {
        match (&self.key_file, &self.key_hex) {
            (Some(file), _) => secret::read_file(file)
                .map_err(|error| format!("[backup] key_file {}: {error}", file.display()).into()),
            (None, Some(key)) if !key.is_empty() => hex::decode(key)
                .map_err(|_| "[backup] key_hex is not hexadecimal: set backup.key_file".into()),
            (None, _) => Err("[backup] has no key: set backup.key_file".into()),
        }
    }

    fn plan(&self) -> Result<BackupPolicy, Error> {
        Ok(BackupPolicy {
            interval: Some(Duration::from_secs(self.every_s)).filter(|every| !every.is_zero()),
            count_max: self.keep,
            retention: Duration::from_secs(u64::from(self.keep_days) * DAY_S),
            secret: self.secret()?,
        })
    }
}

/// Runs the backup scheduler with the current settings.
pub(super) struct BackupService {
    origin: Origin,
    blobs: Blobs,
    security: Security,
    running: Option<(BackupConfig, AbortOnDropHandle<()>)>,
}

impl BackupService {
    pub(super) fn new(
        name: &str,
        blobs: &Blobs,
        security: &Security,
        cluster_id: &str,
        authority: Option<&Arc<CertificateAuthority>>,
    ) -> Self {
        let origin = Origin {
            cluster_id: cluster_id.to_owned(),
            name: name.to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            ca_pem: authority.cloned().map(|authority| -> Arc<dyn Fn() -> String + Send + Sync> {
                Arc::new(move || authority.to_pem())
            }),
            attachments: None,
        };
        Self { origin, blobs: blobs.clone(), security: security.clone(), running: None }
    }

    /// Replaces the scheduler if the settings have changed.
    pub(super) async fn configure(
        &mut self,
        config: Option<&BackupConfig>,
        operations: &Operations,
    ) -> Result<(), Error> {
        if config == self.running.as_ref().map(|(config, _)| config) {
            return Ok(());
        }

        // Backups continue with the old settings if the new ones are unusable.
        let prepared = match config {
            Some(config) => Some((config, config.open_store().await?, config.plan()?)),
            None => None,
        };

        let replica = operations.replica().clone();
        operations.update_settings(|settings| {
            settings.backups = None;
            settings.volume_backups = None;
        });
        if let Some((_, task)) = self.running.take() {
            task.abort();
            let _ = task.await;
            replica.alarms().set(AlarmKind::BackupFailed, None);
            replica.alarms().set(AlarmKind::BackupOverdue, None);
        }

        let Some((config, store, policy)) = prepared else { return Ok(()) };
        let attachments =
            config.include_blobs.then(|| self.blobs.attachments(store.clone(), policy.secret.clone()));
        let origin = Origin { attachments, ..self.origin.clone() };

        let volume_backups = VolumeBackups::new(
            replica.clone(),
            self.security.clone(),
            store.clone(),
            policy.secret.clone(),
            origin.cluster_id.clone(),
        );
        let (backups, scheduler) = Backups::new(replica.clone(), store, policy, origin);
        let task = tokio::spawn(async move { replica.supervise("backups", scheduler.run().map(drop)).await });
        self.running = Some((config.clone(), AbortOnDropHandle::new(task)));
        operations.update_settings(|settings| {
            settings.backups = Some(backups);
            settings.volume_backups = Some(volume_backups);
        });
        Ok(())
    }
}

/// Adds the service through which the other masters reach this master's backups of volumes.
pub(super) fn serve_volume_backups(routes: Routes, operations: &Operations) -> Routes {
    let master = operations.to_context();
    routes.add_service(barque_backup::volume::service(move || master.settings().volume_backups.clone()))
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
