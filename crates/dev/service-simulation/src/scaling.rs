//! Services and Auto Scaling groups with a policy that removes one task or machine.
//!
//! The alarms of the resources named `stale` fire only on old data. No task can be placed, so the running count of a
//! service is as far from its desired count as it can be.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use barque_controller::{FleetOrder, MachineProvisioner, ProviderError};
use barque_monitoring::{Alarm, AlarmStatus, Trigger};
use barque_service_kit::{Error, transact};
use barque_state::{Event, State};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use serde_json::json;

use crate::client::{Client, EMPTY_CLUSTER, pause};
use crate::workload::Workload;

const FRESH: &str = "fresh";
const STALE: &str = "stale";
const STALE_AGE_MS: u64 = 11 * 60_000;
/// More than a run can remove, one by one.
const TASKS: u32 = 1000;
const MACHINES: u32 = 4;

#[derive(Default)]
pub(crate) struct Scaling {
    machines: Arc<Machines>,
    /// The triggers on fresh data that may have been committed.
    trigger_count: Mutex<u32>,
}

/// A slow and unreliable machine driver, with the names of each group's machines.
#[derive(Debug, Default)]
struct Machines(Mutex<BTreeMap<String, BTreeSet<String>>>);

impl MachineProvisioner for Machines {
    fn reconcile<'a>(&'a self, order: &'a FleetOrder) -> BoxFuture<'a, Result<(), ProviderError>> {
        let mut groups = self.0.lock();
        let machines = groups.entry(order.group.clone()).or_default();
        machines.extend(order.launching.iter().flatten().map(|launch| launch.name.clone()));
        machines.retain(|name| !order.leaving.contains(name));

        Box::pin(async {
            pause(1000).await;
            if rand::random_ratio(1, 8) {
                Err(std::io::Error::from(std::io::ErrorKind::TimedOut).into())
            } else {
                Ok(())
            }
        })
    }
}

async fn create(client: &Client, name: &str) {
    // Nothing scales in during a deployment, and only one without tasks can complete here.
    let service =
        json!({"cluster": EMPTY_CLUSTER, "serviceName": name, "taskDefinition": "job", "desiredCount": 0});
    client.ok("ecs:CreateService", service).await;
    client.wait_until(|state| state.services().all(|service| service.active_deployment().is_none())).await;
    client
        .ok("ecs:UpdateService", json!({"cluster": EMPTY_CLUSTER, "service": name, "desiredCount": TASKS}))
        .await;

    let id = format!("service/{EMPTY_CLUSTER}/{name}");
    let dimension = "ecs:service:DesiredCount";
    let target = json!({"ServiceNamespace": "ecs", "ResourceId": id, "ScalableDimension": dimension,
        "MinCapacity": 1, "MaxCapacity": TASKS});
    client.ok("application-autoscaling:RegisterScalableTarget", target).await;

    let steps = json!([{"MetricIntervalUpperBound": 0, "ScalingAdjustment": -1}]);
    let policy = json!({"ServiceNamespace": "ecs", "ResourceId": id, "ScalableDimension": dimension,
        "PolicyName": "in", "PolicyType": "StepScaling",
        "StepScalingPolicyConfiguration": {"AdjustmentType": "ChangeInCapacity", "Cooldown": 0, "StepAdjustments": steps}});
    let of_service = client.ok("application-autoscaling:PutScalingPolicy", policy).await;

    let group = json!({"AutoScalingGroupName": name, "LaunchTemplate": {"LaunchTemplateName": "workers"},
        "MinSize": 0, "MaxSize": MACHINES, "DesiredCapacity": MACHINES, "AvailabilityZones": ["us-east-1a"]});
    client.ok("autoscaling:CreateAutoScalingGroup", group).await;

    let policy = json!({"AutoScalingGroupName": name, "PolicyName": "in",
        "AdjustmentType": "ChangeInCapacity", "ScalingAdjustment": -1, "Cooldown": 0});
    let of_group = client.ok("autoscaling:PutScalingPolicy", policy).await;

    let alarm = json!({"AlarmName": name, "Namespace": "Shop", "MetricName": "Load", "Statistic": "Average",
        "Period": 300, "EvaluationPeriods": 3, "Threshold": 10, "ComparisonOperator": "LessThanThreshold",
        "AlarmActions": [of_service["PolicyARN"], of_group["PolicyARN"]]});
    client.ok("cloudwatch:PutMetricAlarm", alarm).await;
}

