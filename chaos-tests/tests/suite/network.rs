//! Tests connectivity between `awsvpc` tasks on different instances.

use barque_proto::control::v1::{RegisterTaskDefinitionRequest, RunTaskRequest, TaskView};
use barque_proto::types::v1::{NetworkConfiguration, PlacementConstraint};
use chaos_tests::api::Api;
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, command_line, image, workload};

fn address(target: &TaskView) -> String {
    target.task.as_ref().unwrap().interface.as_ref().unwrap().address.clone()
}

/// Fetches one task's page from another task. Retries, because a container is running slightly before its
/// program listens.
async fn page(installation: &Installation, from: &TaskView, target: &TaskView) -> String {
    let id = workload::id(from);
    let page = format!("http://{}:{}/", address(target), workload::PORT);
    wait::until("the task responds", TIMEOUT, async || {
        let output = command_line::run(installation, &["exec", &id, "--", image::PROGRAM, "ask", &page]);
        let to_text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        if output.status.success() { Ok(to_text(&output.stdout)) } else { Err(to_text(&output.stderr)) }
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root"]
async fn awsvpc_tasks_connect_across_instances() {
    require(&[Need::Root]);

    assert_tasks_are_reachable(Runtime::Oci).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/runtimes: slow"]
async fn docker_awsvpc_tasks_connect_across_instances() {
    require(&[Need::Docker, Need::Root]);

    assert_tasks_are_reachable(Runtime::Docker).await;
}

async fn assert_tasks_are_reachable(runtime: Runtime) {
    let installation = Installation::start(Options::new(runtime)).await;
    let api = Api::first(&installation);
    workload::load_image(&installation);
    let mut spec =
        workload::definition(&installation.image(), "web", &["serve", &workload::PORT.to_string()]);
    spec.network_mode = "awsvpc".into();
    (spec.cpu_units, spec.memory_mib) = (Some(256), Some(512));
    let register = RegisterTaskDefinitionRequest { spec: Some(spec), ..Default::default() };
    api.task_definitions().register_task_definition(register).await.unwrap();

    let distinct =
        PlacementConstraint { r#type: "distinctInstance".into(), ..PlacementConstraint::default() };
    let run = RunTaskRequest {
        task_definition: "web".into(),
        count: 2,
        placement_constraints: vec![distinct],
        ..RunTaskRequest::default()
    };
    // This task needs an instance to be provisioned first.
    let fargate = RunTaskRequest {
        task_definition: "web".into(),
        launch_type: "FARGATE".into(),
        ..RunTaskRequest::default()
    };
    let mut tasks = api.tasks().run_task(run).await.unwrap().into_inner().tasks;
    tasks.extend(api.tasks().run_task(fargate).await.unwrap().into_inner().tasks);
    let mut running = Vec::new();
    for task in &tasks {
        running.push(workload::wait_for_status(&api, &workload::id(task), "RUNNING").await);
    }
    let [first, second, fargate] = running.as_slice() else { panic!("{running:?}") };
    for (from, target) in [(first, second), (second, fargate), (fargate, first), (first, first)] {
        let page = page(&installation, from, target).await;
        assert!(page.contains("hello from"), "{page}");
    }
    check_security_group(&installation, &api, [first, second]).await;
    check_service_discovery(&installation, &api, &workload::id(first)).await;
}

/// Checks that rule changes in a task's security group take effect while it runs, for peers on the same and
/// on other instances.
async fn check_security_group(installation: &Installation, api: &Api, others: [&TaskView; 2]) {
    command_line::text(installation, &["security-group", "create", "guarded"]);
    let guarded =
        NetworkConfiguration { security_groups: vec!["guarded".into()], ..NetworkConfiguration::default() };
    let run = RunTaskRequest {
        task_definition: "web".into(),
        network_configuration: Some(guarded),
        ..RunTaskRequest::default()
    };
    let launched = api.tasks().run_task(run).await.unwrap().into_inner();
    let task = workload::wait_for_status(api, &workload::id(&launched.tasks[0]), "RUNNING").await;
    let address = address(&task);
    let port = workload::PORT.to_string();
    let wait_for_probe_result = async |expected: &str| {
        wait::until(&format!("every connection attempt reports: {expected}"), TIMEOUT, async || {
            let probe = |from: &TaskView| {
                let from = workload::id(from);
                let args = ["exec", &from, "--", image::PROGRAM, "reach", &address, &port];
                command_line::text(installation, &args).trim().to_owned()
            };
            let found = others.map(probe);
            if found.iter().all(|found| found == expected) { Ok(()) } else { Err(format!("{found:?}")) }
        })
        .await;
    };
    wait_for_probe_result("silence").await;
    // The other tasks are in the default security group.
    let rule = ["guarded", "tcp:80", "--from", "default"];
    command_line::text(installation, &[&["security-group", "allow"], &rule[..]].concat());
    wait_for_probe_result("reached").await;
    command_line::text(installation, &[&["security-group", "revoke"], &rule[..]].concat());
    wait_for_probe_result("silence").await;
    // Outbound connections and their replies are still allowed.
    let page = page(installation, &task, others[0]).await;
    assert!(page.contains("hello from"), "{page}");
}

/// Checks that the DNS name of the service `site` tracks the addresses of its tasks.
async fn check_service_discovery(installation: &Installation, api: &Api, from: &str) {
    workload::create_service(api, "site", "web", 2).await;
    for count in [2, 1] {
        workload::scale(api, "site", count).await;
        let tasks = workload::steady(api, "site", count).await;
        let interfaces = tasks.iter().filter_map(|view| view.task.as_ref()?.interface.as_ref());
        let mut expected: Vec<String> = interfaces.map(|interface| interface.address.clone()).collect();
        expected.sort();
        wait::until("the name resolves to the service's tasks", TIMEOUT, async || {
            let mut found = workload::lookup(installation, from, "site.default.barque.internal");
            found.sort();
            if found == expected { Ok(()) } else { Err(format!("got {found:?}, expected {expected:?}")) }
        })
        .await;
    }
}
