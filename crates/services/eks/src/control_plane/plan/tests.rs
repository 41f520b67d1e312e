//! Tests of the planner against a model of ECS and etcd.

mod world;

use super::{HostState, Step, Timers};
use crate::stored::{Restore, RestoreStatus, Status};
use world::World;

fn messages(world: &World) -> String {
    Vec::from_iter(world.issues.iter().map(|issue| issue.message.as_str())).join("\n")
}

/// Returns the steps other than further attempts to start a member.
fn changes(world: &World) -> Vec<Step> {
    world.history.iter().filter(|step| !matches!(step, Step::StartMember(_))).cloned().collect()
}

fn versions(world: &World) -> Vec<&str> {
    world.row.zones.iter().map(|zone| zone.version.as_str()).collect()
}

fn request_upgrade(world: &mut World, id: &str) {
    world.cluster.set_status(Status::Updating);
    (world.cluster.target_version, world.cluster.update_id) = ("1.34".into(), id.into());
}

fn run_with_all_zones(world: &mut World, seconds: u32) {
    for _ in 0..seconds {
        world.run(1);
        assert_eq!(world.ready_zones(), 3, "{:#?}", world.history);
    }
}

#[test]
fn a_healthy_control_plane_needs_no_steps() {
    let mut world = World::active();
    world.run(200);
    assert_eq!((world.history, world.issues), (vec![], vec![]));
}

#[test]
fn creation_reports_a_zone_without_capacity_and_then_completes() {
    let mut world = World::new();
    world.hosts.retain(|name, _| !name.starts_with('a'));
    world.run(60);
    assert_eq!((world.cluster.status(), world.ready_zones(), world.issues.len()), (Status::Creating, 2, 1));
    assert!(messages(&world).contains("in the zone a can take an etcd member"));
    world.hosts.insert("a1".into(), HostState::Active);
    world.run(30);
    assert_eq!(world.cluster.status(), Status::Active);
}

#[test]
fn a_missing_image_is_reported_and_pulled_again() {
    let mut world = World::new();
    world.missing_version = "1.33";
    world.run(60);
    assert!(messages(&world).contains("The image 1.33 cannot be pulled"));
    let deployments = Vec::from_iter(world.history.iter().filter(|step| matches!(step, Step::Deploy(_))));
    assert_eq!(deployments, [&Step::Deploy(0); 3]);
}

#[test]
fn a_lost_member_is_replaced_after_the_timeout() {
    for is_machine_lost in [false, true] {
        let mut world = World::active();
        world.broken.insert(2);
        if is_machine_lost {
            world.set_host_of(2, HostState::Disconnected);
        }
        world.run(world.settings.member_timeout_s);
        assert_eq!(changes(&world), []);
        world.run(30);
        assert_eq!(
            (world.numbers(), world.ready_zones(), messages(&world)),
            (vec![1, 3, 4], 3, String::new())
        );
    }
}

#[test]
fn a_member_stays_if_its_zone_has_no_other_instance() {
    let mut world = World::active();
    world.hosts.extend(["b1", "b2"].map(|name| (name.to_owned(), HostState::Disconnected)));
    world.run(200);
    assert_eq!((world.history.len(), world.ready_zones()), (0, 2));
    assert!(messages(&world).contains("in the zone b can take an etcd member"));
}

#[test]
fn nothing_changes_without_a_quorum_and_its_time_does_not_count() {
    let mut world = World::active();
    world.broken.extend([1, 2]);
    world.run(200);
    assert!(messages(&world).contains("no quorum"));
    world.broken.remove(&1);
    world.run(60);
    assert_eq!(changes(&world), []);
}

#[test]
fn draining_instances_and_expiring_certificates_cost_no_zone() {
    let mut world = World::active();
    (1..=3).for_each(|number| world.set_host_of(number, HostState::Draining));
    run_with_all_zones(&mut world, 100);
    assert_eq!(world.numbers(), [4, 5, 6]);
    world.settings.certificate_lifetime_s = 900;
    run_with_all_zones(&mut world, 700);
    assert_eq!(world.numbers(), [7, 8, 9]);
}

#[test]
fn a_healthy_member_is_not_moved_while_another_is_down() {
    let mut world = World::active();
    world.broken.insert(1);
    world.set_host_of(2, HostState::Draining);
    world.run(60);
    assert_eq!(changes(&world), []);
}

