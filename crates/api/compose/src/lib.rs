//! Translates Compose files into ECS task definitions and services.
//!
//! ```text
//! files, environment --(document)--> one document --(translate)--> Project --(ecs, Resolved)--> AWS JSON
//!                          |                             |
//!                          +--------> diagnostics <------+
//! ```
//!
//! # Invariants
//! - Every key is translated, or reported with its file and line. Only unknown `x-` keys and keys that have no effect under
//!   Docker Compose either are skipped.
//! - A project with an error is never returned, and one run reports all its errors.
//! - The result depends only on the [`Options`] and the files. The same input gives the same documents.
//! - No input causes a panic.
//!
//! # Not here
//! Connections, Docker and all changes to a cluster (`barque compose` in `barque-cli`).
//!
//! # Modules
//! - `document` parses, interpolates and merges the files. `docker-compose-types` supplies the shapes of values, but
//!   knows neither lines, interpolation nor merging.
//! - `translate` maps the keys to a [`Project`], and `ecs` renders its services.
//! - `one_off` derives the task of `barque compose run` from a service.
//! - [`Names`] derives the names of a project's resources.

mod diagnostic;
mod document;
mod ecs;
mod names;
mod one_off;
mod project;
mod translate;

pub use diagnostic::{Diagnostic, Location, Severity};
pub use ecs::{Reference, Resolved};
pub use names::{
    DIRECTORY_LABEL, Names, PROJECT_LABEL, PROJECT_TAG, REPLICAS_TAG, SERVICE_LABEL, SERVICE_TAG,
};
pub use one_off::OneOff;
pub use project::{
    Build, Condition, Mode, Network, NetworkMode, Port, Project, Protocol, Service, Site, Storage, Volume,
};

use diagnostic::Report;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Selects a project. The fields correspond to the options of `docker compose`.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// The absolute directory against which the other paths are resolved.
    pub working_directory: PathBuf,
    /// The files to merge, in order. If empty, the nearest Compose file and its override file are used.
    pub files: Vec<PathBuf>,
    /// The text of the file named `-`.
    pub standard_input: Option<String>,
    /// Replaces the directory of the first file as the base of relative paths.
    pub project_directory: Option<PathBuf>,
    /// Replace `.env`.
    pub env_files: Vec<PathBuf>,
    /// The variables of the process, which take precedence over those of the files.
    pub environment: BTreeMap<String, String>,
    /// Replaces the project's name.
    pub name: Option<String>,
    /// The profiles to enable. If empty, `COMPOSE_PROFILES` lists them.
    pub profiles: Vec<String>,
    /// If not empty, selects only these services and their dependencies.
    pub services: Vec<String>,
    /// The name of the ECS cluster.
    pub cluster: String,
    /// Whether the cluster's agents run without root, and so have neither `awsvpc` nor DNS.
    pub is_rootless: bool,
    /// The container paths that each service's image declares as volumes, by the service's name.
    pub image_volumes: BTreeMap<String, Vec<String>>,
}

/// Reads a project. Returns it unless it has errors, and the diagnostics in the order of files and lines.
#[must_use]
pub fn load(options: &Options) -> (Option<Project>, Vec<Diagnostic>) {
    let mut report = Report::default();
    let document = document::load::load(options, &mut report);
    let project = document.map(|document| translate::project(document, options, &mut report));
    (project.filter(|_| !report.has_errors()), report.0.into_iter().collect())
}

/// Returns whether `options` name a Compose file, or one is found.
#[must_use]
pub fn has_files(options: &Options) -> bool {
    document::load::has_files(options)
}

/// Returns the names of a project, which need not be valid otherwise. No file is read if `options` has the name.
///
/// # Errors
///
/// Returns the diagnostics if the files cannot be found or parsed.
pub fn names(options: &Options) -> Result<Names, Vec<Diagnostic>> {
    let mut report = Report::default();
    let name = options.name.as_deref().map(names::normalize).filter(|name| !name.is_empty());
    let name = name.or_else(|| Some(document::load::load(options, &mut report)?.name));
    name.map(|project| Names { cluster: options.cluster.clone(), project })
        .ok_or_else(|| report.0.into_iter().collect())
}
