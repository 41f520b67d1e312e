//! The instances, DNS zones and Service Connect proxies that derive from ECS tasks.

use std::time::Duration;

use barque_control::NodeIdentity;
use barque_identity::{Caller, Identity, Peer, Security};
use barque_model::id::ServiceKey;
use barque_model::{
    Attribute, ClusterName, DeploymentConfiguration, DeploymentId, InstanceId, Resources, StopCode, TaskId,
    TaskStatus, Verbatim,
};
use barque_operations::{Consistency, Page};
use barque_proto::control::v1::service_service_client::ServiceServiceClient;
use barque_proto::control::v1::task_definition_service_client::TaskDefinitionServiceClient;
use barque_proto::control::v1::{CreateServiceRequest, RegisterTaskDefinitionRequest, UpdateServiceRequest};
use barque_proto::types::v1 as wire;
use barque_proxy_api::dns::zone_service_server::ZoneService;
use barque_proxy_api::dns::{WatchZonesRequest, Zone};
use barque_routing::cloud_map::drain_ms;
use barque_routing::elb::LoadBalancer;
use barque_routing::service_connect::Proxies;
use barque_service_kit::{Key, Resource, View};
use barque_services::ZoneServer;
use barque_state::builder::{new_task, task_report};
use barque_state::command::{
    CreateCluster, RegisterInstance, ReportTasks, ServiceChanges, StartTasks, StopTasks, UpdateService,
};
use barque_state::{Command, State};
use barque_test_support::wait;
use barque_traffic::Traffic;
use futures::StreamExt;
use serde_json::json;
use tonic::service::Routes;
use tonic::{Request, Status};

use super::{default_vpc, error, namespace, ok, service, service_input};
use crate::bad_rows;
use crate::master::Master;

const HOST: InstanceId = InstanceId(1);

/// A master with one instance, and the `bridge` task definition `web` whose port `http` is 80.
struct World {
    master: Master,
    routes: Routes,
}

fn cluster() -> ClusterName {
    ClusterName::new("default").unwrap()
}

fn request<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    let caller = Caller::Authenticated(Identity::root("admin").unwrap());
    request.extensions_mut().insert(Peer { address: None, caller, issued_at: None, expires_at: None });
    request
}

impl World {
    async fn start() -> Self {
        let master = Master::start().await;
        master.propose(Command::CreateCluster(CreateCluster { name: cluster(), tags: vec![] })).await;
        let instance = RegisterInstance {
            id: HOST,
            cluster: cluster(),
            name: "host".into(),
            registered: Resources { cpu_units: 2048, memory_mib: 2048 },
            reserved_ports: vec![],
            attributes: vec![Attribute { name: "barque.address".into(), value: Some("192.0.2.1".into()) }],
            devices: vec![],
            agent_version: "1".into(),
            runtime_version: "1".into(),
            verbatim: Verbatim::default(),
        };
        master.propose(Command::RegisterInstance(instance)).await;
        let node = NodeIdentity { cluster_id: "test".into(), version: "1".into() };
        let catalog = barque_services::catalog(&master.services);
        let services = master.services.clone();
        let routes = barque_control::routes(master.operations.clone(), node, catalog, services);

        let world = Self { master, routes };
        world.register("").await;
        world
    }

