//! Cloud Map namespaces, services, instances and operations.

mod members;
mod resources;
mod validate;

#[allow(missing_docs, clippy::all, clippy::pedantic, reason = "prost generates this module")]
mod stored {
    include!(concat!(env!("OUT_DIR"), "/barque.cloudmap.v1.rs"));
}

pub use members::{IPV4_ATTRIBUTE, Member, PORT_ATTRIBUTE, Registrations, drain_ms};
pub use resources::{BY_HTTP_NAME, BY_NAME};
pub use stored::*;
pub use validate::validate;

/// The encoded descriptors of the messages, for [`Kind::of`](barque_service_kit::Kind::of).
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/cloud_map.bin"));
