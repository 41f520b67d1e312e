//! The pattern that starts a multiline message (`awslogs-multiline-pattern` or `awslogs-datetime-format`).

use crate::error::LogDriverError;
use crate::options::{Options, invalid_value};
use regex::{Regex, RegexBuilder};

/// Size limit of a compiled pattern, which comes from a user's task definition.
const PROGRAM_BYTES_MAX: usize = 1 << 20;

/// Regular expressions for the `strftime` directives.
const DIRECTIVES: [(char, &str); 19] = [
    ('A', "(?:Mon|Tues|Wednes|Thurs|Fri|Satur|Sun)day"),
    ('a', "(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun)"),
    ('B', "(?:January|February|March|April|May|June|July|August|September|October|November|December)"),
    ('b', "(?:Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec)"),
    ('d', r"\d{2}"),
    ('f', r"\d{6}"),
    ('H', r"\d{2}"),
    ('I', r"\d{2}"),
    ('j', r"\d{3}"),
    ('L', r"\.\d{3}"),
    ('M', r"\d{2}"),
    ('m', r"\d{2}"),
    ('p', "[AP]M"),
    ('S', r"\d{2}"),
    ('w', r"\d"),
    ('Y', r"\d{4}"),
    ('y', r"\d{2}"),
    ('Z', "[A-Z]{1,4}T"),
    ('z', r"[+-]\d{4}"),
];

/// Takes and compiles the multiline start pattern, if one is configured.
pub(crate) fn take(options: &mut Options) -> Result<Option<Regex>, LogDriverError> {
    let format_name = "awslogs-datetime-format";
    let pattern_name = "awslogs-multiline-pattern";
    let (name, value, pattern) = match (options.take(format_name), options.take(pattern_name)) {
        (None, None) => return Ok(None),
        (Some(_), Some(_)) => {
            return Err(LogDriverError::Options(format!(
                "{format_name} and {pattern_name} cannot be combined"
            )));
        }
        (Some(format), None) => (format_name, format.clone(), from_strftime(&format)),
        (None, Some(pattern)) => (pattern_name, pattern.clone(), Some(pattern)),
    };
    let compiled =
        pattern.and_then(|pattern| RegexBuilder::new(&pattern).size_limit(PROGRAM_BYTES_MAX).build().ok());
    compiled.map(Some).ok_or_else(|| invalid_value(name, &value))
}

/// Converts a `strftime` format to a regular expression, passing other characters through unescaped. Returns
/// `None` for an unknown directive.
fn from_strftime(format: &str) -> Option<String> {
    let mut pattern = String::new();
    let mut letters = format.chars();
    while let Some(letter) = letters.next() {
        if letter != '%' {
            pattern.push(letter);
            continue;
        }
        match letters.next()? {
            '%' => pattern.push('%'),
            part => pattern.push_str(DIRECTIVES.iter().find(|(known, _)| *known == part)?.1),
        }
    }
    Some(pattern)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn datetime_format_matches_timestamps() {
        let finds =
            |format: &str, line: &str| Regex::new(&from_strftime(format).unwrap()).unwrap().is_match(line);
        assert!(finds("%Y-%m-%d %H:%M:%S%L", "at 2026-11-23 10:00:00.123 it began"));
        assert!(!finds("%Y-%m-%d", "at 26-11-23 it began"));
        assert!(finds(r"^\[%b %d, %Y %I:%M %p\]", "[Nov 23, 2026 10:00 AM] it began"));
        assert_eq!(from_strftime("%q"), None);
        assert_eq!(from_strftime("100%%").unwrap(), "100%");
    }
}
