//! Auto Scaling groups and their launch templates.

mod fleet;

use std::sync::atomic::Ordering;

use barque_model::InstanceStatus;
use barque_operations::Consistency;
use barque_service_kit::Code;
use serde_json::{Value, json};

use fleet::{Fleet, USER_DATA};

fn contains(text: &Value, part: &str) -> bool {
    text.as_str().is_some_and(|text| text.contains(part))
}

#[tokio::test]
async fn launches_across_zones_with_template_role_and_tags() {
    let fleet = Fleet::start().await;
    let tag = |key, propagates| json!({"ResourceId": "workers", "Key": key, "Value": "x", "PropagateAtLaunch": propagates});
    fleet
        .master
        .ok("autoscaling:CreateOrUpdateTags", json!({"Tags": [tag("team", true), tag("cost", false)]}))
        .await;
    fleet.resize(2).await;

    let mut launched = fleet.driver.launched.lock().unwrap().clone();
    launched.sort_by_key(|launch| launch.zone.clone());
    assert_eq!(
        Vec::from_iter(launched.iter().map(|launch| launch.zone.as_str())),
        ["us-east-1a", "us-east-1b"]
    );
    let launch = &launched[0];
    assert_eq!((launch.user_data.as_slice(), launch.image_id.as_str()), (b"echo hello".as_slice(), "ami-1"));
    assert_eq!(launch.size.map(|size| (size.cpu_units, size.memory_mib)), Some((4096, 8192)));
    assert_eq!(
        Vec::from_iter(launch.tags.iter().map(|tag| tag.key.as_str())),
        ["aws:autoscaling:groupName", "team"]
    );
    assert!(launch.credentials.is_some() && launch.is_user_data_trusted);

    let id = format!("{:0>32}", &launch.name[2..]);
    let profile =
        fleet.master.operations.instance_profile(None, &id, Consistency::Linearizable).await.unwrap();
    assert_eq!(profile.unwrap().name, "hosts");
    let filters = json!({"Filters": [{"Name": "availability-zone", "Values": ["us-east-1a"]}]});
    let described = fleet.master.ok("ec2:DescribeInstances", filters).await;
    assert_eq!(described["Reservations"][0]["Instances"][0]["InstanceId"], launch.name);
    let activity = &fleet.activities().await[0];
    assert!(
        contains(&activity["Cause"], "a user request changed the desired capacity from 0 to 2"),
        "{activity}"
    );
    assert_eq!(activity["StatusCode"], "Successful");
    let is_plain =
        |row: &String| row.contains(format!("{:?}", USER_DATA.as_bytes()).trim_matches(['[', ']']));
    assert!(!fleet.master.rows().iter().any(is_plain));
}

#[tokio::test]
async fn hooks_hold_instances_and_scale_in_spares_protected() {
    let fleet = Fleet::start().await;
    let kept = fleet.resize(1).await[0]["InstanceId"].clone();
    fleet.call("SetInstanceProtection", json!({"InstanceIds": [kept], "ProtectedFromScaleIn": true})).await;
    for name in ["LAUNCHING", "TERMINATING"] {
        let hook = json!({"LifecycleHookName": name, "LifecycleTransition": format!("autoscaling:EC2_INSTANCE_{name}")});
        fleet.call("PutLifecycleHook", hook).await;
    }
    let complete = async |hook: &str, id: &Value| {
        let input = json!({"LifecycleHookName": hook, "InstanceId": id, "LifecycleActionResult": "CONTINUE"});
        fleet.call("CompleteLifecycleAction", input).await
    };
    fleet.call("SetDesiredCapacity", json!({"DesiredCapacity": 2})).await;
    let added = fleet.until_states(&["InService", "Pending:Wait"]).await[1]["InstanceId"].clone();
    complete("LAUNCHING", &added).await;
    fleet.until_states(&["InService", "InService"]).await;

    fleet.call("SetDesiredCapacity", json!({"DesiredCapacity": 0})).await;
    let replica = fleet.master.operations.replica();
    let is_draining =
        || replica.with_state(|state| state.instances().any(|each| each.status == InstanceStatus::Draining));
    fleet.until(async || is_draining().then_some(())).await;
    fleet
        .call(
            "RecordLifecycleActionHeartbeat",
            json!({"LifecycleHookName": "TERMINATING", "InstanceId": added}),
        )
        .await;
    assert!(fleet.driver.terminated.lock().unwrap().is_empty());
    complete("TERMINATING", &added).await;
    assert_eq!(fleet.until_states(&["InService"]).await[0]["InstanceId"], kept);
    assert_eq!(json!(*fleet.driver.terminated.lock().unwrap()), json!([added]));
    assert!(!is_draining(), "the container instance is deregistered");

    let delete = json!({"AutoScalingGroupName": "workers"});
    assert_eq!(
        fleet.master.rejected("autoscaling:DeleteAutoScalingGroup", delete).await.code.json_name(),
        "ResourceInUse"
    );
    fleet.call("DeleteAutoScalingGroup", json!({"ForceDelete": true})).await;
    fleet.until(async || fleet.group().await.is_null().then_some(())).await;
    assert_eq!(json!(*fleet.driver.terminated.lock().unwrap()), json!([added, kept]));
}

