//! A whole master, without its sockets: what callers send goes all the way that it goes in reality, down to the disk.
//!
//! The master is one for all inputs of a process, so what one of them has made is there for the next.

use super::request::ask;
use crate::corpus::found_folder;
use crate::mutate::named;
use async_trait::async_trait;
use barque_consensus::{ConsensusConfig, Node};
use barque_control::NodeIdentity;
use barque_gateway::{Gateway, Limits, StaticKey};
use barque_identity::{Caller, Peer, Sealer};
use barque_model::{InstanceId, Scope};
use barque_operations::Operations;
use barque_operations::rate::RateLimits;
use barque_proto::DESCRIPTORS;
use barque_proto::agent::v1::stream_open::Want;
use barque_replica::{Consistency, Replica, ReplicaConfig};
use barque_streams::{AgentStream, NotConnected, Streams};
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
/// Enough for what is answered at all. Some calls last until their caller goes.
const PATIENCE: Duration = Duration::from_millis(500);
/// What there is for callers to speak of.
const SETTING: [(&str, &str); 4] = [
    ("CreateCluster", "{}"),
    (
        "RegisterContainerInstance",
        r#"{"totalResources": [{"name": "CPU", "type": "INTEGER", "integerValue": 4096},
            {"name": "MEMORY", "type": "INTEGER", "integerValue": 4096}]}"#,
    ),
    (
        "RegisterTaskDefinition",
        r#"{"family": "web", "containerDefinitions": [{"name": "web", "image": "web", "memory": 8}]}"#,
    ),
    ("CreateService", r#"{"serviceName": "web", "taskDefinition": "web", "desiredCount": 1}"#),
];

static MASTER: LazyLock<Master> = LazyLock::new(Master::start);
static POOL: LazyLock<DescriptorPool> = LazyLock::new(|| {
    DescriptorPool::decode(DESCRIPTORS).expect("the descriptors were made when this was built")
});

pub(super) struct Master {
    pub(super) runtime: Runtime,
    pub(super) operations: Operations,
    aws: axum::Router,
    grpc: axum::Router,
    wire: Wire,
    _data: TempDir,
}

struct NoAgents;

#[async_trait]
impl Streams for NoAgents {
    async fn open(&self, instance: InstanceId, _want: Want) -> Result<AgentStream, NotConnected> {
        Err(NotConnected(instance))
    }
}

impl Master {
    pub(super) fn start() -> Self {
        let runtime = Runtime::new().expect("threads can be made");
        // Nobody drops what is static: its directory is left for `cargo clean`.
        let left = found_folder();
        std::fs::create_dir_all(&left).expect("a directory can be made");
        let data =
            tempfile::Builder::new().prefix("master-").tempdir_in(left).expect("a directory can be made");
        let (operations, aws) = runtime.block_on(Self::found(&data));
        let node = NodeIdentity { cluster_id: "fuzz".into(), version: "0".into() };
        let grpc = barque_control::routes(operations.clone(), node).into_axum_router();
        let wire = Wire::of(HOST, KEY, SECRET, "us-east-1");
        let master = Self { runtime, operations, aws: aws.router(), grpc, wire, _data: data };
        for (operation, input) in SETTING {
            let (status, body) = master.call_aws(operation, input.as_bytes());
            assert_eq!(status, 200, "{operation}: {body}");
        }
        master
    }

    async fn found(data: &TempDir) -> (Operations, Gateway) {
        let node = Node {
            name: "master-1".into(),
            zone: "us-east-1a".into(),
            control_addr: "127.0.0.1:7021".into(),
            aws_addr: HOST.into(),
            ..Node::default()
        };
        let consensus = ConsensusConfig::new(1, node.clone(), data.path().to_owned(), "fuzz".into());
        let replica =
            Replica::start(ReplicaConfig::new(consensus)).await.expect("an empty directory is opened");
        replica.consensus().initialize([(1, node)].into()).await.expect("nobody was here before");
        replica.ready(Consistency::Linearizable).await.expect("the only master leads");
        let scope = Scope { region: "us-east-1".into(), account: "000000000000".into() };
        let sealer = Sealer::of_secret(SECRET.as_bytes()).expect("any secret will do");
        let operations = Operations::new(replica, scope, Arc::new(NoAgents))
            .with_sealer(sealer)
            .with_rate_limits(RateLimits { users: 0, administrators: 0 });
        let key = StaticKey::new(KEY, SECRET, "000000000000").expect("the secret has the right length");
        let gateway = Gateway::new(operations.clone(), Arc::new(key), Limits::default());
        (operations, gateway)
    }

