//! The handle against real masters on loopback.

mod archive;
mod disk;
#[path = "../fixture/mod.rs"]
mod fixture;
mod one;
mod succession;
mod three;
