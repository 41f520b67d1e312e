//! The effect of policies and scheduled actions on the desired count.

use super::*;

fn details(activity: &Value) -> Value {
    serde_json::from_str(activity["Details"].as_str().unwrap()).unwrap()
}

#[tokio::test]
async fn tracking_scales_out_and_explains_it() {
    let scaled = Scaled::start(4, 1, 10).await;
    let configuration = json!({"metricNames": ["CPUUtilization"], "resolutionSeconds": 20});
    scaled.update_service(json!({"monitoring": {"metricConfigurations": [configuration]}})).await.unwrap();
    let metric = predefined("ECSServiceAverageCPUUtilizationHighResolution");
    let alarms = scaled.put_policy(tracking("cpu", 60.0, metric)).await;
    let shapes: Vec<_> =
        scaled.alarms().await.iter().map(|it| (it.period_s(), it.evaluation_periods, it.threshold)).collect();
    assert_eq!(shapes, [(20, 3, 60.0), (20, 15, 54.0)]);

    scaled.evaluate(&alarms[0], &[70.0, 90.0, 90.0]).await;
    assert_eq!(scaled.reconcile().await, 6);
    let activity = &scaled.activities().await[0];
    assert_eq!(activity["StatusCode"], "InProgress");
    assert_eq!(activity["Cause"], format!("monitor alarm {} in state ALARM triggered policy cpu", alarms[0]));
    let expected = json!({"previousCount": 4, "desiredCount": 6, "metricValue": 90.0, "calculation": "ceil(4 * 90 / 60) = 6"});
    assert_eq!(details(activity), expected);

    scaled.run_tasks(6).await;
    scaled.evaluate(&alarms[0], &[90.0; 3]).await;
    assert_eq!(scaled.reconcile().await, 6);
    assert_eq!(scaled.activities().await[0]["StatusCode"], "Successful");
}

#[tokio::test]
async fn step_policy_applies_each_trigger_once() {
    let scaled = Scaled::start(1, 1, 4).await;
    let steps = json!([{"MetricIntervalLowerBound": 0, "ScalingAdjustment": 2}]);
    let configuration =
        json!({"AdjustmentType": "ChangeInCapacity", "StepAdjustments": steps, "Cooldown": 0});
    let policy = scaled
        .call(
            "PutScalingPolicy",
            json!({"PolicyName": "up", "StepScalingPolicyConfiguration": configuration}),
        )
        .await;
    let alarm = json!({
        "AlarmName": "busy", "Namespace": "Jobs", "MetricName": "Backlog", "Statistic": "Sum", "Period": 60,
        "EvaluationPeriods": 1, "Threshold": 5, "ComparisonOperator": "GreaterThanThreshold", "AlarmActions": [policy["PolicyARN"]],
    });
    scaled.master.ok("cloudwatch:PutMetricAlarm", alarm).await;
    scaled
        .master
        .ok(
            "cloudwatch:SetAlarmState",
            json!({"AlarmName": "busy", "StateValue": "ALARM", "StateReason": "test"}),
        )
        .await;
    // Two leaders overlap, and a third follows.
    assert_eq!(tokio::join!(scaled.reconcile(), scaled.reconcile()), (3, 3));
    scaled.run_tasks(3).await;
    assert_eq!((scaled.reconcile().await, scaled.activities().await.len()), (3, 1));

    scaled.evaluate("busy", &[9.0]).await;
    assert_eq!(scaled.reconcile().await, 4);
    let formula = "9 - 5 = 4 is in the step from 0 to inf, so 3 + 2 = 5, limited to the maximum of 4";
    assert_eq!(details(&scaled.activities().await[0])["calculation"], formula);
    scaled.update_service(json!({"desiredCount": 1})).await.unwrap();
    assert_eq!(scaled.reconcile().await, 1);
    assert_eq!(scaled.activities().await[0]["StatusCode"], "Overridden");
}

#[tokio::test]
async fn target_polls_only_while_a_change_is_held_back() {
    let scaled = Scaled::start(3, 1, 4).await;
    let steps = json!([{"MetricIntervalUpperBound": 0, "ScalingAdjustment": -1}]);
    let configuration =
        json!({"AdjustmentType": "ChangeInCapacity", "StepAdjustments": steps, "Cooldown": 300});
    let input = json!({"PolicyName": "down", "StepScalingPolicyConfiguration": configuration});
    let policy = scaled.call("PutScalingPolicy", input).await;

    let alarm = json!({
        "AlarmName": "idle", "Namespace": "Jobs", "MetricName": "Backlog", "Statistic": "Sum", "Period": 60,
        "EvaluationPeriods": 1, "Threshold": 5, "ComparisonOperator": "LessThanThreshold", "AlarmActions": [policy["PolicyARN"]],
    });
    scaled.master.ok("cloudwatch:PutMetricAlarm", alarm).await;
    scaled.evaluate("idle", &[0.0]).await;
    assert_eq!(scaled.reconcile().await, 2);
    scaled.run_tasks(2).await;

    let polls =
        async || reconcile(&scaled.master.operations, RESOURCE_ID, scaled.now_ms()).await.unwrap().is_some();
    scaled.evaluate("idle", &[0.0]).await;
    assert!(polls().await, "only the cooldown prevents the next step");

    scaled.call("RegisterScalableTarget", json!({"MinCapacity": 2})).await;
    assert!(!polls().await, "the service is at its minimum");
}

