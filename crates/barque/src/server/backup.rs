//! Where a master puts backups, and when it makes them.

use super::ServerConfig;
use crate::error::Error;
use crate::secret;
use barque_backup::{Backups, Keeper, Origin, Plan, S3, Store};
use barque_identity::Authority;
use barque_replica::Replica;
use serde::{Deserialize, Serialize};
use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

const DAY_S: u64 = 24 * 60 * 60;

/// `[backup]` in a master's configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct BackupConfig {
    /// A directory that all masters share, or `s3://BUCKET/PREFIX`.
    to: String,
    /// A file with the passphrase or key that they are encrypted with. Whoever restores one needs it.
    pub(crate) key_file: PathBuf,
    /// How far apart they are; 0 makes them only when somebody asks.
    #[serde(default = "default_every_s")]
    every_s: u64,
    /// How many are kept.
    #[serde(default = "default_keep")]
    keep: usize,
    /// How many days they are kept.
    #[serde(default = "default_keep_days")]
    keep_days: u32,
    /// Address of what speaks S3, if it is not Amazon's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    endpoint: Option<String>,
    /// Region of the bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    region: Option<String>,
    /// Key that signs calls of S3; without it those of the environment and of the machine's role are looked for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    access_key_id: Option<String>,
    /// Its secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    secret_access_key: Option<String>,
}

impl BackupConfig {
    /// The place.
    ///
    /// # Errors
    /// If it cannot be reached so.
    pub(crate) fn store(&self) -> Result<Store, Error> {
        let access_key = self.access_key_id.clone().zip(self.secret_access_key.clone());
        let s3 = S3 { endpoint: self.endpoint.clone(), region: self.region.clone(), access_key };
        Ok(Store::open(&self.to, &s3)?)
    }

    /// What opens them.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub(crate) fn secret(&self) -> Result<Vec<u8>, Error> {
        secret::of_file(&self.key_file)
            .map_err(|error| format!("[backup] key_file {}: {error}", self.key_file.display()).into())
    }

    fn plan(&self) -> Result<Plan, Error> {
        Ok(Plan {
            every: Some(Duration::from_secs(self.every_s)).filter(|every| !every.is_zero()),
            count_max: self.keep,
            kept: Duration::from_secs(u64::from(self.keep_days) * DAY_S),
            secret: self.secret()?,
        })
    }
}

/// What makes this master's backups, if it is told where to put them.
pub(super) fn prepare(
    config: &ServerConfig,
    replica: &Replica,
    cluster_id: &str,
    authority: Option<&Arc<Authority>>,
) -> Result<(Option<Backups>, Option<Keeper>), Error> {
    let Some(backup) = &config.backup else { return Ok((None, None)) };
    let origin = Origin {
        cluster_id: cluster_id.to_owned(),
        name: config.name.clone(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        authority_pem: authority.cloned().map(|authority| -> Arc<dyn Fn() -> String + Send + Sync> {
            Arc::new(move || authority.to_pem())
        }),
    };
    let (backups, keeper) = Backups::new(replica.clone(), backup.store()?, backup.plan()?, origin);
    Ok((Some(backups), Some(keeper)))
}

/// Makes them, for as long as it is polled.
pub(super) async fn keep(keeper: Option<Keeper>) -> Infallible {
    match keeper {
        Some(keeper) => keeper.run().await,
        None => std::future::pending().await,
    }
}

fn default_every_s() -> u64 {
    DAY_S
}

fn default_keep() -> usize {
    14
}

fn default_keep_days() -> u32 {
    90
}
