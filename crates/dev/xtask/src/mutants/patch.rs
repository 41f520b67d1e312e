//! The patch file of a mutant: a header, then a unified diff.
//!
//! Unlike `git apply`, this module ignores line numbers and requires each hunk to match exactly once. A hunk
//! with little context therefore survives edits nearby, and never lands silently on similar code elsewhere.

use clap::ValueEnum as _;
use thiserror::Error;

use crate::scratch::Tree;
use crate::worlds::World;

/// Why a patch file cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum PatchError {
    /// A required header field is absent or has an invalid value.
    #[error("the header field `{0}` is missing or invalid")]
    Header(&'static str),
    /// The text after the header is not a unified diff that changes something.
    #[error("expected a unified diff after the header")]
    Diff,
    /// The sources have changed since the patch was written.
    #[error("a hunk matches {matches} places in {path} instead of one; update the patch:\n{lines}")]
    Mismatch {
        /// The file to patch.
        path: String,
        /// How often the hunk's original lines occur in it.
        matches: usize,
        /// The hunk's original lines.
        lines: String,
    },
}

/// A deliberate defect that a simulator must detect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mutant {
    /// The file name without `.patch`.
    pub name: String,
    /// The simulator that must detect it.
    pub simulator: World,
    /// What the patched code does wrong.
    pub description: String,
    /// Additional arguments for the simulator's `run` command.
    pub arguments: Vec<String>,
    hunks: Vec<Hunk>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Hunk {
    path: String,
    before: Vec<String>,
    after: Vec<String>,
}

impl Mutant {
    /// Parses the contents of `NAME.patch`.
    ///
    /// # Errors
    /// [`PatchError::Header`] or [`PatchError::Diff`].
    pub fn parse(name: &str, text: &str) -> Result<Self, PatchError> {
        let (header, diff) = text.split_once("\n\n").ok_or(PatchError::Diff)?;
        let field = |key: &'static str| {
            let value = header.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(": "));
            value.ok_or(PatchError::Header(key))
        };
        if field("Name")? != name {
            return Err(PatchError::Header("Name"));
        }
        Ok(Self {
            name: name.to_owned(),
            simulator: World::from_str(field("Simulator")?, false)
                .map_err(|_| PatchError::Header("Simulator"))?,
            description: field("Description")?.to_owned(),
            arguments: field("Arguments").unwrap_or_default().split_whitespace().map(Into::into).collect(),
            hunks: hunks(diff).ok_or(PatchError::Diff)?,
        })
    }

    /// The first file that this mutant changes.
    pub(super) fn first_path(&self) -> Option<&str> {
        self.hunks.first().map(|hunk| hunk.path.as_str())
    }

    /// Returns the patched contents of the files that this mutant changes.
    ///
    /// # Errors
    /// [`PatchError::Mismatch`].
    pub fn apply(&self, sources: &Tree) -> Result<Tree, PatchError> {
        let mut patched = Tree::new();
        for Hunk { path, before, after } in &self.hunks {
            let content = patched.get(path).or_else(|| sources.get(path));
            let text = String::from_utf8_lossy(content.map_or(&[], Vec::as_slice));
            let mut lines: Vec<String> = text.split('\n').map(Into::into).collect();
            let starts = lines.windows(before.len()).enumerate().filter(|(_, window)| window == before);
            let starts: Vec<usize> = starts.map(|(start, _)| start).collect();
            let [start] = starts[..] else {
                return Err(PatchError::Mismatch {
                    path: path.clone(),
                    matches: starts.len(),
                    lines: before.join("\n"),
                });
            };
            lines.splice(start..start + before.len(), after.iter().cloned());
            patched.insert(path.clone(), lines.join("\n").into_bytes());
        }
        Ok(patched)
    }
}

fn hunks(diff: &str) -> Option<Vec<Hunk>> {
    let mut path = None;
    let mut hunks = Vec::<Hunk>::new();
    for line in diff.trim_end_matches('\n').lines() {
        if let Some(file) = line.strip_prefix("+++ b/") {
            path = Some(file);
        } else if line.starts_with("@@") {
            hunks.push(Hunk { path: path?.to_owned(), ..Hunk::default() });
        } else if !["diff ", "index ", "--- a/"].iter().any(|prefix| line.starts_with(prefix)) {
            let hunk = hunks.last_mut()?;
            // Editors strip the space from an empty context line.
            let (marker, text) = line.split_at_checked(1).unwrap_or((" ", ""));
            match marker {
                "-" => hunk.before.push(text.into()),
                "+" => hunk.after.push(text.into()),
                " " => {
                    hunk.before.push(text.into());
                    hunk.after.push(text.into());
                }
                _ => return None,
            }
        }
    }
    let is_valid = |hunk: &Hunk| !hunk.before.is_empty() && hunk.before != hunk.after;
    (!hunks.is_empty() && hunks.iter().all(is_valid)).then_some(hunks)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATCH: &str = "Name: off\nSimulator: logic\nDescription: Off by one.\nArguments: --seeds 5\n\n\
                         --- a/a.rs\n+++ b/a.rs\n@@ -7,2 +7,2 @@\n one\n-two\n+three\n";

    fn apply(source: &str) -> Result<String, PatchError> {
        let patched = Mutant::parse("off", PATCH)?.apply(&Tree::from([("a.rs".into(), source.into())]))?;
        Ok(String::from_utf8_lossy(&patched["a.rs"]).into_owned())
    }

    #[test]
    fn hunk_must_match_exactly_once() {
        assert_eq!(apply("two\none\ntwo\nend\n").unwrap(), "two\none\nthree\nend\n");
        assert!(matches!(apply("one\ntwofold\n"), Err(PatchError::Mismatch { matches: 0, .. })));
        assert!(matches!(apply("one\ntwo\none\ntwo\n"), Err(PatchError::Mismatch { matches: 2, .. })));
    }

    #[test]
    fn malformed_patches_are_rejected() {
        assert_eq!(Mutant::parse("off", PATCH).unwrap().arguments, ["--seeds", "5"]);
        assert_eq!(Mutant::parse("other", PATCH), Err(PatchError::Header("Name")));
        assert_eq!(Mutant::parse("off", &PATCH.replace("logic", "x")), Err(PatchError::Header("Simulator")));
        assert_eq!(Mutant::parse("off", &PATCH.replace("+three", "+two")), Err(PatchError::Diff));
    }
}
