//! Replaces a master's binary during a rolling upgrade, and raises the feature level afterwards.
//!
//! ```text
//! receive the binary -> verify its checksum -> check the feature level -> check that it runs here -> restart with it
//! ```
//!
//! This module performs the checks that one master can make. The client ([`barque upgrade`](../barque_cli))
//! ensures that the other masters are available.

use crate::error::{ErrorKind, OperationError};
use crate::{Caller, Consistency, Operations};
use barque_context::access::{Permission, ResourceType};
use barque_model_codec::Release;
use barque_state::{Command, State};
use barque_streams::MasterRelease;
use bytes::Bytes;
use futures::{Stream, StreamExt};
use sha2::{Digest, Sha256};
use std::fmt::Debug;
use std::path::Path;
use std::sync::Arc;
use tempfile::TempPath;
use tokio::io::AsyncWriteExt;

/// A master's binary, which operators can replace remotely.
#[async_trait::async_trait]
pub trait MasterBinary: Debug + Send + Sync + 'static {
    /// Returns the directory in which a new binary is staged.
    ///
    /// # Errors
    ///
    /// Returns a human-readable reason and remedy if this master cannot be updated remotely.
    fn directory(&self) -> Result<&Path, OperationError>;

    /// Checks that the staged binary runs on this host.
    ///
    /// # Errors
    ///
    /// Returns a human-readable reason if it does not.
    async fn verify(&self, file: &Path) -> Result<(), OperationError>;

    /// Restarts this master with the binary in `file`. Reverts to the old binary if the new one cannot reach
    /// the other masters.
    fn replace(&self, file: TempPath, update: String);
}

/// A master update that has been started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MasterUpdate {
    /// The version of the new binary.
    pub version: String,
    /// The ID under which the master reports the result ([`MasterRelease::last_update`]).
    pub id: String,
}

impl Operations {
    /// Enables remote updates of this master's binary.
    #[must_use]
    pub fn with_binary(self, binary: Arc<dyn MasterBinary>) -> Self {
        Self { binary: Some(binary), ..self }
    }

    /// Receives a new binary for this master. Returns once the binary has been verified; the master then
    /// restarts with it on its own.
    ///
    /// # Errors
    ///
    /// Returns `ClientException` if this master or the feature level does not allow the update, an
    /// unavailable error if the other masters are unreachable, or the error that `binary` yields.
    pub async fn update_master(
        &self,
        caller: &str,
        sha256: &str,
        binary: impl Stream<Item = Result<Bytes, OperationError>>,
    ) -> Result<MasterUpdate, OperationError> {
        // A master may need another binary to regain its quorum.
        let permission = Permission::new("barque:UpdateMaster").affects(ResourceType::Named, [sha256]);
        self.authorize_read(Consistency::Stale, permission).await?;

        let current = self.binary.as_ref().ok_or_else(|| {
            OperationError::client(
                "This master shares its process with other components, so its binary cannot be \
                 replaced remotely.",
            )
        })?;
        let directory = current.directory()?;
        let Ok(permit) = self.update_permit.try_acquire() else {
            let message =
                "Another update of this master is in progress. Wait until the master has restarted.";
            return Err(OperationError::new(ErrorKind::UpdateInProgress, message));
        };
        tracing::info!(caller, sha256, "receiving a new master binary");
        let file = receive(directory, sha256, binary).await?;
        // If the other masters are unreachable now, the check after the restart would be meaningless.
        self.ready(Consistency::Linearizable).await?;
        let release = read_release(&file).await?;
        let level = self.replica().with_state(State::feature_level);
        release.check_upgrade(level).map_err(|error| OperationError::client(error.to_string()))?;
        current.verify(&file).await?;
        self.flush_current_call().await;
        let id = format!("{:016x}", rand::random::<u64>());
        current.replace(file, id.clone());
        // The process is about to restart, so block all further updates.
        permit.forget();
        Ok(MasterUpdate { version: release.version, id })
    }

