//! The native gRPC API for the CLI and other clients, implemented on top of `barque-operations`.
//!
//! ```text
//! request --(authorization)--> decode, defaults --> Operations --(view)--> response, with `barque-index`
//!                                                        '--(OperationError)--> status, with `barque-error`
//! Logs, Exec, files, ports, LoadImage --> Operations::streams --> the agent, via the master that holds its session
//! ```
//!
//! **Invariants**
//! - Every unary call completes within [`CALL_TIMEOUT`], and every stream ends when its caller or agent
//!   disconnects. Concurrent calls and streams are limited, in total and per principal; excess ones are
//!   rejected immediately.
//! - Requests and responses are at most [`MESSAGE_BYTES_MAX`] bytes. A list that would be larger is returned
//!   in shorter pages than requested.
//! - A response reflects everything up to the log index in its `barque-index` metadata, so a watch from that
//!   index misses nothing. A read waits for that index once and then reads the applied state.
//! - A caller acts as its own principal and is limited by its policies. The result of a call that no operation has
//!   authorized is withheld.
//! - A list or a watch reveals only the name of an object that the caller may not describe.
//! - This crate spawns no tasks, so a call's work is cancelled when its caller disconnects.
//!
//! **Not here**: authorization decisions and the operations themselves (`barque-operations`), agent sessions
//! (`barque-dispatcher`), listeners and shutdown (`barque`).
//!
//! **Modules**
//! - One per service of `control.proto`: `clusters`, `instances`, `machines`, `capacity_providers`,
//!   `task_definitions`, `tasks`, `services`, `task_sets`, `alarms`, `placements`, `networks`,
//!   `security_groups`, `masters`, `tags`, `account_settings`, `watches` with `past_events`.
//! - One per service of `access.proto` (`users`, `policies`, `identities`, `audit`), `backups`, `drills`
//!   and `resources`.
//! - `console` issues and verifies the sessions of the web console, and `summaries` has its compact lists.
//! - `agents` serves agents on behalf of their tasks: credentials, secrets, registry logins and protection.
//! - `guard` begins calls under the action names in `access`, and applies the `read_mask` of lists. `method`
//!   describes each RPC to it.
//! - `stream/` implements logs, exec, files, ports, images and host commands.
//! - `input` parses requests, `view` and `listed` build responses, `error` builds statuses, and `call` holds the shared
//!   call handling.
//! - `telemetry` assigns request IDs and records metrics and spans.
//! - `health` and `reflection` are the standard gRPC services.

pub mod console;

mod access;
mod account_settings;
mod agents;
mod alarms;
mod audit;
mod backups;
mod call;
mod capacity_providers;
mod clusters;
mod drills;
mod error;
mod guard;
mod health;
mod identities;
mod input;
mod instances;
mod intake;
mod listed;
mod machines;
mod masters;
mod method;
mod networks;
mod past_events;
mod placements;
mod policies;
mod quota;
mod read_mask;
mod reflection;
mod resources;
mod security_groups;
mod service_deployments;
mod services;
mod stream;
mod summaries;
mod tags;
mod task_definitions;
mod task_sets;
mod tasks;
mod telemetry;
mod users;
mod view;
mod volume_backups;
mod volumes;
mod watches;

pub use access::{actions, mutating_action};
pub use agents::SecretReference;
pub use call::{CALL_TIMEOUT, CALLS_MAX, MESSAGE_BYTES_MAX, STREAMS_MAX};
pub use error::{ERROR_KEY, INDEX_KEY};
pub use guard::InProcess;
pub use intake::{Intake, IntakeLayer};
pub use telemetry::{REQUEST_ID_KEY, Telemetry, TelemetryLayer};

