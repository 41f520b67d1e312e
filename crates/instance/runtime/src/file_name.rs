//! Validates names that runtimes use as path components.

/// Whether a name may be a directory of ours: not empty, not hidden, one component.
#[must_use]
pub fn is_plain_name(name: &str) -> bool {
    !name.is_empty() && name.len() <= 255 && !name.starts_with('.') && !name.contains(['/', '\0'])
}
