//! The blob store of a master: the embedded one, or an S3 bucket.

use super::ServerConfig;
use crate::error::{Error, at};
use barque_backup::{S3, Store};
use barque_blobs::{Blobs, DiskConfig, RemovalError};
use barque_identity::Security;
use barque_operations::blobs::{BlobSetting, RemovalGuard};
use barque_operations::{ErrorKind, MasterContext, OperationError, Operations};
use barque_replica::Replica;
use barque_seal::Sealer;
use object_store::ObjectStore;
use serde::{Deserialize, Serialize};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

/// How long the removal of a master waits for its blobs to be copied before it asks the operator to try again.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(20);

/// The `[blobs]` table of the master configuration file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BlobsConfig {
    /// Maximum size of the embedded store on this master. If unset, only the disk's free space limits it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    quota_mib: Option<u64>,
    /// Whether to return to the embedded store after the installation has used a bucket.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    embedded: bool,
    /// `s3://BUCKET/PREFIX` to use instead of the embedded store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    bucket: Option<String>,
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

impl BlobsConfig {
    pub(crate) fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the limit of the embedded store, or `None` if a bucket is used.
    pub(super) fn embedded_quota_mib(&self) -> Option<u64> {
        self.bucket.is_none().then(|| self.quota_mib.unwrap_or(u64::MAX))
    }

    const fn setting(&self) -> BlobSetting {
        match (&self.bucket, self.embedded) {
            (Some(_), _) => BlobSetting::Bucket,
            (None, true) => BlobSetting::Embedded,
            (None, false) => BlobSetting::Unset,
        }
    }

    /// Opens the bucket, if one is configured.
    pub(super) fn open_bucket(&self) -> Result<Option<Arc<dyn ObjectStore>>, Error> {
        if self.access_key_id.is_some() != self.secret_access_key.is_some() {
            return Err("[blobs] needs both access_key_id and secret_access_key, or neither".into());
        }
        let access_key = self.access_key_id.clone().zip(self.secret_access_key.clone());
        let s3 = S3 { endpoint: self.endpoint.clone(), region: self.region.clone(), access_key };
        match &self.bucket {
            None if s3 == S3::default() => Ok(None),
            None => Err("[blobs] has S3 settings but no bucket: set it, or remove them".into()),
            Some(bucket) if !bucket.starts_with("s3://") => {
                Err(format!("[blobs] bucket {bucket} must have the form s3://BUCKET/PREFIX").into())
            }
            Some(_) if self.embedded => Err("[blobs] sets both embedded and bucket: remove one".into()),
            Some(_) if self.quota_mib.is_some() => {
                Err("[blobs] quota_mib applies only to the embedded store: remove it or the bucket".into())
            }
            Some(bucket) => Ok(Some(Store::open(bucket, &s3)?.objects())),
        }
    }
}

/// Returns the location and limits of a master's files.
pub fn disk(config: &ServerConfig, sealer: Sealer) -> DiskConfig {
    DiskConfig {
        directory: config.data_dir.join("blobs"),
        sealer,
        quota_bytes: config.blobs.quota_mib.map(|mib| mib.saturating_mul(1 << 20)),
        free_percent_min: config.disk_free_percent_min,
    }
}

/// A master's blob stores. The embedded one also runs beside a bucket, so that its objects stay redundant and
/// backed up in case the operator returns to it.
#[derive(Clone)]
pub(super) struct BlobStores {
    pub(super) embedded: Blobs,
    registry_address: String,
}

impl BlobStores {
    pub(super) async fn open(
        config: &ServerConfig,
        replica: &Replica,
        security: &Security,
        sealer: Sealer,
    ) -> Result<Self, Error> {
        let disk = disk(config, sealer);
        let directory = disk.directory.clone();
        let embedded = Blobs::open(replica.clone(), security.clone(), disk).await.map_err(at(&directory))?;
        Ok(Self { embedded, registry_address: config.registry_address() })
    }

    /// Gives the master its blob store and the registry's address.
    pub(super) fn install(&self, master: MasterContext) -> MasterContext {
        master
            .with_blobs(Arc::new(self.embedded.clone()))
            .with_removal_guard(Some(Arc::new(CopyFirst(self.embedded.clone()))))
            .with_registry_address(&self.registry_address)
    }

    /// Selects the store that the operations use.
    pub(super) fn configure(&self, config: &BlobsConfig, operations: &Operations) -> Result<(), Error> {
        let store = self.embedded.select(config.open_bucket()?);
        operations.update_settings(|settings| {
            settings.blobs = Some(store);
            settings.blob_setting = config.setting();
        });
        Ok(())
    }

    pub(super) async fn run(&self) -> Infallible {
        self.embedded.run().await
    }
}

struct CopyFirst(Blobs);

#[async_trait::async_trait]
impl RemovalGuard for CopyFirst {
    async fn prepare_removal(&self, node_id: u64) -> Result<(), OperationError> {
        self.0.prepare_removal(node_id, REMOVAL_TIMEOUT).await.map_err(|error| {
            let kind = match error {
                RemovalError::TooFewCopies(_) | RemovalError::LastCopy(_) => ErrorKind::InvalidParameter,
                RemovalError::Unavailable(_) => ErrorKind::Unavailable,
            };
            OperationError::new(kind, error.to_string())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contradictory_settings_are_rejected() {
        let open = |text: &str| toml::from_str::<BlobsConfig>(text).unwrap().open_bucket();
        assert!(open("quota_mib = 1").unwrap().is_none());
        for (text, message) in [
            ("endpoint = 'http://localhost'", "no bucket"),
            ("bucket = '/mnt/blobs'", "must have the form"),
            ("bucket = 's3://b'\nquota_mib = 1", "only to the embedded store"),
            ("bucket = 's3://b'\naccess_key_id = 'a'", "or neither"),
        ] {
            assert!(open(text).unwrap_err().to_string().contains(message), "{text}");
        }
    }
}
