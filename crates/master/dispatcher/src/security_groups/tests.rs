//! Agents receive all of the security group data that they need, exactly once.

use super::*;
use barque_model::security_group::{Direction, Peer, Traffic};
use barque_model::task_definition::{NetworkMode, TaskDefinitionSpec};
use barque_model::{
    Attribute, ContainerDefinition, Family, InstanceId, ManagedInterface, NetworkConfiguration, Resources,
    SecurityGroupRule, SubnetId, TaskDefinitionId, TaskStatus, Verbatim, VpcId, capability,
};
use barque_state::Command;
use barque_state::builder::{Builder, new_task};
use barque_state::command::{ChangeSecurityGroupRules, CreateSecurityGroup, NewTask, RegisterInstance};
use expect_test::{Expect, expect};

/// Two instances and the groups `front` and `back`, where `back` admits traffic from `front`.
struct World {
    builder: Builder,
    definition: TaskDefinitionId,
    members: Members,
    updates: broadcast::Receiver<Arc<MembershipUpdate>>,
    sent: SentGroups,
}

impl World {
    fn new() -> Self {
        let mut builder = Builder::new("default");
        let container = ContainerDefinition {
            name: "main".into(),
            image: "web".into(),
            memory_mib: Some(16),
            essential: true,
            ..ContainerDefinition::default()
        };
        let mut spec = TaskDefinitionSpec::new(Family::new("web").unwrap(), vec![container]);
        spec.network_mode = NetworkMode::Awsvpc;
        let definition = builder.register(spec);
        for number in 1..=2 {
            let attribute = |name: &str| Attribute { name: name.into(), value: None };
            builder.accept(Command::RegisterInstance(RegisterInstance {
                id: InstanceId(number),
                cluster: barque_model::ClusterName::new("default").unwrap(),
                name: String::new(),
                registered: Resources { cpu_units: 1024, memory_mib: 1024 },
                reserved_ports: Vec::new(),
                devices: Vec::new(),
                attributes: vec![
                    attribute("ecs.capability.task-eni"),
                    attribute(capability::SECURITY_GROUPS),
                ],
                agent_version: String::new(),
                runtime_version: String::new(),
                verbatim: Verbatim::default(),
            }));
        }
        for name in ["front", "back"] {
            let description = String::new();
            builder
                .accept(Command::CreateSecurityGroup(CreateSecurityGroup { name: name.into(), description }));
        }
        let members = Members::default();
        let updates = members.subscribe();
        let mut world = Self { builder, definition, members, updates, sent: SentGroups::default() };
        world.allow("back", "front");
        world
    }

    fn allow(&mut self, group: &str, peer: &str) {
        let peer = Peer::Group(SecurityGroupId::of(peer));
        let rule = SecurityGroupRule { direction: Direction::Ingress, traffic: Traffic::All, peer };
        let group = SecurityGroupId::of(group);
        let allowed = vec![rule];
        let revoked = Vec::new();
        let change = ChangeSecurityGroupRules { group, allowed, revoked };
        self.builder.accept(Command::ChangeSecurityGroupRules(change));
    }

    fn start(&mut self, number: u128, instance: u128, group: &str) {
        let security_groups = vec![SecurityGroupId::of(group)];
        let network = Some(NetworkConfiguration { security_groups, ..NetworkConfiguration::default() });
        let task = NewTask { network, ..new_task(number, &self.definition, InstanceId(instance)) };
        self.builder.start(task);
        self.members.publish(self.builder.state(), [Member::Task(TaskId(number))]);
    }

    fn end(&mut self, number: u128) {
        self.builder.stop(TaskId(number)).report(TaskId(number), TaskStatus::Stopped);
        self.members.publish(self.builder.state(), [Member::Task(TaskId(number))]);
    }

    /// Returns what a session would send to the agent of the first instance.
    fn receive(&mut self) -> String {
        let delta =
            crate::assignment::SentAssignments::default().delta(self.builder.state(), InstanceId(1)).unwrap();
        let mut text = show(self.sent.groups(&self.members, &delta.security_groups, None));
        while let Ok(updates) = self.updates.try_recv() {
            text += &show(self.sent.members_delta(&updates));
        }
        text
    }
}

fn show(sent: Option<SecurityGroups>) -> String {
    let Some(sent) = sent else { return String::new() };
    let name = |id: &str| {
        if id == VpcId::DEFAULT.to_string() {
            return "prefix owners".to_owned();
        }
        let names = ["default", "front", "back"].into_iter();
        names.filter(|name| SecurityGroupId::of(name).to_string() == id).collect::<String>()
    };
    let addresses = |list: &[u32]| list.iter().map(|address| address & 0xff).collect::<Vec<_>>();
    let mut text = if sent.complete { "anew\n".to_owned() } else { String::new() };
    for group in &sent.groups {
        text += &format!("{} has {} rules\n", name(&group.id), group.rules.len());
    }
    for members in &sent.members {
        let joined = addresses(&members.joined);
        let left = addresses(&members.left);
        let verb = if members.complete { "are" } else { "join" };
        text += &format!("{}: {joined:?} {verb}, {left:?} leave\n", name(&members.group));
    }
    text
}

