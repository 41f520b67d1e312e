//! Tests load far above the API rate limits, and a host whose processors are overloaded.

use barque_proto::control::v1::policy_service_client::PolicyServiceClient;
use barque_proto::control::v1::user_service_client::UserServiceClient;
use barque_proto::control::v1::{
    ChangeUserPoliciesRequest, CreateAccessKeyRequest, CreateAccessKeyResponse, CreateUserRequest,
    ListClustersRequest, PutPolicyRequest,
};
use chaos_tests::api::{self, Api};
use chaos_tests::need::{Need, require};
use chaos_tests::wire::{HttpResponse, Wire};
use chaos_tests::{Installation, Options, Runtime, report, workload};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

const LOAD_DURATION: Duration = Duration::from_secs(60);
/// Number of concurrent callers for the user and for the administrator.
const CALLERS: (usize, usize) = (36, 6);
/// Minimum number of calls by each of the user's callers. In total, that is ten times the rate limit for a minute.
const USER_CALLS_MIN: usize = 350;
/// Number of threads per processor that compete with the masters on an overloaded host.
const BUSY_THREADS: usize = 100;
/// How long the host is overloaded. A leader steps down only after several slow probes in a row.
const BUSY_DURATION: Duration = Duration::from_secs(30);

/// Operations that the user calls in rotation, with their ECS burst size and sustained rate per second.
static CALLS: [(&str, usize, usize); 3] =
    [("CreateCluster", 20, 1), ("RegisterTaskDefinition", 20, 1), ("UpdateService", 50, 5)];

fn input(operation: &str, name: &str) -> String {
    match operation {
        "CreateCluster" => format!(r#"{{"clusterName": "{name}"}}"#),
        "UpdateService" => r#"{"service": "web", "desiredCount": 6}"#.to_owned(),
        _ => format!(
            r#"{{"family": "{name}", "containerDefinitions": [{{"name": "a", "image": "i", "memory": 8}}]}}"#
        ),
    }
}

/// A call's operation, resource name and response.
type CallRecord = (&'static str, String, HttpResponse);

/// Makes calls continuously for [`LOAD_DURATION`], and on a slow host until it has made `calls_min`.
async fn generate_load(
    wire: Wire,
    name_prefix: String,
    calls: &'static [(&'static str, usize, usize)],
    calls_min: usize,
) -> Vec<CallRecord> {
    let started = Instant::now();
    let mut records = Vec::new();
    while started.elapsed() < LOAD_DURATION || records.len() < calls_min {
        let (operation, ..) = calls[records.len() % calls.len()];
        let name = format!("{name_prefix}-{}", records.len());
        let response = wire.call(operation, input(operation, &name).as_bytes()).await;
        records.push((operation, name, response));
    }
    records
}

/// Creates a user with only `ecs:*` permissions and returns its access key.
async fn create_limited_user(api: &Api) -> CreateAccessKeyResponse {
    let document =
        r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"ecs:*","Resource":"*"}]}"#;
    let mut users = UserServiceClient::new(api.channel());
    users
        .create_user(CreateUserRequest { name: "eager".into(), tags: Vec::new(), ..Default::default() })
        .await
        .unwrap();
    let policy = PutPolicyRequest { name: "ecs".into(), document: document.into(), ..Default::default() };
    PolicyServiceClient::new(api.channel()).put_policy(policy).await.unwrap();
    let attached = vec!["ecs".to_owned()];
    let change = ChangeUserPoliciesRequest {
        user: "eager".into(),
        attached,
        detached: Vec::new(),
        ..Default::default()
    };
    users.change_user_policies(change).await.unwrap();
    users
        .create_access_key(CreateAccessKeyRequest { user: "eager".into(), ..Default::default() })
        .await
        .unwrap()
        .into_inner()
}

async fn clusters(api: &Api) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    let mut request = ListClustersRequest { page_size: 1000, ..Default::default() };
    loop {
        let page = api.clusters().list_clusters(request.clone()).await.unwrap().into_inner();
        names.extend(page.clusters.into_iter().filter_map(|view| view.cluster).map(|cluster| cluster.name));
        if page.next_page_token.is_empty() {
            return names;
        }
        request.page_token = page.next_page_token;
    }
}

