use crate::{apply_and_show, check, cluster_name};
use barque_model::{Tag, TaskStatus};
use barque_state::Command;
use barque_state::command::{CloseService, CreateCluster, DeleteCluster, DeleteService, DeregisterInstance};
use expect_test::expect;

fn create(name: &str, tag: &str) -> Command {
    let tags = vec![Tag { key: tag.into(), value: String::new() }];
    Command::CreateCluster(CreateCluster { name: cluster_name(name), tags })
}

fn delete(name: &str) -> Command {
    Command::DeleteCluster(DeleteCluster { name: cluster_name(name) })
}

#[test]
fn create_returns_existing_active_cluster() {
    check(
        |world| {
            let text = apply_and_show(world, create("blue", "first"))
                + &apply_and_show(world, create("blue", "second"));
            let tags = &world.state().cluster(&cluster_name("blue")).unwrap().tags;
            format!("{text}{}", tags[0].key)
        },
        expect![[r#"
            cluster blue ACTIVE
              ClusterCreated blue
            cluster blue ACTIVE
            first"#]],
    );
}

#[test]
fn deleted_cluster_stays_inactive_until_recreated() {
    check(
        |world| {
            [delete("blue"), create("blue", "a"), delete("blue"), delete("blue"), create("blue", "b")]
                .map(|command| apply_and_show(world, command))
                .concat()
        },
        expect![[r#"
            rejected: Cluster not found.
            cluster blue ACTIVE
              ClusterCreated blue
            cluster blue INACTIVE
              ClusterDeleted blue
            cluster blue INACTIVE
            cluster blue ACTIVE
              ClusterCreated blue
        "#]],
    );
}

#[test]
fn rejects_deleting_cluster_in_use() {
    check(
        |world| {
            let i1 = world.instance(1, "a", 1024, 1024);
            let web = world.definition("web", 128, 128, &[]);
            let key = world.service("site", &web, 1);
            let mut text = apply_and_show(world, delete("default"));
            let task = world.service_task(1, "site", i1);
            world.report(task, TaskStatus::Stopped);
            let cluster = cluster_name("default");
            world.accept(Command::DeregisterInstance(DeregisterInstance {
                cluster,
                instance: i1,
                force: false,
            }));
            text += &apply_and_show(world, delete("default"));
            world.accept(Command::DeleteService(DeleteService { key: key.clone(), force: true }));
            text += &apply_and_show(world, delete("default"));
            world.accept(Command::CloseService(CloseService { key }));
            text + &apply_and_show(world, delete("default"))
        },
        expect![[r#"
            rejected: The Cluster cannot be deleted while Container Instances are active or draining.
            rejected: The Cluster cannot be deleted while Services are active.
            rejected: The Cluster cannot be deleted while Services are active.
            cluster default INACTIVE
              ClusterDeleted default
        "#]],
    );
}

#[test]
fn version_continues_when_an_instance_is_registered_again() {
    let mut world = barque_state::builder::Builder::new("default");

    let versions = [1, 2].map(|_| {
        let instance = world.instance(1, "a", 1024, 1024);
        let version = world.state().instance(instance).unwrap().version;

        let cluster = cluster_name("default");
        world.accept(Command::DeregisterInstance(DeregisterInstance { cluster, instance, force: false }));
        version
    });
    assert!(versions[0] < versions[1], "{versions:?}");
}
