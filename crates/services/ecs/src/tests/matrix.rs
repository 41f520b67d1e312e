//! The authorization matrix of every operation and kind of caller.

use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use barque_test_support::aws::{KEY, SECRET, recorded_at};
use expect_test::expect_file;
use parking_lot::Mutex;
use serde_json::json;

use super::access::request;
use super::master::Master;
use super::*;

/// The error prefixes of authentication and authorization failures.
const AUTH_ERRORS: [&str; 4] = [
    "MissingAuthenticationTokenException: ",
    "UnrecognizedClientException: ",
    "InvalidSignatureException: ",
    "AccessDeniedException: ",
];

fn policy(actions: &[&str]) -> Value {
    json!({"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": actions, "Resource": "*"}})
}

#[tokio::test]
async fn every_operation_requires_authentication_and_authorization() {
    let now = Arc::new(Mutex::new(recorded_at()));
    let clock = Arc::clone(&now);
    let master = Master::start(move || *clock.lock()).await;
    let ann = master.user("ann", &[]).await;
    let input = json!({});
    for operation in OPERATIONS {
        let name = operation.name;
        let check = async |caller: &str, request: http::Request<axum::body::Body>, expected: &str| {
            let error = master.error_text(request).await;
            assert!(error.starts_with(expected), "{name} by {caller}: {error}");
        };
        let [unsigned, unknown, invalid, denied] = AUTH_ERRORS;
        let mut bare = request((KEY, SECRET), name, &input);
        bare.headers_mut().remove("authorization");
        check("an unsigned request", bare, unsigned).await;
        check("an unknown key", request(("AKIANOBODY", SECRET), name, &input), unknown).await;
        check("a wrong signature", request((KEY, &"x".repeat(40)), name, &input), invalid).await;
        *now.lock() += Duration::from_secs(16 * 60);
        let expired = format!("{invalid}Signature expired");
        check("an old date", request((KEY, SECRET), name, &input), &expired).await;
        *now.lock() = recorded_at();
        let expected = format!(
            "{denied}User: arn:aws:iam::123456789012:user/ann is not authorized to perform: ecs:{name} on resource: "
        );
        check("a user without policies", request((&ann.id, &ann.secret), name, &input), &expected).await;
    }
}

/// A new operation must be added to the snapshot.
#[tokio::test]
async fn authorization_matrix_matches_snapshot() {
    let master = Master::start(recorded_at).await;
    // Modeled on AWS's managed policies for read-only users and container instances.
    let read_only = policy(&["ecs:Describe*", "ecs:Get*", "ecs:List*"]);
    let machine = policy(&[
        "ecs:CreateCluster",
        "ecs:DeregisterContainerInstance",
        "ecs:DiscoverPollEndpoint",
        "ecs:RegisterContainerInstance",
        "ecs:Submit*",
        "ecs:UpdateContainerInstancesState",
    ]);
    let callers = [
        ("reader", master.user("reader", &[("looks", read_only)]).await),
        ("machine", master.user("machine", &[("machine", machine)]).await),
        ("administrator", master.user("administrator", &[("all", policy(&["*"]))]).await),
    ];
    let mut table = String::new();
    for operation in OPERATIONS {
        let mut allowed = Vec::new();
        for (caller, key) in &callers {
            let error = master.error_text(request((&key.id, &key.secret), operation.name, &json!({}))).await;
            assert!(!error.starts_with("Throttling"), "{} by {caller}: {error}", operation.name);
            if !AUTH_ERRORS.iter().any(|prefix| error.starts_with(prefix)) {
                allowed.push(*caller);
            }
        }
        writeln!(table, "{}: {}", operation.name, allowed.join(", ")).unwrap();
    }
    expect_file!["matrix.txt"].assert_eq(&table);
}
