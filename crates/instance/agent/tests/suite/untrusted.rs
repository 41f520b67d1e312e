//! Tests of what the agent refuses to do for a task, with and without `tasks.untrusted`.

use crate::fixture::{Fixture, with_containers};
use barque_agent::RoleCredentials;
use barque_model::container_definition::{
    LinuxParameters, LogConfiguration, LogDriver, SystemControl, Tmpfs, Ulimit, UlimitName,
};
use barque_model::{ContainerDefinition, TaskId};

fn container() -> ContainerDefinition {
    ContainerDefinition {
        name: "app".into(),
        image: "registry.example/app:1".into(),
        command: vec!["serve".into()],
        essential: true,
        ..ContainerDefinition::default()
    }
}

fn logging(driver: LogDriver, options: &[(&str, &str)]) -> ContainerDefinition {
    let options = options.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    let log = LogConfiguration { driver, options, secret_options: Vec::new() };
    ContainerDefinition { log_configuration: Some(log), ..container() }
}

fn syslog(address: &str) -> ContainerDefinition {
    logging(LogDriver::Syslog, &[("syslog-address", address)])
}

fn awslogs(option: (&str, &str)) -> ContainerDefinition {
    logging(LogDriver::Awslogs, &[("awslogs-group", "web"), ("awslogs-region", "us-east-1"), option])
}

fn fixture(is_untrusted: bool) -> Fixture {
    let mut fixture = Fixture::new(1);
    fixture.config.tasks.untrusted = is_untrusted;
    fixture.config.aws_logs.credentials = Some(RoleCredentials {
        access_key_id: "id".into(),
        secret_access_key: "secret".into(),
        session_token: "token".into(),
    });
    fixture
}

/// Runs a task for each container. `Some` is a part of the reason for which the agent must refuse it.
async fn check(fixture: &Fixture, cases: Vec<(ContainerDefinition, Option<&str>)>) {
    let _agent = fixture.start();
    let mut mismatches = Vec::new();

    for (number, (container, refusal)) in (1..).zip(cases) {
        let task = TaskId(number);
        fixture.control.assign(with_containers(task, vec![container]));
        let has_settled = |status: &str| matches!(status, "RUNNING" | "STOPPED");
        fixture.control.until("the task runs or stops", |state| has_settled(state.status(task))).await;

        let report = format!("{:?}", fixture.control.read(|state| state.report(task).cloned()));
        let is_created = fixture.created().contains(&task);
        if !refusal.map_or(is_created, |reason| !is_created && report.contains(reason)) {
            mismatches.push(format!("case {number}: expected {refusal:?}: {report}"));
        }
    }

    assert!(mismatches.is_empty(), "{mismatches:#?}");
}

#[tokio::test]
async fn untrusted_task_cannot_log_to_the_host() {
    let networks = Some("outbound_networks");
    let sockets = Some("outbound_sockets");
    let cases = vec![
        (syslog("unix:///nonexistent/marker.sock"), sockets),
        (syslog("unixgram:///nonexistent/marker.sock"), sockets),
        (logging(LogDriver::Syslog, &[]), sockets),
        (logging(LogDriver::Fluentd, &[("fluentd-address", "unix:///nonexistent/marker.sock")]), sockets),
        (logging(LogDriver::Fluentd, &[]), networks),
        (syslog("tcp://localhost:9"), networks),
        (syslog("tcp://2130706433:9"), networks),
        (syslog("udp://[::ffff:127.0.0.1]:9"), networks),
        (logging(LogDriver::Gelf, &[("gelf-address", "udp://0.0.0.0:9")]), networks),
        (awslogs(("awslogs-endpoint", "http://127.0.0.1:9")), networks),
        (awslogs(("awslogs-region", "x@127.0.0.1:9/")), Some("awslogs-region")),
    ];
    check(&fixture(true), cases).await;
}

#[tokio::test]
async fn default_policy_allows_local_log_servers_but_no_other_sockets() {
    let cases = vec![
        (syslog("tcp://127.0.0.1:9"), None),
        (logging(LogDriver::Fluentd, &[]), None),
        (syslog("unix:///nonexistent/docker.sock"), Some("outbound_sockets")),
        (awslogs(("awslogs-endpoint", "http://127.0.0.1:9/any/path?x=")), Some("awslogs-endpoint")),
    ];
    check(&fixture(false), cases).await;
}

#[tokio::test]
async fn untrusted_task_gets_only_listed_settings() {
    let sysctl = |name: &str| {
        let control = SystemControl { namespace: name.into(), value: "0".into() };
        ContainerDefinition { system_controls: vec![control], ..container() }
    };
    let ulimit = |name| {
        let ulimit = Ulimit { name, soft_limit: 99, hard_limit: 99 };
        ContainerDefinition { ulimits: vec![ulimit], ..container() }
    };
    let tmpfs = |option: &str| {
        let mount = Tmpfs { container_path: "/t".into(), size_mib: 1, mount_options: vec![option.into()] };
        let linux = LinuxParameters { tmpfs: vec![mount], ..LinuxParameters::default() };
        ContainerDefinition { linux_parameters: Some(linux), ..container() }
    };

    let refused = Some("tasks.untrusted");
    let cases = vec![
        (sysctl("net.core.somaxconn"), None),
        (sysctl("net.ipv6.conf.all.disable_ipv6"), refused),
        (ulimit(UlimitName::Nofile), None),
        (ulimit(UlimitName::Rtprio), refused),
        (tmpfs("mode=1777"), None),
        (tmpfs("rbind"), refused),
        (tmpfs("mode=1777,dev"), refused),
        (logging(LogDriver::Journald, &[]), refused),
    ];
    check(&fixture(true), cases).await;
}

#[tokio::test]
async fn operator_can_allow_local_log_servers() {
    let mut fixture = fixture(true);
    fixture.config.outbound_networks = vec!["127.0.0.2/32".parse().unwrap()];
    fixture.config.outbound_sockets = vec!["/nonexistent/log.sock".into()];

    let cases = vec![
        (syslog("tcp://127.0.0.2:9"), None),
        (syslog("unix:///nonexistent/log.sock"), None),
        (syslog("tcp://127.0.0.3:9"), Some("outbound_networks")),
    ];
    check(&fixture, cases).await;
}

#[tokio::test]
async fn untrusted_task_has_a_process_limit() {
    for (is_untrusted, configured, expected) in [(true, 0, 4096), (true, 50, 50), (false, 0, 0)] {
        let mut fixture = fixture(is_untrusted);
        fixture.config.task_pids_max = configured;
        check(&fixture, vec![(container(), None)]).await;
        assert_eq!(fixture.sandboxes.lock()[0].limits.pids_max, expected);
    }
}
