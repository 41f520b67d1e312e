//! The conditions of JSON and column patterns.

use regex::bytes::Regex;
use serde_json::Value;
use std::cmp::Ordering;

use super::PatternError;
use super::parser::Parser;

const DEPTH_MAX: usize = 32;

/// Tests of fields of type `F`, combined with `&&` and `||`.
#[derive(Debug, Clone)]
pub(super) enum Expression<F> {
    Any(Vec<Self>),
    All(Vec<Self>),
    Test(F, Test),
}

#[derive(Debug, Clone)]
pub(super) enum Test {
    Equal(Operand),
    NotEqual(Operand),
    /// The field is a number that has one of these orderings relative to the bound.
    Order(&'static [Ordering], f64),
    /// `IS NULL`, `IS TRUE` or `IS FALSE`.
    Is(Value),
    NotExists,
}

#[derive(Debug, Clone)]
pub(super) enum Operand {
    Number(f64),
    /// The parts between the wildcards.
    Text(Vec<String>),
    Regex(Regex),
}

type ParseField<'a, F> = dyn FnMut(&mut Parser<'_>) -> Result<F, PatternError> + 'a;

impl<F> Expression<F> {
    pub(super) fn parse(
        parser: &mut Parser<'_>,
        field: &mut ParseField<'_, F>,
    ) -> Result<Self, PatternError> {
        Self::parse_nested(parser, field, 0)
    }

    fn parse_nested(
        parser: &mut Parser<'_>,
        field: &mut ParseField<'_, F>,
        depth: usize,
    ) -> Result<Self, PatternError> {
        if depth > DEPTH_MAX {
            return Err(parser.error("the parentheses are nested too deeply"));
        }
        let mut any = Vec::new();
        let mut all = Vec::new();
        loop {
            if parser.eat("(") {
                all.push(Self::parse_nested(parser, field, depth + 1)?);
                parser.expect(")")?;
            } else {
                all.push(Self::Test(field(parser)?, Test::parse(parser)?));
            }
            if !parser.eat("&&") {
                any.push(Self::All(std::mem::take(&mut all)));
                if !parser.eat("||") {
                    return Ok(Self::Any(any));
                }
            }
        }
    }

    pub(super) fn needs_json(&self) -> bool {
        match self {
            Self::Any(operands) | Self::All(operands) => operands.iter().any(Self::needs_json),
            Self::Test(_, test) => matches!(test, Test::Is(_) | Test::NotExists),
        }
    }

    pub(super) fn evaluate(&self, holds: &impl Fn(&F, &Test) -> bool) -> bool {
        match self {
            Self::Any(operands) => operands.iter().any(|operand| operand.evaluate(holds)),
            Self::All(operands) => operands.iter().all(|operand| operand.evaluate(holds)),
            Self::Test(field, test) => holds(field, test),
        }
    }
}

impl Test {
    fn parse(parser: &mut Parser<'_>) -> Result<Self, PatternError> {
        use Ordering::{Equal, Greater, Less};
        let orders: [(_, &[_]); 4] =
            [("<=", &[Less, Equal]), (">=", &[Greater, Equal]), ("<", &[Less]), (">", &[Greater])];
        if let Some((_, orderings)) = orders.into_iter().find(|(operator, _)| parser.eat(operator)) {
            let Operand::Number(bound) = Operand::parse(parser)? else {
                return Err(parser.error("expected a number"));
            };
            return Ok(Self::Order(orderings, bound));
        }
        if parser.eat("!=") {
            return Operand::parse(parser).map(Self::NotEqual);
        }
        if parser.eat("=") {
            return Operand::parse(parser).map(Self::Equal);
        }
        let mut keyword = || {
            parser.skip_space();
            parser.word("an operator", char::is_alphabetic).map(str::to_uppercase)
        };
        match (keyword()?.as_str(), keyword()?.as_str()) {
            ("IS", "NULL") => Ok(Self::Is(Value::Null)),
            ("IS", "TRUE") => Ok(Self::Is(true.into())),
            ("IS", "FALSE") => Ok(Self::Is(false.into())),
            ("NOT", "EXISTS") => Ok(Self::NotExists),
            _ => Err(parser.error("expected IS NULL, IS TRUE, IS FALSE or NOT EXISTS")),
        }
    }

    /// Applies the test to a string, a number or a Boolean, as text.
    pub(super) fn accepts(&self, text: &str) -> bool {
        match self {
            Self::Equal(operand) => operand.equals(text),
            Self::NotEqual(operand) => !operand.equals(text),
            Self::Order(orderings, bound) => number(text)
                .and_then(|value| value.partial_cmp(bound))
                .is_some_and(|order| orderings.contains(&order)),
            Self::Is(_) | Self::NotExists => false,
        }
    }
}

impl Operand {
    fn parse(parser: &mut Parser<'_>) -> Result<Self, PatternError> {
        parser.skip_space();
        if let Some(regex) = parser.regex()? {
            return Ok(Self::Regex(regex));
        }
        let wildcard = |text: &str| Self::Text(text.split('*').map(str::to_owned).collect());
        if let Some(text) = parser.quoted('"')? {
            return Ok(wildcard(&text));
        }
        let word = parser.word("a value", |each| !each.is_whitespace() && !",[]{}()&|=\"".contains(each))?;
        Ok(number(word).map_or_else(|| wildcard(word), Self::Number))
    }

    fn equals(&self, text: &str) -> bool {
        match self {
            Self::Number(expected) => number(text) == Some(*expected),
            Self::Regex(regex) => regex.is_match(text.as_bytes()),
            Self::Text(parts) => match parts.as_slice() {
                [first, middle @ .., last] => {
                    let inner =
                        text.strip_prefix(first.as_str()).and_then(|rest| rest.strip_suffix(last.as_str()));
                    let after = |rest, part: &String| Some(str::split_once(rest, part.as_str())?.1);
                    inner.and_then(|inner| middle.iter().try_fold(inner, after)).is_some()
                }
                exact => exact == [text],
            },
        }
    }
}

fn number(text: &str) -> Option<f64> {
    text.parse().ok().filter(|number: &f64| number.is_finite())
}
