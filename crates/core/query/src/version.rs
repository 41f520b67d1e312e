//! Agent versions: dotted numbers with an optional pre-release part.

use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::fmt::{self, Display, Formatter};

/// A version, such as `1.14.5`, `v1.14`, `1.0.0-rc.2` or `1.0.0+build`.
///
/// `==` compares the components as written. [`Version::compare`] is the query language's ordering, in which a
/// missing component is zero (`1.14` equals `1.14.0`) and build metadata is ignored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Version {
    numbers: Vec<u64>,
    pre_release: String,
}

impl Version {
    /// Parses a version, returning `None` if the text is malformed.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.strip_prefix('v').unwrap_or(text);
        let text = text.split_once('+').map_or(text, |(version, _build)| version);
        let (numbers, pre_release) = match text.split_once('-') {
            Some((_, "")) => return None,
            Some((numbers, pre_release)) => (numbers, pre_release),
            None => (text, ""),
        };
        let is_identifier = |part: &str| {
            !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
        };
        if !pre_release.is_empty() && !pre_release.split('.').all(is_identifier) {
            return None;
        }
        let numbers = numbers.split('.').map(parse_number).collect::<Option<Vec<_>>>()?;
        Some(Self { numbers, pre_release: pre_release.to_string() })
    }

    /// Compares two versions. A pre-release precedes its release, as in semantic versioning.
    #[must_use]
    pub fn compare(&self, other: &Self) -> Ordering {
        let parts = self.numbers.len().max(other.numbers.len());
        let part = |numbers: &[u64], position: usize| numbers.get(position).copied().unwrap_or(0);
        (0..parts)
            .map(|position| part(&self.numbers, position).cmp(&part(&other.numbers, position)))
            .find(|order| order.is_ne())
            .unwrap_or_else(|| compare_pre_release(&self.pre_release, &other.pre_release))
    }
}

impl Display for Version {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        for (position, number) in self.numbers.iter().enumerate() {
            if position > 0 {
                f.write_str(".")?;
            }
            write!(f, "{number}")?;
        }
        if self.pre_release.is_empty() { Ok(()) } else { write!(f, "-{}", self.pre_release) }
    }
}

/// Parses digits only; `u64::from_str` would also accept a sign.
fn parse_number(part: &str) -> Option<u64> {
    if part.bytes().all(|byte| byte.is_ascii_digit()) { part.parse().ok() } else { None }
}

fn compare_pre_release(left: &str, right: &str) -> Ordering {
    if left.is_empty() || right.is_empty() {
        // A release, which has an empty pre-release part, sorts after its pre-releases.
        return left.is_empty().cmp(&right.is_empty());
    }
    let compare_part = |left: &str, right: &str| match (parse_number(left), parse_number(right)) {
        (Some(left), Some(right)) => left.cmp(&right),
        (Some(_), None) => Ordering::Less,
        (None, Some(_)) => Ordering::Greater,
        (None, None) => left.cmp(right),
    };
    let mut left = left.split('.');
    let mut right = right.split('.');
    loop {
        match (left.next(), right.next()) {
            (None, None) => return Ordering::Equal,
            (None, Some(_)) => return Ordering::Less,
            (Some(_), None) => return Ordering::Greater,
            (Some(left), Some(right)) => match compare_part(left, right) {
                Ordering::Equal => {}
                unequal @ (Ordering::Less | Ordering::Greater) => return unequal,
            },
        }
    }
}
