//! Placement views cached between decisions.

use barque_model::placement::{BinpackField, PlacementStrategy};
use barque_model::{DeploymentId, InstanceId, TaskId, TaskStatus, Timestamp};
use barque_placement::Request;
use barque_reconcile::{TENTATIVE_CHARGE_MS, ViewCache};
use barque_state::Command;
use barque_state::builder::{Builder, new_task};
use barque_state::command::{DeleteService, ServiceChanges, StartTasks, UpdateService};

/// Creates two instances with capacity for two tasks each, and a request that binpacks by memory.
fn world() -> (Builder, Request) {
    let mut builder = Builder::new("default");
    builder.instance(1, "a", 1024, 1000);
    builder.instance(2, "b", 1024, 1000);
    let web = builder.definition("web", 10, 500, &[]);
    let spec = &builder.state().task_definition(&web).unwrap().spec;
    let request = Request::new(spec, "family:web", 1).unwrap();
    let request = request.with_strategies(vec![PlacementStrategy::Binpack(BinpackField::Memory)]);
    (builder, request)
}

fn decide(views: &mut ViewCache, builder: &Builder, request: &Request, now: Timestamp) -> Option<InstanceId> {
    let cluster = builder.key("web").cluster;
    let placement = views.place(builder.state(), &cluster, request, (now, 7));
    placement.placed.first().map(|placed| placed.instance)
}

#[test]
fn concurrent_decisions_share_capacity_without_rejection() {
    let (builder, request) = world();
    let mut views = ViewCache::default();
    let now = builder.now();
    let mut instances: Vec<InstanceId> =
        (0..4).map(|_| decide(&mut views, &builder, &request, now).unwrap()).collect();
    assert_eq!(instances[0], instances[1], "packed");
    instances.sort_unstable();
    assert_eq!(instances, [1, 1, 2, 2].map(InstanceId));
    // None of these placements was committed, so the state still has capacity and the reservations are
    // dropped.
    assert!(decide(&mut views, &builder, &request, now).is_some());
}

#[test]
fn uncommitted_reservation_expires() {
    let (builder, request) = world();
    let mut views = ViewCache::default();
    let now = builder.now();
    let first = decide(&mut views, &builder, &request, now);
    assert_eq!(decide(&mut views, &builder, &request, now), first);
    assert_ne!(decide(&mut views, &builder, &request, now), first);
    let later = now.plus_ms(TENTATIVE_CHARGE_MS + 1);
    assert_eq!(decide(&mut views, &builder, &request, later), first, "the view should be empty again");
}

#[test]
fn views_track_task_and_instance_events() {
    let (mut builder, request) = world();
    let mut views = ViewCache::default();
    let mut now = builder.now();
    let mut next = |views: &mut ViewCache, builder: &Builder| {
        now = now.plus_ms(TENTATIVE_CHARGE_MS + 1);
        decide(views, builder, &request, now)
    };
    next(&mut views, &builder).unwrap();
    let web = builder.definition("web", 10, 500, &[]);
    let tasks = vec![new_task(1, &web, InstanceId(1)), new_task(2, &web, InstanceId(1))];
    let start = StartTasks { cluster: builder.key("web").cluster, tasks, token: None };
    let started = builder.apply(Command::StartTasks(start));
    views.apply_events(builder.state(), &started.events);
    assert_eq!(next(&mut views, &builder), Some(InstanceId(2)), "the first instance should be full");

    let disconnect = barque_state::command::SetInstancesConnected { changes: vec![(InstanceId(2), false)] };
    let disconnected = builder.apply(Command::SetInstancesConnected(disconnect));
    views.apply_events(builder.state(), &disconnected.events);
    assert_eq!(next(&mut views, &builder), None);

    builder.report(TaskId(1), TaskStatus::Stopped);
    views.clear();
    assert_eq!(next(&mut views, &builder), Some(InstanceId(1)));
}

#[test]
fn daemon_reservation_tracks_service_changes() {
    let (mut builder, request) = world();
    let [large, small] = [600, 100].map(|memory_mib| builder.definition("agent", 10, memory_mib, &[]));
    let key = builder.daemon("agent", &large);
    let mut views = ViewCache::default();
    let has_capacity = |views: &mut ViewCache, builder: &mut Builder| {
        builder.wait_ms(TENTATIVE_CHARGE_MS + 1);
        decide(views, builder, &request, builder.now()).is_some()
    };
    assert!(!has_capacity(&mut views, &mut builder));
    let apply = |views: &mut ViewCache, builder: &mut Builder, command: Command| {
        let applied = builder.apply(command);
        assert!(applied.outcome.is_ok());
        views.apply_events(builder.state(), &applied.events);
        has_capacity(views, builder)
    };
    for (deployment, definition, expected) in [(2, small, true), (3, large, false)] {
        let changes = ServiceChanges { definition: Some(definition), ..ServiceChanges::default() };
        let key = key.clone();
        let deployment = DeploymentId(deployment);
        let update = Command::UpdateService(UpdateService { key, changes, deployment });
        assert_eq!(apply(&mut views, &mut builder, update), expected);
    }
    let delete = Command::DeleteService(DeleteService { key, force: true });
    assert!(apply(&mut views, &mut builder, delete), "a deleted daemon should reserve no capacity");
}
