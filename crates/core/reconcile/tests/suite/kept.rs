//! Views that are kept between decisions.

use barque_model::placement::{BinpackField, PlacementStrategy};
use barque_model::{DeploymentId, InstanceId, TaskId, TaskStatus, Timestamp};
use barque_placement::Request;
use barque_reconcile::{KeptViews, PROMISE_MS};
use barque_state::Command;
use barque_state::builder::{Builder, new_task};
use barque_state::command::{DeleteService, ServiceChanges, StartTasks, UpdateService};

/// Two instances with room for two tasks each, and a request that packs them by memory.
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

fn decide(views: &mut KeptViews, builder: &Builder, request: &Request, now: Timestamp) -> Option<InstanceId> {
    let cluster = builder.key("web").cluster;
    let placement = views.place(builder.state(), &cluster, request, (now, 7));
    placement.placed.first().map(|placed| placed.instance)
}

#[test]
fn decisions_at_the_same_time_share_the_room_and_none_is_refused_for_another() {
    let (builder, request) = world();
    let (mut views, now) = (KeptViews::default(), builder.now());
    let mut places: Vec<InstanceId> =
        (0..4).map(|_| decide(&mut views, &builder, &request, now).unwrap()).collect();
    assert_eq!(places[0], places[1], "packed");
    places.sort_unstable();
    assert_eq!(places, [1, 1, 2, 2].map(InstanceId));
    // Nothing of it has reached the state, which still has room: the promises give way.
    assert!(decide(&mut views, &builder, &request, now).is_some());
}

#[test]
fn a_promise_that_does_not_come_true_ends() {
    let (builder, request) = world();
    let (mut views, now) = (KeptViews::default(), builder.now());
    let first = decide(&mut views, &builder, &request, now);
    assert_eq!(decide(&mut views, &builder, &request, now), first);
    assert_ne!(decide(&mut views, &builder, &request, now), first);
    let later = now.plus_ms(PROMISE_MS + 1);
    assert_eq!(decide(&mut views, &builder, &request, later), first, "empty as at the beginning");
}

#[test]
fn views_follow_tasks_and_instances() {
    let (mut builder, request) = world();
    let mut views = KeptViews::default();
    let mut now = builder.now();
    let mut next = |views: &mut KeptViews, builder: &Builder| {
        now = now.plus_ms(PROMISE_MS + 1);
        decide(views, builder, &request, now)
    };
    next(&mut views, &builder).unwrap();
    let web = builder.definition("web", 10, 500, &[]);
    let tasks = vec![new_task(1, &web, InstanceId(1)), new_task(2, &web, InstanceId(1))];
    let start = StartTasks { cluster: builder.key("web").cluster, tasks, token: None };
    let started = builder.apply(Command::StartTasks(start));
    views.follow(builder.state(), &started.events);
    assert_eq!(next(&mut views, &builder), Some(InstanceId(2)), "the first is full");

    let silence = barque_state::command::SetInstancesConnected { changes: vec![(InstanceId(2), false)] };
    let silent = builder.apply(Command::SetInstancesConnected(silence));
    views.follow(builder.state(), &silent.events);
    assert_eq!(next(&mut views, &builder), None);

    builder.report(TaskId(1), TaskStatus::Stopped);
    views.forget();
    assert_eq!(next(&mut views, &builder), Some(InstanceId(1)));
}

#[test]
fn room_is_kept_for_daemons_as_they_are_now() {
    let (mut builder, request) = world();
    let [large, small] = [600, 100].map(|memory_mib| builder.definition("agent", 10, memory_mib, &[]));
    let key = builder.daemon("agent", &large);
    let mut views = KeptViews::default();
    let has_room = |views: &mut KeptViews, builder: &mut Builder| {
        builder.wait_ms(PROMISE_MS + 1);
        decide(views, builder, &request, builder.now()).is_some()
    };
    assert!(!has_room(&mut views, &mut builder));
    let tell = |views: &mut KeptViews, builder: &mut Builder, command: Command| {
        let applied = builder.apply(command);
        assert!(applied.outcome.is_ok());
        views.follow(builder.state(), &applied.events);
        has_room(views, builder)
    };
    for (deployment, definition, expected) in [(2, small, true), (3, large, false)] {
        let changes = ServiceChanges { definition: Some(definition), ..ServiceChanges::default() };
        let (key, deployment) = (key.clone(), DeploymentId(deployment));
        let update = Command::UpdateService(UpdateService { key, changes, deployment });
        assert_eq!(tell(&mut views, &mut builder, update), expected);
    }
    let delete = Command::DeleteService(DeleteService { key, force: true });
    assert!(tell(&mut views, &mut builder, delete), "it is as good as gone");
}
