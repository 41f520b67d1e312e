//! Tests that a schedule starts one task per slot while leaders are killed.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use chaos_tests::api::{self, Api};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::workload::invoke;
use chaos_tests::{Installation, Options, Runtime, processes, workload};
use serde_json::json;

const SLOTS: u32 = 10;
const PERIOD: Duration = Duration::from_secs(60);

fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/services: slow"]
async fn ten_slots_start_ten_tasks_although_leader_is_killed_at_each() {
    let installation = Installation::start(Options::new(Runtime::Sim)).await;
    let api = Api::first(&installation);
    workload::register_web(&installation, "job", "1").await;
    let policy = |statement| json!({"Version": "2012-10-17", "Statement": statement}).to_string();
    let trust = policy(
        json!({"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"Service": "scheduler.amazonaws.com"}}),
    );
    let role =
        invoke(&api, "iam:CreateRole", json!({"RoleName": "job", "AssumeRolePolicyDocument": trust})).await;
    let allow = policy(json!({"Effect": "Allow", "Action": "ecs:RunTask", "Resource": "*"}));
    invoke(
        &api,
        "iam:PutRolePolicy",
        json!({"RoleName": "job", "PolicyName": "run", "PolicyDocument": allow}),
    )
    .await;
    let cluster = invoke(&api, "ecs:DescribeClusters", json!({})).await["clusters"][0]["clusterArn"].take();
    let start = Duration::from_secs(now().as_secs() + 3);
    let schedule = json!({
        "Name": "job",
        "ScheduleExpression": "rate(1 minute)",
        "StartDate": start.as_secs(),
        "EndDate": (start + PERIOD * (SLOTS - 1)).as_secs(),
        "ActionAfterCompletion": "DELETE",
        "FlexibleTimeWindow": {"Mode": "OFF"},
        "Target": {"Arn": cluster, "RoleArn": role["Role"]["Arn"], "EcsParameters": {"TaskDefinitionArn": "job"}},
    });
    invoke(&api, "scheduler:CreateSchedule", schedule).await;

    for slot in 0..SLOTS {
        let leader = installation.master(&api::leader(&installation).await);
        // The offsets spread the kills over the firing of the timer, the placement and the start.
        let kill_at = start + PERIOD * slot + Duration::from_millis(8) * slot;
        while now() < kill_at {
            // polls: the wall clock, which the schedule follows
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        processes::kill_now(leader.pid);
        wait::until("the master restarts", TIMEOUT, async || {
            if installation.master(&leader.name).pid == leader.pid {
                return Err("it has not been started".to_owned());
            }
            Api::new(&leader.grpc).status().await.map_err(|status| status.to_string())
        })
        .await;
    }
    let api = Api::first(&installation);
    wait::until("the schedule is complete", TIMEOUT, async || {
        let listed = invoke(&api, "scheduler:ListSchedules", json!({})).await;
        if listed["Schedules"] == json!([]) { Ok(()) } else { Err(listed) }
    })
    .await;
    let tasks = invoke(&api, "ecs:ListTasks", json!({"startedBy": "chronos-schedule/job"})).await;
    assert_eq!(tasks["taskArns"].as_array().map(Vec::len), Some(SLOTS as usize), "{tasks}");
}
