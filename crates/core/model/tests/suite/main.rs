//! What the model accepts, refuses and derives.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod definition;
mod names;
mod network;
mod security_group;
mod validation;
