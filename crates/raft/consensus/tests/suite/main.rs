//! Consensus tests with real nodes and connections.

mod addresses;
mod directories;
mod fixture;
mod members;
mod three_nodes;
