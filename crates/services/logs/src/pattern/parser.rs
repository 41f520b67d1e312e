//! The tokens that all kinds of patterns share.

use regex::bytes::{Regex, RegexBuilder};
use std::borrow::Cow;

use super::PatternError;

/// Maximum number of regular expressions in a pattern, as on AWS.
const REGEXES_MAX: usize = 2;
const REGEX_BYTES_MAX: usize = 64 << 10;

#[derive(Clone)]
pub(super) struct Parser<'a> {
    text: &'a str,
    rest: &'a str,
    regexes: usize,
}

impl<'a> Parser<'a> {
    pub(super) const fn new(text: &'a str) -> Self {
        Self { text, rest: text, regexes: 0 }
    }

    pub(super) fn error(&self, reason: impl Into<Cow<'static, str>>) -> PatternError {
        let position = self.text[..self.text.len() - self.rest.len()].chars().count() + 1;
        PatternError { reason: reason.into(), position }
    }

    pub(super) fn skip_space(&mut self) {
        self.rest = self.rest.trim_start();
    }

    pub(super) fn is_at_end(&mut self) -> bool {
        self.skip_space();
        self.rest.is_empty()
    }

    pub(super) fn peek(&self) -> Option<char> {
        self.rest.chars().next()
    }

    /// Consumes `token` if it follows directly.
    pub(super) fn eat_adjacent(&mut self, token: &str) -> bool {
        self.rest.strip_prefix(token).map(|rest| self.rest = rest).is_some()
    }

    /// Consumes white space, and then `token` if it follows.
    pub(super) fn eat(&mut self, token: &str) -> bool {
        self.skip_space();
        self.eat_adjacent(token)
    }

    pub(super) fn expect(&mut self, token: &str) -> Result<(), PatternError> {
        if self.eat(token) { Ok(()) } else { Err(self.error(format!("expected '{token}'"))) }
    }

    /// Consumes at least one accepted character. `what` names them for the error.
    pub(super) fn word(
        &mut self,
        what: &str,
        accepts: impl Fn(char) -> bool,
    ) -> Result<&'a str, PatternError> {
        let (word, rest) =
            self.rest.split_at(self.rest.find(|each| !accepts(each)).unwrap_or(self.rest.len()));
        self.rest = rest;
        if word.is_empty() { Err(self.error(format!("expected {what}"))) } else { Ok(word) }
    }

    /// Consumes text between two `quote`s, if one follows. A backslash escapes the quote and itself.
    pub(super) fn quoted(&mut self, quote: char) -> Result<Option<String>, PatternError> {
        let Some(inner) = self.rest.strip_prefix(quote) else { return Ok(None) };
        let mut characters = inner.chars();
        let mut text = String::new();
        while let Some(character) = characters.next() {
            if character == quote {
                self.rest = characters.as_str();
                return Ok(Some(text));
            }
            let is_escape = character == '\\' && characters.as_str().starts_with([quote, '\\']);
            text.extend(if is_escape { characters.next() } else { Some(character) });
        }
        Err(self.error("the quote is not closed"))
    }

    /// Consumes `%REGEX%`, if it follows.
    pub(super) fn regex(&mut self) -> Result<Option<Regex>, PatternError> {
        let Some(inner) = self.rest.strip_prefix('%') else { return Ok(None) };
        let (source, rest) = inner.split_once('%').ok_or_else(|| self.error("the '%' is not closed"))?;
        self.regexes += 1;
        if self.regexes > REGEXES_MAX {
            return Err(self.error(format!("a pattern can have at most {REGEXES_MAX} regular expressions")));
        }
        if source.is_empty() || !source.is_ascii() || source.contains(['(', ')']) {
            return Err(
                self.error("a regular expression must consist of ASCII characters other than parentheses")
            );
        }
        let regex = RegexBuilder::new(source).unicode(false).size_limit(REGEX_BYTES_MAX).build();
        let regex = regex.map_err(|_| self.error("the regular expression is malformed or too large"))?;
        self.rest = rest;
        Ok(Some(regex))
    }
}
