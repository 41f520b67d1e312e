//! Validates names that runtimes use as path components.

/// Returns whether a name is safe as a directory name: a single, non-empty, non-hidden path component.
#[must_use]
pub fn is_plain_name(name: &str) -> bool {
    !name.is_empty() && name.len() <= 255 && !name.starts_with('.') && !name.contains(['/', '\0'])
}
