//! The program that this agent is: what it has logged, and another one in its place.
//!
//! ```text
//! update comes in -> examined beside the installed file -> this agent ends -> the new program is the agent, on trial
//!     it reaches a master: it is installed, the old file kept as *.previous, and this process becomes it
//!     it does not:         it is removed, and the agent begins again as it was
//! ```
//!
//! Containers run on in any case.

use crate::program::{Part, Update, installed_path, is_own_program, version_of};
use barque_agent::{Candidate, Program, ProviderError};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tempfile::TempPath;
use tokio::sync::mpsc;

/// An agent reaches a master. One that starts after a change of leaders needs some seconds.
pub(super) const PART: Part =
    Part { outcome: "BARQUE_AGENT_UPDATE", whom: "a master", time_max: Duration::from_secs(30) };

/// The installed program of this process.
#[derive(Debug)]
pub(super) struct Installed {
    path: PathBuf,
    config: Option<PathBuf>,
    updates: mpsc::Sender<Update>,
}

impl Installed {
    /// That of this process, with the updates that it gets.
    pub(super) fn new(config: Option<&Path>) -> io::Result<(Self, mpsc::Receiver<Update>)> {
        let (updates, receiver) = mpsc::channel(1);
        Ok((Self { path: installed_path()?, config: config.map(Path::to_owned), updates }, receiver))
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }
}

#[async_trait::async_trait]
impl Program for Installed {
    async fn report(&self) -> Vec<(String, Vec<u8>)> {
        let doctor = super::report::doctor(self.config.as_deref());
        vec![("agent.log".into(), super::report::log().await), ("doctor.txt".into(), doctor.await)]
    }

    fn directory(&self) -> &Path {
        self.path.parent().unwrap_or(Path::new("/"))
    }

    async fn examine(&self, file: &Path) -> Result<Candidate, ProviderError> {
        let version = version_of(file).await?;
        Ok(Candidate { version, is_same: is_own_program(file).await })
    }

    fn replace(&self, file: TempPath, update: String) {
        // There is one at a time, and who receives it ends the agent.
        let _ = self.updates.try_send(Update { file, id: update });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    fn installed(dir: &Path) -> Installed {
        Installed { path: dir.join("barque"), config: None, updates: mpsc::channel(1).0 }
    }

    #[tokio::test]
    async fn only_a_program_that_says_its_version_can_be_the_agent() {
        let dir = tempfile::tempdir().unwrap();
        let installed = installed(dir.path());
        let new = dir.path().join("new");
        let examine = async |text: &str| {
            fs::write(&new, text).unwrap();
            installed.examine(&new).await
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
