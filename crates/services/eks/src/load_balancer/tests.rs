//! Plans for Services and Ingresses, and their effect on the state machine.

mod ingress;

use super::certificates::Certificates;
use super::objects::{FINALIZER, Node, Objects, Service};
use super::pass::ChangeError;
use super::plan::{Step, plan, requests};
use super::report::{Outcome, service_status};
use super::spec::{Environment, Refusal, Spec};
use super::targets::Targets;
use super::{ClusterNetwork, resources, security_groups};
use crate::stored::{Cluster, ServiceLoadBalancer};
use barque_model::{Scope, SecurityGroupId, SubnetId, Timestamp, VpcId};
use barque_routing::elb::{Listener, LoadBalancer, Target, TargetGroup};
use barque_service_kit::{Resource, StoreError, Transaction, View};
use barque_state::Command;
use barque_state::builder::Builder;
use barque_state::command::CreateSecurityGroup;
use expect_test::expect;
use serde_json::{Value, json};

const AWS: &str = "service.beta.kubernetes.io/aws-load-balancer-";

fn port(port: u16, node_port: u16, protocol: &str) -> Value {
    json!({"port": port, "nodePort": node_port, "protocol": protocol})
}

/// Returns a Service with the TCP port 80, unless `spec` has other ports.
fn service(uid: &str, mut spec: Value, annotations: &[(&str, &str)]) -> Service {
    if spec["ports"].is_null() {
        spec["ports"] = json!([port(80, 30080, "TCP")]);
    }
    spec["type"] = "LoadBalancer".into();
    let metadata = json!({"namespace": "default", "name": "web", "uid": uid});
    let mut service: Service = serde_json::from_value(json!({"metadata": metadata, "spec": spec})).unwrap();
    service.metadata.annotations =
        annotations.iter().map(|(key, value)| (format!("{AWS}{key}"), (*value).to_owned())).collect();
    service
}

fn network() -> ClusterNetwork {
    let subnet = SubnetId::of("a").to_string();
    ClusterNetwork {
        vpc: VpcId::DEFAULT,
        group: SecurityGroupId::of("nodes"),
        default_subnets: vec![subnet.clone()],
        subnet_zones: [(subnet, "a".into())].into(),
    }
}

fn spec(service: &Service) -> Result<Spec, Refusal> {
    super::service::spec(
        service,
        &Environment { network: &network(), certificates: &Certificates::default() },
    )
}

fn node(address: &str, labels: Value) -> Node {
    let addresses =
        json!([{"type": "Hostname", "address": "10.9.9.9"}, {"type": "InternalIP", "address": address}]);
    serde_json::from_value(json!({"metadata": {"labels": labels}, "status": {"addresses": addresses}}))
        .unwrap()
}

fn nodes(addresses: &[&str]) -> Targets {
    Targets { nodes: addresses.iter().map(|address| node(address, json!({}))).collect(), slices: Vec::new() }
}

fn row(service: &Service) -> ServiceLoadBalancer {
    ServiceLoadBalancer {
        cluster: "prod".into(),
        uid: service.metadata.uid.clone(),
        namespace: service.metadata.namespace.clone(),
        service: service.metadata.name.clone(),
        suffix: format!("{:0<16}", service.metadata.uid),
        ..ServiceLoadBalancer::default()
    }
}

fn steps(services: impl IntoIterator<Item = Service>, rows: &[ServiceLoadBalancer]) -> Vec<String> {
    let objects = Objects { services: services.into_iter().collect(), ingresses: Vec::new() };
    let requests =
        requests(&objects, &Environment { network: &network(), certificates: &Certificates::default() });

    let show = |step| match step {
        Step::Create(request, _) => format!("create {}", request.identity.uid),
        Step::Update(request, row) => {
            format!("{} {}", if request.spec.is_ok() { "update" } else { "keep" }, row.uid)
        }
        Step::Delete(row) => format!("delete {}", row.uid),
        Step::Refuse(request, _) => format!("refuse {}", request.identity.uid),
        Step::Release(service) => format!("release {}", service.metadata.uid),
    };
    plan(&objects, &requests, rows).into_iter().map(show).collect()
}

