//! Tests of the replica with real masters on loopback.

mod archive;
mod disk;
mod recovery;
mod single_master;
mod three_masters;
