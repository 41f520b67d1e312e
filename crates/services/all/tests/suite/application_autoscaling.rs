//! Application Auto Scaling. The tests play the scheduler and the alarm evaluator, and run the scaler's passes.

mod api;
mod scaling;
mod sources;

use barque_application_autoscaling::reconcile;
use barque_model::id::ServiceKey;
use barque_model::{ClusterName, InstanceId, Resources, Service, ServiceName, StopCode, TaskId, TaskStatus};
use barque_monitoring::{Alarm, AlarmStatus, Trigger};
use barque_operations::access::{Principal, Requester};
use barque_service_kit::{StoreError, transact};
use barque_state::Command;
use barque_state::builder::{new_task, task_report};
use barque_state::command::{
    AdvanceDeployment, DeploymentStep, RegisterInstance, ReportTasks, StartTasks, StopTasks,
};
use serde_json::{Value, json};
use std::sync::Arc;

use crate::master::Master;

const RESOURCE_ID: &str = "service/scaled/web";
const INSTANCE: InstanceId = InstanceId(77);
const MINUTE_MS: u64 = 60_000;

fn key() -> ServiceKey {
    ServiceKey { cluster: ClusterName::new("scaled").unwrap(), name: ServiceName::new("web").unwrap() }
}

async fn ecs(master: &Master, operation: &str, input: Value) -> Result<Value, barque_service_kit::Error> {
    let root = Requester { principal: Principal::Root, access_key_id: None, source: None, is_tls: false };
    master.services.invoke(&master.operations, &root, &format!("ecs:{operation}"), input).await
}

/// Creates the service of [`RESOURCE_ID`].
pub(crate) async fn create_service(master: &Master, desired: u32) {
    let container = json!({"name": "main", "image": "web", "cpu": 1, "memory": 16});
    let service = json!({"cluster": "scaled", "serviceName": "web", "taskDefinition": "scaled", "desiredCount": desired});
    ecs(master, "CreateCluster", json!({"clusterName": "scaled"})).await.unwrap();
    ecs(master, "RegisterTaskDefinition", json!({"family": "scaled", "containerDefinitions": [container]}))
        .await
        .unwrap();
    ecs(master, "CreateService", service).await.unwrap();
}

/// Adds the members that identify the scalable target.
fn on_target(mut input: Value) -> Value {
    input["ServiceNamespace"] = "ecs".into();
    input["ScalableDimension"] = "ecs:service:DesiredCount".into();
    input["ResourceId"] = RESOURCE_ID.into();
    input
}

fn tracking(name: &str, target: f64, mut configuration: Value) -> Value {
    configuration["TargetValue"] = target.into();
    json!({"PolicyName": name, "PolicyType": "TargetTrackingScaling", "TargetTrackingScalingPolicyConfiguration": configuration})
}

fn predefined(metric_type: &str) -> Value {
    json!({"PredefinedMetricSpecification": {"PredefinedMetricType": metric_type}})
}

fn cpu(target: f64) -> Value {
    tracking("cpu", target, predefined("ECSServiceAverageCPUUtilization"))
}

fn queue(target: f64) -> Value {
    let metric = json!({"Namespace": "Jobs", "MetricName": "Backlog", "Statistic": "Average"});
    tracking("queue", target, json!({"CustomizedMetricSpecification": metric}))
}

/// A master with a registered service whose tasks run.
struct Scaled {
    master: Master,
    /// How far the scaler's clock is ahead.
    ahead_ms: u64,
}

impl Scaled {
    async fn start(desired: u32, min: u32, max: u32) -> Self {
        let master = Master::start().await;
        create_service(&master, desired).await;
        master
            .propose(Command::RegisterInstance(RegisterInstance {
                id: INSTANCE,
                cluster: key().cluster,
                name: "scaled-1".to_owned(),
                registered: Resources { cpu_units: 4096, memory_mib: 4096 },
                reserved_ports: Vec::new(),
                devices: Vec::new(),
                attributes: Vec::new(),
                agent_version: "1.0.0".to_owned(),
                runtime_version: String::new(),
                verbatim: Default::default(),
            }))
            .await;
        let scaled = Self { master, ahead_ms: 0 };
        scaled.run_tasks(desired).await;
        scaled.complete_deployment().await;
        scaled.call("RegisterScalableTarget", json!({"MinCapacity": min, "MaxCapacity": max})).await;
        scaled
    }

