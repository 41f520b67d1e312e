//! What is wrong with a text, where, and what would be right.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::{self, Display, Formatter};
use core::ops::Range;

/// How much of a long text stands on each side of the caret, in characters.
const WINDOW_CHARS: usize = 40;

/// A text that is not an expression.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ParseError {
    span: Range<usize>,
    kind: ParseErrorKind,
}

/// The ways to be wrong.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ParseErrorKind {
    /// The text has more characters than allowed.
    TooLong {
        /// How many it has.
        chars: usize,
        /// How many it may have.
        chars_max: usize,
    },
    /// More `not` and `(` inside each other than allowed.
    TooDeep {
        /// How many there may be.
        nesting_max: usize,
    },
    /// A quote that nothing closes.
    UnclosedQuote {
        /// Which one.
        quote: char,
    },
    /// Something stands where something else should.
    Unexpected {
        /// What stands there, in backquotes, or the end.
        found: String,
        /// What could stand there.
        expected: String,
        /// What was probably meant, in backquotes.
        hint: Option<String>,
    },
    /// The subject does not know the operator.
    BadOperator {
        /// The subject.
        subject: String,
        /// The operator as it was written.
        operator: String,
        /// The operators the subject knows.
        allowed: &'static str,
    },
    /// The argument of `=~` is not a pattern.
    BadPattern {
        /// What the engine says.
        reason: String,
    },
}

impl ParseError {
    pub(crate) fn new(span: Range<usize>, kind: ParseErrorKind) -> Self {
        Self { span, kind }
    }

    /// The bytes of the text that are wrong; empty at the end of the text.
    #[must_use]
    pub fn span(&self) -> Range<usize> {
        self.span.clone()
    }

    /// What is wrong with them.
    #[must_use]
    pub fn kind(&self) -> &ParseErrorKind {
        &self.kind
    }

    /// The text, a caret under what is wrong, and why; for a terminal. A long text is cut around the caret.
    ///
    /// `text` must be the text that was parsed; any other gives a caret somewhere in it.
    #[must_use]
    pub fn render(&self, text: &str) -> String {
        let printable = |each: char| if each.is_control() || each.is_whitespace() { ' ' } else { each };
        let characters: Vec<char> = text.chars().map(printable).collect();
        let column = text.char_indices().filter(|(position, _)| *position < self.span.start).count();
        let width = text.char_indices().filter(|(position, _)| self.span.contains(position)).count();
        let from = column.saturating_sub(WINDOW_CHARS);
        let to = characters.len().min(column + width.min(WINDOW_CHARS) + WINDOW_CHARS);
        let before = if from > 0 { "... " } else { "" };
        let after = if to < characters.len() { " ..." } else { "" };
        let shown: String = characters.iter().skip(from).take(to.saturating_sub(from)).collect();
        let carets = "^".repeat(width.clamp(1, to.saturating_sub(column).max(1)));
        let indent = " ".repeat(before.len() + column - from);
        format!("{before}{shown}{after}\n{indent}{carets} {}", self.kind)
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
                write!(f, "more than {nesting_max} `not` and `(` inside each other")
            }
            Self::UnclosedQuote { quote } => write!(f, "the quote {quote} is not closed"),
            Self::Unexpected { found, expected, hint } => {
                write!(f, "found {found}, expected {expected}")?;
                hint.as_ref().map_or(Ok(()), |hint| write!(f, "; did you mean {hint}?"))
            }
            Self::BadOperator { subject, operator, allowed } => {
                write!(f, "{subject} has no operator `{operator}`, it has {allowed}")
            }
            Self::BadPattern { reason } => write!(f, "not a pattern: {reason}"),
        }
    }
}

/// The candidate that a person most likely meant by `word`: the same but for case, or at most two letters away.
pub(crate) fn nearest(word: &str, candidates: &[&str]) -> Option<String> {
    // A long word is no typing error of these short ones, and the distance costs the product of the lengths.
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

/// How many letters must be added, dropped or changed, by rows of the usual table.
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
