//! Tests invalid native API calls, listed in `calls.txt`.

use super::grpc::{self, Method};
use super::{Fixture, table};
use chaos_tests::api::Api;
use chaos_tests::wait::TIMEOUT;
use expect_test::expect_file;
use prost::Message;
use prost_reflect::DynamicMessage;
use std::collections::BTreeSet;
use tonic::Status;

const TABLE: &str = include_str!("calls.txt");

/// Formats the gRPC code, the ECS error type and the message.
fn outcome(result: Result<(), Status>) -> String {
    let Err(status) = result else { return "Ok".into() };
    let kind = status.metadata().get("barque-error").and_then(|kind| kind.to_str().ok());
    format!("{:?} {}: {}", status.code(), kind.unwrap_or("-"), status.message())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejects_invalid_calls_with_ecs_error_types() {
    let fixture = Fixture::populated().await;
    // The first `ListReleases` hashes a debug binary of several hundred megabytes on each master.
    let api = Api::with_timeout(&fixture.installation.file().masters[0].grpc, TIMEOUT);
    let state = fixture.state().await;
    let methods = grpc::methods(&api).await;
    let mut missing: BTreeSet<&str> = methods.iter().map(Method::short_name).collect();
    let mut outcomes = Vec::new();
    for (name, input) in table::calls(TABLE) {
        let method = methods.iter().find(|method| method.short_name() == name).expect(name);
        missing.remove(name);
        let mut json = serde_json::Deserializer::from_str(input);
        let message = DynamicMessage::deserialize(method.input.clone(), &mut json).expect(input);
        outcomes.push(outcome(grpc::call(&api, &method.path, message.encode_to_vec(), TIMEOUT).await));
    }
    assert!(missing.is_empty(), "calls.txt has no cases for {missing:?}");
    expect_file!["calls.txt"].assert_eq(&table::with_outcomes(TABLE, outcomes));
    assert_eq!(fixture.state().await, state, "nothing was applied");
    fixture.assert_healthy().await;
}
