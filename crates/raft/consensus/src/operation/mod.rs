//! What a node is asked to do: one file per kind.

pub(crate) mod members;
mod propose;
mod read;
pub(crate) mod status;
mod tell;

pub use propose::Proposed;
