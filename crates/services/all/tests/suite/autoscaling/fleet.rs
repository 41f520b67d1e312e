//! A master that reconciles Auto Scaling groups, with a driver whose machines register at once.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use barque_controller::{FleetOrder, Launch, MachineProvisioner, ProviderError};
use barque_model::{Attribute, ClusterName, InstanceId, Resources, Verbatim, attribute};
use barque_operations::Operations;
use barque_operations::access::{Principal, Requester};
use barque_state::Command;
use barque_state::command::RegisterInstance;
use barque_test_support::master::until_applied;
use futures::FutureExt;
use futures::future::BoxFuture;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::master::Master;

/// `echo hello` in base64.
pub(super) const USER_DATA: &str = "ZWNobyBoZWxsbw==";

#[derive(Debug)]
pub(super) struct Driver {
    operations: Operations,
    pub(super) launched: Mutex<Vec<Launch>>,
    pub(super) terminated: Mutex<Vec<String>>,
    pub(super) is_broken: AtomicBool,
    /// Whether an order fails after its first launch, with secrets in the error.
    pub(super) fails_midway: AtomicBool,
}

impl MachineProvisioner for Driver {
    fn reconcile<'a>(&'a self, order: &'a FleetOrder) -> BoxFuture<'a, Result<(), ProviderError>> {
        let run = async move {
            if self.is_broken.load(Ordering::Relaxed) {
                return Err("out of machines".into());
            }
            self.terminated.lock().unwrap().extend(order.leaving.clone());
            for launch in order.launching.as_ref().unwrap() {
                self.launched.lock().unwrap().push(launch.clone());
                let command = registration(order, launch);
                self.operations.replica().propose("agent", command).await.unwrap().outcome.unwrap();
                if self.fails_midway.load(Ordering::Relaxed) {
                    let secret = &launch.credentials.as_ref().unwrap().secret_access_key;
                    return Err(format!("https://fleets.example/?token=hush rejected {secret}").into());
                }
            }
            Ok(())
        };
        run.boxed()
    }
}

fn registration(order: &FleetOrder, launch: &Launch) -> Command {
    let attributes =
        [(attribute::INSTANCE_GROUP, &order.group), (attribute::AVAILABILITY_ZONE, &launch.zone)];
    Command::RegisterInstance(RegisterInstance {
        id: InstanceId(u128::from_str_radix(&launch.name[2..], 16).unwrap()),
        cluster: ClusterName::new(&order.cluster).unwrap(),
        name: launch.name.clone(),
        registered: Resources { cpu_units: 1024, memory_mib: 1024 },
        reserved_ports: Vec::new(),
        devices: Vec::new(),
        attributes: attributes
            .map(|(name, value)| Attribute { name: name.into(), value: Some(value.clone()) })
            .into(),
        agent_version: "1.2.3".to_owned(),
        runtime_version: String::new(),
        verbatim: Verbatim::default(),
    })
}

pub(super) struct Fleet {
    pub(super) master: Master,
    pub(super) driver: Arc<Driver>,
    control: JoinSet<()>,
}

impl Fleet {
    /// Starts a master with the instance profile `hosts`, and the launch template and empty group `workers`.
    pub(super) async fn start() -> Self {
        let master = Master::start().await;
        let trust = json!({"Effect": "Allow", "Principal": {"Service": "ec2.amazonaws.com"}, "Action": "sts:AssumeRole"});
        let trust = json!({"Version": "2012-10-17", "Statement": trust}).to_string();
        master.ok("iam:CreateRole", json!({"RoleName": "host", "AssumeRolePolicyDocument": trust})).await;
        master.ok("iam:CreateInstanceProfile", json!({"InstanceProfileName": "hosts"})).await;
        master
            .ok("iam:AddRoleToInstanceProfile", json!({"InstanceProfileName": "hosts", "RoleName": "host"}))
            .await;
        let data = json!({
            "ImageId": "ami-1", "InstanceType": "c5.xlarge", "UserData": USER_DATA, "IamInstanceProfile": {"Name": "hosts"},
        });
        master
            .ok(
                "ec2:CreateLaunchTemplate",
                json!({"LaunchTemplateName": "workers", "LaunchTemplateData": data}),
            )
            .await;
        let cluster = barque_state::command::CreateCluster {
            name: ClusterName::new("default").unwrap(),
            tags: Vec::new(),
        };
        master.propose(Command::CreateCluster(cluster)).await;
        let driver = Arc::new(Driver {
            operations: master.operations.clone(),
            launched: Mutex::default(),
            terminated: Mutex::default(),
            is_broken: AtomicBool::new(false),
            fails_midway: AtomicBool::new(false),
        });
        let mut fleet = Self { master, driver, control: JoinSet::new() };
        fleet.restart_control_loop().await;
        let group = json!({
            "LaunchTemplate": {"LaunchTemplateName": "workers", "Version": "$Latest"},
            "MinSize": 0, "MaxSize": 6, "AvailabilityZones": ["us-east-1a", "us-east-1b"],
        });
        fleet.call("CreateAutoScalingGroup", group).await;
        fleet
    }

    /// Discards the memory of the control loop, as a leader change does.
    pub(super) async fn restart_control_loop(&mut self) {
        self.control.shutdown().await;
        let run = crate::master::run(barque_autoscaling::loops(
            &self.master.operations,
            Some(Arc::<Driver>::clone(&self.driver)),
        ));
        self.control.spawn(async move { match run.await {} });
    }

    /// Calls an operation on the group.
    pub(super) async fn call(&self, operation: &str, mut input: Value) -> Value {
        input["AutoScalingGroupName"] = json!("workers");
        self.master.ok(&format!("autoscaling:{operation}"), input).await
    }

    /// Calls an operation of ECS.
    pub(super) async fn ecs(&self, operation: &str, input: Value) {
        let root = Requester { principal: Principal::Root, access_key_id: None, source: None, is_tls: true };
        let action = format!("ecs:{operation}");
        self.master.services.invoke(&self.master.operations, &root, &action, input).await.unwrap();
    }

    /// Returns the group, or null.
    pub(super) async fn group(&self) -> Value {
        self.master.ok("autoscaling:DescribeAutoScalingGroups", json!({})).await["AutoScalingGroups"][0]
            .clone()
    }

    /// Waits until `condition` returns a value, checking after every change of the state.
    pub(super) async fn until<T>(&self, condition: impl AsyncFn() -> Option<T>) -> T {
        until_applied(
            self.master.operations.replica(),
            "the group is as expected",
            async || match condition().await {
                Some(value) => Ok(value),
                None => Err(self.group().await),
            },
        )
        .await
    }

    /// Waits until the group's instances have exactly these states, and returns them in that order.
    pub(super) async fn until_states(&self, states: &[&str]) -> Vec<Value> {
        self.until(async || {
            let mut instances = self.group().await["Instances"].as_array()?.clone();
            instances.sort_by_key(|instance| instance["LifecycleState"].to_string());
            instances
                .iter()
                .map(|instance| instance["LifecycleState"].as_str().unwrap())
                .eq(states.iter().copied())
                .then_some(instances)
        })
        .await
    }

    /// Sets the desired capacity and waits until that many instances are in service.
    pub(super) async fn resize(&self, desired: usize) -> Vec<Value> {
        self.call("SetDesiredCapacity", json!({"DesiredCapacity": desired})).await;
        self.until_states(&vec!["InService"; desired]).await
    }

    /// Returns the activities, newest first.
    pub(super) async fn activities(&self) -> Value {
        self.call("DescribeScalingActivities", json!({})).await["Activities"].take()
    }
}
