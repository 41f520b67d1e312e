//! The checks of this repository, and that it keeps them.

mod features;
mod proto;
mod proto_rules;
mod rules;
mod scratch;
mod tidy;
