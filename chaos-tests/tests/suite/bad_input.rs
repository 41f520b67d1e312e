//! Tests invalid input on every port of a master. It must be rejected with the error that ECS returns, change
//! no state and leave the masters running.

mod bodies;
mod bytes;
mod calls;
mod connections;
mod grpc;
mod operations;
mod shapes;
mod table;
mod values;

use chaos_tests::api::Api;
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::wire::{HttpResponse, Wire};
use chaos_tests::{Installation, Options, workload};
use std::fs;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// A duration longer than the batching interval of the audit trail.
const AUDIT_SETTLE_TIME: Duration = Duration::from_millis(500);
/// Number of concurrent calls in bulk tests.
const CALL_CONCURRENCY: usize = 8;

/// Queries that together cover all client-visible state.
const LISTS: [(&str, &str); 9] = [
    ("DescribeClusters", r#"{"include": ["TAGS", "SETTINGS", "CONFIGURATIONS"]}"#),
    ("ListClusters", "{}"),
    ("ListTaskDefinitions", "{}"),
    ("ListServices", r#"{"cluster": "busy"}"#),
    ("ListTasks", "{}"),
    ("ListContainerInstances", "{}"),
    ("ListAttributes", r#"{"targetType": "container-instance"}"#),
    ("ListAccountSettings", "{}"),
    ("DescribeCapacityProviders", r#"{"include": ["TAGS"]}"#),
];

/// Requests that create the resources that invalid requests refer to.
const SETUP_CALLS: [(&str, &str); 4] = [
    ("CreateCluster", r#"{"clusterName": "busy"}"#),
    (
        "CreateService",
        r#"{"cluster": "busy", "serviceName": "shop", "taskDefinition": "web", "desiredCount": 1}"#,
    ),
    (
        "CreateService",
        r#"{"cluster": "busy", "serviceName": "sets", "deploymentController": {"type": "EXTERNAL"}}"#,
    ),
    (
        "CreateCapacityProvider",
        r#"{"name": "spot", "autoScalingGroupProvider": {"autoScalingGroupArn": "workers"}}"#,
    ),
];

/// Masters without agents, so that only requests change the state.
struct Fixture {
    installation: Installation,
    pids: Vec<u32>,
}

impl Fixture {
    async fn start() -> Self {
        let installation = Installation::start(Options::without_agents()).await;
        workload::register_web(&installation, "web", "1").await;
        let pids = installation.file().masters.iter().map(|master| master.pid).collect();
        Self { installation, pids }
    }

    /// Starts a fixture that contains the setup resources.
    async fn populated() -> Self {
        let fixture = Self::start().await;
        for (operation, input) in SETUP_CALLS {
            let response = fixture.wire().call(operation, input.as_bytes()).await;
            assert_eq!(response.status, 200, "{operation}: {response:?}");
        }
        fixture
    }

    fn wire(&self) -> Wire {
        let file = self.installation.file();
        Wire::new(&file, &file.aws)
    }

    /// Returns a client for each master.
    fn wires(&self) -> Vec<Wire> {
        let file = self.installation.file();
        file.masters.iter().map(|master| Wire::new(&file, &master.aws)).collect()
    }

    /// Makes the calls concurrently across all masters and returns the responses in order.
    async fn call_all(&self, calls: Vec<(&'static str, String)>) -> Vec<HttpResponse> {
        let wires = self.wires();
        let mut callers = JoinSet::new();
        for number in 0..CALL_CONCURRENCY {
            let share: Vec<_> =
                calls.iter().cloned().enumerate().skip(number).step_by(CALL_CONCURRENCY).collect();
            let wire = wires[number % wires.len()].clone();
            callers.spawn(async move {
                let mut responses = Vec::new();
                for (position, (operation, input)) in share {
                    responses.push((position, wire.call(operation, input.as_bytes()).await));
                }
                responses
            });
        }
        let mut responses: Vec<(usize, HttpResponse)> =
            callers.join_all().await.into_iter().flatten().collect();
        responses.sort_by_key(|(position, _)| *position);
        responses.into_iter().map(|(_, response)| response).collect()
    }

    /// Returns all client-visible state, as reported by each master.
    async fn state(&self) -> Vec<String> {
        let mut bodies = Vec::new();
        for wire in self.wires() {
            for (list, input) in LISTS {
                bodies.push(wire.call(list, input.as_bytes()).await.body.to_string());
            }
        }
        bodies
    }

    /// Returns the last log index once it is stable. Audit records are appended shortly after their calls
    /// complete.
    async fn log_index(&self) -> u64 {
        let api = Api::first(&self.installation);
        let mut index = 0;
        let mut since = Instant::now();
        wait::until("the log index is stable", TIMEOUT, async || {
            let current = api.status().await.map_err(|status| status.to_string())?.last_log_index;
            if current != index {
                (index, since) = (current, Instant::now());
            }
            if since.elapsed() > AUDIT_SETTLE_TIME {
                Ok(index)
            } else {
                Err(format!("the index is {current}"))
            }
        })
        .await
    }

    /// Asserts that no master has restarted or panicked, and that all accept writes.
    async fn assert_healthy(&self) {
        let pids: Vec<u32> = self.installation.file().masters.iter().map(|master| master.pid).collect();
        assert_eq!(pids, self.pids, "no master was restarted");
        for entry in fs::read_dir(self.installation.data_dir().join("logs")).unwrap() {
            let log = fs::read_to_string(entry.unwrap().path()).unwrap();
            assert!(!log.contains("panicked"), "{log}");
        }
        for wire in self.wires() {
            let response = wire.call("CreateCluster", br#"{"clusterName":"alive"}"#).await;
            assert_eq!(response.status, 200, "{response:?}");
        }
    }
}
