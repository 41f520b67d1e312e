//! Tests network partitions and degraded links between masters, while clients read and write through all of
//! them.

use crate::linearizable::assert_linearizable;
use barque_proto::control::v1::CreateClusterRequest;
use chaos_tests::api::{self, Api};
use chaos_tests::history::Clients;
use chaos_tests::installation::MasterEntry;
use chaos_tests::switch::{CLIENT, Link};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, report, workload};
use std::time::{Duration, Instant};

/// Observation period, long enough for several spurious elections.
const STABLE_PERIOD: Duration = Duration::from_secs(3);

/// An installation behind a switch, with running clients.
struct Fixture {
    installation: Installation,
    clients: Clients,
    start_index: u64,
}

impl Fixture {
    async fn start(options: Options) -> Self {
        let installation = Installation::start(options.with_switch()).await;
        api::leader(&installation).await;
        let start_index = Api::first(&installation).status().await.unwrap().applied_index;
        let clients = Clients::start(&Api::all(&installation));
        clients.wait_for_progress(30).await;
        Self { installation, clients, start_index }
    }

    /// Returns the leader's name and the other masters.
    async fn masters(&self) -> (String, Vec<MasterEntry>) {
        let leader = api::leader(&self.installation).await;
        let mut others = self.installation.file().masters;
        others.retain(|master| master.name != leader);
        (leader, others)
    }

    /// Heals the network, waits for a leader and checks that the history is linearizable.
    async fn heal_and_verify(self) {
        self.installation.switch().heal();
        api::leader(&self.installation).await;
        self.clients.wait_for_progress(30).await;
        assert_linearizable(self.clients, &Api::all(&self.installation), self.start_index).await;
    }
}

fn names(masters: &[MasterEntry]) -> Vec<&str> {
    masters.iter().map(|master| master.name.as_str()).collect()
}

/// Returns the time until a write through one of `masters` is acknowledged.
async fn time_to_write(masters: &[MasterEntry], name: &str) -> Duration {
    let started = Instant::now();
    let mut attempt = 0;
    let masters: Vec<Api> = masters.iter().map(|master| Api::new(&master.grpc)).collect();
    wait::until("a write is acknowledged", TIMEOUT, async || {
        attempt += 1;
        let request = CreateClusterRequest { name: name.into(), tags: Vec::new(), ..Default::default() };
        let mut clusters = masters[attempt % masters.len()].clusters();
        let result = tokio::time::timeout(Duration::from_secs(1), clusters.create_cluster(request)).await;
        result.map_err(|_| "timed out".to_owned())?.map(drop).map_err(|status| status.to_string())
    })
    .await;
    started.elapsed()
}

/// Asserts that no election takes place during [`STABLE_PERIOD`].
pub(crate) async fn assert_no_election(master: &Api) {
    let before = master.status().await.unwrap();
    hold_for(STABLE_PERIOD).await;
    let after = master.status().await.unwrap();
    assert_eq!((after.leader, after.term), (before.leader, before.term), "unexpected election");
}

