//! Masters come and go through `barque master ...`, while the installation answers.

use barque_proto::control::v1::CreateClusterRequest;
use chaos_tests::api::{self, Api};
use chaos_tests::master::Master;
use chaos_tests::wait::{self, PATIENCE};
use chaos_tests::{Installation, Options, Runtime, command_line, need, processes, workload};

/// The members by name with their roles, as `barque status` says.
fn members(installation: &Installation) -> Vec<(String, String)> {
    let status = command_line::json(installation, &["status"]);
    let masters = status["masters"].as_array().unwrap().clone();
    let text = |value: &serde_json::Value| value.as_str().unwrap().to_owned();
    let mut members: Vec<(String, String)> =
        masters.iter().map(|master| (text(&master["name"]), text(&master["role"]).to_lowercase())).collect();
    members.sort();
    members
}

fn names(members: &[(String, String)]) -> Vec<&str> {
    members.iter().map(|(name, _)| name.as_str()).collect()
}

/// A write through one master, seen by a linearizable read through another.
async fn works(through: &Api, seen_by: &Api, name: &str) {
    let request = CreateClusterRequest { name: name.into(), tags: Vec::new() };
    wait::until("a write is acknowledged", PATIENCE, async || {
        let made = through.clusters().create_cluster(request.clone()).await;
        made.map(|_| ()).map_err(|status| status.to_string())
    })
    .await;
    let request = barque_proto::control::v1::GetClusterRequest { cluster: name.into(), stale: false };
    seen_by.clusters().get_cluster(request).await.unwrap();
}

