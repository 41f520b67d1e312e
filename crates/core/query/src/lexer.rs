//! From text to tokens, on demand: what a character means depends on what the parser waits for, because a pattern
//! (`(t2|m5)\..*`) may hold characters that mean something elsewhere.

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

/// Whether a bare word may hold the character.
pub(crate) fn is_word_char(character: char) -> bool {
    !character.is_whitespace() && !character.is_control() && !"()[],'\"=!<>~&|".contains(character)
}

/// The longest first, so that `!=` is not read as `!`.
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

/// Reads one text from front to back.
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

    /// Takes `length` bytes, which must end at a character's boundary.
    fn take(&mut self, length: usize, kind: TokenKind) -> Token {
        let start = self.at;
        self.at += length;
        Token { kind, span: start..self.at }
    }

    /// The next token; [`TokenKind::End`] at the end, again and again.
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
                let length = rest.find(|each| !is_word_char(each)).unwrap_or(rest.len());
                let word = rest.get(..length).unwrap_or_default().to_string();
                Ok(self.take(length, TokenKind::Word(word)))
            }
            Some(character) => Err(self.stray(character)),
        }
    }

    /// The argument of `=~`: quoted, or everything up to a space, a joining operator or a parenthesis that the
    /// pattern itself did not open.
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

    /// A doubled quote inside stands for itself.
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

    fn stray(&self, character: char) -> ParseError {
        let hint = match character {
            '=' => Some("`==`"),
            '&' => Some("`&&`"),
            '|' => Some("`||`"),
            '~' => Some("`=~`"),
            _ => None,
        };
        let found = alloc::format!("`{}`", character.escape_debug());
        let expected = match hint {
            Some(_) => "a whole operator",
            None => "a word, an operator or a quoted value",
        };
        let kind =
            ParseErrorKind::Unexpected { found, expected: expected.into(), hint: hint.map(Into::into) };
        ParseError::new(self.at..self.at + character.len_utf8(), kind)
    }
}

fn bare_pattern_length(text: &str) -> usize {
    let (mut open_groups, mut in_class) = (0_usize, false);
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
