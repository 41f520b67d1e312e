//! Client-side tests of the native API against a real single master, served over a real socket.
#![expect(clippy::unwrap_used, reason = "a panic is the intended way for a test to fail")]

mod access;
mod agent;
mod agents;
mod backups;
mod calls;
mod client;
mod machines;
mod matrix;
mod read_masks;
mod resources;
mod safe_writes;
mod streams;
mod summaries;
mod tools;
mod watch;
mod world;
