//! Tests of unary calls.

use barque_control::{ERROR_KEY, INDEX_KEY, MESSAGE_BYTES_MAX};
use barque_proto::control::v1::drill_service_client::DrillServiceClient;
use barque_proto::control::v1::*;
use barque_proto::types::v1::{
    HealthCheck, NetworkConfiguration, PlacementConstraint, PlacementStrategy, PortMapping,
    SecurityGroupRule, Tag, TaskOverride,
};
use prost::Message;
use tonic::{Code, Response, Status};

use crate::agent::INSTANCE;
use crate::world::{World, next, web};

fn index<T>(response: &Response<T>) -> u64 {
    response.metadata().get(INDEX_KEY).unwrap().to_str().unwrap().parse().unwrap()
}

fn error_of<T: std::fmt::Debug>(response: Result<Response<T>, Status>) -> (Code, String) {
    let status = response.unwrap_err();
    let error_type =
        status.metadata().get(ERROR_KEY).map(|error_type| error_type.to_str().unwrap().to_owned());
    (status.code(), error_type.unwrap_or_default())
}

#[tokio::test]
async fn creates_lists_and_deletes_clusters() {
    let world = World::start().await;
    let tags = vec![Tag { key: "team".into(), value: "sea".into() }];
    let request = CreateClusterRequest { name: "prod".into(), tags: tags.clone(), ..Default::default() };
    let created = world.clusters().create_cluster(request).await.unwrap();
    let view = created.get_ref().cluster.clone().unwrap();
    assert_eq!(view.arn, "arn:aws:ecs:us-east-1:000000000000:cluster/prod");
    assert_eq!(view.cluster.unwrap().tags, tags);

    let request = GetClusterRequest { cluster: String::new(), stale: false };
    let got = world.clusters().get_cluster(request).await.unwrap();
    assert!(index(&got) > index(&created), "a read reflects the preceding change");
    assert_eq!(got.into_inner().cluster.unwrap().instance_count, 1);

    let mut names = Vec::new();
    let mut page_token = String::new();
    loop {
        let request = ListClustersRequest { page_size: 1, page_token, stale: true, read_mask: None };
        let page = world.clusters().list_clusters(request).await.unwrap().into_inner();
        assert_eq!(page.clusters.len(), 1);
        names.extend(page.clusters.into_iter().map(|view| view.cluster.unwrap().name));
        page_token = page.next_page_token;
        if page_token.is_empty() {
            break;
        }
    }
    assert_eq!(names, ["default", "prod"]);

    let unnamed = world.clusters().delete_cluster(DeleteClusterRequest::default()).await.unwrap_err();
    assert_eq!(
        unnamed.message(),
        "cluster is missing",
        "omitting the name must not delete the default cluster"
    );
    let request = DeleteClusterRequest { cluster: "prod".into(), ..Default::default() };
    let deleted = world.clusters().delete_cluster(request).await.unwrap().into_inner();
    assert!(!deleted.cluster.unwrap().cluster.unwrap().active);
}

#[tokio::test]
async fn task_definition_gets_defaults() {
    let world = World::start().await;
    let mut spec = web();
    spec.containers[0].port_mappings = vec![PortMapping { container_port: 80, ..Default::default() }];
    let command = vec!["CMD".into(), "true".into()];
    spec.containers[0].health_check = Some(HealthCheck { command, ..Default::default() });
    world.definition(spec).await;
    let request = GetTaskDefinitionRequest { task_definition: "web".into(), stale: false };
    let got = world.definitions().get_task_definition(request).await.unwrap().into_inner();
    assert_eq!(got.arn, "arn:aws:ecs:us-east-1:000000000000:task-definition/web:1");
    let spec = got.task_definition.unwrap().spec.unwrap();
    assert_eq!((spec.network_mode.as_str(), spec.network_mode_given), ("bridge", false));
    assert_eq!(spec.containers[0].port_mappings[0].protocol, "tcp");
    let check = spec.containers[0].health_check.clone().unwrap();
    assert_eq!((check.interval_s, check.timeout_s, check.retries), (30, 5, 3));
}

