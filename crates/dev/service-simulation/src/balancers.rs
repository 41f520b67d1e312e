//! Two services behind a load balancer that take turns, and so compete for a small subnet or for one host port. The
//! proxies sometimes stop applying their configuration for a long time.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use barque_agent::{AgentConfig, IngressAddress};
use barque_model::{Task, attribute};
use barque_proxy_api::{GroupStatus, NodeStatus, ProxyConfig, ProxyLink, ProxyStatus, TargetHealth};
use barque_service_kit::Error;
use barque_simulation::Oracle;
use barque_state::{Event, State, routes};
use parking_lot::Mutex;
use serde_json::json;
use tokio::time::{Instant, timeout};

use crate::client::Client;
use crate::workload::Workload;

const SERVICES: [&str; 2] = ["blue", "green"];
const PORT: u16 = 8080;
/// The number of addresses in the tasks' subnet.
const ADDRESSES: u32 = 11;
/// Much longer than a drain waits for a silent proxy.
const FREEZE: Duration = Duration::from_secs(40);
/// Half of what a drain waits for a silent proxy, in simulated time.
const DRAIN_MIN: Duration = Duration::from_secs(5);
/// Long enough for a task to start, if it gets an address.
const LAST_TASK_WAIT: Duration = Duration::from_secs(3);

pub(crate) struct Balancers {
    network_mode: &'static str,
    /// The configuration that each running proxy serves.
    proxies: Mutex<Vec<Weak<Mutex<Arc<ProxyConfig>>>>>,
    /// Makes the next proxy that applies a target freeze.
    must_freeze: Arc<AtomicBool>,
}

impl Balancers {
    pub(crate) fn new(network_mode: &'static str) -> Self {
        Self { network_mode, proxies: Mutex::default(), must_freeze: Arc::default() }
    }

    fn has_addresses(&self) -> bool {
        self.network_mode == "awsvpc"
    }

    /// Gives the whole subnet to the second service while a proxy still routes to a task of the first.
    ///
    /// Random turns rarely get that far: addresses are allocated in rotation, and a task holds its own until its
    /// drain has given up on the frozen proxy, by which time the turn has usually passed.
    async fn hand_over_subnet(&self, client: &Client) -> Result<(), Error> {
        self.must_freeze.store(true, Ordering::Relaxed);
        scale(client, SERVICES[0], 1).await?;
        client.wait_until(|_| !self.must_freeze.load(Ordering::Relaxed)).await;

        let drain_started = Instant::now();
        scale(client, SERVICES[0], 0).await?;
        client.wait_until(|state| tasks_of(state, SERVICES[0]).all(Task::is_stopped)).await;

        if drain_started.elapsed() < DRAIN_MIN {
            let found = format!("a task stopped after {:?} beside a frozen proxy", drain_started.elapsed());
            client.oracle.violate("no target is signalled before its release", found);
        }

        // The route should hold the last address, so that one task cannot start.
        scale(client, SERVICES[1], ADDRESSES).await?;
        let is_full = |state: &State| {
            tasks_of(state, SERVICES[1]).filter(|task| task.is_registered()).count() + 1 >= ADDRESSES as usize
        };
        client.wait_until(is_full).await;

        tokio::time::sleep(LAST_TASK_WAIT).await;
        Ok(())
    }
}

fn tasks_of<'a>(state: &'a State, service: &'a str) -> impl Iterator<Item = &'a Task> {
    let tasks = state.tasks().map(|task| &**task);
    tasks.filter(move |task| task.service.as_ref().is_some_and(|(name, _)| name.as_str() == service))
}

async fn run_proxy(
    link: ProxyLink,
    serving: Arc<Mutex<Arc<ProxyConfig>>>,
    must_freeze: Arc<AtomicBool>,
    oracle: Oracle,
) {
    let mut configs = link.config.subscribe();
    let mut thaws_at = Instant::now();

    loop {
        let is_idle = timeout(Duration::from_secs(2), configs.changed()).await.is_err();
        if Instant::now() < thaws_at && !oracle.is_repaired() {
            continue;
        }

        let Some(config) = configs.borrow_and_update().clone() else { continue };
        let has_target =
            config.target_groups.values().flat_map(|group| group.targets.values()).any(|it| !it.is_draining);
        link.status.send_replace(status_of(&config));
        *serving.lock() = config;

        let is_chosen = has_target && must_freeze.swap(false, Ordering::Relaxed);
        if is_chosen || (is_idle && rand::random_ratio(1, 6)) {
            thaws_at = Instant::now() + FREEZE;
        }
    }
}

/// Reports every target as healthy and idle.
fn status_of(config: &ProxyConfig) -> ProxyStatus {
    let mut node = NodeStatus::default();
    for (id, group) in &config.target_groups {
        let health = group
            .targets
            .keys()
            .map(|key| (key.clone(), TargetHealth { is_healthy: true, ..TargetHealth::default() }));
        node.target_groups
            .insert(id.clone(), GroupStatus { health: health.collect(), ..GroupStatus::default() });
    }

    let nodes = config.nodes.keys().map(|id| (id.clone(), node.clone())).collect();
    ProxyStatus { applied_index: config.index, nodes, ..ProxyStatus::default() }
}

async fn scale(client: &Client, service: &str, count: u32) -> Result<(), Error> {
    client.call("ecs:UpdateService", json!({"service": service, "desiredCount": count})).await.map(drop)
}

