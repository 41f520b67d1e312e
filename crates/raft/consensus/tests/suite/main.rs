//! Consensus tests with real nodes and connections.

mod addresses;
mod compaction;
mod directories;
mod fixture;
mod lease;
mod members;
mod three_nodes;