#[tokio::test]
async fn scale_in_that_would_exceed_the_target_does_not_happen() {
    let mut scaled = Scaled::start(2, 1, 10).await;
    let alarms = scaled.put_policy(cpu(50.0)).await;
    scaled.ahead_ms = 60 * MINUTE_MS;
    scaled.evaluate(&alarms[1], &[40.0; 15]).await;
    let before = scaled.master.rows();
    assert_eq!(scaled.reconcile().await, 2);
    assert!(scaled.master.rows() == before);
    scaled.evaluate(&alarms[1], &[20.0; 15]).await;
    assert_eq!(scaled.reconcile().await, 1);
}

#[tokio::test]
async fn scale_in_waits_for_a_policy_without_data_and_ignores_old_triggers() {
    let mut scaled = Scaled::start(4, 1, 10).await;
    let cpu = scaled.put_policy(cpu(50.0)).await;
    let queue = scaled.put_policy(queue(10.0)).await;
    scaled.ahead_ms = 20 * MINUTE_MS;
    scaled.evaluate(&cpu[1], &[5.0; 15]).await;
    assert_eq!(scaled.reconcile().await, 4);
    scaled.ahead_ms += 5 * MINUTE_MS;
    scaled.evaluate(&queue[1], &[6.0; 15]).await;
    assert_eq!(scaled.reconcile().await, 4, "the CPU has had no data for five minutes");
    scaled.evaluate(&cpu[1], &[5.0; 15]).await;
    assert_eq!(scaled.reconcile().await, 3);
}

#[tokio::test]
async fn metric_that_has_stopped_does_not_scale_in() {
    let mut scaled = Scaled::start(4, 1, 10).await;
    let alarms = scaled.put_policy(cpu(50.0)).await;
    scaled.ahead_ms = 60 * MINUTE_MS;
    scaled.evaluate(&alarms[1], &[5.0]).await;
    let caller = barque_monitoring::caller();
    let age = transact(&scaled.master.operations, &caller, |tx| {
        let mut alarm = tx.get::<Alarm>(&alarms[1])?.unwrap().value;
        alarm.trigger.as_mut().unwrap().newest_period_end_ms -= 14 * MINUTE_MS;
        tx.put(&alarm)
    });
    age.await.unwrap();
    assert_eq!(scaled.reconcile().await, 4);
    scaled.evaluate(&alarms[1], &[5.0]).await;
    assert_eq!(scaled.reconcile().await, 1);
}

#[tokio::test]
async fn disconnected_agent_prevents_scale_in() {
    let scaled = Scaled::start(4, 1, 10).await;
    let steps = json!([{"MetricIntervalUpperBound": 0, "ScalingAdjustment": -1}]);
    let configuration = json!({"AdjustmentType": "ChangeInCapacity", "StepAdjustments": steps});
    let policy = json!({"PolicyName": "down", "StepScalingPolicyConfiguration": configuration});
    let alarm = json!({
        "AlarmName": "idle", "Namespace": "Jobs", "MetricName": "Backlog", "Statistic": "Sum", "Period": 60,
        "EvaluationPeriods": 1, "Threshold": 5, "ComparisonOperator": "LessThanThreshold",
        "AlarmActions": [scaled.call("PutScalingPolicy", policy).await["PolicyARN"]],
    });
    scaled.master.ok("cloudwatch:PutMetricAlarm", alarm).await;
    for (is_connected, expected) in [(false, 4), (true, 3)] {
        let command =
            barque_state::command::SetInstancesConnected { changes: vec![(INSTANCE, is_connected)] };
        scaled.master.propose(Command::SetInstancesConnected(command)).await;
        scaled.evaluate("idle", &[1.0]).await;
        assert_eq!(scaled.reconcile().await, expected);
    }
}

#[tokio::test]
async fn rollout_at_constant_load_keeps_the_desired_count() {
    let mut scaled = Scaled::start(2, 1, 10).await;
    let alarms = scaled.put_policy(cpu(60.0)).await;
    scaled.update_service(json!({"forceNewDeployment": true})).await.unwrap();
    scaled.ahead_ms = 20 * MINUTE_MS;
    for running in [4, 2] {
        scaled.run_tasks(running).await;
        scaled.evaluate(&alarms[1], &[14.0; 15]).await;
        assert_eq!(scaled.reconcile().await, 2);
    }
}

