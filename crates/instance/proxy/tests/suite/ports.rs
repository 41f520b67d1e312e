//! Shared ports, conflicts, allowed sources and invalid configurations.

use crate::fixture::{Fixture, PORT, Plan, WEB, connect_and_ping, get, named_target};
use barque_proxy_api::{Condition, Field, PORT_CLAIM, Protocol, Rule};
use barque_test_support::wait;
use std::io;
use tokio::net::{TcpListener, TcpSocket, TcpStream};

async fn body_from(source: &str, plan: &Plan, host: &str) -> io::Result<String> {
    let socket = TcpSocket::new_v4()?;
    socket.bind(format!("{source}:0").parse().unwrap())?;
    Ok(get(&mut socket.connect(plan.address).await?, host).await?.1)
}

#[tokio::test]
async fn load_balancers_share_a_port_by_host_and_the_oldest_gets_the_rest() {
    let mut plan = Plan::new();
    plan.add_site("old", Protocol::Http);
    plan.add_site("new", Protocol::Http);
    let rules = &mut plan.listener("new").rules;
    let values = vec!["*.Shop.example".into(), "old.test".into()];
    let conditions = vec![Condition { field: Field::HostHeader.into(), values, ..Condition::default() }];
    rules.insert(0, Rule { priority: 1, conditions, ..rules[0].clone() });
    let _fixture = Fixture::start(&mut plan);
    let mut client = TcpStream::connect(plan.address).await.unwrap();
    for (host, expected) in
        [("NEW.test:80", "new"), ("old.test", "old"), ("a.shop.example", "new"), ("other", "old")]
    {
        assert_eq!(get(&mut client, host).await.unwrap().1, expected, "{host}");
    }
}

#[tokio::test]
async fn each_load_balancer_on_a_shared_port_admits_only_its_own_sources() {
    let mut plan = Plan::new();
    for (id, source) in [("old", "127.0.0.8/32"), ("new", "127.0.0.9/32")] {
        plan.add_site(id, Protocol::Http);
        plan.listener(id).allowed_sources = vec![source.into()];
    }
    let _fixture = Fixture::start(&mut plan);
    assert_eq!(body_from("127.0.0.8", &plan, "old.test").await.unwrap(), "old");
    assert_eq!(body_from("127.0.0.9", &plan, "new.test").await.unwrap(), "new");
    for (source, host) in [("127.0.0.8", "new.test"), ("127.0.0.9", "old.test"), ("127.0.0.9", "other")] {
        let body = body_from(source, &plan, host).await.unwrap_or_default();
        assert!(body != "old" && body != "new", "{source} reached {host}");
    }
    assert!(body_from("127.0.0.10", &plan, "old.test").await.is_err());
}

#[tokio::test]
async fn the_newer_of_two_conflicting_listeners_reports_it_and_later_takes_the_port() {
    let mut plan = Plan::forwarding(Protocol::Tcp);
    plan.register("a", named_target(b'a').await);
    plan.add_site("site", Protocol::Http);
    let mut fixture = Fixture::start(&mut plan);
    assert!(fixture.errors("site").contains("is used by load balancer web"), "{}", fixture.errors("site"));
    assert_eq!((fixture.errors(WEB).as_str(), connect_and_ping(plan.address).await.unwrap()), ("", b'a'));
    plan.config.nodes.remove(WEB);
    fixture.apply(&mut plan);
    assert_eq!(fixture.errors("site"), "");
    assert_eq!(body_from("127.0.0.1", &plan, "any").await.unwrap(), "site");
}

#[tokio::test]
async fn a_port_of_another_program_is_reported_and_bound_once_it_is_free() {
    let mut plan = Plan::new();
    plan.add_site("site", Protocol::Http);
    let other = TcpListener::bind(plan.address).await.unwrap();
    let mut fixture = Fixture::start(&mut plan);
    assert!(fixture.errors("site").contains(&format!("failed to listen on {}", plan.address)));
    drop(other);
    wait::until_true("the port is bound", async || {
        fixture.proxy.maintain();
        fixture.errors("site").is_empty()
    })
    .await;
    assert_eq!(body_from("127.0.0.1", &plan, "any").await.unwrap(), "site");
}

#[tokio::test]
async fn an_invalid_node_keeps_its_previous_version_and_does_not_block_others() {
    let mut plan = Plan::new();
    plan.add_site("site", Protocol::Http);
    let mut fixture = Fixture::start(&mut plan);
    let condition = Condition {
        field: Field::PathPattern.into(),
        regex_values: vec!["(".into()],
        ..Condition::default()
    };
    let listener = plan.listener("site");
    listener.allowed_sources.clear();
    listener.rules.insert(0, Rule { priority: 1, conditions: vec![condition], ..listener.rules[0].clone() });
    plan.add_site("other", Protocol::Http);
    fixture.apply(&mut plan);
    assert!(fixture.proxy.status().config_error.starts_with("site: "));
    assert!(fixture.errors("site").starts_with("the proxy refused a change"));
    assert_eq!(body_from("127.0.0.1", &plan, "site.test").await.unwrap(), "site");
    assert_eq!(body_from("127.0.0.1", &plan, "other.test").await.unwrap(), "other");
    plan.listener("site").rules.remove(0);
    fixture.apply(&mut plan);
    assert_eq!(fixture.proxy.status().config_error, "");
    assert_ne!(body_from("127.0.0.1", &plan, "site.test").await.unwrap_or_default(), "site");
}

#[tokio::test]
async fn the_earliest_claim_keeps_a_host_name_and_the_port() {
    let mut plan = Plan::new();
    for (id, since_ms, names) in
        [("old", 20, ["www.shop.example", "own.example"]), ("new", 10, ["*.shop.example", "new.example"])]
    {
        plan.add_site(id, Protocol::Http);
        let listener = plan.listener(id);
        let values = names.map(String::from).to_vec();
        listener.claimed_at_ms =
            names.into_iter().chain([PORT_CLAIM]).map(|it| (it.into(), since_ms)).collect();
        let conditions = vec![Condition { field: Field::HostHeader.into(), values, ..Condition::default() }];
        listener.rules.insert(0, Rule { priority: 1, conditions, ..listener.rules[0].clone() });
    }
    let fixture = Fixture::start(&mut plan);
    for (host, expected) in [("www.shop.example", "new"), ("own.example", "old"), ("other", "new")] {
        assert_eq!(body_from("127.0.0.1", &plan, host).await.unwrap(), expected, "{host}");
    }
    assert!(fixture.errors("old").starts_with("requests for www.shop.example"), "{}", fixture.errors("old"));
    assert_eq!(fixture.errors("new"), "");
}

#[tokio::test]
async fn reserved_ports_are_neither_bound_nor_reached_on_loopback() {
    let mut plan = Plan::forwarding(Protocol::Tcp);
    let target = named_target(b'a').await;
    plan.register("a", target);
    let mut fixture = Fixture::start(&mut plan);
    assert_eq!(connect_and_ping(plan.address).await.unwrap(), b'a');
    plan.reserved_ports = vec![target.port().into()];
    fixture.apply(&mut plan);
    assert!(connect_and_ping(plan.address).await.is_err());
    plan.reserved_ports = vec![PORT.into()];
    fixture.apply(&mut plan);
    assert!(fixture.errors(WEB).contains("port 18080 is reserved"), "{}", fixture.errors(WEB));
    wait::until_true("the port is free", async || TcpListener::bind(plan.address).await.is_ok()).await;
}
