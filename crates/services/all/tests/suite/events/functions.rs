//! Functions as targets.

use std::sync::Arc;

use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::Fixture;
use crate::lambda;
use crate::master::Master;

/// Starts a master, without its loops, on which rules may invoke the function `f`.
async fn start() -> Fixture {
    prepare(lambda::start(&Arc::default()).await).await
}

async fn prepare(master: Master) -> Fixture {
    let fixture = Fixture { master, workers: JoinSet::new() };
    lambda::add_instance(&fixture.master).await;
    let permission = json!({"FunctionName": "f", "StatementId": "rules", "Action": "lambda:InvokeFunction",
        "Principal": "events.amazonaws.com"});
    fixture.ok("lambda:AddPermission", permission).await;
    fixture
}

fn target() -> Value {
    json!({"Arn": "arn:aws:lambda:us-east-1:000000000000:function:f", "RetryPolicy": {"MaximumRetryAttempts": 0}})
}

#[tokio::test]
async fn throttling_does_not_use_up_retries() {
    let mut fixture = start().await;
    let concurrency = json!({"FunctionName": "f", "ReservedConcurrentExecutions": 0});
    fixture.ok("lambda:PutFunctionConcurrency", concurrency).await;
    fixture.add_rule("orders", json!({"source": ["shop"]}), target()).await;
    fixture.put_event("shop", json!({})).await;
    fixture.start_workers();
    fixture.until_failure("TooManyRequestsException").await;
    assert_eq!(fixture.rows("events:delivery").len(), 1);
}

#[tokio::test]
async fn failed_start_counts_as_an_error_of_the_function() {
    let mut fixture = prepare(lambda::start_with_agents(Arc::new(lambda::FailingAgent)).await).await;
    fixture.add_rule("orders", json!({"source": ["shop"]}), json!({"Arn": target()["Arn"]})).await;
    fixture.put_event("shop", json!({})).await;
    fixture.start_workers();

    let counts = || {
        let delivery = fixture.rows("events:delivery").pop().unwrap_or_default();
        ["functionErrorCount", "failureCount"].map(|name| delivery[name].as_u64().unwrap_or(0))
    };
    fixture.until("an attempt has failed", || counts() != [0, 0]).await;
    assert_eq!(counts(), [1, 0]);
}

#[tokio::test]
async fn tasks_of_functions_have_no_events() {
    let mut fixture = start().await;
    fixture.add_rule("tasks", json!({"detail-type": ["ECS Task State Change"]}), target()).await;
    let task = lambda::invoke(&fixture.master).await;
    fixture.ok("ecs:StopTask", json!({"task": task.id.to_string()})).await;
    // Deliveries stay in the queue, and the event of an ordinary task comes last.
    let concurrency = json!({"FunctionName": "f", "ReservedConcurrentExecutions": 0});
    fixture.ok("lambda:PutFunctionConcurrency", concurrency).await;
    let container = json!({"name": "job", "image": "job:1", "memory": 64});
    fixture
        .ok("ecs:RegisterTaskDefinition", json!({"family": "job", "containerDefinitions": [container]}))
        .await;
    fixture
        .ok("ecs:RunTask", json!({"taskDefinition": "job", "startedBy": "lambda", "group": task.group}))
        .await;
    fixture.start_workers();
    fixture.until("the events are routed", || !fixture.rows("events:delivery").is_empty()).await;
    assert_eq!(fixture.rows("events:delivery").len(), 1);
}
