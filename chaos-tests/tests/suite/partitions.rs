//! The network between masters fails in every shape, under clients who write and read through all of them.

use crate::linearizable::judge;
use barque_proto::control::v1::CreateClusterRequest;
use chaos_tests::api::{self, Api};
use chaos_tests::history::Clients;
use chaos_tests::installation::MasterEntry;
use chaos_tests::switch::{CLIENT, Line};
use chaos_tests::wait::{self, PATIENCE};
use chaos_tests::{Installation, Options, Runtime, report, workload};
use std::time::{Duration, Instant};

/// Whoever stands for election without need does so several times in this time.
const CALM: Duration = Duration::from_secs(3);

/// An installation on a network that can fail, and its clients.
struct Trial {
    installation: Installation,
    clients: Clients,
    begin: u64,
}

impl Trial {
    async fn start(options: Options) -> Self {
        let installation = Installation::start(options.through_a_switch()).await;
        api::leader(&installation).await;
        let begin = Api::first(&installation).status().await.unwrap().applied_index;
        let clients = Clients::start(&Api::all(&installation));
        clients.go_on(30).await;
        Self { installation, clients, begin }
    }

    /// The leader and the others.
    async fn masters(&self) -> (String, Vec<MasterEntry>) {
        let leader = api::leader(&self.installation).await;
        let mut others = self.installation.file().masters;
        others.retain(|master| master.name != leader);
        (leader, others)
    }

    /// Everything is as new: all follow one leader, and the clients of each master were answered what can be.
    async fn end(self) {
        self.installation.switch().heal();
        api::leader(&self.installation).await;
        self.clients.go_on(30).await;
        judge(self.clients, &Api::all(&self.installation), self.begin).await;
    }
}

fn names(masters: &[MasterEntry]) -> Vec<&str> {
    masters.iter().map(|master| master.name.as_str()).collect()
}

/// How long it takes until a write through one of these masters is acknowledged.
async fn written(masters: &[MasterEntry], name: &str) -> Duration {
    let (begun, mut attempt) = (Instant::now(), 0);
    let masters: Vec<Api> = masters.iter().map(|master| Api::new(&master.grpc)).collect();
    wait::until("a write is acknowledged", PATIENCE, async || {
        attempt += 1;
        let request = CreateClusterRequest { name: name.into(), tags: Vec::new() };
        let mut clusters = masters[attempt % masters.len()].clusters();
        let made = tokio::time::timeout(Duration::from_secs(1), clusters.create_cluster(request)).await;
        made.map_err(|_| "nobody answers".to_owned())?.map(drop).map_err(|status| status.to_string())
    })
    .await;
    begun.elapsed()
}

/// Asserts that no election takes place during [`CALM`].
pub(crate) async fn calm(master: &Api) {
    let before = master.status().await.unwrap();
    lasts(CALM).await;
    let after = master.status().await.unwrap();
    assert_eq!((after.leader, after.term), (before.leader, before.term), "unexpected election");
}

