use crate::{check, cluster_name, tell};
use barque_model::capacity_provider::ProviderSettings;
use barque_model::{CapacityProviderName, Tag, Tagged, TaskStatus};
use barque_state::Command;
use barque_state::builder::Builder;
use barque_state::command::{ChangeTags, CreateCapacityProvider, DeleteCluster};
use expect_test::expect;

fn set(resource: &Tagged, key: &str, value: &str) -> Command {
    let set = vec![Tag { key: key.into(), value: value.into() }];
    Command::ChangeTags(ChangeTags { resource: resource.clone(), set, removed: Vec::new() })
}

fn remove(resource: &Tagged, key: &str) -> Command {
    let removed = vec![key.into()];
    Command::ChangeTags(ChangeTags { resource: resource.clone(), set: Vec::new(), removed })
}

fn tags(world: &Builder, resource: &Tagged) -> String {
    let tags = world.state().tags(resource).unwrap().iter();
    tags.map(|tag| format!("{}={}\n", tag.key, tag.value)).collect()
}

#[test]
fn everything_that_exists_can_be_tagged() {
    check(
        |world| {
            let instance = world.instance(1, "a", 512, 512);
            let web = world.definition("web", 10, 10, &[]);
            let key = world.service("site", &web, 1);
            let task = world.service_task(7, "site", instance);
            let cluster = key.cluster.clone();
            let spare = CapacityProviderName::new("spare").unwrap();
            let (settings, tags_now) = (ProviderSettings::default(), Vec::new());
            let provider = CreateCapacityProvider {
                name: spare.clone(),
                group: "machines".into(),
                settings,
                tags: tags_now,
            };
            world.accept(Command::CreateCapacityProvider(provider));
            let all = [
                Tagged::Cluster(cluster.clone()),
                Tagged::Instance(cluster.clone(), instance),
                Tagged::Service(key),
                Tagged::Task(cluster, task),
                Tagged::TaskDefinition(web),
                Tagged::CapacityProvider(spare),
            ];
            let mut text = String::new();
            for resource in &all {
                assert_eq!(resource.to_string().parse::<Tagged>().as_ref(), Ok(resource));
                text += &tell(world, set(resource, "team", "sea"));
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
fn a_tag_is_replaced_removed_and_bounded() {
    check(
        |world| {
            let cluster = Tagged::Cluster(cluster_name("default"));
            let mut text = tell(world, set(&cluster, "a", "1")) + &tell(world, set(&cluster, "a", "1"));
            text += &(tell(world, set(&cluster, "a", "2")) + &tags(world, &cluster));
            text += &(tell(world, remove(&cluster, "a")) + &tell(world, remove(&cluster, "a")));
            for number in 0..50 {
                tell(world, set(&cluster, &format!("k{number}"), ""));
            }
            text + &tell(world, set(&cluster, "one too many", "")) + &tell(world, set(&cluster, "k1", "new"))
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
fn what_is_not_there_has_no_tags() {
    check(
        |world| {
            let nobody = Tagged::Cluster(cluster_name("none"));
            let mut text = tell(world, set(&nobody, "a", ""));
            tell(world, Command::DeleteCluster(DeleteCluster { name: cluster_name("default") }));
            text += &tell(world, set(&Tagged::Cluster(cluster_name("default")), "a", ""));
            text
        },
        expect![[r#"
            rejected: Cluster not found.
            rejected: The specified cluster is inactive. Specify an active cluster and try again.
        "#]],
    );
}

#[test]
fn a_stopped_task_keeps_the_tags_it_had() {
    check(
        |world| {
            let instance = world.instance(1, "a", 512, 512);
            let web = world.definition("web", 10, 10, &[]);
            let task = world.task(7, &web, instance);
            let tagged = Tagged::Task(cluster_name("default"), task);
            tell(world, set(&tagged, "team", "sea"));
            world.report(task, TaskStatus::Stopped);
            tell(world, set(&tagged, "team", "land"))
                + &tell(world, remove(&tagged, "team"))
                + &tags(world, &tagged)
        },
        expect![[r#"
            rejected: The specified task has stopped. Specify a running task and try again.
            rejected: The specified task has stopped. Specify a running task and try again.
            team=sea
        "#]],
    );
}
