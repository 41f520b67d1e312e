//! The state's maps and their indexes. Only this module writes them, which keeps the two consistent.

mod instance;
mod request;
mod routing;
mod security_group;
mod service;
mod sharded_map;
mod summary;
mod task;
mod token;
mod usage;

pub use request::{REQUEST_RETENTION_MS, REQUESTS_MAX, REQUESTS_MIN};
pub use service::INACTIVE_SERVICE_RETENTION_MS;
pub use summary::{InstanceSummary, TaskSummary, zone_key};
pub use token::TOKENS_MAX;
pub use usage::{GroupUsage, Usage};

pub(crate) use instance::Instances;
pub(crate) use request::Requests;
pub(crate) use security_group::SecurityGroups;
pub(crate) use service::Services;
pub(crate) use sharded_map::ShardedMap;
pub(crate) use task::{Tasks, service_key};
pub(crate) use token::Tokens;
