//! Tests invalid field values, listed in `values.txt`.

use super::{Fixture, operations, table};
use expect_test::expect_file;
use std::collections::BTreeSet;

const TABLE: &str = include_str!("values.txt");

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejects_invalid_values_like_ecs() {
    let fixture = Fixture::populated().await;
    let state = fixture.state().await;
    let calls = table::calls(TABLE);
    let covered: BTreeSet<&str> = calls.iter().map(|(operation, _)| *operation).collect();
    let served: BTreeSet<&str> = operations::served().iter().map(|operation| operation.name).collect();
    assert_eq!(covered, served, "every operation has cases in values.txt");

    let long = "x".repeat(70_000);
    let inputs = calls.iter().map(|(operation, input)| (*operation, input.replace("LONG", &long)));
    let responses = fixture.call_all(inputs.collect()).await;
    let mut outcomes = Vec::new();
    for ((operation, input), response) in calls.iter().zip(responses) {
        let message = response.body["message"].as_str().unwrap_or_default();
        assert_eq!(response.status, 400, "{operation} {input}: {response:?}");
        assert!((1..4096).contains(&message.len()), "{operation} {input}: {message}");
        outcomes.push(format!("{}: {message}", response.error_type()));
    }
    expect_file!["values.txt"].assert_eq(&table::with_outcomes(TABLE, outcomes));
    assert_eq!(fixture.state().await, state, "nothing was applied");
    fixture.assert_healthy().await;
}