/// The model checks that no step loses the quorum.
#[test]
fn a_failure_at_any_point_of_a_replacement_is_repaired() {
    for (seconds, victim) in (0..14).flat_map(|seconds| (1..=4).map(move |victim| (seconds, victim))) {
        let mut world = World::active();
        world.settings.member_timeout_s = 10;
        world.set_host_of(1, HostState::Draining);
        world.run(seconds);
        world.broken.insert(victim);
        world.run(60);
        let outcome = (world.numbers().len(), world.ready_zones(), messages(&world));
        assert_eq!(outcome, (3, 3, String::new()), "member {victim} after {seconds} s: {:#?}", world.history);
    }
}

#[test]
fn an_upgrade_takes_one_zone_at_a_time_and_survives_changes_of_leader() {
    let mut world = World::active();
    request_upgrade(&mut world, "1");
    for _ in 0..60 {
        world.timers = Timers::new(world.now);
        run_with_all_zones(&mut world, 1);
    }
    let zones = (0..3).flat_map(|zone| [Step::UpgradeZone(zone), Step::Deploy(zone)]);
    let finish = Step::FinishUpgrade { errors: Vec::new(), failed_zone: None };
    assert_eq!(world.history, Vec::from_iter([Step::BeginUpgrade].into_iter().chain(zones).chain([finish])));
}

#[test]
fn an_upgrade_stops_at_an_unready_zone_and_can_be_repeated() {
    let mut world = World::active();
    request_upgrade(&mut world, "1");
    while versions(&world)[1] != "1.34" {
        world.run(1);
    }
    world.broken.insert(2);
    world.settings.upgrade_timeout_s = 30;
    world.run(60);
    assert_eq!((world.cluster.status(), versions(&world)), (Status::Active, vec!["1.34", "1.33", "1.33"]));
    let Some(Step::FinishUpgrade { errors, .. }) = changes(&world).pop() else {
        panic!("{:?}", world.history)
    };
    assert!(errors[0].message.contains("the zone b did not become ready"));
    world.broken.clear();
    request_upgrade(&mut world, "2");
    world.run(60);
    assert_eq!((world.cluster.status(), versions(&world)), (Status::Active, vec!["1.34"; 3]));
}

#[test]
fn a_renewal_without_capacity_is_reported_and_expired_members_restart() {
    let mut world = World::active();
    (world.has_room, world.settings.certificate_lifetime_s) = (false, 900);
    world.run(700);
    assert!(messages(&world).contains("in the zone a can take an etcd member"));
    world.run(300);
    assert_eq!((world.numbers(), world.ready_zones(), messages(&world)), (vec![1, 2, 3], 3, String::new()));
}

#[test]
fn a_new_leader_restores_into_a_new_volume() {
    let mut world = World::active();
    world.row.restore = Some(Restore { status: RestoreStatus::Copying.into(), ..Restore::default() });
    world.run(2);
    world.timers = Timers::new(world.now);
    world.run(60);
    assert_eq!((world.numbers(), world.ready_zones()), (vec![5, 6, 7], 3));
}

#[test]
fn a_restore_replaces_all_members() {
    let mut world = World::active();
    world.broken.extend([1, 2, 3]);
    world.row.restore = Some(Restore { status: RestoreStatus::Copying.into(), ..Restore::default() });
    world.run(60);
    assert_eq!((world.numbers(), world.ready_zones(), world.row.members.len()), (vec![4, 5, 6], 3, 3));
    assert_eq!(world.row.restore.unwrap().status(), RestoreStatus::Successful);
}

#[test]
fn missing_images_are_reported_once_and_start_no_task() {
    let mut world = World::new();
    world.missing_images = ["etcd", "1.33"].map(String::from).into();
    world.run(100);
    assert_eq!((world.history.len(), world.issues.len()), (0, 1), "{:?}", world.issues);

    world.missing_images.remove("etcd");
    world.run(100);
    assert_eq!((world.numbers().len(), world.ready_zones(), world.issues.len()), (3, 0, 1));

    world.missing_images.clear();
    world.run(25);
    assert_eq!(world.cluster.status(), Status::Active);
}
