//! Another program for the masters, one after the other, and the feature level once all have it.
//!
//! ```text
//! a program comes in -> is it what was announced? may masters go over to it now? does it run here? -> this master changes to it
//! ```
//! Whoever asks sees to it that the others are there ([`barque upgrade`](../barque_cli)); here is looked at what one master can judge.

use crate::error::{ErrorKind, OperationError};
use crate::{Caller, Consistency, Operations};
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

/// The program that a master is, where its owner lets operators replace it.
#[async_trait::async_trait]
pub trait Program: Debug + Send + Sync + 'static {
    /// Where another program is written that is to come in its place.
    ///
    /// # Errors
    /// Why this master cannot be replaced from afar, and what to do, for people.
    fn directory(&self) -> Result<&Path, OperationError>;

    /// Whether the program that was written there runs on this machine.
    ///
    /// # Errors
    /// Why not, for people.
    async fn examine(&self, file: &Path) -> Result<(), OperationError>;

    /// Ends this master, and begins again with the program in `file`; with the old one if that does not reach the other masters.
    fn replace(&self, file: TempPath, update: String);
}

/// A master that changes to another program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MasterUpdate {
    /// Version of that program.
    pub version: String,
    /// By this the master tells how it went ([`MasterRelease::last_update`]).
    pub id: String,
}

impl Operations {
    /// The same for a master that can become another program.
    #[must_use]
    pub fn with_program(self, program: Arc<dyn Program>) -> Self {
        Self { program: Some(program), ..self }
    }

    /// Gives this master another program to be. It has looked at that program when this answers, and then changes to it by itself.
    ///
    /// # Errors
    /// `ClientException` if this master or the feature level does not allow it, unavailable if the other masters do not answer, and what
    /// `program` fails with.
    pub async fn update_master(
        &self,
        who: &str,
        sha256: &str,
        program: impl Stream<Item = Result<Bytes, OperationError>>,
    ) -> Result<MasterUpdate, OperationError> {
        let own = self.program.as_ref().ok_or_else(|| {
            OperationError::client(
                "This master shares its process with others: its program cannot be replaced from afar.",
            )
        })?;
        let directory = own.directory()?;
        let Ok(alone) = self.updating.try_acquire() else {
            let message = "Another program for this master is on its way already: wait until it is back.";
            return Err(OperationError::new(ErrorKind::UpdateInProgress, message));
        };
        tracing::info!(who, sha256, "a master is given another program to be");
        let file = receive(directory, sha256, program).await?;
        // A master that cannot reach the others now would not know whether the new program can.
        self.ready(Consistency::Linearizable).await?;
        let release = release_of(&file).await?;
        let level = self.replica().with_state(State::feature_level);
        release.check_upgrade(level).map_err(|error| OperationError::client(error.to_string()))?;
        own.examine(&file).await?;
        self.write_down_now().await;
        let id = format!("{:016x}", rand::random::<u64>());
        own.replace(file, id.clone());
        // It ends now: there will be no other.
        alone.forget();
        Ok(MasterUpdate { version: release.version, id })
    }

    /// Which program each master is, by their names, if asked for with the digest of it. Those that do not answer are left out.
    pub async fn releases(&self, with_digests: bool) -> Vec<(String, MasterRelease)> {
        let members = self.replica().consensus().status().members;
        let releases = self.streams().releases(with_digests).await;
        let named = releases.into_iter().map(|release| {
            let name = members.get(&release.node_id).map(|node| node.name.clone()).unwrap_or_default();
            (name, release)
        });
        named.collect()
    }

    /// Raises the feature level to the highest that all masters know, and answers with it.
    ///
    /// # Errors
    /// `ClientException` if a master knows less than another, unavailable if one does not answer.
    pub async fn raise_feature_level(&self, caller: &Caller) -> Result<u32, OperationError> {
        self.ready(Consistency::Linearizable).await?;
        let releases = self.releases(false).await;
        let members = self.replica().consensus().status().members;
        if let Some(silent) =
            members.iter().find(|(id, _)| releases.iter().all(|(_, release)| release.node_id != **id))
        {
            let message = format!(
                "Master {} does not say what it knows: start it, or take it out with `barque master rm`.",
                silent.1.name
            );
            return Err(OperationError::new(ErrorKind::Unavailable, message));
        }
        let known = |release: &MasterRelease| *release.levels.end();
        let highest = releases.iter().map(|(_, release)| known(release)).max().unwrap_or_default();
        if let Some((name, old)) = releases.iter().find(|(_, release)| known(release) < highest) {
            return Err(OperationError::client(format!(
                "Master {name} is of release {}, which knows no feature level above {}: upgrade it first.",
                old.version,
                known(old)
            )));
        }
        let level = self.replica().with_state(State::feature_level);
        if highest > level {
            self.propose(caller, Command::RaiseFeatureLevel(highest)).await?;
        }
        Ok(highest.max(level))
    }
}

/// Writes a program into a new file of a directory, which is removed when it is dropped.
async fn receive(
    directory: &Path,
    sha256: &str,
    program: impl Stream<Item = Result<Bytes, OperationError>>,
) -> Result<TempPath, OperationError> {
    let cannot_keep = |error: std::io::Error| {
        OperationError::client(format!(
            "The program cannot be written to {}, where this master's own is: {error}. Replace it by hand: `barque upgrade --by-hand`.",
            directory.display()
        ))
    };
    let path = tempfile::Builder::new().prefix(".barque-").tempfile_in(directory);
    let path = path.map_err(cannot_keep)?.into_temp_path();
    let mut file = tokio::fs::File::create(&path).await.map_err(cannot_keep)?;
    let (mut digest, mut program) = (Sha256::new(), std::pin::pin!(program));
    while let Some(piece) = program.next().await {
        let piece = piece?;
        digest.update(&piece);
        file.write_all(&piece).await.map_err(cannot_keep)?;
    }
    file.sync_all().await.map_err(cannot_keep)?;
    let found = hex::encode(digest.finalize());
    if found == sha256 {
        return Ok(path);
    }
    Err(OperationError::invalid(format!(
        "The program that came has the SHA-256 {found}, not {sha256}: send it again."
    )))
}

async fn release_of(file: &Path) -> Result<Release, OperationError> {
    let file = file.to_owned();
    let read =
        tokio::task::spawn_blocking(move || std::fs::read(file).map(|bytes| Release::of_program(&bytes)));
    let unusable = |why: &dyn std::fmt::Display| {
        OperationError::client(format!("This is no program that could be a master: {why}"))
    };
    let release = read.await.map_err(|error| unusable(&error))?.map_err(|error| unusable(&error))?;
    release.ok_or_else(|| unusable(&"it does not say of which release it is"))
}
