//! What containers and people on a machine ask its agent over HTTP.

use super::master::Master;
use super::request::ask;
use axum::Router;
use barque_agent::RoleCredentials;
use barque_agent::simulation::ClosedDoors;
use barque_model::{Task, TaskDefinition, TaskId};
use barque_runtime_sim::{SimConfig, SimRuntime};
use std::sync::{Arc, LazyLock};
use tokio::runtime::Runtime;

/// One task has a network of its own, the other one that of the machine.
const SETTING: [(&str, &str); 5] = [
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
    /// What stands in inputs for ids, which are drawn at each start.
    words: Vec<(&'static str, String)>,
    /// Whoever comes here must hear nothing of the other task.
    of_own: Router,
    of_machine: Router,
    of_people: Router,
}

impl Agent {
    /// Its tasks are those that a master makes of ECS's own words.
    fn start() -> Self {
        let master = Master::start();
        for (operation, input) in SETTING {
            let (status, body) = master.call_aws(operation, input.as_bytes());
            assert!(status == 200 && !body.contains("reason"), "{operation}: {body}");
        }
        let tasks = master.operations.replica().with_state(|state| {
            let tasks = state.tasks().map(|task| {
                let definition = state.task_definition(&task.definition).expect("a task has its definition");
                (Task::clone(task), TaskDefinition::clone(definition))
            });
            tasks.collect::<Vec<_>>()
        });
        let of = |family: &str| {
            let found = tasks.iter().find(|(task, _)| task.definition.family.to_string() == family);
            found.expect("it was started").0.id
        };
        let (own, host) = (of("own"), of("host"));
        let credentials = RoleCredentials {
            access_key_id: "AKIAIOSFODNN7EXAMPLE".into(),
            secret_access_key: "secret".into(),
            session_token: String::new(),
        };
        let machine = Arc::new(SimRuntime::new(SimConfig::default()));
        let doors = ClosedDoors::new(machine, tasks, credentials);
        let words = vec![
            ("{web}", doors.path_id(own, "web")),
            ("{side}", doors.path_id(own, "side")),
            ("{host}", doors.path_id(host, "web")),
            ("{task}", own.to_string()),
        ];
        let (of_own, of_machine) = (doors.of_container(own, "web"), doors.of_machine());
        let of_people = doors.of_people();
        let agent = Self { runtime: master.runtime, own, host, words, of_own, of_machine, of_people };
        // Otherwise everything would be refused, and nothing tried.
        for path in ["/v4/{web}/task", "/v2/credentials/{web}"] {
            let told = agent.ask(&agent.of_own, &format!("GET {path}"), b"");
            assert!(matches!(told, Some((200, _))), "{path}: {told:?}");
        }
        agent
    }

    /// Asks for somebody who knows the ids.
    fn ask(&self, router: &Router, head: &str, body: &[u8]) -> Option<(u16, String)> {
        let head = self.words.iter().fold(head.to_owned(), |head, (word, id)| head.replace(word, id));
        ask(&self.runtime, router, &head, body)
    }
}

/// Whoever asks is told what is his, or why not. What is wrong is never the agent, unless he asks for a master: there is none.
pub fn endpoint(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let (head, body) = text.split_once("\n\n").unwrap_or((&text, ""));
    let agent = &*AGENT;
    for (router, others) in
        [(&agent.of_own, Some(agent.host)), (&agent.of_machine, Some(agent.own)), (&agent.of_people, None)]
    {
        let Some((status, answer)) = agent.ask(router, head, body.as_bytes()) else { return };
        assert!(status < 500 || [503, 504].contains(&status), "{status} {answer}");
        // An answer may repeat what the question said.
        let is_news = |id: String| answer.contains(&id) && !text.contains(&id);
        let is_told = others.is_some_and(|other| is_news(other.to_string()));
        assert!(!is_told, "somebody hears of a task that is not his: {answer}");
    }
}
