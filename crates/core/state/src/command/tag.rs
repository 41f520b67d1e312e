//! Tag commands.

use alloc::string::String;
use alloc::vec::Vec;
use barque_model::{Tag, TaggedResource};

/// Changes the tags of a resource. A key that is both set and removed is set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeTags {
    /// The resource.
    pub resource: TaggedResource,
    /// Tags to add or overwrite.
    pub set: Vec<Tag>,
    /// Keys of tags to remove. Missing keys are ignored.
    pub removed: Vec<String>,
}