async fn has_applied_all(master: &Api, others: &Api) {
    let index = others.status().await.unwrap().applied_index;
    wait::until("the new master has what the others have", PATIENCE, async || {
        let status = master.status().await.map_err(|status| status.to_string())?;
        if status.applied_index >= index {
            Ok(())
        } else {
            Err(format!("{} of {index}", status.applied_index))
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn masters_are_added_promoted_replaced_and_removed_while_everything_works() {
    let installation = Installation::start(Options::without_agents()).await;
    let first = Api::first(&installation);
    let cluster_id = first.status().await.unwrap().cluster_id;
    works(&first, &first, "before").await;

    let mut fourth = Master::start(&installation, &cluster_id, "master-4", 0);
    command_line::text(&installation, &[&["master", "add"][..], &fourth.arguments()].concat());
    assert!(
        members(&installation).contains(&("master-4".into(), "learner".into())),
        "{:?}",
        members(&installation)
    );
    let fourth_api = Api::new(&fourth.grpc);
    has_applied_all(&fourth_api, &first).await;
    // A learner takes calls like any other master.
    works(&fourth_api, &first, "through-a-learner").await;

    command_line::text(&installation, &["master", "promote", "master-4"]);
    assert!(
        members(&installation).contains(&("master-4".into(), "follower".into())),
        "{:?}",
        members(&installation)
    );
    fourth.kill_and_restart();
    has_applied_all(&fourth_api, &first).await;
    works(&fourth_api, &first, "after-its-restart").await;

    command_line::text(&installation, &["master", "rm", "master-3"]);
    assert_eq!(names(&members(&installation)), ["master-1", "master-2", "master-4"]);
    works(&first, &fourth_api, "without-the-third").await;

    let fifth = Master::start(&installation, &cluster_id, "master-5", 1);
    let replace = [&["master", "replace", "--old", "master-2"][..], &fifth.arguments()].concat();
    command_line::text(&installation, &replace);
    assert_eq!(names(&members(&installation)), ["master-1", "master-4", "master-5"]);
    let fifth_api = Api::new(&fifth.grpc);
    has_applied_all(&fifth_api, &first).await;
    works(&fifth_api, &fourth_api, "with-the-fifth").await;

    // The new ones alone make a majority and carry everything that was written before they came.
    processes::kill_now(installation.master("master-1").pid);
    works(&fifth_api, &fourth_api, "by-the-new-ones").await;
    let request = barque_proto::control::v1::GetClusterRequest { cluster: "before".into(), stale: false };
    fifth_api.clusters().get_cluster(request).await.unwrap();
    assert!(fourth.lives() && fifth.lives());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_is_handed_to_the_master_that_is_named() {
    let installation = Installation::start(Options::without_agents()).await;
    let first = Api::first(&installation);
    for number in 0..3 {
        let leader = api::leader(&installation).await;
        let masters = installation.file().masters;
        let to = &masters.iter().find(|master| master.name != leader).unwrap().name;
        command_line::text(&installation, &["master", "lead", to]);
        assert_eq!(api::leader(&installation).await, *to);
        works(&first, &first, &format!("term-{number}")).await;
    }
    let error = command_line::failure(&installation, &["master", "lead", "nobody"]);
    assert!(error.contains("nobody"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changes_that_cannot_be_are_refused_in_words() {
    let installation = Installation::start(Options { masters: 1, ..Options::without_agents() }).await;
    let before = members(&installation);
    for arguments in [
        &["master", "promote", "nobody"][..],
        &["master", "rm", "nobody"],
        // The last one cannot go.
        &["master", "rm", "master-1"],
        // A name is never used twice.
        &[
            "master",
            "add",
            "master-1",
            "--zone",
            "z",
            "--raft-addr",
            "127.0.0.1:1",
            "--control-addr",
            "127.0.0.1:2",
            "--aws-addr",
            "127.0.0.1:3",
        ],
        &[
            "master",
            "add",
            "m",
            "--zone",
            "z",
            "--raft-addr",
            "nowhere",
            "--control-addr",
            "x",
            "--aws-addr",
            "y",
        ],
    ] {
        let error = command_line::failure(&installation, arguments);
        assert!(error.starts_with("barque: ") && error.len() > 20, "{arguments:?}: {error}");
    }
    assert_eq!(members(&installation), before);
    works(&Api::first(&installation), &Api::first(&installation), "still").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: run by `cargo xtask verify --full`"]
async fn five_masters_deploy_the_demo_and_outlive_two_of_them() {
    if !need::oci() {
        return;
    }
    let options = Options { masters: 5, demo: true, ..Options::new(Runtime::Oci).no_restart() };
    let installation = Installation::start(options).await;
    wait::until("the addresses that `barque dev` prints have pages", PATIENCE, async || {
        let said = installation.said();
        let address =
            |line: &str| line.trim().strip_prefix("curl http://127.0.0.1:")?.strip_suffix('/')?.parse().ok();
        let ports: Vec<u16> = said.lines().filter_map(address).collect();
        if ports.len() != 3 {
            anyhow::bail!("{ports:?} in {said}");
        }
        ports.into_iter().try_for_each(|port| workload::page(port).map(drop))
    })
    .await;
    let leader = api::leader(&installation).await;
    let (mut dying, mut living): (Vec<_>, Vec<_>) =
        installation.file().masters.into_iter().partition(|master| master.name == leader);
    dying.extend(living.pop());
    for master in dying {
        processes::kill_now(master.pid);
    }
    let through: Vec<Api> = living.iter().map(|master| Api::new(&master.grpc)).collect();
    works(&through[0], &through[2], "after").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn masters_join_get_votes_and_replace_a_dead_one_by_themselves() {
    let installation = Installation::start(Options { masters: 1, ..Options::without_agents() }).await;
    let role = |name: &str| {
        let found = members(&installation).into_iter().find(|(other, _)| other == name);
        found.map_or_else(|| "none".to_owned(), |(_, role)| role)
    };
    let votes = |name: &str| ["leader", "follower"].contains(&role(name).as_str());
    let mut second = Master::join(&installation, "master-2", "zone-b", 0);
    let third = Master::join(&installation, "master-3", "zone-c", 1);
    wait::until("both have votes", PATIENCE, async || {
        if votes("master-2") && votes("master-3") {
            Ok(())
        } else {
            Err(format!("{:?}", members(&installation)))
        }
    })
    .await;
    // A second one of its zone is a spare.
    let spare = Master::join(&installation, "master-4", "zone-b", 2);
    wait::until("there is a spare", PATIENCE, async || match role("master-4").as_str() {
        "learner" => Ok(()),
        other => Err(other.to_owned()),
    })
    .await;

    second.kill();
    wait::until("the spare has the vote of the dead one", PATIENCE, async || {
        // The first one has more patience with the dead: another must lead, and on a busy machine that may change again.
        if role("master-1") == "leader" {
            let _ = command_line::run(&installation, &["master", "lead", "master-3"]);
        }
        let is_replaced = votes("master-4") && role("master-2") == "none";
        if is_replaced { Ok(()) } else { Err(format!("{:?}", members(&installation))) }
    })
    .await;
    assert_eq!(names(&members(&installation)), ["master-1", "master-3", "master-4"]);
    works(&Api::new(&spare.grpc), &Api::new(&third.grpc), "after").await;
    wait::until("it is told", PATIENCE, async || {
        let events = command_line::json(&installation, &["events"]).to_string();
        let calls = command_line::text(&installation, &["audit", "export"]);
        let is_told = events.contains("master master-4 has the vote of master master-2");
        let is_recorded = calls.contains("barque:ReplaceMaster") && calls.contains("barque:autopilot");
        if is_told && is_recorded { Ok(()) } else { Err(events + &calls) }
    })
    .await;
}

/// The leader and the two followers.
async fn roles(installation: &Installation) -> [String; 3] {
    let leader = api::leader(installation).await;
    let mut names: Vec<String> = installation.file().masters.into_iter().map(|master| master.name).collect();
    names.sort_by_key(|name| *name != leader);
    names.try_into().unwrap()
}

/// Waits until `seen_by` lists `name` as a voter at this Raft address.
async fn votes_at(seen_by: &Api, name: &str, raft: &str) {
    wait::until(&format!("{name} votes at {raft}"), PATIENCE, async || {
        let masters = seen_by.status().await.map_err(|status| status.to_string())?.masters;
        let votes = masters
            .iter()
            .any(|it| it.name == name && it.raft == raft && !it.role.eq_ignore_ascii_case("learner"));
        if votes { Ok(()) } else { Err(format!("{masters:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_master_with_an_emptied_directory_elects_no_leader_and_rejoins_by_itself() {
    let installation = Installation::start(Options::without_agents().no_restart()).await;
    let [leader, emptied, behind] = roles(&installation).await.map(|name| installation.master(&name));
    processes::kill_now(behind.pid);
    let names: Vec<String> = (0..10).map(|number| format!("acknowledged-{number}")).collect();
    for name in &names {
        works(&Api::new(&leader.grpc), &Api::new(&emptied.grpc), name).await;
    }
    processes::kill_now(leader.pid);
    processes::kill_now(emptied.pid);
    let third = Master::again(&installation, &behind.name);
    std::fs::remove_dir_all(&emptied.data_dir).unwrap();
    let second = Master::again(&installation, &emptied.name);
    let (second_api, behind_api) = (Api::new(&emptied.grpc), Api::new(&behind.grpc));
    // The warning comes several election timeouts after the start.
    wait::until("the emptied master logs why it waits", PATIENCE, async || {
        if second.said().contains("the cluster already exists") { Ok(()) } else { Err(second.log()) }
    })
    .await;
    assert_eq!(second_api.status().await.unwrap().last_log_index, 0, "it has accepted entries");

    let mut first = Master::again(&installation, &leader.name);
    works(&behind_api, &behind_api, "with-the-leader-back").await;
    has_applied_all(&second_api, &behind_api).await;
    wait::until("it has its vote back", PATIENCE, async || {
        let said = first.said() + &third.said();
        if said.contains("has its vote back") { Ok(()) } else { Err(said) }
    })
    .await;
    first.kill();
    works(&second_api, &behind_api, "without-the-old-leader").await;
    for cluster in names {
        let request = barque_proto::control::v1::GetClusterRequest { cluster, stale: false };
        second_api.clusters().get_cluster(request).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_live_master_cannot_be_removed_while_another_is_down() {
    let installation = Installation::start(Options::without_agents().no_restart()).await;
    let [leader, live, dead] = roles(&installation).await;
    processes::kill_now(installation.master(&dead).pid);
    for name in [&live, &leader] {
        let error = command_line::failure(&installation, &["master", "rm", name]);
        assert!(error.contains(&format!("no answer from {dead}")), "{error}");
    }
    let api = Api::new(&installation.master(&live).grpc);
    works(&api, &api, "after-the-refusals").await;
    command_line::text(&installation, &["master", "rm", &dead]);
    works(&api, &api, "after-the-removal").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_master_moves_to_another_address_with_its_data() {
    let installation = Installation::start(Options::without_agents().no_restart()).await;
    let [leader, moved, other] = roles(&installation).await.map(|name| installation.master(&name));
    processes::kill_now(moved.pid);
    // Changes its own address and its entry in `[[masters]]`.
    let (file, raft) = (
        Master::config_of(&installation, &moved.name),
        format!("127.0.0.1:{}", installation.ports().extra(0)),
    );
    std::fs::write(&file, std::fs::read_to_string(&file).unwrap().replace(&moved.raft, &raft)).unwrap();
    let _moved = Master::again(&installation, &moved.name);
    votes_at(&Api::new(&leader.grpc), &moved.name, &raft).await;
    processes::kill_now(other.pid);
    works(&Api::new(&moved.grpc), &Api::new(&leader.grpc), "with-the-moved-one").await;
}
