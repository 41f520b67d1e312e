//! Patterns of `=~`, compiled once when the expression is parsed.

use alloc::format;
use alloc::string::{String, ToString};

use regex_lite::{Regex, RegexBuilder};

/// The most a compiled pattern may weigh. It bounds the cost of a match: a value is read once against a program of
/// this size, about 200 states, so that the worst expression of 2 000 characters costs about a millisecond per
/// instance. Far above any honest pattern; refuses `(a?){99}a{99}`.
pub const PATTERN_BYTES_MAX: usize = 16 * 1024;

/// Groups inside groups; the compiler recurses on them.
const PATTERN_NESTING_MAX: u32 = 32;

/// A regular expression that must match a whole value.
#[derive(Debug, Clone)]
pub struct Pattern {
    source: String,
    regex: Regex,
}

impl Pattern {
    /// Compiles a pattern; the error says what the engine refuses.
    pub fn new(source: &str) -> Result<Self, regex_lite::Error> {
        // Alone first: `a)(b` must not become valid by being wrapped.
        compile(source)?;
        let regex = compile(&format!("^(?:{source})$"))?;
        Ok(Self { source: source.to_string(), regex })
    }

    /// The pattern as it was written.
    #[must_use]
    pub fn source(&self) -> &str {
        &self.source
    }

    /// Whether the whole value matches.
    #[must_use]
    pub fn matches(&self, value: &str) -> bool {
        self.regex.is_match(value)
    }
}

/// Patterns are equal when they are written equally.
impl PartialEq for Pattern {
    fn eq(&self, other: &Self) -> bool {
        self.source == other.source
    }
}

impl Eq for Pattern {}

fn compile(source: &str) -> Result<Regex, regex_lite::Error> {
    RegexBuilder::new(source).size_limit(PATTERN_BYTES_MAX).nest_limit(PATTERN_NESTING_MAX).build()
}
