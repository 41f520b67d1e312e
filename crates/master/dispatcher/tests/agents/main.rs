//! Tests of masters that serve scripted agents over loopback connections.

mod duplicates;
mod hello;
mod life;
mod multi_master;
mod session;
mod streams;
mod world;
