//! An on-demand lexer. The parser selects the lexing mode, because a pattern such as `(t2|m5)\..*` may
//! contain characters that are otherwise special.

use alloc::string::{String, ToString};
use core::ops::Range;

use crate::error::{ParseError, ParseErrorKind};
use crate::expr::Comparison;

/// A token and the bytes it covers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Token {
    pub(crate) kind: TokenKind,
    pub(crate) span: Range<usize>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum TokenKind {
    Word(String),
    Quoted(String),
    OpenParen,
    CloseParen,
    OpenBracket,
    CloseBracket,
    Comma,
    Bang,
    And,
    Or,
    Comparison(Comparison),
    Matches,
    NotMatches,
    End,
}

/// Returns whether an unquoted word may contain the character.
pub(crate) fn is_word_char(character: char) -> bool {
    !character.is_whitespace() && !character.is_control() && !"()[],'\"=!<>~&|".contains(character)
}

/// Longest symbols first, so that `!=` is not lexed as `!`.
const SYMBOLS: [(&str, TokenKind); 16] = [
    ("==", TokenKind::Comparison(Comparison::Equal)),
    ("!=", TokenKind::Comparison(Comparison::NotEqual)),
    (">=", TokenKind::Comparison(Comparison::GreaterOrEqual)),
    ("<=", TokenKind::Comparison(Comparison::LessOrEqual)),
    ("=~", TokenKind::Matches),
    ("!~", TokenKind::NotMatches),
    ("&&", TokenKind::And),
    ("||", TokenKind::Or),
    (">", TokenKind::Comparison(Comparison::Greater)),
    ("<", TokenKind::Comparison(Comparison::Less)),
    ("!", TokenKind::Bang),
    ("(", TokenKind::OpenParen),
    (")", TokenKind::CloseParen),
    ("[", TokenKind::OpenBracket),
    ("]", TokenKind::CloseBracket),
    (",", TokenKind::Comma),
];

/// A cursor over the text of one expression.
pub(crate) struct Lexer<'a> {
    text: &'a str,
    at: usize,
}

impl<'a> Lexer<'a> {
    pub(crate) fn new(text: &'a str) -> Self {
        Self { text, at: 0 }
    }

    fn rest(&self) -> &'a str {
        self.text.get(self.at..).unwrap_or_default()
    }

    fn skip_space(&mut self) {
        let rest = self.rest();
        self.at += rest.len() - rest.trim_start().len();
    }

    /// Consumes `length` bytes, which must end on a character boundary.
    fn take(&mut self, length: usize, kind: TokenKind) -> Token {
        let start = self.at;
        self.at += length;
        Token { kind, span: start..self.at }
    }

    /// Returns the next token, or [`TokenKind::End`] on every call after the end.
    pub(crate) fn token(&mut self) -> Result<Token, ParseError> {
        self.skip_space();
        let rest = self.rest();
        if let Some((symbol, kind)) = SYMBOLS.iter().find(|(symbol, _)| rest.starts_with(symbol)) {
            return Ok(self.take(symbol.len(), kind.clone()));
        }
        match rest.chars().next() {
            None => Ok(self.take(0, TokenKind::End)),
            Some(quote @ ('\'' | '"')) => self.quoted(quote),
            Some(character) if is_word_char(character) => {
                let length = rest.find(|character| !is_word_char(character)).unwrap_or(rest.len());
                let word = rest.get(..length).unwrap_or_default().to_string();
                Ok(self.take(length, TokenKind::Word(word)))
            }
            Some(character) => Err(self.unexpected_character(character)),
        }
    }

    /// Lexes the argument of `=~`: a quoted string, or everything up to whitespace, a logical operator or an
    /// unmatched closing parenthesis.
    pub(crate) fn pattern(&mut self) -> Result<Token, ParseError> {
        self.skip_space();
        let rest = self.rest();
        if let Some(quote @ ('\'' | '"')) = rest.chars().next() {
            return self.quoted(quote);
        }
        let length = bare_pattern_length(rest);
        if length == 0 {
            return self.token();
        }
        let pattern = rest.get(..length).unwrap_or_default().to_string();
        Ok(self.take(length, TokenKind::Word(pattern)))
    }

    /// Lexes a quoted string, in which a doubled quote is an escaped quote.
    fn quoted(&mut self, quote: char) -> Result<Token, ParseError> {
        let mut value = String::new();
        let mut characters = self.rest().char_indices().skip(1).peekable();
        while let Some((position, character)) = characters.next() {
            if character != quote {
                value.push(character);
            } else if characters.next_if(|(_, next)| *next == quote).is_some() {
                value.push(quote);
            } else {
                return Ok(self.take(position + quote.len_utf8(), TokenKind::Quoted(value)));
            }
        }
        Err(ParseError::new(self.at..self.text.len(), ParseErrorKind::UnclosedQuote { quote }))
    }

    fn unexpected_character(&self, character: char) -> ParseError {
        let hint = match character {
            '=' => Some("`==`"),
            '&' => Some("`&&`"),
            '|' => Some("`||`"),
            '~' => Some("`=~`"),
            _ => None,
        };
        let found = alloc::format!("`{}`", character.escape_debug());
        let expected = match hint {
            Some(_) => "a complete operator",
            None => "a word, an operator or a quoted value",
        };
        let kind =
            ParseErrorKind::Unexpected { found, expected: expected.into(), hint: hint.map(Into::into) };
        ParseError::new(self.at..self.at + character.len_utf8(), kind)
    }
}

fn bare_pattern_length(text: &str) -> usize {
    let mut open_groups = 0_usize;
    let mut in_class = false;
    let mut characters = text.char_indices().peekable();
    while let Some((position, character)) = characters.next() {
        let is_doubled = characters.peek().is_some_and(|(_, next)| *next == character);
        match character {
            _ if character.is_whitespace() || character.is_control() => return position,
            '\\' => {
                characters.next_if(|(_, next)| !next.is_whitespace() && !next.is_control());
            }
            '[' => in_class = true,
            ']' => in_class = false,
            '(' if !in_class => open_groups += 1,
            ')' if !in_class && open_groups == 0 => return position,
            ')' if !in_class => open_groups -= 1,
            '&' | '|' if is_doubled && !in_class && open_groups == 0 => return position,
            _ => {}
        }
    }
    text.len()
}
