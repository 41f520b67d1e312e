//! Follows request IDs from the APIs to the logs of masters and agents, and to exported spans.

use crate::metrics::{aws, curl};
use barque_proto::control::v1::{CreateServiceRequest, RunTaskRequest, UpdateServiceRequest};
use chaos_tests::api::Api;
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, processes, python, workload};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::fs;

const CLIENT_TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
const CLIENT_SPAN: &str = "00f067aa0ba902b7";

fn request_id<T>(response: &tonic::Response<T>) -> String {
    response.metadata().get("barque-request-id").unwrap().to_str().unwrap().to_owned()
}

/// Runs a task over gRPC, and returns the IDs of the request and the task.
async fn run_task(api: &Api, traceparent: Option<String>) -> (String, String) {
    let mut request = tonic::Request::new(RunTaskRequest {
        task_definition: "web".into(),
        count: 1,
        ..RunTaskRequest::default()
    });
    if let Some(traceparent) = traceparent {
        request.metadata_mut().insert("traceparent", traceparent.parse().unwrap());
    }
    let response = api.tasks().run_task(request).await.unwrap();
    let task = workload::id(&response.get_ref().tasks[0]);
    workload::wait_for_status(api, &task, "RUNNING").await;
    (request_id(&response), task)
}

/// Waits until `count` lines of a process's log contain all `words`.
async fn wait_for_log(installation: &Installation, process: &str, words: &[&str], count: usize) {
    let path = installation.data_dir().join("logs").join(format!("{process}.log"));
    wait::until(&format!("{process} logs {words:?} {count} times"), TIMEOUT, async || {
        let log = fs::read_to_string(&path).unwrap();
        let found = log.lines().filter(|line| words.iter().all(|word| line.contains(word))).count();
        if found == count { Ok(()) } else { Err(log) }
    })
    .await;
}

/// The agent has a session with one master, so at least two of the three calls are served by another.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs curl"]
async fn request_id_reaches_agent_log_from_every_master() {
    require(&[Need::Programs(&["curl"])]);

    let installation = Installation::start(Options { agents: 1, ..Options::new(Runtime::Sim) }).await;
    let file = installation.file();
    workload::register_web(&installation, "web", "1").await;
    for (api, master) in Api::all(&installation).iter().zip(&file.masters) {
        let (run, task) = run_task(api, None).await;
        wait_for_log(&installation, &master.name, &[&run, "ecs:RunTask", "outcome=OK"], 1).await;
        wait_for_log(&installation, "agent-1", &[&run, &task, "a task is running"], 1).await;

        let stop = aws(&file, &master.aws, "StopTask", &format!(r#"{{"task":"{task}"}}"#), &[]);
        wait_for_log(&installation, &master.name, &[&stop, "ecs:StopTask", &task], 1).await;
        wait_for_log(&installation, "agent-1", &[&stop, &task, "a task has stopped"], 1).await;
    }

    let mut services = Api::first(&installation).services();
    let name = "web".to_owned();
    let task_definition = "web".to_owned();
    let create = CreateServiceRequest { name, task_definition, desired_count: 3, ..Default::default() };
    let create = request_id(&services.create_service(create).await.unwrap());
    wait_for_log(&installation, "agent-1", &[&create, "a task is running"], 3).await;
    let update = UpdateServiceRequest { service: "web".into(), desired_count: Some(1), ..Default::default() };
    let update = request_id(&services.update_service(update).await.unwrap());
    wait_for_log(&installation, "agent-1", &[&update, "stopping a task"], 2).await;

    let failure = services.update_service(UpdateServiceRequest::default()).await.unwrap_err();
    assert!(failure.metadata().contains_key("barque-request-id"), "{failure:?}");
}

/// A span as `otlp_receiver.py` reports it.
#[derive(Debug, Clone, Deserialize)]
struct Span {
    name: String,
    trace: String,
    id: String,
    parent: String,
    links: Vec<String>,
    attributes: BTreeMap<String, String>,
}

fn spans_of(receiver: &python::Server, request: &str) -> Vec<Span> {
    let spans: Vec<Span> = serde_json::from_str(&curl(&[&receiver.address])).unwrap();
    spans.into_iter().filter(|span| span.attributes["barque.request_id"] == request).collect()
}

/// Waits for the span `name` of a request in the trace `trace`.
async fn span(receiver: &python::Server, request: &str, trace: &str, name: &str) -> Span {
    wait::until(&format!("the span {name} of request {request} arrives"), TIMEOUT, async || {
        let spans = spans_of(receiver, request);
        spans
            .iter()
            .find(|span| span.name == name && span.trace == trace)
            .cloned()
            .ok_or(format!("{spans:?}"))
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/services: slow"]
async fn exports_spans_from_api_to_agent() {
    require(&[Need::Oci, Need::Programs(&["curl"]), Need::Python("opentelemetry.proto")]);

    let receiver = python::Server::start("otlp_receiver.py");
    let otlp_port = Some(processes::port_of(&receiver.address));
    let installation =
        Installation::start(Options { agents: 1, otlp_port, ..Options::new(Runtime::Oci) }).await;
    let file = installation.file();
    workload::load_image(&installation);
    workload::register_web(&installation, "web", "1").await;
    let api = Api::first(&installation);
    let (unsampled, _) = run_task(&api, Some(format!("00-{CLIENT_TRACE}-{CLIENT_SPAN}-00"))).await;

    for (api, master) in Api::all(&installation).iter().zip(&file.masters) {
        // Without a `traceparent`, there is one trace, whose ID is the request ID.
        let (run, task) = run_task(api, None).await;
        let trace = run.replace('-', "");
        let root = span(&receiver, &run, &trace, "TaskService/RunTask").await;
        assert_eq!((root.parent.as_str(), &root.attributes["service.instance.id"]), ("", &master.name));
        assert_eq!(span(&receiver, &run, &trace, "raft commit").await.parent, root.id);
        let start = span(&receiver, &run, &trace, "start task").await;
        assert_eq!((&start.parent, &start.attributes["aws.ecs.task.id"]), (&root.id, &task));
        assert_eq!(start.attributes["service.name"], "barque-agent");
        assert_eq!(span(&receiver, &run, &trace, "start_container").await.parent, start.id);

        // With one, the call joins the client's trace, which is linked to the request's.
        let header = format!("traceparent: 00-{CLIENT_TRACE}-{CLIENT_SPAN}-01");
        let stop = aws(&file, &master.aws, "StopTask", &format!(r#"{{"task":"{task}"}}"#), &["-H", &header]);
        let trace = stop.replace('-', "");
        let call = span(&receiver, &stop, CLIENT_TRACE, "ecs:StopTask").await;
        assert_eq!((call.parent.as_str(), call.links), (CLIENT_SPAN, vec![trace.clone()]));
        let root = span(&receiver, &stop, &trace, "ecs:StopTask").await;
        assert_eq!(root.links, [CLIENT_TRACE]);
        assert_eq!(span(&receiver, &stop, &trace, "stop task").await.parent, root.id);
    }
    // Each process exports in order, so these spans would have arrived before the others.
    let spans = spans_of(&receiver, &unsampled);
    assert!(spans.is_empty(), "{spans:?}");
}
