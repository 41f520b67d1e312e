//! Reads configuration files.

use serde::de::DeserializeOwned;
use std::path::{Path, PathBuf};

/// A configuration file could not be loaded.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error("failed to read {path}: {source}")]
    Read { path: PathBuf, source: std::io::Error },
    #[error("{path}: {source}")]
    Parse { path: PathBuf, source: toml::de::Error },
}

/// Reads a TOML file. Unknown keys are rejected, so that a misspelt key is not silently ignored.
///
/// # Errors
///
/// Returns an error with the file, the line and the cause.
pub fn read<T: DeserializeOwned>(path: &Path) -> Result<T, FileError> {
    let text =
        std::fs::read_to_string(path).map_err(|source| FileError::Read { path: path.to_owned(), source })?;
    toml::from_str(&text).map_err(|source| FileError::Parse { path: path.to_owned(), source })
}
