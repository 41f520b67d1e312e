//! A recursive-descent parser with one function per precedence level.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::ops::Range;

use crate::date::Date;
use crate::error::{ParseError, ParseErrorKind, nearest};
use crate::expr::{Comparison, Expr, Test, TextField, TextTest};
use crate::lexer::{Lexer, Token, TokenKind};
use crate::pattern::Pattern;
use crate::version::Version;
use crate::vocabulary::{ANY_OPERATOR, BadAttributeName, Operator, Subject};

/// Maximum input length of [`parse`], in characters: ECS's limit for `placementConstraints[].expression`.
pub const TEXT_CHARS_MAX: usize = 2_000;

/// Maximum input length of [`parse_canonical`]. Canonical printing expands text at most fivefold (`!` becomes
/// `not()`), so anything that [`parse`] accepts can be printed and parsed again.
pub const CANONICAL_CHARS_MAX: usize = 5 * TEXT_CHARS_MAX;

/// Maximum nesting depth of `not` and parentheses. Bounds the stack use of the parser, evaluator and printer.
pub const NESTING_MAX: usize = 64;

/// Maximum number of characters of a token quoted in an error.
const EXCERPT_CHARS_MAX: usize = 48;

/// Parses a user-supplied expression.
///
/// # Errors
///
/// Returns a [`ParseError`] if the text is malformed, too long or nested too deeply.
pub fn parse(text: &str) -> Result<Expr, ParseError> {
    parse_at_most(text, TEXT_CHARS_MAX)
}

/// Parses an expression printed by its `Display` implementation.
///
/// # Errors
///
/// Returns a [`ParseError`] if the text is malformed, too long or nested too deeply.
pub fn parse_canonical(text: &str) -> Result<Expr, ParseError> {
    parse_at_most(text, CANONICAL_CHARS_MAX)
}

fn parse_at_most(text: &str, chars_max: usize) -> Result<Expr, ParseError> {
    let chars = text.chars().count();
    if chars > chars_max {
        return Err(ParseError::new(0..text.len(), ParseErrorKind::TooLong { chars, chars_max }));
    }
    let mut parser = Parser { text, lexer: Lexer::new(text), peeked: None };
    let expression = parser.disjunction(0)?;
    let token = parser.next()?;
    if token.kind == TokenKind::End {
        return Ok(expression);
    }
    Err(parser.unexpected_word(&token, "`and`, `or` or the end", |word| nearest(word, &["and", "or"])))
}

const BAD_ATTRIBUTE_NAME: &str =
    "an attribute's name of 1 to 128 letters, digits and - _ . / \\ : after `attribute:`";

struct Parser<'a> {
    text: &'a str,
    lexer: Lexer<'a>,
    peeked: Option<Token>,
}