#[tokio::test]
async fn replaces_unhealthy_instance_and_reports_driver_failure() {
    let mut fleet = Fleet::start().await;
    let first = fleet.resize(1).await[0]["InstanceId"].clone();
    fleet.driver.is_broken.store(true, Ordering::Relaxed);
    fleet
        .master
        .ok("autoscaling:SetInstanceHealth", json!({"InstanceId": first, "HealthStatus": "Unhealthy"}))
        .await;
    fleet.until_states(&["Pending", "Terminating:Proceed"]).await;
    fleet.restart_control_loop().await;
    let failed = fleet
        .until(async || Some(fleet.activities().await[0].take()).filter(|it| it["StatusCode"] == "Failed"))
        .await;
    assert!(
        contains(&failed["StatusMessage"], "out of machines") && contains(&failed["Cause"], "unhealthy"),
        "{failed}"
    );

    fleet.driver.is_broken.store(false, Ordering::Relaxed);
    fleet.restart_control_loop().await;
    assert_ne!(fleet.until_states(&["InService"]).await[0]["InstanceId"], first);
    assert_eq!(fleet.driver.launched.lock().unwrap().len(), 2);
}

#[tokio::test]
async fn failed_order_keeps_its_registered_machines_and_hides_secrets() {
    let mut fleet = Fleet::start().await;
    fleet.driver.fails_midway.store(true, Ordering::Relaxed);
    fleet.call("SetDesiredCapacity", json!({"DesiredCapacity": 1})).await;
    let failed = fleet
        .until(async || fleet.activities().await.get(0).filter(|it| it["StatusCode"] == "Failed").cloned())
        .await;
    assert_eq!(failed["StatusMessage"], "The machine driver failed: (URL) rejected ***");

    fleet.restart_control_loop().await;
    fleet.until_states(&["InService"]).await;
    assert_eq!(fleet.driver.launched.lock().unwrap().len(), 1);
}

#[tokio::test]
async fn managed_scaling_terminates_only_idle_instances() {
    let fleet = Fleet::start().await;
    let instances = fleet.resize(3).await;
    let id = |index: usize| format!("{:0>32}", &instances[index]["InstanceId"].as_str().unwrap()[2..]);
    let container = json!({"name": "job", "image": "job:1", "memory": 64});
    fleet.ecs("RegisterTaskDefinition", json!({"family": "job", "containerDefinitions": [container]})).await;
    fleet.ecs("StartTask", json!({"taskDefinition": "job", "containerInstances": [id(0), id(1)]})).await;
    // Managed scaling takes a draining instance for one that never registered.
    fleet
        .ecs("UpdateContainerInstancesState", json!({"containerInstances": [id(0)], "status": "DRAINING"}))
        .await;
    let scaling = json!({"status": "ENABLED", "instanceWarmupPeriod": 0});
    let group =
        json!({"autoScalingGroupArn": fleet.group().await["AutoScalingGroupARN"], "managedScaling": scaling});
    fleet.ecs("CreateCapacityProvider", json!({"name": "workers", "autoScalingGroupProvider": group})).await;
    let providers = json!({"cluster": "default", "capacityProviders": ["workers"], "defaultCapacityProviderStrategy": []});
    fleet.ecs("PutClusterCapacityProviders", providers).await;

    let terminated = || fleet.driver.terminated.lock().unwrap().clone();
    fleet.until(async || (!terminated().is_empty()).then_some(())).await;
    assert_eq!(fleet.group().await["DesiredCapacity"], 2);
    assert_eq!(json!(terminated()), json!([instances[2]["InstanceId"]]));
}

