//! Generates request and response types from AWS's published service models.
//!
//! ```text
//! service-2.json(.gz) --reduce--> CRATE/model/SERVICE.json --render--> shapes.rs
//!  (botocore, not kept)                 (committed)                    (committed, generated)
//! ```
//!
//! # Invariants
//! - The reduced table contains only names, types, members, limits, patterns, enumerations, errors and
//!   HTTP bindings.
//!   [`reduce`] drops the model's documentation, for which the table has no field.
//! - [`render`] is deterministic, and a test compares its output with the committed file.
//! - The table lists every operation of the service, but has shapes only for the served operations.
//!
//! # Not here
//! Request validation (`barque-aws-protocol`) and the implementation of operations.
//!
//! # Modules
//! [`services`] lists the served operations, [`table`] defines the reduced table, [`reduce`] builds it from a
//! model, [`render`] generates Rust from it, and [`name`] and [`pattern`] convert identifiers and patterns.
//! [`managed_policies`] reduces AWS's managed policies in the same way.

pub mod managed_policies;
pub mod name;
pub mod pattern;
pub mod reduce;
pub mod render;
pub mod services;
pub mod table;

use std::io::Read as _;
use std::path::{Path, PathBuf};

use services::{SERVICES, Service};

/// Why shapes could not be generated.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file could not be read or written.
    #[error("{path}: {source}")]
    Io { path: PathBuf, source: std::io::Error },
    /// A file is not the JSON this step expects.
    #[error("{path}: {source}")]
    Json { path: PathBuf, source: serde_json::Error },
    /// The model references an undefined shape, or lacks an operation that Barque serves.
    #[error("the model of {service} lacks {what}")]
    Missing { service: &'static str, what: String },
    /// No service of this name is generated.
    #[error("unknown service {0}: see barque_shapegen::services")]
    UnknownService(String),
}

/// Regenerates the code of every service from the committed tables in the workspace at `root`. Returns the
/// files that changed.
pub fn render_all(root: &Path) -> Result<Vec<PathBuf>, Error> {
    render_matching(root, |_| true)
}

/// Like [`render_all`], for the services whose names satisfy `is_selected`.
pub fn render_matching(root: &Path, is_selected: impl Fn(&str) -> bool) -> Result<Vec<PathBuf>, Error> {
    let mut changed = Vec::new();
    for service in SERVICES.iter().filter(|service| is_selected(service.name)) {
        let rust = render_one(root, service)?;
        let path = root.join(service.rust_path);
        if std::fs::read_to_string(&path).ok().as_deref() != Some(rust.as_str()) {
            write(&path, rust.as_bytes())?;
            changed.push(path);
        }
    }
    Ok(changed)
}

/// The Rust of one service, from its committed table.
pub fn render_one(root: &Path, service: &'static Service) -> Result<String, Error> {
    let path = root.join(service.table_path);
    let text = std::fs::read_to_string(&path).map_err(|source| Error::Io { path: path.clone(), source })?;
    let table: table::Table = serde_json::from_str(&text).map_err(|source| Error::Json { path, source })?;
    render::render(service, &table)
}

/// Reduces the published model at `model` (`service-2.json`, optionally gzipped) to the committed table of
/// service `name`. Needed only when AWS updates the model or an operation is added to [`SERVICES`].
pub fn reduce_file(root: &Path, name: &str, model: &Path) -> Result<PathBuf, Error> {
    let service =
        SERVICES.iter().find(|s| s.name == name).ok_or_else(|| Error::UnknownService(name.to_owned()))?;
    let io = |source| Error::Io { path: model.to_owned(), source };
    let bytes = std::fs::read(model).map_err(io)?;
    let mut text = Vec::new();
    if bytes.starts_with(&[0x1f, 0x8b]) {
        flate2::read::GzDecoder::new(bytes.as_slice()).read_to_end(&mut text).map_err(io)?;
    } else {
        text = bytes;
    }
    let parsed =
        serde_json::from_slice(&text).map_err(|source| Error::Json { path: model.to_owned(), source })?;
    let table = reduce::reduce(service, &parsed)?;
    let path = root.join(service.table_path);
    write(&path, table.to_text().as_bytes())?;
    Ok(path)
}

fn write(path: &Path, bytes: &[u8]) -> Result<(), Error> {
    let created = path.parent().map_or(Ok(()), std::fs::create_dir_all);
    created
        .and_then(|()| std::fs::write(path, bytes))
        .map_err(|source| Error::Io { path: path.to_owned(), source })
}
