//! Scenario and property tests of the task engine.

mod adopt;
mod failure;
mod fixture;
mod lifecycle;
mod properties;
mod restart;
mod stop;
