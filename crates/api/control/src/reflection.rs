//! gRPC server reflection.

use crate::guard::DESCRIPTORS;
use tonic_reflection::server::{Builder, v1, v1alpha};

const VALID: &str = "descriptors are generated at build time and verified by a test";

pub(crate) fn service() -> v1::ServerReflectionServer<impl v1::ServerReflection> {
    builder().build_v1().expect(VALID)
}

/// The previous version of the protocol, which is the only one that Python's reflection client supports.
pub(crate) fn service_v1alpha() -> v1alpha::ServerReflectionServer<impl v1alpha::ServerReflection> {
    builder().build_v1alpha().expect(VALID)
}

/// Advertises the native API and health checking, but not the internal services of masters and agents.
fn builder() -> Builder<'static> {
    let builder = Builder::configure()
        .register_encoded_file_descriptor_set(barque_proto::DESCRIPTORS)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
        .with_service_name("grpc.health.v1.Health");
    DESCRIPTORS
        .services()
        .filter(|service| service.package_name() == "barque.control.v1")
        .fold(builder, |builder, service| builder.with_service_name(service.full_name()))
}
