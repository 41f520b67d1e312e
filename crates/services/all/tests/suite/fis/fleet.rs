//! Two instances with two running tasks each, and a master that runs the worker of experiments.

use crate::master::Master;
use barque_model::attribute::{ADDRESS, AVAILABILITY_ZONE};
use barque_model::capability::FAULT_INJECTION;
use barque_model::{
    Attribute, ClusterName, DesiredStatus, InstanceId, InstanceStatus, Resources, TaskStatus, Verbatim,
};
use barque_operations::access::{Principal, Requester};
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::stream_open::StreamRequest;
use barque_proto::agent::v1::{StreamEnd, StreamFrame, TaskFaultRequest};
use barque_proto::types::v1::TaskFault;
use barque_state::Command;
use barque_state::builder::task_report;
use barque_state::command::{CreateCluster, RegisterInstance, ReportTasks};
use barque_streams::{AgentStream, NotConnected, Streams};
use barque_test_support::master::until_applied;
use barque_test_support::wait;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

pub(super) const ROLE: &str = "arn:aws:iam::000000000000:role/experiments";
pub(super) const ALARM: &str = "arn:aws:cloudwatch:us-east-1:000000000000:alarm:errors";

pub(super) fn allow(action: &str) -> Value {
    json!({"Effect": "Allow", "Action": action, "Resource": "*"})
}

#[derive(Default)]
struct Agents {
    requests: watch::Sender<Vec<(InstanceId, TaskFaultRequest)>>,
    is_hanging: watch::Sender<bool>,
    disconnected: watch::Sender<Option<InstanceId>>,
}

#[async_trait::async_trait]
impl Streams for Agents {
    async fn open(&self, instance: InstanceId, request: StreamRequest) -> Result<AgentStream, NotConnected> {
        let StreamRequest::TaskFault(request) = request else { return Err(NotConnected(instance)) };
        if *self.disconnected.borrow() == Some(instance) {
            return Err(NotConnected(instance));
        }

        self.requests.send_modify(|requests| requests.push((instance, request)));
        drop(self.is_hanging.subscribe().wait_for(|is_hanging| !is_hanging).await);

        let (sender, from_agent) = mpsc::channel(1);
        sender.try_send(StreamFrame { frame: Some(Frame::End(StreamEnd::default())) }).unwrap();
        Ok(AgentStream { to_agent: mpsc::channel(1).0, from_agent })
    }
}

pub(super) struct Fleet {
    pub(super) master: Master,
    agents: Arc<Agents>,
    worker: JoinSet<()>,
}

