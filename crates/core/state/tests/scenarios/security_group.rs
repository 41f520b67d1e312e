//! Security groups and the instances that can enforce them.

use crate::{apply_and_show, check, cluster_name};
use barque_model::security_group::{Direction, Peer, Traffic};
use barque_model::task_definition::{NetworkMode, TaskDefinitionSpec};
use barque_model::{
    Attribute, ContainerDefinition, Family, InstanceId, LaunchType, NetworkConfiguration, Resources, Routing,
    SecurityGroupId, SecurityGroupRule, Share, TaskDefinitionId, TaskSet, TaskStatus, Verbatim, capability,
};
use barque_state::Command;
use barque_state::builder::{Builder, new_task};
use barque_state::command::{
    ChangeSecurityGroupRules, CreateSecurityGroup, CreateService, CreateTaskSet, DeleteSecurityGroup,
    NewTask, RegisterInstance, ServiceChanges, StartTasks, UpdateService,
};
use expect_test::expect;

fn definition(world: &mut Builder) -> TaskDefinitionId {
    let container = ContainerDefinition {
        name: "main".into(),
        image: "web".into(),
        memory_mib: Some(16),
        essential: true,
        ..ContainerDefinition::default()
    };
    let mut spec = TaskDefinitionSpec::new(Family::new("web").unwrap(), vec![container]);
    spec.network_mode = NetworkMode::Awsvpc;
    world.register(spec)
}

fn instance(world: &mut Builder, number: u128, is_filtering: bool) -> InstanceId {
    let attribute = |name: &str| Attribute { name: name.into(), value: None };
    let filters = is_filtering.then(|| attribute(capability::SECURITY_GROUPS));
    world.accept(Command::RegisterInstance(RegisterInstance {
        id: InstanceId(number),
        cluster: cluster_name("default"),
        name: format!("i-{number}"),
        registered: Resources { cpu_units: 1024, memory_mib: 1024 },
        reserved_ports: Vec::new(),
        devices: Vec::new(),
        attributes: [attribute("ecs.capability.task-eni")].into_iter().chain(filters).collect(),
        agent_version: "1.0.0".into(),
        runtime_version: "sim".into(),
        verbatim: Verbatim::default(),
    }));
    InstanceId(number)
}

fn create(name: &str) -> Command {
    Command::CreateSecurityGroup(CreateSecurityGroup { name: name.into(), description: String::new() })
}

fn delete(name: &str) -> Command {
    Command::DeleteSecurityGroup(DeleteSecurityGroup { group: SecurityGroupId::of(name) })
}

fn change(name: &str, allowed: &[SecurityGroupRule], revoked: &[SecurityGroupRule]) -> Command {
    let group = SecurityGroupId::of(name);
    let allowed = allowed.to_vec();
    let revoked = revoked.to_vec();
    Command::ChangeSecurityGroupRules(ChangeSecurityGroupRules { group, allowed, revoked })
}

fn from_group(name: &str) -> SecurityGroupRule {
    let traffic = Traffic::new("tcp", 80, 80).unwrap();
    SecurityGroupRule { direction: Direction::Ingress, traffic, peer: Peer::Group(SecurityGroupId::of(name)) }
}

fn in_group(group: &str) -> Option<NetworkConfiguration> {
    let security_groups = vec![SecurityGroupId::of(group)];
    Some(NetworkConfiguration { security_groups, ..NetworkConfiguration::default() })
}

fn start(task: NewTask) -> Command {
    Command::StartTasks(StartTasks { cluster: cluster_name("default"), tasks: vec![task], token: None })
}

