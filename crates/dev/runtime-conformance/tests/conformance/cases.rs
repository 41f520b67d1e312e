//! The conformance cases, one table per subject.

mod access;
mod exec;
mod image;
mod image_differential;
mod lifecycle;
mod limits;
mod logs;
mod network;
pub(crate) mod observable;
mod process;
mod recovery;
mod registry;
mod root_features;

use crate::case::Case;

/// Returns the cases that depend on the cgroup version.
pub(crate) fn for_cgroups() -> Vec<&'static Case> {
    limits::CASES.iter().collect()
}

/// Returns all cases.
pub(crate) fn all() -> impl Iterator<Item = &'static Case> {
    let tables = [
        image::CASES,
        image_differential::CASES,
        lifecycle::CASES,
        process::CASES,
        logs::CASES,
        network::CASES,
        limits::CASES,
        exec::CASES,
        observable::CASES,
        root_features::CASES,
    ];
    tables.into_iter().chain([recovery::CASES, access::CASES, registry::CASES]).flatten()
}
