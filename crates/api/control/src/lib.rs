//! The native gRPC API: typed calls for people's tools and programs, over `barque-operations`.
//!
//! ```text
//! request --(guard: may he?)--> decode, defaults --> Operations --(view)--> response, with `barque-index`
//!                                                        '--(OperationError)--> status, with `barque-error`
//! Logs, Exec, files, ports, LoadImage --> Operations::streams --> the agent, whichever master its session is on
//! ```
//!
//! **Invariants**
//! - Every call that is not a stream ends within [`CALL_TIME_MAX`]; every stream ends with its caller or its agent.
//!   How many of either are under way is bounded, in total and per principal; the next one is refused at once.
//! - A message from a caller has at most [`MESSAGE_BYTES_MAX`] bytes, and no answer has more: longer lists come in
//!   shorter pages than asked for.
//! - A response holds everything up to the log index in its metadata key `barque-index`: whoever watches from there
//!   misses nothing. A read waits for that index once, and then reads what is applied.
//! - A caller acts in his own name, and does only what his policies allow: a call without rules is for administrators.
//! - Nothing here spawns: a caller who goes takes his work with him.
//!
//! **Not here**: what is allowed and what it does (`barque-operations`), the agents' session (`barque-dispatcher`),
//! listening and shutting down (`barque`).
//!
//! Map: one file per service of `control.proto` (`clusters`, `instances`, `machines`, `capacity_providers`, `task_definitions`, `tasks`,
//! `services`, `task_sets`, `alarms`, `placements`, `networks`, `security_groups`, `masters`, `tags`, `account_settings`, `watches`
//! with `past_events`) and `access.proto` (`users`, `policies`, `identities`, `audit`), `backups`, `guard` who may call with the rules in `access`,
//! `stream/` logs, exec, files, ports, images and machines, `view` answers, `input` requests,
//! `call` what all calls share, `error` statuses, `health` and
//! `reflection` the services that every gRPC server has.

mod access;
mod account_settings;
mod agents;
mod alarms;
mod audit;
mod backups;
mod call;
mod capacity_providers;
mod clusters;
mod error;
mod guard;
mod health;
mod identities;
mod input;
mod instances;
mod machines;
mod masters;
mod networks;
mod past_events;
mod placements;
mod policies;
mod quota;
mod reflection;
mod security_groups;
mod service_deployments;
mod services;
mod stream;
mod tags;
mod task_definitions;
mod task_sets;
mod tasks;
mod users;
mod view;
mod watches;

pub use access::change_by;
pub use call::{CALL_TIME_MAX, CALLS_MAX, MESSAGE_BYTES_MAX, STREAMS_MAX};
pub use error::{ERROR_KEY, INDEX_KEY};

use barque_operations::Operations;
use barque_proto::agent::v1::task_service_server::TaskServiceServer;
use barque_proto::control::v1::account_settings_server::AccountSettingsServer;
use barque_proto::control::v1::alarms_server::AlarmsServer;
use barque_proto::control::v1::audit_server::AuditServer;
use barque_proto::control::v1::backups_server::BackupsServer;
use barque_proto::control::v1::capacity_providers_server::CapacityProvidersServer;
use barque_proto::control::v1::clusters_server::ClustersServer;
use barque_proto::control::v1::identities_server::IdentitiesServer;
use barque_proto::control::v1::instances_server::InstancesServer;
use barque_proto::control::v1::machines_server::MachinesServer;
use barque_proto::control::v1::masters_server::MastersServer;
use barque_proto::control::v1::networks_server::NetworksServer;
use barque_proto::control::v1::placements_server::PlacementsServer;
use barque_proto::control::v1::policies_server::PoliciesServer;
use barque_proto::control::v1::security_groups_server::SecurityGroupsServer;
use barque_proto::control::v1::services_server::ServicesServer;
use barque_proto::control::v1::tags_server::TagsServer;
use barque_proto::control::v1::task_definitions_server::TaskDefinitionsServer;
use barque_proto::control::v1::task_sets_server::TaskSetsServer;
use barque_proto::control::v1::tasks_server::TasksServer;
use barque_proto::control::v1::users_server::UsersServer;
use barque_proto::control::v1::watches_server::WatchesServer;
use tonic::service::Routes;

use crate::call::Api;
use crate::guard::Guard;

/// The master that answers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeIdentity {
    /// Id of its Raft cluster.
    pub cluster_id: String,
    /// Version of its binary.
    pub version: String,
}

/// All services of the native API, with server reflection and health, to be served over HTTP/2.
#[must_use]
pub fn routes(operations: Operations, node: NodeIdentity) -> Routes {
    let health = health::service(operations.replica().clone());
    let api = Api::new(operations, node);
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
        .add_service(guarded!(CapacityProvidersServer))
        .add_service(guarded!(TaskDefinitionsServer))
        .add_service(guarded!(TasksServer))
        .add_service(guarded!(ServicesServer))
        .add_service(guarded!(TaskSetsServer))
        .add_service(guarded!(AlarmsServer))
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
        .add_service(TaskServiceServer::new(api))
        .add_service(health)
        .add_service(reflection::service())
}
