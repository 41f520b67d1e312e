//! Tests of the webhooks: tokens, and the evaluation of access policies.

use std::sync::Arc;

use barque_eks::stored::ControlPlane;
use barque_gateway::{Config, Gateway, UserKeys};
use barque_model::Task;
use barque_operations::access::Requester;
use barque_operations::{ErrorKind, OperationError, managed};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jiff::{SignedDuration, Timestamp};
use ring::hmac;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::{create_role, merge, start_with_cluster, write};
use crate::master::Master;

type List = &'static [&'static str];

const ANN: &str = "arn:aws:iam::000000000000:user/ann";

/// The cluster `shop` with one API server, and the user `ann`, who has an access entry.
struct Fixture {
    master: Master,
    api_server: Arc<Task>,
    /// The access key of `ann`.
    key: Value,
    /// Verifies signatures for as long as it exists.
    _gateway: Gateway,
}

/// Starts a task of a new definition.
async fn run_task(master: &Master, requester: &Requester, family: &str) -> Arc<Task> {
    let services = master.services.clone();
    let operations = &master.operations;
    let input =
        json!({"family": family, "containerDefinitions": [{"name": "main", "image": "main:1", "memory": 8}]});
    services.invoke(operations, requester, "ecs:RegisterTaskDefinition", input).await.unwrap();
    let input = json!({"taskDefinition": format!("{family}:1")});
    let started = services.invoke(operations, requester, "ecs:RunTask", input).await.unwrap();
    let id = started["tasks"][0]["taskArn"].as_str().unwrap().rsplit('/').next().unwrap().parse().unwrap();
    operations.replica().with_state(|state| state.task(id).cloned()).unwrap()
}

/// Returns a presigned URL that is `age_minutes` old. It covers the header `x-k8s-aws-id` if there is a `cluster`.
fn presign(key: &Value, cluster: Option<&str>, age_minutes: i64) -> String {
    let time =
        (Timestamp::now() - SignedDuration::from_mins(age_minutes)).strftime("%Y%m%dT%H%M%SZ").to_string();
    let scope = format!("{}/us-east-1/sts/aws4_request", &time[..8]);
    let host = "sts.us-east-1.amazonaws.com";
    let (names, header) = cluster
        .map_or(("host", String::new()), |name| ("host;x-k8s-aws-id", format!("x-k8s-aws-id:{name}\n")));
    let session = key["SessionToken"]
        .as_str()
        .map(|token| format!("&X-Amz-Security-Token={token}"))
        .unwrap_or_default();
    let query = format!(
        "Action=GetCallerIdentity&Version=2011-06-15&X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential={}&\
         X-Amz-Date={time}&X-Amz-Expires=60{session}&X-Amz-SignedHeaders={}",
        format!("{}/{scope}", key["AccessKeyId"].as_str().unwrap()).replace('/', "%2F"),
        names.replace(';', "%3B")
    );
    let hash = |text: &str| hex::encode(Sha256::digest(text));
    let request = format!("GET\n/\n{query}\nhost:{host}\n{header}\n{names}\n{}", hash(""));
    let signed = format!("AWS4-HMAC-SHA256\n{time}\n{scope}\n{}", hash(&request));
    let secret = format!("AWS4{}", key["SecretAccessKey"].as_str().unwrap()).into_bytes();
    let sign = |key: Vec<u8>, text: &str| {
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), text.as_bytes()).as_ref().to_vec()
    };
    let signature = scope.split('/').chain([signed.as_str()]).fold(secret, sign);
    format!("https://{host}/?{query}&X-Amz-Signature={}", hex::encode(signature))
}

impl Fixture {
    async fn start() -> Self {
        let master = start_with_cluster().await;
        let row =
            ControlPlane { cluster: "shop".into(), resource_id: "0a".into(), ..ControlPlane::default() };
        write(&master, |tx| tx.put(&row)).await;
        master.register_host(1, "host-1", "red").await;
        let api_server = run_task(&master, &managed::requester(), "barque-eks-0a-api-1").await;
        let keys = Arc::new(UserKeys::new(master.operations.to_context(), None));
        let gateway =
            barque_services::gateway(&Config::new(master.operations.to_context(), keys), &master.services);
        let mut fixture = Self { master, api_server, key: Value::Null, _gateway: gateway };
        fixture.create_user().await;
        fixture.eks("CreateAccessEntry", json!({"kubernetesGroups": ["readers"]})).await;
        fixture
    }

