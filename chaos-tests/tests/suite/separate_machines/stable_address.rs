//! A site at an address that keepalived moves between hosts, as a client outside the installation sees it.

use super::routine::{install, publish};
use super::site::{AGENTS, Site, assert_followed};
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::machines::guide::Guide;
use chaos_tests::need::{self, Need, require};
use chaos_tests::report;
use chaos_tests::wait::{self, TIMEOUT};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};

/// The pages whose command blocks this scenario must all run.
pub(super) const PAGES: [&str; 1] = ["how-to/stable-address.md"];

const MASTERS: [&str; 3] = ["master-1", "master-2", "master-3"];
pub(super) const SITE_ADDRESS: &str = "10.0.100.1";
const SPARE_ADDRESS: &str = "10.0.100.2";
const API_ADDRESS: &str = "10.0.100.3";
const IPV6_ADDRESS: &str = "fd00::100";

/// A process outside the installation, which is killed on drop.
pub(super) struct Outsider(pub(super) Child);

impl Drop for Outsider {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Outsider {
    pub(super) fn start_client(site: &Site) -> Self {
        let mut command = site.outside(need::python());
        command.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/python/steady_client.py"));
        command.arg(format!("http://{SITE_ADDRESS}/")).stdin(Stdio::piped()).stdout(Stdio::piped());
        Self(command.spawn().unwrap())
    }

    /// Waits until the site serves, reports the client's requests since the last phase, and returns the failed ones.
    pub(super) fn end_phase(&mut self, site: &Site, phase: &str) -> u64 {
        site["client"]
            .wait_until(&format!("for i in $(seq 60); do curl -sSf -m 1 http://{SITE_ADDRESS}/; done"));
        writeln!(self.0.stdin.as_mut().unwrap()).unwrap();

        let line = BufReader::new(self.0.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap();
        report::print(&format!("{phase}: {line}"));
        serde_json::from_str::<Value>(&line).unwrap()["failed"].as_u64().unwrap()
    }
}

fn output(command: &mut Command) -> String {
    String::from_utf8_lossy(&command.output_with_timeout().unwrap().stdout).into_owned()
}

/// Waits until exactly one of the running `hosts` has `address`, and returns it.
pub(super) fn holder<'a>(site: &Site, hosts: [&'a str; 3], address: &str) -> &'a str {
    let holds =
        |host: &&str| site[host].is_on() && site[host].run("ip address").contains(&format!(" {address}/"));
    let mut holders = Vec::new();

    let is_settled = wait::blocking(TIMEOUT, || {
        holders = hosts.into_iter().filter(holds).collect();
        holders.len() == 1
    });
    assert!(is_settled, "{address} is on {holders:?}");
    holders[0]
}

/// Waits until the DNS server at the floating address lists exactly `expected`.
fn wait_for_records(site: &Site, balancer: &str, kind: &str, expected: &BTreeSet<String>) {
    let mut found = BTreeSet::new();
    let is_listed = wait::blocking(TIMEOUT, || {
        let server = format!("@{SITE_ADDRESS}");
        found = output(site.outside("dig").args([&server, "+short", "+tries=1", balancer, kind]))
            .lines()
            .map(str::to_owned)
            .collect();
        found == *expected
    });
    assert!(is_listed, "{balancer} has {found:?}, not {expected:?}");
}

/// Returns what DNS publishes for the agents, except for `absent`.
fn published(absent: &str) -> BTreeSet<String> {
    let agents = AGENTS.into_iter().zip(1..).filter(|(agent, _)| *agent != absent);
    agents.map(|(_, number)| format!("10.0.{number}.21")).collect()
}

fn dns_name(site: &Site, balancer: &str) -> String {
    site.json("master-1", &format!("lb show {balancer}"))["dnsName"].as_str().unwrap().to_owned()
}

