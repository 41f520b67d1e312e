//! VPCs, their subnets and security groups, and interfaces that belong to no task.

use crate::network::definition;
use crate::{apply_and_show, check, cluster_name};
use barque_model::security_group::{Direction, Peer, RuleDetails, Traffic};
use barque_model::vpc::NetworkErrorCode as Code;
use barque_model::{
    Attribute, Egress, InstanceId, InterfaceId, NetworkConfiguration, Resources, SecurityGroupId,
    SecurityGroupRule, SecurityGroupRuleId, SubnetId, TaskDefinitionId, TaskId, TaskStatus, Verbatim, VpcId,
    attribute, capability,
};
use barque_state::builder::{Builder, new_task};
use barque_state::command::{ChangeNetwork, NetworkChange, NewTask, RegisterInstance, StartTasks};
use barque_state::store::{BASE_LEVEL, Commit, Key, Row, StoreRejection, Write};
use barque_state::{Command, NetworkRejection, Rejection};
use expect_test::expect;
use std::sync::Arc;

fn command(changes: Vec<NetworkChange>) -> ChangeNetwork {
    let commit = Commit { level: BASE_LEVEL, conditions: Vec::new(), writes: Vec::new() };
    ChangeNetwork { changes, version: None, commit }
}

/// Applies one change and returns the code of its error.
fn change(world: &mut Builder, change: NetworkChange) -> Result<(), Code> {
    world.apply(Command::ChangeNetwork(command(vec![change]))).outcome.map(drop).map_err(|rejection| {
        let Rejection::Network(NetworkRejection::Change(error)) = rejection else { panic!("{rejection}") };
        error.code
    })
}

fn vpc(id: u64, range: &str) -> NetworkChange {
    NetworkChange::CreateVpc { id: VpcId(id), range: range.parse().unwrap() }
}

fn subnet(id: u64, vpc: VpcId, range: &str) -> NetworkChange {
    let id = SubnetId(id);
    let range = range.parse().unwrap();
    NetworkChange::CreateSubnet { id, vpc, zone: "a".into(), range, egress: Egress::None }
}

fn interface(id: u64, instance: u128, security_groups: Vec<SecurityGroupId>) -> NetworkChange {
    let id = InterfaceId(id);
    let instance = InstanceId(instance);
    let owner = "balancer".into();
    NetworkChange::CreateInterface {
        id,
        owner,
        subnet: SubnetId(1),
        security_groups,
        instance,
        address: None,
    }
}

/// Creates the VPCs 1 and 2 with equal ranges and subnets of those numbers, and the instances 1 and 2 in the zone
/// `a`, of which the second does not support VPCs, and 3 in the zone `b`.
fn set_up(world: &mut Builder) -> TaskDefinitionId {
    for number in [1, 2] {
        change(world, vpc(number, "10.0.0.0/16")).unwrap();
        change(world, subnet(number, VpcId(number), "10.0.1.0/28")).unwrap();
    }
    for (id, zone) in [(1, "a"), (2, "a"), (3, "b")] {
        let names = ["ecs.capability.task-eni", capability::SECURITY_GROUPS, capability::VPCS];
        let names = names.into_iter().filter(|name| id != 2 || *name != capability::VPCS);
        let zone = Attribute { name: attribute::AVAILABILITY_ZONE.into(), value: Some(zone.into()) };
        world.accept(Command::RegisterInstance(RegisterInstance {
            id: InstanceId(id),
            cluster: cluster_name("default"),
            name: format!("i-{id}"),
            registered: Resources { cpu_units: 1024, memory_mib: 1024 },
            reserved_ports: Vec::new(),
            devices: Vec::new(),
            attributes: names
                .map(|name| Attribute { name: name.into(), value: None })
                .chain([zone])
                .collect(),
            agent_version: String::new(),
            runtime_version: String::new(),
            verbatim: Verbatim::default(),
        }));
    }
    definition(world)
}

fn in_subnets(task: NewTask, subnets: &[u64], groups: &[SecurityGroupId]) -> NewTask {
    let subnets = subnets.iter().copied().map(SubnetId).collect();
    let security_groups = groups.to_vec();
    NewTask {
        network: Some(NetworkConfiguration { subnets, security_groups, assign_public_ip: false }),
        ..task
    }
}

