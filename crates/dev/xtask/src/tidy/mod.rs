//! The rules of the repository. Each is a function over a path and a text; [`check_repository`] gives them the real ones.

pub mod deploy;
pub mod docs;
pub mod errors;
pub mod files;
pub mod manifest;
pub mod purity;
pub mod size;
mod source_file;
pub mod tests_named;
pub mod tests_wait;
pub mod words;

use std::fmt::{self, Display, Formatter};

use thiserror::Error;

use crate::{Finding, golden, layers};
pub use source_file::SourceFile;

/// A rule about one file.
pub type Rule = fn(&SourceFile) -> Vec<Finding>;

/// All rules about one file, with the names that people call them by.
pub const RULES: [(&str, Rule); 13] = [
    ("size", size::check),
    ("header", docs::check_header),
    ("unfinished", words::check_unfinished),
    ("trailing-space", words::check_trailing_space),
    ("name", words::check_name),
    ("allow", words::check_allow),
    ("typed-errors", errors::check),
    ("waiting", tests_wait::check),
    ("no-std", purity::check_no_std),
    ("extern-std", purity::check_extern_std),
    ("reason", manifest::check_reasons),
    ("inherit", manifest::check_inheritance),
    ("own-dependency", manifest::check_features),
];

/// Why the rules could not be checked.
#[derive(Debug, Error)]
pub enum TidyError {
    /// The repository could not be read.
    #[error("{0}")]
    Io(#[from] std::io::Error),
    /// Cargo does not understand the workspace.
    #[error("{0}")]
    Metadata(#[from] cargo_metadata::Error),
}

/// What the rules found, and how large the files are.
#[derive(Debug)]
pub struct Report {
    /// Everything that breaks a rule, sorted by file.
    pub findings: Vec<Finding>,
    /// Figures about the sizes of the files.
    pub sizes: size::Sizes,
}

impl Display for Report {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        for finding in &self.findings {
            writeln!(f, "{finding}")?;
        }
        write!(f, "tidy: {} findings; {}", self.findings.len(), self.sizes)
    }
}

/// Checks the repository that this program was built from.
pub fn check_repository() -> Result<Report, TidyError> {
    let root = crate::root();
    let files = files::read_all(&root)?;
    let mut findings = check_files(&files);
    findings.extend(words::check_machine_paths(&files, &files::machine_paths(&root)));
    findings.extend(layers::check(&layers::workspace_crates()?));
    findings.extend(golden::check(&root)?);
    findings.sort();
    Ok(Report { findings, sizes: size::Sizes::of(&files) })
}

/// Every rule that needs no more than the files.
#[must_use]
pub fn check_files(files: &[SourceFile]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (_, rule) in RULES {
        findings.extend(files.iter().flat_map(rule));
    }
    let paths: Vec<&str> = files.iter().map(|file| file.path.as_str()).collect();
    findings.extend(files::check_top_level(&paths));
    findings.extend(docs::check_map(files));
    findings.extend(files::check_reachable(files));
    findings.extend(deploy::check(files));
    findings.extend(tests_named::check(files));
    findings
}
