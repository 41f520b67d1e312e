//! Failing targets, retries, timeouts, draining and shutdown.

use crate::fixture::{Balancer, REFUSING, SILENT, group, group_with};
use crate::wire::{Manual, Wire, named, within};
use barque_proxy_api::NodeKind;
use barque_test_support::wait;
use tokio::io::AsyncWriteExt;

/// Completes one request, and returns both connections, which are then idle.
async fn warm_up(balancer: &Balancer, target: &Manual) -> (Wire, Wire) {
    let mut client = balancer.client().await;
    client.start("GET /", "").await;
    let mut upstream = target.accept().await;
    upstream.receive().await;
    upstream.reply("", "").await;
    assert_eq!(client.receive().await.status(), 200);
    (client, upstream)
}

#[tokio::test]
async fn idle_connection_that_the_target_closes_causes_no_error() {
    let (balancer, target) = Balancer::manual().await;
    let (mut client, mut upstream) = warm_up(&balancer, &target).await;
    // The close crosses the request.
    client.start("GET /again", "").await;
    upstream.receive().await;
    drop(upstream);
    let mut upstream = target.accept().await;
    assert!(upstream.receive().await.head.starts_with("GET /again"));
    upstream.reply("Keep-Alive: timeout=1\r\n", "").await;
    assert_eq!(client.receive().await.status(), 200);
    // The target announced its timeout, so a request that cannot be repeated gets a new connection.
    client.send("POST / HTTP/1.1\r\nHost: web\r\nContent-Length: 2\r\n\r\nhi").await;
    assert_eq!(target.accept().await.receive().await.body, "hi");
}

#[tokio::test]
async fn request_that_may_have_had_an_effect_is_not_repeated() {
    for (start, headers) in [("POST /", ""), ("PUT /", "Content-Length: 2\r\n")] {
        let (balancer, target) = Balancer::manual().await;
        let (mut client, mut upstream) = warm_up(&balancer, &target).await;
        client.start(start, headers).await;
        upstream.read_until("\r\n\r\n").await;
        drop(upstream);
        assert_eq!(client.receive().await.status(), 502);
    }
}

#[tokio::test]
async fn unsent_request_goes_to_another_target() {
    let mut balancer = Balancer::new(&group(&[REFUSING, named("up").await])).await;
    let mut client = balancer.client().await;
    for _ in 0..4 {
        client.send("POST / HTTP/1.1\r\nHost: web\r\nContent-Length: 2\r\n\r\nhi").await;
        assert_eq!(client.receive().await.body, "up");
    }
    assert_eq!(balancer.counter("TargetConnectionErrorCount"), 2);
    balancer.set_group("web", &group(&[REFUSING]));
    assert_eq!(client.call("GET /", "").await.status(), 502);
    balancer.set_group("web", &group(&[]));
    assert_eq!(client.call("GET /", "").await.status(), 503);
}

#[tokio::test]
async fn target_that_accepts_no_connection_is_avoided() {
    let balancer = Balancer::new(&group(&[SILENT, named("up").await])).await;
    let mut client = balancer.client().await;

    for _ in 0..6 {
        client.send("POST / HTTP/1.1\r\nHost: web\r\nContent-Length: 2\r\n\r\nhi").await;
        assert_eq!(client.receive().await.body, "up");
    }
    assert_eq!(balancer.counter("TargetConnectionErrorCount"), 1);
}

#[tokio::test]
async fn early_response_reaches_a_client_that_first_sends_its_whole_body() {
    const BODY_BYTES: usize = 30 << 20;
    let (balancer, target) = Balancer::manual().await;
    let mut client = balancer.client().await;

    client.start("POST /", &format!("Content-Length: {BODY_BYTES}\r\n")).await;
    let mut upstream = target.accept().await;
    upstream.read_until("\r\n\r\n").await;
    upstream.send("HTTP/1.1 413 Too Large\r\nContent-Length: 0\r\nConnection: close\r\n\r\n").await;

    within(client.0.write_all(&vec![b'a'; BODY_BYTES])).await.unwrap();
    assert_eq!(client.receive().await.status(), 413);
}

#[tokio::test]
async fn malformed_responses_become_502() {
    let (balancer, target) = Balancer::manual().await;
    let mut client = balancer.client().await;
    for response in [
        "nonsense\r\n\r\n",
        "HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nab",
        "HTTP/1.1 200 OK\r\nContent-Length: +1\r\n\r\na",
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip\r\n\r\n",
        "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\n\r\n",
        &format!("HTTP/1.1 200 OK\r\nA: {}\r\n\r\n", "a".repeat(32 << 10)),
    ] {
        client.start("GET /", "").await;
        let mut upstream = target.accept().await;
        upstream.receive().await;
        upstream.send(response).await;
        assert_eq!(client.receive().await.status(), 502, "{response:.60}");
    }
}

