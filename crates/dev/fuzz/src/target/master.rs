//! Targets that drive a complete master, down to the disk, bypassing only its sockets.
//!
//! All inputs of a process share one master, so each sees the state that earlier ones created.

use super::placeholder;
use super::request::send;
use crate::corpus::artifact_dir;
use crate::mutate::split_name;
use barque_control::NodeIdentity;
use barque_gateway::{Config, Gateway, StaticKey};
use barque_identity::{Caller, Peer, Sealer};
use barque_model::Scope;
use barque_operations::Operations;
use barque_operations::access::{Principal, Requester};
use barque_operations::rate::RateLimits;
use barque_proto::DESCRIPTORS;
use barque_service_kit::{Service, Services};
use barque_test_support::master::{NoAgents, start_single};
use chaos_tests::wire::Wire;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use prost_reflect::{DescriptorPool, DynamicMessage};
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use tempfile::TempDir;
use tokio::runtime::Runtime;
use tonic::body::Body;
use tower::ServiceExt;

const KEY: &str = "AKIAIOSFODNN7EXAMPLE";
const SECRET: &str = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY";
const HOST: &str = "127.0.0.1:7030";
const ROOT: Requester =
    Requester { principal: Principal::Root, access_key_id: None, source: None, is_tls: false };
/// Timeout of a call. Some streaming calls never end on their own.
const TIMEOUT: Duration = Duration::from_millis(500);
/// Setup calls that create resources for inputs to refer to.
const SETUP_CALLS: [(&str, &str); 4] = [
    ("CreateCluster", "{}"),
    (
        "RegisterContainerInstance",
        r#"{"totalResources": [{"name": "CPU", "type": "INTEGER", "integerValue": 4096},
            {"name": "MEMORY", "type": "INTEGER", "integerValue": 4096}],
            "instanceIdentityDocument": "{\"instanceId\": \"host-1\"}",
            "attributes": [{"name": "barque.capability.run-command"}]}"#,
    ),
    (
        "RegisterTaskDefinition",
        r#"{"family": "web", "containerDefinitions": [{"name": "web", "image": "web", "memory": 8}]}"#,
    ),
    ("CreateService", r#"{"serviceName": "web", "taskDefinition": "web", "desiredCount": 1}"#),
];

static MASTER: LazyLock<Master> = LazyLock::new(Master::start);
static SERVICES: LazyLock<Services> = LazyLock::new(barque_services::build);
static POOL: LazyLock<DescriptorPool> =
    LazyLock::new(|| DescriptorPool::decode(DESCRIPTORS).expect("the built-in descriptors should decode"));

pub(super) struct Master {
    pub(super) runtime: Runtime,
    pub(super) operations: Operations,
    aws: axum::Router,
    grpc: axum::Router,
    wire: Wire,
    _data: TempDir,
}

impl Master {
    pub(super) fn start() -> Self {
        let runtime = Runtime::new().expect("the runtime should start");
        // Statics are never dropped, so the directory is left for `cargo clean`.
        let parent_dir = artifact_dir();
        std::fs::create_dir_all(&parent_dir).expect("the artifact directory should be created");
        let data = tempfile::Builder::new()
            .prefix("master-")
            .tempdir_in(parent_dir)
            .expect("a temporary directory should be created");
        let (operations, aws) = runtime.block_on(Self::bootstrap(&data));
        let node = NodeIdentity { cluster_id: "fuzz".into(), version: "0".into() };
        let grpc = barque_control::routes(
            operations.clone(),
            node,
            barque_services::catalog(&SERVICES),
            SERVICES.clone(),
        )
        .into_axum_router();
        let wire = Wire::from_parts(HOST, KEY, SECRET, "us-east-1");
        let master = Self { runtime, operations, aws: aws.router(), grpc, wire, _data: data };
        for (operation, input) in SETUP_CALLS {
            let (status, body) = master.call_aws(operation, input.as_bytes());
            assert_eq!(status, 200, "{operation}: {body}");
        }
        master
    }

    async fn bootstrap(data: &TempDir) -> (Operations, Gateway) {
        let replica = start_single(data.path(), |config| {
            let node = &mut config.consensus.node;
            node.zone = "us-east-1a".into();
            node.control_addr = "127.0.0.1:7021".into();
            node.aws_addr = HOST.into();
        })
        .await;
        let scope = Scope { region: "us-east-1".into(), account: "000000000000".into() };
        let sealer = Sealer::from_secret(SECRET.as_bytes()).expect("any secret should be accepted");
        let operations = Operations::new(replica, scope, Arc::new(NoAgents));
        let operations = operations.configure(barque_services::install).configure(|master| {
            master
                .with_sealer(sealer)
                .with_blobs(Arc::new(object_store::memory::InMemory::new()))
                .with_rate_limits(RateLimits { users: 0, administrators: 0 })
        });
        let key = StaticKey::new(KEY, SECRET, "000000000000").expect("the secret should have a valid length");
        let gateway =
            barque_services::gateway(&Config::new(operations.to_context(), Arc::new(key)), &SERVICES);
        (operations, gateway)
    }

    pub(super) fn call_aws(&self, operation: &str, body: &[u8]) -> (u16, String) {
        let head = self.wire.head(operation, body, "");
        send(&self.runtime, &self.aws, &head, body).expect("the request should be well-formed")
    }

