//! The control loops, with the test in the place of the agents.

mod addresses;
mod isolation;
mod routes;

use std::time::Duration;

use barque_identity::{Caller, Identity, Peer, Role, Security};
use barque_model::id::Family;
use barque_model::routing::{self, AdvancedConfiguration, Routing};
use barque_model::task_definition::{NetworkMode, TaskDefinitionSpec};
use barque_model::{Attribute, ClusterName, InstanceId, Resources, attribute, capability};
use barque_operations::routing_validator::{RoutingRequest, RoutingValidator};
use barque_proxy_api::proxy_service_client::ProxyServiceClient;
use barque_proxy_api::{self as api, ProxyConfig, ProxyStatus, ProxyUpdate, SyncProxyRequest};
use barque_state::Command;
use barque_state::command::RegisterInstance;
use barque_test_support::master::until_applied;
use barque_traffic::{Traffic, Validator};
use futures::channel::mpsc;
use serde_json::{Value, json};
use tonic::service::Routes;
use tonic::{Code, Status, Streaming};

use super::{Elb, attributes, forward};

const TIMEOUT: Duration = Duration::from_secs(60);

/// One agent's stream.
struct Agent {
    instance: InstanceId,
    requests: mpsc::UnboundedSender<SyncProxyRequest>,
    updates: Streaming<ProxyUpdate>,
    config: ProxyConfig,
}

impl Agent {
    /// Asks for the configuration of `instance` with the certificate of `owner`.
    async fn connect(traffic: &Traffic, instance: InstanceId, owner: InstanceId) -> Result<Self, Status> {
        let (requests, receiver) = mpsc::unbounded();
        requests.unbounded_send(SyncProxyRequest { instance: instance.to_string(), status: None }).unwrap();
        let mut request = tonic::Request::new(receiver);
        let caller = Caller::Authenticated(Identity::new(Role::Agent, &owner.to_string()).unwrap());
        request.extensions_mut().insert(Peer { address: None, caller, issued_at: None, expires_at: None });
        let updates =
            ProxyServiceClient::new(traffic.add_services(Routes::default())).sync_proxy(request).await?;
        Ok(Self { instance, requests, updates: updates.into_inner(), config: ProxyConfig::default() })
    }

    /// Applies updates until the configuration satisfies `condition`, and returns the last one.
    async fn until(&mut self, condition: impl Fn(&ProxyConfig) -> bool) -> ProxyUpdate {
        loop {
            let update =
                tokio::time::timeout(TIMEOUT, self.updates.message()).await.unwrap().unwrap().unwrap();
            self.config.apply(update.clone());
            if condition(&self.config) {
                return update;
            }
        }
    }

    /// Reports the health of the targets of the only group, and keeps the stream's requests flowing.
    fn report(mut self, health: &[(&str, bool)], error: Option<&str>) {
        let result = |is_healthy| api::TargetHealth {
            is_healthy,
            reason: "Target.Timeout".into(),
            ..Default::default()
        };
        let health =
            health.iter().map(|(key, is_healthy)| ((*key).to_owned(), result(*is_healthy))).collect();
        let group = self.config.target_groups.keys().next().unwrap().clone();
        let node = api::NodeStatus {
            target_groups: [(group, api::GroupStatus { health, ..Default::default() })].into(),
            errors: error
                .map(|it| api::ListenerError { listener: "80".into(), message: it.into() })
                .into_iter()
                .collect(),
            ..Default::default()
        };
        let nodes = [(self.config.nodes.keys().next().unwrap().clone(), node)].into();
        let status = Some(ProxyStatus { applied_index: self.config.index, nodes, ..Default::default() });
        self.requests
            .unbounded_send(SyncProxyRequest { instance: self.instance.to_string(), status })
            .unwrap();
        tokio::spawn(async move {
            let agent = &mut self;
            while let Ok(Some(_)) = agent.updates.message().await {}
        });
    }
}

impl Elb {
    /// Starts the loops, and registers the instances 1 and 2 with an ingress address and 3 without one.
    async fn start_traffic(&self) -> Traffic {
        self.start_traffic_on("oci").await
    }

