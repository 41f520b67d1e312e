//! The paths of a mask as a tree, validated against a message's descriptor.

use prost_reflect::{FieldDescriptor, MessageDescriptor};

/// Maximum length of a path, which also bounds the depth of the tree.
const PATH_BYTES_MAX: usize = 256;
/// Stands for all fields of an item, or for all elements of a repeated field.
const WILDCARD: &str = "*";

/// The reason a path is rejected.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PathError {
    #[error("a path is longer than {PATH_BYTES_MAX} bytes")]
    TooLong,
    #[error("invalid path '{path}': {message} has no field '{field}'")]
    UnknownField { path: String, message: String, field: String },
    #[error("invalid path '{path}': '{field}' is not a message, so it can only be selected as a whole")]
    NotMessage { path: String, field: String },
}

/// The selected part of a message or field.
pub(crate) enum Selection {
    All,
    Fields(Vec<Selected>),
}

/// A selected field.
pub(crate) struct Selected {
    number: u32,
    name: String,
    selection: Selection,
}

impl Selection {
    pub(super) const fn none() -> Self {
        Self::Fields(Vec::new())
    }

    pub(super) const fn is_all(&self) -> bool {
        matches!(self, Self::All)
    }

    /// Returns the selected part of the field with this name, if any.
    pub(crate) fn field(&self, name: &str) -> Option<&Self> {
        self.find(|field| field.name == name)
    }

    /// Returns the selected part of the field with this number, if any.
    pub(super) fn numbered(&self, number: u32) -> Option<&Self> {
        self.find(|field| field.number == number)
    }

    fn find(&self, is_wanted: impl Fn(&Selected) -> bool) -> Option<&Self> {
        match self {
            Self::All => Some(self),
            Self::Fields(fields) => {
                fields.iter().find(|field| is_wanted(field)).map(|field| &field.selection)
            }
        }
    }

    /// Adds a path that is relative to `message`.
    pub(super) fn add(&mut self, message: &MessageDescriptor, path: &str) -> Result<(), PathError> {
        self.insert(&resolve(message, path)?);
        Ok(())
    }

    fn insert(&mut self, path: &[FieldDescriptor]) {
        let Some((first, rest)) = path.split_first() else {
            *self = Self::All;
            return;
        };
        let Self::Fields(fields) = self else { return };
        let number = first.number();
        let index = fields.iter().position(|field| field.number == number).unwrap_or_else(|| {
            fields.push(Selected { number, name: first.name().to_owned(), selection: Self::none() });
            fields.len() - 1
        });
        fields[index].selection.insert(rest);
    }
}

/// Returns the fields along a path.
fn resolve(root: &MessageDescriptor, path: &str) -> Result<Vec<FieldDescriptor>, PathError> {
    if path.len() > PATH_BYTES_MAX {
        return Err(PathError::TooLong);
    }
    let mut fields: Vec<FieldDescriptor> = Vec::new();
    let mut names = path.split('.').filter(|_| path != WILDCARD).peekable();
    while let Some(name) = names.next() {
        let message = match fields.last() {
            None => root.clone(),
            Some(parent) => {
                parent.kind().as_message().filter(|_| !parent.is_map()).cloned().ok_or_else(|| {
                    PathError::NotMessage { path: path.to_owned(), field: parent.name().to_owned() }
                })?
            }
        };
        let field = message.get_field_by_name(name).ok_or_else(|| PathError::UnknownField {
            path: path.to_owned(),
            message: message.full_name().to_owned(),
            field: name.to_owned(),
        })?;
        names.next_if(|name| *name == WILDCARD && field.is_list());
        fields.push(field);
    }
    Ok(fields)
}