#[tokio::test]
async fn surplus_and_truncated_responses_do_not_pass_as_complete_ones() {
    let (balancer, target) = Balancer::manual().await;
    let (mut client, mut upstream) = warm_up(&balancer, &target).await;
    client.start("GET /", "").await;
    upstream.receive().await;
    upstream.send(&"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n".repeat(2)).await;
    client.receive().await;
    assert_eq!(upstream.rest().await, "");

    client.start("GET /", "").await;
    let mut upstream = target.accept().await;
    upstream.receive().await;
    upstream.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n").await;
    client.read_until("ab\r\n").await;
    drop(upstream);
    assert_eq!(client.rest().await, "");
}

#[tokio::test]
async fn timeouts_blame_the_silent_side() {
    let (mut balancer, _target) = Balancer::manual().await;
    balancer.configure(|settings| settings.idle_timeout_ms = 300);
    for (request, expected) in [
        ("GET / HTTP/1.1\r\nHost: web\r\n\r\n", "HTTP/1.1 504"),
        ("POST / HTTP/1.1\r\nHost: web\r\nContent-Length: 2\r\n\r\na", "HTTP/1.1 408"),
        ("GET / HTTP/1.1\r\nHo", "HTTP/1.1 408"),
        ("", ""),
    ] {
        let mut client = balancer.client().await;
        client.send(request).await;
        assert_eq!(format!("{:.12}", client.rest().await), expected);
    }
    assert_eq!(balancer.web().in_flight(), 0);
}

#[tokio::test]
async fn draining_finishes_requests_and_removal_ends_them() {
    let (mut balancer, target) = Balancer::manual().await;
    let mut first = balancer.client().await;
    let mut second = balancer.client().await;
    first.start("GET /", "").await;
    let mut finishing = target.accept().await;
    second.start("GET /", "").await;
    let _hanging = target.accept().await;
    let (_, mut idle) = warm_up(&balancer, &target).await;
    let mut config = group(&[target.address()]);
    config.targets.get_mut("0").unwrap().is_draining = true;
    balancer.set_group("web", &config);
    assert_eq!(idle.rest().await, "");
    finishing.receive().await;
    finishing.reply("", "done").await;
    assert_eq!((first.receive().await.body, finishing.rest().await), ("done".to_owned(), String::new()));
    assert_eq!(balancer.web().busy_targets(), ["0"]);
    balancer.set_group("web", &group(&[]));
    assert_eq!(second.receive().await.status(), 502);
}

#[tokio::test]
async fn shutdown_and_age_close_a_connection_after_a_response() {
    for is_shutdown in [true, false] {
        let mut balancer = Balancer::new(&group(&[named("a").await])).await;
        balancer.configure(|settings| settings.client_keep_alive_ms = if is_shutdown { 0 } else { 1 });
        let mut client = balancer.client().await;
        if is_shutdown {
            balancer.shutdown.cancel();
        }
        within(async { while client.call("GET /", "").await.headers("connection") != ["close"] {} }).await;
        assert_eq!(client.rest().await, "");
    }
}

#[tokio::test]
async fn service_connect_retries_and_limits_requests() {
    let target = Manual::new().await;
    let config = group(&[target.address(), named("up").await]);
    let mut balancer = Balancer::start(NodeKind::ServiceConnect, &config).await;
    let mut client = balancer.client().await;
    let failing = async {
        let mut upstream = target.accept().await;
        assert_eq!(upstream.receive().await.head, "GET / HTTP/1.1\r\nHost: web\r\n\r\n");
        upstream.send("HTTP/1.1 503 Busy\r\nContent-Length: 0\r\n\r\n").await;
    };
    let calls = async { [client.call("GET /", "").await.body, client.call("GET /", "").await.body] };
    assert_eq!(tokio::join!(calls, failing).0, ["up", "up"]);
    balancer.set_group("web", &group_with(&[target.address()], |settings| settings.request_timeout_ms = 100));
    assert_eq!(client.call("GET /", "").await.status(), 504);
    wait::until_true("no request is in flight", async || balancer.web().in_flight() == 0).await;
}

#[tokio::test]
async fn only_a_replayable_request_leaves_a_machine_that_has_gone_silent() {
    for (start, expected) in [("GET /", "other"), ("POST /", "late")] {
        let (mut balancer, target) = Balancer::manual().await;
        balancer.set_group("web", &group(&[target.address(), named("other").await]));

        let mut client = balancer.client().await;
        client.start(start, "").await;
        let mut upstream = tokio::select! {
            upstream = target.accept() => upstream,
            _ = client.receive() => {
                client.start(start, "").await;
                target.accept().await
            }
        };
        upstream.receive().await;
        crate::fixture::DEAD.lock().push(target.address());

        let is_avoided = async || (0..4).all(|_| balancer.web().select(None, &[]).unwrap().key() == "1");
        wait::until_true("the group avoids the target", is_avoided).await;
        crate::fixture::DEAD.lock().clear();

        if expected == "late" {
            upstream.reply("", "late").await;
        }
        assert_eq!(client.receive().await.body, expected);
    }
}