    async fn start_traffic_on(&self, runtime: &str) -> Traffic {
        let caller = barque_operations::Caller { principal: "test".to_owned() };
        self.operations.create_cluster(&caller, None, Vec::new()).await.unwrap();
        for (number, zone, address) in [(1, "a", "192.0.2.1"), (2, "b", "192.0.2.2"), (3, "a", "")] {
            let zone = (attribute::AVAILABILITY_ZONE, format!("us-east-1{zone}"));
            let vpcs = (capability::VPCS, "true".to_owned());
            let pairs = [(api::INGRESS_ADDRESS_ATTRIBUTE, address.to_owned()), zone, vpcs].into_iter();
            let set = pairs.filter(|(_, value)| !value.is_empty());
            self.propose(Command::RegisterInstance(RegisterInstance {
                id: InstanceId(number),
                cluster: ClusterName::new("default").unwrap(),
                name: format!("i-{number}"),
                registered: Resources { cpu_units: 1024, memory_mib: 1024 },
                reserved_ports: Vec::new(),
                attributes: set
                    .map(|(name, value)| Attribute { name: name.into(), value: Some(value) })
                    .collect(),
                devices: Vec::new(),
                agent_version: "1.0.0".into(),
                runtime_version: runtime.into(),
                verbatim: Default::default(),
            }))
            .await;
        }
        let traffic = Traffic::new(self.operations.to_context(), Security::plain());
        tokio::spawn(crate::master::run(traffic.loops()));
        traffic
    }

    /// Repeats a call after each change of the state until the member at `pointer` has the expected value.
    async fn until(&self, operation: &str, input: Value, pointer: &str, expected: &str) {
        until_applied(self.operations.replica(), &format!("{pointer} is {expected}"), async || {
            let output = self.call(operation, input.clone()).await;
            output.pointer(pointer).is_some_and(|value| value == expected).then_some(()).ok_or(output)
        })
        .await;
    }
}

#[tokio::test]
async fn private_keys_reach_only_the_machines_that_host_the_load_balancer() {
    let elb = Elb::start().await;
    let traffic = elb.start_traffic().await;
    let balancer = elb.balancer("web", "application").await;
    let certificate = elb.certificate("a.example").await;
    elb.certificate("unused.example").await;
    elb.listener(&balancer, json!({"Protocol": "HTTPS", "Certificates": [{"CertificateArn": certificate}]}))
        .await;
    for id in [1, 2].map(InstanceId) {
        let mut host = Agent::connect(&traffic, id, id).await.unwrap();
        host.until(|config| !config.nodes.is_empty()).await;
        let keys: Vec<_> = host.config.certificates.values().map(|it| &it.private_key_pem).collect();
        assert!(matches!(keys[..], [key] if key.contains("PRIVATE KEY")));
    }
    let mut other = Agent::connect(&traffic, InstanceId(3), InstanceId(3)).await.unwrap();
    other.until(|_| true).await;
    assert_eq!(other.config, ProxyConfig { index: other.config.index, ..ProxyConfig::default() });
    let denied = Agent::connect(&traffic, InstanceId(1), InstanceId(3)).await.err().unwrap();
    assert_eq!(denied.code(), Code::PermissionDenied);
}

/// The state's index does not advance with a membership change or a new leader's first entry.
#[tokio::test]
async fn agent_connects_when_last_entry_is_not_a_command() {
    let elb = Elb::start().await;
    let traffic = elb.start_traffic().await;
    let replica = elb.operations.replica();
    let learner = barque_consensus::Node { raft_addr: "127.0.0.1:1".to_owned(), ..Default::default() };
    let mut applied = replica.applied();
    let last_command = replica.with_state(barque_state::State::last_applied);
    tokio::select! {
        result = replica.consensus().add_learner(2, &learner) => panic!("the learner is unreachable: {result:?}"),
        result = applied.wait_for(|index| *index > last_command) => drop(result.unwrap()),
    }
    let connect = Agent::connect(&traffic, InstanceId(1), InstanceId(1));
    tokio::time::timeout(TIMEOUT, connect).await.expect("the model should catch up").unwrap();
}

