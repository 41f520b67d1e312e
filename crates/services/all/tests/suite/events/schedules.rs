//! Schedules that start tasks.

use serde_json::{Value, json};

use super::{Fixture, ecs_target};

fn schedule(expression: &str) -> Value {
    json!({"Name": "job", "ScheduleExpression": expression, "FlexibleTimeWindow": {"Mode": "OFF"}, "Target": ecs_target(1)})
}

#[tokio::test]
async fn task_without_capacity_is_retried_and_complete_schedule_is_deleted() {
    let fixture = Fixture::start().await;
    let mut input = schedule("at(2020-01-01T00:00:00)");
    input["ActionAfterCompletion"] = "DELETE".into();
    fixture.ok("scheduler:CreateSchedule", input).await;
    fixture.until_failure("No Container Instances").await;
    fixture.add_instance().await;
    fixture.until("the schedule is deleted", || fixture.rows("scheduler:schedule").is_empty()).await;
    assert_eq!(fixture.task_count(), 1);
}

#[tokio::test]
async fn only_latest_slot_runs_after_outage_although_workers_overlap() {
    let mut fixture = Fixture::start().await;
    fixture.workers.shutdown().await;
    fixture.add_instance().await;
    fixture.ok("scheduler:CreateSchedule", schedule("rate(1 hour)")).await;
    let time = |field: &str| fixture.rows("events:timer")[0][field].as_str().unwrap().parse::<u64>().unwrap();
    let first_ms = time("nextRunAtMs");

    // Moving the timer three hours back is equivalent to an outage of that length.
    let replica = fixture.master.operations.replica();
    let store = replica.with_state(|state| state.store().clone());
    let mut row = (*store.rows().find(|each| each.row.key.kind == "events:timer").unwrap().row).clone();
    for field in [8, 9] {
        let encode = |time_ms: u64| {
            let mut bytes = Vec::new();
            prost::encoding::uint64::encode(field, &time_ms, &mut bytes);
            bytes
        };
        let old = encode(first_ms);
        let new = encode(first_ms - 3 * 3_600_000);
        let start = row.body.windows(old.len()).position(|window| window == old).unwrap();
        row.body.splice(start..start + old.len(), new);
    }
    let writes = vec![barque_state::store::Write::Put { row: row.into(), quota: 1 }];
    let commit = barque_state::store::Commit {
        level: barque_state::store::BASE_LEVEL,
        conditions: Vec::new(),
        writes,
    };
    fixture.master.propose(barque_state::Command::Commit(commit)).await;

    fixture.start_workers();
    fixture.start_workers();
    let is_done = || fixture.task_count() > 0 && fixture.rows("events:delivery").is_empty();
    fixture.until("the late run has started", is_done).await;
    let timer = &fixture.rows("events:timer")[0];
    assert_eq!(timer["lastRunAtMs"], first_ms.to_string());
    assert_eq!(timer["nextRunAtMs"], (first_ms + 3_600_000).to_string());
    assert_eq!(fixture.task_count(), 1);
}

#[tokio::test]
async fn run_waits_only_until_the_next_slot_or_until_its_schedule_is_disabled() {
    let fixture = Fixture::start().await;
    let mut input = schedule("rate(1 hour)");
    fixture.ok("scheduler:CreateSchedule", input.clone()).await;
    fixture.until_failure("No Container Instances").await;

    let time = |kind, field: &str| fixture.rows(kind)[0][field].as_str().unwrap().parse::<u64>().unwrap();
    let excess_ms = time("events:delivery", "expiresAtMs").abs_diff(time("events:timer", "nextRunAtMs"));
    assert!(excess_ms < 3_600_000, "the run outlasts two further slots");

    input["State"] = "DISABLED".into();
    fixture.ok("scheduler:UpdateSchedule", input).await;
    fixture.add_instance().await;
    fixture.until("the run is discarded", || fixture.rows("events:delivery").is_empty()).await;
    assert_eq!(fixture.task_count(), 0);
}

#[tokio::test]
async fn enabling_a_schedule_again_does_not_revive_its_waiting_run() {
    let mut fixture = Fixture::start().await;
    let mut input = schedule("at(2020-01-01T00:00:00)");
    fixture.ok("scheduler:CreateSchedule", input.clone()).await;
    fixture.until_failure("No Container Instances").await;
    fixture.workers.shutdown().await;

    for state in ["DISABLED", "ENABLED"] {
        input["State"] = state.into();
        fixture.ok("scheduler:UpdateSchedule", input.clone()).await;
    }

    fixture.add_instance().await;
    fixture.start_workers();
    fixture.until("the run is discarded", || fixture.rows("events:delivery").is_empty()).await;
    assert_eq!(fixture.task_count(), 0);
}
