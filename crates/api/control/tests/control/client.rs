//! Tests of `barque-client`, against listeners that lose responses or disappear.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use barque_client::control::service_service_client::ServiceServiceClient;
use barque_client::control::task_definition_service_client::TaskDefinitionServiceClient;
use barque_client::control::task_service_client::TaskServiceClient;
use barque_client::control::*;
use barque_client::types::Tag;
use barque_client::{Channel, Config, Kind, Mirror};
use barque_model::InstanceId;
use barque_proto::control::v1::tag_service_client::TagServiceClient;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinHandle, JoinSet};
use tonic::Code;

use crate::world::{World, web, with_timeout};

/// A TCP proxy for the master. Dropping it closes its port and its connections.
struct Proxy {
    address: String,
    /// If set, the next response that contains `arn:aws:` ends its connection instead of arriving.
    loses_response: Arc<AtomicBool>,
    task: JoinHandle<()>,
}

impl Proxy {
    async fn open(world: &World) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let master = world.address.trim_start_matches("http://").to_owned();
        let loses_response = Arc::new(AtomicBool::new(false));

        let switch = Arc::clone(&loses_response);
        let task = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            loop {
                let (client, _) = listener.accept().await.unwrap();
                let master = TcpStream::connect(&master).await.unwrap();
                connections.spawn(forward(client, master, Arc::clone(&switch)));
            }
        });
        Self { address, loses_response, task }
    }

    fn lose_next_response(&self) {
        assert!(!self.loses_response.swap(true, Ordering::Relaxed), "the previous response was not lost");
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn forward(mut client: TcpStream, mut master: TcpStream, loses_response: Arc<AtomicBool>) {
    let (mut from_client, mut to_client) = client.split();
    let (mut from_master, mut to_master) = master.split();
    let respond = async {
        let mut buffer = vec![0; 1 << 16];
        while let Ok(length @ 1..) = from_master.read(&mut buffer).await {
            let data = &buffer[..length];
            let is_lost = data.windows(8).any(|part| part == b"arn:aws:")
                && loses_response.swap(false, Ordering::Relaxed);
            if is_lost || to_client.write_all(data).await.is_err() {
                break;
            }
        }
    };
    tokio::select! {
        _ = tokio::io::copy(&mut from_client, &mut to_master) => {}
        () = respond => {}
    }
}

async fn connect(proxies: &[&Proxy]) -> Channel {
    Config::new(proxies.iter().map(|proxy| &proxy.address)).connect().await.unwrap()
}

#[tokio::test]
async fn lost_response_is_repeated_only_if_that_is_safe() {
    let world = World::start().await;
    let proxy = Proxy::open(&world).await;
    let channel = connect(&[&proxy]).await;

    proxy.lose_next_response();
    let register = RegisterTaskDefinitionRequest { spec: Some(web()), ..Default::default() };
    let registered =
        TaskDefinitionServiceClient::new(channel.clone()).register_task_definition(register).await;
    assert!(registered.unwrap().into_inner().arn.ends_with("web:1"));

    proxy.lose_next_response();
    let mut tasks = TaskServiceClient::new(channel.clone());
    let start = StartTaskRequest {
        task_definition: "web".into(),
        instances: vec!["machine-1".into()],
        ..Default::default()
    };
    let started = tasks.start_task(start).await.unwrap().into_inner().tasks;
    proxy.lose_next_response();
    assert_eq!(channel.list(ListTasksRequest::default()).await.unwrap().tasks, started);

    // The conditional write takes effect, so a repetition would fail with ABORTED.
    proxy.lose_next_response();
    let task = started[0].task.clone().unwrap();
    let stop = StopTaskRequest { task: task.id, expected_version: Some(task.version), ..Default::default() };
    assert_eq!(tasks.stop_task(stop.clone()).await.unwrap_err().code(), Code::Unavailable);
    let conflict = tasks.stop_task(stop.clone()).await.unwrap_err();
    assert_eq!(barque_client::current_version(&conflict), Some(task.version + 1));

    proxy.lose_next_response();
    tasks.stop_task(StopTaskRequest { expected_version: None, ..stop }).await.unwrap();

    let mut services = ServiceServiceClient::new(channel);
    let create =
        CreateServiceRequest { name: "web".into(), task_definition: "web".into(), ..Default::default() };
    services.create_service(create).await.unwrap();
    proxy.lose_next_response();
    let update =
        UpdateServiceRequest { service: "web".into(), force_new_deployment: true, ..Default::default() };
    assert_eq!(services.update_service(update).await.unwrap_err().code(), Code::Unavailable);
}

#[tokio::test]
async fn list_collects_all_pages() {
    let world = World::start().await;
    for _ in 0..5 {
        world.definition(web()).await;
    }

    let channel = Channel::from(world.channel.clone());
    let listed =
        channel.list(ListTaskDefinitionsRequest { page_size: 2, ..Default::default() }).await.unwrap();
    assert_eq!(
        Vec::from_iter(listed.task_definitions.iter().map(|definition| definition.revision)),
        [1, 2, 3, 4, 5]
    );
}

async fn assert_equals_lists(mirror: &mut Mirror, world: &World) {
    with_timeout(mirror.sync()).await.unwrap();
    let channel = Channel::from(world.channel.clone());

    let tasks = channel
        .list(ListTasksRequest { desired_status: "ALL".into(), ..Default::default() })
        .await
        .unwrap()
        .tasks;
    let tasks = tasks.into_iter().filter_map(|view| view.task).map(|task| (task.id.clone(), task));
    assert_eq!(*mirror.tasks(), BTreeMap::from_iter(tasks));

    let instances = channel.list(ListInstancesRequest::default()).await.unwrap().instances;
    let instances = instances
        .into_iter()
        .filter_map(|view| view.instance)
        .map(|instance| (instance.id.clone(), instance));
    assert_eq!(*mirror.instances(), BTreeMap::from_iter(instances));

    let services = channel.list(ListServicesRequest::default()).await.unwrap().services;
    let services =
        services.into_iter().filter_map(|view| view.service).map(|service| (service.name.clone(), service));
    assert_eq!(*mirror.services(), BTreeMap::from_iter(services));
}

#[tokio::test]
async fn mirror_equals_the_lists_after_changes_a_failover_and_expiry() {
    let world = &World::configured(|config| config.history_entries_max = 8).await;
    let first = Proxy::open(world).await;
    let second = Proxy::open(world).await;
    let channel = connect(&[&first, &second]).await;
    let mirror = &mut Mirror::new(&channel, "", &[Kind::Instance, Kind::Service, Kind::Task]);
    world.register(InstanceId(2), "machine-2").await;
    assert_equals_lists(mirror, world).await;

    let task = world.task().await;
    let create =
        CreateServiceRequest { name: "web".into(), task_definition: "web".into(), ..Default::default() };
    world.services().create_service(create).await.unwrap();
    assert_equals_lists(mirror, world).await;

    let tags = ChangeTagsRequest {
        arn: task.arn,
        set: vec![Tag { key: "a".into(), value: "b".into() }],
        ..Default::default()
    };
    TagServiceClient::new(world.channel.clone()).change_tags(tags).await.unwrap();
    let deregister =
        DeregisterInstanceRequest { instance: "machine-2".into(), force: true, ..Default::default() };
    world.instances().deregister_instance(deregister).await.unwrap();
    let delete = DeleteServiceRequest { service: "web".into(), ..Default::default() };
    world.services().delete_service(delete).await.unwrap();
    assert_equals_lists(mirror, world).await;

    // The history no longer has the first of these changes when the watch resumes.
    drop(first);
    for _ in 0..8 {
        world.task().await;
    }
    assert_equals_lists(mirror, world).await;
    assert_eq!(mirror.tasks().len(), 9);
}