#[tokio::test]
async fn health_follows_the_majority_and_deregistered_targets_drain() {
    let elb = Elb::start().await;
    let traffic = elb.start_traffic().await;
    let balancer = elb.balancer("web", "application").await;
    let group = elb.group("web", json!({})).await;
    elb.listener(&balancer, json!({"DefaultActions": forward(&group)})).await;
    let target = |address: &str| json!({"TargetGroupArn": group, "Targets": [{"Id": address}]});
    elb.call("RegisterTargets", target("10.1.0.10")).await;
    elb.call("RegisterTargets", target("10.1.0.11")).await;
    let disputed = "10.1.0.10:8080";
    let failed = "10.1.0.11:8080";
    for (id, is_healthy, error) in [(1, false, None), (2, true, Some("port 80 is in use"))] {
        let mut agent = Agent::connect(&traffic, InstanceId(id), InstanceId(id)).await.unwrap();
        agent.until(|config| !config.nodes.is_empty()).await;
        agent.report(&[(disputed, is_healthy), (failed, false)], error);
    }
    let state = "/TargetHealthDescriptions/0/TargetHealth/State";
    elb.until("DescribeTargetHealth", target("10.1.0.11"), state, "unhealthy").await;
    elb.until("DescribeTargetHealth", target("10.1.0.10"), state, "healthy").await;
    elb.until("DescribeLoadBalancers", json!({}), "/LoadBalancers/0/State/Reason", "port 80 is in use").await;

    let mut agent = Agent::connect(&traffic, InstanceId(1), InstanceId(1)).await.unwrap();
    agent.until(|_| true).await;
    let targets = |config: &ProxyConfig| config.target_groups.values().next().unwrap().targets.clone();
    elb.call("DeregisterTargets", target("10.1.0.10")).await;
    let update = agent.until(|config| targets(config)[disputed].is_draining).await;
    assert_eq!(update.target_changes.values().map(|changes| changes.changed.len()).sum::<usize>(), 1);
    assert!(
        update.changed.is_some_and(|changed| changed.nodes.is_empty() && changed.target_groups.is_empty())
    );
    let delay = attributes(&[("deregistration_delay.timeout_seconds", "1")]);
    elb.call("ModifyTargetGroupAttributes", json!({"TargetGroupArn": group, "Attributes": delay})).await;
    elb.call("DeregisterTargets", target("10.1.0.11")).await;
    agent.until(|config| !targets(config).contains_key(failed)).await;
}

#[tokio::test]
async fn services_are_validated_against_target_groups_and_rules() {
    let elb = Elb::start().await;
    let balancer = elb.balancer("web", "application").await;
    let mut arns = Vec::new();
    for (name, kind) in [("blue", "instance"), ("green", "instance"), ("ip", "ip"), ("unused", "instance")] {
        arns.push(elb.group(name, json!({"TargetType": kind})).await.as_str().unwrap().to_owned());
    }
    let [blue, green, ip, unused] = &arns[..] else { panic!("{arns:?}") };
    let rule = async |port: u16, weights: &[(&String, u32)]| {
        let groups: Vec<_> =
            weights.iter().map(|(arn, weight)| json!({"TargetGroupArn": arn, "Weight": weight})).collect();
        let actions = json!([{"Type": "forward", "ForwardConfig": {"TargetGroups": groups}}]);
        let listener = elb.listener(&balancer, json!({"Port": port, "DefaultActions": actions})).await;
        elb.call("DescribeRules", json!({"ListenerArn": listener})).await["Rules"][0]["RuleArn"]
            .as_str()
            .unwrap()
            .to_owned()
    };
    let swapped = rule(80, &[(blue, 0), (green, 1)]).await;
    let split = rule(81, &[(blue, 1), (green, 1)]).await;
    let foreign = rule(82, &[(ip, 1)]).await;
    let validate = |network_mode, group: &str, production: Option<&String>| {
        let advanced = production.map(|rule| AdvancedConfiguration {
            alternate_target_group_arn: green.clone(),
            production_listener_rule: rule.clone(),
            ..Default::default()
        });
        let group = routing::TargetGroup::Arn(group.to_owned());
        let entry =
            routing::LoadBalancer { group, container_name: "web".into(), container_port: 80, advanced };
        let mut routing = Routing { load_balancers: vec![entry], ..Routing::default() };
        let spec = TaskDefinitionSpec {
            network_mode,
            ..TaskDefinitionSpec::new(Family::new("web").unwrap(), Vec::new())
        };
        let scope = elb.operations.scope();
        let service = &barque_state::builder::Builder::new("default").key("web");
        let outcome = elb.operations.replica().with_state(|state| {
            let request = RoutingRequest { state, scope, service, definition: Some(&spec), network: None };
            Validator.validate(&request, &mut routing)
        });
        outcome.map(|()| routing.active_alternates)
    };
    assert_eq!(validate(NetworkMode::Bridge, blue, Some(&swapped)).unwrap(), [green.clone()].into());
    for (mode, group, production, message) in [
        (NetworkMode::Bridge, &format!("{blue}0"), None, "does not exist"),
        (NetworkMode::Bridge, unused, None, "does not have an associated load balancer"),
        (
            NetworkMode::Awsvpc,
            blue,
            None,
            "target type instance, which is incompatible with the awsvpc network mode",
        ),
        (NetworkMode::Bridge, ip, None, "target type ip, which is incompatible with the bridge network mode"),
        (NetworkMode::Awsvpc, ip, None, "the subnets of the tasks are in"),
        (NetworkMode::Bridge, blue, Some(&split), "but found 2 target groups"),
        (NetworkMode::Bridge, blue, Some(&foreign), "must be associated with the productionListenerRule"),
    ] {
        let error = validate(mode, group, production).unwrap_err();
        assert!(error.message.contains(message), "{error}");
    }
}