#[tokio::test]
async fn scales_to_zero_and_back_on_one_point() {
    let mut scaled = Scaled::start(1, 0, 10).await;
    let alarms = scaled.put_policy(queue(10.0)).await;
    let high =
        async |scaled: &Scaled| scaled.alarms().await.first().map(|it| (it.threshold, it.evaluation_periods));
    scaled.ahead_ms = 20 * MINUTE_MS;
    scaled.evaluate(&alarms[1], &[0.0; 15]).await;
    assert_eq!((scaled.reconcile().await, high(&scaled).await), (0, Some((0.0, 1))));
    scaled.run_tasks(0).await;
    scaled.evaluate(&alarms[1], &[]).await;
    scaled.evaluate(&alarms[0], &[250.0]).await;
    assert_eq!((scaled.reconcile().await, high(&scaled).await), (1, Some((10.0, 3))));
}

#[tokio::test]
async fn suspension_holds_back_policies_and_schedules() {
    let scaled = Scaled::start(2, 1, 10).await;
    let alarms = scaled.put_policy(cpu(50.0)).await;
    let state = json!({"DynamicScalingOutSuspended": true, "ScheduledScalingSuspended": true});
    scaled.call("RegisterScalableTarget", json!({"SuspendedState": state})).await;
    let action = json!({"ScheduledActionName": "now", "Schedule": "rate(1 day)", "ScalableTargetAction": {"MinCapacity": 9}});
    scaled.call("PutScheduledAction", action).await;
    scaled.evaluate(&alarms[0], &[75.0; 3]).await;
    assert_eq!(scaled.reconcile().await, 2);
    let state = json!({"DynamicScalingOutSuspended": false, "ScheduledScalingSuspended": false});
    scaled.call("RegisterScalableTarget", json!({"SuspendedState": state})).await;
    assert_eq!(scaled.reconcile().await, 3, "the skipped slot does not run later");
}

#[tokio::test]
async fn missed_scheduled_actions_run_once_in_the_order_of_their_latest_slots() {
    let mut scaled = Scaled::start(2, 1, 10).await;
    for (name, delay_s, min, max) in [("day", 1200, 5, 8), ("night", 600, 0, 1)] {
        let action = json!({
            "ScheduledActionName": name, "Schedule": "rate(1 hour)", "StartTime": scaled.now_ms() / 1000 + delay_s,
            "ScalableTargetAction": {"MinCapacity": min, "MaxCapacity": max},
        });
        scaled.call("PutScheduledAction", action).await;
    }
    assert_eq!(scaled.reconcile().await, 2);
    scaled.ahead_ms = 210 * MINUTE_MS;
    assert_eq!(tokio::join!(scaled.reconcile(), scaled.reconcile()), (5, 5));
    let causes: Vec<_> = scaled.activities().await.iter().map(|activity| activity["Cause"].clone()).collect();
    let expected = [
        "minimum capacity was set to 5",
        "scheduled action name day was triggered",
        "scheduled action name night was triggered",
    ];
    assert_eq!(causes, expected);
    scaled.ahead_ms = 255 * MINUTE_MS;
    assert_eq!(scaled.reconcile().await, 1);
}

#[tokio::test]
async fn registration_clamps_at_once_and_activities_are_bounded() {
    let scaled = Scaled::start(0, 1, 100).await;
    assert_eq!(scaled.service().desired_count, 1);
    for min in 2..=52 {
        scaled.call("RegisterScalableTarget", json!({"MinCapacity": min})).await;
    }
    let output = scaled.call("DescribeScalingActivities", json!({})).await;
    assert_eq!((output["ScalingActivities"].as_array().unwrap().len(), output.get("NextToken")), (50, None));
    assert_eq!(output["ScalingActivities"][0]["Description"], "Setting desired count to 52.");
    scaled.update_service(json!({"desiredCount": 3})).await.unwrap();
    assert_eq!(scaled.reconcile().await, 3, "a count that was set by hand stays");
}

#[tokio::test]
async fn deleting_the_service_deletes_its_scaling() {
    let scaled = Scaled::start(0, 1, 10).await;
    scaled.put_policy(cpu(50.0)).await;
    ecs(&scaled.master, "DeleteService", json!({"cluster": "scaled", "service": "web", "force": true}))
        .await
        .unwrap();
    scaled.reconcile().await;
    assert_eq!(scaled.alarms().await, []);
    let remains = |state: &barque_state::State| {
        state.store().rows().any(|it| it.row.key.kind.starts_with("application-"))
    };
    assert!(!scaled.master.operations.replica().with_state(remains));
}
