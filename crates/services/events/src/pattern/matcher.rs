//! The comparison operators of patterns.

use std::net::IpAddr;
use std::ops::{Bound, RangeBounds};

use ipnet::IpNet;
use serde_json::Value;

use super::{PatternError, invalid};

/// One item of a pattern's list of values.
#[derive(Debug, Clone)]
pub(super) enum Matcher {
    Exists(bool),
    /// Some value passes the test.
    Is(Test),
    /// Some value passes none of the tests.
    AnythingBut(Vec<Test>),
}

#[derive(Debug, Clone)]
pub(super) enum Test {
    /// A string, a boolean or null.
    Equals(Value),
    Range(Bound<f64>, Bound<f64>),
    Network(IpNet),
    /// Literal parts with a wildcard between each two. They are in lower case if case is ignored.
    Text {
        parts: Vec<String>,
        ignores_case: bool,
    },
}

impl Matcher {
    pub(super) fn parse(item: &Value) -> Result<Self, PatternError> {
        if !item.is_object() {
            return Test::literal(item).map(Self::Is);
        }
        let (name, operand) = operator(item)?;
        Ok(match name {
            "exists" => Self::Exists(
                operand
                    .as_bool()
                    .ok_or_else(|| invalid("exists match pattern must be either true or false."))?,
            ),
            "anything-but" => Self::AnythingBut(excluded(operand)?),
            "numeric" => Self::Is(range(operand).ok_or_else(|| {
                invalid("numeric must be one comparison, or a lower bound followed by a greater upper bound")
            })?),
            "cidr" => {
                let network = operand.as_str().and_then(|text| text.parse().ok());
                Self::Is(Test::Network(network.ok_or_else(|| invalid("Malformed CIDR"))?))
            }
            _ => Self::Is(Test::text(name, operand)?),
        })
    }

    /// Returns the number of comparisons per value.
    pub(super) const fn cost(&self) -> usize {
        if let Self::AnythingBut(tests) = self { tests.len() } else { 1 }
    }

    pub(super) fn matches(&self, values: &[&Value]) -> bool {
        match self {
            Self::Exists(exists) => *exists != values.is_empty(),
            Self::Is(test) => values.iter().any(|value| test.accepts(value)),
            Self::AnythingBut(tests) => {
                values.iter().any(|value| !tests.iter().any(|test| test.accepts(value)))
            }
        }
    }
}

impl Test {
    fn literal(item: &Value) -> Result<Self, PatternError> {
        if item.is_array() || item.is_object() {
            return Err(invalid("Match value must be String, number, true, false, or null"));
        }
        let exactly = |number| Self::Range(Bound::Included(number), Bound::Included(number));
        Ok(item.as_f64().map_or_else(|| Self::Equals(item.clone()), exactly))
    }

    fn text(name: &str, operand: &Value) -> Result<Self, PatternError> {
        let nested = operator(operand).ok().filter(|_| matches!(name, "prefix" | "suffix"));
        let (operand, ignores_case) = match nested {
            Some(("equals-ignore-case", inner)) => (inner, true),
            _ => (operand, name == "equals-ignore-case"),
        };
        let text =
            operand.as_str().map(|text| if ignores_case { text.to_lowercase() } else { text.to_owned() });
        let text = || text.ok_or_else(|| invalid(format!("{name} match pattern must be a string")));
        let parts = match name {
            "prefix" => vec![text()?, String::new()],
            "suffix" => vec![String::new(), text()?],
            "equals-ignore-case" => vec![text()?],
            "wildcard" => wildcard_parts(&text()?)?,
            _ => return Err(invalid(format!("Unrecognized match type {name}"))),
        };
        Ok(Self::Text { parts, ignores_case })
    }

    fn accepts(&self, value: &Value) -> bool {
        match self {
            Self::Equals(expected) => expected == value,
            Self::Range(lower, upper) => {
                value.as_f64().is_some_and(|number| (*lower, *upper).contains(&number))
            }
            Self::Network(network) => value
                .as_str()
                .and_then(|text| text.parse::<IpAddr>().ok())
                .is_some_and(|address| network.contains(&address)),
            Self::Text { parts, ignores_case } => value.as_str().is_some_and(|text| {
                if *ignores_case { has_parts(&text.to_lowercase(), parts) } else { has_parts(text, parts) }
            }),
        }
    }
}

fn operator(item: &Value) -> Result<(&str, &Value), PatternError> {
    let only =
        item.as_object().filter(|members| members.len() == 1).and_then(|members| members.iter().next());
    let (name, operand) = only.ok_or_else(|| invalid("Only one key allowed in match expression"))?;
    Ok((name, operand))
}

fn excluded(operand: &Value) -> Result<Vec<Test>, PatternError> {
    let nested = operand.is_object().then(|| operator(operand)).transpose()?;
    let operand = nested.map_or(operand, |(_, inner)| inner);
    let items = operand.as_array().map_or(std::slice::from_ref(operand), Vec::as_slice);
    if items.is_empty() {
        return Err(invalid("Empty arrays are not allowed"));
    }
    if matches!(nested, Some(("prefix" | "suffix", _))) && items.iter().any(|item| item == "") {
        return Err(invalid("Null prefix/suffix not allowed"));
    }

    items
        .iter()
        .map(|item| nested.map_or_else(|| Test::literal(item), |(name, _)| Test::text(name, item)))
        .collect()
}

fn range(operand: &Value) -> Option<Test> {
    use Bound::{Excluded, Included, Unbounded};
    let comparison = |sign: &Value, number: &Value| {
        let number = number.as_f64()?;
        Some(match sign.as_str()? {
            "=" => (Included(number), Included(number)),
            ">" => (Excluded(number), Unbounded),
            ">=" => (Included(number), Unbounded),
            "<" => (Unbounded, Excluded(number)),
            "<=" => (Unbounded, Included(number)),
            _ => return None,
        })
    };
    match operand.as_array()?.as_slice() {
        [sign, number] => comparison(sign, number).map(|(lower, upper)| Test::Range(lower, upper)),
        [low_sign, low, high_sign, high] if low.as_f64() < high.as_f64() => {
            let ((lower, Unbounded), (Unbounded, upper)) =
                (comparison(low_sign, low)?, comparison(high_sign, high)?)
            else {
                return None;
            };
            Some(Test::Range(lower, upper))
        }
        _ => None,
    }
}

fn wildcard_parts(text: &str) -> Result<Vec<String>, PatternError> {
    let mut parts = Vec::new();
    let mut part = String::new();
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        match character {
            '*' if part.is_empty() && !parts.is_empty() => {
                return Err(invalid("Consecutive wildcard characters"));
            }
            '*' => parts.push(std::mem::take(&mut part)),
            '\\' => {
                let escaped = characters.next().filter(|escaped| matches!(escaped, '*' | '\\'));
                part.push(escaped.ok_or_else(|| invalid("Invalid escape character"))?);
            }
            _ => part.push(character),
        }
    }
    parts.push(part);
    Ok(parts)
}

fn has_parts(text: &str, parts: &[String]) -> bool {
    let [first, middle @ .., last] = parts else { return parts == [text] };
    let inner = text.strip_prefix(first.as_str()).and_then(|rest| rest.strip_suffix(last.as_str()));
    inner
        .and_then(|inner| middle.iter().try_fold(inner, |rest, part| Some(rest.split_once(part.as_str())?.1)))
        .is_some()
}
