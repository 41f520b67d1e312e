//! Tests of `Watch`.

use barque_control::INDEX_KEY;
use barque_proto::control::v1::change::Value;
use barque_proto::control::v1::*;
use tonic::{Code, Streaming};

use crate::world::{World, next, web};

async fn watch(world: &World, after_index: u64, cluster: &str) -> Streaming<WatchResponse> {
    let request = WatchRequest { after_index, cluster: cluster.into(), ..Default::default() };
    world.watches().watch(request).await.unwrap().into_inner()
}

/// Collects change kinds up to and including `kind`. Also returns the index to resume from.
async fn collect_until(changes: &mut Streaming<WatchResponse>, kind: &str) -> (Vec<String>, u64) {
    let mut kinds = Vec::new();
    loop {
        let response = next(changes).await.unwrap().unwrap();
        kinds.extend(response.changes.into_iter().map(|change| change.kind));
        if kinds.last().is_some_and(|last| last == kind) {
            return (kinds, response.index);
        }
    }
}

async fn create(world: &World, name: &str) {
    let request = CreateClusterRequest { name: name.into(), tags: vec![], ..Default::default() };
    world.clusters().create_cluster(request).await.unwrap();
}

#[tokio::test]
async fn delivers_changes_in_order_and_resumes_without_gaps() {
    let world = World::start().await;
    let mut changes = watch(&world, 0, "").await;
    assert_eq!(
        next(&mut changes).await.unwrap().unwrap().changes,
        [],
        "the first response carries only the start index"
    );
    let task = world.task().await;
    let (kinds, after_start) = collect_until(&mut changes, "TaskStarted").await;
    assert_eq!(kinds, ["TaskDefinitionRegistered", "TaskStarted"]);
    let request = StopTaskRequest { task: task.arn, ..Default::default() };
    world.tasks().stop_task(request).await.unwrap();
    create(&world, "late").await;
    let (kinds, _) = collect_until(&mut changes, "ClusterCreated").await;
    assert_eq!(kinds, ["TaskStopRequested", "ClusterCreated"]);

    let mut resumed = watch(&world, after_start, "").await;
    assert_eq!(collect_until(&mut resumed, "ClusterCreated").await.0, kinds);
}

#[tokio::test]
async fn list_then_watch_misses_no_change() {
    let world = World::start().await;
    let listed = world.clusters().list_clusters(ListClustersRequest::default()).await.unwrap();
    let index = listed.metadata().get(INDEX_KEY).unwrap().to_str().unwrap().parse().unwrap();
    create(&world, "after").await;
    let mut changes = watch(&world, index, "").await;
    let (kinds, _) = collect_until(&mut changes, "ClusterCreated").await;
    assert_eq!(kinds, ["ClusterCreated"]);
}

#[tokio::test]
async fn mutation_index_precedes_its_change() {
    let world = World::start().await;
    let request = CreateClusterRequest { name: "mine".into(), tags: vec![], ..Default::default() };
    let created = world.clusters().create_cluster(request).await.unwrap();
    let index = created.metadata().get(INDEX_KEY).unwrap().to_str().unwrap().parse().unwrap();
    let mut changes = watch(&world, index, "").await;
    assert_eq!(collect_until(&mut changes, "ClusterCreated").await.0, ["ClusterCreated"]);
}

#[tokio::test]
async fn cluster_filter_excludes_other_clusters() {
    let world = World::start().await;
    let mut changes = watch(&world, 0, "prod").await;
    next(&mut changes).await.unwrap().unwrap();
    create(&world, "dev").await;
    world.definition(web()).await;
    create(&world, "prod").await;
    let mut indexes = Vec::new();
    let change = loop {
        let response = next(&mut changes).await.unwrap().unwrap();
        indexes.push(response.index);
        if let Some(change) = response.changes.into_iter().next() {
            break change;
        }
    };
    assert_eq!((change.kind.as_str(), change.id.as_str()), ("ClusterCreated", "prod"));
    let Some(Value::Cluster(cluster)) = change.value else { panic!("expected a cluster value") };
    assert_eq!(cluster.name, "prod");
    assert!(indexes.is_sorted(), "{indexes:?}");
}

#[tokio::test]
async fn expired_cursor_reports_oldest_index() {
    let world = World::configured(|config| config.history_entries_max = 2).await;
    for name in ["one", "two", "three"] {
        create(&world, name).await;
    }
    let mut changes = watch(&world, 1, "").await;
    assert_eq!(
        next(&mut changes).await.unwrap().unwrap().expired,
        None,
        "the first response carries only the start index"
    );
    let last = next(&mut changes).await.unwrap().unwrap();
    let oldest = last.expired.expect("the cursor has expired").oldest_index;
    assert_eq!((last.index, last.changes.len()), (1, 0));
    assert_eq!(next(&mut changes).await.unwrap_err().code(), Code::OutOfRange);

    let mut resumed = watch(&world, oldest, "").await;
    assert_eq!(collect_until(&mut resumed, "ClusterCreated").await.0, ["ClusterCreated"]);
}

