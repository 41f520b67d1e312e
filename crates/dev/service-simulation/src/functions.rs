//! A function that fails to start, as the target of the events of container instances.

use std::collections::BTreeMap;

use barque_agent::AgentConfig;
use barque_model::Attribute;
use barque_service_kit::Error;
use barque_simulation::Oracle;
use barque_state::{Event, State};
use parking_lot::Mutex;
use serde_json::json;

use crate::client::{Client, ROLE};
use crate::workload::Workload;

/// A function gets three attempts for each event. A gap in the feed of changes can repeat the event.
const TASKS_PER_EVENT_MAX: u64 = 6;

/// What a function needs, and what an agent reports only if it has a directory and an endpoint for tasks.
const CAPABILITIES: [&str; 4] = [
    barque_model::function::CAPABILITY,
    "com.amazonaws.ecs.capability.task-iam-role",
    "com.amazonaws.ecs.capability.logging-driver.awslogs",
    "ecs.capability.execution-role-awslogs",
];

#[derive(Default)]
pub(crate) struct Functions {
    /// The changes of instances that the function has not caused, by log index and subject, each with its term.
    outside_events: Mutex<BTreeMap<(u64, String), u64>>,
    /// The highest term that any master has seen.
    term: Mutex<u64>,
}

impl Workload for Functions {
    const PAUSE_MS_MAX: u64 = 10_000;

    fn start_agent(&self, config: &mut AgentConfig, _: Oracle) {
        config.attributes.extend(CAPABILITIES.map(|name| Attribute { name: name.to_owned(), value: None }));
    }

    async fn prepare(&self, client: &Client) {
        let function = json!({"FunctionName": "broken", "Role": ROLE, "PackageType": "Image",
            "Code": {"ImageUri": "registry.invalid/broken:1"}});
        let arn = client.ok("lambda:CreateFunction", function).await["FunctionArn"].take();

        let pattern = json!({"detail-type": ["ECS Container Instance State Change"]}).to_string();
        client.ok("events:PutRule", json!({"Name": "instances", "EventPattern": pattern})).await;
        client
            .ok(
                "events:PutTargets",
                json!({"Rule": "instances", "Targets": [{"Id": "1", "Arn": arn, "RoleArn": ROLE}]}),
            )
            .await;

        client.ok("ecs:RunTask", json!({"taskDefinition": "job"})).await;
        client.wait_until(|state| state.tasks().count() > 1).await;
    }

    async fn act(&self, client: &Client) -> Result<(), Error> {
        if rand::random_ratio(1, 10) {
            client.call("ecs:RunTask", json!({"taskDefinition": "job"})).await?;
        }
        Ok(())
    }

    fn check(&self, client: &Client, state: &State, events: &[(u64, &Event)]) {
        let mut term = self.term.lock();
        *term = client.operations.replica().consensus().watch_leader().borrow().term.max(*term);

        let mut outside_events = self.outside_events.lock();
        for (index, event) in events {
            let task = event.task().and_then(|it| state.task(it.task));

            if let Some(task) = task.filter(|task| task.started_by == "lambda") {
                let count = client.count("task of a function", task.id);

                // Delivery is at least once, so each election can repeat the attempt in progress.
                let allowed = outside_events.values().map(|since| TASKS_PER_EVENT_MAX + *term - since);
                if count as u64 > allowed.sum::<u64>() {
                    let found = format!("{} events have started {count} tasks", outside_events.len());
                    client.oracle.violate("an outside event causes a bounded amount of work", found);
                }
            } else if event.instance().is_some()
                || matches!(event, Event::TaskStarted(_) | Event::TaskStopped(_))
            {
                outside_events.entry((*index, event.id())).or_insert(*term);
            }
        }
    }

    async fn settle(&self, _: &Client) -> Result<Option<String>, Error> {
        Ok(None)
    }
}
