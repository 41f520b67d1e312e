//! Tests of pulls from the masters' registry.

use crate::fixture::{Fixture, MACHINE, with_containers};
use crate::master::Control;
use axum::Router;
use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use barque_model::{ContainerDefinition, TaskId};
use barque_runtime::{PullBehavior, RegistryCredentials};
use futures::StreamExt;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

pub(crate) const ADDRESS: &str = "registry.test:7030";
const AWS_HOST: &str = "000000000000.dkr.ecr.us-east-1.amazonaws.com";
/// The header for the user `AWS` and the password `token`.
const AUTHORIZATION: &str = "Basic QVdTOnRva2Vu";

/// Returns a fake registry. It sends only the start of a blob, unless a range is requested.
pub(crate) fn router(control: Control) -> Router {
    async fn get(State(control): State<Control>, Path(path): Path<String>, headers: HeaderMap) -> Response {
        control.change(|state| state.registry_requests.push(path.clone()));
        if headers["authorization"] != AUTHORIZATION || control.read(|state| state.denies_pulls) {
            return (StatusCode::FORBIDDEN, r#"{"errors":[{"code":"DENIED","message":"not allowed"}]}"#)
                .into_response();
        }
        if path.contains("/blobs/") && !headers.contains_key("range") {
            let start = futures::stream::iter([std::io::Result::Ok("start")]);
            return Body::from_stream(start.chain(futures::stream::pending())).into_response();
        }
        "rest".into_response()
    }
    Router::new().route("/aws/v2/{*path}", axum::routing::get(get)).with_state(control)
}

fn assign(fixture: &Fixture, task: u128, images: &[&str]) -> TaskId {
    let container = |(index, image): (usize, &&str)| ContainerDefinition {
        name: format!("app{index}"),
        image: (*image).into(),
        command: vec!["serve".into()],
        essential: true,
        ..ContainerDefinition::default()
    };
    fixture.control.assign(with_containers(TaskId(task), images.iter().enumerate().map(container).collect()));
    TaskId(task)
}

fn relay(fixture: &Fixture) -> String {
    let pulls = fixture.pulls();
    let pull = pulls.iter().find_map(|pull| pull.strip_suffix(" as AWS")?.split_once('/'));
    pull.expect("an image was pulled with a login").0.to_owned()
}

#[tokio::test]
async fn pulls_both_names_through_the_relay() {
    let fixture = Fixture::new(1);
    let _agent = fixture.start();
    let digest = format!("sha256:{}", "1".repeat(64));
    let task = assign(&fixture, 1, &[&format!("{ADDRESS}/team/web"), &format!("{AWS_HOST}/side@{digest}")]);
    fixture.running(task).await;
    let relay = relay(&fixture);
    assert_eq!(
        fixture.pulls(),
        [format!("{relay}/side@{digest} as AWS"), format!("{relay}/team/web:latest as AWS")]
    );
    let mut requests = fixture.control.read(|state| state.registry_requests.clone());
    requests.sort();
    assert_eq!(requests, [format!("side/manifests/{digest}"), "team/web/manifests/latest".to_owned()]);
}

/// sagemaker-python-sdk 6133.
#[tokio::test]
async fn other_hosts_get_no_token() {
    let mut fixture = Fixture::new(1);
    let credentials = RegistryCredentials { user: "host".into(), password: "p".into() };
    fixture.config.registry_auth.insert(&format!("{AWS_HOST}/configured"), credentials);
    let _agent = fixture.start();
    let images = [
        format!("{AWS_HOST}.evil.test/x"),
        format!("{AWS_HOST}/configured"),
        format!("{AWS_HOST}:444/x"),
        "000000000000.dkr.ecr.us-west-2.amazonaws.com/x".to_owned(),
        "111111111111.dkr.ecr.us-east-1.amazonaws.com/x".to_owned(),
        format!("evil.test/{AWS_HOST}/x"),
        "registry.test/x".to_owned(),
    ];
    fixture.running(assign(&fixture, 1, &images.each_ref().map(String::as_str))).await;
    assert_eq!(fixture.pulls(), images.map(|image| image.replace("/configured", "/configured as host")));
    assert_eq!(fixture.control.read(|state| state.logins), 0);
}

#[tokio::test]
async fn cached_image_needs_permission_under_every_name() {
    let mut fixture = Fixture::new(1);
    fixture.config.pull_behavior = PullBehavior::PreferCached;
    let _agent = fixture.start();
    fixture.running(assign(&fixture, 1, &[&format!("{ADDRESS}/web:1")])).await;
    fixture.control.change(|state| state.denies_pulls = true);
    for (task, host) in [(2, ADDRESS), (3, &relay(&fixture))] {
        let task = assign(&fixture, task, &[&format!("{host}/web:1")]);
        fixture.stopped(task).await;
        let reason = fixture.control.read(|state| state.report(task).unwrap().containers[0].reason.clone());
        let cause = format!("failed to resolve ref {host}/web:1: 403 Forbidden: not allowed");
        assert_eq!(
            reason,
            format!("CannotPullContainerError: pull image manifest has been retried 1 time(s): {cause}")
        );
    }
    assert_eq!(fixture.created(), [TaskId(1)]);
}

#[tokio::test]
async fn garbage_collection_knows_images_by_their_public_names() {
    let mut fixture = Fixture::new(1);
    let cleanup = &mut fixture.config.cleanup;
    (cleanup.image_interval, cleanup.image_age_min) = (Duration::from_millis(20), Duration::ZERO);
    (cleanup.task_wait, cleanup.kept_images) = (Duration::from_millis(50), vec![format!("{AWS_HOST}/kept")]);
    let _agent = fixture.start();
    let containers = ["kept", "unused"].map(|name| ContainerDefinition {
        name: name.into(),
        image: format!("{ADDRESS}/{name}"),
        command: vec!["exit".into(), "0".into()],
        essential: true,
        ..ContainerDefinition::default()
    });
    fixture.control.assign(with_containers(TaskId(1), containers.into()));
    fixture.stopped(TaskId(1)).await;
    let kept = [format!("{}/kept:latest", relay(&fixture))];
    fixture.wait_for_host("only the excluded image remains", |world| world.images(MACHINE) == kept).await;
}

#[tokio::test]
async fn transfer_resumes_on_another_master() {
    let fixture = Fixture::new(2);
    let _agent = fixture.start();
    fixture.running(assign(&fixture, 1, &[&format!("{ADDRESS}/web")])).await;
    let get = async |headers: &str| {
        let mut stream = TcpStream::connect(relay(&fixture)).await.unwrap();
        let request = format!(
            "GET /v2/web/blobs/1 HTTP/1.1\r\nconnection: close\r\nauthorization: {AUTHORIZATION}\r\n{headers}\r\n"
        );
        stream.write_all(request.as_bytes()).await.unwrap();
        stream
    };
    let read = async |mut stream: TcpStream| {
        let mut text = String::new();
        let read = tokio::time::timeout(Duration::from_secs(30), stream.read_to_string(&mut text)).await;
        read.expect("the relay closes the connection").unwrap();
        text
    };
    let interrupted = get("").await;
    interrupted.peek(&mut [0]).await.unwrap();
    let current = fixture.control.read(|state| state.hellos.last().unwrap().0.clone());
    let _frozen = fixture.masters.iter().find(|master| master.address == current).unwrap().freeze();
    let resumed = get("range: bytes=5-\r\n").await;
    let interrupted = read(interrupted).await;
    let resumed = read(resumed).await;
    assert!(interrupted.contains("200 OK") && !interrupted.ends_with("0\r\n\r\n"), "{interrupted}");
    assert!(resumed.contains("200 OK") && resumed.contains("rest"), "{resumed}");
}
