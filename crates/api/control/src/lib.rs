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
//! - A caller is the signer of its token or, without one, the owner of its certificate.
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
pub use error::{ERROR_KEY, INDEX_KEY, VERSION_KEY};
pub use guard::InProcess;
pub use intake::{Intake, IntakeLayer};
pub use telemetry::{REQUEST_ID_KEY, Telemetry, TelemetryLayer};

use barque_operations::Operations;
use barque_proto::agent::v1::task_service_server::TaskServiceServer as AgentTaskServiceServer;
use barque_proto::control::v1::account_setting_service_server::AccountSettingServiceServer;
use barque_proto::control::v1::alarm_service_server::AlarmServiceServer;
use barque_proto::control::v1::audit_service_server::AuditServiceServer;
use barque_proto::control::v1::backup_service_server::BackupServiceServer;
use barque_proto::control::v1::capacity_provider_service_server::CapacityProviderServiceServer;
use barque_proto::control::v1::cluster_service_server::ClusterServiceServer;
use barque_proto::control::v1::console_service_server::ConsoleServiceServer;
use barque_proto::control::v1::drill_service_server::DrillServiceServer;
use barque_proto::control::v1::identity_service_server::IdentityServiceServer;
use barque_proto::control::v1::instance_service_server::InstanceServiceServer;
use barque_proto::control::v1::machine_service_server::MachineServiceServer;
use barque_proto::control::v1::master_service_server::MasterServiceServer;
use barque_proto::control::v1::network_service_server::NetworkServiceServer;
use barque_proto::control::v1::placement_service_server::PlacementServiceServer;
use barque_proto::control::v1::policy_service_server::PolicyServiceServer;
use barque_proto::control::v1::resource_service_server::ResourceServiceServer;
use barque_proto::control::v1::security_group_service_server::SecurityGroupServiceServer;
use barque_proto::control::v1::service_service_server::ServiceServiceServer;
use barque_proto::control::v1::summary_service_server::SummaryServiceServer;
use barque_proto::control::v1::tag_service_server::TagServiceServer;
use barque_proto::control::v1::task_definition_service_server::TaskDefinitionServiceServer;
use barque_proto::control::v1::task_service_server::TaskServiceServer;
use barque_proto::control::v1::task_set_service_server::TaskSetServiceServer;
use barque_proto::control::v1::user_service_server::UserServiceServer;
use barque_proto::control::v1::volume_backup_service_server::VolumeBackupServiceServer;
use barque_proto::control::v1::volume_service_server::VolumeServiceServer;
use barque_proto::control::v1::watch_service_server::WatchServiceServer;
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
/// HTTP/2. `catalog` has the kinds that `ResourceService` shows, and `services` run its `Invoke` calls.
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
    Routes::new(guarded!(ClusterServiceServer))
        .add_service(guarded!(InstanceServiceServer))
        .add_service(guarded!(MachineServiceServer))
        .add_service(guarded!(VolumeServiceServer))
        .add_service(guarded!(CapacityProviderServiceServer))
        .add_service(guarded!(TaskDefinitionServiceServer))
        .add_service(guarded!(TaskServiceServer))
        .add_service(guarded!(ServiceServiceServer))
        .add_service(guarded!(TaskSetServiceServer))
        .add_service(guarded!(AlarmServiceServer))
        .add_service(guarded!(ResourceServiceServer))
        .add_service(guarded!(PlacementServiceServer))
        .add_service(guarded!(MasterServiceServer))
        .add_service(guarded!(WatchServiceServer))
        .add_service(guarded!(TagServiceServer))
        .add_service(guarded!(AccountSettingServiceServer))
        .add_service(guarded!(NetworkServiceServer))
        .add_service(guarded!(SecurityGroupServiceServer))
        .add_service(guarded!(UserServiceServer))
        .add_service(guarded!(PolicyServiceServer))
        .add_service(guarded!(IdentityServiceServer))
        .add_service(guarded!(AuditServiceServer))
        .add_service(guarded!(BackupServiceServer))
        .add_service(guarded!(VolumeBackupServiceServer))
        .add_service(guarded!(DrillServiceServer))
        .add_service(guarded!(ConsoleServiceServer))
        .add_service(guarded!(SummaryServiceServer))
        .add_service(AgentTaskServiceServer::new(api))
        .add_service(health)
        .add_service(reflection::service())
        .add_service(reflection::service_v1alpha())
}
