//! The operations of a node, one per file.

mod leader_message;
pub(crate) mod members;
mod propose;
mod read;
pub(crate) mod status;

pub use propose::Proposed;
