//! Reads the new binary.

use crate::error::Error;
use barque_model_codec::Release;
use sha2::{Digest, Sha256};
use std::path::{Path, PathBuf};

/// The binary that is running this command.
const CURRENT_EXE: &str = "/proc/self/exe";

/// The binary to upgrade to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Binary {
    pub(super) path: PathBuf,
    pub(super) release: Release,
    /// The SHA-256 digest in hexadecimal.
    pub(super) sha256: String,
}

impl Binary {
    /// Reads the binary in `file`, or by default the running one.
    pub(super) async fn read(file: Option<&Path>) -> Result<Self, Error> {
        let path = file.unwrap_or(Path::new(CURRENT_EXE)).to_owned();
        let bytes = tokio::fs::read(&path).await;
        let bytes =
            bytes.map_err(|error| Error::Input(format!("failed to read {}: {error}", path.display())))?;
        let release = Release::from_binary(&bytes);
        let release =
            release.ok_or_else(|| Error::Input(format!("{} is not a Barque binary", path.display())))?;
        Ok(Self { sha256: hex::encode(Sha256::digest(&bytes)), path, release })
    }
}
