//! Errors and warnings, each with the file and line that caused it.

use crate::document::Node;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

/// A file that was read.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Source {
    pub(crate) file: PathBuf,
    /// The absolute directory against which the file's relative paths are resolved.
    pub(crate) directory: PathBuf,
}

/// A line of a file. Displayed as `FILE:LINE`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Location {
    pub(crate) source: Arc<Source>,
    /// Starts at 1; 0 denotes the whole file.
    pub(crate) line: usize,
}

impl Location {
    /// Returns the location of a whole file.
    pub(crate) fn new(file: PathBuf, directory: PathBuf) -> Self {
        Self { source: Arc::new(Source { file, directory }), line: 0 }
    }

    pub(crate) fn at_line(&self, line: usize) -> Self {
        Self { source: self.source.clone(), line }
    }
}

impl fmt::Display for Location {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}", self.source.file.display())?;
        if self.line == 0 { Ok(()) } else { write!(formatter, ":{}", self.line) }
    }
}

/// Whether a diagnostic prevents a deployment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// The project cannot be deployed.
    Error,
    /// The project can be deployed, but behaves differently than under Docker Compose.
    Warning,
}

/// A problem in a project. Displayed as `FILE:LINE: SEVERITY: KEY: MESSAGE`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Diagnostic {
    /// Where the key is written.
    pub location: Location,
    /// Whether the project can still be deployed.
    pub severity: Severity,
    /// The path of the key, such as `services.web.ports`; empty if the problem concerns no key.
    pub key: String,
    /// The problem and its remedy.
    pub message: String,
}

impl fmt::Display for Diagnostic {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let severity = if self.severity == Severity::Error { "error" } else { "warning" };
        let separator = if self.key.is_empty() { "" } else { ": " };
        write!(formatter, "{}: {severity}: {}{separator}{}", self.location, self.key, self.message)
    }
}

/// Collects diagnostics, so that one run reports all problems.
#[derive(Debug, Default)]
pub(crate) struct Report(pub(crate) std::collections::BTreeSet<Diagnostic>);

impl Report {
    pub(crate) fn error(&mut self, node: &Node, message: impl Into<String>) {
        self.add(Severity::Error, &node.location, &node.key, message.into());
    }

    pub(crate) fn warn(&mut self, node: &Node, message: impl Into<String>) {
        self.add(Severity::Warning, &node.location, &node.key, message.into());
    }

    pub(crate) fn add(&mut self, severity: Severity, location: &Location, key: &str, message: String) {
        self.0.insert(Diagnostic { location: location.clone(), severity, key: key.to_owned(), message });
    }

    /// Reports an error and returns `None`.
    pub(crate) fn fail<T>(&mut self, node: &Node, message: impl Into<String>) -> Option<T> {
        self.error(node, message);
        None
    }

    /// Warns about each of `keys` that `node` has, and removes it.
    pub(crate) fn warn_about(&mut self, node: &mut Node, keys: &[&str], message: &str) {
        for child in keys.iter().filter_map(|key| node.take(key)) {
            self.warn(&child, message);
        }
    }

    /// Reports the keys of a mapping that no translation has taken.
    pub(crate) fn reject_rest(&mut self, node: Node) {
        for (name, child) in node.into_entries(self) {
            if !name.starts_with("x-") {
                self.error(&child, UNSUPPORTED);
            }
        }
    }

    pub(crate) fn has_errors(&self) -> bool {
        self.0.iter().any(|diagnostic| diagnostic.severity == Severity::Error)
    }
}

/// The message for a key that has no translation.
pub(crate) const UNSUPPORTED: &str = "this key is unknown or has no equivalent in ECS; remove it";
