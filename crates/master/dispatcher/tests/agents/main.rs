//! Masters that serve scripted agents, over real connections on loopback.

mod duplicates;
#[path = "../../../replica/tests/fixture/mod.rs"]
mod fixture;
mod hello;
mod life;
mod session;
mod several;
mod streams;
mod world;