#[tokio::test]
async fn refresh_replaces_only_outdated_instances() {
    let fleet = Fleet::start().await;
    fleet.resize(1).await;
    let version = json!({"LaunchTemplateName": "workers", "SourceVersion": "1", "LaunchTemplateData": {"ImageId": "ami-2"}});
    fleet.master.ok("ec2:CreateLaunchTemplateVersion", version).await;
    fleet.resize(2).await;
    fleet
        .call(
            "StartInstanceRefresh",
            json!({"Preferences": {"SkipMatching": true, "MinHealthyPercentage": 100}}),
        )
        .await;
    let status = async || {
        fleet.call("DescribeInstanceRefreshes", json!({})).await["InstanceRefreshes"][0]["Status"].take()
    };
    fleet.until(async || (status().await == "Successful").then_some(())).await;
    fleet.until_states(&["InService", "InService"]).await;
    let launched = fleet.driver.launched.lock().unwrap().clone();
    assert_eq!(
        Vec::from_iter(launched.iter().map(|launch| launch.image_id.as_str())),
        ["ami-1", "ami-2", "ami-2"]
    );
    assert_eq!(launched[2].user_data, b"echo hello");
    assert_eq!(*fleet.driver.terminated.lock().unwrap(), [launched[0].name.clone()]);
}

#[tokio::test]
async fn alarm_executes_policy_once_and_schedule_overrides_bounds() {
    let mut fleet = Fleet::start().await;
    let policy = json!({"PolicyName": "grow", "AdjustmentType": "ChangeInCapacity", "ScalingAdjustment": 2, "Cooldown": 0});
    let alarm = json!({
        "AlarmName": "full", "Namespace": "AWS/ECS", "MetricName": "MemoryReservation", "Statistic": "Average",
        "Period": 60, "EvaluationPeriods": 1, "Threshold": 80, "ComparisonOperator": "GreaterThanThreshold",
        "AlarmActions": [fleet.call("PutScalingPolicy", policy).await["PolicyARN"]],
    });
    fleet.master.ok("cloudwatch:PutMetricAlarm", alarm).await;
    fleet
        .master
        .ok(
            "cloudwatch:SetAlarmState",
            json!({"AlarmName": "full", "StateValue": "ALARM", "StateReason": "test"}),
        )
        .await;
    fleet.until_states(&["InService"; 2]).await;
    let cause = &fleet.activities().await[0]["Cause"];
    assert!(contains(cause, "alarm full executed policy grow"), "{cause}");

    // A repeated trigger would take precedence over the launch of a third instance, and add two more.
    fleet.restart_control_loop().await;
    fleet.resize(3).await;
    assert_eq!(fleet.group().await["DesiredCapacity"], 3);

    // The action recurs, so that it is valid even if its start has passed.
    let start = (fleet.master.operations.replica().now().0 + 300) as f64 / 1000.0;
    let action =
        json!({"ScheduledActionName": "night", "StartTime": start, "Recurrence": "* * * * *", "MaxSize": 1});
    fleet.call("PutScheduledUpdateGroupAction", action).await;
    fleet.until_states(&["InService"]).await;
    assert!(contains(&fleet.activities().await[0]["Cause"], "the scheduled action night"));
}