    async fn register(&self, application_protocol: &str) {
        let name = "http".into();
        let protocol = "tcp".into();
        let container = wire::ContainerDefinition {
            name: "main".into(),
            image: "web:1".into(),
            memory_mib: Some(64),
            essential: Some(true),
            port_mappings: vec![wire::PortMapping {
                name,
                protocol,
                container_port: 80,
                application_protocol: application_protocol.into(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let spec = wire::TaskDefinitionSpec {
            family: "web".into(),
            containers: vec![container],
            ..Default::default()
        };
        let register = request(RegisterTaskDefinitionRequest { spec: Some(spec), ..Default::default() });
        TaskDefinitionServiceClient::new(self.routes.clone())
            .register_task_definition(register)
            .await
            .unwrap();
    }

    async fn create(&self, name: &str, routing: wire::Routing) -> Result<(), Status> {
        let name = name.into();
        let task_definition = "web".into();
        let routing = Some(routing);
        let create =
            CreateServiceRequest { name, task_definition, routing, desired_count: 2, ..Default::default() };
        ServiceServiceClient::new(self.routes.clone()).create_service(request(create)).await.map(drop)
    }

    async fn configure(&self, name: &str, desired_count: u32, maximum_percent: u32) {
        let key = ServiceKey { cluster: cluster(), name: name.parse().unwrap() };
        let changes = ServiceChanges {
            desired_count: Some(desired_count),
            deployment_configuration: DeploymentConfiguration::between(0, maximum_percent).into(),
            ..ServiceChanges::default()
        };
        let deployment = DeploymentId::from_entropy(1);
        self.master.propose(Command::UpdateService(UpdateService { key, changes, deployment })).await;
    }

    async fn run(&self, number: u128, service: &str) {
        let task = self.read(|_, state| {
            let service = state.services().find(|it| it.key.name.as_str() == service).unwrap();
            let primary = service.primary().unwrap();
            let mut task = new_task(number, &primary.definition, HOST);
            task.service = Some((service.key.name.clone(), primary.id));
            task
        });
        self.master
            .propose(Command::StartTasks(StartTasks { cluster: cluster(), tasks: vec![task], token: None }))
            .await;
        let reports = vec![task_report(TaskId(number), TaskStatus::Running)];
        self.master.propose(Command::ReportTasks(ReportTasks { instance: HOST, reports })).await;
    }

    async fn stop(&self, number: u128) {
        let tasks = vec![TaskId(number)];
        let stop_code = StopCode::UserInitiated;
        let reason = "test".into();
        self.master
            .propose(Command::StopTasks(StopTasks { cluster: cluster(), tasks, stop_code, reason }))
            .await;
    }

    fn read<T>(&self, read: impl FnOnce(&View<'_>, &State) -> T) -> T {
        let operations = &self.master.operations;
        operations
            .replica()
            .with_state(|state| read(&View::new(state, state.now(), operations.scope(), None), state))
    }

    /// Subscribes to a zone. The returned function applies updates until the zone satisfies its condition.
    async fn watch(&self, id: &str) -> impl AsyncFnMut(&dyn Fn(&Zone) -> bool) + use<> {
        let server = ZoneServer::new(self.master.operations.to_context());
        let zones = vec![id.to_owned()];
        let mut updates =
            server.watch_zones(Request::new(WatchZonesRequest { zones })).await.unwrap().into_inner();
        let mut zone = Zone::default();
        async move |condition| loop {
            let update = tokio::time::timeout(Duration::from_secs(60), updates.next()).await;
            let update = update.unwrap_or_else(|_| panic!("the zone stays {zone:?}")).unwrap().unwrap();
            update.zones.into_values().for_each(|change| zone.apply(change));
            if condition(&zone) {
                return;
            }
        }
    }
}

fn registry(arn: &str) -> wire::Routing {
    let registry_arn = arn.into();
    let container_name = "main".into();
    let registry =
        wire::ServiceRegistry { registry_arn, container_name, container_port: Some(80), port: None };
    wire::Routing { registries: vec![registry], ..Default::default() }
}

/// Returns a Service Connect configuration that offers each pair of a discovery name and an alias.
fn connect(namespace: &str, offers: &[(&str, &str)]) -> wire::Routing {
    let offer = |(name, alias): &(&str, &str)| wire::ServiceConnectService {
        port_name: "http".into(),
        discovery_name: (*name).into(),
        client_aliases: vec![wire::ClientAlias { port: 8080, dns_name: (*alias).into() }],
        ..Default::default()
    };
    let namespace = namespace.into();
    let services = offers.iter().map(offer).collect();
    let connect = wire::ServiceConnect { enabled: true, namespace, services, ..Default::default() };
    wire::Routing { service_connect: Some(connect), ..Default::default() }
}

#[tokio::test]
async fn tasks_are_instances_until_their_stop_is_requested() {
    let world = World::start().await;
    let master = &world.master;
    let shop = namespace(&world.master, "Shop.internal", Some(&default_vpc())).await;
    let web = service(master, &shop, "web", "SRV").await;
    let address_only = service(master, &shop, "a", "A").await;
    for (arn, expected) in [(&address_only, "only SRV records"), (&format!("{web}x"), "could not be found")] {
        let status = world.create("web", registry(arn)).await.unwrap_err();
        assert!(status.message().contains(expected), "{status}");
    }
    world.create("web", registry(&web)).await.unwrap();
    let mut wait_until = world.watch(&default_vpc()).await;
    let has = |numbers: &'static [u128]| {
        let ids = || numbers.iter().map(|number| TaskId(*number).to_string());
        move |zone: &Zone| zone.names["web.shop.internal"].endpoints.keys().cloned().eq(ids())
    };
    wait_until(&has(&[])).await;
    world.run(1, "web").await;
    world.run(2, "web").await;
    wait_until(&has(&[1, 2])).await;
    world.watch("vpc-other").await(&|zone| zone.names.is_empty()).await;

    world.stop(1).await;
    wait_until(&has(&[2])).await;
    assert_eq!(world.read(|view, state| drain_ms(view, state.task(TaskId(1)).unwrap())), 12_000);
    let listed = ok(master, "ListInstances", json!({"ServiceId": web})).await["Instances"].take();
    let attributes = json!({
        "AWS_INSTANCE_IPV4": "192.0.2.1", "AWS_INSTANCE_PORT": "80", "REGION": "us-east-1",
        "ECS_CLUSTER_NAME": "default", "ECS_SERVICE_NAME": "web", "ECS_TASK_DEFINITION_FAMILY": "web",
    });
    assert_eq!((listed.as_array().unwrap().len(), &listed[0]["Attributes"]), (1, &attributes));

    assert!(error(master, "DeleteService", json!({"Id": web})).await.starts_with("ResourceInUse"));
    ok(master, "DeregisterInstance", json!({"ServiceId": web, "InstanceId": listed[0]["Id"]})).await;
    wait_until(&has(&[])).await;
    ok(master, "DeleteService", json!({"Id": web})).await;
}

#[tokio::test]
async fn drain_ends_early_only_if_it_keeps_the_service_without_a_task() {
    let world = World::start().await;
    let master = &world.master;
    let shop = namespace(master, "shop.internal", Some(&default_vpc())).await;
    let traffic = Traffic::new(master.operations.to_context(), Security::plain());
    tokio::spawn(crate::master::run(traffic.loops()));

    for name in ["surging", "served", "single"] {
        let mut input = service_input(&shop, name, "SRV");
        input["DnsConfig"]["DnsRecords"][0]["TTL"] = json!(3000);
        let created = ok(master, "CreateService", input).await;
        world.create(name, registry(created["Service"]["Arn"].as_str().unwrap())).await.unwrap();
    }
    world.configure("surging", 1, 200).await;
    world.configure("served", 2, 100).await;
    world.configure("single", 1, 100).await;

    for (number, name) in [(1, "surging"), (2, "served"), (3, "served"), (4, "single")] {
        world.run(number, name).await;
    }
    for number in [1, 2, 4] {
        world.stop(number).await;
    }

    let is_awaited = |number| {
        world.read(|_, state| state.task(TaskId(number)).unwrap().drain.is_some_and(|it| it.awaits_proxies))
    };
    wait::until_true("the drain of the single task ends", async || !is_awaited(4)).await;
    assert!(is_awaited(1) && is_awaited(2));
}

#[tokio::test]
async fn bad_rows_affect_neither_other_records_nor_drains() {
    let world = World::start().await;
    let master = &world.master;
    let shop = namespace(master, "shop.internal", Some(&default_vpc())).await;
    let mesh = namespace(master, "mesh", None).await;
    let web = service(master, &shop, "web", "SRV").await;
    let bad = service(master, &shop, "bad", "SRV").await;

    world.create("web", registry(&web)).await.unwrap();
    world.create("bad", registry(&bad)).await.unwrap();
    world.create("client", connect("mesh", &[])).await.unwrap();
    world.run(1, "bad").await;
    world.run(2, "client").await;

    let id_of = |arn: &str| arn.rsplit('/').next().unwrap().to_owned();
    bad_rows::corrupt(master, &Key::new("servicediscovery:service", id_of(&bad))).await;
    bad_rows::corrupt(master, &Key::new("servicediscovery:namespace", mesh)).await;
    bad_rows::put(master, Key::new("servicediscovery:instance", format!("{}/bad", id_of(&web)))).await;
    bad_rows::put(master, LoadBalancer::key("bad")).await;

    let mut wait_until = world.watch(&default_vpc()).await;
    world.run(3, "web").await;
    wait_until(&|zone| zone.names.get("web.shop.internal").is_some_and(|it| it.endpoints.len() == 1)).await;

    world.stop(1).await;
    assert_eq!(world.read(|view, state| drain_ms(view, state.task(TaskId(1)).unwrap())), 0);
}

#[tokio::test]
async fn protocol_of_an_endpoint_cannot_change_while_it_has_tasks() {
    let world = World::start().await;
    namespace(&world.master, "shop", None).await;
    world.create("idle", connect("shop", &[("idle", "")])).await.unwrap();
    world.create("api", connect("shop", &[("api", "")])).await.unwrap();
    world.run(1, "api").await;

    world.register("http2").await;
    let deploy = async |service: &str| {
        let task_definition = Some("web:2".into());
        let update = UpdateServiceRequest { service: service.into(), task_definition, ..Default::default() };
        ServiceServiceClient::new(world.routes.clone()).update_service(request(update)).await.map(drop)
    };

    deploy("idle").await.unwrap();
    let status = deploy("api").await.unwrap_err();
    assert!(status.message().contains("appProtocol of the discoveryName api"), "{status}");

    world.create("named", connect("shop", &[("old", "named")])).await.unwrap();
    world.run(2, "named").await;
    let service_connect = connect("shop", &[("new", "named")]).service_connect;
    let routing = Some(wire::RoutingChange { service_connect, ..Default::default() });
    let update = UpdateServiceRequest { service: "named".into(), routing, ..Default::default() };
    let status =
        ServiceServiceClient::new(world.routes.clone()).update_service(request(update)).await.unwrap_err();
    assert!(status.message().contains("cannot leave the discoveryName old"), "{status}");
}

#[tokio::test]
async fn service_connect_clients_get_aliases_of_their_namespace() {
    let world = World::start().await;
    let master = &world.master;
    let shop = namespace(&world.master, "shop", None).await;
    let arn = ok(master, "GetNamespace", json!({"Id": shop})).await["Namespace"]["Arn"].take();
    let arn = arn.as_str().unwrap();
    namespace(master, "other", None).await;
    world.create("client", connect(arn, &[])).await.unwrap();
    world.create("unrelated", connect("other", &[])).await.unwrap();
    world.run(1, "client").await;
    world.run(2, "unrelated").await;
    let mut wait_until = world.watch(arn).await;
    wait_until(&|zone| zone.names.is_empty()).await;

    world.create("api", connect("shop", &[("api", ""), ("short", "Backend")])).await.unwrap();
    for (routing, expected) in [
        (connect("shop", &[("api", "a")]), "discoveryName api is already used"),
        (connect("shop", &[("b", "api.shop")]), "alias api.shop:8080 is already used"),
        (connect("missing", &[]), "was not found"),
    ] {
        let status = world.create("second", routing).await.unwrap_err();
        assert!(status.message().contains(expected), "{status}");
    }
    wait_until(&|zone| zone.names.keys().eq(["api.shop", "backend"])).await;
    world.run(3, "api").await;
    world.run(4, "api").await;
    world.stop(3).await;

    let proxies = world.read(|view, state| Proxies::compile(view, &barque_routing::Workloads::of(state)));
    assert!(
        proxies.nodes[&HOST].keys().cloned().eq([1, 3, 4].map(|number| format!("task/{}", TaskId(number))))
    );
    let node = &proxies.nodes[&HOST][&format!("task/{}", TaskId(1))];
    assert!(
        node.listeners
            .iter()
            .all(|listener| listener.address.starts_with("127.255.") && listener.port == 8080)
    );
    assert_eq!(node.target_groups().len(), 2);
    for group in node.target_groups() {
        let draining: Vec<bool> =
            proxies.groups[group].targets.values().map(|target| target.is_draining).collect();
        assert_eq!(draining, [true, false]);
    }

    let page = Page::default();
    let listed = master.operations.list_services_by_namespace("shop", &page, Consistency::Linearizable).await;
    assert!(listed.unwrap().items.iter().map(|arn| arn.rsplit('/').next().unwrap()).eq(["api", "client"]));
    assert!(error(master, "DeleteNamespace", json!({"Id": shop})).await.starts_with("ResourceInUse"));
}
