//! The release stamp embedded in each binary: its version and supported feature levels.
//!
//! The stamp is plain text so that an upgrade can inspect a binary without running it, even one built for
//! another architecture. The binary reads its own levels from the same stamp, so the two cannot differ.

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

/// Prefix of the stamp. This constant is also in the binary; the text that follows distinguishes the stamp
/// from it.
const STAMP_PREFIX: &str = "barque release ";
/// Separator between the version and the levels.
const LEVELS_SEPARATOR: &str = " runs at feature levels ";
/// Upper bound of the stamp's length, in bytes.
const LENGTH_MAX: usize = 128;

/// The levels end with that of `barque_codec::FEATURE_LEVEL`; a test compares them.
static STAMP: &str =
    concat!("barque release ", env!("CARGO_PKG_VERSION"), " runs at feature levels ", "1 to 1.");

static CURRENT: LazyLock<Release> = LazyLock::new(|| {
    // Read the stamp at run time, without constant folding: tests simulate another release by patching it
    // in the binary.
    Release::parse_stamp(black_box(STAMP).as_bytes()).expect("the embedded stamp should be well-formed")
});

/// A Barque release.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Release {
    /// The release version.
    pub version: String,
    /// The feature levels that the release supports.
    pub levels: RangeInclusive<u32>,
}

impl Release {
    /// Returns the release of the running binary.
    #[must_use]
    pub fn current() -> &'static Self {
        &CURRENT
    }

    /// Extracts the release from the contents of a binary. Returns `None` if it is not a Barque binary.
    #[must_use]
    pub fn from_binary(bytes: &[u8]) -> Option<Self> {
        memchr::memmem::find_iter(bytes, STAMP_PREFIX).find_map(|offset| {
            Self::parse_stamp(bytes.get(offset..)?.get(..LENGTH_MAX).or_else(|| bytes.get(offset..))?)
        })
    }

    /// Checks that masters at feature level `level` can switch to this release. This may be a downgrade,
    /// which is possible until the level is raised.
    ///
    /// # Errors
    ///
    /// Returns an error for the operator if this release is too old for `level` or too far ahead of it.
    pub fn check_upgrade(&self, level: u32) -> Result<(), UpgradeError> {
        let level = level.max(1);
        let first = *self.levels.start();
        let last = *self.levels.end();
        if last < level {
            return Err(UpgradeError::Downgrade { release: self.clone(), level });
        }
        if first > level || last > level + 1 {
            return Err(UpgradeError::SkipsLevel { release: self.clone(), level });
        }
        Ok(())
    }

    fn parse_stamp(stamp: &[u8]) -> Option<Self> {
        let text = stamp.strip_prefix(STAMP_PREFIX.as_bytes())?;
        let length = text.iter().position(|byte| !byte.is_ascii()).unwrap_or(text.len());
        let (version, levels) =
            std::str::from_utf8(text.get(..length)?).ok()?.split_once(LEVELS_SEPARATOR)?;
        // A bare prefix may precede the real stamp, so validate the version.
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

    /// Summarizes `check_upgrade` for masters at levels 1, 2 and 3: `.` for allowed, `<` for too old, `>` for
    /// too new.
    fn upgrade_outcomes(levels: RangeInclusive<u32>) -> String {
        let release = Release { version: "x".into(), levels };
        let outcome = |level| match release.check_upgrade(level) {
            Ok(()) => '.',
            Err(UpgradeError::Downgrade { .. }) => '<',
            Err(UpgradeError::SkipsLevel { .. }) => '>',
        };
        (1..=3).map(outcome).collect()
    }

    #[test]
    fn upgrade_cannot_skip_levels_or_go_below_current() {
        assert_eq!(
            [1..=1, 1..=2, 1..=3, 2..=3, 3..=4].map(upgrade_outcomes),
            [".<<", "..<", ">..", ">..", ">>."]
        );
    }

    #[test]
    fn finds_stamp_in_binary() {
        let file = |text: &str| [b"\x7fELF barque release \xff", text.as_bytes(), &[0; 200]].concat();
        let found = |text: &str| Release::from_binary(&file(text));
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
