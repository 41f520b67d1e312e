//! Health checks.

use crate::fixture::{Fixture, Plan, WEB, connect_and_ping, named_target, read_head, target};
use barque_proxy_api::{Forward, HealthCheck, Protocol, ProtocolVersion, WeightedGroup, rule::Action};
use barque_test_support::wait;
use bytes::Bytes;
use http_body_util::Empty;
use hyper::server::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpSocket;

fn checked(protocol: Protocol, check: Protocol, timeout_ms: u64) -> Plan {
    let mut plan = Plan::forwarding(protocol);
    plan.settings().health_check = Some(HealthCheck {
        protocol: check.into(),
        path: "/health".into(),
        interval_ms: 20,
        timeout_ms,
        healthy_threshold: 2,
        unhealthy_threshold: 2,
        ..HealthCheck::default()
    });
    plan
}

/// Waits until a target has this reason and description, which are empty if it is healthy.
async fn reaches(fixture: &Fixture, key: &str, expected: (&str, &str)) {
    wait::until_true(&format!("{key} is {expected:?}"), async || {
        let status = fixture.proxy.status();
        let health = status.nodes[WEB].target_groups.get(WEB).and_then(|group| group.health.get(key));
        health.is_some_and(|health| {
            (health.reason.as_str(), health.description.as_str()) == expected
                && health.is_healthy == expected.0.is_empty()
        })
    })
    .await;
}

#[tokio::test]
async fn an_http_check_follows_the_status_of_the_target() {
    let status = Arc::new(AtomicU16::new(200));
    let shared = Arc::clone(&status);
    let address = target(move |mut stream| {
        let status = shared.load(Ordering::Relaxed);
        async move {
            let head = read_head(&mut stream).await?;
            let own = stream.local_addr()?;
            let is_expected = ["GET /health ", "ELB-HealthChecker/2.0", &own.to_string()]
                .iter()
                .all(|part| head.contains(part));
            stream
                .write_all(
                    format!("HTTP/1.1 {} X\r\n\r\n", if is_expected { status } else { 400 }).as_bytes(),
                )
                .await
        }
    });
    let mut plan = checked(Protocol::Http, Protocol::Http, 30_000);
    plan.register("a", address.await);
    let fixture = Fixture::start(&mut plan);
    reaches(&fixture, "a", ("", "")).await;
    status.store(404, Ordering::Relaxed);
    reaches(&fixture, "a", ("Target.ResponseCodeMismatch", "Health checks failed with these codes: [404]"))
        .await;
    status.store(200, Ordering::Relaxed);
    reaches(&fixture, "a", ("", "")).await;
}

#[tokio::test]
async fn a_silent_target_times_out() {
    let mut plan = checked(Protocol::Http, Protocol::Http, 20);
    plan.register(
        "a",
        target(|mut stream| async move { stream.read_to_end(&mut Vec::new()).await.map(drop) }).await,
    );
    reaches(&Fixture::start(&mut plan), "a", ("Target.Timeout", "Request timed out")).await;
}

#[tokio::test]
async fn a_grpc_check_expects_code_12_by_default() {
    let mut plan = checked(Protocol::Http, Protocol::Http, 30_000);
    plan.settings().set_protocol_version(ProtocolVersion::Grpc);
    for code in ["12", "0"] {
        let respond = move |_| async move {
            http::Response::builder().header("grpc-status", code).body(Empty::<Bytes>::new())
        };
        let address = target(move |stream| async move {
            let server = http2::Builder::new(TokioExecutor::new());
            server
                .serve_connection(TokioIo::new(stream), hyper::service::service_fn(respond))
                .await
                .map_err(io::Error::other)
        });
        plan.register(code, address.await);
    }
    let fixture = Fixture::start(&mut plan);
    reaches(&fixture, "12", ("", "")).await;
    reaches(&fixture, "0", ("Target.ResponseCodeMismatch", "Health checks failed with these codes: [0]"))
        .await;
}

#[tokio::test]
async fn unhealthy_targets_get_traffic_only_if_all_are() {
    let closed = TcpSocket::new_v4().unwrap();
    closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let mut plan = checked(Protocol::Tcp, Protocol::Tcp, 30_000);
    plan.settings().health_check.as_mut().unwrap().port = closed.local_addr().unwrap().port().into();
    plan.register("a", named_target(b'a').await);
    let mut fixture = Fixture::start(&mut plan);
    reaches(&fixture, "a", ("Target.FailedHealthChecks", "Health checks failed")).await;
    assert_eq!(connect_and_ping(plan.address).await.unwrap(), b'a');
    plan.settings().health_check.as_mut().unwrap().port = 0;
    fixture.apply(&mut plan);
    reaches(&fixture, "a", ("", "")).await;
}

#[tokio::test]
async fn silent_targets_leave_health_checks_to_another_load_balancer() {
    let silent = target(|stream| async move {
        let _open = stream;
        std::future::pending().await
    });
    let silent = silent.await;
    let check = HealthCheck { interval_ms: 100, timeout_ms: 600_000, ..HealthCheck::default() };

    let mut plan = Plan::forwarding(Protocol::Tcp);
    plan.settings().health_check =
        Some(HealthCheck { protocol: Protocol::Http.into(), path: "/".into(), ..check.clone() });
    (0..300).for_each(|number| plan.register(&number.to_string(), silent));
    let mut fixture = Fixture::start(&mut plan);
    tokio::task::yield_now().await;

    let mut other = Plan::forwarding(Protocol::Tcp);
    other.settings().health_check = Some(HealthCheck { protocol: Protocol::Tcp.into(), ..check });
    other.register("a", named_target(b'a').await);
    plan.config.target_groups.insert("other".into(), other.group().clone());
    let groups = vec![WeightedGroup { target_group: "other".into(), weight: 1 }];
    plan.add_node("other", Protocol::Tcp, Action::Forward(Forward { groups, ..Forward::default() }));
    fixture.apply(&mut plan);

    let is_checked = async || fixture.proxy.status().nodes["other"].target_groups.contains_key("other");
    wait::until_true("the other load balancer's target has a result", is_checked).await;
}
