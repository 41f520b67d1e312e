//! Records the faults that experiments have requested, so that none is injected twice, even across a restart.

use super::{DIRECTORY, FaultError};
use barque_files::durable;
use barque_model::TaskId;
use barque_streams::task_fault::DURATION_MAX;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// The outcome until the real one is recorded.
const INTERRUPTED: &str = "the agent stopped while it was injecting the fault";

/// The file of one fault. It holds the error of the injection, and is empty if there was none.
pub(super) struct Journal(PathBuf);

impl Journal {
    pub(super) fn new(data_dir: &Path, task: TaskId, id: &str) -> Self {
        Self(data_dir.join(DIRECTORY).join(format!("{task}-{id}")))
    }

    /// Returns the recorded outcome. If there is none, the caller may inject the fault.
    pub(super) async fn claim(&self) -> Result<Option<Result<(), FaultError>>, FaultError> {
        match tokio::fs::read_to_string(&self.0).await {
            Ok(error) if error.is_empty() => Ok(Some(Ok(()))),
            Ok(error) => Ok(Some(Err(FaultError::Recorded(error)))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.write(INTERRUPTED.to_owned()).await.map(|()| None)
            }
            Err(error) => Err(FaultError::Journal(error)),
        }
    }

    pub(super) async fn record(&self, outcome: &Result<(), FaultError>) -> Result<(), FaultError> {
        self.write(outcome.as_ref().err().map(ToString::to_string).unwrap_or_default()).await
    }

    async fn write(&self, content: String) -> Result<(), FaultError> {
        let path = self.0.clone();
        let write = move || {
            let directory = path.parent().unwrap_or(&path);
            fs::create_dir_all(directory)?;
            remove_expired(directory);
            durable::write(&path, content.as_bytes())
        };

        let written = tokio::task::spawn_blocking(write).await.map_err(io::Error::other);
        written.flatten().map_err(FaultError::Journal)
    }
}

/// Removes the records of faults that no master can still request.
fn remove_expired(directory: &Path) {
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let age = entry.metadata().ok().and_then(|metadata| metadata.modified().ok()?.elapsed().ok());
        if age.is_some_and(|age| age > 2 * DURATION_MAX) {
            let _ = fs::remove_file(entry.path());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_the_first_claim_may_inject() {
        let directory = tempfile::tempdir().unwrap();
        let open = |id: &str| Journal::new(directory.path(), TaskId(1), id);
        let claim =
            async |id: &str| open(id).claim().await.unwrap().map(|it| it.map_err(|error| error.to_string()));

        assert_eq!(claim("a").await, None);
        assert_eq!(claim("a").await, Some(Err(INTERRUPTED.to_owned())));

        open("a").record(&Ok(())).await.unwrap();
        assert_eq!(claim("a").await, Some(Ok(())));
        assert_eq!(claim("b").await, None);
    }
}