    /// Creates a role without permissions that tasks may assume.
    pub(super) fn create_task_role(&self, name: &str) {
        let trust = r#"{"Version": "2012-10-17", "Statement": [{"Effect": "Allow",
            "Principal": {"Service": "ecs-tasks.amazonaws.com"}, "Action": "sts:AssumeRole"}]}"#;
        let input = serde_json::json!({"RoleName": name, "AssumeRolePolicyDocument": trust});

        let created =
            self.runtime.block_on(SERVICES.invoke(&self.operations, &ROOT, "iam:CreateRole", input));
        created.expect("the role should be created");
    }

    /// Sends one message and returns the gRPC status code, or `None` on timeout.
    fn call_grpc(&self, path: &str, message: &[u8]) -> Option<String> {
        let length = u32::try_from(message.len()).ok()?.to_be_bytes();
        let body = [[0].as_slice(), &length, message].concat();
        let request = Request::post(path).header("content-type", "application/grpc");
        let mut request = request.body(Body::new(Full::from(body))).ok()?;
        request.extensions_mut().insert(Peer {
            address: None,
            caller: Caller::Unchecked,
            issued_at: None,
            expires_at: None,
        });
        let status_code = async {
            let response: Response<_> =
                self.grpc.clone().oneshot(request).await.expect("routers are infallible");
            let code = response.headers().get("grpc-status").cloned();
            // Once a response has started, its status is in the trailers.
            let body = if code.is_none() { response.into_body().collect().await.ok() } else { None };
            let trailers = body.and_then(|body| body.trailers().cloned());
            code.or_else(|| trailers?.get("grpc-status").cloned())
        };
        let status_code = self.runtime.block_on(async { tokio::time::timeout(TIMEOUT, status_code).await });
        status_code.ok()?.and_then(|code| code.to_str().map(ToOwned::to_owned).ok())
    }
}

/// Checks that every operation succeeds or returns an ECS client error with a message.
pub fn aws(data: &[u8]) {
    let (operation, body) = split_name(data);
    let Ok(operation) = std::str::from_utf8(operation) else { return };
    if !operation.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
        return;
    }
    let (status, response_body) = MASTER.call_aws(operation, body);
    assert!([200, 400, 413].contains(&status), "{status} {response_body}");
    assert_has_message(status, &response_body);
}

/// Checks that every operation of the other services succeeds or returns a client error with a message.
pub fn services(data: &[u8]) {
    let (action, body) = split_name(data);
    let Some((name, operation)) = std::str::from_utf8(action).ok().and_then(|text| text.split_once(':'))
    else {
        return;
    };
    let serves = |service: &&Arc<Service>| service.implements(name, operation);
    let Some(service) = SERVICES.iter().find(serves) else { return };
    let body = &placeholder::replace(body);
    if service.schema().target_prefix().is_empty() {
        return invoke(&format!("{name}:{operation}"), body);
    }
    let head =
        MASTER.wire.clone().with_service(name, service.schema().target_prefix()).head(operation, body, "");
    let (status, response_body) =
        send(&MASTER.runtime, &MASTER.aws, &head, body).expect("the request should be well-formed");
    assert!(status < 500 && !response_body.contains("InvalidSignature"), "{status} {response_body}");
    assert_has_message(status, &response_body);
    placeholder::record(&serde_json::from_str(&response_body).unwrap_or_default());
}

/// Calls an operation of an awsQuery service with a decoded input, because the seeds are JSON.
fn invoke(action: &str, body: &[u8]) {
    let Ok(input) = serde_json::from_slice(body) else { return };
    match MASTER.runtime.block_on(SERVICES.invoke(&MASTER.operations, &ROOT, action, input)) {
        Ok(output) => placeholder::record(&output),
        Err(error) => assert!(!error.code.is_fault() && !error.message.is_empty(), "{error}"),
    }
}

fn assert_has_message(status: u16, response_body: &str) {
    let document: serde_json::Value = serde_json::from_str(response_body).expect("responses should be JSON");
    assert!(
        status == 200 || document["message"].as_str().is_some_and(|message| !message.is_empty()),
        "{response_body}"
    );
}

/// Uses the input lines as headers and checks that the unsigned request is rejected.
pub fn signature(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let head = format!("POST / HTTP/1.1\n{text}");
    let Some((status, response_body)) = send(&MASTER.runtime, &MASTER.aws, &head, b"{}") else { return };
    assert!([400, 403].contains(&status), "{status} {response_body}");
}

/// Checks that no call fails with a server-side status code.
pub fn grpc(data: &[u8]) {
    let (name, message) = split_name(data);
    let Ok((service, call)) =
        std::str::from_utf8(name).map(|name| name.split_once('/').unwrap_or((name, "")))
    else {
        return;
    };
    // These calls concern other masters, and there are none.
    if service == "MasterService" && call != "GetStatus" {
        return;
    }
    let service = POOL.get_service_by_name(&format!("barque.control.v1.{service}"));
    let Some(method) = service.and_then(|service| service.methods().find(|method| method.name() == call))
    else {
        return;
    };
    let path = format!("/{}/{call}", method.parent_service().full_name());
    let code = MASTER.call_grpc(&path, message);
    // tonic reports undecodable messages as INTERNAL.
    let is_message = DynamicMessage::decode(method.input(), message).is_ok();
    let server_errors: &[&str] = if is_message { &["2", "13", "15"] } else { &["2", "15"] };
    assert!(!code.as_deref().is_some_and(|code| server_errors.contains(&code)), "{path} ended with {code:?}");
}
