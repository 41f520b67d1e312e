//! The maps of the state and their indexes. Only this module writes them, so that both always agree.

mod brief;
mod instance;
mod piece_map;
mod request;
mod security_group;
mod service;
mod task;
mod token;
mod usage;
mod user;

pub use brief::{InstanceBrief, TaskBrief, zone_number};
pub use request::{REQUEST_KEPT_MS, REQUESTS_MAX, REQUESTS_MIN};
pub use service::INACTIVE_SERVICE_KEPT_MS;
pub use token::TOKENS_MAX;
pub use usage::{GroupUsage, Usage};

pub(crate) use instance::Instances;
pub(crate) use piece_map::PieceMap;
pub(crate) use request::Requests;
pub(crate) use security_group::SecurityGroups;
pub(crate) use service::Services;
pub(crate) use task::{Tasks, service_key};
pub(crate) use token::Tokens;
pub(crate) use user::Users;
