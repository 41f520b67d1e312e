//! The ECS documents that keys become.

use crate::Fixture;
use barque_compose::{Mode, Protocol};
use serde_json::json;

#[test]
fn example_has_no_diagnostics() {
    let mut fixture = Fixture::new("");
    fixture.options.files =
        vec![concat!(env!("CARGO_MANIFEST_DIR"), "/../../../deploy/examples/compose/compose.yaml").into()];
    fixture.options.environment.insert("DB_PASSWORD".into(), "hunter2".into());
    assert_eq!(fixture.diagnostics(), [""; 0]);
    let project = fixture.project();
    let order: Vec<_> = project.services.iter().map(|it| (it.name.as_str(), it.mode == Mode::Job)).collect();
    assert_eq!(order, [("db", false), ("migrate", true), ("app", false), ("proxy", false)]);
    assert_eq!(project.files["compose/default/shop/secrets/db-password"], b"hunter2");
    assert!(!fixture.documents("db").0.to_string().contains("hunter2"));
    let paths: Vec<_> = project.services[1].files.keys().collect();
    assert_eq!(paths, ["/run/secrets/db-password", "/schema/01-visits.sql"]);
}

#[test]
fn volumes_tie_their_services_to_one_instance() {
    let fixture = Fixture::new(
        "
services:
  a: {image: i, volumes: ['one:/1'], deploy: {update_config: {order: start-first}}}
  b: {image: i, volumes: ['./data:/2', 'share:/3']}
  c: {image: i, volumes: ['one:/1:ro', './data:/2']}
  d: {image: i, volumes: ['share:/3', 'own:/4'], deploy: {mode: global}}
volumes:
  one:
  own:
  share: {driver_opts: {type: nfs, device: ':/share'}}",
    );
    assert_eq!(json!(fixture.project().volume_groups()), json!([["shop_dir_data", "shop_one"]]));
    let (definition, service) = fixture.documents("a");
    assert_eq!(definition["volumes"][0]["dockerVolumeConfiguration"]["autoprovision"], false);
    let pin = json!({"type": "memberOf", "expression": "ec2InstanceId == '${Instance:shop_one}'"});
    assert_eq!(service["placementConstraints"], json!([{"type": "distinctInstance"}, pin]));
    assert_eq!(service["deploymentConfiguration"]["maximumPercent"], 100);
    assert_eq!(fixture.documents("d").1["placementConstraints"], json!([]));
}

#[test]
fn writable_host_path_has_one_writer() {
    let fixture = Fixture::new(
        "
services:
  db: {image: i, volumes: ['/srv/db:/data']}
  web: {image: i, volumes: ['/srv/www:/www:ro', '/run/app.sock:/app.sock']}",
    );
    let db = fixture.documents("db").1;
    let web = fixture.documents("web").1;
    assert_eq!(db["placementConstraints"], json!([{"type": "distinctInstance"}]));
    assert_eq!(db["deploymentConfiguration"]["maximumPercent"], 100);
    assert_eq!(web["deploymentConfiguration"]["maximumPercent"], 200);
}

#[test]
fn anonymous_volume_has_a_warning() {
    let fixture = Fixture::new("services: {db: {image: i, volumes: [/data]}}");
    assert_eq!(fixture.diagnostics(), ["compose.yaml:1 Warning services.db.volumes"]);
}

#[test]
fn maps_deploy() {
    let fixture = Fixture::new(
        "
services:
  a:
    image: i
    deploy:
      replicas: '${COUNT:-3}'
      resources: {limits: {cpus: 0.5, memory: 1.5G}, reservations: {cpus: '0.25', memory: 100mb}}
      placement:
        constraints: [node.labels.tier != edge, node.hostname==a]
        preferences: [{spread: node.labels.rack}]
        max_replicas_per_node: 1
      update_config: {parallelism: 2, failure_action: rollback, monitor: 1m30s}",
    );
    let (definition, service) = fixture.documents("a");
    let container = &definition["containerDefinitions"][0];
    let sizes =
        json!([definition["cpu"], container["cpu"], container["memory"], container["memoryReservation"]]);
    assert_eq!(sizes, json!(["512", 256, 1536, 100]));
    let constraints = json!([{"type": "memberOf", "expression": "not(attribute:tier == 'edge')"},
        {"type": "memberOf", "expression": "ec2InstanceId == 'a'"}, {"type": "distinctInstance"}]);
    assert_eq!((&service["desiredCount"], &service["placementConstraints"]), (&json!(3), &constraints));
    assert_eq!(service["placementStrategy"], json!([{"type": "spread", "field": "attribute:rack"}]));
    let configuration = json!({"minimumHealthyPercent": 33, "maximumPercent": 100,
        "deploymentCircuitBreaker": {"enable": true, "rollback": true}});
    assert_eq!(service["deploymentConfiguration"], configuration);
    assert_eq!(service["tags"][2], json!({"key": "barque:healthy-after", "value": "90"}));
}

#[test]
fn maps_ports_in_both_syntaxes() {
    let fixture = Fixture::new(
        "
services:
  a:
    image: i
    ports: ['8000-8001:80-81', '[::1]:90:80', '53:53', {target: 53, published: 53, protocol: udp}, 7]",
    );
    let project = fixture.project();
    let ports = &project.services[0].ports;
    let found: Vec<_> =
        ports[..4].iter().map(|it| (it.published, it.target, it.protocol, it.is_loopback)).collect();
    let tcp = Protocol::Tcp;
    assert_eq!(
        found,
        [
            (8000, 80, tcp, false),
            (8001, 81, tcp, false),
            (90, 80, tcp, true),
            (53, 53, Protocol::TcpUdp, false)
        ]
    );
    assert!(
        (30_000..32_768).contains(&ports[4].published) && ports.iter().all(|it| it.health_port == Some(80))
    );
    assert_eq!(fixture.documents("a").1["loadBalancers"].as_array().unwrap().len(), 4);
}

#[test]
fn aliases_reach_only_the_members_of_their_network() {
    let fixture = Fixture::new(
        "
services:
  db: {image: i, container_name: store, networks: {back: {aliases: [db.local]}}}
  app: {image: i, networks: [back, default], links: ['db:sql']}
  web: {image: i}
networks: {back: }",
    );
    let aliases = "db.local=shop-db,sql=shop-db,store=shop-db";
    assert_eq!(fixture.container("app")["dockerLabels"]["barque.dns.aliases"], aliases);
    assert_eq!(fixture.container("web")["dockerLabels"], json!({"barque.dns.service-prefix": "shop-"}));
    let groups = &fixture.documents("db").1["networkConfiguration"]["awsvpcConfiguration"]["securityGroups"];
    assert_eq!(*groups, json!(["${SecurityGroup:compose.default.shop_back}"]));
}

#[test]
fn health_check_keeps_its_tolerance_within_the_limits_of_ecs() {
    let fixture =
        Fixture::new("services: {a: {image: i, healthcheck: {test: x, interval: 2s, retries: 60}}}");
    let expected = json!({"command": ["CMD-SHELL", "x"], "interval": 5, "timeout": 30, "retries": 10, "startPeriod": 70});
    assert_eq!(fixture.container("a")["healthCheck"], expected);
}