/// Returns the address at which a task answers on [`PORT`].
fn address_of(state: &State, task: &Task) -> Option<String> {
    match &task.interface {
        Some(interface) => Some(interface.address.to_string()),
        None => state.instance_of(task)?.attribute(attribute::ADDRESS).map(str::to_owned),
    }
}

impl Workload for Balancers {
    const PAUSE_MS_MAX: u64 = 30_000;

    fn start_agent(&self, config: &mut AgentConfig, oracle: Oracle) {
        // The masters send proxies no tasks of a runtime that calls itself simulated.
        "1".clone_into(&mut config.runtime_version);
        config.ingress_address = config.address.map(IngressAddress::Fixed);

        let serving = Arc::default();
        self.proxies.lock().push(Arc::downgrade(&serving));

        let link = config.proxy.insert(ProxyLink::default()).clone();
        tokio::spawn(run_proxy(link, serving, Arc::clone(&self.must_freeze), oracle));
    }

    async fn prepare(&self, client: &Client) {
        let vpc =
            client.ok("ec2:CreateVpc", json!({"CidrBlock": "10.9.0.0/16"})).await["Vpc"]["VpcId"].take();
        let mut subnets = Vec::new();
        for (range, zone) in
            [("10.9.1.0/24", "us-east-1a"), ("10.9.2.0/24", "us-east-1b"), ("10.9.3.0/28", "us-east-1b")]
        {
            let subnet = json!({"VpcId": vpc, "CidrBlock": range, "AvailabilityZone": zone});
            subnets.push(client.ok("ec2:CreateSubnet", subnet).await["Subnet"]["SubnetId"].take());
        }

        let balancer = json!({"Name": "web", "Scheme": "internal", "Subnets": subnets[..2]});
        let balancer =
            client.ok("elasticloadbalancing:CreateLoadBalancer", balancer).await["LoadBalancers"][0].take();

        let container = json!({"memory": 16, "portMappings": [{"containerPort": PORT, "hostPort": PORT}]});
        client.register("web", self.network_mode, container).await;

        for (name, listener_port) in SERVICES.into_iter().zip(80..) {
            let target_type = if self.has_addresses() { "ip" } else { "instance" };
            let group = json!({"Name": name, "Protocol": "HTTP", "Port": PORT, "VpcId": vpc, "TargetType": target_type});
            let group = client.ok("elasticloadbalancing:CreateTargetGroup", group).await["TargetGroups"][0]["TargetGroupArn"].take();

            let delay = json!({"TargetGroupArn": group, "Attributes": [{"Key": "deregistration_delay.timeout_seconds", "Value": "0"}]});
            client.ok("elasticloadbalancing:ModifyTargetGroupAttributes", delay).await;

            let listener = json!({"LoadBalancerArn": balancer["LoadBalancerArn"], "Protocol": "HTTP", "Port": listener_port,
                "DefaultActions": [{"Type": "forward", "TargetGroupArn": group}]});
            client.ok("elasticloadbalancing:CreateListener", listener).await;

            let mut service = json!({"serviceName": name, "taskDefinition": "web", "desiredCount": 0,
                "deploymentConfiguration": {"minimumHealthyPercent": 0},
                "loadBalancers": [{"targetGroupArn": group, "containerName": "main", "containerPort": PORT}]});
            if self.has_addresses() {
                service["networkConfiguration"] = json!({"awsvpcConfiguration": {"subnets": subnets[2..]}});
            }
            client.ok("ecs:CreateService", service).await;
        }

        if self.has_addresses() {
            self.hand_over_subnet(client).await.expect("there are no faults yet");
        }

        self.act(client).await.expect("there are no faults yet");
        client.wait_until(|_| client.occurrences.lock().contains_key("target")).await;
    }

    async fn act(&self, client: &Client) -> Result<(), Error> {
        let active = rand::random_range(0..2);
        scale(client, SERVICES[1 - active], 0).await?;

        // The subnet has 11 addresses, and the cluster has 3 instances.
        scale(client, SERVICES[active], if self.has_addresses() { 7 } else { 3 }).await
    }

    fn check(&self, client: &Client, state: &State, _: &[(u64, &Event)]) {
        let configs =
            Vec::from_iter(self.proxies.lock().iter().filter_map(Weak::upgrade).map(|it| it.lock().clone()));

        // A master that lags behind a proxy still has the previous owners of its addresses.
        let groups =
            configs.iter().filter(|it| it.index <= state.last_applied()).flat_map(|it| &it.target_groups);
        for (group, contents) in groups {
            for (key, target) in contents.targets.iter().filter(|(_, target)| !target.is_draining) {
                client.count("target", key);

                let is_foreign = |task: &&Arc<Task>| {
                    task.is_registered()
                        && task.service.as_ref().is_some_and(|(name, _)| !group.starts_with(name.as_str()))
                        && address_of(state, task).as_ref() == Some(&target.address)
                };
                if let Some(task) = state.tasks().find(is_foreign) {
                    let found = format!(
                        "{key} of {group} is at {}, as is {} of {}",
                        target.address, task.id, task.group
                    );
                    client.oracle.violate("no address or port is reused while a proxy routes to it", found);
                }
            }
        }
    }

    async fn settle(&self, client: &Client) -> Result<Option<String>, Error> {
        for service in SERVICES {
            scale(client, service, 0).await?;
        }

        // An agent that has lost its state leaves an instance behind, which only an operator can declare dead.
        Ok(client.with_state(|state| {
            let held = state.store().count(routes::KIND);
            (held > 0 && state.instances().all(|instance| instance.connected))
                .then(|| format!("{held} routes remain"))
        }))
    }
}
