//! A user of one master's AWS API.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use barque_operations::Operations;
use barque_operations::access::{Principal, Requester};
use barque_service_kit::{Error, Services};
use barque_simulation::Oracle;
use barque_state::State;
use parking_lot::Mutex;
use serde_json::{Value, json};

/// A role that every service may assume, and that may do anything.
pub(crate) const ROLE: &str = "arn:aws:iam::000000000000:role/anything";
/// A cluster without instances.
pub(crate) const EMPTY_CLUSTER: &str = "empty";

/// All simulated masters share the handlers, because a debug build loads every model to create them.
pub(crate) static SERVICES: LazyLock<Services> = LazyLock::new(barque_services::build);

/// The distinct occurrences of each kind that any master has seen.
pub(crate) type Occurrences = Arc<Mutex<BTreeMap<&'static str, BTreeSet<String>>>>;

#[derive(Clone)]
pub(crate) struct Client {
    pub(crate) operations: Operations,
    pub(crate) oracle: Oracle,
    pub(crate) occurrences: Occurrences,
}

impl Client {
    /// Makes a call. Under faults it may fail, with or without effect.
    pub(crate) async fn call(&self, action: &str, input: Value) -> Result<Value, Error> {
        let root = Requester { principal: Principal::Root, access_key_id: None, source: None, is_tls: true };
        Box::pin(SERVICES.invoke(&self.operations, &root, action, input)).await
    }

    /// Makes a call before the faults begin.
    pub(crate) async fn ok(&self, action: &str, input: Value) -> Value {
        self.call(action, input).await.unwrap_or_else(|error| {
            self.oracle.violate("a valid call is accepted", format!("{action}: {error}"));
            Value::Null
        })
    }

    pub(crate) fn with_state<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        self.operations.replica().with_state(read)
    }

    pub(crate) async fn wait_until(&self, condition: impl Fn(&State) -> bool) {
        while !self.with_state(&condition) {
            pause(100).await;
        }
    }

    /// Records an occurrence, and returns the number of those of its kind.
    pub(crate) fn count(&self, kind: &'static str, id: impl ToString) -> usize {
        let mut occurrences = self.occurrences.lock();
        let ids = occurrences.entry(kind).or_default();
        ids.insert(id.to_string());
        ids.len()
    }

    /// Creates what all workloads use, and waits for the instances.
    pub(crate) async fn prepare(&self) {
        while self.call("ecs:CreateCluster", json!({})).await.is_err() {
            pause(100).await;
        }
        self.ok("ecs:CreateCluster", json!({"clusterName": EMPTY_CLUSTER})).await;

        let policy = |statement: Value| json!({"Version": "2012-10-17", "Statement": statement}).to_string();
        let services = ["events", "scheduler", "lambda"].map(|name| format!("{name}.amazonaws.com"));
        let trust = policy(
            json!({"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"Service": services}}),
        );
        self.ok("iam:CreateRole", json!({"RoleName": "anything", "AssumeRolePolicyDocument": trust})).await;

        let all = policy(json!({"Effect": "Allow", "Action": "*", "Resource": "*"}));
        self.ok(
            "iam:PutRolePolicy",
            json!({"RoleName": "anything", "PolicyName": "all", "PolicyDocument": all}),
        )
        .await;

        self.register("job", "bridge", json!({"memory": 16, "command": ["sleep", "1"]})).await;
        self.wait_until(|state| state.instances().filter(|instance| instance.connected).count() == 3).await;
    }

    /// Registers a task definition with one container, named `main`.
    pub(crate) async fn register(&self, family: &str, network_mode: &str, mut container: Value) {
        container["name"] = "main".into();
        container["image"] = "web:1".into();

        let input =
            json!({"family": family, "networkMode": network_mode, "containerDefinitions": [container]});
        self.ok("ecs:RegisterTaskDefinition", input).await;
    }
}

/// Sleeps for a random time.
pub(crate) async fn pause(ms_max: u64) {
    tokio::time::sleep(Duration::from_millis(rand::random_range(0..ms_max))).await;
}
