//! Translates the models' patterns, which are Java's, for the `regex` crate.
//!
//! Lookaround has no translation. `Schema::invalid_patterns` reports such a pattern, and a test then fails.

/// Java's way to write the characters outside the Basic Multilingual Plane.
const SURROGATE_RANGE: &str = r"\uD800\uDC00-\uDBFF\uDFFF";

/// Returns an expression that matches the same strings in the `regex` crate as `java` does in Java, where
/// `\w`, `\d`, `\s` and `\p{Print}` are ASCII classes.
pub fn translate(java: &str) -> String {
    let java = java.replace(SURROGATE_RANGE, r"\x{10000}-\x{10FFFF}").replace(r"\p{Print}", "[ -~]");
    let mut chars = java.chars();
    let mut rust = String::new();
    while let Some(c) = chars.next() {
        let escaped = if c == '\\' { chars.next() } else { None };
        let class = match escaped.map(|escaped| escaped.to_ascii_lowercase()) {
            Some('w') => "0-9A-Za-z_",
            Some('d') => "0-9",
            Some('s') => r" \t-\r",
            Some(_) | None => {
                rust.push(c);
                rust.extend(escaped);
                continue;
            }
        };
        // Classes can be nested, so the same text works inside and outside of a class.
        let negation = if escaped.is_some_and(|escaped| escaped.is_ascii_uppercase()) { "^" } else { "" };
        rust.push_str(&format!("[{negation}{class}]"));
    }
    rust
}
