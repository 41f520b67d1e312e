//! Tests of the agent against scripted masters, on a simulated host.

mod cleanup;
mod counting;
mod duplicates;
mod fixture;
mod identity;
mod images;
mod introspection;
mod log_delivery;
mod machine;
mod master;
mod recovery;
mod restart;
mod session;
mod streams;
mod tasks;
