//! The fuzz targets.

pub mod archive;
pub mod cloudwatch;
pub mod compose;
pub mod disk;
pub mod dns;
pub mod ecr;
pub mod endpoint;
pub mod engine;
pub mod events;
pub mod form;
pub mod identity;
pub mod log;
pub mod logs;
pub mod master;
mod placeholder;
pub mod protocol;
pub mod proxy;
pub mod registry;
mod request;
pub mod text;
pub mod web_identity;
