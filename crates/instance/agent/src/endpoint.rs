//! The task metadata endpoint, compatible with Amazon's agent. It serves metadata, resource usage and task
//! role credentials.
//!
//! Each container has its own listener, so the listener identifies the caller and no
//! container can impersonate another. The path names the container only because Amazon's clients expect it
//! to. In network mode `awsvpc` the containers of a task share a network namespace and therefore a listener,
//! and in mode `host` all containers share the host's listener. In those modes the caller is identified by
//! the ID in the path, which only that container knows.
//!
//! `deploy/docs/reference/task-metadata.md` lists the routes and the differences from Amazon's agent. A request
//! with any other path and an AWS signature, or a gRPC call with a token, is forwarded to a master.
//!
//! Modules: `locator` provides the environment variables that point a container at the endpoint, `listeners`
//! opens and closes listeners, `caller` identifies the calling container, `path_id` derives the IDs used in
//! paths, `offline` serves requests without a network, and `metadata_file` optionally writes the metadata to
//! a file. The remaining modules handle requests.

mod caller;
mod container;
mod credentials;
mod document;
mod fault;
mod listeners;
mod locator;
mod metadata_file;
mod node_registry;
mod offline;
mod path_id;
mod pods;
mod protection;
mod relay;
mod routes;
mod runtime_api;
mod state;
mod stats;
mod tags;
mod webhook;

pub(crate) use listeners::serve;
pub(crate) use locator::{EndpointLocator, Issuer};
pub(crate) use metadata_file::MetadataFiles;
pub use offline::OfflineRouters;
pub(crate) use relay::connect_for_calls;
pub(crate) use state::{CredentialCache, Endpoint};

pub(crate) use container::{Network, Port, Volume, ports, volumes};
pub(crate) use routes::{query_value, redirect_to_clean_path};
