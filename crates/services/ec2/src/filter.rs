//! The filters of all `Describe` operations.
//!
//! A filter is evaluated on the item as the response shows it, so the two cannot disagree. An item must match
//! every filter, and matches a filter if any of its values matches any of the filter's values.

use barque_aws_protocol::protocol::shorten;
use barque_service_kit::Error;
use regex_lite::Regex;
use serde::Serialize;
use serde_json::Value;

use crate::error::error;
use crate::shapes::Filter;

/// Maximum number of filters, and of values in all filters, of one request.
const VALUES_MAX: usize = 200;
const VALUE_LENGTH_MAX: usize = 255;

/// The filters of an operation: pairs of a name and the dotted path of a member, in which lists are transparent.
/// The name `tag` stands for `tag:KEY`, `tag-key` and `tag-value`, and its path leads to the list of tags.
pub(crate) type Table = &'static [(&'static str, &'static str)];

/// The parsed filters of a request.
pub(crate) struct Filters(Vec<Condition>);

struct Condition {
    path: &'static str,
    /// For a filter on tags, the key that a tag must have, and the member of the tag to compare.
    tag: Option<(Option<String>, &'static str)>,
    /// `None` if the filter has no values and therefore matches nothing.
    pattern: Option<Regex>,
}

impl Filters {
    pub(crate) fn parse(table: Table, filters: Option<&[Filter]>) -> Result<Self, Error> {
        let filters = filters.unwrap_or_default();
        let count: usize =
            filters.iter().map(|filter| filter.values.as_ref().map_or(0, Vec::len).max(1)).sum();
        if count > VALUES_MAX {
            let message =
                format!("The maximum number of filter values specified on a single call is {VALUES_MAX}");
            return Err(error("FilterLimitExceeded", message));
        }
        filters.iter().map(|filter| Condition::parse(table, filter)).collect::<Result<_, _>>().map(Self)
    }

    pub(crate) fn accept(&self, item: &impl Serialize) -> bool {
        self.0.is_empty()
            || serde_json::to_value(item).is_ok_and(|item| self.0.iter().all(|each| each.holds(&item)))
    }
}

impl Condition {
    fn parse(table: Table, filter: &Filter) -> Result<Self, Error> {
        let name = filter.name.as_deref().unwrap_or_default();
        let invalid = || Error::invalid(format!("The filter '{}' is invalid", shorten(name)));
        let tag = match name {
            "tag" => return Err(invalid()),
            "tag-key" => Some((None, "Key")),
            "tag-value" => Some((None, "Value")),
            _ => name.strip_prefix("tag:").map(|key| (Some(key.to_owned()), "Value")),
        };
        // EC2 also accepts names in camel case, and Terraform sends some of them.
        let letters = |name: &str| name.replace('-', "").to_ascii_lowercase();
        let wanted = letters(if tag.is_some() { "tag" } else { name });
        let (_, path) = table.iter().find(|(known, _)| letters(known) == wanted).ok_or_else(invalid)?;
        let values = filter.values.as_deref().unwrap_or_default();
        if values.iter().any(|value| value.chars().count() > VALUE_LENGTH_MAX) {
            let message = format!("The maximum length for a filter value is {VALUE_LENGTH_MAX} characters");
            return Err(error("FilterLimitExceeded", message));
        }
        let alternatives: Vec<String> = values.iter().map(|value| translate(value)).collect();
        let pattern =
            (!values.is_empty()).then(|| Regex::new(&format!("(?s)^(?:{})$", alternatives.join("|"))));
        Ok(Self { path, tag, pattern: pattern.transpose().map_err(|_| invalid())? })
    }

    fn holds(&self, item: &Value) -> bool {
        let Some(pattern) = &self.pattern else { return false };
        let matches = |value: &Value| match value {
            Value::String(text) => pattern.is_match(text),
            Value::Bool(_) | Value::Number(_) => pattern.is_match(&value.to_string()),
            Value::Null | Value::Array(_) | Value::Object(_) => false,
        };
        any_at(item, self.path, &|value| match &self.tag {
            Some((key, member)) => {
                key.as_ref().is_none_or(|key| value["Key"] == *key) && matches(&value[member])
            }
            None => matches(value),
        })
    }
}

/// Returns whether any value at `path` satisfies `predicate`.
fn any_at(value: &Value, path: &str, predicate: &dyn Fn(&Value) -> bool) -> bool {
    if let Value::Array(elements) = value {
        return elements.iter().any(|element| any_at(element, path, predicate));
    }
    if path.is_empty() {
        return predicate(value);
    }
    let (member, rest) = path.split_once('.').unwrap_or((path, ""));
    any_at(&value[member], rest, predicate)
}

/// Translates a filter value to a regular expression. As in EC2, `*` matches any text, `?` matches at most one
/// character, and a backslash escapes the next character.
fn translate(value: &str) -> String {
    let mut characters = value.chars();
    let mut expression = String::new();
    while let Some(character) = characters.next() {
        match character {
            '*' => expression.push_str(".*"),
            '?' => expression.push_str(".?"),
            _ => {
                let literal = if character == '\\' { characters.next().unwrap_or('\\') } else { character };
                expression.push_str(&regex_lite::escape(literal.encode_utf8(&mut [0; 4])));
            }
        }
    }
    expression
}