    async fn call(&self, operation: &str, input: Value) -> Value {
        self.master.ok(&format!("application-autoscaling:{operation}"), on_target(input)).await
    }

    async fn update_service(&self, mut input: Value) -> Result<Value, barque_service_kit::Error> {
        (input["cluster"], input["service"]) = ("scaled".into(), "web".into());
        ecs(&self.master, "UpdateService", input).await
    }

    fn service(&self) -> Arc<Service> {
        self.master.operations.replica().with_state(|state| state.service(&key()).cloned()).unwrap()
    }

    /// Starts or stops tasks until `count` are running.
    async fn run_tasks(&self, count: u32) {
        let replica = self.master.operations.replica();
        let primary = self.service().primary().unwrap().clone();
        let (live, total): (Vec<TaskId>, _) = replica.with_state(|state| {
            let key = key();
            let live = state.tasks_of_service(&key).filter(|task| !task.is_terminating());
            (live.map(|task| task.id).collect(), state.task_counts().0 as u128)
        });
        if let Some(tasks) = live.get(count as usize..).filter(|extra| !extra.is_empty()) {
            let stop_code = StopCode::UserInitiated;
            let reason = String::new();
            let stop = StopTasks { cluster: key().cluster, tasks: tasks.to_vec(), stop_code, reason };
            return self.master.propose(Command::StopTasks(stop)).await;
        }
        for number in (total + 1..).take(count as usize - live.len()) {
            let mut task = new_task(number, &primary.definition, INSTANCE);
            task.service = Some((key().name, primary.id));
            let reports = vec![task_report(task.id, TaskStatus::Running)];
            self.master
                .propose(Command::StartTasks(StartTasks {
                    cluster: key().cluster,
                    tasks: vec![task],
                    token: None,
                }))
                .await;
            self.master.propose(Command::ReportTasks(ReportTasks { instance: INSTANCE, reports })).await;
        }
    }

    async fn complete_deployment(&self) {
        let deployment = self.service().primary().unwrap().id;
        let step = DeploymentStep::Complete;
        self.master
            .propose(Command::AdvanceDeployment(AdvanceDeployment {
                key: key(),
                deployment,
                step,
                events: Vec::new(),
            }))
            .await;
    }

    fn now_ms(&self) -> u64 {
        self.master.operations.replica().now().0 + self.ahead_ms
    }

    /// Puts a policy, and returns the names of its alarms: high, then low.
    async fn put_policy(&self, input: Value) -> Vec<String> {
        let output = self.call("PutScalingPolicy", input).await;
        output["Alarms"]
            .as_array()
            .unwrap()
            .iter()
            .map(|alarm| alarm["AlarmName"].as_str().unwrap().to_owned())
            .collect()
    }

    async fn alarms(&self) -> Vec<Alarm> {
        let list = |tx: &mut barque_service_kit::Transaction<'_>| {
            tx.list::<Alarm>("", None).map(|row| Ok(row?.value)).collect()
        };
        transact::<_, StoreError>(&self.master.operations, &barque_monitoring::caller(), list).await.unwrap()
    }

    /// Commits what the evaluator would for an alarm whose datapoints are `values`. Without values, the alarm is OK.
    async fn evaluate(&self, name: &str, values: &[f64]) {
        let at_ms = self.now_ms();
        let caller = barque_monitoring::caller();
        let update = transact(&self.master.operations, &caller, |tx| {
            let mut alarm = tx.get::<Alarm>(name)?.unwrap().value;
            let value = if values.is_empty() { "OK" } else { "ALARM" }.to_owned();
            alarm.status = Some(AlarmStatus { value, ..AlarmStatus::default() });
            alarm.trigger = Some(Trigger {
                sequence: at_ms.max(alarm.trigger.as_ref().map_or(0, |old| old.sequence + 1)),
                at_ms,
                values: values.to_vec(),
                newest_period_end_ms: at_ms,
                period_s: alarm.period_s(),
                threshold: alarm.threshold,
            });
            tx.put(&alarm)
        });
        update.await.unwrap();
    }

    /// Runs a pass of the scaler, and returns the desired count.
    async fn reconcile(&self) -> u32 {
        reconcile(&self.master.operations, RESOURCE_ID, self.now_ms()).await.unwrap();
        self.service().desired_count
    }

    /// Returns the activities, newest first.
    async fn activities(&self) -> Vec<Value> {
        self.call("DescribeScalingActivities", json!({})).await["ScalingActivities"]
            .as_array()
            .unwrap()
            .clone()
    }
}
