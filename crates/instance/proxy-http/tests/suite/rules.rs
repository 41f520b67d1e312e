//! Rules, actions, forwarded headers and access logs.

use crate::fixture::{Balancer, condition, fixed, forward, group, rule};
use crate::wire::named;
use barque_proxy_api::{self as api, Field};
use barque_proxy_http::{AccessLog, Listener};
use barque_test_support::wait;

#[tokio::test]
async fn first_matching_rule_by_priority_wins() {
    let balancer = Balancer::new(&group(&[])).await;
    let header = api::Condition { header_name: "X-Kind".into(), ..condition(Field::HttpHeader, &["*beta*"]) };
    let pair = api::QueryPair { key: "v".into(), value: "a b".into() };
    let query = api::Condition { query_pairs: vec![pair], ..condition(Field::QueryString, &[]) };
    let regex =
        api::Condition { regex_values: vec![r"^/id/\d+$".into()], ..condition(Field::PathPattern, &[]) };
    let delete = condition(Field::HttpRequestMethod, &["DELETE"]);
    balancer.set_rules(vec![
        rule(20, vec![condition(Field::PathPattern, &["/a/*", "/b"])], fixed(200, "path")),
        rule(10, vec![condition(Field::HostHeader, &["*.example.com"])], fixed(200, "host")),
        rule(30, vec![header], fixed(200, "header")),
        rule(40, vec![query], fixed(200, "query")),
        rule(50, vec![regex], fixed(200, "regex")),
        rule(60, vec![condition(Field::SourceIp, &["10.0.0.0/8"])], fixed(200, "private")),
        rule(70, vec![delete, condition(Field::SourceIp, &["127.0.0.0/8"])], fixed(200, "both")),
        rule(0, vec![], fixed(404, "default")),
    ]);
    let mut client = balancer.client().await;
    for (start, headers, expected) in [
        ("GET /a/x/y?q", "", "path"),
        ("GET /x/../%62", "", "path"),
        ("GET /a", "", "default"),
        ("GET /B", "", "default"),
        ("GET /b", "Host: WWW.Example.com.:8080\r\n", "host"),
        ("GET http://a.example.com/", "", "host"),
        ("GET /", "X-Kind: 1\r\nx-kind: a BETA\r\n", "header"),
        ("GET /?x&V=A%20b", "", "query"),
        ("GET /?w=a%20b", "", "default"),
        ("GET /id/12", "", "regex"),
        ("GET /", "X-Forwarded-For: 10.0.0.1\r\n", "default"),
        ("DELETE /", "", "both"),
    ] {
        assert_eq!(client.call(start, headers).await.body, expected, "{start} {headers}");
    }
}

#[tokio::test]
async fn invalid_rules_are_refused() {
    let balancer = Balancer::new(&group(&[])).await;
    let regex = api::Condition { regex_values: vec!["(".into()], ..condition(Field::PathPattern, &[]) };
    for (bad, expected) in [
        (rule(1, vec![regex], fixed(200, "")), "regular expression"),
        (rule(1, vec![condition(Field::SourceIp, &["x"])], fixed(200, "")), "source-ip"),
        (rule(1, vec![condition(Field::Unspecified, &[])], fixed(200, "")), "field"),
        (rule(1, vec![], fixed(101, "")), "status"),
        (rule(1, vec![], forward(&[("other", 1)], 0)), "target group other"),
    ] {
        let listener =
            api::Listener { rules: vec![bad, rule(0, vec![], fixed(200, ""))], ..Default::default() };
        let error = Listener::compile(&balancer.node, &listener, &balancer.resources).err().unwrap();
        assert!(error.to_string().contains(expected), "{error}");
    }
}

#[tokio::test]
async fn redirect_substitutes_placeholders() {
    let balancer = Balancer::new(&group(&[])).await;
    let [protocol, host, port, path, query] =
        ["HTTPS", "#{host}", "443", "/new/#{path}", "#{query}"].map(Into::into);
    let redirect = api::Redirect { protocol, host, port, path, query, status: 301 };
    balancer.set_rules(vec![rule(0, vec![], api::rule::Action::Redirect(redirect))]);
    let mut client = balancer.client().await;
    let response = client.call("GET /a/b?c=d", "Host: web:8080\r\n").await;
    assert_eq!((response.status(), response.headers("location")), (301, vec!["https://web:443/new/a/b?c=d"]));
    assert_eq!(client.call("GET /", "").await.headers("location"), ["https://web:443/new/"]);
}

#[tokio::test]
async fn weights_split_traffic_without_failover() {
    let mut balancer = Balancer::new(&group(&[named("web").await])).await;
    balancer.set_group("empty", &group(&[]));
    balancer.set_group("idle", &group(&[named("idle").await]));
    balancer.set_rules(vec![rule(0, vec![], forward(&[("idle", 0), ("web", 90), ("empty", 10)], 0))]);
    let mut client = balancer.client().await;
    let mut unavailable = 0;
    for _ in 0..100 {
        match client.call("GET /", "").await {
            response if response.status() == 503 => unavailable += 1,
            response => assert_eq!(response.body, "web"),
        }
    }
    assert!((7..=13).contains(&unavailable), "{unavailable}");
}