#[test]
fn ranges_are_validated() {
    let mut world = Builder::new("default");
    set_up(&mut world);
    for (step, expected) in [
        (vpc(3, "10.0.0.0/15"), Err(Code::VpcRange)),
        (vpc(3, "10.0.0.0/29"), Err(Code::VpcRange)),
        (vpc(3, "169.254.0.0/16"), Err(Code::VpcRange)),
        (vpc(3, "240.0.0.0/16"), Err(Code::VpcRange)),
        (subnet(3, VpcId(1), "10.1.0.0/24"), Err(Code::SubnetRange)),
        (subnet(3, VpcId(1), "10.0.2.0/29"), Err(Code::SubnetRange)),
        (subnet(3, VpcId(1), "10.0.0.0/20"), Err(Code::SubnetConflict)),
        (subnet(3, VpcId(9), "10.0.2.0/24"), Err(Code::VpcNotFound)),
        (subnet(3, VpcId::DEFAULT, "10.178.200.0/24"), Err(Code::NotPermitted)),
        (NetworkChange::DeleteSubnet(SubnetId::of("a")), Err(Code::NotPermitted)),
        (NetworkChange::DeleteVpc(VpcId::DEFAULT), Err(Code::NotPermitted)),
        (subnet(3, VpcId(1), "10.0.1.16/28"), Ok(())),
        // The search for a VXLAN ID starts at the one that VPC 1 has.
        (vpc(1 << 32 | 1, "10.0.0.0/16"), Ok(())),
    ] {
        assert_eq!(change(&mut world, step.clone()), expected, "{step:?}");
    }
    let vnis: Vec<u32> = world.state().network().vpcs().map(|vpc| vpc.vni).collect();
    assert_eq!(vnis, [0x0a_b200, 0xb003, 0xb004, 0xb005]);
}

#[test]
fn addresses_are_unique_per_vpc_and_spill_into_the_next_subnet() {
    let mut world = Builder::new("default");
    let web = set_up(&mut world);
    change(&mut world, subnet(3, VpcId(1), "10.0.2.0/28")).unwrap();
    change(&mut world, interface(1, 1, Vec::new())).unwrap();
    let mut start = |number, subnets: &[u64]| {
        let task = world.start(in_subnets(new_task(number, &web, InstanceId(1)), subnets, &[]));
        world.state().task(task).unwrap().interface.unwrap().address.to_string()
    };
    assert_eq!(start(100, &[2]), "10.0.1.4");
    let addresses: Vec<String> = (1..=11).map(|number| start(number, &[1, 3])).collect();
    assert_eq!([&addresses[0], &addresses[9], &addresses[10]], ["10.0.1.5", "10.0.1.14", "10.0.2.4"]);
    assert_eq!(change(&mut world, interface(2, 1, Vec::new())), Err(Code::SubnetFull));
    let groups = world.state().task(TaskId(100)).unwrap().security_groups();
    assert_eq!(groups, [SecurityGroupId::in_vpc(VpcId(2), "default")]);
    assert_eq!(world.state().check(), Vec::<String>::new());
}