fn float_site(site: &Site, guide: &Guide) {
    assert!(
        site.outside("ip")
            .args("address add fd00::1/64 dev br0 nodad".split(' '))
            .status()
            .unwrap()
            .success()
    );

    for (agent, number) in AGENTS.into_iter().zip(1..) {
        let settings = format!(
            "ingress_extra_addresses = ['{SITE_ADDRESS}', '{IPV6_ADDRESS}', '10.0.{number}.21']
            ingress_spare_addresses = ['{SPARE_ADDRESS}']
            ingress_published_addresses = {{ '10.0.{number}.20' = '10.0.{number}.21' }}
            ingress_dns_addr = '{SITE_ADDRESS}:53'"
        );
        let unit = format!(
            "[Service]\nExecStartPre=-ip address add 10.0.{number}.21/16 dev eth0\nExecStartPre=-ip address add fd00::2{number}/64 dev eth0 nodad"
        );
        site[agent].run(&format!(
            "cd /etc/barque; (echo \"{settings}\"; cat agent.toml) > new; cat new > agent.toml; rm new
            cd /etc/systemd/system; mkdir barque-agent.service.d; echo '{unit}' > barque-agent.service.d/addresses.conf
            systemctl daemon-reload"
        ));

        let addresses = format!("{SITE_ADDRESS} --ingress {SPARE_ADDRESS} --ingress {IPV6_ADDRESS}");
        guide.step("Float an address between agents", 1).with("SITE_ADDRESS", &addresses).run(&site[agent]);
    }
    guide
        .step("Float an address between agents", 2)
        .with("SITE_ADDRESS", SITE_ADDRESS)
        .repeat(&site["client"]);
}

fn float_api(site: &mut Site, guide: &Guide) {
    guide
        .step("Float the AWS endpoint and the registry", 1)
        .with("API_ADDRESS", API_ADDRESS)
        .run(&site["master-1"]);

    for master in MASTERS {
        let request = format!(
            "--connect-to {API_ADDRESS}:7030:{}:7030 https://{API_ADDRESS}:7030/readyz",
            site[master].address()
        );
        site["master-1"].wait_until(&format!("eval \"$(barque env)\"; curl -sSf --cacert $AWS_CA_BUNDLE {request}; cp $AWS_CA_BUNDLE /mnt/shared/ca.pem"));
    }
    for master in MASTERS {
        site[master].run("sed -i '1i listen = \"0.0.0.0\"' /etc/barque/server.toml");
        guide
            .step("Float the AWS endpoint and the registry", 2)
            .with("API_ADDRESS", API_ADDRESS)
            .run(&site[master]);
        site[master].wait_until("barque status");
    }

    let curl = format!("curl -sS -m 2 --cacert /mnt/shared/ca.pem https://{API_ADDRESS}:7030");
    let check = format!("{curl}/readyz --fail; {curl}/v2/ --include | grep -i docker-distribution");
    site["client"].wait_until(&check);

    let first = holder(site, MASTERS, API_ADDRESS);
    site[first].run("systemctl stop barque-server");
    site["client"].wait_until(&check);
    site[first].wait_until("systemctl start barque-server; barque status");
}

/// Writes `target/transcripts/stable-address.txt`.
#[test]
#[ignore = "full/operations: slow"]
fn site_stays_at_one_address() {
    require(&[Need::AwsClients, Need::Programs(&["dig"])]);

    let guide = Guide::read(&PAGES);
    let site = &mut install(3, 3);
    let image = site.load_image();
    publish(site, &image);
    float_site(site, &guide);

    let web = dns_name(site, "web");
    wait_for_records(site, &web, "A", &published(""));
    site.run_python("shared_ports.py", &[&image, SITE_ADDRESS, SPARE_ADDRESS, IPV6_ADDRESS]);
    wait_for_records(site, &dns_name(site, "prod"), "A", &[SPARE_ADDRESS.into()].into());
    wait_for_records(site, &dns_name(site, "both"), "AAAA", &[IPV6_ADDRESS.into()].into());
    float_api(site, &guide);

    let mut client = Outsider::start_client(site);
    site["master-1"].run("barque service update web --force --wait");
    assert_eq!(client.end_phase(site, "deployment"), 0);

    let restarted = &site[holder(site, AGENTS, SITE_ADDRESS)];
    for command in ["restart", "kill --signal KILL --kill-whom main"] {
        let process = "systemctl show --property MainPID barque-agent";
        let before = restarted.run(process);
        restarted.run(&format!("systemctl {command} barque-agent"));
        restarted.wait_until(&format!(
            "[ $({process}) != {} ]; curl -sSf http://localhost:7050/readyz",
            before.trim()
        ));
    }
    assert_eq!(client.end_phase(site, "restart and crash of the holder's agent"), 0);

    let hung = holder(site, AGENTS, SITE_ADDRESS);
    site[hung].run("pkill -STOP -x barque-proxy");
    client.end_phase(site, "hang of the holder's proxy");
    assert_ne!(holder(site, AGENTS, SITE_ADDRESS), hung);
    wait_for_records(site, &web, "A", &published(hung));

    // An agent that finds its proxy hanging must replace it.
    site[hung].run("systemctl restart barque-agent");
    site["client"].wait_until(&format!("curl -sSf -m 1 http://{}/", site[hung].address()));
    assert_eq!(client.end_phase(site, "return of that host"), 0);

    let rebooted = holder(site, AGENTS, SITE_ADDRESS);
    site.machine_mut(rebooted).reboot();
    site["master-1"].wait_until(
        "barque lb show web; barque status; barque service show web | grep '3 desired, 3 running'",
    );
    wait_for_records(site, &web, "A", &published(""));
    client.end_phase(site, "reboot of the holder");

    MASTERS.into_iter().for_each(|master| site.machine_mut(master).power_off());
    assert_eq!(client.end_phase(site, "power loss of all masters"), 0);

    let lost = holder(site, AGENTS, SITE_ADDRESS);
    site.machine_mut(lost).power_off();
    client.end_phase(site, "power loss of the holder, without masters");
    wait_for_records(site, &web, "A", &published(lost));

    guide.save_transcript("stable-address");
    assert_followed(&guide, &PAGES);
}

