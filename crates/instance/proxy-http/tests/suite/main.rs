//! Tests of the data plane between real sockets on loopback.

#![expect(clippy::unwrap_used, reason = "a panic fails the test")]

mod abuse;
mod failures;
mod fixture;
mod groups;
mod protocols;
mod rules;
mod stickiness;
mod wire;
