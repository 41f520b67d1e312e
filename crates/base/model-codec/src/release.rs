//! What a program says of itself in its own file: its version, and the feature levels that it can run at.
//!
//! It stands there as a text, so that anybody can read it without running the program: whoever is about to put the program in the
//! place of a master, on a machine of another kind. The program itself reads its levels there too, so the two cannot differ.

use std::hint::black_box;
use std::ops::RangeInclusive;
use std::sync::LazyLock;

/// A release cannot run at the installation's current feature level.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UpgradeError {
    /// The release is older than the current feature level.
    #[error(
        "Cannot downgrade to release {}: it supports feature levels up to {}, and the masters are at level {level}.",
        release.version, release.levels.end()
    )]
    Downgrade {
        /// The rejected release.
        release: Release,
        /// The current feature level.
        level: u32,
    },
    /// The release is more than one feature level ahead.
    #[error(
        "Cannot upgrade directly to release {}: it supports feature levels {} to {}, and the masters are at level {level}. \
         Finalize the previous upgrade (`barque upgrade --finalize`), or upgrade to an intermediate release first.",
        release.version, release.levels.start(), release.levels.end()
    )]
    SkipsLevel {
        /// The rejected release.
        release: Release,
        /// The current feature level.
        level: u32,
    },
}

/// How the text begins. What follows tells it from this very constant, which is in the file as well.
const BEGINNING: &str = "barque release ";
/// What stands before the levels.
const LEVELS: &str = " runs at feature levels ";
/// The text is shorter.
const LENGTH_MAX: usize = 128;

/// The levels end with that of `barque_codec::FEATURE_LEVEL`; a test compares them.
static STAMP: &str =
    concat!("barque release ", env!("CARGO_PKG_VERSION"), " runs at feature levels ", "1 to 3.");

static OWN: LazyLock<Release> = LazyLock::new(|| {
    // What stands in the file counts, not what the compiler knows: tests make an earlier release of a program by writing there.
    Release::read(black_box(STAMP).as_bytes()).expect("it is written above, and a test reads it")
});

/// A release of this program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Release {
    /// Its version.
    pub version: String,
    /// The levels of the state that it can run at.
    pub levels: RangeInclusive<u32>,
}

impl Release {
    /// The one that runs.
    #[must_use]
    pub fn own() -> &'static Self {
        &OWN
    }

    /// That of the program with these bytes; `None` if it is none of ours.
    #[must_use]
    pub fn of_program(bytes: &[u8]) -> Option<Self> {
        memchr::memmem::find_iter(bytes, BEGINNING)
            .find_map(|at| Self::read(bytes.get(at..)?.get(..LENGTH_MAX).or_else(|| bytes.get(at..))?))
    }

    /// Whether masters whose state is at `level` may go over to this release. It need not be a later one: until the level is raised there
    /// is a way back.
    ///
    /// # Errors
    /// Why not, and what to do.
    pub fn check_upgrade(&self, level: u32) -> Result<(), UpgradeError> {
        let level = level.max(1);
        let (first, last) = (*self.levels.start(), *self.levels.end());
        if last < level {
            return Err(UpgradeError::Downgrade { release: self.clone(), level });
        }
        if first > level || last > level + 1 {
            return Err(UpgradeError::SkipsLevel { release: self.clone(), level });
        }
        Ok(())
    }

    fn read(stamp: &[u8]) -> Option<Self> {
        let text = stamp.strip_prefix(BEGINNING.as_bytes())?;
        let length = text.iter().position(|byte| !byte.is_ascii()).unwrap_or(text.len());
        let (version, levels) = std::str::from_utf8(text.get(..length)?).ok()?.split_once(LEVELS)?;
        // Another such beginning may stand before the text.
        let is_version = |version: &str| {
            version.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-+".contains(&byte))
        };
        let version = Some(version).filter(|version| !version.is_empty() && is_version(version))?;
        let (first, rest) = levels.split_once(" to ")?;
        let (last, _) = rest.split_once('.')?;
        Some(Self { version: version.to_owned(), levels: first.parse().ok()?..=last.parse().ok()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What a release of these levels answers to masters at 1, 2 and 3: `.` for yes, `<` for too old, `>` for too new.
    fn answers(levels: RangeInclusive<u32>) -> String {
        let release = Release { version: "x".into(), levels };
        let answer = |level| match release.check_upgrade(level) {
            Ok(()) => '.',
            Err(UpgradeError::Downgrade { .. }) => '<',
            Err(UpgradeError::SkipsLevel { .. }) => '>',
        };
        (1..=3).map(answer).collect()
    }

    #[test]
    fn masters_go_one_level_at_a_time_and_never_below_the_one_in_force() {
        assert_eq!([1..=1, 1..=2, 1..=3, 2..=3, 3..=4].map(answers), [".<<", "..<", ">..", ">..", ">>."]);
    }

    #[test]
    fn it_is_found_among_all_else_that_a_file_holds() {
        let file = |text: &str| [b"\x7fELF barque release \xff", text.as_bytes(), &[0; 200]].concat();
        let found = |text: &str| Release::of_program(&file(text));
        let later = Release { version: "2.0.0".into(), levels: 3..=12 };
        assert_eq!(
            found("barque release \u{1}barque release 2.0.0 runs at feature levels 3 to 12.x"),
            Some(later)
        );
        for other in ["", "barque release ", "barque release 2.0.0 runs at feature levels x to y."] {
            assert_eq!(found(other), None, "{other}");
        }
    }
}
