//! Load balancers, registries, Service Connect and drains.

use std::sync::Arc;

use barque_codec::{decode_snapshot, encode_snapshot};
use barque_model::routing::{
    ClientAlias, Drain, LoadBalancer, ServiceConnect, ServiceConnectService, ServiceRegistry,
};
use barque_model::{Routing, RoutingChange, TargetGroup, TargetHealth, TaskId, Timestamp};
use barque_state::Command;
use barque_state::builder::{load_balanced, target_group_arn, timed_out};
use barque_state::command::{ReleaseDrain, SetTargetHealth};
use barque_state::store::BASE_LEVEL;

use crate::golden::golden_bytes;
use crate::samples;

fn routing() -> Routing {
    let mut routing = load_balanced();
    let group = TargetGroup::Classic("old".into());
    let container_name = String::from("main");
    routing.load_balancers.push(LoadBalancer { group, container_name, container_port: 81, advanced: None });
    let registry_arn = "arn:registry".into();
    let container_name = "main".into();
    routing.registries.push(ServiceRegistry {
        registry_arn,
        port: Some(82),
        container_name,
        container_port: Some(83),
    });
    routing.service_connect = Some(ServiceConnect {
        enabled: true,
        namespace: "shop".into(),
        namespace_arn: "arn:namespace".into(),
        services: vec![ServiceConnectService {
            port_name: "http".into(),
            discovery_name: "web".into(),
            client_aliases: vec![ClientAlias { port: 84, dns_name: "web.shop".into() }],
            idle_timeout_s: Some(0),
            per_request_timeout_s: Some(5),
        }],
        log_configuration: None,
    });
    routing.active_alternates.insert(target_group_arn("green"));
    routing
}

/// Returns the new commands, and those of the `earlier` samples that can have a routing, with one.
pub(crate) fn commands(earlier: &[(&'static str, Command)]) -> Vec<(&'static str, Command)> {
    let variant = |(name, mut command): (&str, Command)| {
        let name = match (name, &mut command) {
            ("create_service", Command::CreateService(create)) => {
                create.routing = routing();
                "create_service-routing"
            }
            ("create_task_set", Command::CreateTaskSet(create)) => {
                create.task_set.routing = routing();
                "create_task_set-routing"
            }
            ("update_service", Command::UpdateService(update)) => {
                let Routing { load_balancers, service_connect, active_alternates, .. } = routing();
                let load_balancers = Some(load_balancers);
                let registries = Some(Vec::new());
                update.changes.routing =
                    RoutingChange { load_balancers, registries, service_connect, active_alternates };
                "update_service-routing"
            }
            _ => return None,
        };
        Some((name, command))
    };
    let results = (1..).map(TaskId).zip([TargetHealth::Initial, TargetHealth::Healthy, timed_out()]);
    let new = [
        ("release_drain", Command::ReleaseDrain(ReleaseDrain { tasks: vec![TaskId(1), TaskId(2)] })),
        ("set_target_health", Command::SetTargetHealth(SetTargetHealth { tasks: results.collect() })),
    ];
    earlier.iter().cloned().filter_map(variant).chain(new).collect()
}

#[test]
fn snapshot_keeps_routing_and_drains() {
    let mut parts = samples::parts();
    parts.feature_level = BASE_LEVEL;
    let task = Arc::make_mut(&mut parts.tasks[0]);
    task.routing = Some(Arc::new(routing()));
    task.target_health = timed_out();
    task.drain = Some(Drain { index: 9, started_at: Timestamp(10), awaits_proxies: true });
    let service = Arc::make_mut(&mut parts.services[0]);
    service.routing = routing();
    service.revisions[0].routing = routing();
    service.deployments[0].task_set.as_mut().unwrap().routing = routing();

    let mut encoded = Vec::new();
    encode_snapshot(&parts, &mut encoded).unwrap();
    let golden = golden_bytes("snapshot-routing.bin", || encoded.clone());
    assert_eq!(decode_snapshot(&mut golden.as_slice()).unwrap(), parts);
    assert!(encoded == golden, "the encoding has changed");
}
