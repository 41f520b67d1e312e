//! Tests of the standard gRPC services: reflection and health.

use std::collections::BTreeSet;

use tonic::Code;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;
use tonic_reflection::pb::v1::ServerReflectionRequest;
use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;

use crate::world::{World, next};

async fn reflect(world: &World, message: MessageRequest) -> MessageResponse {
    let request = ServerReflectionRequest { host: String::new(), message_request: Some(message) };
    let mut client = ServerReflectionClient::new(world.channel.clone());
    let responses = client.server_reflection_info(tokio_stream::iter([request])).await.unwrap();
    next(&mut responses.into_inner()).await.unwrap().unwrap().message_response.unwrap()
}

#[tokio::test]
async fn reflection_lists_public_services() {
    let world = World::start().await;
    let response = reflect(&world, MessageRequest::ListServices(String::new())).await;
    let MessageResponse::ListServicesResponse(listed) = response else { panic!("{response:?}") };
    let names: BTreeSet<String> = listed.service.into_iter().map(|service| service.name).collect();
    let in_proto: BTreeSet<String> = descriptors()
        .file
        .iter()
        .filter(|file| file.package() == "barque.control.v1")
        .flat_map(|file| &file.service)
        .map(|service| format!("barque.control.v1.{}", service.name()))
        .collect();
    assert!(names.is_superset(&in_proto), "{names:?}");
    assert!(names.contains("grpc.health.v1.Health"));
    assert!(!names.iter().any(|name| name.starts_with("barque.raft") || name.starts_with("barque.peer")));
    for name in names {
        let response = reflect(&world, MessageRequest::FileContainingSymbol(name.clone())).await;
        assert!(matches!(response, MessageResponse::FileDescriptorResponse(_)), "{name}: {response:?}");
    }
}

fn descriptors() -> prost_types::FileDescriptorSet {
    prost::Message::decode(barque_proto::DESCRIPTORS).unwrap()
}

#[tokio::test]
async fn master_with_leader_is_serving() {
    let world = World::start().await;
    let mut health = HealthClient::new(world.channel.clone());
    let check_request = |service: &str| HealthCheckRequest { service: service.into() };
    for service in ["", "barque.control.v1.TaskService"] {
        let response = health.check(check_request(service)).await.unwrap().into_inner();
        assert_eq!(response.status(), ServingStatus::Serving);
        let mut changes = health.watch(check_request(service)).await.unwrap().into_inner();
        assert_eq!(next(&mut changes).await.unwrap().unwrap().status(), ServingStatus::Serving);
    }
    assert_eq!(health.check(check_request("missing")).await.unwrap_err().code(), Code::NotFound);
    let mut unknown = health.watch(check_request("missing")).await.unwrap().into_inner();
    assert_eq!(next(&mut unknown).await.unwrap().unwrap().status(), ServingStatus::ServiceUnknown);
}