#[test]
fn rejects_duplicate_names_and_rules() {
    check(
        |world| {
            let rule = from_group("front");
            [
                create("front"),
                create("front"),
                create("sg-1"),
                create("back"),
                change("back", &[rule], &[]),
                change("back", &[rule], &[]),
                change("front", &[], &[rule]),
                change("back", &[from_group("missing")], &[]),
                change("missing", &[rule], &[]),
                delete("default"),
            ]
            .map(|command| apply_and_show(world, command))
            .concat()
        },
        expect![[r#"
            done
              SecurityGroupChanged sg-0538b8c566e9e4b38
            rejected: The security group 'front' already exists
            rejected: Invalid security group name: 'sg-1'
            done
              SecurityGroupChanged sg-09a46ff9baa276602
            done
              SecurityGroupChanged sg-09a46ff9baa276602
            rejected: The specified rule already exists: tcp 80 from sg-0538b8c566e9e4b38
            rejected: The specified rule does not exist in this security group: tcp 80 from sg-0538b8c566e9e4b38
            rejected: Error retrieving security group information for [sg-08a56a8c8bd19c9c7]: The security group 'sg-08a56a8c8bd19c9c7' does not exist (ErrorCode: InvalidGroup.NotFound)
            rejected: Error retrieving security group information for [sg-08a56a8c8bd19c9c7]: The security group 'sg-08a56a8c8bd19c9c7' does not exist (ErrorCode: InvalidGroup.NotFound)
            rejected: The security group 'default' cannot be deleted.
        "#]],
    );
}

#[test]
fn restrictive_group_requires_filtering_instance() {
    check(
        |world| {
            let web = definition(world);
            let filtering = instance(world, 1, true);
            let non_filtering = instance(world, 2, false);
            world.accept(create("back"));
            let task_in_group = |number, instance, group| NewTask {
                network: in_group(group),
                ..new_task(number, &web, instance)
            };
            let commands = [
                start(task_in_group(1, non_filtering, "back")),
                start(task_in_group(1, filtering, "back")),
                start(task_in_group(2, non_filtering, "default")),
                start(task_in_group(3, filtering, "missing")),
                // Rejected: the instance that cannot filter would leave its task reachable.
                change("default", &[], &[SecurityGroupRule::allow_all(Direction::Ingress)]),
            ];
            commands.map(|command| apply_and_show(world, command)).concat()
        },
        expect![[r#"
            rejected 1: Container instance 00000000000000000000000000000002 does not have the attribute barque.capability.security-groups, which the task definition requires.
            task 1 PROVISIONING->RUNNING v1
              TaskStarted 1
            task 2 PROVISIONING->RUNNING v1
              TaskStarted 2
            rejected 3: Error retrieving security group information for [sg-08a56a8c8bd19c9c7]: The security group 'sg-08a56a8c8bd19c9c7' does not exist (ErrorCode: InvalidGroup.NotFound)
            rejected: Task 00000000000000000000000000000002 of the security group is on container instance 00000000000000000000000000000002, which cannot enforce security groups.
        "#]],
    );
}

#[test]
fn rejects_deleting_group_in_use() {
    check(
        |world| {
            let web = definition(world);
            let filtering = instance(world, 1, true);
            for name in ["front", "back", "side"] {
                world.accept(create(name));
            }
            world.accept(change("front", &[from_group("back")], &[]));
            world.accept(start(NewTask { network: in_group("side"), ..new_task(7, &web, filtering) }));
            world.service("site", &web, 0);
            let changes = ServiceChanges { network: in_group("front"), ..ServiceChanges::default() };
            let deployment = barque_model::DeploymentId(77);
            world.accept(Command::UpdateService(UpdateService {
                key: world.key("site"),
                changes,
                deployment,
            }));
            let mut text = ["front", "back", "side"].map(|name| apply_and_show(world, delete(name))).concat();
            let task = barque_model::TaskId(7);
            world.stop(task).report(task, TaskStatus::Stopped);
            text += &apply_and_show(world, delete("side"));
            text += &apply_and_show(world, change("front", &[], &[from_group("back")]));
            text + &apply_and_show(world, delete("back"))
        },
        expect![[r#"
            rejected: The security group 'front' is in use by the service default/site
            rejected: The security group 'back' is in use by a rule of the security group 'front'
            rejected: The security group 'side' is in use by the task 00000000000000000000000000000007
            done
              SecurityGroupChanged sg-04e0c8a18e635803e
            done
              SecurityGroupChanged sg-0538b8c566e9e4b38
            done
              SecurityGroupChanged sg-09a46ff9baa276602
        "#]],
    );
}

#[test]
fn rejects_task_set_with_unknown_group() {
    check(
        |world| {
            let web = definition(world);
            let service = CreateService { definition: None, ..world.new_service("site", &web, 0) };
            let key = world.create(service);
            let mut create_set = |group| {
                let task_set = TaskSet {
                    external_id: String::new(),
                    scale: Share::WHOLE,
                    launch_type: LaunchType::Ec2,
                    capacity_provider_strategy: Vec::new(),
                    network: in_group(group),
                    tags: Vec::new(),
                    verbatim: Verbatim::default(),
                    routing: Routing::default(),
                };
                let key = key.clone();
                let definition = web.clone();
                let id = barque_model::DeploymentId(77);
                apply_and_show(
                    world,
                    Command::CreateTaskSet(CreateTaskSet { key, id, definition, task_set, token: None }),
                )
            };
            [create_set("missing"), create_set("default")].concat()
        },
        expect![[r#"
            rejected: Error retrieving security group information for [sg-08a56a8c8bd19c9c7]: The security group 'sg-08a56a8c8bd19c9c7' does not exist (ErrorCode: InvalidGroup.NotFound)
            service default/site ACTIVE desired=0 v2
              ServiceUpdated default/site
        "#]],
    );
}
