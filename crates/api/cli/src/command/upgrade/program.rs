//! The new program.

use crate::error::Error;
use barque_model_codec::Release;
use sha2::{Digest, Sha256};
use std::path::{Path, PathBuf};

/// The program that runs this command.
const OWN: &str = "/proc/self/exe";

/// A program to go over to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Program {
    pub(super) path: PathBuf,
    pub(super) release: Release,
    /// Hexadecimal.
    pub(super) sha256: String,
}

impl Program {
    /// The one in a file, or the one that runs this command.
    pub(super) async fn read(file: Option<&Path>) -> Result<Self, Error> {
        let path = file.unwrap_or(Path::new(OWN)).to_owned();
        let bytes = tokio::fs::read(&path).await;
        let bytes =
            bytes.map_err(|error| Error::Input(format!("cannot read {}: {error}", path.display())))?;
        let release = Release::of_program(&bytes);
        let release =
            release.ok_or_else(|| Error::Input(format!("{} is no program of Barque", path.display())))?;
        Ok(Self { sha256: hex::encode(Sha256::digest(&bytes)), path, release })
    }
}
