//! The promises, one table per subject.

mod exec;
mod image;
mod inside;
mod life;
mod limits;
mod logs;
mod network;
mod process;
mod recovery;
mod registry;

use crate::case::Case;

/// Every case.
pub(crate) fn all() -> impl Iterator<Item = &'static Case> {
    let tables =
        [image::CASES, life::CASES, process::CASES, logs::CASES, network::CASES, limits::CASES, exec::CASES];
    tables.into_iter().chain([recovery::CASES, inside::CASES, registry::CASES]).flatten()
}
