//! Tests of the agent against scripted masters, on a simulated host.

mod builtin_registry;
mod cleanup;
mod counting;
mod duplicates;
mod fixture;
mod identity;
mod images;
mod introspection;
mod invocations;
mod log_delivery;
mod machine;
mod managed;
mod master;
mod recovery;
mod restart;
mod secrets;
mod session;
mod streams;
mod tasks;
mod untrusted;