#[test]
fn task_needs_one_vpc_and_a_capable_instance_in_its_zone() {
    check(
        |world| {
            let web = set_up(world);
            let task = |number, instance| new_task(number, &web, InstanceId(instance));
            let tasks = vec![
                in_subnets(task(1, 1), &[1, 2], &[]),
                in_subnets(task(2, 1), &[1], &[SecurityGroupId::of("default")]),
                in_subnets(task(3, 2), &[1], &[]),
                in_subnets(task(4, 3), &[1], &[]),
            ];
            apply_and_show(
                world,
                Command::StartTasks(StartTasks { cluster: cluster_name("default"), tasks, token: None }),
            )
        },
        expect![[r#"
            rejected 1: All subnets must belong to the same VPC.
            rejected 2: At least one security group does not belong to the VPC of the subnets: sg-0ebada5168620c5fe is not in vpc-00000000000000001.
            rejected 3: Container instance 00000000000000000000000000000002 does not have the attribute barque.capability.vpcs, which the task definition requires.
            rejected 4: Container instance 00000000000000000000000000000003 is in none of the subnets of the network configuration.
        "#]],
    );
}

#[test]
fn resources_in_use_cannot_be_deleted() {
    let mut world = Builder::new("default");
    let web = set_up(&mut world);
    let group = SecurityGroupId::in_vpc(VpcId(1), "web");
    let create =
        NetworkChange::CreateSecurityGroup { vpc: VpcId(1), name: "web".into(), description: String::new() };
    change(&mut world, create.clone()).unwrap();
    assert_eq!(change(&mut world, create), Err(Code::GroupDuplicate));
    let deletions = [
        NetworkChange::DeleteSecurityGroup(group),
        NetworkChange::DeleteSubnet(SubnetId(1)),
        NetworkChange::DeleteVpc(VpcId(1)),
    ];
    let delete_all = |world: &mut Builder| deletions.clone().map(|step| change(world, step));

    let task = world.start(in_subnets(new_task(1, &web, InstanceId(1)), &[1], &[group]));
    assert_eq!(delete_all(&mut world), [Err(Code::DependencyViolation); 3]);
    world.stop(task).report(task, TaskStatus::Stopped);
    assert_eq!(change(&mut world, interface(1, 2, vec![group])), Err(Code::InvalidParameter));
    change(&mut world, interface(1, 1, vec![group])).unwrap();
    assert_eq!(delete_all(&mut world), [Err(Code::DependencyViolation); 3]);
    change(&mut world, NetworkChange::DeleteInterface(InterfaceId(1))).unwrap();
    assert_eq!(delete_all(&mut world), [Ok(()); 3]);
    assert!(world.state().security_groups().all(|group| group.vpc != VpcId(1)));
    assert_eq!(world.state().check(), Vec::<String>::new());
}

#[test]
fn rules_refer_only_to_groups_of_their_vpc() {
    let mut world = Builder::new("default");
    set_up(&mut world);
    let [own, foreign] = [1, 2].map(|vpc| SecurityGroupId::in_vpc(VpcId(vpc), "default"));
    let rule = |peer| SecurityGroupRule {
        direction: Direction::Egress,
        traffic: Traffic::Icmp,
        peer: Peer::Group(peer),
    };
    let details = RuleDetails { id: SecurityGroupRuleId(7), description: "ping".into() };
    let allow = |peer| NetworkChange::ChangeRules {
        group: own,
        revoked: Vec::new(),
        allowed: vec![(rule(peer), details.clone())],
    };
    assert_eq!(change(&mut world, allow(foreign)), Err(Code::GroupNotFound));
    assert_eq!(change(&mut world, allow(own)), Ok(()));
    assert_eq!(change(&mut world, allow(own)), Err(Code::RuleDuplicate));
    let group = world.state().security_group(own).unwrap();
    assert_eq!((group.rule_id(&rule(own)), group.rule_description(&rule(own))), (details.id, "ping"));
}

#[test]
fn changes_and_rows_are_atomic() {
    let mut world = Builder::new("default");
    let key = Key::new("test:thing", "a");
    let mut apply = |changes, version, quota| {
        let mut command = ChangeNetwork { version, ..command(changes) };
        command.commit.writes.push(Write::Put { row: Arc::new(Row::new(key.clone(), Vec::new())), quota });
        let outcome = world.apply(Command::ChangeNetwork(command)).outcome;
        (outcome.err(), world.state().network().vpcs().count(), world.state().store().get(&key).is_some())
    };
    let create = || vec![vpc(1, "10.0.0.0/16")];
    assert!(matches!(apply([create(), create()].concat(), None, 1), (Some(Rejection::Network(_)), 1, false)));
    assert!(matches!(apply(create(), None, 0), (Some(Rejection::Store(_)), 1, false)));
    assert_eq!(apply(create(), Some(0), 1), (None, 2, true));
    let conflict = Some(Rejection::Store(StoreRejection::Conflict));
    assert_eq!(apply(vec![vpc(2, "10.0.0.0/16")], Some(0), 1), (conflict, 2, true));
}
