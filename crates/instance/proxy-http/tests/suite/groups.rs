//! The selection of targets.

use crate::fixture::{Loopback, group, group_with};
use crate::wire::within;
use barque_proxy_api::{self as api, Algorithm, NodeKind};
use barque_proxy_http::{Lease, TargetGroup};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::advance;

fn addresses() -> [SocketAddr; 3] {
    [1, 2, 3].map(|port| ([127, 0, 0, 1], port).into())
}

fn create(kind: NodeKind, config: &api::TargetGroup) -> Arc<TargetGroup> {
    let group = TargetGroup::new(kind, Arc::new(Loopback));
    group.update(config);
    group
}

fn shares(group: &TargetGroup, requests: usize) -> [usize; 3] {
    let mut counts = [0; 3];
    for _ in 0..requests {
        counts[usize::from(group.select(None, &[]).unwrap().address().port()) - 1] += 1;
    }
    counts
}

fn lease(group: &TargetGroup, key: &str) -> Lease {
    (0..100).filter_map(|_| group.select(None, &[])).find(|lease| lease.key() == key).unwrap()
}

#[tokio::test]
async fn probes_override_the_configuration_and_the_group_fails_open() {
    let config = group_with(&addresses(), |settings| settings.health_check = Some(Default::default()));
    let group = create(NodeKind::Application, &config);
    group.set_health("0", false);
    group.update(&config);
    assert_eq!(shares(&group, 6), [0, 3, 3]);
    group.set_health("1", false);
    group.set_health("2", false);
    assert_eq!(shares(&group, 6), [2, 2, 2]);
}

#[tokio::test]
async fn draining_target_is_busy_until_its_last_lease_ends() {
    let mut config = group(&addresses());
    let group = create(NodeKind::Network, &config);
    let held = lease(&group, "1");
    assert!(group.busy_targets().is_empty() && held.is_usable());
    config.targets.get_mut("1").unwrap().is_draining = true;
    group.update(&config);
    assert_eq!(shares(&group, 4), [2, 0, 2]);
    assert_eq!((group.busy_targets(), held.is_usable()), (vec!["1".to_owned()], false));
    drop(held);
    assert!(group.busy_targets().is_empty());
    config.targets.values_mut().for_each(|target| target.is_draining = true);
    group.update(&config);
    assert!(group.select(None, &[]).is_none());
}

#[tokio::test(start_paused = true)]
async fn connections_are_reset_only_if_the_settings_say_so() {
    let mut config = group_with(&addresses(), |settings| settings.resets_unhealthy_targets = true);
    let group = create(NodeKind::Network, &config);
    let unhealthy = lease(&group, "0");
    let removed = lease(&group, "1");
    group.set_health("0", false);
    config.targets.remove("1");
    group.update(&config);
    within(unhealthy.reset()).await;
    assert!(tokio::time::timeout(Duration::from_secs(3600), removed.reset()).await.is_err());
}

#[tokio::test]
async fn least_outstanding_requests_avoids_busy_targets() {
    let config =
        group_with(&addresses(), |settings| settings.set_algorithm(Algorithm::LeastOutstandingRequests));
    let group = create(NodeKind::Application, &config);
    let _held = [lease(&group, "0"), lease(&group, "2")];
    assert_eq!(shares(&group, 9), [0, 9, 0]);
}

#[tokio::test]
async fn weighted_random_reaches_every_target() {
    let config = group_with(&addresses(), |settings| settings.set_algorithm(Algorithm::WeightedRandom));
    let counts = shares(&create(NodeKind::Application, &config), 3000);
    assert!(counts.iter().all(|count| (800..1200).contains(count)), "{counts:?}");
}

#[tokio::test]
async fn flows_keep_their_target_when_another_leaves() {
    let three = create(NodeKind::Network, &group(&addresses()));
    let two = create(NodeKind::Network, &group(&addresses()[..2]));
    let keys = |group: &TargetGroup| {
        (0..300).map(|hash| group.select(Some(hash), &[]).unwrap().key().to_owned()).collect::<Vec<_>>()
    };
    assert!((70..130).contains(&keys(&three).iter().filter(|key| *key == "2").count()));
    assert!(keys(&three).iter().zip(keys(&two)).all(|(before, after)| before == "2" || *before == after));
}

#[tokio::test(start_paused = true)]
async fn slow_start_ramps_up_linearly() {
    let config = |count| group_with(&addresses()[..count], |settings| settings.slow_start_s = 100);
    let group = create(NodeKind::Application, &config(2));
    group.update(&config(3));
    assert_eq!(shares(&group, 100), [50, 50, 0]);
    advance(Duration::from_secs(50)).await;
    let counts = shares(&group, 5000);
    assert!((850..1150).contains(&counts[2]) && counts[0].abs_diff(counts[1]) <= 1, "{counts:?}");
    advance(Duration::from_secs(50)).await;
    assert_eq!(shares(&group, 30), [10, 10, 10]);
}

#[tokio::test(start_paused = true)]
async fn only_service_connect_ejects_a_failing_target() {
    for (kind, expected) in [(NodeKind::ServiceConnect, [0, 3, 3]), (NodeKind::Application, [2, 2, 2])] {
        let group = create(kind, &group(&addresses()));
        (0..4).for_each(|_| lease(&group, "0").report_failure());
        assert_eq!(shares(&group, 6), [2, 2, 2]);
        lease(&group, "0").report_failure();
        assert_eq!(shares(&group, 6), expected);
        advance(Duration::from_secs(30)).await;
        assert_eq!(shares(&group, 6), [2, 2, 2]);
    }
}
