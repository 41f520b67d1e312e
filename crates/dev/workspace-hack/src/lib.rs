//! Unifies the features of dependencies, so that every development build shares them.
//!
//! Cargo compiles a dependency once per feature set, and derives that set from the packages selected on the
//! command line. Without this crate, `cargo run`, `cargo test --workspace` and each `cargo test -p NAME`
//! would compile their own copy of tokio and of everything above it. The manifest lists each affected
//! dependency with the features that the whole workspace enables. Other crates name this one as a
//! dev-dependency, and it is a default member for the sake of `cargo run`.
//!
//! # Invariants
//! - No production crate has a normal dependency on this one, so `cargo build --package barque` enables no
//!   test-only feature.
//! - A test in `xtask` fails when the builds diverge, and prints the features to add to the manifest.
//!
//! # Not here
//! Code. The crate is empty.
#![no_std]
