//! SNS topics and health alarms, with receivers outside the installation.

use super::public_site::{RELAY, start_internet, wait_for_mail};
use super::routine::install;
use serde_json::json;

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
fn lasting_alarm_hides_no_further_service_or_certificate() {
    let site = &install(1, 0);
    let _internet = start_internet(site, &["master-1"], 86_400, RECORDS);
    let master = &site["master-1"];
    master.run(&format!("barque config set {RELAY}; barque alarm notify ops@example.com"));
    site.register(
        &json!({"family": "web", "containerDefinitions": [{"name": "web", "image": "web", "memory": 32}]}),
    );

    for (name, days) in [("first", "1"), ("second", "2")] {
        master.run(&format!("barque service create {name} --taskdef web"));
        site.run_python("planted_certificate.py", &[name, days]);
        let id =
            master.run(&format!("barque certificate show {name} | grep -oP 'certificate/\\K[-0-9a-f]+'"));

        wait_for_mail(master, &format!("ALARM: Barque service_lacks_tasks.*service {name} "));
        wait_for_mail(master, &format!("ALARM: Barque acm_certificate_expiring.*certificate {}", id.trim()));
    }
}
