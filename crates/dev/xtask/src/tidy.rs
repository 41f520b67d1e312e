//! Repository lint rules. Each rule is a function of file paths and contents; [`check_repository`] applies
//! them to the checkout.

pub mod bindings;
pub mod deploy;
pub mod docs;
pub mod errors;
pub mod files;
pub mod manifest;
pub mod markdown;
pub mod purity;
pub mod size;
mod source_file;
pub mod test_references;
pub mod test_sleeps;
pub mod tiers;
pub mod vocabulary;
pub mod words;

use std::fmt::{self, Display, Formatter};

use thiserror::Error;

use crate::{Finding, golden, layers};
pub use source_file::SourceFile;

/// A rule that checks a single file.
pub type Rule = fn(&SourceFile) -> Vec<Finding>;

/// All single-file rules, with their names.
pub const RULES: [(&str, Rule); 17] = [
    ("size", size::check),
    ("page-length", markdown::check_length),
    ("header", docs::check_header),
    ("unfinished", words::check_unfinished),
    ("trailing-space", words::check_trailing_space),
    ("name", words::check_name),
    ("vocabulary", vocabulary::check),
    ("allow", words::check_allow),
    ("typed-errors", errors::check),
    ("waiting", test_sleeps::check),
    ("bindings", bindings::check),
    ("tier", tiers::check_labels),
    ("no-std", purity::check_no_std),
    ("extern-std", purity::check_extern_std),
    ("reason", manifest::check_reasons),
    ("inherit", manifest::check_inheritance),
    ("own-dependency", manifest::check_features),
];

/// An error that prevented the rules from being checked.
#[derive(Debug, Error)]
pub enum TidyError {
    /// The repository could not be read.
    #[error("{0}")]
    Io(#[from] std::io::Error),
    /// `cargo metadata` failed.
    #[error("{0}")]
    Metadata(#[from] cargo_metadata::Error),
}

/// Rule violations and file size statistics.
#[derive(Debug)]
pub struct Report {
    /// Rule violations, sorted by file.
    pub findings: Vec<Finding>,
    /// File size statistics.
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

/// Checks the repository from which xtask was built.
///
/// # Errors
///
/// Returns an error if the repository cannot be read or `cargo metadata` fails.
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

/// Applies every rule that needs only the files as input.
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
    findings.extend(markdown::check_links(files));
    findings.extend(test_references::check(files));
    findings.extend(tiers::check_disabled_targets(files));
    findings
}
