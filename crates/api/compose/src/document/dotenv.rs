//! Parses `.env` files and the files of `env_file`.

use super::{Variables, interpolate};
use crate::diagnostic::{Location, Report, Severity};

/// Adds the variables of a file to `output`. A value can refer to those of `outer`, and then to earlier ones.
pub(crate) fn parse(
    text: &str,
    file: &Location,
    outer: &Variables,
    output: &mut Variables,
    report: &mut Report,
) {
    let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n");
    let mut rest = text.as_str();
    let mut location = file.at_line(1);
    while !rest.is_empty() {
        let Some((entry, after)) = statement(rest) else {
            let message = "expected NAME=VALUE, with matching quotes".to_owned();
            return report.add(Severity::Error, &location, "", message);
        };
        let lookup = |name: &str| outer.get(name).or_else(|| output.get(name)).cloned();
        let variable = match entry {
            Entry::Blank => None,
            Entry::Inherited(name) => outer.get(name).map(|value| (name, value.clone())),
            Entry::Literal(name, value) => Some((name, value)),
            Entry::Template(name, value) => {
                Some((name, interpolate::text(&value, &lookup, (&location, name), report)))
            }
        };
        output.extend(variable.map(|(name, value)| (name.to_owned(), value)));
        location.line += rest[..rest.len() - after.len()].matches('\n').count();
        rest = after;
    }
}

/// Adds the variables of a file with `format: raw`, whose values are used as they are.
pub(crate) fn parse_raw(text: &str, output: &mut Variables) {
    let lines = text.lines().map(str::trim_start).filter(|line| !line.starts_with('#'));
    output.extend(lines.filter_map(|it| it.split_once('=')).map(|(name, it)| (name.into(), it.into())));
}

enum Entry<'a> {
    Blank,
    /// A name without a value.
    Inherited(&'a str),
    Literal(&'a str, String),
    Template(&'a str, String),
}

/// Returns the first entry and the text after it.
fn statement(text: &str) -> Option<(Entry<'_>, &str)> {
    let text = text.trim_start_matches([' ', '\t']);
    let text = text.strip_prefix("export ").unwrap_or(text);
    let (line, next_line) = text.split_once('\n').unwrap_or((text, ""));
    if line.trim().is_empty() || line.starts_with('#') {
        return Some((Entry::Blank, next_line));
    }
    let separator = line.find(['=', ':']);
    let name = line[..separator.unwrap_or(line.len())].trim();
    if name.is_empty() || !name.chars().all(|it| it.is_alphanumeric() || "_.-[]".contains(it)) {
        return None;
    }
    let Some(separator) = separator else { return Some((Entry::Inherited(name), next_line)) };
    let value = text[separator + 1..].trim_start_matches([' ', '\t']);
    if let Some(body) = value.strip_prefix('\'') {
        return quoted(body, '\'').map(|(value, rest)| (Entry::Literal(name, value), rest));
    }
    if let Some(body) = value.strip_prefix('"') {
        return quoted(body, '"').map(|(value, rest)| (Entry::Template(name, value), rest));
    }
    let value = line[separator + 1..].trim_start();
    let value = value.split_once(" #").map_or(value, |(value, _)| value);
    Some((Entry::Template(name, value.trim_end().to_owned()), next_line))
}

/// Returns the value up to the closing quote, which may be on a later line, and the text after it.
fn quoted(text: &str, quote: char) -> Option<(String, &str)> {
    let mut value = String::new();
    let mut characters = text.chars();
    loop {
        match characters.next()? {
            character if character == quote => return Some((value, characters.as_str())),
            '\\' => match (characters.next()?, quote) {
                (escaped, _) if escaped == quote => value.push(quote),
                ('n', '"') => value.push('\n'),
                ('r', '"') => value.push('\r'),
                ('t', '"') => value.push('\t'),
                ('\\', '"') => value.push('\\'),
                ('$', '"') => value.push_str("$$"),
                (other, _) => value.extend(['\\', other]),
            },
            character => value.push(character),
        }
    }
}
