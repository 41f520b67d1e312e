//! Backup storage: a local directory or an S3-compatible bucket.

use crate::error::BackupError;
use crate::name::{self, StoredBackup};
use object_store::aws::AmazonS3Builder;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{ClientOptions, ObjectMeta, ObjectStore, ObjectStoreExt};
use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

const SCHEME: &str = "s3://";
/// Timeout for one transfer. A backup of a large installation is several hundred megabytes.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// S3 connection settings. Unset values come from the standard AWS sources: the environment and the instance
/// role.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct S3 {
    /// URL of an S3-compatible endpoint. `None` selects the regional Amazon S3 endpoint.
    pub endpoint: Option<String>,
    /// The bucket's region.
    pub region: Option<String>,
    /// Access key ID and secret access key used to sign requests.
    pub access_key: Option<(String, String)>,
}

impl std::fmt::Debug for S3 {
    /// Omits the access key.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("S3")
            .field("endpoint", &self.endpoint)
            .field("region", &self.region)
            .finish_non_exhaustive()
    }
}

/// A storage location for backups.
#[derive(Debug, Clone)]
pub struct Store {
    location: String,
    objects: Arc<dyn ObjectStore>,
}

impl Store {
    /// Opens the store at `location`, which is a directory or `s3://BUCKET/PREFIX`.
    ///
    /// # Errors
    ///
    /// Returns [`BackupError::Store`] if the directory cannot be created or opened, or the S3 settings are
    /// invalid.
    pub fn open(location: &str, s3: &S3) -> Result<Self, BackupError> {
        let failed = |reason: &dyn std::fmt::Display| BackupError::Store {
            location: location.to_owned(),
            reason: reason.to_string(),
        };
        let objects: Arc<dyn ObjectStore> = match location.strip_prefix(SCHEME) {
            None => {
                std::fs::create_dir_all(location).map_err(|error| failed(&error))?;
                let directory = LocalFileSystem::new_with_prefix(location).map_err(|error| failed(&error))?;
                Arc::new(directory.with_fsync(true))
            }
            Some(bucket_and_prefix) => {
                // Fails harmlessly if a crypto provider is already installed.
                let _ = rustls::crypto::ring::default_provider().install_default();
                let (bucket, prefix) = bucket_and_prefix.split_once('/').unwrap_or((bucket_and_prefix, ""));
                let bucket = s3.builder(bucket).build().map_err(|error| failed(&error))?;
                Arc::new(PrefixStore::new(bucket, prefix.trim_matches('/')))
            }
        };
        Ok(Self { location: location.to_owned(), objects })
    }

    /// Returns the directory path or S3 URL.
    #[must_use]
    pub fn location(&self) -> &str {
        &self.location
    }

    /// Returns the path of a store that is a directory.
    pub(crate) fn directory(&self) -> Option<&std::path::Path> {
        (!self.location.starts_with(SCHEME)).then(|| self.location.as_ref())
    }

    /// Returns the directory or bucket. Backups are at its top level.
    #[must_use]
    pub fn objects(&self) -> Arc<dyn ObjectStore> {
        Arc::clone(&self.objects)
    }

    /// Lists the backups whose names start with `prefix`, newest first.
    pub(crate) async fn list(&self, prefix: &str) -> Result<Vec<StoredBackup>, BackupError> {
        let listed = self.objects.list_with_delimiter(None).await;
        let listed = listed.map_err(|error| self.failed(&error))?.objects;
        let read = |object: &ObjectMeta| name::parse(object.location.filename()?, object.size);
        let mut stored: Vec<StoredBackup> = listed.iter().filter_map(read).collect();
        stored.retain(|stored| stored.name.starts_with(prefix));
        stored.sort_by_key(|stored| Reverse((stored.created_at, stored.index)));
        Ok(stored)
    }

    /// Returns the name and contents of the named backup, or of the newest backup if `name` is `None`.
    ///
    /// # Errors
    ///
    /// Returns [`BackupError::Store`] if the backup does not exist or cannot be read.
    pub async fn get(&self, name: Option<&str>) -> Result<(String, Vec<u8>), BackupError> {
        let name = match name {
            Some(name) => name.to_owned(),
            None => {
                let newest = self.list("").await?.into_iter().next();
                newest.ok_or_else(|| self.failed(&"no backups found"))?.name
            }
        };
        let download = async { self.objects.get(&Path::from(name.as_str())).await?.bytes().await };
        let bytes = download.await.map_err(|error| self.failed(&error))?;
        Ok((name, bytes.into()))
    }

    pub(crate) async fn put(&self, name: &str, bytes: Vec<u8>) -> Result<(), BackupError> {
        let put = self.objects.put(&Path::from(name), bytes.into()).await;
        put.map(drop).map_err(|error| self.failed(&error))
    }

    pub(crate) async fn rename(&self, from: &str, to: &str) -> Result<(), BackupError> {
        let renamed = self.objects.rename(&Path::from(from), &Path::from(to)).await;
        renamed.map_err(|error| self.failed(&error))
    }

    pub(crate) async fn delete(&self, name: &str) -> Result<(), BackupError> {
        self.objects.delete(&Path::from(name)).await.map_err(|error| self.failed(&error))
    }

    pub(crate) fn failed(&self, reason: &dyn std::fmt::Display) -> BackupError {
        BackupError::Store { location: self.location.clone(), reason: reason.to_string() }
    }
}

impl S3 {
    fn builder(&self, bucket: &str) -> AmazonS3Builder {
        let options = ClientOptions::new()
            .with_timeout(TRANSFER_TIMEOUT)
            .with_allow_http(self.endpoint.as_ref().is_some_and(|endpoint| endpoint.starts_with("http://")));
        let mut builder = AmazonS3Builder::from_env().with_bucket_name(bucket).with_client_options(options);
        if let Some(endpoint) = &self.endpoint {
            builder = builder.with_endpoint(endpoint);
        }
        if let Some(region) = &self.region {
            builder = builder.with_region(region);
        }
        if let Some((id, secret)) = &self.access_key {
            builder = builder.with_access_key_id(id).with_secret_access_key(secret);
        }
        builder
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_model::Timestamp;

    #[tokio::test]
    async fn list_excludes_drafts() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path().to_str().unwrap(), &S3::default()).unwrap();
        let draft = name::draft("barque-1-", "master-1");
        let name = name::name("barque-1-", Timestamp(0), 7);
        store.put(&draft, b"text".to_vec()).await.unwrap();
        assert_eq!(store.list("").await, Ok(Vec::new()));
        store.rename(&draft, &name).await.unwrap();
        assert_eq!(store.get(None).await, Ok((name, b"text".to_vec())));
    }
}