#[test]
fn refuses_what_it_cannot_honor() {
    let many: Vec<_> = (0..61).map(|number| format!("10.0.{number}.0/24")).collect();
    let specs = [
        json!({"ports": [port(80, 30080, "SCTP")]}),
        json!({"ports": [port(80, 0, "TCP")]}),
        json!({"ports": [port(53, 30053, "TCP"), port(53, 30054, "UDP")]}),
        json!({"ports": Vec::from_iter((1..=21).map(|number| port(number, 30000 + number, "TCP")))}),
        json!({"loadBalancerIP": "192.0.2.1"}),
        json!({"sessionAffinity": "ClientIP"}),
        json!({"loadBalancerSourceRanges": ["::/0"]}),
        json!({"loadBalancerSourceRanges": many}),
    ];
    let annotated =
        [("security-groups", "sg-1"), ("internal", "yes")].map(|it| service("a", json!({}), &[it]));
    let services = specs.into_iter().map(|spec| service("a", spec, &[])).chain(annotated);
    let text: String = services.map(|it| spec(&it).unwrap_err().to_string() + "\n").collect();
    expect![[r#"
        Port 80 must use TCP or UDP.
        Port 80 needs a node port, which must be the same for TCP and UDP, or the target type `ip`.
        Port 53 needs a node port, which must be the same for TCP and UDP, or the target type `ip`.
        A load balancer can have 1 to 20 ports, 500 rules and 100 backends.
        loadBalancerIP is not supported. Remove it.
        sessionAffinity: ClientIP is not supported. Remove it.
        The source range '::/0' is not an IPv4 CIDR block.
        The number of ports times the number of source ranges can be at most 60.
        The annotation service.beta.kubernetes.io/aws-load-balancer-security-groups with the value 'sg-1' is not supported. Remove or change it.
        The annotation service.beta.kubernetes.io/aws-load-balancer-internal with the value 'yes' is not supported. Remove or change it.
    "#]]
    .assert_eq(&text);
}

#[test]
fn scheme_follows_the_defaults_of_aws() {
    let is_internal =
        |fields, annotations| spec(&service("a", fields, annotations)).unwrap().balancer.is_internal;
    assert!(!is_internal(json!({}), &[]));
    assert!(is_internal(json!({}), &[("internal", "true"), ("scheme", "internet-facing")]));
    assert!(is_internal(json!({}), &[("type", "external")]));
    assert!(is_internal(json!({"loadBalancerClass": "service.k8s.aws/nlb"}), &[]));
    assert!(!is_internal(json!({}), &[("type", "external"), ("scheme", "internet-facing")]));
}

#[test]
fn plans_the_life_of_a_service() {
    let web = || service("a", json!({}), &[]);
    let rows = [row(&web())];
    assert_eq!(steps([web()], &[]), ["create a"]);
    assert_eq!(steps([web()], &rows), ["update a"]);
    assert_eq!(steps([service("a", json!({}), &[("eip-allocations", "other")])], &rows), ["keep a"]);
    assert_eq!(steps([service("a", json!({}), &[("internal", "true")])], &rows), ["update a"]);
    assert_eq!(steps([service("b", json!({}), &[])], &rows), ["delete a", "create b"]);
    assert!(steps([service("a", json!({"loadBalancerClass": "example.com/other"}), &[])], &[]).is_empty());

    let deleted = |finalizers: &[&str]| {
        let mut service = web();
        service.metadata.deletion_timestamp = Some("2026-01-01T00:00:00Z".into());
        service.metadata.finalizers = finalizers.iter().map(ToString::to_string).collect();
        [service]
    };
    assert_eq!(steps(deleted(&[]), &rows), ["delete a"]);
    assert!(steps(deleted(&[]), &[]).is_empty());
    assert_eq!(steps(deleted(&[FINALIZER]), &[]), ["release a"]);
}

#[test]
fn new_services_cannot_displace_others_at_the_quota() {
    let services: Vec<_> = (10..31).map(|uid| service(&uid.to_string(), json!({}), &[])).collect();
    let rows = [row(&services[20])];
    let planned = steps(services, &rows);
    assert_eq!([&planned[0], &planned[19], &planned[20]], ["update 30", "create 28", "refuse 29"]);
}

#[test]
fn reports_each_outcome_once() {
    let mut web = service("a", json!({}), &[]);
    web.status = json!({"conditions": [{"type": "Other"}]});
    let ready = Outcome::Ready("web.example.com".into());
    web.status = service_status(&web, &ready, "1").unwrap();
    assert_eq!(web.status["loadBalancer"]["ingress"][0]["hostname"], "web.example.com");
    assert_eq!(web.status["conditions"][0]["type"], "Other");
    assert_eq!(service_status(&web, &ready, "2"), None);

    let status = service_status(&web, &Outcome::Failed("The port is taken.".into()), "3").unwrap();
    assert_eq!(status["conditions"][1]["status"], "False");
}

/// A state with a cluster and its security group.
struct World {
    builder: Builder,
    network: ClusterNetwork,
}

impl World {
    fn new() -> Self {
        let mut builder = Builder::new("default");
        builder.instance(1, "a", 1024, 1024);
        let group = CreateSecurityGroup { name: "nodes".into(), description: String::new() };
        builder.accept(Command::CreateSecurityGroup(group));
        let mut world = Self { builder, network: network() };
        world.transact(|tx, _| tx.put(&Cluster { name: "prod".into(), ..Cluster::default() }));
        world
    }

    /// Returns whether the transaction wrote anything.
    fn transact<T>(
        &mut self,
        work: impl FnOnce(&mut Transaction<'_>, &ClusterNetwork) -> Result<T, StoreError>,
    ) -> bool {
        let scope = Scope { region: "us-east-1".into(), account: "123456789012".into() };
        let mut tx =
            Transaction::new(View::new(self.builder.state(), Timestamp(0), &scope, None), rand::random());
        work(&mut tx, &self.network).unwrap();
        tx.into_command().map(|command| self.builder.accept(command)).is_some()
    }

    fn apply(&mut self, service: &Service, targets: &Targets) -> bool {
        let spec = spec(service).unwrap();
        self.transact(|tx, network| match resources::apply(tx, network, &row(service), &spec, targets) {
            Err(ChangeError::Store(error)) => Err(error),
            applied => Ok(applied.unwrap()),
        })
    }

    /// Lists the rows of ELB, and the rules of the owner's and the cluster's groups.
    fn show(&mut self, owner: &ServiceLoadBalancer) -> String {
        fn ids<R: Resource>(view: &View<'_>) -> Vec<String> {
            view.list::<R>("", None).map(|row| row.unwrap().id()).collect()
        }
        let mut lines = Vec::new();
        let group = security_groups::id(&self.network, owner);
        self.transact(|tx, network| {
            lines = [ids::<LoadBalancer>(tx), ids::<Listener>(tx), ids::<TargetGroup>(tx), ids::<Target>(tx)]
                .concat();
            for group in [group, network.group].into_iter().filter_map(|id| tx.security_group(id)) {
                lines.extend(group.rules.iter().map(|rule| format!("{:.5}: {rule}", group.name)));
            }
            Ok(())
        });
        let text = lines.join("\n").replace(&owner.suffix, "SUFFIX") + "\n";
        text.replace(&group.to_string(), "BALANCER").replace(&self.network.group.to_string(), "NODES")
    }
}

#[test]
fn resources_follow_the_service_and_are_deleted() {
    let mut world = World::new();
    let first = service("a", json!({}), &[]);
    assert!(world.apply(&first, &nodes(&["10.178.0.4", "10.178.0.5"])));
    assert!(
        !world.apply(&first, &nodes(&["10.178.0.4", "10.178.0.5"])),
        "an unchanged Service writes nothing"
    );

    let ports = [port(53, 30053, "TCP"), port(53, 30053, "UDP")];
    let second = service("a", json!({"ports": ports, "loadBalancerSourceRanges": [" 192.0.2.9/24"]}), &[]);
    let mut targets = nodes(&["10.178.0.5", "192.168.0.1"]);
    targets
        .nodes
        .push(node("10.178.0.6", json!({"node.kubernetes.io/exclude-from-external-load-balancers": ""})));
    world.apply(&second, &targets);

    let second = row(&second);
    expect![[r#"
        net/k8s-default-web-a000000000/SUFFIX
        net/k8s-default-web-a000000000/SUFFIX/0000000000000035
        k8s-a000000000-53/SUFFIX
        k8s-a000000000-53/SUFFIX/10.178.0.5:30053
        k8s-d: tcp 53 from 192.0.2.0/24
        k8s-d: udp 53 from 192.0.2.0/24
        k8s-d: tcp 10256 to NODES
        k8s-d: tcp 30000-32767 to NODES
        k8s-d: udp 30000-32767 to NODES
        nodes: all from BALANCER
        nodes: all to 0.0.0.0/0
    "#]]
    .assert_eq(&world.show(&second));

    world.transact(|tx, network| resources::delete(tx, network, &second));
    expect![[r#"
        k8s-d: tcp 53 from 192.0.2.0/24
        k8s-d: udp 53 from 192.0.2.0/24
        k8s-d: tcp 10256 to NODES
        k8s-d: tcp 30000-32767 to NODES
        k8s-d: udp 30000-32767 to NODES
        nodes: all to 0.0.0.0/0
    "#]]
    .assert_eq(&world.show(&second));
}

#[test]
fn attempts_that_fail_alike_have_the_same_message() {
    let network = World::new().network;
    let messages = ["0123456789abcdef", "fedcba9876543210"].map(|suffix| {
        let row = ServiceLoadBalancer { suffix: suffix.into(), ..ServiceLoadBalancer::default() };
        let group = security_groups::id(&network, &row);
        row.mask(&network, &format!("net/{}/{suffix} {} {group}", row.name(), row.target_group_name("80")))
    });
    assert_eq!(messages, ["net/k8s---*/* k8s-*-80 *"; 2]);
}

#[test]
fn services_of_the_same_name_share_nothing() {
    let mut world = World::new();
    let [one, other] = ["a", "b"].map(|uid| service(uid, json!({}), &[]));
    world.apply(&one, &nodes(&["10.178.0.4"]));
    let before = world.show(&row(&one));

    world.apply(&other, &nodes(&["10.178.0.5"]));
    world.transact(|tx, network| resources::delete(tx, network, &row(&other)));
    assert_eq!(world.show(&row(&one)), before);
}

#[test]
fn only_ready_pods_of_the_cluster_are_targets() {
    let web = service("a", json!({"ports": [port(80, 0, "TCP")]}), &[("nlb-target-type", "ip")]);
    let endpoint =
        |address: &str, is_ready: bool| json!({"addresses": [address], "conditions": {"ready": is_ready}});
    let slice = |namespace: &str, endpoints: &[Value]| {
        let metadata = json!({"namespace": namespace, "labels": {"kubernetes.io/service-name": "web"}});
        json!({"metadata": metadata, "ports": [{"name": "", "port": 8080}], "endpoints": endpoints})
    };

    let own = [endpoint("100.64.1.2", true), endpoint("100.64.1.3", false), endpoint("10.178.0.9", true)];
    let slices = vec![slice("default", &own), slice("other", &[endpoint("100.64.1.4", true)])];
    let mut world = World::new();
    world.apply(&web, &Targets { slices, ..nodes(&["10.178.0.4"]) });

    let shown = world.show(&row(&web));
    let targets =
        Vec::from_iter(shown.lines().filter_map(|line| line.strip_prefix("k8s-a000000000-80/SUFFIX/")));
    assert_eq!(targets, ["100.64.1.2:8080"]);
}
