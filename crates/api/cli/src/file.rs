//! Reads input files.

use crate::error::Error;
use std::io::Read;
use std::path::Path;

/// Reads a file as text, or standard input for `-`.
pub(crate) fn text(file: &Path) -> Result<String, Error> {
    if file.as_os_str() == "-" {
        let mut text = String::new();
        std::io::stdin().read_to_string(&mut text)?;
        return Ok(text);
    }
    std::fs::read_to_string(file)
        .map_err(|error| Error::Input(format!("failed to read {}: {error}", file.display())))
}