impl Fleet {
    /// Starts the instances 1 and 2 in `zone-1` and `zone-2`. [`ROLE`] has AWS's managed policy for ECS experiments.
    pub(super) async fn start() -> Self {
        let agents = Arc::new(Agents::default());
        let master = Master::start_with_agents(agents.clone()).await;
        let mut fleet = Self { master, agents, worker: JoinSet::new() };

        let cluster = ClusterName::new("default").unwrap();
        fleet.master.propose(Command::CreateCluster(CreateCluster { name: cluster, tags: Vec::new() })).await;
        for number in [1, 2] {
            fleet.register(number, &format!("zone-{number}")).await;
            fleet.launch(number, "bridge").await;
            fleet.launch(number, "bridge").await;
        }

        let trust = json!({"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"Service": "fis.amazonaws.com"}});
        let trust = json!({"Version": "2012-10-17", "Statement": trust}).to_string();
        fleet
            .call("iam:CreateRole", json!({"RoleName": "experiments", "AssumeRolePolicyDocument": trust}))
            .await;
        fleet.call("iam:AttachRolePolicy", managed_policy()).await;

        let alarm = json!({"AlarmName": "errors", "Namespace": "Shop", "MetricName": "Errors", "Statistic": "Sum",
            "Period": 60, "EvaluationPeriods": 1, "Threshold": 1, "ComparisonOperator": "GreaterThanThreshold"});
        fleet.call("cloudwatch:PutMetricAlarm", alarm).await;

        fleet.replace_worker().await;
        fleet
    }

    async fn call(&self, action: &str, input: Value) -> Value {
        let root = Requester { principal: Principal::Root, access_key_id: None, source: None, is_tls: false };
        self.master.services.invoke(&self.master.operations, &root, action, input).await.unwrap()
    }

    /// Registers `count` instances whose addresses are not adjacent.
    pub(super) async fn add_zone(&self, zone: &str, count: u128) {
        futures::future::join_all((100..100 + count).map(|number| self.register(number, zone))).await;
    }

    async fn register(&self, number: u128, zone: &str) {
        let zone = Attribute { name: AVAILABILITY_ZONE.to_owned(), value: Some(zone.to_owned()) };
        let address = format!("192.168.{}.{}", number / 100, number % 100 * 2);
        let address = Attribute { name: ADDRESS.to_owned(), value: Some(address) };
        let capabilities = [FAULT_INJECTION, "com.amazonaws.ecs.capability.docker-remote-api.1.18"];
        let capabilities = capabilities.map(|name| Attribute { name: name.to_owned(), value: None });

        let instance = RegisterInstance {
            id: InstanceId(number),
            cluster: ClusterName::new("default").unwrap(),
            name: format!("host-{number}"),
            registered: Resources { cpu_units: 1024, memory_mib: 1024 },
            reserved_ports: Vec::new(),
            devices: Vec::new(),
            attributes: capabilities.into_iter().chain([zone, address]).collect(),
            agent_version: "1".to_owned(),
            runtime_version: String::new(),
            verbatim: Verbatim::default(),
        };
        self.master.propose(Command::RegisterInstance(instance)).await;
    }

    /// Starts a task with the tag `app=web`, and returns its ARN.
    pub(super) async fn launch(&self, number: u128, network_mode: &str) -> String {
        let instance = InstanceId(number);
        let containers = json!([{"name": "main", "image": "web", "memory": 16}]);
        let definition =
            json!({"family": "web", "networkMode": network_mode, "containerDefinitions": containers});
        self.call("ecs:RegisterTaskDefinition", definition).await;

        let tags = json!([{"key": "app", "value": "web"}]);
        let input =
            json!({"taskDefinition": "web", "containerInstances": [instance.to_string()], "tags": tags});
        let arn = self.call("ecs:StartTask", input).await["tasks"][0]["taskArn"].as_str().unwrap().to_owned();

        self.report(number, arn.rsplit('/').next().unwrap(), TaskStatus::Running).await;
        arn
    }

    pub(super) async fn report(&self, number: u128, task: &str, status: TaskStatus) {
        let reports = vec![task_report(task.parse().unwrap(), status)];
        self.master
            .propose(Command::ReportTasks(ReportTasks { instance: InstanceId(number), reports }))
            .await;
    }

    pub(super) fn disconnect(&self, number: u128) {
        self.agents.disconnected.send_replace(Some(InstanceId(number)));
    }

    /// Replaces the worker with one that has no state, as an election does.
    pub(super) async fn replace_worker(&mut self) {
        self.worker.shutdown().await;

        let loops = barque_fis::service().loops(&self.master.operations, &self.master.services);
        self.worker.spawn(async move { match crate::master::run(loops).await {} });
    }

    /// Makes `statements` the role's only policy.
    pub(super) async fn set_policy(&self, statements: Value) {
        let document = json!({"Version": "2012-10-17", "Statement": statements}).to_string();
        self.call(
            "iam:PutRolePolicy",
            json!({"RoleName": "experiments", "PolicyName": "own", "PolicyDocument": document}),
        )
        .await;
        drop(self.master.call_as(&Principal::Root, "iam:DetachRolePolicy", managed_policy()).await);
    }

    pub(super) async fn set_alarm(&self, state: &str) {
        self.call(
            "cloudwatch:SetAlarmState",
            json!({"AlarmName": "errors", "StateValue": state, "StateReason": "test"}),
        )
        .await;
    }

    pub(super) async fn drain(&self, number: u128) {
        let input = json!({"containerInstances": [InstanceId(number).to_string()], "status": "DRAINING"});
        self.call("ecs:UpdateContainerInstancesState", input).await;
    }

    pub(super) fn set_responsive(&self, is_responsive: bool) {
        self.agents.is_hanging.send_replace(!is_responsive);
    }

    /// Creates a template, starts it and returns the experiment's ID.
    pub(super) async fn run(&self, template: Value) -> String {
        let id = self.call("fis:CreateExperimentTemplate", template).await["experimentTemplate"]["id"].take();
        let started =
            self.call("fis:StartExperiment", json!({"clientToken": id, "experimentTemplateId": id})).await;
        started["experiment"]["id"].as_str().unwrap().to_owned()
    }

    pub(super) async fn until(&self, id: &str, status: &str) -> Value {
        until_applied(self.master.operations.replica(), status, async || {
            let experiment = self.call("fis:GetExperiment", json!({"id": id})).await["experiment"].take();
            if experiment["state"]["status"] == status { Ok(experiment) } else { Err(experiment) }
        })
        .await
    }

    pub(super) async fn until_requests(&self, count: usize) {
        wait::until_true("the agents have the requests", async || self.requests().len() >= count).await;
    }

    pub(super) async fn until_instances(&self, expected: [InstanceStatus; 2]) {
        let replica = self.master.operations.replica();
        let has_status =
            || replica.with_state(|state| state.instances().map(|instance| instance.status).eq(expected));
        wait::until_true("the instances have the status", async || has_status()).await;
    }

    /// Returns the instance and the task of each request so far, and whether it starts a fault.
    pub(super) fn requests(&self) -> Vec<(u128, String, bool)> {
        let requests = self.agents.requests.borrow();
        requests
            .iter()
            .map(|(instance, request)| (instance.0, request.task.clone(), request.fault.is_some()))
            .collect()
    }

    pub(super) fn first_fault(&self) -> TaskFault {
        self.agents.requests.borrow()[0].1.fault.clone().unwrap()
    }

    /// Returns the distinct pairs of a task and a fault's ID, for each of which an agent injects one fault.
    pub(super) fn fault_ids(&self) -> BTreeSet<(String, String)> {
        self.agents
            .requests
            .borrow()
            .iter()
            .map(|(_, request)| (request.task.clone(), request.id.clone()))
            .collect()
    }

    pub(super) fn stopped_tasks(&self) -> Vec<String> {
        self.master.operations.replica().with_state(|state| {
            let stopped = state.tasks().filter(|task| task.desired_status == DesiredStatus::Stopped);
            stopped.map(|task| task.id.to_string()).collect()
        })
    }
}

fn managed_policy() -> Value {
    let arn = "arn:aws:iam::aws:policy/service-role/AWSFaultInjectionSimulatorECSAccess";
    json!({"RoleName": "experiments", "PolicyArn": arn})
}
