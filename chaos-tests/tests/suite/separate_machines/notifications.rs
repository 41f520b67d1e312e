//! SNS topics and health alarms, with receivers outside the installation.

use super::public_site::{RELAY, start_internet, wait_for_mail};
use super::routine::install;

const MASTERS: [&str; 3] = ["master-1", "master-2", "master-3"];
const RECORDS: &str = "www A 10.0.1.20";

#[test]
#[ignore = "full/operations: slow"]
fn topics_connect_each_kind_of_publisher_and_subscriber() {
    let site = &install(3, 1);
    let _internet = start_internet(site, &MASTERS, 86_400, RECORDS);
    let master = &site["master-1"];

    master.run(r#"printf '[machines]\ndriver = "command"\ncommand = ["true"]\n' > driver; barque config set --from driver"#);
    // The master that receives the calls is not the one that delivers.
    master.wait_until("barque master lead master-2");

    site.run_python("notifications.py", &[&site.shared_dir().display().to_string()]);
}

#[test]
#[ignore = "full/operations: slow"]
fn each_further_disconnected_instance_is_announced() {
    let site = &install(1, 2);
    let _internet = start_internet(site, &["master-1"], 86_400, RECORDS);
    let master = &site["master-1"];
    master.run(&format!("barque config set {RELAY}; barque alarm notify ops@example.com"));

    site["agent-1"].run("systemctl stop barque-agent");
    wait_for_mail(master, "ALARM: Barque agents_disconnected.*agent-1 is");
    site["agent-2"].run("systemctl stop barque-agent");
    wait_for_mail(master, "ALARM: Barque agents_disconnected.*agent-1, agent-2 are");
}

#[test]
#[ignore = "full/operations: slow"]
fn url_is_unsubscribed_as_it_was_typed() {
    let site = &install(1, 0);
    let master = &site["master-1"];

    for url in [
        "https://user:secret@10.0.1.10:1/hook",
        "https://user:secret@10.0.1.10:1",
        "https://user:p@ss@10.0.1.10:443/a/../b",
        "http://10.0.1.10:1",
    ] {
        let output = master.try_run(&format!("barque alarm notify {url}")).unwrap_err();
        assert!(output.contains("the address is subscribed"), "{output}");
        master.run(&format!("barque alarm notify --remove {url}"));
    }
}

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
    for host in &MASTERS[1..] {
        site[host].run("systemctl stop barque-server");
    }

    let report = site["master-1"]
        .wait_until("report=$(barque doctor || true); grep -q quorum <<<$report; echo \"$report\"");
    for check in ["backups", "encryption", "notifications"] {
        assert!(report.contains(&format!("warning  {check} ")), "{report}");
    }
}
