//! Sites on the public internet, for which Unbound, Pebble and aiosmtpd stand.

use super::routine::install;
use super::site::{Site, ZONES, assert_followed, master_token};
use super::stable_address::Outsider;
use super::stacks::equip_workstation;
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::machines::guide::Guide;
use chaos_tests::machines::{Machine, SHARED_DIR};
use chaos_tests::need::{self, Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{binary, image, report};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;
use std::time::Instant;

/// The pages whose command blocks these scenarios must all run.
pub(super) const PAGES: [&str; 1] = ["how-to/go-to-production.md"];

const HOSTS: [&str; 3] = ["master-1", "master-2", "master-3"];
const ADDRESSES: [&str; 3] = ["10.0.1.10", "10.0.2.10", "10.0.3.10"];
const DOMAIN: &str = "www.example.com";
const DIRECTORY: &str = "acme.directory=https://10.0.0.1:14000/dir";
/// The settings of the mail relay.
pub(super) const RELAY: &str =
    "mail.relay=10.0.0.1:587 mail.from=barque@example.com mail.username=barque mail.password=hunter2";
/// A renewal is due after 60 s, which leaves 30 s for a failover or an outage of the CA.
const LIFETIME_S: u32 = 90;

fn start_script(site: &Site, script: &str, arguments: &[&str]) -> Outsider {
    let mut command = site.outside(need::python());
    command.arg(format!("{}/python/{script}", env!("CARGO_MANIFEST_DIR"))).args(arguments);
    Outsider(command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap())
}

fn read_line(process: &mut Outsider) -> String {
    BufReader::new(process.0.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap()
}

/// Starts the outside services, and makes `machines` use and trust them.
pub(super) fn start_internet(site: &Site, machines: &[&str], lifetime_s: u32, records: &str) -> Outsider {
    require(&[Need::AwsClients, Need::Programs(&["pebble", "unbound", "openssl"])]);

    let directory = site.shared_dir().display().to_string();
    let mut internet = start_script(site, "internet.py", &[&directory, &lifetime_s.to_string(), records]);
    assert_eq!(read_line(&mut internet), "ready");

    for machine in machines {
        site[machine].wait_until(&format!(
            "install -D -m 644 {SHARED_DIR}/trust.pem /etc/ssl/certs/ca-certificates.crt
            rm -f /etc/resolv.conf; echo nameserver 10.0.0.1 > /etc/resolv.conf; getent ahostsv4 {DOMAIN}"
        ));

        // A master that started without CA certificates uses built-in ones.
        if site[machine].try_run("systemctl is-active barque-server").is_ok() {
            site[machine].run("systemctl restart barque-server");
            site[machine].wait_until("barque status");
        }
    }
    internet
}

pub(super) fn wait_for_mail(machine: &Machine, pattern: &str) -> String {
    let mail = machine.wait_until(&format!("grep -m 1 -E '{pattern}' {SHARED_DIR}/mail.txt"));
    report::print(&format!("mail: {}", mail.trim()));
    mail
}

fn pebble_log(site: &Site) -> String {
    std::fs::read_to_string(site.shared_dir().join("pebble.log")).unwrap()
}

/// Runs `nft` in front of the outside services.
fn filter_outside(site: &Site, commands: &str) {
    assert!(site.outside("nft").arg(commands).output_with_timeout().unwrap().status.success());
}

fn refuse_connections_to_ca(site: &Site) {
    let chain = "chain input { type filter hook input priority 0; tcp dport 14000 reject with tcp reset; };";
    filter_outside(site, &format!("table ip outage {{ {chain} }}"));
}

fn close_firewall(guide: &Guide, host: &Machine) {
    let step = guide.step("Close the firewall", 1).with("WORKSTATION", "10.0.0.1");
    step.with("FIRST_HOST", ADDRESSES[0])
        .with("SECOND_HOST", ADDRESSES[1])
        .with("THIRD_HOST", ADDRESSES[2])
        .run(host);
}

fn assert_warnings(report: &str, expected: &[&str]) {
    let is_warning = |check: &&str| report.contains(&format!("warning  {check} "));
    let found: Vec<&str> =
        ["backups", "notifications", "control ports"].into_iter().filter(is_warning).collect();
    assert_eq!(found, expected, "{report}");
}

/// Follows the checklist up to the terms of the CA.
fn prepare_hosts(site: &Site, guide: &Guide) {
    let first = &site[HOSTS[0]];
    HOSTS.into_iter().for_each(|host| close_firewall(guide, &site[host]));

    let tokens = guide.step("Install a master and an agent on each host", 1).run(first);
    for (host, zone) in HOSTS.into_iter().zip(ZONES).skip(1) {
        let step = guide.step("Install a master and an agent on each host", 2);
        step.with("ZONE", zone).with("MASTER_TOKEN", master_token(&tokens)).run(&site[host]);
    }

    let report =
        first.run("nft delete table inet host; barque doctor || true; nft --file /etc/nftables.conf");
    assert_warnings(&report, &["backups", "notifications", "control ports"]);
    assert!(
        report.contains(":7050") && report.contains("10.0.1.10:7020") && report.contains(" encryption "),
        "{report}"
    );

    first.run("install -d -o barque -m 700 /mnt/shared/barque");
    guide.step("Set up backups", 1).with("DESTINATION", "/mnt/shared/barque").run(first);

    let step = || {
        let step =
            guide.step("Get mail about alarms", 1).with("RELAY", "10.0.0.1:587").with("USER", "barque");
        step.with("SENDER", "barque@example.com").with("RECIPIENT", "ops@example.com")
    };
    let refusal = step().with("PASSWORD", "wrong").run_failing(first);
    assert!(refusal.contains("535"), "{refusal}");
    step().with("PASSWORD", "hunter2").run(first);
    wait_for_mail(first, "^ops@example.com . Subscribed");
}

fn publish_site(site: &Site, guide: &Guide) {
    let first = &site[HOSTS[0]];
    let archive = image::archive_with_command(&site.shared_dir(), &["serve", "8080", "1"]);
    first.run(&format!("barque image load {SHARED_DIR}/{}", archive.file_name().unwrap().display()));
    first.run(&format!("barque config set {DIRECTORY}"));
    let name = image::name(&site.shared_dir());
    let create = || guide.step("Publish the site", 2).with("IMAGE", &name).with("DOMAIN", DOMAIN);

    let refusal = create().run_failing(first);
    assert!(refusal.contains("acme.accept_terms") && !pebble_log(site).contains("GET /dir"), "{refusal}");
    guide.step("Publish the site", 1).run(first);

    std::thread::scope(|scope| {
        let client = &site["client"];
        scope.spawn(|| {
            let started = Instant::now();
            client.wait_until(&format!("curl -sSf -m 2 https://{DOMAIN}/ | grep hello"));
            report::figure("from `service create --domain` to the first HTTPS response", started.elapsed());
        });
        assert!(create().run(first).contains(&format!("https://{DOMAIN}/")));
    });

    let redirect =
        site["client"].run(&format!("curl -sS -o /dev/null -w '%{{redirect_url}}' 'http://{DOMAIN}/a?b'"));
    assert!(redirect.starts_with(&format!("https://{DOMAIN}")) && redirect.ends_with("/a?b"), "{redirect}");
    for host in HOSTS {
        assert_warnings(&guide.step("Check the result", 1).run(&site[host]), &[]);
    }
}

/// The firewall admits the hosts to a host port of a task, and no other address to it or to a control port.
fn assert_ports_are_closed(site: &Site) {
    let container = json!({ "name": "main", "image": image::name(&site.shared_dir()), "memory": 32,
        "portMappings": [{ "containerPort": 8080, "hostPort": 8081 }] });
    site.register(&json!({ "family": "internal", "containerDefinitions": [container] }));
    site[HOSTS[0]].run("barque service create internal --taskdef internal --count 3 --wait");

    site[HOSTS[1]].wait_until(&format!("curl -sSf -m 2 http://{}:8081/", ADDRESSES[0]));
    for port in [7010, 7030, 7050, 8081] {
        site["client"].run(&format!("! timeout 1 bash -c ': </dev/tcp/{}/{port}'", ADDRESSES[0]));
    }
}

fn add_further_sites(site: &Site) {
    let first = &site[HOSTS[0]];
    let output =
        first.run("barque service create wrong --taskdef web --domain wrong.example.com --wait || true");
    assert!(output.contains("it resolves to 10.0.9.10"), "{output}");
    first.run("barque certificate show wrong.example.com | grep 'problem.*10.0.9.10'");
    assert!(!pebble_log(site).contains("wrong.example.com"));

    let service = json!({"image": image::name(&site.shared_dir()), "x-barque-site": {"domains": ["shop.example.com"], "port": 8080}});
    let file = json!({"name": "shop", "services": {"web": service}});
    first.run(&format!(
        "echo '{file}' > compose.yaml; barque compose up; barque compose ps | grep https://shop.example.com"
    ));
    site["client"].wait_until("curl -sSfL http://shop.example.com/ | grep hello");
    first.run("barque compose up; barque compose down; barque service rm wrong --force");
}

/// Waits until `handshakes.py` has seen `count` certificates, and asserts that nothing has failed.
fn wait_for_certificates(client: &mut Outsider, count: u64, phase: &str) {
    let mut totals = Value::Null;
    let has_seen = wait::blocking(4 * TIMEOUT, || {
        writeln!(client.0.stdin.as_mut().unwrap()).unwrap();
        totals = serde_json::from_str(&read_line(client)).unwrap();
        totals["certificates"].as_u64() >= Some(count)
    });

    report::print(&format!("{phase}: {totals}"));
    assert!(has_seen && totals["failed"] == 0, "{totals}");
}

/// Kills the leader while the site's certificate has an open order, and returns its host.
fn kill_leader_during_order(site: &Site, id: &str) -> String {
    let leader = site.json(HOSTS[0], "status")["leader"].as_str().unwrap().to_owned();
    let show = format!("barque get acm:certificate-request {id} -o json");

    site[&leader].run(&format!(
        "until {show} | grep -q my-order; do :; done; systemctl kill --signal KILL barque-server; systemctl stop barque-server"
    ));
    leader
}

/// Writes `target/transcripts/production.txt`.
#[test]
#[ignore = "full/operations: slow"]
fn checklist_leads_to_a_site_that_renews_its_certificate_and_mails_its_alarms() {
    let guide = Guide::read(&PAGES);
    let site = &mut Site::new(binary::path());
    HOSTS.into_iter().zip(ADDRESSES).for_each(|(host, address)| site.add(host, address));
    site.add_client("client", "10.0.9.10");
    let records = ADDRESSES.map(|address| format!("www A {address}\nshop A {address}\n")).concat()
        + "wrong A 10.0.9.10";
    let _internet = start_internet(site, &[&HOSTS[..], &["client"]].concat(), LIFETIME_S, &records);

    prepare_hosts(site, &guide);
    publish_site(site, &guide);
    let first = &site[HOSTS[0]];
    let arn = || {
        site.json(HOSTS[0], &format!("certificate show {DOMAIN}"))["certificates"][0]["certificate"]["CertificateArn"].take()
    };
    let issued_arn = arn();

    let trust = site.shared_dir().join("trust.pem").display().to_string();
    let client = &mut start_script(site, "handshakes.py", &[&[&trust, DOMAIN][..], &ADDRESSES].concat());
    assert_ports_are_closed(site);
    wait_for_certificates(client, 2, "first renewal");

    let orders = || pebble_log(site).matches("Added order").count();
    let earlier_orders = orders();
    let killed =
        &site[&kill_leader_during_order(site, issued_arn.as_str().unwrap().rsplit('/').next().unwrap())];
    wait_for_certificates(client, 3, "renewal with a leader kill");
    assert_eq!(orders(), earlier_orders + 1, "the new leader continues the order");

    wait_for_mail(killed, &format!("ALARM: Barque master_unreachable.*{}", killed.name()));
    refuse_connections_to_ca(site);
    killed.run("systemctl start barque-server");
    first.wait_until(&format!("barque certificate show {DOMAIN} | grep 'authority is unavailable'"));
    filter_outside(site, "delete table ip outage");
    wait_for_certificates(client, 4, "renewal after an outage of the CA");
    wait_for_mail(killed, "OK: Barque master_unreachable");

    add_further_sites(site);
    wait_for_certificates(client, 5, "renewal while other sites come and go");
    assert_eq!(arn(), issued_arn);

    refuse_connections_to_ca(site);
    first.wait_until(&format!("barque certificate show {DOMAIN} | grep 'authority is unavailable'"));
    wait_for_mail(first, "ALARM: Barque acm_certificate_expiring.*has not been renewed");

    guide.save_transcript("production");
    assert_followed(&guide, &PAGES);
}

#[test]
#[ignore = "full/operations: slow"]
fn terraform_gets_a_wildcard_certificate_and_an_alarm_that_sends_mail() {
    let site = &install(1, 1);
    let master = &site["master-1"];
    let records = "www A 10.0.1.20\nelb NS ns1\nns1 A 10.0.1.20
_acme-challenge.apps CNAME b7267c321485cbcfba575c90390a690c.acm.elb";
    let _internet = start_internet(site, &["master-1"], 86_400, records);
    equip_workstation(site);

    site["agent-1"].run("sed -i '1i ingress_dns_addr = \"10.0.1.20:53\"' /etc/barque/agent.toml; systemctl restart barque-agent");
    master.run(&format!(
        "barque config set {DIRECTORY} acme.accept_terms=true load_balancer_domain=example.com {RELAY}"
    ));

    let client = &site["client"];
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/terraform/public/main.tf");
    client.copy_in(source.as_ref(), "/srv/main.tf");
    client.run(&format!("barque context import production < {SHARED_DIR}/context.toml"));
    let terraform = |arguments: &str| {
        client.run(&format!(r#"eval "$(barque env)"; cd /srv; terraform {arguments} -no-color"#))
    };
    for arguments in ["init", "apply -auto-approve", "plan -detailed-exitcode"] {
        terraform(arguments);
    }

    master.run("barque certificate show www.example.com | grep -F '*.apps.example.com'; barque certificate ls | grep ISSUED");

    let mail = wait_for_mail(master, "Confirm your subscription");
    let link = mail.split_whitespace().find(|word| word.starts_with("https://")).unwrap();
    client.run(&format!(r#"eval "$(barque env)"; curl -sSf --cacert "$AWS_CA_BUNDLE" '{link}'"#));
    terraform("apply -auto-approve -var=days=7");
    wait_for_mail(master, r#"ALARM: "expiry""#);

    terraform("destroy -auto-approve");
}

#[test]
#[ignore = "full/operations: slow"]
fn sites_keep_their_address_their_key_and_their_listener() {
    let site = &install(1, 1);
    let master = &site["master-1"];
    let agent = &site["agent-1"];
    let records = ["www", "shop"].map(|name| format!("{name} A 10.0.1.20\n")).concat();
    let _internet = start_internet(site, &["master-1", "client"], 86_400, &records);

    agent.run(r#"ip address add 10.0.1.21/16 dev eth0
        sed -i '1i ingress_spare_addresses = ["10.0.1.21"]' /etc/barque/agent.toml; systemctl restart barque-agent"#);
    master.run(r#"sed -i '1i listen = "::"' /etc/barque/server.toml; systemctl restart barque-server"#);
    master.wait_until("barque status; barque doctor | grep 'open to all.*:7030'");
    master.run(&format!("barque config set {DIRECTORY} acme.accept_terms=true"));
    site.run_python("planted_certificate.py", &[DOMAIN, "30"]);

    let image = site.load_image();
    let container = json!({"name": "main", "image": image, "memory": 32, "command": ["serve", "80", "1"], "portMappings": [{"containerPort": 80}]});
    site.register(&json!({"family": "web", "networkMode": "awsvpc", "containerDefinitions": [container]}));
    master.run(&format!("barque service create web --taskdef web --domain {DOMAIN} --wait"));
    site["client"].wait_until(&format!("curl -sSf https://{DOMAIN}/"));

    let compose_up = |domains: &[&str]| {
        let service = json!({"image": image, "command": ["serve", "80", "1"], "x-barque-site": {"domains": domains, "port": 80}});
        master.try_run(&format!(
            "echo '{}' > compose.yaml; barque compose up",
            json!({"name": "shop", "services": {"web": service}})
        ))
    };
    compose_up(&["shop.example.com"]).unwrap();
    site["client"].wait_until("curl -sSf https://shop.example.com/");

    assert!(compose_up(&[DOMAIN]).unwrap_err().contains("Use a domain that no other load balancer has"));
    site["client"].run("for i in $(seq 20); do curl -sSf https://shop.example.com/; done");

    for domains in [&["shop.example.com", "absent.example.com"][..], &["absent.example.com"]] {
        let output = compose_up(domains).unwrap_or_else(|failure| failure.to_string());
        assert!(output.contains("absent.example.com does not lead to this installation"), "{output}");
    }

    master.run("shown=$(barque certificate show shop.example.com); ! grep 'used by' <<<$shown");

    site.run_python("default_certificate.py", &["import", "absent.example.com"]);
    let output = compose_up(&["absent.example.com"]).unwrap_or_else(|failure| failure.to_string());
    assert!(output.contains("absent.example.com does not lead to this installation"), "{output}");
    site.run_python("default_certificate.py", &["check", "absent.example.com"]);

    master.run("barque certificate ls | grep 'absent.*PENDING'; barque compose down");
    master.wait_until("certificates=$(barque certificate ls); ! grep 'absent.*PENDING' <<<$certificates");
}

/// Waits until the only certificate's request satisfies `condition`, and returns it.
fn wait_for_request(site: &Site, mut condition: impl FnMut(&Value) -> bool) -> Value {
    let mut request = Value::Null;
    let is_satisfied = wait::blocking(TIMEOUT, || {
        let listed = site.json("master-1", "get acm:certificate-request");
        request = serde_json::from_str(listed["resources"][0]["json"].as_str().unwrap()).unwrap();
        condition(&request)
    });

    assert!(is_satisfied, "{request}");
    request
}

#[test]
#[ignore = "full/operations: slow"]
fn challenges_leave_port_80_to_tasks() {
    let site = &install(1, 1);
    let master = &site["master-1"];
    let client = &site["client"];
    let _internet = start_internet(site, &["master-1"], 86_400, "www A 10.0.1.20\n*.wrong A 10.0.9.10");
    master.run(&format!("barque config set {DIRECTORY} acme.accept_terms=true"));
    let image = site.load_image();

    site.run_python("request_certificate.py", &["absent.example.com"]);
    let request = wait_for_request(site, |request| request["challenges"][0].is_object());
    assert!(request["challenges"][1].is_null(), "a name without an address needs no HTTP probe: {request}");

    for (round, mode) in ["bridge", "host", "bridge"].into_iter().enumerate() {
        let container = json!({"name": "main", "image": image, "memory": 32, "command": ["serve", "80", "1"],
            "portMappings": [{"containerPort": 80, "hostPort": 80}]});
        site.register(&json!({"family": "web", "networkMode": mode, "containerDefinitions": [container]}));

        site.run_python("request_certificate.py", &[&format!("{round}.wrong.example.com")]);
        client.wait_until("curl -si http://10.0.1.20/ | grep ' 404 '");
        let task = site.json("master-1", "run web")["tasks"][0]["task"]["id"].take();

        let has_stopped = || {
            site.json("master-1", &format!("task show {task}"))["task"]["task"]["last_status"] == "STOPPED"
        };
        let is_serving = || client.try_run("curl -sSf http://10.0.1.20/ | grep hello").is_ok();
        wait::blocking(TIMEOUT, || is_serving() || has_stopped());
        assert!(is_serving(), "{}", master.run(&format!("barque task show {task}")));
        master.run(&format!("barque task stop {task} --wait"));
    }
}

#[test]
#[ignore = "full/operations: slow"]
fn attempts_back_off_while_the_ca_is_down() {
    let site = &install(1, 1);
    let master = &site["master-1"];
    let _internet = start_internet(site, &["master-1"], 86_400, "www A 10.0.1.20");
    master.run(&format!("barque config set {DIRECTORY} acme.accept_terms=true"));

    refuse_connections_to_ca(site);
    site.run_python("request_certificate.py", &[DOMAIN]);

    let mut backoffs_ms = BTreeMap::new();
    wait_for_request(site, |request| {
        let number = |name: &str| request[name].to_string().trim_matches('"').parse::<u64>().unwrap();
        if request["failedStep"] == "connection" {
            backoffs_ms.insert(number("failureCount"), number("retryAtMs") - number("attemptedAtMs"));
        }
        backoffs_ms.len() == 3
    });

    // A backoff doubles, and is shortened by up to a quarter.
    assert!(
        backoffs_ms.values().is_sorted_by(|earlier, later| 2 * *later >= 3 * *earlier),
        "{backoffs_ms:?}"
    );

    filter_outside(site, "delete table ip outage");
    master.wait_until("barque certificate ls | grep ISSUED");
}
