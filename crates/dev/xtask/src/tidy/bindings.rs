//! Forbids a `let` that builds a tuple only to take it apart, because the reader must then pair names with values.

use super::source_file::SourceFile;
use crate::Finding;

/// Reports each statement that has a tuple pattern on the left and a tuple expression on the right.
#[must_use]
pub fn check(file: &SourceFile) -> Vec<Finding> {
    if !file.is_rust() || file.is_generated() {
        return Vec::new();
    }

    let mut findings = Vec::new();
    let mut rest = file.text.as_str();
    for (line, number) in file.text.split_inclusive('\n').zip(1..) {
        if pairs_tuples(rest.trim_start_matches(' ')) == Some(true) {
            findings.push(Finding::new(
                &file.path,
                number,
                "`let` binds several values: give each its own line",
            ));
        }
        rest = &rest[line.len()..];
    }
    findings
}

fn pairs_tuples(statement: &str) -> Option<bool> {
    let rest = after_parentheses(statement.strip_prefix("let ")?)?;
    let rest = rest.strip_prefix(": ").and_then(after_parentheses).unwrap_or(rest);
    let value = rest.strip_prefix(" =")?.trim_start();

    // With an `else`, the statement tests the values together.
    Some(after_parentheses(value)?.starts_with(';'))
}

/// Returns what follows the parenthesized group with which `text` starts.
fn after_parentheses(text: &str) -> Option<&str> {
    let mut depth = 1;
    let (_, rest) = text.strip_prefix('(')?.split_once(|letter| {
        depth += i32::from(letter == '(') - i32::from(letter == ')');
        depth == 0
    })?;
    Some(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_tuple_expression_is_reported() {
        for (statement, count) in [
            ("    let (a, b) = (f(1), 2);", 1),
            ("let (a, b): (u8, _) =\n    (1, 2);", 1),
            ("let (a, b) = channel();", 0),
            ("let (a, b) = (0..9).partition(is_odd);", 0),
            ("let (Some(a), None) = (x, y) else { return };", 0),
        ] {
            assert_eq!(check(&SourceFile::new("a.rs", statement)).len(), count, "{statement}");
        }
    }
}
