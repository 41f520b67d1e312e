//! Limits the length of source files and reports size statistics.

use std::fmt::{self, Display, Formatter};

use super::source_file::SourceFile;
use crate::Finding;

/// Maximum number of non-test lines in a file.
pub const LINES_MAX: usize = 700;

/// Returns whether the file contains only test code.
#[must_use]
pub fn is_test_file(path: &str) -> bool {
    path.contains("/tests/") || path.ends_with("/tests.rs")
}

/// Returns, for each line, whether it belongs to a test module. A test module extends from the `#[cfg(test)]`
/// above `mod x {` to the closing brace, which rustfmt puts at the same indentation.
#[must_use]
pub fn test_lines(file: &SourceFile) -> Vec<bool> {
    let lines: Vec<&str> = file.text.lines().collect();
    let mut marks = vec![is_test_file(&file.path); lines.len()];
    let mut end: Option<String> = None;
    for (position, line) in lines.iter().enumerate() {
        if let Some(closing) = &end {
            marks[position] = true;
            if line == closing {
                end = None;
            }
        } else if line.trim() == "#[cfg(test)]" {
            // Other attributes may precede the `mod` line.
            let module = lines.iter().skip(position + 1).find(|next| !next.trim_start().starts_with('#'));
            if module.is_some_and(|module| module.trim_start().starts_with("mod ") && module.ends_with('{')) {
                let indentation = line.len() - line.trim_start().len();
                end = Some(format!("{}}}", " ".repeat(indentation)));
                marks[position] = true;
            }
        }
    }
    marks
}

/// Returns the number of non-test lines.
#[must_use]
pub fn production_lines(file: &SourceFile) -> usize {
    test_lines(file).iter().filter(|is_test| !**is_test).count()
}

/// Checks that a handwritten Rust file has at most [`LINES_MAX`] non-test lines.
#[must_use]
pub fn check(file: &SourceFile) -> Vec<Finding> {
    let lines = if file.is_rust() && !file.is_generated() { production_lines(file) } else { 0 };
    if lines <= LINES_MAX {
        return Vec::new();
    }
    let message = format!(
        "{lines} non-test lines exceed the limit of {LINES_MAX}: split the file into modules by subject"
    );
    vec![Finding::new(&file.path, 0, message)]
}

/// Size statistics of the handwritten Rust files, excluding tests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sizes {
    /// Number of files.
    pub files: usize,
    /// Total number of lines.
    pub lines: usize,
    /// Median number of lines per file.
    pub median: usize,
    /// Line counts and paths of the three largest files, in descending order.
    pub largest: Vec<(usize, String)>,
}

impl Sizes {
    /// Computes the statistics of `files`.
    #[must_use]
    pub fn of(files: &[SourceFile]) -> Self {
        let is_counted =
            |file: &&SourceFile| file.is_rust() && !file.is_generated() && !is_test_file(&file.path);
        let mut sizes: Vec<(usize, String)> =
            files.iter().filter(is_counted).map(|file| (production_lines(file), file.path.clone())).collect();
        sizes.sort();
        Self {
            files: sizes.len(),
            lines: sizes.iter().map(|(lines, _)| lines).sum(),
            median: sizes.get(sizes.len() / 2).map_or(0, |(lines, _)| *lines),
            largest: sizes.into_iter().rev().take(3).collect(),
        }
    }
}

impl Display for Sizes {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{} files, {} lines, median {}, largest", self.files, self.lines, self.median)?;
        for (lines, path) in &self.largest {
            write!(f, " {path} ({lines})")?;
        }
        Ok(())
    }
}