fn check(scenario: impl FnOnce(&mut World) -> String, expected: Expect) {
    expected.assert_eq(&scenario(&mut World::new()));
}

#[test]
fn sends_members_of_groups_referenced_by_rules() {
    check(
        |world| {
            world.start(1, 2, "front");
            let mut text = "no task on this instance\n".to_owned() + &world.receive();
            world.start(2, 1, "back");
            text += &("a task starts\n".to_owned() + &world.receive());
            world.start(3, 2, "front");
            text += &("a peer task starts\n".to_owned() + &world.receive());
            world.start(4, 2, "back");
            text += &("an unrelated task starts\n".to_owned() + &world.receive());
            world.end(1);
            text += &("a peer task stops\n".to_owned() + &world.receive());
            world.allow("back", "back");
            text + "the group admits its own members\n" + &world.receive()
        },
        expect![[r#"
            no task on this instance
            a task starts
            anew
            back has 2 rules
            front: [4] are, [] leave
            a peer task starts
            front: [6] join, [] leave
            an unrelated task starts
            a peer task stops
            front: [] join, [4] leave
            the group admits its own members
            back has 3 rules
            back: [5, 7] are, [] leave
        "#]],
    );
}

#[test]
fn only_tasks_of_eks_own_prefixes() {
    let mut world = World::new();
    world.start(1, 1, "front");
    world.receive();
    let mut parts = world.builder.state().to_parts();
    let mut publish = |principal: &str| {
        let definition = Arc::make_mut(&mut parts.task_definitions[0]);
        definition.spec.containers[0].docker_labels.insert(prefix::LABEL.into(), "true".into());
        definition.registered_by = principal.into();
        world.members.publish(&State::from_parts(parts.clone()), [Member::Task(TaskId(1))]);
        world.receive()
    };
    assert_eq!(publish("arn:aws:iam::123456789012:root"), "");
    assert_eq!(publish(barque_model::managed::PRINCIPAL), "prefix owners: [4] join, [] leave\n");
    world.sent = SentGroups::default();
    assert_eq!(world.receive(), "anew\nfront has 1 rules\nprefix owners: [4] are, [] leave\n");
    world.end(1);
    assert_eq!(world.receive(), "prefix owners: [] join, [4] leave\n");
}

#[test]
fn keeps_address_taken_over_by_another_task() {
    let mut known = MembershipIndex::default();
    let mut changes = BTreeMap::new();
    let group = Group::Security(SecurityGroupId::of("front"));
    known.update(Member::Task(TaskId(1)), Some((7, vec![group])), &mut changes);
    known.update(Member::Task(TaskId(2)), Some((7, vec![group])), &mut changes);
    known.update(Member::Task(TaskId(1)), None, &mut changes);
    assert_eq!(changes[&group], BTreeMap::from([(7, true)]));
    assert_eq!(known.groups[&group], BTreeMap::from([(7, Member::Task(TaskId(2)))]));
}

#[test]
fn splits_large_update_and_marks_last_part() {
    let members = |group: u32| SecurityGroupMembers {
        group: group.to_string(),
        complete: true,
        joined: (0..100_000).collect(),
        left: Vec::new(),
    };
    let update = SecurityGroups {
        complete: true,
        members: (0..5).map(members).collect(),
        ..SecurityGroups::default()
    };
    let parts: Vec<_> =
        split(update).iter().map(|part| (part.complete, part.members.len(), part.is_partial)).collect();
    assert_eq!(parts, [(true, 2, true), (false, 2, true), (false, 1, false)]);
}

#[test]
fn interface_without_task_is_a_member_and_is_sent_to_its_instance() {
    let mut world = World::new();
    let mut state = world.builder.state().to_parts();
    let vpcs = Attribute { name: capability::VPCS.into(), value: None };
    let attributes = &mut Arc::make_mut(&mut state.instances[0]).attributes;
    attributes.push(vpcs);
    attributes.sort_by(|a, b| a.name.cmp(&b.name));
    let interface = ManagedInterface {
        id: InterfaceId(1),
        owner: "balancer".into(),
        vpc: VpcId::DEFAULT,
        subnet: SubnetId::of(""),
        address: [10, 178, 0, 9].into(),
        security_groups: vec![SecurityGroupId::of("front")],
        instance: InstanceId(1),
    };
    state.network.interfaces.insert(interface.id, interface);
    let state = State::from_parts(state);
    world.start(1, 1, "back");
    world.receive();

    let publish = |world: &World, state: &State| {
        world.members.publish(state, world.members.affected_subjects(state, &Event::NetworkChanged));
    };
    publish(&world, &state);
    assert_eq!(world.receive(), "front: [9] join, [] leave\n");
    publish(&world, world.builder.state());
    assert_eq!(world.receive(), "front: [] join, [9] leave\n");

    let delta = crate::assignment::SentAssignments::default().delta(&state, InstanceId(1)).unwrap();
    let mut sent = SentGroups::default();
    let mut send = || sent.groups(&world.members, &delta.security_groups, delta.vpcs.as_ref());
    let update = send().unwrap();
    assert_eq!(update.groups[0].name, "front");
    assert_eq!(update.vpcs.unwrap().interfaces[0].address, "10.178.0.9");
    assert_eq!(send(), None, "an unchanged update is not repeated");
}
