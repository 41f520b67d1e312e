//! Parse errors, with their location and a suggested correction.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::{self, Display, Formatter};
use core::ops::Range;

/// Characters of context shown on each side of the caret.
const WINDOW_CHARS: usize = 40;

/// An error from parsing an expression.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ParseError {
    span: Range<usize>,
    kind: ParseErrorKind,
}

/// The kinds of parse errors.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ParseErrorKind {
    /// The text has more characters than allowed.
    TooLong {
        /// Actual length.
        chars: usize,
        /// Maximum length.
        chars_max: usize,
    },
    /// `not` and `(` are nested too deeply.
    TooDeep {
        /// Maximum nesting depth.
        nesting_max: usize,
    },
    /// A quote is not closed.
    UnclosedQuote {
        /// The quote character.
        quote: char,
    },
    /// An unexpected token.
    Unexpected {
        /// The token in backquotes, or "the end".
        found: String,
        /// Description of what was expected.
        expected: String,
        /// Suggested correction, in backquotes.
        hint: Option<String>,
    },
    /// The subject does not support the operator.
    BadOperator {
        /// The subject.
        subject: String,
        /// The operator as it was written.
        operator: String,
        /// The operators that the subject supports.
        allowed: &'static str,
    },
    /// The argument of `=~` is not a valid regular expression.
    BadPattern {
        /// The regex engine's error message.
        reason: String,
    },
}

impl ParseError {
    pub(crate) fn new(span: Range<usize>, kind: ParseErrorKind) -> Self {
        Self { span, kind }
    }

    /// Returns the byte range of the error; empty at the end of the text.
    #[must_use]
    pub fn span(&self) -> Range<usize> {
        self.span.clone()
    }

    /// Returns the kind of error.
    #[must_use]
    pub fn kind(&self) -> &ParseErrorKind {
        &self.kind
    }

    /// Renders the text with carets under the error, followed by the message, for a terminal. Long text is
    /// truncated around the carets.
    ///
    /// `text` must be the text that was parsed; otherwise the caret position is arbitrary.
    #[must_use]
    pub fn render(&self, text: &str) -> String {
        let printable = |character: char| {
            if character.is_control() || character.is_whitespace() { ' ' } else { character }
        };
        let characters: Vec<char> = text.chars().map(printable).collect();
        let column = text.char_indices().filter(|(position, _)| *position < self.span.start).count();
        let width = text.char_indices().filter(|(position, _)| self.span.contains(position)).count();
        let from = column.saturating_sub(WINDOW_CHARS);
        let to = characters.len().min(column + width.min(WINDOW_CHARS) + WINDOW_CHARS);
        let before = if from > 0 { "... " } else { "" };
        let after = if to < characters.len() { " ..." } else { "" };
        let excerpt: String = characters.iter().skip(from).take(to.saturating_sub(from)).collect();
        let carets = "^".repeat(width.clamp(1, to.saturating_sub(column).max(1)));
        let indent = " ".repeat(before.len() + column - from);
        format!("{before}{excerpt}{after}\n{indent}{carets} {}", self.kind)
    }
}

impl Display for ParseError {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{} (at byte {})", self.kind, self.span.start)
    }
}

impl core::error::Error for ParseError {}

impl Display for ParseErrorKind {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooLong { chars, chars_max } => {
                write!(f, "the expression has {chars} characters, at most {chars_max} are allowed")
            }
            Self::TooDeep { nesting_max } => {
                write!(f, "`not` and `(` are nested more than {nesting_max} deep")
            }
            Self::UnclosedQuote { quote } => write!(f, "the quote {quote} is not closed"),
            Self::Unexpected { found, expected, hint } => {
                write!(f, "found {found}, expected {expected}")?;
                hint.as_ref().map_or(Ok(()), |hint| write!(f, "; did you mean {hint}?"))
            }
            Self::BadOperator { subject, operator, allowed } => {
                write!(
                    f,
                    "{subject} does not support the operator `{operator}`; supported operators: {allowed}"
                )
            }
            Self::BadPattern { reason } => write!(f, "invalid pattern: {reason}"),
        }
    }
}

/// Returns the candidate closest to `word`, ignoring case, if it is within an edit distance of two.
pub(crate) fn nearest(word: &str, candidates: &[&str]) -> Option<String> {
    // A long word cannot be a typo of the short candidates, and the distance costs the product of the
    // lengths.
    if word.len() > 32 {
        return None;
    }
    let lower = word.to_lowercase();
    candidates
        .iter()
        .map(|candidate| (edit_distance(&lower, &candidate.to_lowercase()), *candidate))
        .filter(|(distance, candidate)| *distance <= 2 && *distance * 2 < candidate.len())
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, candidate)| format!("`{candidate}`"))
}

/// Returns the Levenshtein distance, computed row by row.
fn edit_distance(left: &str, right: &str) -> usize {
    let mut row: Vec<usize> = (0..=right.chars().count()).collect();
    for (position, left) in left.chars().enumerate() {
        let mut diagonal = position;
        let mut previous = position + 1;
        let mut next = alloc::vec![previous];
        for (above, right) in row.iter().skip(1).zip(right.chars()) {
            previous = (diagonal + usize::from(left != right)).min(above + 1).min(previous + 1);
            diagonal = *above;
            next.push(previous);
        }
        row = next;
    }
    row.last().copied().unwrap_or_default()
}