#[tokio::test]
async fn runs_finds_and_stops_task() {
    let world = World::start().await;
    let task = world.task().await;
    let id = task.task.as_ref().unwrap().id.clone();
    assert_eq!((task.instance_name.as_str(), task.zone.as_str()), ("machine-1", "us-east-1a"));
    assert!(task.connected);

    for name in [id.clone(), id[..8].to_owned(), task.arn.clone()] {
        let request = GetTaskRequest { cluster: String::new(), task: name, stale: false };
        let got = world.tasks().get_task(request).await.unwrap().into_inner();
        assert_eq!(got.task.unwrap().arn, task.arn);
    }
    let request = ListTasksRequest { family: "web".into(), ..Default::default() };
    let listed = world.tasks().list_tasks(request.clone()).await.unwrap().into_inner();
    assert_eq!(listed.tasks.len(), 1);

    let request_stop = StopTaskRequest { task: id, reason: "enough".into(), ..Default::default() };
    let stopped = world.tasks().stop_task(request_stop).await.unwrap().into_inner().task.unwrap();
    let stopped = stopped.task.unwrap();
    assert_eq!(stopped.desired_status, "STOPPED");
    assert_eq!(stopped.stop_code, "UserInitiated");
    let listed = world.tasks().list_tasks(request.clone()).await.unwrap().into_inner();
    assert_eq!(listed.tasks.len(), 0, "only desired status RUNNING is listed by default");
    let request = ListTasksRequest { desired_status: "ALL".into(), ..request };
    let listed = world.tasks().list_tasks(request).await.unwrap().into_inner();
    assert_eq!(listed.tasks.len(), 1);
}

