//! Paths of values in a document, in AWS's notation: `containerDefinitions.1.member.name`.

use std::fmt;

/// A path from the document's root, stored as a linked list on the call stack.
#[derive(Clone, Copy)]
pub struct Path<'a> {
    parent: Option<&'a Path<'a>>,
    step: Step<'a>,
}

#[derive(Clone, Copy)]
enum Step<'a> {
    Root,
    Name(&'a str),
    /// A list position, starting at 1.
    Element(usize),
}

/// Names are truncated to this size, because map keys come from the caller and may be long.
const NAME_BYTES_MAX: usize = 128;

impl<'a> Path<'a> {
    /// The document itself.
    pub const ROOT: Path<'static> = Path { parent: None, step: Step::Root };

    /// Returns the path of a structure member or map entry.
    pub fn name(&'a self, name: &'a str) -> Path<'a> {
        Path { parent: Some(self), step: Step::Name(name) }
    }

    /// Returns the path of the list element at the zero-based `index`.
    pub fn element(&'a self, index: usize) -> Path<'a> {
        Path { parent: Some(self), step: Step::Element(index + 1) }
    }
}

impl fmt::Display for Path<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let non_root_parent = self.parent.filter(|parent| !matches!(parent.step, Step::Root));
        if let Some(parent) = non_root_parent {
            write!(f, "{parent}.")?;
        }
        match self.step {
            Step::Root => f.write_str("the request"),
            Step::Name(name) => f.write_str(truncate(name, NAME_BYTES_MAX)),
            Step::Element(number) => write!(f, "{number}.member"),
        }
    }
}

/// Truncates `text` to at most `bytes_max` bytes, at a character boundary.
pub fn truncate(text: &str, bytes_max: usize) -> &str {
    if text.len() <= bytes_max {
        return text;
    }
    let end = (0..=bytes_max).rev().find(|&at| text.is_char_boundary(at)).unwrap_or(0);
    &text[..end]
}