#[tokio::test]
async fn filters_by_kind_and_name() {
    let world = World::start().await;
    let open = async |kinds: &[&str], names: &[&str]| {
        let request = WatchRequest {
            resource_kinds: kinds.iter().map(ToString::to_string).collect(),
            names: names.iter().map(ToString::to_string).collect(),
            ..Default::default()
        };
        world.watches().watch(request).await.map(tonic::Response::into_inner)
    };
    let mut by_kind = open(&["task", "service"], &[]).await.unwrap();
    let mut by_name = open(&[], &["web"]).await.unwrap();
    let mut by_both = open(&["service"], &["default/web"]).await.unwrap();
    assert_eq!(open(&["tasks"], &[]).await.unwrap_err().code(), Code::InvalidArgument);

    create(&world, "other").await;
    world.task().await;
    for name in ["api", "web"] {
        let request =
            CreateServiceRequest { name: name.into(), task_definition: "web".into(), ..Default::default() };
        world.services().create_service(request).await.unwrap();
    }
    let delete = DeleteServiceRequest { service: "web".into(), ..Default::default() };
    world.services().delete_service(delete).await.unwrap();

    let kinds = async |changes| collect_until(changes, "ServiceUpdated").await.0;
    assert_eq!(
        kinds(&mut by_kind).await,
        ["TaskStarted", "ServiceCreated", "ServiceCreated", "ServiceUpdated"]
    );
    assert_eq!(kinds(&mut by_name).await, ["TaskDefinitionRegistered", "ServiceCreated", "ServiceUpdated"]);
    assert_eq!(kinds(&mut by_both).await, ["ServiceCreated", "ServiceUpdated"]);
}

/// After the restore of a backup, such a watch would otherwise miss changes in silence.
#[tokio::test]
async fn cursor_ahead_of_the_log_expires() {
    let world = World::start().await;
    let mut changes = watch(&world, 1000, "").await;
    next(&mut changes).await.unwrap().unwrap();
    assert!(next(&mut changes).await.unwrap().unwrap().expired.is_some());
}

/// The unread streams hold more than the default window of a connection, which they share with the other watch.
#[tokio::test]
async fn watchers_that_do_not_read_delay_no_other() {
    let world = World::start().await;
    let channel = barque_client::Config::new([&world.address]).connect().await.unwrap();
    let mut client = watch_service_client::WatchServiceClient::new(channel);
    let mut watches = Vec::new();
    for _ in 0..5 {
        watches.push(client.watch(WatchRequest::default()).await.unwrap().into_inner());
    }

    let mut large = web();
    large.containers[0].command = vec!["x".repeat(50_000)];
    for _ in 0..60 {
        world.definition(large.clone()).await;
    }
    create(&world, "last").await;
    assert_eq!(collect_until(&mut watches[0], "ClusterCreated").await.0.len(), 61);
}

#[tokio::test]
async fn watcher_of_one_cluster_learns_of_deregistered_instances() {
    let world = World::start().await;
    let caller = barque_operations::Caller { principal: "root".into() };
    let policy = r#"{"Version": "2012-10-17", "Statement":
        {"Effect": "Allow", "Action": "barque:Watch", "Resource": "arn:aws:ecs:*:*:cluster/default"}}"#;
    world.operations.create_user(&caller, "ann", vec![]).await.unwrap();
    world.operations.put_policy(&caller, "watch", policy).await.unwrap();
    world.operations.change_user_policies(&caller, "ann", &["watch".into()], &[]).await.unwrap();

    let listener = crate::access::TlsListener::open(&world).await;
    let mut ann = watch_service_client::WatchServiceClient::new(listener.operator("ann").await);
    let request = WatchRequest { cluster: "default".into(), ..Default::default() };
    let mut changes = ann.watch(request).await.unwrap().into_inner();

    let deregister = DeregisterInstanceRequest { instance: "machine-1".into(), ..Default::default() };
    world.instances().deregister_instance(deregister).await.unwrap();
    world.operations.delete_cluster(&caller, "default").await.unwrap();
    assert_eq!(
        collect_until(&mut changes, "ClusterDeleted").await.0,
        ["InstanceDeregistered", "ClusterDeleted"]
    );
}