    async fn create_user(&mut self) {
        self.master.ok("iam:CreateUser", json!({"UserName": "ann"})).await;
        self.key =
            self.master.ok("iam:CreateAccessKey", json!({"UserName": "ann"})).await["AccessKey"].take();
    }

    /// Calls an operation on the access entry of `ann`.
    async fn eks(&self, operation: &str, members: Value) {
        let input = merge(json!({"clusterName": "shop", "principalArn": ANN}), members);
        self.master.ok(&format!("eks:{operation}"), input).await;
    }

    async fn review(&self, task: &Task, kind: &str, spec: Value) -> Result<Value, OperationError> {
        let review = json!({"kind": kind, "metadata": {}, "spec": spec, "status": {}}).to_string();
        let operations = &self.master.operations;
        let response = operations.reviewer()?.review(operations, task, review.as_bytes()).await?;
        Ok(serde_json::from_slice::<Value>(&response).unwrap()["status"].take())
    }

    async fn log_in(&self, url: &str) -> Value {
        let token = format!("k8s-aws-v1.{}", URL_SAFE_NO_PAD.encode(url));
        self.review(&self.api_server, "TokenReview", json!({"token": token})).await.unwrap()
    }

    async fn assert_refused(&self, url: &str, reason: &str) {
        let status = self.log_in(url).await;
        assert!(
            status["authenticated"] == false && status["error"].as_str().unwrap().contains(reason),
            "{url}: {status}"
        );
    }

    /// Returns whether `user` may make a request, given as `VERB GROUP RESOURCE[/SUBRESOURCE] NAMESPACE` or as a path.
    async fn is_allowed(&self, user: &Value, request: &str) -> bool {
        let mut spec = json!({"user": user["username"], "extra": user["extra"]});
        if let [verb, group, resource, namespace] = *request.split(' ').collect::<Vec<_>>() {
            let (resource, subresource) = resource.split_once('/').unwrap_or((resource, ""));
            spec["resourceAttributes"] = json!({
                "verb": verb, "group": group.replace("core", ""), "resource": resource, "subresource": subresource,
                "namespace": namespace.replace("all", ""),
            });
        } else {
            spec["nonResourceAttributes"] = json!({"verb": "get", "path": request});
        }
        self.review(&self.api_server, "SubjectAccessReview", spec).await.unwrap()["allowed"]
            .as_bool()
            .unwrap()
    }
}

#[tokio::test]
async fn only_a_fresh_token_for_this_cluster_is_accepted() {
    let fixture = Fixture::start().await;
    let key = &fixture.key;
    let valid = presign(&fixture.key, Some("shop"), 10);
    let user = fixture.log_in(&valid).await["user"].take();
    assert_eq!([&user["username"], &user["groups"]], [&json!(ANN), &json!(["readers"])]);

    for (url, reason) in [
        (presign(key, Some("other"), 0), "does not match"),
        (presign(key, None, 0), "does not cover"),
        (presign(key, Some("shop"), 16), "expired"),
        (presign(key, Some("shop"), -16), "not yet current"),
        (valid.replace("GetCallerIdentity", "AssumeRole"), "not a presigned"),
        (format!("{valid}&X-Amz-SignedHeaders=host"), "not a presigned"),
        (format!("{valid}&X-Amz-%53ignedHeaders=host"), "not a presigned"),
    ] {
        fixture.assert_refused(&url, reason).await;
    }
    // Neither a truncated nor a damaged token is accepted, or is reported as a fault of the server.
    for position in valid.find("sts").unwrap()..valid.len() {
        let (start, rest) = valid.split_at(position);
        for url in [start.to_owned(), format!("{start}%{}", &rest[1..]), format!("{start}é{rest}")] {
            assert!(url == valid || fixture.log_in(&url).await["authenticated"] == false, "{url}");
        }
    }
}

#[tokio::test]
async fn a_disabled_key_and_a_recreated_user_are_refused() {
    let mut fixture = Fixture::start().await;
    let url = presign(&fixture.key, Some("shop"), 0);
    assert_eq!(fixture.log_in(&url).await["authenticated"], true);
    let key = json!({"UserName": "ann", "AccessKeyId": fixture.key["AccessKeyId"]});
    fixture.master.ok("iam:UpdateAccessKey", merge(key.clone(), json!({"Status": "Inactive"}))).await;
    fixture.assert_refused(&url, "security token included in the request is invalid").await;

    fixture.master.ok("iam:DeleteAccessKey", key).await;
    fixture.master.ok("iam:DeleteUser", json!({"UserName": "ann"})).await;
    fixture.create_user().await;
    fixture.assert_refused(&presign(&fixture.key, Some("shop"), 0), "has no access entry").await;
}

