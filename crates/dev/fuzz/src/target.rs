//! The fuzz targets.

pub mod archive;
pub mod disk;
pub mod endpoint;
pub mod engine;
pub mod form;
pub mod identity;
pub mod log;
pub mod master;
mod request;
pub mod text;