#[tokio::test]
async fn round_robin_stays_even_and_an_open_connection_follows_new_rules() {
    let config = group(&[named("a").await, named("b").await, named("c").await]);
    let mut balancer = Balancer::new(&config).await;
    let mut client = balancer.client().await;
    let mut names = Vec::new();
    for round in 0..9 {
        balancer.set_group("web", &config);
        balancer.set_rules(vec![
            rule(1, vec![condition(Field::PathPattern, &["/round"])], fixed(200, &round.to_string())),
            rule(0, vec![], forward(&[("web", 1)], 0)),
        ]);
        assert_eq!(client.call("GET /round", "").await.body, round.to_string());
        names.push(client.call("GET /", "").await.body);
    }
    assert!("abcabcabcabc".contains(&names.concat()), "{names:?}");
}

#[tokio::test]
async fn headers_are_rewritten() {
    let (mut balancer, target) = Balancer::manual().await;
    let mut client = balancer.client().await;
    let port = balancer.http.port().to_string();
    let headers = "X-Forwarded-For: 1.1.1.1\r\nX-Forwarded-Proto: https\r\nA_b: 1\r\nX-Hop: 1\r\n\
                   Connection: x-hop, x-forwarded-proto, host\r\nX-Amzn-Trace-Id: Self=old;Root=r\r\n";
    client.start("GET /a/../%62?c", headers).await;
    let mut upstream = target.accept().await;
    let seen = upstream.receive().await;
    assert!(
        seen.head.starts_with(&format!("GET /a/../%62?c HTTP/1.1\r\nHost: web:{port}\r\n")),
        "{}",
        seen.head
    );
    assert_eq!(seen.headers("x-forwarded-for"), ["1.1.1.1, 127.0.0.1"]);
    let values = ["x-forwarded-proto", "x-forwarded-port", "a_b", "x-hop", "connection"]
        .map(|name| seen.headers(name).concat());
    assert_eq!(values, ["http", &port, "1", "", ""]);
    let trace = seen.headers("x-amzn-trace-id").concat();
    assert_eq!((&trace[..7], &trace[40..]), ("Self=1-", ";Root=r"));
    upstream.reply("Connection: x-hop\r\nX-Hop: 1\r\nX-Kept: 1\r\n", "").await;
    let response = client.receive().await;
    assert_eq!(["x-hop", "x-kept"].map(|name| response.headers(name).len()), [0, 1]);

    balancer.configure(|settings| {
        (settings.drops_invalid_headers, settings.preserves_host_header) = (true, true);
        settings.set_forwarded_for_mode(api::ForwardedForMode::Remove);
    });
    client.start("GET http://other?q", headers).await;
    let seen = upstream.receive().await;
    assert!(seen.head.starts_with("GET /?q HTTP/1.1\r\n"), "{}", seen.head);
    assert_eq!(["host", "a_b", "x-forwarded-for"].map(|name| seen.headers(name).concat()), ["other", "", ""]);
}

#[tokio::test]
async fn requests_are_logged_and_counted() {
    let (mut balancer, target) = Balancer::manual().await;
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("logs/web.log");
    balancer.resources.access_log = Some(AccessLog::open(&path).unwrap());
    balancer.configure(|settings| settings.access_log_name = "app/web/1".into());
    let mut client = balancer.client().await;
    client.start("GET /a?b", "User-Agent: x\"y\r\n").await;
    let mut upstream = target.accept().await;
    upstream.receive().await;
    upstream.reply("", "ok").await;
    client.receive().await;
    client.start("GET /abandoned", "").await;
    upstream.receive().await;
    // So soon after the request, only a reset distinguishes a departure from a half-close.
    client.0.get_ref().set_zero_linger().unwrap();
    drop(client);
    assert_eq!(upstream.rest().await, "", "the request to the target is canceled");

    wait::until_true("both requests are logged", async || {
        std::fs::read_to_string(&path).unwrap().matches('\n').count() == 2
    })
    .await;
    let log = std::fs::read_to_string(&path).unwrap();
    let lines: Vec<Vec<&str>> = log.lines().map(|line| line.split(' ').collect()).collect();
    let address = target.address().to_string();
    let url = format!("http://web:{}/a?b", balancer.http.port());
    assert_eq!(
        [0, 2, 4, 8, 9, 10, 13, 15, 22, 24].map(|field| lines[0][field]),
        ["http", "app/web/1", &address, "200", "200", "49", &url, r#""x\x22y""#, "0", "\"forward\""],
    );
    assert_eq!((lines[0].len(), lines[0][1].len(), lines[1][8], lines[1][9]), (32, 27, "460", "-"));
    let names = ["RequestCount", "HTTPCode_Target_2XX_Count", "HTTPCode_ELB_4XX_Count", "NewConnectionCount"];
    assert_eq!(names.map(|name| balancer.counter(name)), [2, 1, 1, 1]);
    assert_eq!(balancer.web().counters().snapshot()["RequestCount"], 2);
    let times =
        balancer.web().counters().snapshot().into_iter().filter(|(name, _)| name.starts_with("Time/"));
    assert_eq!(times.map(|(_, count)| count).sum::<u64>(), 1);
}