#[tokio::test]
async fn target_tracking_owns_its_alarms() {
    let fleet = Fleet::start().await;
    fleet.call("UpdateAutoScalingGroup", json!({"DefaultInstanceWarmup": 0})).await;
    let metric = json!({"Namespace": "Shop", "MetricName": "Load", "Statistic": "Average"});
    let policy = |disables_scale_in| {
        let tracking = json!({"CustomizedMetricSpecification": metric, "TargetValue": 50, "DisableScaleIn": disables_scale_in});
        json!({"PolicyName": "load", "PolicyType": "TargetTrackingScaling", "TargetTrackingConfiguration": tracking})
    };
    let thresholds = async || {
        let alarms = fleet.master.ok("cloudwatch:DescribeAlarms", json!({})).await;
        Vec::from_iter(
            alarms["MetricAlarms"]
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(|alarm| alarm["Threshold"].as_f64()),
        )
    };
    fleet.call("PutScalingPolicy", policy(false)).await;
    assert_eq!(thresholds().await, [50.0, 35.0]);
    fleet.call("PutScalingPolicy", policy(true)).await;
    assert_eq!(thresholds().await, [50.0]);
    fleet.call("DeleteAutoScalingGroup", json!({})).await;
    assert!(thresholds().await.is_empty());
}

#[tokio::test]
async fn roles_and_user_data_need_their_own_permissions() {
    let fleet = Fleet::start().await;
    let allow = |actions: &[&str]| [json!({"Effect": "Allow", "Action": actions, "Resource": "*"})];
    let version = |data: Value| json!({"LaunchTemplateName": "workers", "SourceVersion": "1", "LaunchTemplateData": data});
    let update =
        json!({"AutoScalingGroupName": "workers", "LaunchTemplate": {"LaunchTemplateName": "workers"}});
    let all = [
        "autoscaling:*",
        "ec2:CreateLaunchTemplateVersion",
        "iam:PassRole",
        "ecs:RegisterContainerInstance",
        "ec2:RunInstances",
    ];
    let calls = [
        ("iam:PassRole", "ec2:CreateLaunchTemplateVersion", version(json!({"ImageId": "ami-2"}))),
        (
            "ecs:RegisterContainerInstance",
            "ec2:CreateLaunchTemplateVersion",
            version(json!({"UserData": "aWQ="})),
        ),
        ("iam:PassRole", "autoscaling:UpdateAutoScalingGroup", update.clone()),
        ("ec2:RunInstances", "autoscaling:UpdateAutoScalingGroup", update),
    ];
    for (number, (missing, action, input)) in calls.into_iter().enumerate() {
        let others = Vec::from_iter(all.into_iter().filter(|each| *each != missing));
        let user = fleet.master.user(&format!("user-{number}"), &allow(&others)).await;
        let error = fleet.master.call_as(&user, action, input).await.unwrap_err();
        assert!(error.code == Code::AccessDenied && error.message.contains(missing), "{action}: {error}");
    }

    // A restricted caller's user data stays untrusted in a version that an administrator derives from it.
    let user = fleet.master.user("ann", &allow(&all)).await;
    fleet
        .master
        .call_as(&user, "ec2:CreateLaunchTemplateVersion", version(json!({"UserData": "aWQ="})))
        .await
        .unwrap();
    let derived = json!({"LaunchTemplateName": "workers", "SourceVersion": "2", "LaunchTemplateData": {"ImageId": "ami-3"}});
    fleet.master.ok("ec2:CreateLaunchTemplateVersion", derived).await;
    fleet.resize(1).await;
    let launch = fleet.driver.launched.lock().unwrap()[0].clone();
    assert_eq!((launch.user_data.as_slice(), launch.is_user_data_trusted), (b"id".as_slice(), false));
}

