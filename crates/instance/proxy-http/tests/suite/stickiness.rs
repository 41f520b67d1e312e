//! Cookies that bind clients to targets and groups.

use crate::fixture::{Balancer, forward, group, group_with, rule};
use crate::wire::{Message, Wire, named};
use barque_proxy_api::{self as api, NodeKind, StickinessKind};
use std::collections::BTreeSet;

async fn sticky_group(kind: StickinessKind) -> api::TargetGroup {
    let stickiness = api::Stickiness { kind: kind.into(), duration_s: 600, cookie_name: "session".into() };
    group_with(&[named("0").await, named("1").await], |settings| settings.stickiness = Some(stickiness))
}

/// Returns the `Cookie` header with the cookies of a response whose names start with `prefix`.
fn cookies(response: &Message, prefix: &str) -> String {
    let lines = response.headers("set-cookie").into_iter().filter(|line| line.starts_with(prefix));
    let pairs: Vec<_> = lines.map(|line| line.split(';').next().unwrap()).collect();
    assert!(!pairs.is_empty(), "{}", response.head);
    format!("Cookie: {}\r\n", pairs.join("; "))
}

async fn reached(client: &mut Wire, headers: &str) -> String {
    let mut names = BTreeSet::new();
    for _ in 0..6 {
        names.insert(client.call("GET /", headers).await.body);
    }
    names.into_iter().collect()
}

#[tokio::test]
async fn cookie_works_on_every_node_until_the_target_drains() {
    let mut config = sticky_group(StickinessKind::LbCookie).await;
    let mut first = Balancer::new(&config).await;
    let mut second = Balancer::new(&config).await;
    first.configure(|settings| settings.cookie_key = vec![1; 32]);
    second.configure(|settings| settings.cookie_key = vec![2; 32]);
    let response = first.client().await.call("GET /", "").await;
    assert!(response.headers("set-cookie")[1].ends_with("; Max-Age=600; Path=/; SameSite=None; Secure"));
    let mut client = second.client().await;
    let cookie = cookies(&response, "AWSALB=");
    assert_eq!(reached(&mut client, &cookie).await, "01", "another key cannot read the cookie");
    second.configure(|settings| settings.cookie_key = vec![1; 32]);
    assert_eq!(reached(&mut client, &cookie).await, response.body);
    assert_eq!(reached(&mut client, &cookies(&response, "AWSALBCORS=")).await, response.body);

    config.targets.get_mut(&response.body).unwrap().is_draining = true;
    second.set_group("web", &config);
    let moved = client.call("GET /", &cookie).await;
    assert_ne!(moved.body, response.body);
    config.targets.get_mut(&response.body).unwrap().is_draining = false;
    second.set_group("web", &config);
    assert_eq!(reached(&mut client, &cookies(&moved, "AWSALB")).await, moved.body);
}

#[tokio::test]
async fn application_cookie_starts_and_ends_the_binding() {
    let config = sticky_group(StickinessKind::AppCookie).await;
    for (kind, name) in [(NodeKind::Application, "AWSALBAPP-0="), (NodeKind::Classic, "AWSELB=")] {
        let mut client = Balancer::start(kind, &config).await.client().await;
        assert!(client.call("GET /", "").await.headers("set-cookie").is_empty());
        let login = client.call("GET /login", "").await;
        assert_eq!(reached(&mut client, &cookies(&login, "")).await, login.body);
        assert_eq!(reached(&mut client, &cookies(&login, name)).await, "01");
    }
}

#[tokio::test]
async fn group_cookie_outlasts_a_change_of_weights() {
    let mut balancer = Balancer::new(&group(&[named("blue").await])).await;
    balancer.set_group("green", &group(&[named("green").await]));
    balancer.set_rules(vec![rule(0, vec![], forward(&[("web", 1), ("green", 0)], 60))]);
    let mut client = balancer.client().await;
    let cookie = cookies(&client.call("GET /", "").await, "AWSALBTG=");
    balancer.set_rules(vec![rule(0, vec![], forward(&[("web", 0), ("green", 1)], 60))]);
    assert_eq!([reached(&mut client, &cookie).await, reached(&mut client, "").await], ["blue", "green"]);
    balancer.set_group("web", &group(&[]));
    assert_eq!(reached(&mut client, &cookie).await, "green");
}