/// Counts the calls by operation and outcome.
fn outcomes(records: &[CallRecord]) -> BTreeMap<(&str, String), usize> {
    let mut counts = BTreeMap::new();
    for (operation, _, response) in records {
        *counts.entry((*operation, format!("{} {}", response.status, response.error_type()))).or_default() +=
            1;
    }
    counts
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/load: slow"]
async fn overload_causes_no_election_or_data_loss() {
    let installation = Installation::start(Options::new(Runtime::Sim)).await;
    let api = Api::first(&installation);
    workload::register_web(&installation, "web", "1").await;
    workload::create_service(&api, "web", "web", 6).await;
    workload::steady(&api, "web", 6).await;
    let key = create_limited_user(&api).await;
    let file = installation.file();
    let leader = api::leader(&installation).await;
    let connected = api.connected_since().await.unwrap();
    let term = api.status().await.unwrap().term;

    let started = Instant::now();
    let mut user_calls = JoinSet::new();
    let mut admin_calls = JoinSet::new();
    let wire = |number: usize| Wire::new(&file, &file.masters[number % file.masters.len()].aws);
    for number in 0..CALLERS.0 {
        let wire = wire(number).with_key(&key.access_key_id, &key.secret_access_key);
        user_calls.spawn(generate_load(wire, format!("eager-{number}"), &CALLS, USER_CALLS_MIN));
    }
    for number in 0..CALLERS.1 {
        admin_calls.spawn(generate_load(wire(number), format!("root-{number}"), &CALLS[..1], 1));
    }
    let user_calls: Vec<CallRecord> = user_calls.join_all().await.into_iter().flatten().collect();
    let admin_calls: Vec<CallRecord> = admin_calls.join_all().await.into_iter().flatten().collect();
    let seconds = started.elapsed().as_secs() as usize + 1;
    report::print(&format!(
        "figure: outcomes in {seconds} s: {:?} {:?}",
        outcomes(&user_calls),
        outcomes(&admin_calls)
    ));

    let status = api.status().await.unwrap();
    assert_eq!((status.leader, status.term), (leader, term), "the leader has changed");
    assert_eq!(api.connected_since().await.unwrap(), connected, "an agent was lost");
    workload::steady(&api, "web", 6).await;

    for (operation, burst, per_second) in CALLS {
        let accepted =
            user_calls.iter().filter(|(called, _, response)| *called == operation && response.status == 200);
        // Each master has its own token buckets.
        let limit = file.masters.len() * (burst + per_second * seconds);
        assert!((1..=limit).contains(&accepted.count()), "{operation}: {:?}", outcomes(&user_calls));
    }
    assert!(user_calls.iter().any(|(.., response)| response.error_type() == "ThrottlingException"));
    let throttled =
        admin_calls.iter().filter(|(.., response)| response.error_type() == "ThrottlingException");
    assert_eq!(throttled.count(), 0, "the administrator must not be throttled");

    for master in &file.masters {
        let present = clusters(&Api::new(&master.grpc)).await;
        for (_, name, response) in
            user_calls.iter().chain(&admin_calls).filter(|(called, ..)| *called == "CreateCluster")
        {
            let exists = present.contains(name);
            assert!(response.status != 200 || exists, "{name} was acknowledged but is missing");
            assert!(response.status != 400 || !exists, "{name} was rejected but exists");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/load: overloads the host"]
async fn busy_host_causes_no_election() {
    // Only root may raise the priority of a thread.
    require(&[Need::Root]);

    let installation = Installation::start(Options::without_agents()).await;
    let api = Api::first(&installation);
    let term = api.status().await.unwrap().term;

    let load = Arc::new(());
    for _ in 0..BUSY_THREADS * std::thread::available_parallelism().unwrap().get() {
        let load = Arc::downgrade(&load);
        std::thread::spawn(move || while load.strong_count() > 0 {});
    }

    let file = installation.file();
    let wire = Wire::new(&file, &file.aws);
    let started = Instant::now();
    for number in (0..).take_while(|_| started.elapsed() < BUSY_DURATION) {
        let response =
            wire.call("CreateCluster", input("CreateCluster", &format!("busy-{number}")).as_bytes()).await;
        assert_eq!(response.status, 200, "{}", response.error_type());
    }
    drop(load);

    assert_eq!(api.status().await.unwrap().term, term, "the leader has changed");
}
