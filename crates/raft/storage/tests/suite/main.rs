//! Storage tests on real and failing disks.

mod disk;
mod failing_disk;
mod fixture;
mod sealed;
mod snapshots;
mod store;
