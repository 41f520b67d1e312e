//! Every operation against everybody who may knock.

use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use expect_test::expect_file;
use parking_lot::Mutex;
use serde_json::json;

use super::access::request;
use super::master::Master;
use super::*;
use crate::testing::{KEY, SECRET, recorded_at};

/// What errors of those begin with who are not let in.
const REFUSALS: [&str; 4] = [
    "MissingAuthenticationTokenException: ",
    "UnrecognizedClientException: ",
    "InvalidSignatureException: ",
    "AccessDeniedException: ",
];

fn policy(actions: &[&str]) -> Value {
    json!({"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": actions, "Resource": "*"}})
}

#[tokio::test]
async fn no_operation_is_open_to_anybody_without_the_right_to_it() {
    let now = Arc::new(Mutex::new(recorded_at()));
    let clock = Arc::clone(&now);
    let master = Master::start(move || *clock.lock()).await;
    let ann = master.user("ann", &[]).await;
    let input = json!({});
    for operation in OPERATIONS {
        let name = operation.name;
        let check = async |who: &str, request: http::Request<axum::body::Body>, expected: &str| {
            let answer = master.answer(request).await;
            assert!(answer.starts_with(expected), "{name} by {who}: {answer}");
        };
        let [unsigned, unknown, invalid, denied] = REFUSALS;
        let mut bare = request((KEY, SECRET), name, &input);
        bare.headers_mut().remove("authorization");
        check("nobody", bare, unsigned).await;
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

/// Whoever adds an operation says here who may call it.
#[tokio::test]
async fn operations_let_in_those_whose_policies_allow_them() {
    let master = Master::start(recorded_at).await;
    // As AWS's own policies for those who only look, and for machines.
    let looks = policy(&["ecs:Describe*", "ecs:Get*", "ecs:List*"]);
    let machine = policy(&[
        "ecs:CreateCluster",
        "ecs:DeregisterContainerInstance",
        "ecs:DiscoverPollEndpoint",
        "ecs:RegisterContainerInstance",
        "ecs:Submit*",
        "ecs:UpdateContainerInstancesState",
    ]);
    let callers = [
        ("reader", master.user("reader", &[("looks", looks)]).await),
        ("machine", master.user("machine", &[("machine", machine)]).await),
        ("administrator", master.user("administrator", &[("all", policy(&["*"]))]).await),
    ];
    let mut table = String::new();
    for operation in OPERATIONS {
        let mut welcome = Vec::new();
        for (who, key) in &callers {
            let answer = master.answer(request((&key.id, &key.secret), operation.name, &json!({}))).await;
            assert!(!answer.starts_with("Throttling"), "{} by {who}: {answer}", operation.name);
            if !REFUSALS.iter().any(|refusal| answer.starts_with(refusal)) {
                welcome.push(*who);
            }
        }
        writeln!(table, "{}: {}", operation.name, welcome.join(", ")).unwrap();
    }
    expect_file!["matrix.txt"].assert_eq(&table);
}
