//! gRPC server reflection.

use tonic_reflection::server::v1::{ServerReflection, ServerReflectionServer};

/// The services advertised to callers. Internal master-to-master services are omitted.
const SERVICES: [&str; 23] = [
    "barque.control.v1.AccountSettings",
    "barque.control.v1.Alarms",
    "barque.control.v1.Audit",
    "barque.control.v1.Backups",
    "barque.control.v1.CapacityProviders",
    "barque.control.v1.Clusters",
    "barque.control.v1.Identities",
    "barque.control.v1.Instances",
    "barque.control.v1.Machines",
    "barque.control.v1.Masters",
    "barque.control.v1.Networks",
    "barque.control.v1.Placements",
    "barque.control.v1.SecurityGroups",
    "barque.control.v1.Policies",
    "barque.control.v1.Resources",
    "barque.control.v1.Services",
    "barque.control.v1.TaskDefinitions",
    "barque.control.v1.TaskSets",
    "barque.control.v1.Tags",
    "barque.control.v1.Tasks",
    "barque.control.v1.Users",
    "barque.control.v1.Watches",
    "grpc.health.v1.Health",
];

pub(crate) fn service() -> ServerReflectionServer<impl ServerReflection> {
    let builder = tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(barque_proto::DESCRIPTORS)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET);
    SERVICES
        .into_iter()
        .fold(builder, |builder, name| builder.with_service_name(name))
        .build_v1()
        .expect("descriptors are generated at build time and verified by a test")
}