/// Commits what the evaluator does for an alarm whose only data point has the given age.
async fn fire(client: &Client, name: &str, age_ms: u64) -> Result<(), Error> {
    transact(&client.operations, &barque_monitoring::caller(), |tx| {
        let mut alarm = tx.get::<Alarm>(name)?.expect("the alarm was created").value;
        let at_ms = tx.now().0;

        alarm.status = Some(AlarmStatus { value: "ALARM".to_owned(), ..AlarmStatus::default() });
        alarm.trigger = Some(Trigger {
            sequence: at_ms.max(alarm.trigger.as_ref().map_or(0, |old| old.sequence + 1)),
            at_ms,
            values: vec![1.0],
            newest_period_end_ms: at_ms - age_ms,
            period_s: alarm.period_s(),
            threshold: alarm.threshold,
        });
        Ok(tx.put(&alarm)?)
    })
    .await
}

impl Scaling {
    async fn fire_on_fresh_data(&self, client: &Client) -> Result<(), Error> {
        *self.trigger_count.lock() += 1;
        fire(client, FRESH, 0).await
    }
}

impl Workload for Scaling {
    const PAUSE_MS_MAX: u64 = 8000;

    fn machine_driver(&self) -> Option<Arc<dyn MachineProvisioner>> {
        Some(self.machines.clone())
    }

    async fn prepare(&self, client: &Client) {
        let template = json!({"LaunchTemplateName": "workers",
            "LaunchTemplateData": {"ImageId": "ami-0123456789abcdef0", "InstanceType": "t3.small"}});
        client.ok("ec2:CreateLaunchTemplate", template).await;

        create(client, FRESH).await;
        create(client, STALE).await;

        // Without an election, only the alarm's own change can wake the loop.
        self.fire_on_fresh_data(client).await.expect("there are no faults yet");
        client.wait_until(|state| state.services().any(|service| service.desired_count < TASKS)).await;
    }

    async fn act(&self, client: &Client) -> Result<(), Error> {
        match rand::random_range(0..4) {
            0 => fire(client, STALE, STALE_AGE_MS).await,
            1 => {
                let input = json!({"AutoScalingGroupName": FRESH, "DesiredCapacity": MACHINES});
                client.call("autoscaling:SetDesiredCapacity", input).await.map(drop)
            }
            _ => self.fire_on_fresh_data(client).await,
        }
    }

    fn check(&self, client: &Client, state: &State, _: &[(u64, &Event)]) {
        for machine in self.machines.0.lock().values().flatten() {
            client.count("machine launch", machine);
        }

        for service in state.services().filter(|service| (1..TASKS).contains(&service.desired_count)) {
            let removed = TASKS - service.desired_count;
            let triggers = *self.trigger_count.lock();
            client.count("scale-in", removed);

            if service.key.name.as_str() == STALE {
                client.oracle.violate(
                    "scaling never acts on stale data",
                    format!("a service has lost {removed} tasks"),
                );
            } else if removed > triggers {
                let found = format!("{triggers} steps of -1 have removed {removed} tasks");
                client.oracle.violate("scaling moves no further than its policy says", found);
            }
        }
    }

    async fn settle(&self, client: &Client) -> Result<Option<String>, Error> {
        for name in [STALE, FRESH] {
            let output = client
                .call("autoscaling:DescribeAutoScalingGroups", json!({"AutoScalingGroupNames": [name]}))
                .await?;
            let desired = &output["AutoScalingGroups"][0]["DesiredCapacity"];
            if name == STALE && *desired != MACHINES {
                client
                    .oracle
                    .violate("scaling never acts on stale data", format!("a group has shrunk to {desired}"));
            }

            let running = self.machines.0.lock().get(name).map_or(0, BTreeSet::len);
            if *desired != running {
                return Ok(Some(format!("the group {name} has {running} machines instead of {desired}")));
            }
        }
        Ok(None)
    }
}
