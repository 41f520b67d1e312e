use crate::{apply_and_show, check, cluster_name};
use barque_model::capacity_provider::ProviderSettings;
use barque_model::{CapacityProviderName, Tag, TaggedResource, TaskStatus};
use barque_state::Command;
use barque_state::builder::Builder;
use barque_state::command::{ChangeTags, CreateCapacityProvider, DeleteCluster};
use expect_test::expect;

fn set(resource: &TaggedResource, key: &str, value: &str) -> Command {
    let set = vec![Tag { key: key.into(), value: value.into() }];
    Command::ChangeTags(ChangeTags { resource: resource.clone(), set, removed: Vec::new() })
}

fn remove(resource: &TaggedResource, key: &str) -> Command {
    let removed = vec![key.into()];
    Command::ChangeTags(ChangeTags { resource: resource.clone(), set: Vec::new(), removed })
}

fn tags(world: &Builder, resource: &TaggedResource) -> String {
    let tags = world.state().tags(resource).unwrap().iter();
    tags.map(|tag| format!("{}={}\n", tag.key, tag.value)).collect()
}

#[test]
fn all_resource_types_can_be_tagged() {
    check(
        |world| {
            let instance = world.instance(1, "a", 512, 512);
            let web = world.definition("web", 10, 10, &[]);
            let key = world.service("site", &web, 1);
            let task = world.service_task(7, "site", instance);
            let cluster = key.cluster.clone();
            let spare = CapacityProviderName::new("spare").unwrap();
            let settings = ProviderSettings::default();
            let initial_tags = Vec::new();
            let provider = CreateCapacityProvider {
                name: spare.clone(),
                group: "machines".into(),
                settings,
                tags: initial_tags,
            };
            world.accept(Command::CreateCapacityProvider(provider));
            let all = [
                TaggedResource::Cluster(cluster.clone()),
                TaggedResource::Instance(cluster.clone(), instance),
                TaggedResource::Service(key),
                TaggedResource::Task(cluster, task),
                TaggedResource::TaskDefinition(web),
                TaggedResource::CapacityProvider(spare),
            ];
            let mut text = String::new();
            for resource in &all {
                assert_eq!(resource.to_string().parse::<TaggedResource>().as_ref(), Ok(resource));
                text += &apply_and_show(world, set(resource, "team", "sea"));
                text += &tags(world, resource);
            }
            text
        },
        expect![[r#"
            done
              TagsChanged cluster/default
            team=sea
            done
              TagsChanged container-instance/default/00000000000000000000000000000001
            team=sea
            done
              TagsChanged service/default/site
            team=sea
            done
              TagsChanged task/default/00000000000000000000000000000007
            team=sea
            done
              TagsChanged task-definition/web:1
            team=sea
            done
              TagsChanged capacity-provider/spare
            team=sea
        "#]],
    );
}

#[test]
fn tags_are_replaced_removed_and_limited() {
    check(
        |world| {
            let cluster = TaggedResource::Cluster(cluster_name("default"));
            let mut text = apply_and_show(world, set(&cluster, "a", "1"))
                + &apply_and_show(world, set(&cluster, "a", "1"));
            text += &(apply_and_show(world, set(&cluster, "a", "2")) + &tags(world, &cluster));
            text += &(apply_and_show(world, remove(&cluster, "a"))
                + &apply_and_show(world, remove(&cluster, "a")));
            for number in 0..50 {
                apply_and_show(world, set(&cluster, &format!("k{number}"), ""));
            }
            text + &apply_and_show(world, set(&cluster, "one too many", ""))
                + &apply_and_show(world, set(&cluster, "k1", "new"))
        },
        expect![[r#"
            done
              TagsChanged cluster/default
            done
            done
              TagsChanged cluster/default
            a=2
            done
              TagsChanged cluster/default
            done
            rejected: Too many tags: 51 of at most 50
            done
              TagsChanged cluster/default
        "#]],
    );
}

#[test]
fn rejects_tags_on_missing_or_inactive_resource() {
    check(
        |world| {
            let unknown = TaggedResource::Cluster(cluster_name("none"));
            let mut text = apply_and_show(world, set(&unknown, "a", ""));
            apply_and_show(world, Command::DeleteCluster(DeleteCluster { name: cluster_name("default") }));
            text += &apply_and_show(world, set(&TaggedResource::Cluster(cluster_name("default")), "a", ""));
            text
        },
        expect![[r#"
            rejected: Cluster not found.
            rejected: The specified cluster is inactive. Specify an active cluster and try again.
        "#]],
    );
}

#[test]
fn stopped_task_tags_are_read_only() {
    check(
        |world| {
            let instance = world.instance(1, "a", 512, 512);
            let web = world.definition("web", 10, 10, &[]);
            let task = world.task(7, &web, instance);
            let tagged = TaggedResource::Task(cluster_name("default"), task);
            apply_and_show(world, set(&tagged, "team", "sea"));
            world.report(task, TaskStatus::Stopped);
            apply_and_show(world, set(&tagged, "team", "land"))
                + &apply_and_show(world, remove(&tagged, "team"))
                + &tags(world, &tagged)
        },
        expect![[r#"
            rejected: The specified task has stopped. Specify a running task and try again.
            rejected: The specified task has stopped. Specify a running task and try again.
            team=sea
        "#]],
    );
}
