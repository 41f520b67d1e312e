//! Where in a document a value is, written as AWS writes it: `containerDefinitions.1.member.name`.

use std::fmt;

/// A chain of steps from the document's root, kept on the stack of the walk.
#[derive(Clone, Copy)]
pub(crate) struct Path<'a> {
    parent: Option<&'a Path<'a>>,
    step: Step<'a>,
}

#[derive(Clone, Copy)]
enum Step<'a> {
    Root,
    Name(&'a str),
    /// Counted from 1.
    Element(usize),
}

/// Map keys are the caller's and may be long.
const NAME_BYTES_MAX: usize = 128;

impl<'a> Path<'a> {
    /// The document itself.
    pub(crate) const ROOT: Path<'static> = Path { parent: None, step: Step::Root };

    /// A member of a structure or an entry of a map.
    pub(crate) fn name(&'a self, name: &'a str) -> Path<'a> {
        Path { parent: Some(self), step: Step::Name(name) }
    }

    /// The element of a list at `index`, counted from 0.
    pub(crate) fn element(&'a self, index: usize) -> Path<'a> {
        Path { parent: Some(self), step: Step::Element(index + 1) }
    }
}

impl fmt::Display for Path<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let within = self.parent.filter(|parent| !matches!(parent.step, Step::Root));
        if let Some(parent) = within {
            write!(f, "{parent}.")?;
        }
        match self.step {
            Step::Root => f.write_str("the request"),
            Step::Name(name) => f.write_str(clip(name, NAME_BYTES_MAX)),
            Step::Element(number) => write!(f, "{number}.member"),
        }
    }
}

/// The start of `text`, at most `bytes_max` long, cut between characters.
pub(crate) fn clip(text: &str, bytes_max: usize) -> &str {
    if text.len() <= bytes_max {
        return text;
    }
    let end = (0..=bytes_max).rev().find(|&at| text.is_char_boundary(at)).unwrap_or(0);
    &text[..end]
}