    pub(super) fn call_aws(&self, operation: &str, body: &[u8]) -> (u16, String) {
        let head = self.wire.head(operation, body, "");
        ask(&self.runtime, &self.aws, &head, body).expect("it is a request")
    }

    /// The gRPC code of the answer to one message, if it comes soon.
    fn call_grpc(&self, path: &str, message: &[u8]) -> Option<String> {
        let length = u32::try_from(message.len()).ok()?.to_be_bytes();
        let body = [[0].as_slice(), &length, message].concat();
        let request = Request::post(path).header("content-type", "application/grpc");
        let mut request = request.body(Body::new(Full::from(body))).ok()?;
        request.extensions_mut().insert(Peer { address: None, caller: Caller::Unchecked });
        let answered = async {
            let response: Response<_> = self.grpc.clone().oneshot(request).await.expect("a router answers");
            let code = response.headers().get("grpc-status").cloned();
            // What a call that was begun ends with stands after its messages.
            let body = if code.is_none() { response.into_body().collect().await.ok() } else { None };
            let trailers = body.and_then(|body| body.trailers().cloned());
            code.or_else(|| trailers?.get("grpc-status").cloned())
        };
        let answered = self.runtime.block_on(async { tokio::time::timeout(PATIENCE, answered).await });
        answered.ok()?.and_then(|code| code.to_str().map(ToOwned::to_owned).ok())
    }
}

/// Each operation answers, or says in ECS's words why not. It is never the master's fault.
pub fn aws(data: &[u8]) {
    let (operation, body) = named(data);
    let Ok(operation) = std::str::from_utf8(operation) else { return };
    if !operation.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
        return;
    }
    let (status, answer) = MASTER.call_aws(operation, body);
    assert!([200, 400, 413].contains(&status), "{status} {answer}");
    let document: serde_json::Value = serde_json::from_str(&answer).expect("answers are JSON");
    assert!(
        status == 200 || document["message"].as_str().is_some_and(|message| !message.is_empty()),
        "{answer}"
    );
}

/// The lines are headers. Whoever did not sign gets nothing.
pub fn signature(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let head = format!("POST / HTTP/1.1\n{text}");
    let Some((status, answer)) = ask(&MASTER.runtime, &MASTER.aws, &head, b"{}") else { return };
    assert!([400, 403].contains(&status), "{status} {answer}");
}

/// Each call ends with a code that is not the master's fault.
pub fn grpc(data: &[u8]) {
    let (name, message) = named(data);
    let Ok((service, call)) =
        std::str::from_utf8(name).map(|name| name.split_once('/').unwrap_or((name, "")))
    else {
        return;
    };
    // What they are about is other masters, and there are none.
    if service == "Masters" && call != "GetStatus" {
        return;
    }
    let service = POOL.get_service_by_name(&format!("barque.control.v1.{service}"));
    let Some(method) = service.and_then(|service| service.methods().find(|method| method.name() == call))
    else {
        return;
    };
    let path = format!("/{}/{call}", method.parent_service().full_name());
    let code = MASTER.call_grpc(&path, message);
    // tonic's own answer to what cannot be decoded is INTERNAL.
    let is_message = DynamicMessage::decode(method.input(), message).is_ok();
    let faults: &[&str] = if is_message { &["2", "13", "15"] } else { &["2", "15"] };
    assert!(!code.as_deref().is_some_and(|code| faults.contains(&code)), "{path} ended with {code:?}");
}