#[tokio::test]
async fn unplaced_tasks_are_failures() {
    let world = World::start().await;
    world.definition(web()).await;
    let constraint = PlacementConstraint {
        r#type: "memberOf".into(),
        expression: "attribute:ecs.availability-zone == us-east-1b".into(),
    };
    let request = RunTaskRequest {
        task_definition: "web:1".into(),
        count: 2,
        placement_constraints: vec![constraint],
        placement_strategy: vec![PlacementStrategy { r#type: "spread".into(), field: "host".into() }],
        ..Default::default()
    };
    let response = world.tasks().run_task(request).await.unwrap().into_inner();
    assert_eq!(response.tasks.len(), 0);
    assert!(!response.failures.is_empty());
    assert!(response.failures.iter().all(|failure| !failure.reason.is_empty()), "{response:?}");
}

#[tokio::test]
async fn start_task_uses_named_instances() {
    let world = World::start().await;
    world.definition(web()).await;
    let request = StartTaskRequest {
        task_definition: "web".into(),
        instances: vec!["machine-1".into(), INSTANCE.to_string(), "0".repeat(32)],
        started_by: "me".into(),
        ..Default::default()
    };
    let started = world.tasks().start_task(request.clone()).await.unwrap().into_inner();
    let placed_on: Vec<String> =
        started.tasks.iter().map(|view| view.task.as_ref().unwrap().instance.clone()).collect();
    assert_eq!(placed_on, [INSTANCE.to_string(), INSTANCE.to_string()]);
    assert_eq!(started.failures[0].reason, "MISSING");
    let listed = ListTasksRequest { started_by: "me".into(), ..Default::default() };
    assert_eq!(world.tasks().list_tasks(listed).await.unwrap().into_inner().tasks.len(), 2);
    let unknown_instance = StartTaskRequest { instances: vec!["machine-9".into()], ..request };
    assert_eq!(error_of(world.tasks().start_task(unknown_instance).await).0, Code::InvalidArgument);
}

#[tokio::test]
async fn plan_reports_placement_without_starting_tasks() {
    let world = World::start().await;
    world.definition(web()).await;
    let request = PlanTasksRequest { task_definition: "web".into(), count: 2, ..Default::default() };
    let plan = async |request: PlanTasksRequest| {
        let mut response = world.placements().plan_tasks(request).await.unwrap().into_inner();
        let first = next(&mut response).await.unwrap().unwrap();
        assert_eq!(next(&mut response).await.unwrap(), None, "one instance fits in one message");
        first
    };
    let planned = plan(request.clone()).await;
    assert_eq!((planned.instances.len(), planned.unplaced, planned.summary.as_str()), (2, 0, ""));
    let [finding] = planned.findings.as_slice() else { panic!("expected one instance: {planned:?}") };
    assert_eq!((finding.name.as_str(), finding.tasks, finding.reason.as_str()), ("machine-1", 2, ""));

    let overrides = TaskOverride { memory_mib: Some(1_000_000), ..Default::default() };
    let request = PlanTasksRequest { overrides: Some(overrides), ..request };
    let planned = plan(request).await;
    assert_eq!((planned.instances.len(), planned.unplaced), (0, 2));
    assert_eq!(
        (planned.findings[0].reason.as_str(), planned.findings[0].required),
        ("RESOURCE:MEMORY", 1_000_000)
    );

    let listed = world.tasks().list_tasks(ListTasksRequest::default()).await.unwrap().into_inner();
    assert_eq!(listed.tasks.len(), 0);
    let empty = world.placements().plan_tasks(PlanTasksRequest::default()).await;
    assert_eq!(error_of(empty).0, Code::InvalidArgument);
}

#[tokio::test]
async fn client_token_makes_call_idempotent() {
    let world = World::start().await;
    world.definition(web()).await;
    let request =
        RunTaskRequest { task_definition: "web".into(), client_token: "once".into(), ..Default::default() };
    let first = world.tasks().run_task(request.clone()).await.unwrap().into_inner();
    let again = world.tasks().run_task(request.clone()).await.unwrap().into_inner();
    assert_eq!(first.tasks[0].arn, again.tasks[0].arn);
    let other = RunTaskRequest { count: 2, ..request };
    let error = error_of(world.tasks().run_task(other).await);
    assert_eq!(error, (Code::AlreadyExists, "ConflictException".into()));
}

#[tokio::test]
async fn creates_updates_and_deletes_service() {
    let world = World::start().await;
    world.definition(web()).await;
    world.definition(web()).await;
    let request = CreateServiceRequest {
        name: "front".into(),
        task_definition: "web:1".into(),
        desired_count: 2,
        ..Default::default()
    };
    let created = world.services().create_service(request.clone()).await.unwrap().into_inner();
    let service = created.service.unwrap().service.unwrap();
    let configuration = service.deployment_configuration.unwrap();
    assert_eq!((configuration.minimum_healthy_percent(), configuration.maximum_percent()), (100, 200));
    assert_eq!(service.launch_type, "EC2");
    let error = error_of(world.services().create_service(request).await);
    assert_eq!(error.0, Code::AlreadyExists);

    let request = UpdateServiceRequest {
        service: "front".into(),
        task_definition: Some("web:2".into()),
        desired_count: Some(3),
        ..Default::default()
    };
    let updated = world.services().update_service(request).await.unwrap().into_inner().service.unwrap();
    assert_eq!(updated.deployments.len(), 2, "one per deployment, in the service's order");
    let service = updated.service.unwrap();
    assert_eq!((service.revision, service.desired_count), (2, 3));
    assert_placement_updates(&world, "front").await;

    let request = ListServiceDeploymentsRequest { service: "front".into(), ..Default::default() };
    let past = world.services().list_service_deployments(request).await.unwrap().into_inner();
    let statuses: Vec<&str> = past.deployments.iter().map(|deployment| deployment.status.as_str()).collect();
    assert_eq!(statuses, ["IN_PROGRESS", "STOPPED"]);
    let request = RollBackServiceRequest {
        service: "front".into(),
        revision: format!("ecs-svc/{}", past.deployments[1].target),
        ..Default::default()
    };
    let rolled_back = world.services().roll_back_service(request).await.unwrap().into_inner();
    assert_eq!(rolled_back.service.unwrap().service.unwrap().revision, 1);

    let request = ListServicesRequest::default();
    let listed = world.services().list_services(request).await.unwrap().into_inner();
    assert_eq!(listed.services.len(), 1);

    let request = DeleteServiceRequest { service: "front".into(), ..Default::default() };
    assert_eq!(error_of(world.services().delete_service(request.clone()).await).0, Code::FailedPrecondition);
    let request = DeleteServiceRequest { force: true, ..request };
    world.services().delete_service(request).await.unwrap();
    let request = GetServiceRequest { service: "front".into(), ..Default::default() };
    let got = world.services().get_service(request).await.unwrap().into_inner();
    assert_eq!(got.service.unwrap().service.unwrap().status, "DRAINING");
}

/// Checks that absent placement rules stay unchanged and empty ones are cleared.
async fn assert_placement_updates(world: &World, service: &str) {
    let update = async |constraints: Option<&[&str]>, strategies: Option<&[&str]>| {
        let constraint = |kind: &&str| PlacementConstraint { r#type: (*kind).into(), ..Default::default() };
        let strategy = |kind: &&str| PlacementStrategy { r#type: (*kind).into(), ..Default::default() };
        let request = UpdateServiceRequest {
            service: service.into(),
            placement_constraints: constraints
                .map(|kinds| PlacementConstraints { items: kinds.iter().map(constraint).collect() }),
            placement_strategy: strategies
                .map(|kinds| PlacementStrategies { items: kinds.iter().map(strategy).collect() }),
            ..Default::default()
        };
        let updated = world.services().update_service(request).await.unwrap().into_inner().service.unwrap();
        let service = updated.service.unwrap();
        (service.placement_constraints.len(), service.placement_strategy.len(), service.deployments.len())
    };
    let (_, _, deployments) = update(None, None).await;
    assert_eq!(update(Some(&["distinctInstance"]), Some(&["random"])).await, (1, 1, deployments));
    assert_eq!(update(None, None).await, (1, 1, deployments));
    assert_eq!(update(None, Some(&[])).await, (1, 0, deployments));
    assert_eq!(update(Some(&[]), None).await, (0, 0, deployments));
}

/// The effects of a pause are covered by the `reconcile` tests and the end-to-end scenarios.
#[tokio::test]
async fn continue_requires_paused_deployment() {
    let world = World::start().await;
    world.definition(web()).await;
    let request =
        CreateServiceRequest { name: "front".into(), task_definition: "web:1".into(), ..Default::default() };
    world.services().create_service(request).await.unwrap();
    let request = ListServiceDeploymentsRequest { service: "front".into(), ..Default::default() };
    let listed = world.services().list_service_deployments(request).await.unwrap().into_inner();
    let resume = |id: u64| ContinueServiceDeploymentRequest {
        service_deployment: format!("default/front/{id}"),
        pause: 1,
        action: String::new(),
        ..Default::default()
    };
    let known = world.services().continue_service_deployment(resume(listed.deployments[0].id)).await;
    assert_eq!(error_of(known).0, Code::InvalidArgument);
    let unknown = world.services().continue_service_deployment(resume(1)).await;
    assert_eq!(error_of(unknown).0, Code::NotFound);
}

#[tokio::test]
async fn writes_lists_and_deletes_drill_probes() {
    let world = World::start().await;
    let write = async |name: &str, delete| {
        let request = WriteProbeRequest { name: name.to_owned(), delete };
        DrillServiceClient::new(world.channel.clone()).write_probe(request).await
    };
    let listed = async || {
        let listed = world.alarms().list_alarms(ListAlarmsRequest::default()).await.unwrap().into_inner();
        listed.alarms.into_iter().map(|alarm| alarm.name).collect::<Vec<_>>()
    };

    assert!(write("barque-drill-2", false).await.unwrap().into_inner().written_at_ms > 0);
    write("barque-drill-1", false).await.unwrap();
    assert_eq!(listed().await, ["barque-drill-1", "barque-drill-2"]);

    write("barque-drill-1", true).await.unwrap();
    assert_eq!(listed().await, ["barque-drill-2"]);
    assert_eq!(error_of(write("errors", true).await).0, Code::InvalidArgument);
}

#[tokio::test]
async fn security_groups_resolve_by_name() {
    let world = World::start().await;
    let mut groups = world.security_groups();
    for name in ["web", "db"] {
        let request = CreateSecurityGroupRequest {
            name: name.into(),
            description: String::new(),
            ..Default::default()
        };
        groups.create_security_group(request).await.unwrap();
    }
    let rule = |peer: &str| SecurityGroupRule {
        protocol: "tcp".into(),
        first_port: 5432,
        last_port: 5432,
        peer: peer.into(),
        ..Default::default()
    };
    let change = |allow: &[&str], revoke: &[&str]| ChangeSecurityGroupRulesRequest {
        group: "db".into(),
        allow: allow.iter().map(|peer| rule(peer)).collect(),
        revoke: revoke.iter().map(|peer| rule(peer)).collect(),
        ..Default::default()
    };
    let changed = groups.change_security_group_rules(change(&["web", "10.0.0.0/8"], &[])).await.unwrap();
    let changed = changed.into_inner().group.unwrap();
    let listed = groups.list_security_groups(ListSecurityGroupsRequest::default()).await.unwrap();
    let listed = listed.into_inner().groups;
    assert_eq!(listed.iter().map(|group| &*group.name).collect::<Vec<_>>(), ["db", "default", "web"]);
    let peers: Vec<&str> = changed.rules.iter().map(|rule| &*rule.peer).collect();
    assert_eq!(peers, ["10.0.0.0/8", &*listed[2].id, "0.0.0.0/0"]);

    assert_eq!(
        error_of(groups.change_security_group_rules(change(&["missing"], &[])).await).0,
        Code::InvalidArgument
    );
    assert_eq!(
        error_of(groups.change_security_group_rules(change(&[], &["db"])).await).0,
        Code::InvalidArgument
    );
    let delete = |group: &str| DeleteSecurityGroupRequest { group: group.into(), ..Default::default() };
    let in_use = groups.delete_security_group(delete("web")).await.unwrap_err();
    assert_eq!(in_use.message(), "The security group 'web' is in use by a rule of the security group 'db'");
    groups.change_security_group_rules(change(&[], &["web"])).await.unwrap();
    groups.delete_security_group(delete("web")).await.unwrap();
}

#[tokio::test]
async fn start_task_and_task_sets_accept_security_group_names() {
    let world = World::start().await;
    let request =
        CreateSecurityGroupRequest { name: "web".into(), description: String::new(), ..Default::default() };
    let group =
        world.security_groups().create_security_group(request).await.unwrap().into_inner().group.unwrap();
    let mut spec = web();
    (spec.network_mode, spec.network_mode_given) = ("awsvpc".into(), true);
    world.definition(spec).await;
    let network = NetworkConfiguration { security_groups: vec!["web".into()], ..Default::default() };

    let start = StartTaskRequest {
        task_definition: "web".into(),
        instances: vec!["machine-1".into()],
        network_configuration: Some(network.clone()),
        ..Default::default()
    };
    world.tasks().start_task(start).await.unwrap();

    let service = CreateServiceRequest {
        name: "sets".into(),
        deployment_controller: "EXTERNAL".into(),
        ..Default::default()
    };
    world.services().create_service(service).await.unwrap();
    let task_set = CreateTaskSetRequest {
        service: "sets".into(),
        task_definition: "web".into(),
        network_configuration: Some(network),
        ..Default::default()
    };
    let created = task_set_service_client::TaskSetServiceClient::new(world.channel.clone())
        .create_task_set(task_set)
        .await
        .unwrap();
    assert!(format!("{created:?}").contains(&group.id), "{created:?}");
}

#[tokio::test]
async fn drains_and_deregisters_instance() {
    let world = World::start().await;
    let request = ListInstancesRequest { filter: "agentConnected == true".into(), ..Default::default() };
    let listed = world.instances().list_instances(request).await.unwrap().into_inner();
    assert_eq!(
        listed.instances[0].arn,
        format!("arn:aws:ecs:us-east-1:000000000000:container-instance/default/{INSTANCE}")
    );
    let request = SetInstanceStatusRequest {
        instance: "machine-1".into(),
        status: "DRAINING".into(),
        ..Default::default()
    };
    let set = world.instances().set_instance_status(request).await.unwrap().into_inner();
    assert_eq!(set.instance.unwrap().instance.unwrap().status, "DRAINING");
    let request = DeregisterInstanceRequest { instance: "machine-1".into(), ..Default::default() };
    world.instances().deregister_instance(request).await.unwrap();
    let request = GetInstanceRequest { instance: INSTANCE.to_string(), ..Default::default() };
    assert_eq!(error_of(world.instances().get_instance(request).await).0, Code::NotFound);
}

#[tokio::test]
async fn errors_carry_grpc_code_and_ecs_type() {
    let world = World::start().await;
    let unknown_id = || "0".repeat(32);
    let cluster = GetClusterRequest { cluster: "none".into(), stale: false };
    let malformed = GetClusterRequest { cluster: "no spaces".into(), stale: false };
    let task = GetTaskRequest { task: unknown_id(), ..Default::default() };
    let instance =
        SetInstanceStatusRequest { instance: unknown_id(), status: "DRAINING".into(), ..Default::default() };
    let sleeping = SetInstanceStatusRequest { status: "SLEEPING".into(), ..instance.clone() };
    let run = RunTaskRequest { task_definition: "none".into(), ..Default::default() };
    let unknown_field = PlacementStrategy { r#type: "spread".into(), field: "moon".into() };
    let strategy = RunTaskRequest { placement_strategy: vec![unknown_field], ..run.clone() };
    let long = TaskOverride { containers: vec![Default::default(); 8200], ..Default::default() };
    let overrides = RunTaskRequest { overrides: Some(long), ..run.clone() };
    let page = ListClustersRequest { page_token: "not one".into(), ..Default::default() };
    let status = ListTasksRequest { desired_status: "DREAMING".into(), ..Default::default() };

    let invalid = |error_type: &str| (Code::InvalidArgument, format!("{error_type}Exception"));
    let not_found = |error_type: &str| (Code::NotFound, format!("{error_type}Exception"));
    let mut clusters = world.clusters();
    let mut tasks = world.tasks();
    let mut instances = world.instances();
    assert_eq!(error_of(clusters.get_cluster(cluster).await), not_found("ClusterNotFound"));
    assert_eq!(error_of(clusters.get_cluster(malformed).await), invalid("InvalidParameter"));
    assert_eq!(error_of(tasks.get_task(task).await), not_found("InvalidParameter"));
    assert_eq!(error_of(instances.set_instance_status(instance).await), not_found("ResourceNotFound"));
    assert_eq!(error_of(instances.set_instance_status(sleeping).await), invalid("InvalidParameter"));
    assert_eq!(error_of(tasks.run_task(run).await), not_found("Client"));
    assert_eq!(error_of(tasks.run_task(strategy).await), invalid("InvalidParameter"));
    assert_eq!(error_of(tasks.run_task(overrides).await), invalid("InvalidParameter"));
    assert_eq!(error_of(clusters.list_clusters(page).await), invalid("InvalidParameter"));
    assert_eq!(error_of(tasks.list_tasks(status).await), invalid("InvalidParameter"));
    let empty = RegisterTaskDefinitionRequest { spec: None, ..Default::default() };
    let error = error_of(world.definitions().register_task_definition(empty).await);
    assert_eq!(error, invalid("InvalidParameter"));
}

#[tokio::test]
async fn shortens_pages_to_fit_message_limit() {
    let world = World::start().await;
    let count = 80;
    for _ in 0..count {
        let mut spec = web();
        spec.containers[0].environment.insert("LONG".into(), "x".repeat(60_000));
        world.definition(spec).await;
    }
    let mut pages = 0;
    let mut listed = 0;
    let mut page_token = String::new();
    loop {
        let request = ListTaskDefinitionsRequest { page_token, page_size: 1000, ..Default::default() };
        let page = world.definitions().list_task_definitions(request).await.unwrap().into_inner();
        assert!(page.encoded_len() <= MESSAGE_BYTES_MAX);
        pages += 1;
        listed += page.task_definitions.len();
        page_token = page.next_page_token;
        if page_token.is_empty() {
            break;
        }
    }
    assert_eq!(listed, count);
    assert!(pages > 1, "the list does not fit in one message");
}

#[tokio::test]
async fn rejects_oversized_message() {
    let world = World::start().await;
    let request =
        CreateClusterRequest { name: "x".repeat(MESSAGE_BYTES_MAX), tags: vec![], ..Default::default() };
    let status = world.clusters().create_cluster(request).await.unwrap_err();
    assert_eq!(status.code(), Code::OutOfRange, "{status}");
    let mut spec = web();
    spec.containers[0].environment.insert("LONG".into(), "x".repeat(70_000));
    let request = RegisterTaskDefinitionRequest { spec: Some(spec), ..Default::default() };
    let error = error_of(world.definitions().register_task_definition(request).await);
    assert_eq!(error.0, Code::InvalidArgument);
}

#[tokio::test]
async fn reports_masters_and_validates_membership_changes() {
    let world = World::start().await;
    let status = world.masters().get_status(GetStatusRequest { stale: false }).await.unwrap().into_inner();
    assert_eq!((status.leader.as_str(), status.answered_by.as_str()), ("m1", "m1"));
    assert_eq!((status.cluster_id.as_str(), status.version.as_str()), ("test", "1.2.3"));
    assert_eq!((status.cluster_count, status.instance_count, status.connected_instance_count), (1, 1, 1));
    assert_eq!(status.masters.len(), 1);
    assert_eq!((status.masters[0].role.as_str(), status.masters[0].reachable), ("LEADER", true));

    let new = Master {
        name: "m2".into(),
        grpc: "127.0.0.1:1".into(),
        raft: "nowhere".into(),
        ..Default::default()
    };
    let request = AddLearnerRequest { master: Some(new) };
    assert_eq!(error_of(world.masters().add_learner(request).await).0, Code::InvalidArgument);
    let request = AddLearnerRequest { master: None };
    assert_eq!(error_of(world.masters().add_learner(request).await).0, Code::InvalidArgument);
    let request = RemoveMasterRequest { name: "m9".into(), force: false };
    assert_eq!(error_of(world.masters().remove_master(request).await).0, Code::NotFound);
}
