//! Target for the agent's HTTP endpoints: task metadata, credentials and introspection.

use super::master::Master;
use super::request::send;
use axum::Router;
use barque_agent::RoleCredentials;
use barque_agent::simulation::OfflineRouters;
use barque_model::{Task, TaskDefinition, TaskId};
use barque_runtime_sim::{SimConfig, SimRuntime};
use std::sync::{Arc, LazyLock};
use tokio::runtime::Runtime;

/// Setup calls for two tasks, one with its own network namespace and one on the host network.
const SETUP_CALLS: [(&str, &str); 5] = [
    (
        "RegisterContainerInstance",
        r#"{"totalResources": [{"name": "CPU", "type": "INTEGER", "integerValue": 4096},
            {"name": "MEMORY", "type": "INTEGER", "integerValue": 4096}],
            "attributes": [{"name": "com.amazonaws.ecs.capability.task-iam-role"}]}"#,
    ),
    (
        "RegisterTaskDefinition",
        r#"{"family": "own", "taskRoleArn": "arn:aws:iam::000000000000:role/own", "containerDefinitions": [
            {"name": "web", "image": "web", "memory": 8}, {"name": "side", "image": "side", "memory": 8}]}"#,
    ),
    (
        "RegisterTaskDefinition",
        r#"{"family": "host", "networkMode": "host",
            "containerDefinitions": [{"name": "web", "image": "web", "memory": 8}]}"#,
    ),
    ("RunTask", r#"{"taskDefinition": "own"}"#),
    ("RunTask", r#"{"taskDefinition": "host"}"#),
];

static AGENT: LazyLock<Agent> = LazyLock::new(Agent::start);

struct Agent {
    runtime: Runtime,
    own: TaskId,
    host: TaskId,
    /// Placeholders that inputs use for IDs, which are generated at each start.
    placeholders: Vec<(&'static str, String)>,
    /// Router for the isolated task's container, which must reveal nothing about the other task.
    container_router: Router,
    host_router: Router,
    introspection_router: Router,
}

impl Agent {
    /// Creates the tasks by sending ECS requests to a real master.
    fn start() -> Self {
        let master = Master::start();
        master.create_task_role("own");
        for (operation, input) in SETUP_CALLS {
            let (status, body) = master.call_aws(operation, input.as_bytes());
            assert!(status == 200 && !body.contains("reason"), "{operation}: {body}");
        }
        let tasks = master.operations.replica().with_state(|state| {
            let tasks = state.tasks().map(|task| {
                let definition =
                    state.task_definition(&task.definition).expect("the task definition should exist");
                (Task::clone(task), TaskDefinition::clone(definition))
            });
            tasks.collect::<Vec<_>>()
        });
        let task_id_of = |family: &str| {
            let found = tasks.iter().find(|(task, _)| task.definition.family.to_string() == family);
            found.expect("the task should have been started").0.id
        };
        let own = task_id_of("own");
        let host = task_id_of("host");
        let credentials = RoleCredentials {
            access_key_id: "AKIAIOSFODNN7EXAMPLE".into(),
            secret_access_key: "secret".into(),
            session_token: String::new(),
        };
        let sim_runtime = Arc::new(SimRuntime::new(SimConfig::default()));
        let routers = OfflineRouters::new(sim_runtime, tasks, credentials);
        let placeholders = vec![
            ("{web}", routers.path_id(own, "web")),
            ("{side}", routers.path_id(own, "side")),
            ("{host}", routers.path_id(host, "web")),
            ("{task}", own.to_string()),
        ];
        let container_router = routers.container_router(own, "web");
        let host_router = routers.host_router();
        let introspection_router = routers.introspection_router();
        let agent = Self {
            runtime: master.runtime,
            own,
            host,
            placeholders,
            container_router,
            host_router,
            introspection_router,
        };
        // Verify the setup, or every request would be rejected and nothing tested.
        for path in ["/v4/{web}/task", "/v2/credentials/{web}"] {
            let response = agent.request(&agent.container_router, &format!("GET {path}"), b"");
            assert!(matches!(response, Some((200, _))), "{path}: {response:?}");
        }
        agent
    }

    fn expand(&self, text: &str) -> String {
        self.placeholders
            .iter()
            .fold(text.to_owned(), |text, (placeholder, id)| text.replace(placeholder, id))
    }

    /// Sends a request after replacing the ID placeholders.
    fn request(&self, router: &Router, head: &str, body: &[u8]) -> Option<(u16, String)> {
        let head = self.expand(head);
        send(&self.runtime, router, &head, body)
    }
}

/// Checks that responses never reveal another task, and that the only server errors are those caused by the
/// absent master and the failed lookups that Amazon's agent also reports with status 500.
pub fn endpoint(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let (head, body) = text.split_once("\n\n").unwrap_or((&text, ""));
    let agent = &*AGENT;
    for (router, others) in [
        (&agent.container_router, Some(agent.host)),
        (&agent.host_router, Some(agent.own)),
        (&agent.introspection_router, None),
    ] {
        let Some((status, response_body)) = agent.request(router, head, body.as_bytes()) else { return };
        let is_failed_lookup = status == 500 && response_body.contains("nable to get");
        assert!(status < 500 || is_failed_lookup || [503, 504].contains(&status), "{status} {response_body}");
        // A response may echo an ID from the request.
        let reveals = |id: String| response_body.contains(&id) && !agent.expand(&text).contains(&id);
        let is_leaked = others.is_some_and(|other| reveals(other.to_string()));
        assert!(!is_leaked, "the response reveals another task: {response_body}");
    }
}