/// Waits for `time` while a fault is in effect.
pub(crate) async fn hold_for(time: Duration) {
    let started = Instant::now();
    wait::until("the fault duration has elapsed", TIMEOUT, async || {
        if started.elapsed() > time { Ok(()) } else { Err("not yet") }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn isolated_leader_does_not_expire_agents() {
    let fixture = Fixture::start(Options::new(Runtime::Sim)).await;
    let first = Api::first(&fixture.installation);
    workload::register_web(&fixture.installation, "web", "1").await;
    workload::create_service(&first, "web", "web", 6).await;
    let tasks: Vec<String> = workload::steady(&first, "web", 6).await.iter().map(workload::id).collect();
    let connected = first.connected_since().await.unwrap();
    let (leader, others) = fixture.masters().await;

    fixture.installation.switch().partition(&[&leader], &names(&others));
    report::figure(
        "leader partitioned from its peers to first acknowledged write",
        time_to_write(&others, "without").await,
    );
    // The heartbeat timeout is eight seconds. The old leader's agents must have moved to another master by
    // then.
    hold_for(Duration::from_secs(11)).await;
    let other = Api::new(&others[0].grpc);
    assert_ne!(other.status().await.unwrap().leader, leader);
    assert_eq!(other.connected_since().await.unwrap(), connected, "no agent was lost");
    let current: Vec<String> = workload::steady(&other, "web", 6).await.iter().map(workload::id).collect();
    assert_eq!(current, tasks, "the same tasks are running");
    fixture.heal_and_verify().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replaces_leader_after_one_way_partition() {
    let fixture = Fixture::start(Options::without_agents()).await;
    for is_outbound in [true, false] {
        let (leader, others) = fixture.masters().await;
        let switch = fixture.installation.switch();
        if is_outbound {
            switch.set_links(&[&leader], &names(&others), Link::CUT);
        } else {
            switch.set_links(&names(&others), &[&leader], Link::CUT);
        }
        let label = if is_outbound { "cut outbound" } else { "cut inbound" };
        let elapsed = time_to_write(&others, &format!("one-way-{is_outbound}")).await;
        report::figure(&format!("leader {label} to first acknowledged write"), elapsed);
        hold_for(Duration::from_secs(2)).await;
        assert_ne!(Api::new(&others[0].grpc).status().await.unwrap().leader, leader);
        switch.heal();
    }
    fixture.heal_and_verify().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn partial_partition_causes_no_election() {
    let fixture = Fixture::start(Options::without_agents()).await;
    for includes_leader in [true, false] {
        assert!(
            leader_is_stable(&fixture, includes_leader).await,
            "unexpected election (the leader is cut: {includes_leader})"
        );
    }
    fixture.heal_and_verify().await;
}

/// Returns whether leader and term stay the same while two masters are partitioned from each other.
async fn leader_is_stable(fixture: &Fixture, includes_leader: bool) -> bool {
    let (leader, others) = fixture.masters().await;
    let third = Api::new(&others[1].grpc);
    let before = third.status().await.unwrap();
    let partitioned = if includes_leader { &leader } else { &others[1].name };
    fixture.installation.switch().partition(&[partitioned], &[&others[0].name]);
    time_to_write(&others[1..], &format!("without-{partitioned}-{}", before.term)).await;
    hold_for(STABLE_PERIOD).await;
    let after = third.status().await.unwrap();
    fixture.installation.switch().heal();
    (after.leader, after.term) == (before.leader, before.term)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn ring_of_five_masters_accepts_writes() {
    let fixture = Fixture::start(Options { masters: 5, ..Options::without_agents() }).await;
    let masters = fixture.installation.file().masters;
    let ring = names(&masters);
    for index in 0..ring.len() {
        // Each master reaches only its two neighbours.
        fixture.installation.switch().partition(&[ring[index]], &[ring[(index + 2) % 5]]);
    }
    report::figure(
        "five masters in a ring to first acknowledged write",
        time_to_write(&masters, "ring").await,
    );
    fixture.clients.wait_for_progress(100).await;
    fixture.heal_and_verify().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn stays_linearizable_on_degraded_links() {
    let fixture = Fixture::start(Options::without_agents()).await;
    let masters = fixture.installation.file().masters;
    let all: Vec<&str> = names(&masters).into_iter().chain([CLIENT]).collect();
    let slow = Link { delay_ms: (1, 12), ..Link::default() };
    let links = [
        ("slow", slow),
        ("lossy", Link { lost_per_mille: 10, ..slow }),
        ("breaking", Link { reset_per_mille: 5, ..slow }),
        ("narrow", Link { bytes_per_s: 60_000, ..slow }),
    ];
    for (label, link) in links {
        fixture.installation.switch().set_links(&all, &all, link);
        let started = Instant::now();
        let before = fixture.clients.completed();
        fixture.clients.wait_for_progress(100).await;
        let after = fixture.clients.completed();
        let seconds = started.elapsed().as_secs_f64();
        let rate = |after: usize, before: usize| (after - before) as f64 / seconds;
        report::print(&format!(
            "figure: {label} links: {:.0} writes and {:.0} reads per second",
            rate(after.0, before.0),
            rate(after.1, before.1)
        ));
    }
    fixture.heal_and_verify().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn repeated_leader_partitions_do_not_affect_tasks() {
    let fixture = Fixture::start(Options::new(Runtime::Sim)).await;
    let first = Api::first(&fixture.installation);
    workload::register_web(&fixture.installation, "web", "1").await;
    workload::create_service(&first, "web", "web", 6).await;
    let tasks: Vec<String> = workload::steady(&first, "web", 6).await.iter().map(workload::id).collect();
    let connected = first.connected_since().await.unwrap();
    let mut times = Vec::new();
    for number in 0..12 {
        let (leader, others) = fixture.masters().await;
        fixture.installation.switch().partition(&[&leader], &names(&others));
        times.push(time_to_write(&others, &format!("flap-{number}")).await);
        fixture.installation.switch().heal();
    }
    report::distribution("leader cut off to first acknowledged write", &times);
    api::leader(&fixture.installation).await;
    assert_eq!(first.connected_since().await.unwrap(), connected, "no agent was lost");
    let current: Vec<String> = workload::steady(&first, "web", 6).await.iter().map(workload::id).collect();
    assert_eq!(current, tasks, "the same tasks are running");
    fixture.heal_and_verify().await;
}
