//! Members over real connections.

mod addresses;
mod directories;
mod fixture;
mod members;
mod three_nodes;
