//! The marker type that satisfies the orphan rule for this crate's conversions.

/// Marks the conversions of commands and snapshot records. See [`barque_model_codec::convert::Model`].
#[derive(Debug)]
pub enum Replicated {}
