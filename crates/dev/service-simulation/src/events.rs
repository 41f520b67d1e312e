//! Rules and schedules that start tasks. Each event and each slot passes its own tag to its task.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use barque_model::{Task, TaskId, Timestamp};
use barque_operations::Consistency;
use barque_outbox::stored::Delivery;
use barque_service_kit::{Error, Key, control, read};
use barque_state::{Event, State};
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::client::{Client, EMPTY_CLUSTER, ROLE};
use crate::workload::Workload;

/// A rule whose tasks always fit.
const LIVE: &str = "live";
/// A rule whose tasks never do.
const DEAD: &str = "dead";
/// A rule whose tasks wait for each other, and which the user keeps disabling.
const TOGGLED: &str = "toggled";
/// A recurring schedule whose tasks never fit.
const BLOCKED: &str = "blocked";

/// The time within which an event starts its task without faults. The dead target's backlog takes twice as long.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(3);
/// After a larger step of the installation's clock, deliveries may have expired.
const CLOCK_STEP_MS_MAX: u64 = 3_600_000;

#[derive(Default)]
pub(crate) struct Events {
    /// The tags whose event or schedule was acknowledged, each with the time before the call.
    promised: Mutex<BTreeMap<String, Timestamp>>,
    started: Mutex<BTreeMap<String, TaskId>>,
}

fn new_tag() -> String {
    format!("{:016x}", rand::random::<u64>())
}

fn overrides(tag: &str) -> String {
    json!({"containerOverrides": [{"name": "main", "environment": [{"name": "TAG", "value": tag}]}]})
        .to_string()
}

fn tag_of(task: &Task) -> Option<&String> {
    task.overrides.containers.first()?.environment.get("TAG")
}

fn target(cluster: &str, family: &str) -> Value {
    let arn = format!("arn:aws:ecs:us-east-1:000000000000:cluster/{cluster}");
    json!({"Arn": arn, "RoleArn": ROLE, "EcsParameters": {"TaskDefinitionArn": family}})
}

fn schedule(name: &str, expression: &str, tag: &str) -> Value {
    let mut target = target("default", "job");
    target["Input"] = overrides(tag).into();
    json!({"Name": name, "ScheduleExpression": expression, "FlexibleTimeWindow": {"Mode": "OFF"}, "Target": target})
}

fn events(rule: &str, tags: &[String]) -> Value {
    let entries =
        tags.iter().map(|tag| json!({"Source": rule, "DetailType": "Job", "Detail": overrides(tag)}));
    json!({"Entries": Vec::from_iter(entries)})
}

impl Workload for Events {
    const PAUSE_MS_MAX: u64 = 5000;

    async fn prepare(&self, client: &Client) {
        client.register("large", "bridge", json!({"memory": 5000, "command": ["sleep", "4"]})).await;
        for (rule, cluster, family) in
            [(LIVE, "default", "job"), (DEAD, EMPTY_CLUSTER, "job"), (TOGGLED, "default", "large")]
        {
            let mut target = target(cluster, family);
            target["Id"] = "1".into();
            target["InputPath"] = "$.detail".into();

            client
                .ok(
                    "events:PutRule",
                    json!({"Name": rule, "EventPattern": json!({"source": [rule]}).to_string()}),
                )
                .await;
            client.ok("events:PutTargets", json!({"Rule": rule, "Targets": [target]})).await;
        }

        let recurring = schedule("recurring", "cron(* * * * ? *)", "<aws.scheduler.scheduled-time>");
        client.ok("scheduler:CreateSchedule", recurring).await;

        let mut blocked = schedule(BLOCKED, "cron(* * * * ? *)", BLOCKED);
        blocked["Target"]["Arn"] = target(EMPTY_CLUSTER, "job")["Arn"].take();
        client.ok("scheduler:CreateSchedule", blocked).await;

        // Faults delay everything, so only now can a delay be attributed to the dead target.
        let backlog =
            [(); 6].map(|()| client.ok("events:PutEvents", events(DEAD, &[(); 10].map(|()| new_tag()))));
        futures::future::join_all(backlog).await;

        client.ok("events:PutEvents", events(LIVE, &[LIVE.to_owned()])).await;
        let started = client.wait_until(|_| self.started.lock().contains_key(LIVE));
        if tokio::time::timeout(DELIVERY_TIMEOUT, started).await.is_err() {
            client
                .oracle
                .violate("a dead target delays no other", format!("no task after {DELIVERY_TIMEOUT:?}"));
        }
    }

