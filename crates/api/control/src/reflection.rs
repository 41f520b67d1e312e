//! gRPC server reflection.

use crate::method::DESCRIPTORS;
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll};
use tonic::server::NamedService;
use tonic_reflection::server::{Builder, v1, v1alpha};
use tower::util::Oneshot;
use tower::{Service, ServiceExt};

const VALID: &str = "descriptors are generated at build time and verified by a test";

pub(crate) fn service() -> Lazy<v1::ServerReflectionServer<impl v1::ServerReflection>> {
    Lazy::new(|| builder().build_v1().expect(VALID))
}

/// The previous version of the protocol, which is the only one that Python's reflection client supports.
pub(crate) fn service_v1alpha() -> Lazy<v1alpha::ServerReflectionServer<impl v1alpha::ServerReflection>> {
    Lazy::new(|| builder().build_v1alpha().expect(VALID))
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

/// A service that is built for its first request, because decoded descriptors take megabytes.
#[derive(Clone)]
pub(crate) struct Lazy<S>(Arc<LazyLock<S>>);

impl<S> Lazy<S> {
    fn new(build: fn() -> S) -> Self {
        Self(Arc::new(LazyLock::new(build)))
    }
}

impl<S: NamedService> NamedService for Lazy<S> {
    const NAME: &'static str = S::NAME;
}

impl<S: Service<R> + Clone, R> Service<R> for Lazy<S> {
    type Response = S::Response;
    type Error = S::Error;
    type Future = Oneshot<S, R>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: R) -> Self::Future {
        S::clone(&self.0).oneshot(request)
    }
}
