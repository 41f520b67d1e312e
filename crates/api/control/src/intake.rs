//! Limits of incoming gRPC messages.

pub(crate) mod elements;