    async fn act(&self, client: &Client) -> Result<(), Error> {
        let tag = new_tag();
        let now = client.with_state(State::now);
        let choice = rand::random_range(0..5);

        let (action, input) = match choice {
            0 => ("events:PutEvents", events(LIVE, std::slice::from_ref(&tag))),
            1 => ("scheduler:CreateSchedule", schedule(&tag, "at(2020-01-01T00:00:00)", &tag)),
            2 => ("events:PutEvents", events(TOGGLED, &[(); 5].map(|()| new_tag()))),
            3 => ("events:EnableRule", json!({"Name": TOGGLED})),
            _ => ("events:DisableRule", json!({"Name": TOGGLED})),
        };

        let output = client.call(action, input).await?;
        if choice <= 1 && output["FailedEntryCount"] != 1 {
            self.promised.lock().insert(tag, now);
        }
        Ok(())
    }

    fn check(&self, client: &Client, state: &State, events: &[(u64, &Event)]) {
        let rule = Key::new("events:rule", format!("default/{TOGGLED}"));
        let is_disabled = control::index_values(state, &rule, "listens").next().is_none();
        let disabled_at =
            state.store().get(&rule).filter(|_| is_disabled).map_or(u64::MAX, |row| row.version);

        for (index, event) in events {
            let Some(task) = event.task().and_then(|it| state.task(it.task)) else { continue };
            let Some(tag) = tag_of(task) else { continue };
            client.count(
                if task.started_by.starts_with("events") { "task of an event" } else { "task of a slot" },
                tag,
            );

            if let Some(other) =
                self.started.lock().insert(tag.clone(), task.id).filter(|other| *other != task.id)
            {
                let found = format!("{tag} of {} has the tasks {other} and {}", task.started_by, task.id);
                client.oracle.violate("a slot or an event starts at most one task", found);
            }

            if matches!(event, Event::TaskStarted(_))
                && task.started_by.ends_with(TOGGLED)
                && *index > disabled_at
            {
                let found =
                    format!("entry {index} starts a task of the rule that entry {disabled_at} disabled");
                client.oracle.violate("a disabled rule starts no task", found);
            }
        }
    }

    async fn settle(&self, client: &Client) -> Result<Option<String>, Error> {
        read(&client.operations, Consistency::Linearizable, |view| {
            // A slot that was committed late overlaps its successor for a moment, so only a lasting backlog counts.
            let deliveries = view.list::<Delivery>("", None).flatten();
            let waiting =
                deliveries.filter(|it| it.queue.ends_with(BLOCKED) && it.expires_at_ms > view.now().0);
            if let count @ 2.. = waiting.count() {
                return Ok(Some(format!("{count} slots of one schedule wait for capacity")));
            }

            // An outage of all instances can put a delivery into a backoff that outlasts the run.
            let deliveries = view.list::<Delivery>("", None).flatten();
            let postponed: BTreeSet<_> =
                deliveries.filter(|it| it.due_at_ms > view.now().0).map(|it| it.value.payload).collect();

            let is_missing = |(tag, at): &(&String, &Timestamp)| {
                view.now().since_ms(**at) < CLOCK_STEP_MS_MAX
                    && !self.started.lock().contains_key(*tag)
                    && !postponed.contains(overrides(tag).as_bytes())
            };
            Ok(self
                .promised
                .lock()
                .iter()
                .find(is_missing)
                .map(|(tag, _)| format!("{tag} has started no task")))
        })
        .await
    }
}