#[tokio::test]
async fn sessions_log_in_as_their_role() {
    let fixture = Fixture::start().await;
    let master = &fixture.master;
    let role = "arn:aws:iam::000000000000:role/deploy";
    let bob = master.user("bob", &[]).await;
    create_role(master, "deploy", json!({"AWS": "arn:aws:iam::000000000000:user/bob"})).await;
    let assumed =
        master.call_as(&bob, "sts:AssumeRole", json!({"RoleArn": role, "RoleSessionName": "bob@ci"})).await;
    let url = presign(&assumed.unwrap()["Credentials"], Some("shop"), 0);
    fixture.assert_refused(&url, "has no access entry").await;

    let username = "ci:{{SessionName}}:{{SessionNameRaw}}";
    fixture.eks("CreateAccessEntry", json!({"principalArn": role, "username": username})).await;
    assert_eq!(fixture.log_in(&url).await["user"]["username"], "ci:bob-ci:bob@ci");
    master.ok("iam:DeleteRole", json!({"RoleName": "deploy"})).await;
    fixture.assert_refused(&url, "invalid").await;
}

#[tokio::test]
async fn only_api_servers_can_request_reviews() {
    let fixture = Fixture::start().await;
    let root = Requester { principal: barque_operations::access::Principal::Root, ..managed::requester() };
    for (requester, family) in [(&managed::requester(), "barque-eks-0a-node-1"), (&root, "web")] {
        let task = run_task(&fixture.master, requester, family).await;
        let error = fixture.review(&task, "TokenReview", json!({"token": ""})).await.unwrap_err();
        assert_eq!(error.kind, ErrorKind::AccessDenied, "{family}");
    }
}

#[tokio::test]
async fn access_policies_allow_requests_within_their_scope() {
    let fixture = Fixture::start().await;
    let user = fixture.log_in(&presign(&fixture.key, Some("shop"), 0)).await["user"].take();
    let cases: [(&str, List, List, List); 7] = [
        ("ClusterAdmin", &[], &["delete core nodes all", "/metrics"], &[]),
        ("ClusterAdmin", &["*"], &["delete example.com widgets web"], &["list core pods all", "/metrics"]),
        (
            "Admin",
            &["web"],
            &["create rbac.authorization.k8s.io roles web", "get core secrets web"],
            &[
                "escalate rbac.authorization.k8s.io roles web",
                "update core namespaces web",
                "get core pods web-1",
            ],
        ),
        (
            "Edit",
            &["db", "web-*"],
            &["patch apps deployments/scale web-1", "create core pods/exec db"],
            &[
                "create rbac.authorization.k8s.io roles db",
                "create apps deployments web",
                "create other pods db",
            ],
        ),
        (
            "View",
            &[],
            &["list core pods all", "get core pods/log web"],
            &[
                "get core secrets web",
                "get core pods/exec web",
                "delete core pods web",
                "list core nodes all",
            ],
        ),
        ("AdminView", &[], &["list core secrets all"], &["get core nodes/proxy all", "create core pods web"]),
        (
            "SecretReader",
            &["web"],
            &["get core secrets web"],
            &["get core pods web", "list core secrets all"],
        ),
    ];
    for (name, namespaces, allowed, denied) in cases {
        let policy =
            json!({"policyArn": format!("arn:aws:eks::aws:cluster-access-policy/AmazonEKS{name}Policy")});
        let scope = json!({"type": if namespaces.is_empty() { "cluster" } else { "namespace" }, "namespaces": namespaces});
        fixture.eks("AssociateAccessPolicy", merge(policy.clone(), json!({"accessScope": scope}))).await;
        for request in allowed.iter().chain(denied) {
            assert_eq!(
                fixture.is_allowed(&user, request).await,
                allowed.contains(request),
                "{name}: {request}"
            );
        }
        // A user of the same name who did not log in with IAM, such as an impersonated one, gets nothing.
        assert!(!fixture.is_allowed(&json!({"username": ANN, "extra": {}}), allowed[0]).await);
        fixture.eks("DisassociateAccessPolicy", policy).await;
        assert!(!fixture.is_allowed(&user, allowed[0]).await, "{name}");
    }
}
