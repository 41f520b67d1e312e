//! Secrets that are delivered as files.

use super::cluster::{Cluster, ECS, definition};
use serde_json::json;

#[tokio::test]
async fn binary_secret_is_delivered_only_as_a_file() {
    let cluster = Cluster::start().await;
    cluster.role("execution", ECS, "*", "*").await;
    let input = json!({"Name": "key", "SecretBinary": "AP8K"});
    let created = cluster.master.ok("secretsmanager:CreateSecret", input).await;
    let arn = created["ARN"].as_str().unwrap();
    for (references, expected) in [(&[arn][..], &[0, 255, 10][..]), (&[arn, arn], &[])] {
        let mut spec = definition("execution", references);
        spec.containers[0].secrets[0].name = "/run/secrets/key".into();
        let delivered = cluster.launch(spec).await.unwrap().secrets().await.unwrap();
        let secret = &delivered.secrets[arn];
        assert_eq!(secret.binary_value, expected);
        assert_eq!(secret.failure_reason.contains("is binary"), expected.is_empty(), "{secret:?}");
    }
}

#[tokio::test]
async fn rejects_paths_that_cannot_be_files() {
    let cluster = Cluster::start().await;
    for path in
        ["/", "/a/", "//a", "/a/../b", "/a/./b", "/a:b", "/a\n", "/proc/1", "/dev/null", "/etc", "/etc/key/b"]
    {
        let mut spec = definition("execution", &["a", "b"]);
        spec.containers[0].secrets[0].name = "/etc/key".into();
        spec.containers[0].secrets[1].name = path.into();
        let error = cluster.launch(spec).await.err().unwrap();
        assert!(error.message().contains("Invalid secret file"), "{path}: {error}");
    }
}