/// The host's resolver is dnsmasq. Prints a table of the responses.
#[test]
#[ignore = "full/operations: slow"]
fn task_gets_the_responses_of_the_host_resolver_with_and_without_its_agent() {
    require(&[Need::Programs(&["dig", "dnsmasq"])]);

    let site = &install(1, 1);
    let agent = &site["agent-1"];
    let mut dnsmasq = site.outside("dnsmasq");
    dnsmasq.args(
        "--keep-in-foreground --conf-file=/dev/null --pid-file --no-resolv --no-hosts --local=/test/"
            .split(' '),
    );
    dnsmasq.args([
        "--host-record=a.test,192.0.2.1,2001:db8::1",
        "--cname=b.test,a.test",
        "--srv-host=_s._tcp.test,a.test,1",
    ]);
    let _dnsmasq = Outsider(
        dnsmasq
            .arg(format!("--txt-record=big.test{}", format!(",{}", "x".repeat(200)).repeat(4)))
            .spawn()
            .unwrap(),
    );
    agent.wait_until(
        "rm -f /etc/resolv.conf; echo nameserver 10.0.0.1 > /etc/resolv.conf; : </dev/tcp/10.0.0.1/53",
    );

    let container =
        json!({ "name": "main", "image": site.load_image(), "memory": 32, "command": ["serve", "80", "1"] });
    site.register(&json!({ "family": "idle", "containerDefinitions": [container] }));
    site["master-1"].run("barque run idle --wait");
    let task = agent.wait_until("pgrep --full '^/guest serve'");

    let ask = |pid: &str, server: &str, query: &str| {
        let mut dig = Command::new("nsenter");
        dig.arg(format!("--net={}", agent.path(&format!("/proc/{}/ns/net", pid.trim())).display()));
        output(
            dig.args(["dig", server, "+qid=1", "+nocookie", "+nocmd", "+nostats", "+tries=1", "+timeout=30"])
                .args(query.split(' ')),
        )
    };
    let queries = [
        "a.test",
        "A.TeSt AAAA",
        "b.test",
        "_s._tcp.test SRV",
        "a.test MX",
        "missing.test",
        "outside.example",
        "big.test TXT",
        "big.test TXT +noedns",
        "big.test TXT +noedns +ignore",
        "a.test +dnssec",
        "a.test +tcp +keepopen b.test +tcp",
        "-x 192.0.2.1",
    ];

    for state in ["start", "stop"] {
        agent.run(&format!("systemctl {state} barque-agent"));
        for query in queries {
            let expected = ask("1", "@10.0.0.1", query);
            let status = expected.split("status: ").nth(1).and_then(|rest| rest.split(',').next());
            // dnsmasq rotates its records.
            let lines = |text: &str| BTreeSet::from_iter(text.lines().map(str::to_owned));
            assert_eq!(lines(&ask(&task, "@169.254.170.2", query)), lines(&expected), "dig {query}");
            report::print(&format!("| DNS after agent {state}: {query} | identical, {} |", status.unwrap()));
        }
    }
}
