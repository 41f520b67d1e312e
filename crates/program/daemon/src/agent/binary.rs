//! The agent's own binary: diagnostic reports and self-update.
//!
//! ```text
//! update arrives -> validated next to the installed binary -> this agent stops -> the new binary runs as a trial
//!     it reaches a master: it is installed, the old binary is kept as *.previous, and this process execs it
//!     it does not:         it is removed, and the current binary restarts the agent
//! ```
//!
//! Containers keep running in both cases.

use crate::self_update::{TrialRole, Update, installed_path, matches_running_binary, version_of};
use barque_agent::{AgentBinary, Candidate, ProviderError};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tempfile::TempPath;
use tokio::sync::mpsc;

/// Trial parameters for the agent, which passes by reaching a master. This can take several seconds after a
/// leader change.
pub(super) const TRIAL_ROLE: TrialRole =
    TrialRole { outcome_variable: "BARQUE_AGENT_UPDATE", peer: "a master", timeout: Duration::from_secs(30) };

/// The installed binary of this process.
#[derive(Debug)]
pub(super) struct InstalledBinary {
    path: PathBuf,
    config: Option<PathBuf>,
    updates: mpsc::Sender<Update>,
}

impl InstalledBinary {
    /// Returns the installed binary and a receiver for its updates.
    pub(super) fn new(config: Option<&Path>) -> io::Result<(Self, mpsc::Receiver<Update>)> {
        let (updates, receiver) = mpsc::channel(1);
        Ok((Self { path: installed_path()?, config: config.map(Path::to_owned), updates }, receiver))
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }
}

#[async_trait::async_trait]
impl AgentBinary for InstalledBinary {
    async fn report(&self) -> Vec<(String, Vec<u8>)> {
        let doctor = super::report::doctor(self.config.as_deref());
        vec![("agent.log".into(), super::report::log().await), ("doctor.txt".into(), doctor.await)]
    }

    fn directory(&self) -> &Path {
        self.path.parent().unwrap_or(Path::new("/"))
    }

    async fn validate(&self, file: &Path) -> Result<Candidate, ProviderError> {
        let version = version_of(file).await?;
        Ok(Candidate { version, is_same: matches_running_binary(file).await })
    }

    fn replace(&self, file: TempPath, update: String) {
        // Only one update is pending at a time, and receiving it stops the agent.
        let _ = self.updates.try_send(Update { file, id: update });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    fn installed(dir: &Path) -> InstalledBinary {
        InstalledBinary { path: dir.join("barque"), config: None, updates: mpsc::channel(1).0 }
    }

    #[tokio::test]
    async fn rejects_binary_that_prints_no_version() {
        let dir = tempfile::tempdir().unwrap();
        let installed = installed(dir.path());
        let new = dir.path().join("new");
        let examine = async |text: &str| {
            fs::write(&new, text).unwrap();
            installed.validate(&new).await
        };
        let candidate = examine("#!/bin/sh\necho barque 2.0.0\n").await.unwrap();
        assert_eq!(candidate, Candidate { version: "2.0.0".into(), is_same: false });
        assert!(
            examine("#!/bin/sh\necho something else\n")
                .await
                .unwrap_err()
                .to_string()
                .contains("something else")
        );
        assert!(examine("\u{1}\u{2}").await.unwrap_err().to_string().contains("not a usable barque binary"));
    }
}