#[tokio::test]
async fn rejects_invalid_settings() {
    let fleet = Fleet::start().await;
    let cases = [
        ("UpdateAutoScalingGroup", json!({"MinSize": 7}), "Max bound"),
        ("UpdateAutoScalingGroup", json!({"VPCZoneIdentifier": "subnet-1"}), "does not exist"),
        (
            "UpdateAutoScalingGroup",
            json!({"LaunchTemplate": {"LaunchTemplateName": "workers", "Version": "9"}}),
            "Version 9",
        ),
        ("SetDesiredCapacity", json!({"DesiredCapacity": 7}), "between"),
        (
            "PutScalingPolicy",
            json!({"PolicyName": "p", "AdjustmentType": "ExactCapacity", "ScalingAdjustment": -1}),
            "negative",
        ),
        (
            "PutScheduledUpdateGroupAction",
            json!({"ScheduledActionName": "a", "Recurrence": "x", "MinSize": 1}),
            "Recurrence",
        ),
        ("PutLifecycleHook", json!({"LifecycleHookName": "h"}), "LifecycleTransition"),
        (
            "CreateAutoScalingGroup",
            json!({"AutoScalingGroupName": "../x", "MinSize": 0, "MaxSize": 1}),
            "AutoScalingGroupName",
        ),
    ];
    for (operation, mut input, expected) in cases {
        input.as_object_mut().unwrap().entry("AutoScalingGroupName").or_insert(json!("workers"));
        let error = fleet.master.rejected(&format!("autoscaling:{operation}"), input).await;
        assert!(error.code == Code::Validation && error.message.contains(expected), "{operation}: {error}");
    }
}

#[tokio::test]
async fn driver_receives_the_mixed_instances_policy() {
    let fleet = Fleet::start().await;
    let template = fleet.group().await["LaunchTemplate"]["LaunchTemplateId"].clone();
    let overrides = json!([{"InstanceType": "r5.large"}, {"InstanceType": "m5.large"}]);
    let policy = json!({"LaunchTemplate": {"LaunchTemplateSpecification": {"LaunchTemplateId": template, "Version": "1"}, "Overrides": overrides}});
    fleet.call("UpdateAutoScalingGroup", json!({"MixedInstancesPolicy": policy})).await;
    fleet.resize(1).await;

    let group = fleet.group().await;
    let launch = fleet.driver.launched.lock().unwrap()[0].clone();
    assert_eq!(group["MixedInstancesPolicy"]["LaunchTemplate"]["Overrides"], overrides);
    assert_eq!(launch.mixed_instances, Some(group["MixedInstancesPolicy"].to_string()));
    assert_eq!(launch.instance_type, "r5.large");
    assert!(group["LaunchTemplate"].is_null(), "{group}");
}

#[tokio::test]
async fn hook_notifies_its_topic_with_its_role() {
    let fleet = Fleet::start().await;
    let master = &fleet.master;
    tokio::spawn(crate::master::run(master.services.loops(&master.operations)));
    barque_services::allow_api_destination_networks(&master.operations, vec!["127.0.0.0/8".parse().unwrap()]);
    let policy = |statement: Value| json!({"Version": "2012-10-17", "Statement": statement}).to_string();
    let trust = policy(
        json!({"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"Service": "autoscaling.amazonaws.com"}}),
    );
    let role =
        master.ok("iam:CreateRole", json!({"RoleName": "hook", "AssumeRolePolicyDocument": trust})).await;
    let publish = policy(json!({"Effect": "Allow", "Action": "sns:Publish", "Resource": "*"}));
    master
        .ok(
            "iam:PutRolePolicy",
            json!({"RoleName": "hook", "PolicyName": "publish", "PolicyDocument": publish}),
        )
        .await;

    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let topic = master.ok("sns:CreateTopic", json!({"Name": "hooks"})).await["TopicArn"].take();
    let endpoint = format!("http://{}/", listener.local_addr().unwrap());
    let subscription = json!({"TopicArn": topic, "Protocol": "http", "Endpoint": endpoint, "Attributes": {"barque:Confirmed": "true"}});
    master.ok("sns:Subscribe", subscription).await;
    crate::events::webhooks::respond(&listener, "200 OK").await;

    let hook = json!({"LifecycleHookName": "up", "LifecycleTransition": "autoscaling:EC2_INSTANCE_LAUNCHING",
        "NotificationTargetARN": topic, "RoleARN": role["Role"]["Arn"]});
    fleet.call("PutLifecycleHook", hook).await;
    fleet.call("SetDesiredCapacity", json!({"DesiredCapacity": 1})).await;

    let request = crate::events::webhooks::respond(&listener, "200 OK").await;
    assert!(
        request.contains("LifecycleActionToken") && request.contains("EC2_INSTANCE_LAUNCHING"),
        "{request}"
    );
}