/// Lets a fault last.
pub(crate) async fn lasts(time: Duration) {
    let begun = Instant::now();
    wait::until("the fault has lasted", PATIENCE, async || {
        if begun.elapsed() > time { Ok(()) } else { Err("not yet") }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "half a minute: cargo xtask chaos scenarios only_clients"]
async fn a_leader_that_only_clients_and_agents_reach_decides_nothing() {
    let trial = Trial::start(Options::new(Runtime::Sim)).await;
    let first = Api::first(&trial.installation);
    workload::register_web(&trial.installation, "web", "1").await;
    workload::create_service(&first, "web", "web", 6).await;
    let tasks: Vec<String> = workload::steady(&first, "web", 6).await.iter().map(workload::id).collect();
    let connected = first.connected_since().await.unwrap();
    let (leader, others) = trial.masters().await;

    trial.installation.switch().part(&[&leader], &names(&others));
    report::figure(
        "leader cut from the others to first acknowledged write",
        written(&others, "without").await,
    );
    // Agents are called lost after eight seconds. Those of the old leader must have found another master by then.
    lasts(Duration::from_secs(11)).await;
    let other = Api::new(&others[0].grpc);
    assert_ne!(other.status().await.unwrap().leader, leader);
    assert_eq!(other.connected_since().await.unwrap(), connected, "no agent was lost");
    let now: Vec<String> = workload::steady(&other, "web", 6).await.iter().map(workload::id).collect();
    assert_eq!(now, tasks, "the same tasks run");
    trial.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_is_cut_one_way_is_replaced_whichever_way_it_is() {
    let trial = Trial::start(Options::without_agents()).await;
    for is_silenced in [true, false] {
        let (leader, others) = trial.masters().await;
        let switch = trial.installation.switch();
        if is_silenced {
            switch.lay(&[&leader], &names(&others), Line::CUT);
        } else {
            switch.lay(&names(&others), &[&leader], Line::CUT);
        }
        let what = if is_silenced { "that nobody hears" } else { "that hears nobody" };
        let took = written(&others, &format!("one-way-{is_silenced}")).await;
        report::figure(&format!("leader {what} to first acknowledged write"), took);
        lasts(Duration::from_secs(2)).await;
        assert_ne!(Api::new(&others[0].grpc).status().await.unwrap().leader, leader);
        switch.heal();
    }
    trial.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "half a minute: cargo xtask chaos scenarios two_masters"]
async fn two_masters_that_do_not_see_each_other_change_no_leader_while_a_third_sees_both() {
    let trial = Trial::start(Options::without_agents()).await;
    for has_leader in [true, false] {
        assert!(stays(&trial, has_leader).await, "unexpected election (the leader is cut: {has_leader})");
    }
    trial.end().await;
}

/// Whether the same master leads on while two do not see each other.
async fn stays(trial: &Trial, has_leader: bool) -> bool {
    let (leader, others) = trial.masters().await;
    let third = Api::new(&others[1].grpc);
    let before = third.status().await.unwrap();
    let one = if has_leader { &leader } else { &others[1].name };
    trial.installation.switch().part(&[one], &[&others[0].name]);
    written(&others[1..], &format!("without-{one}-{}", before.term)).await;
    lasts(CALM).await;
    let after = third.status().await.unwrap();
    trial.installation.switch().heal();
    (after.leader, after.term) == (before.leader, before.term)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "half a minute: cargo xtask chaos scenarios ring"]
async fn in_a_ring_of_five_masters_writes_go_on() {
    let trial = Trial::start(Options { masters: 5, ..Options::without_agents() }).await;
    let masters = trial.installation.file().masters;
    let ring = names(&masters);
    for at in 0..ring.len() {
        // Each sees the one before and the one after it.
        trial.installation.switch().part(&[ring[at]], &[ring[(at + 2) % 5]]);
    }
    report::figure("five masters in a ring to first acknowledged write", written(&masters, "ring").await);
    trial.clients.go_on(100).await;
    trial.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "half a minute: cargo xtask chaos scenarios bad_lines"]
async fn over_bad_lines_between_all_everything_goes_on_more_slowly() {
    let trial = Trial::start(Options::without_agents()).await;
    let masters = trial.installation.file().masters;
    let all: Vec<&str> = names(&masters).into_iter().chain([CLIENT]).collect();
    let slow = Line { delay_ms: (1, 12), ..Line::default() };
    let lines = [
        ("slow", slow),
        ("lossy", Line { lost_per_mille: 10, ..slow }),
        ("breaking", Line { broken_per_mille: 5, ..slow }),
        ("narrow", Line { bytes_per_s: 60_000, ..slow }),
    ];
    for (what, line) in lines {
        trial.installation.switch().lay(&all, &all, line);
        let (begun, before) = (Instant::now(), trial.clients.answered());
        trial.clients.go_on(100).await;
        let (after, seconds) = (trial.clients.answered(), begun.elapsed().as_secs_f64());
        let rate = |after: usize, before: usize| (after - before) as f64 / seconds;
        report::say(&format!(
            "figure: {what} lines: {:.0} writes and {:.0} reads a second",
            rate(after.0, before.0),
            rate(after.1, before.1)
        ));
    }
    trial.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "half a minute: cargo xtask chaos scenarios one_leader_after_the_other"]
async fn one_leader_after_the_other_is_cut_off_and_no_task_notices() {
    let trial = Trial::start(Options::new(Runtime::Sim)).await;
    let first = Api::first(&trial.installation);
    workload::register_web(&trial.installation, "web", "1").await;
    workload::create_service(&first, "web", "web", 6).await;
    let tasks: Vec<String> = workload::steady(&first, "web", 6).await.iter().map(workload::id).collect();
    let connected = first.connected_since().await.unwrap();
    let mut times = Vec::new();
    for number in 0..12 {
        let (leader, others) = trial.masters().await;
        trial.installation.switch().part(&[&leader], &names(&others));
        times.push(written(&others, &format!("flap-{number}")).await);
        trial.installation.switch().heal();
    }
    report::distribution("leader cut off to first acknowledged write", &times);
    api::leader(&trial.installation).await;
    assert_eq!(first.connected_since().await.unwrap(), connected, "no agent was lost");
    let now: Vec<String> = workload::steady(&first, "web", 6).await.iter().map(workload::id).collect();
    assert_eq!(now, tasks, "the same tasks run");
    trial.end().await;
}
