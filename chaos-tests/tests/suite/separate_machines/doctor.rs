//! The findings of `barque doctor` about the production checklist.

use super::routine::install;
use chaos_tests::binary;
use chaos_tests::machines::Network;

#[test]
#[ignore = "full/operations: slow"]
fn doctor_reports_ports_that_are_open_only_over_ipv6() {
    let site = &install(1, 0);
    let master = &site["master-1"];
    master.run(
        r#"sed -i '1i listen = "::"' /etc/barque/server.toml; systemctl restart barque-server
        nft 'table ip host { chain input { type filter hook input priority 0; ip saddr != { 10.0.0.0/8, 127.0.0.0/8 } drop; }; }'"#,
    );
    master.wait_until("barque status");

    let report = master.run("barque doctor || true");
    let open = report.lines().find(|line| line.contains("open to all")).unwrap_or_default();
    assert!(open.contains("[::]:7030") && !open.contains("0.0.0.0"), "{report}");

    master.run("nft 'table ip6 host { chain input { type filter hook input priority 0; tcp dport 7000-7099 iif != lo drop; }; }'");
    let report = master.run("barque doctor || true");
    assert!(report.contains("closes them to unknown addresses"), "{report}");
}

#[test]
#[ignore = "full/operations: slow"]
fn doctor_reports_the_checks_that_it_cannot_make() {
    let site = &install(3, 0);
    for host in ["master-2", "master-3"] {
        site[host].run("systemctl stop barque-server");
    }

    let report = site["master-1"]
        .wait_until("report=$(barque doctor || true); grep -q quorum <<<$report; echo \"$report\"");
    for check in ["backups", "encryption", "notifications"] {
        assert!(report.contains(&format!("warning  {check} ")), "{report}");
    }
}

#[test]
#[ignore = "full/operations: slow"]
fn doctor_checks_a_master_without_a_ca() {
    let machine = Network::start().boot("laptop", "10.0.1.10");
    machine.copy_in(binary::path(), "/usr/bin/barque");
    machine.run(
        "systemd-run --setenv HOME=$HOME barque dev --masters 1 --agents 1 --runtime sim --data-dir /srv/dev",
    );
    machine.wait_until("barque status | grep '1 connected'");

    let report = machine.run("barque doctor --config $(find /srv/dev -name master-1.toml) || true");
    assert!(report.contains("is not encrypted") && report.contains("reach no one"), "{report}");
}
