//! The native API as its clients see it: a real master of one on a temporary directory, served over a real socket.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod access;
mod agent;
mod agents;
mod calls;
mod machines;
mod matrix;
mod streams;
mod tools;
mod watch;
mod world;