impl Parser<'_> {
    fn next(&mut self) -> Result<Token, ParseError> {
        self.peeked.take().map_or_else(|| self.lexer.token(), Ok)
    }

    /// Consumes the next token if it satisfies the predicate.
    fn next_if(&mut self, predicate: impl Fn(&TokenKind) -> bool) -> Result<Option<Token>, ParseError> {
        let token = self.next()?;
        if predicate(&token.kind) {
            return Ok(Some(token));
        }
        self.peeked = Some(token);
        Ok(None)
    }

    fn disjunction(&mut self, depth: usize) -> Result<Expr, ParseError> {
        self.joined(depth, |kind| *kind == TokenKind::Or || is_word(kind, "or"), Self::conjunction, Expr::Or)
    }

    fn conjunction(&mut self, depth: usize) -> Result<Expr, ParseError> {
        self.joined(depth, |kind| *kind == TokenKind::And || is_word(kind, "and"), Self::operand, Expr::And)
    }

    fn joined(
        &mut self,
        depth: usize,
        is_separator: fn(&TokenKind) -> bool,
        part: fn(&mut Self, usize) -> Result<Expr, ParseError>,
        join: fn(Vec<Expr>) -> Expr,
    ) -> Result<Expr, ParseError> {
        let first = part(self, depth)?;
        let mut parts = Vec::new();
        while self.next_if(is_separator)?.is_some() {
            parts.push(part(self, depth)?);
        }
        if parts.is_empty() {
            return Ok(first);
        }
        parts.insert(0, first);
        Ok(join(parts))
    }

    /// Parses a test, a group or a negation. `not(` counts once towards the depth, so canonical text is never
    /// deeper than its source.
    fn operand(&mut self, depth: usize) -> Result<Expr, ParseError> {
        let token = self.next()?;
        if token.kind == TokenKind::Bang || is_word(&token.kind, "not") {
            check_depth(depth, &token)?;
            let inner = match self.next_if(|kind| *kind == TokenKind::OpenParen)? {
                Some(_) => self.group(depth + 1)?,
                None => self.operand(depth + 1)?,
            };
            return Ok(Expr::Not(Box::new(inner)));
        }
        if token.kind == TokenKind::OpenParen {
            check_depth(depth, &token)?;
            return self.group(depth + 1);
        }
        self.test(&token).map(Expr::Test)
    }

    /// Parses the rest of a group after `(`.
    fn group(&mut self, depth: usize) -> Result<Expr, ParseError> {
        let inner = self.disjunction(depth)?;
        let token = self.next()?;
        if token.kind == TokenKind::CloseParen {
            return Ok(inner);
        }
        Err(self.unexpected_word(&token, "`and`, `or` or `)`", |word| nearest(word, &["and", "or"])))
    }

    fn test(&mut self, token: &Token) -> Result<Test, ParseError> {
        let subject = self.subject(token)?;
        let (operator, span) = self.operator()?;
        let reject = |allowed: &'static str| {
            let written = self.text.get(span.clone()).unwrap_or_default().to_string();
            let subject = self.text.get(token.span.clone()).unwrap_or_default().to_string();
            ParseError::new(span.clone(), ParseErrorKind::BadOperator { subject, operator: written, allowed })
        };
        if !operator.is_among(subject.operators()) {
            return Err(reject(subject.operators()));
        }
        match (subject, operator) {
            (Subject::Text(field), operator) => {
                let test = self.text_test(operator, &field)?;
                Ok(Test::Text(field, test))
            }
            (subject, Operator::Compare(comparison)) => self.ordered_test(&subject, comparison),
            (subject, _) => Err(reject(subject.operators())),
        }
    }

    fn subject(&self, token: &Token) -> Result<Subject, ParseError> {
        let expected = "a subject (agentConnected, agentVersion, attribute:NAME, ec2InstanceId, registeredAt, \
                        runningTasksCount, task:group), `not` or `(`";
        let TokenKind::Word(word) = &token.kind else { return Err(self.unexpected(token, expected)) };
        match Subject::find(word) {
            Ok(Some(subject)) => Ok(subject),
            Ok(None) => Err(self.unexpected_word(token, expected, Subject::nearest)),
            Err(BadAttributeName) => Err(self.unexpected(token, BAD_ATTRIBUTE_NAME)),
        }
    }

    fn operator(&mut self) -> Result<(Operator, Range<usize>), ParseError> {
        let token = self.next()?;
        if token.kind == TokenKind::Bang {
            let word = self.next()?;
            return match &word.kind {
                kind if is_word(kind, "exists") => Ok((Operator::Absent, token.span.start..word.span.end)),
                kind if is_word(kind, "in") => Ok((Operator::NotIn, token.span.start..word.span.end)),
                _ => Err(self.unexpected(&word, "`exists` or `in` after `!`")),
            };
        }
        let Some(operator) = Operator::find(&token.kind) else {
            let expected = format!("an operator ({ANY_OPERATOR})");
            return Err(self.unexpected_word(&token, &expected, Operator::nearest));
        };
        Ok((operator, token.span))
    }

    fn text_test(&mut self, operator: Operator, field: &TextField) -> Result<TextTest, ParseError> {
        Ok(match operator {
            Operator::Compare(comparison) => TextTest::Compare(comparison, self.value(field)?),
            Operator::Exists => TextTest::Exists,
            Operator::Absent => TextTest::Absent,
            Operator::In => TextTest::In(self.list(field)?),
            Operator::NotIn => TextTest::NotIn(self.list(field)?),
            Operator::Matches => TextTest::Matches(self.pattern()?),
            Operator::NotMatches => TextTest::NotMatches(self.pattern()?),
        })
    }

    fn ordered_test(&mut self, subject: &Subject, comparison: Comparison) -> Result<Test, ParseError> {
        let token = self.next()?;
        let text = argument(&token);
        let (test, expected) = match subject {
            Subject::AgentVersion => {
                let version = text.and_then(Version::parse);
                (version.map(|version| Test::AgentVersion(comparison, version)), "a version such as 1.14.5")
            }
            Subject::RegisteredAt => {
                let date = text.and_then(Date::parse);
                let expected = "a date such as 2018-06-18, 2018-06-18T22:28:28, 2018-06-18T22:28:28Z or \
                 2018-06-18T22:28:28+00:00";
                (date.map(|date| Test::RegisteredAt(comparison, date)), expected)
            }
            Subject::RunningTasksCount | Subject::Text(_) => {
                let digits = text.filter(|text| text.bytes().all(|byte| byte.is_ascii_digit()));
                let count = digits.and_then(|digits| digits.parse().ok());
                (count.map(|count| Test::RunningTasksCount(comparison, count)), "a whole number")
            }
        };
        test.ok_or_else(|| self.unexpected(&token, expected))
    }

    fn value(&mut self, field: &TextField) -> Result<String, ParseError> {
        let token = self.next()?;
        self.check_value(&token, field, "a value")
    }

    fn check_value(&self, token: &Token, field: &TextField, expected: &str) -> Result<String, ParseError> {
        let Some(value) = argument(token) else { return Err(self.unexpected(token, expected)) };
        if *field == TextField::AgentConnected && !matches!(value, "true" | "false") {
            return Err(self.unexpected(token, "`true` or `false`"));
        }
        Ok(value.to_string())
    }

    /// Parses a non-empty list, such as `[a, 'b c']`.
    fn list(&mut self, field: &TextField) -> Result<Vec<String>, ParseError> {
        let open = self.next()?;
        if open.kind != TokenKind::OpenBracket {
            return Err(self.unexpected(&open, "a list such as [a, b]"));
        }
        let mut values = Vec::new();
        loop {
            let token = self.next()?;
            values.push(self.check_value(&token, field, "a list element")?);
            let token = self.next()?;
            if token.kind == TokenKind::CloseBracket {
                return Ok(values);
            }
            if token.kind != TokenKind::Comma {
                return Err(self.unexpected(&token, "`,` or `]`"));
            }
        }
    }

    fn pattern(&mut self) -> Result<Pattern, ParseError> {
        // No token is buffered here: the operator was the last one consumed.
        let token = self.lexer.pattern()?;
        let Some(source) = argument(&token) else {
            return Err(self.unexpected(&token, "a pattern such as g2.*"));
        };
        Pattern::new(source).map_err(|error| {
            ParseError::new(token.span, ParseErrorKind::BadPattern { reason: error.to_string() })
        })
    }

    fn unexpected(&self, token: &Token, expected: &str) -> ParseError {
        self.unexpected_word(token, expected, |_| None)
    }

    /// Builds an unexpected-token error with a suggested correction.
    fn unexpected_word(
        &self,
        token: &Token,
        expected: &str,
        suggest_correction: fn(&str) -> Option<String>,
    ) -> ParseError {
        let found = if token.kind == TokenKind::End {
            "the end".to_string()
        } else {
            format!("`{}`", excerpt(self.text.get(token.span.clone()).unwrap_or_default()))
        };
        let hint = if let TokenKind::Word(word) = &token.kind { suggest_correction(word) } else { None };
        let kind = ParseErrorKind::Unexpected { found, expected: expected.to_string(), hint };
        ParseError::new(token.span.clone(), kind)
    }
}

fn check_depth(depth: usize, token: &Token) -> Result<(), ParseError> {
    if depth < NESTING_MAX {
        return Ok(());
    }
    Err(ParseError::new(token.span.clone(), ParseErrorKind::TooDeep { nesting_max: NESTING_MAX }))
}

fn is_word(kind: &TokenKind, keyword: &str) -> bool {
    matches!(kind, TokenKind::Word(word) if word == keyword)
}

/// Returns the text of a token that can be an argument.
fn argument(token: &Token) -> Option<&str> {
    if let TokenKind::Word(text) | TokenKind::Quoted(text) = &token.kind { Some(text) } else { None }
}

/// Truncates a token so that the error message stays readable.
fn excerpt(text: &str) -> String {
    let mut truncated = String::new();
    let mut characters = text.chars();
    truncated.extend(characters.by_ref().take(EXCERPT_CHARS_MAX));
    if characters.next().is_some() {
        truncated.push_str("..");
    }
    truncated
}
