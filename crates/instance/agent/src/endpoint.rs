//! The task metadata endpoint, compatible with Amazon's agent. It serves metadata, resource usage and task
//! role credentials.
//!
//! Each container has its own listener, so the listener identifies the caller and no
//! container can impersonate another. The path names the container only because Amazon's clients expect it
//! to. In network mode `awsvpc` the containers of a task share a network namespace and therefore a listener,
//! and in mode `host` all containers share the host's listener. In those modes the caller is identified by
//! the ID in the path, which only that container knows.
//!
//! | path | response |
//! |---|---|
//! | `/v4/ID`, `/v3/ID` | container metadata |
//! | `/v4/ID/task`, `/v3/ID/task`, `/v2/metadata` | task metadata; `/v4/ID/taskWithTags`, `/v3/ID/taskWithTags` add tags |
//! | `/v4/ID/stats`, `/v3/ID/stats` | container stats in Docker's format |
//! | `/v4/ID/task/stats`, `/v3/ID/task/stats`, `/v2/stats` | stats of all containers in the task |
//! | `/v2/metadata/RUNTIME-ID`, `/v2/stats/RUNTIME-ID` | a container of the same task, selected by runtime ID |
//! | `/v2/credentials/ID` | task role credentials |
//! | `/api/ID/task-protection/v1/state` | the task's scale-in protection; PUT updates it |
//! | any other path with an AWS signature | the response of a master |
//!
//! Modules: `locator` provides the environment variables that point a container at the endpoint, `listeners`
//! opens and closes listeners, `caller` identifies the calling container, `path_id` derives the IDs used in
//! paths, `offline` serves requests without a network, and `metadata_file` optionally writes the metadata to
//! a file. The remaining modules handle requests.

mod caller;
mod credentials;
mod document;
mod listeners;
mod locator;
mod metadata_file;
mod offline;
mod path_id;
mod protection;
mod relay;
mod routes;
mod state;
mod stats;

pub(crate) use listeners::serve;
pub(crate) use locator::EndpointLocator;
pub(crate) use metadata_file::MetadataFiles;
pub use offline::OfflineRouters;
pub(crate) use relay::connect_for_calls;
pub(crate) use state::{ActiveListeners, CredentialCache, Endpoint};

pub(crate) use document::{Network, Volume, volumes};
