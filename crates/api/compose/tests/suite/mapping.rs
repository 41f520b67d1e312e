//! The ECS documents that keys become.

use crate::Fixture;
use barque_compose::{Mode, OneOff, Protocol, Resolved};
use serde_json::{Value, json};

/// Returns the names of a task definition's persistent volumes.
fn persistent(definition: &Value) -> Vec<&str> {
    let volumes = definition["volumes"].as_array().into_iter().flatten();
    let volumes =
        volumes.filter(|it| it["dockerVolumeConfiguration"]["labels"]["barque.persistent"] == "true");
    volumes.map(|volume| volume["name"].as_str().unwrap()).collect()
}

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
    assert_eq!(persistent(&definition), ["shop_dir_data", "shop_one"]);
    assert_eq!(definition["containerDefinitions"][0]["mountPoints"].as_array().unwrap().len(), 1);
    assert_eq!(service["placementConstraints"], json!([{"type": "distinctInstance"}]));
    assert_eq!(service["deploymentConfiguration"]["maximumPercent"], 100);
    assert_eq!(fixture.documents("d").1["placementConstraints"], json!([]));
    assert_eq!(persistent(&fixture.documents("d").0), [""; 0]);
}

#[test]
fn host_paths_bind_their_services_to_one_instance() {
    let fixture = Fixture::new(
        "
services:
  db: {image: i, volumes: ['/srv/db:/data']}
  backup: {image: i, volumes: ['/srv:/srv:ro'], deploy: {placement: {constraints: [node.labels.disk == ssd]}}}
  other: {image: i, volumes: ['/opt/db:/data'], deploy: {placement: {constraints: [node.hostname == b]}}}
  web: {image: i, volumes: ['/sys:/host/sys:ro', '/run/app.sock:/app.sock']}",
    );
    let (definition, db) = fixture.documents("db");
    assert_eq!(persistent(&definition).len(), 2);
    assert_eq!(persistent(&definition), persistent(&fixture.documents("backup").0));
    assert_eq!(fixture.project().volume_groups().len(), 2);

    let ssd = json!({"type": "memberOf", "expression": "attribute:disk == 'ssd'"});
    assert_eq!(db["placementConstraints"], json!([{"type": "distinctInstance"}, ssd]));
    assert_eq!(db["deploymentConfiguration"]["maximumPercent"], 100);

    let (definition, web) = fixture.documents("web");
    assert_eq!(persistent(&definition), [""; 0]);
    assert_eq!(web["deploymentConfiguration"]["maximumPercent"], 200);
}

#[test]
fn service_follows_the_one_that_names_the_host_of_its_path() {
    let fixture = Fixture::new(
        "
services:
  db: {image: i, volumes: ['/srv/db:/data'], deploy: {placement: {constraints: [node.hostname == b]}}}
  backup: {image: i, volumes: ['/srv:/srv:ro']}",
    );
    let on_b = json!({"type": "memberOf", "expression": "ec2InstanceId == 'b'"});
    assert_eq!(fixture.documents("backup").1["placementConstraints"], json!([on_b]));
}

#[test]
fn single_task_with_data_has_a_stable_host_name() {
    let fixture = Fixture::new("services: {mq: {image: i, volumes: [/data]}, web: {image: i}}");
    let hostname = |service| {
        fixture.documents(service).0["containerDefinitions"][0]["dockerLabels"]["barque.hostname"].clone()
    };
    assert_eq!(hostname("mq").as_str().map(str::len), Some(12));
    assert!(hostname("web").is_null());
}

#[test]
fn writable_directory_is_a_volume_whatever_its_name() {
    let fixture = Fixture::new("services: {a: {image: i, volumes: ['./conf.d:/etc/conf.d']}}")
        .with("conf.d/a.conf", "a");
    assert_eq!(persistent(&fixture.documents("a").0).len(), 1);
}

#[test]
fn nested_local_directories_are_refused() {
    let fixture = Fixture::new(
        "services: {db: {image: i, volumes: ['./data/db:/db']}, backup: {image: i, volumes: ['./data:/src:ro']}}",
    );
    assert!(fixture.diagnostics().concat().contains("Error services.backup.volumes"));
}

#[test]
fn anonymous_and_image_volumes_are_persistent_except_in_one_off_tasks() {
    let mut fixture = Fixture::new(
        "services: {db: {image: i, volumes: [/data, 'logs:/logs'], tmpfs: /cache}}\nvolumes: {logs: }",
    );
    let declared = ["/data/", "/cache", "/logs", "/state"].map(String::from);
    fixture.options.image_volumes.insert("db".into(), declared.into());
    assert_eq!(fixture.diagnostics(), [""; 0]);

    let container = fixture.container("db");
    let paths: Vec<_> =
        container["mountPoints"].as_array().unwrap().iter().map(|it| &it["containerPath"]).collect();
    assert_eq!(paths, ["/data", "/logs", "/state"]);
    assert_eq!(persistent(&fixture.documents("db").0).len(), 3);

    let mut project = fixture.project();
    project.make_one_off("db", &OneOff::default());
    assert_eq!(
        persistent(&project.task_definition(&project.services[0], &Resolved::default())),
        ["shop_logs"]
    );
}

#[test]
fn reader_of_a_written_directory_shares_its_volume() {
    let fixture = Fixture::new(
        "services: {a: {image: i, volumes: ['./conf:/a:ro']}, b: {image: i, volumes: ['./conf:/b']}}",
    )
    .with("conf/app.ini", "");
    for name in ["a", "b"] {
        assert_eq!(fixture.container(name)["mountPoints"][0]["sourceVolume"], "shop_dir_conf");
    }
}

#[test]
fn maps_restart_policies() {
    let cases = [
        ("", "no"),
        ("restart: unless-stopped", "always"),
        ("restart: 'on-failure:3'", "on-failure:3"),
        (
            "restart: always, deploy: {restart_policy: {condition: on-failure, max_attempts: 2}}",
            "on-failure:2",
        ),
        ("deploy: {mode: global}", "always"),
    ];
    for (keys, expected) in cases {
        let fixture = Fixture::new(&format!("services: {{a: {{image: i, {keys}}}}}"));
        assert_eq!(fixture.container("a")["dockerLabels"]["barque.restart"], expected, "{keys}");
    }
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
    assert_eq!(fixture.container("web")["dockerLabels"]["barque.dns.service-prefix"], "shop-");
    assert!(fixture.container("web")["dockerLabels"]["barque.dns.aliases"].is_null());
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
