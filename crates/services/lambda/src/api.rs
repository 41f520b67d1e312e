//! The operations of the API.

mod invoke;
mod permission;
mod read;
mod settings;
mod tags;
mod write;

/// Implements the operations that perform I/O.
pub(crate) struct Api;
