//! The conformance cases, one table per subject.

mod access;
mod exec;
mod image;
mod lifecycle;
mod limits;
mod logs;
mod network;
mod process;
mod recovery;
mod registry;

use crate::case::Case;

/// Returns all cases.
pub(crate) fn all() -> impl Iterator<Item = &'static Case> {
    let tables = [
        image::CASES,
        lifecycle::CASES,
        process::CASES,
        logs::CASES,
        network::CASES,
        limits::CASES,
        exec::CASES,
    ];
    tables.into_iter().chain([recovery::CASES, access::CASES, registry::CASES]).flatten()
}
