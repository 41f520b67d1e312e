//! Tests `barque role`.

use chaos_tests::command_line::{failure, json, text};
use chaos_tests::{Installation, Options};
use serde_json::Value;
use std::fs;

fn policy_names(role: &Value) -> Vec<&str> {
    let policies = role["Policies"].as_array().expect("the role has a list of policies");
    policies.iter().filter_map(|policy| policy["PolicyName"].as_str()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn creates_changes_and_deletes_roles() {
    let installation = &Installation::start(Options { masters: 1, ..Options::without_agents() }).await;
    let secret = text(installation, &["secret", "put", "db", "--generate"]);
    let create = ["role", "create", "web", "--for", "execution", "--secret", "db", "--parameter", "/shop/*"];
    assert!(text(installation, &create).trim_end().ends_with(":role/web"));
    assert!(failure(installation, &create).contains("already exists"));
    let role = json(installation, &["role", "show", "web"]);
    let resource = |index: usize| &role["Policies"][index]["PolicyDocument"]["Statement"][0]["Resource"];
    assert_eq!(policy_names(&role)[..2], ["AmazonECSTaskExecutionRolePolicy", "parameter-shop+@"]);
    assert_eq!(resource(1), "arn:aws:ssm:*:*:parameter/shop/*");
    assert_eq!(resource(2), secret.trim_end());

    text(installation, &["role", "grant", "web", "--policy", "ReadOnlyAccess"]);
    let role = json(installation, &[&["role", "revoke", "web"], &policy_names(&role)[..]].concat());
    assert_eq!(policy_names(&role), ["ReadOnlyAccess"]);

    let file = installation.scratch_dir().join("invalid.json");
    fs::write(&file, "{}").unwrap();
    let error = failure(installation, &["role", "create", "api", "--policy-file", file.to_str().unwrap()]);
    assert!(error.contains("Malformed"), "{error}");

    // The second round fails if the first leaves the instance profile behind.
    for _ in 0..2 {
        text(installation, &["role", "create", "host", "--for", "instance"]);
        text(installation, &["role", "delete", "host"]);
    }
    text(installation, &["role", "delete", "web"]);
    assert_eq!(json(installation, &["role", "ls"])["Roles"], serde_json::json!([]));
}
