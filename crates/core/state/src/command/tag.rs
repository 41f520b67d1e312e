//! Commands about tags.

use alloc::string::String;
use alloc::vec::Vec;
use barque_model::{Tag, Tagged};

/// Changes the tags of something. A key that is both set and removed is set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeTags {
    /// What carries them.
    pub resource: Tagged,
    /// Tags to add, or to give another value.
    pub set: Vec<Tag>,
    /// Keys of tags to take away. Those that are not there are passed over.
    pub removed: Vec<String>,
}
