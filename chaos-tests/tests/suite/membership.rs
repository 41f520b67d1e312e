//! Tests membership changes through `barque master ...` while the installation serves requests.

use barque_proto::control::v1::CreateClusterRequest;
use chaos_tests::api::{self, Api};
use chaos_tests::master::Master;
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, command_line, processes, workload};

/// Returns the name and role of each member, from `barque status`.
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

/// Writes through one master and checks the result with a linearizable read through another.
async fn assert_replicates(writer: &Api, reader: &Api, name: &str) {
    let request = CreateClusterRequest { name: name.into(), tags: Vec::new(), ..Default::default() };
    wait::until("a write is acknowledged", TIMEOUT, async || {
        let result = writer.clusters().create_cluster(request.clone()).await;
        result.map(|_| ()).map_err(|status| status.to_string())
    })
    .await;
    let request = barque_proto::control::v1::GetClusterRequest { cluster: name.into(), stale: false };
    reader.clusters().get_cluster(request).await.unwrap();
}

async fn wait_until_caught_up(master: &Api, others: &Api) {
    let index = others.status().await.unwrap().applied_index;
    wait::until("the new master has caught up", TIMEOUT, async || {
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
async fn adds_promotes_replaces_and_removes_masters() {
    let installation = Installation::start(Options::without_agents()).await;
    let first = Api::first(&installation);
    let cluster_id = first.status().await.unwrap().cluster_id;
    assert_replicates(&first, &first, "before").await;

    let mut fourth = Master::start(&installation, &cluster_id, "master-4", 0);
    command_line::text(&installation, &[&["master", "add"][..], &fourth.arguments()].concat());
    assert!(
        members(&installation).contains(&("master-4".into(), "learner".into())),
        "{:?}",
        members(&installation)
    );
    let fourth_api = Api::new(&fourth.grpc);
    wait_until_caught_up(&fourth_api, &first).await;
    // A learner serves calls like any other master.
    assert_replicates(&fourth_api, &first, "through-a-learner").await;

    command_line::text(&installation, &["master", "promote", "master-4"]);
    assert!(
        members(&installation).contains(&("master-4".into(), "follower".into())),
        "{:?}",
        members(&installation)
    );
    fourth.kill_and_restart();
    wait_until_caught_up(&fourth_api, &first).await;
    assert_replicates(&fourth_api, &first, "after-its-restart").await;

    command_line::text(&installation, &["master", "rm", "master-3"]);
    assert_eq!(names(&members(&installation)), ["master-1", "master-2", "master-4"]);
    assert_replicates(&first, &fourth_api, "without-the-third").await;

    let fifth = Master::start(&installation, &cluster_id, "master-5", 1);
    let replace = [&["master", "replace", "--old", "master-2"][..], &fifth.arguments()].concat();
    command_line::text(&installation, &replace);
    assert_eq!(names(&members(&installation)), ["master-1", "master-4", "master-5"]);
    let fifth_api = Api::new(&fifth.grpc);
    wait_until_caught_up(&fifth_api, &first).await;
    assert_replicates(&fifth_api, &fourth_api, "with-the-fifth").await;

    // The new masters form a quorum on their own and have all earlier writes.
    processes::kill_now(installation.master("master-1").pid);
    assert_replicates(&fifth_api, &fourth_api, "by-the-new-ones").await;
    let request = barque_proto::control::v1::GetClusterRequest { cluster: "before".into(), stale: false };
    fifth_api.clusters().get_cluster(request).await.unwrap();
    assert!(fourth.is_running() && fifth.is_running());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transfers_leadership_to_named_master() {
    let installation = Installation::start(Options::without_agents()).await;
    let first = Api::first(&installation);
    for number in 0..3 {
        let leader = api::leader(&installation).await;
        let masters = installation.file().masters;
        let to = &masters.iter().find(|master| master.name != leader).unwrap().name;
        command_line::text(&installation, &["master", "lead", to]);
        assert_eq!(api::leader(&installation).await, *to);
        assert_replicates(&first, &first, &format!("term-{number}")).await;
    }
    let error = command_line::failure(&installation, &["master", "lead", "missing"]);
    assert!(error.contains("missing"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejects_invalid_membership_changes() {
    let installation = Installation::start(Options { masters: 1, ..Options::without_agents() }).await;
    let before = members(&installation);
    for arguments in [
        &["master", "promote", "missing"][..],
        &["master", "rm", "missing"],
        // The last master cannot be removed.
        &["master", "rm", "master-1"],
        // Names cannot be reused.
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
    assert_replicates(&Api::first(&installation), &Api::first(&installation), "still").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn five_masters_deploy_demo_and_survive_two_failures() {
    require(&[Need::Oci]);

    let options = Options { masters: 5, demo: true, ..Options::new(Runtime::Oci).no_restart() };
    let installation = Installation::start(options).await;
    wait::until("the URL that `barque dev` prints serves a page", TIMEOUT, async || {
        let output = installation.output();
        let port = |line: &str| line.split_once(".elb.localhost:")?.1.strip_suffix('/')?.parse().ok();
        let Some(port) = output.lines().find_map(port) else { anyhow::bail!("no URL in {output}") };
        workload::page(port).map(drop)
    })
    .await;
    let leader = api::leader(&installation).await;
    let (mut victims, mut survivors): (Vec<_>, Vec<_>) =
        installation.file().masters.into_iter().partition(|master| master.name == leader);
    victims.extend(survivors.pop());
    for master in victims {
        processes::kill_now(master.pid);
    }
    let through: Vec<Api> = survivors.iter().map(|master| Api::new(&master.grpc)).collect();
    assert_replicates(&through[0], &through[2], "after").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn autopilot_promotes_and_replaces_masters() {
    let installation = Installation::start(Options { masters: 1, ..Options::without_agents() }).await;
    let role = |name: &str| {
        let found = members(&installation).into_iter().find(|(other, _)| other == name);
        found.map_or_else(|| "none".to_owned(), |(_, role)| role)
    };
    let is_voter = |name: &str| ["leader", "follower"].contains(&role(name).as_str());
    let mut second = Master::join(&installation, "master-2", "zone-b", 0);
    let third = Master::join(&installation, "master-3", "zone-c", 1);
    wait::until("both new masters are voters", TIMEOUT, async || {
        if is_voter("master-2") && is_voter("master-3") {
            Ok(())
        } else {
            Err(format!("{:?}", members(&installation)))
        }
    })
    .await;
    // A second master in the same zone becomes a spare.
    let spare = Master::join(&installation, "master-4", "zone-b", 2);
    wait::until("master-4 is a learner", TIMEOUT, async || match role("master-4").as_str() {
        "learner" => Ok(()),
        other => Err(other.to_owned()),
    })
    .await;

    second.kill();
    wait::until("the spare has replaced the dead voter", TIMEOUT, async || {
        // `master-1` has a longer replacement delay, so another master must lead. On a busy host leadership
        // may move back.
        if role("master-1") == "leader" {
            let _ = command_line::run(&installation, &["master", "lead", "master-3"]);
        }
        let is_replaced = is_voter("master-4") && role("master-2") == "none";
        if is_replaced { Ok(()) } else { Err(format!("{:?}", members(&installation))) }
    })
    .await;
    assert_eq!(names(&members(&installation)), ["master-1", "master-3", "master-4"]);
    assert_replicates(&Api::new(&spare.grpc), &Api::new(&third.grpc), "after").await;
    wait::until("the replacement appears in the events and the audit trail", TIMEOUT, async || {
        let events = command_line::json(&installation, &["events"]).to_string();
        let calls = command_line::text(&installation, &["audit", "export"]);
        let has_event = events.contains("master master-4 has replaced master master-2 as a voter");
        let is_recorded = calls.contains("barque:ReplaceMaster") && calls.contains("barque:autopilot");
        if has_event && is_recorded { Ok(()) } else { Err(events + &calls) }
    })
    .await;
}

/// Returns the leader followed by the two followers.
async fn roles(installation: &Installation) -> [String; 3] {
    let leader = api::leader(installation).await;
    let mut names: Vec<String> = installation.file().masters.into_iter().map(|master| master.name).collect();
    names.sort_by_key(|name| *name != leader);
    names.try_into().unwrap()
}

/// Waits until `reader` lists `name` as a voter at this Raft address.
async fn wait_until_voter_at(reader: &Api, name: &str, raft: &str) {
    wait::until(&format!("{name} votes at {raft}"), TIMEOUT, async || {
        let masters = reader.status().await.map_err(|status| status.to_string())?.masters;
        let is_voter = masters.iter().any(|master| {
            master.name == name && master.raft == raft && !master.role.eq_ignore_ascii_case("learner")
        });
        if is_voter { Ok(()) } else { Err(format!("{masters:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn emptied_master_does_not_vote_and_rejoins() {
    let installation = Installation::start(Options::without_agents().no_restart()).await;
    let [leader, emptied, behind] = roles(&installation).await.map(|name| installation.master(&name));
    processes::kill_now(behind.pid);
    let names: Vec<String> = (0..10).map(|number| format!("acknowledged-{number}")).collect();
    for name in &names {
        assert_replicates(&Api::new(&leader.grpc), &Api::new(&emptied.grpc), name).await;
    }
    processes::kill_now(leader.pid);
    processes::kill_now(emptied.pid);
    let third = Master::restart(&installation, &behind.name);
    std::fs::remove_dir_all(&emptied.data_dir).unwrap();
    let second = Master::restart(&installation, &emptied.name);
    let second_api = Api::new(&emptied.grpc);
    let behind_api = Api::new(&behind.grpc);
    // The warning is logged several election timeouts after startup.
    wait::until("the emptied master logs why it is waiting", TIMEOUT, async || {
        if second.full_log().contains("the cluster already exists") { Ok(()) } else { Err(second.log_tail()) }
    })
    .await;
    assert_eq!(
        second_api.status().await.unwrap().last_log_index,
        0,
        "the emptied master must not have accepted entries"
    );

    let mut first = Master::restart(&installation, &leader.name);
    assert_replicates(&behind_api, &behind_api, "with-the-leader-back").await;
    wait_until_caught_up(&second_api, &behind_api).await;
    wait::until("the emptied master is a voter again", TIMEOUT, async || {
        let output = first.full_log() + &third.full_log();
        if output.contains("has caught up and is a voter again") { Ok(()) } else { Err(output) }
    })
    .await;
    first.kill();
    assert_replicates(&second_api, &behind_api, "without-the-old-leader").await;
    for cluster in names {
        let request = barque_proto::control::v1::GetClusterRequest { cluster, stale: false };
        second_api.clusters().get_cluster(request).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejects_removal_of_live_master_while_another_is_down() {
    let installation = Installation::start(Options::without_agents().no_restart()).await;
    let [leader, live, dead] = roles(&installation).await;
    processes::kill_now(installation.master(&dead).pid);
    for name in [&live, &leader] {
        let error = command_line::failure(&installation, &["master", "rm", name]);
        assert!(error.contains(&format!("no response from {dead}")), "{error}");
    }
    let api = Api::new(&installation.master(&live).grpc);
    assert_replicates(&api, &api, "after-the-refusals").await;
    command_line::text(&installation, &["master", "rm", &dead]);
    assert_replicates(&api, &api, "after-the-removal").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn master_keeps_data_across_address_change() {
    let installation = Installation::start(Options::without_agents().no_restart()).await;
    let [leader, moved, other] = roles(&installation).await.map(|name| installation.master(&name));
    processes::kill_now(moved.pid);
    // Changes the master's own address and its entry in `[[masters]]`.
    let file = Master::config_of(&installation, &moved.name);
    let raft = format!("127.0.0.1:{}", installation.ports().extra(0));
    std::fs::write(&file, std::fs::read_to_string(&file).unwrap().replace(&moved.raft, &raft)).unwrap();
    let _moved = Master::restart(&installation, &moved.name);
    wait_until_voter_at(&Api::new(&leader.grpc), &moved.name, &raft).await;
    processes::kill_now(other.pid);
    assert_replicates(&Api::new(&moved.grpc), &Api::new(&leader.grpc), "with-the-moved-one").await;
}