    /// Returns the name and release of each master, optionally with the digest of its binary. Unreachable
    /// masters are omitted.
    pub async fn releases(&self, with_digests: bool) -> Vec<(String, MasterRelease)> {
        let members = self.replica().consensus().status().members;
        let releases = self.streams().releases(with_digests).await;
        let named = releases.into_iter().map(|release| {
            let name = members.get(&release.node_id).map(|node| node.name.clone()).unwrap_or_default();
            (name, release)
        });
        named.collect()
    }

    /// Raises the feature level to the highest that all masters support, and returns the level.
    ///
    /// # Errors
    ///
    /// Returns `ClientException` if the masters support different maximum levels, or an unavailable error if
    /// a master is unreachable.
    pub async fn raise_feature_level(&self, caller: &Caller) -> Result<u32, OperationError> {
        self.authorize(Permission::new("barque:RaiseFeatureLevel")).await?;

        self.ready(Consistency::Linearizable).await?;
        let releases = self.releases(false).await;
        let members = self.replica().consensus().status().members;
        if let Some(unreachable) =
            members.iter().find(|(id, _)| releases.iter().all(|(_, release)| release.node_id != **id))
        {
            let message = format!(
                "Master {} did not report its feature levels. Start it, or remove it with `barque \
                 master rm`.",
                unreachable.1.name
            );
            return Err(OperationError::new(ErrorKind::Unavailable, message));
        }
        let max_level = |release: &MasterRelease| *release.levels.end();
        let highest = releases.iter().map(|(_, release)| max_level(release)).max().unwrap_or_default();
        if let Some((name, old)) = releases.iter().find(|(_, release)| max_level(release) < highest) {
            return Err(OperationError::client(format!(
                "Master {name} runs release {}, which supports no feature level above {}: upgrade it \
                 first.",
                old.version,
                max_level(old)
            )));
        }
        let level = self.replica().with_state(State::feature_level);
        if highest > level {
            self.propose(caller, Command::RaiseFeatureLevel(highest)).await?;
        }
        Ok(highest.max(level))
    }
}

/// Writes a binary to a temporary file in `directory` and verifies its checksum. The file is removed on drop.
async fn receive(
    directory: &Path,
    sha256: &str,
    binary: impl Stream<Item = Result<Bytes, OperationError>>,
) -> Result<TempPath, OperationError> {
    let write_error = |error: std::io::Error| {
        OperationError::client(format!(
            "Failed to write the new binary to {}, the directory of this master's binary: {error}. \
             Replace it manually with `barque upgrade --by-hand`.",
            directory.display()
        ))
    };
    let path = tempfile::Builder::new().prefix(".barque-").tempfile_in(directory);
    let path = path.map_err(write_error)?.into_temp_path();
    let mut file = tokio::fs::File::create(&path).await.map_err(write_error)?;
    let mut digest = Sha256::new();
    let mut binary = std::pin::pin!(binary);
    while let Some(chunk) = binary.next().await {
        let chunk = chunk?;
        digest.update(&chunk);
        file.write_all(&chunk).await.map_err(write_error)?;
    }
    file.sync_all().await.map_err(write_error)?;
    let actual = hex::encode(digest.finalize());
    if actual == sha256 {
        return Ok(path);
    }
    Err(OperationError::invalid(format!(
        "The received binary has SHA-256 {actual}, expected {sha256}. Send it again."
    )))
}

async fn read_release(file: &Path) -> Result<Release, OperationError> {
    let file = file.to_owned();
    let read =
        tokio::task::spawn_blocking(move || std::fs::read(file).map(|bytes| Release::from_binary(&bytes)));
    let unusable = |cause: &dyn std::fmt::Display| {
        OperationError::client(format!("The file is not a valid master binary: {cause}"))
    };
    let release = read.await.map_err(|error| unusable(&error))?.map_err(|error| unusable(&error))?;
    release.ok_or_else(|| unusable(&"it has no release stamp"))
}