use barque_operations::Operations;
use barque_proto::agent::v1::task_service_server::TaskServiceServer;
use barque_proto::control::v1::account_settings_server::AccountSettingsServer;
use barque_proto::control::v1::alarms_server::AlarmsServer;
use barque_proto::control::v1::audit_server::AuditServer;
use barque_proto::control::v1::backups_server::BackupsServer;
use barque_proto::control::v1::capacity_providers_server::CapacityProvidersServer;
use barque_proto::control::v1::clusters_server::ClustersServer;
use barque_proto::control::v1::console_server::ConsoleServer;
use barque_proto::control::v1::drills_server::DrillsServer;
use barque_proto::control::v1::identities_server::IdentitiesServer;
use barque_proto::control::v1::instances_server::InstancesServer;
use barque_proto::control::v1::machines_server::MachinesServer;
use barque_proto::control::v1::masters_server::MastersServer;
use barque_proto::control::v1::networks_server::NetworksServer;
use barque_proto::control::v1::placements_server::PlacementsServer;
use barque_proto::control::v1::policies_server::PoliciesServer;
use barque_proto::control::v1::resources_server::ResourcesServer;
use barque_proto::control::v1::security_groups_server::SecurityGroupsServer;
use barque_proto::control::v1::services_server::ServicesServer;
use barque_proto::control::v1::summaries_server::SummariesServer;
use barque_proto::control::v1::tags_server::TagsServer;
use barque_proto::control::v1::task_definitions_server::TaskDefinitionsServer;
use barque_proto::control::v1::task_sets_server::TaskSetsServer;
use barque_proto::control::v1::tasks_server::TasksServer;
use barque_proto::control::v1::users_server::UsersServer;
use barque_proto::control::v1::volume_backups_server::VolumeBackupsServer;
use barque_proto::control::v1::volumes_server::VolumesServer;
use barque_proto::control::v1::watches_server::WatchesServer;
use barque_service_kit::{Catalog, Services};
use tonic::service::Routes;

use crate::call::Api;
use crate::guard::Guard;

/// The identity of the serving master.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeIdentity {
    /// The ID of its Raft cluster.
    pub cluster_id: String,
    /// Version of its binary.
    pub version: String,
}

/// Returns all services of the native API, including server reflection and health checking, to be served over
/// HTTP/2. `catalog` has the kinds that the `Resources` service shows, and `services` run its `Invoke` calls.
#[must_use]
pub fn routes(operations: Operations, node: NodeIdentity, catalog: Catalog, services: Services) -> Routes {
    let health = health::service(operations.replica().clone());
    let api = Api::new(operations, node, catalog, services);
    macro_rules! guarded {
        ($server:ident) => {
            Guard::new(api.clone(), |api| {
                $server::new(api)
                    .max_decoding_message_size(MESSAGE_BYTES_MAX)
                    .max_encoding_message_size(MESSAGE_BYTES_MAX)
            })
        };
    }
    Routes::new(guarded!(ClustersServer))
        .add_service(guarded!(InstancesServer))
        .add_service(guarded!(MachinesServer))
        .add_service(guarded!(VolumesServer))
        .add_service(guarded!(CapacityProvidersServer))
        .add_service(guarded!(TaskDefinitionsServer))
        .add_service(guarded!(TasksServer))
        .add_service(guarded!(ServicesServer))
        .add_service(guarded!(TaskSetsServer))
        .add_service(guarded!(AlarmsServer))
        .add_service(guarded!(ResourcesServer))
        .add_service(guarded!(PlacementsServer))
        .add_service(guarded!(MastersServer))
        .add_service(guarded!(WatchesServer))
        .add_service(guarded!(TagsServer))
        .add_service(guarded!(AccountSettingsServer))
        .add_service(guarded!(NetworksServer))
        .add_service(guarded!(SecurityGroupsServer))
        .add_service(guarded!(UsersServer))
        .add_service(guarded!(PoliciesServer))
        .add_service(guarded!(IdentitiesServer))
        .add_service(guarded!(AuditServer))
        .add_service(guarded!(BackupsServer))
        .add_service(guarded!(VolumeBackupsServer))
        .add_service(guarded!(DrillsServer))
        .add_service(guarded!(ConsoleServer))
        .add_service(guarded!(SummariesServer))
        .add_service(TaskServiceServer::new(api))
        .add_service(health)
        .add_service(reflection::service())
        .add_service(reflection::service_v1alpha())
}
