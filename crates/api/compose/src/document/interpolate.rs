//! Substitutes variables: `$NAME`, `${NAME}`, `${NAME:-default}`, `${NAME:?message}`, `${NAME:+replacement}`, the
//! same forms without the colon, and `$$`.

use super::{Node, Value, Variables};
use crate::diagnostic::{Location, Report, Severity};

/// Maximum nesting of defaults.
const DEPTH_MAX: usize = 32;
/// Maximum length of a result. Linux accepts no longer variable or argument.
const LENGTH_BYTES_MAX: usize = 128 << 10;

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("invalid variable reference; write $$ for a literal dollar sign")]
    Syntax,
    #[error("the required variable {0} has no value: {1}")]
    Required(String, String),
    #[error("the value is too long or nested too deeply")]
    TooLarge,
}

/// Returns the value of a variable.
pub(super) type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Substitutes the variables in all values below `node`. Keys are left as they are.
pub(super) fn document(node: &mut Node, variables: &Variables, report: &mut Report) {
    match &mut node.value {
        Value::Scalar(value) => {
            *value = text(value, &|name| variables.get(name).cloned(), (&node.location, &node.key), report);
        }
        Value::List(items) => items.iter_mut().for_each(|item| document(item, variables, report)),
        Value::Map(entries) => entries.iter_mut().for_each(|(_, child)| document(child, variables, report)),
        Value::Null => {}
    }
}

/// Substitutes the variables in one value, and reports problems at `location`.
pub(super) fn text(
    template: &str,
    lookup: Lookup<'_>,
    (location, key): (&Location, &str),
    report: &mut Report,
) -> String {
    let mut unset = Vec::new();
    let result = expand(template, lookup, &mut unset, 0);
    for name in unset {
        let message = format!("the variable {name} is not set, and is replaced by an empty string");
        report.add(Severity::Warning, location, key, message);
    }
    result.map_err(|error| report.add(Severity::Error, location, key, error.to_string())).unwrap_or_default()
}

fn expand(
    mut rest: &str,
    lookup: Lookup<'_>,
    unset: &mut Vec<String>,
    depth: usize,
) -> Result<String, Error> {
    let mut output = String::new();
    while let Some((before, after)) = rest.split_once('$') {
        output.push_str(before);
        let (name, after_name) = split_name(after);
        if let Some(braced) = after.strip_prefix('{') {
            let (expression, after_brace) = split_at_closing_brace(braced).ok_or(Error::Syntax)?;
            output.push_str(&evaluate(expression, lookup, unset, depth)?);
            rest = after_brace;
        } else if name.is_empty() {
            output.push('$');
            rest = after.strip_prefix('$').unwrap_or(after);
        } else {
            output.push_str(&evaluate(name, lookup, unset, depth)?);
            rest = after_name;
        }
        if output.len() > LENGTH_BYTES_MAX {
            return Err(Error::TooLarge);
        }
    }
    Ok(output + rest)
}

/// Evaluates the text between braces.
fn evaluate(
    expression: &str,
    lookup: Lookup<'_>,
    unset: &mut Vec<String>,
    depth: usize,
) -> Result<String, Error> {
    let (name, operation) = split_name(expression);
    if name.is_empty() || depth > DEPTH_MAX {
        return Err(if name.is_empty() { Error::Syntax } else { Error::TooLarge });
    }
    let value = lookup(name);
    if operation.is_empty() {
        unset.extend(value.is_none().then(|| name.to_owned()));
        return Ok(value.unwrap_or_default());
    }
    let (value, operation) = match operation.strip_prefix(':') {
        Some(operation) => (value.filter(|value| !value.is_empty()), operation),
        None => (value, operation),
    };
    let (operator, operand) = operation.split_at_checked(1).ok_or(Error::Syntax)?;
    match (operator, value) {
        ("-" | "?", Some(value)) => Ok(value),
        ("-", None) | ("+", Some(_)) => expand(operand, lookup, unset, depth + 1),
        ("+", None) => Ok(String::new()),
        ("?", None) => Err(Error::Required(name.to_owned(), expand(operand, lookup, unset, depth + 1)?)),
        _ => Err(Error::Syntax),
    }
}

fn split_name(text: &str) -> (&str, &str) {
    if text.starts_with(|first: char| first.is_ascii_digit()) {
        return ("", text);
    }
    text.split_at(text.find(|it: char| !it.is_ascii_alphanumeric() && it != '_').unwrap_or(text.len()))
}

fn split_at_closing_brace(text: &str) -> Option<(&str, &str)> {
    let mut open = 0_usize;
    for (index, character) in text.char_indices() {
        match character {
            '{' => open += 1,
            '}' if open == 0 => return Some((&text[..index], &text[index + 1..])),
            '}' => open -= 1,
            _ => {}
        }
    }
    text.rsplit_once('}')
}
