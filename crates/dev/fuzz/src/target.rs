//! The fuzz targets.

pub mod archive;
pub mod disk;
pub mod ecr;
pub mod endpoint;
pub mod engine;
pub mod form;
pub mod identity;
pub mod log;
pub mod master;
mod placeholder;
pub mod proxy;
pub mod registry;
mod request;
pub mod text;
pub mod web_identity;
