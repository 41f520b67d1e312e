//! Tests of the replica with real masters on loopback.

mod archive;
mod disk;
#[path = "../fixture/mod.rs"]
mod fixture;
mod recovery;
mod single_master;
mod three_masters;
