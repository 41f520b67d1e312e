//! Patterns of `=~`, compiled once when the expression is parsed.

use alloc::format;
use alloc::string::{String, ToString};

use regex_lite::{Regex, RegexBuilder};

/// Maximum size of a compiled pattern, which bounds the cost of a match. A value is scanned once against
/// about 200 states, so the worst 2 000-character expression costs about a millisecond per instance.
/// Realistic patterns are far smaller; `(a?){99}a{99}` is rejected.
pub const PATTERN_BYTES_MAX: usize = 16 * 1024;

/// Maximum nesting depth of groups; the regex compiler recurses on them.
const PATTERN_NESTING_MAX: u32 = 32;

/// A regular expression that must match a whole value.
#[derive(Debug, Clone)]
pub struct Pattern {
    source: String,
    regex: Regex,
}

impl Pattern {
    /// Compiles a pattern.
    ///
    /// # Errors
    ///
    /// Returns the regex engine's message if the pattern is malformed or too large.
    pub fn new(source: &str) -> Result<Self, regex_lite::Error> {
        // Compile it unwrapped first: `a)(b` must not become valid by being wrapped.
        compile(source)?;
        let regex = compile(&format!("^(?:{source})$"))?;
        Ok(Self { source: source.to_string(), regex })
    }

    /// Returns the pattern's source text.
    #[must_use]
    pub fn source(&self) -> &str {
        &self.source
    }

    /// Returns whether the whole value matches.
    #[must_use]
    pub fn matches(&self, value: &str) -> bool {
        self.regex.is_match(value)
    }
}

/// Patterns are equal if their source text is equal.
impl PartialEq for Pattern {
    fn eq(&self, other: &Self) -> bool {
        self.source == other.source
    }
}

impl Eq for Pattern {}

fn compile(source: &str) -> Result<Regex, regex_lite::Error> {
    RegexBuilder::new(source).size_limit(PATTERN_BYTES_MAX).nest_limit(PATTERN_NESTING_MAX).build()
}
