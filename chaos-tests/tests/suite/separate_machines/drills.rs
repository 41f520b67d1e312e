//! Drills and experiments on a shop: a service in three zones behind a load balancer, with a single database.

use super::routine::install;
use super::site::{AGENTS, Site, ZONES, assert_followed};
use chaos_tests::machines::SHARED_DIR;
use chaos_tests::machines::guide::{Guide, Step};
use chaos_tests::need::{Need, require};
use chaos_tests::report;
use serde_json::{Value, json};

/// The pages whose command blocks these scenarios must all run.
pub(super) const PAGES: [&str; 1] = ["how-to/run-experiments.md"];

/// A page that needs only the service, and one that needs the database.
const HOME: &str = "http://shop.test/";
const ORDERS: &str = "http://shop.test/cgi-bin/orders";

const WEB: &str = r#"mkdir -p /www/cgi-bin; cd /www; echo home >index.html; cat >cgi-bin/orders <<END
#!/bin/sh
timeout 2 wget -qO /dev/null http://db.default.barque.internal:5432/ || echo "Status: 503 Service Unavailable"
echo "Content-Type: text/plain"; echo
END
chmod +x cgi-bin/orders; exec httpd -f -p 8080"#;

/// Starts the shop on `count` masters and agents. Its database is on the last agent.
fn start_shop(count: usize) -> Site {
    require(&[Need::AwsClients, Need::Programs(&["busybox"])]);

    let site = install(count, count);
    let master = &site["master-1"];
    site.run_python("shell_image.py", &[site.shared_dir().join("shell.tar").to_str().unwrap(), "shell:1"]);
    master.run(&format!(
        "barque image load {SHARED_DIR}/shell.tar; barque volume create agent-{count} orders --persistent"
    ));

    let container = |command: &str, port: u16| {
        json!({ "name": "main", "image": "shell:1", "memory": 64, "stopTimeout": 1, "command": [command],
            "portMappings": [{ "containerPort": port }] })
    };
    site.register(
        &json!({ "family": "web", "networkMode": "awsvpc", "containerDefinitions": [container(WEB, 8080)] }),
    );

    let mut database = container("cd /data; echo orders >index.html; exec httpd -f -p 5432", 5432);
    database["mountPoints"] = json!([{ "sourceVolume": "orders", "containerPath": "/data" }]);
    let volumes = json!([{ "name": "orders", "dockerVolumeConfiguration": { "scope": "shared" } }]);
    site.register(&json!({ "family": "db", "networkMode": "awsvpc", "volumes": volumes, "containerDefinitions": [database] }));

    master.run("barque service create db --taskdef db --healthy-after 0 --wait --timeout 90");
    master.run(&format!(
        "barque service create web --taskdef web --count {count} --publish 80:8080 --wait --timeout 90"
    ));

    // The name has the address of each node, as the load balancer's own name does.
    for agent in &AGENTS[..count] {
        let address = site[agent].address();
        master.run(&format!("echo '{address} shop.test' >>/etc/hosts; echo 'multi on' >/etc/host.conf"));
        master.wait_until(&format!("curl -sSf -m 5 http://{address}/cgi-bin/orders"));
    }
    site
}

/// Runs a drill, prints its report, and returns whether it has passed with its JUnit file.
fn drill(site: &Site, arguments: &str) -> (bool, String) {
    let output = site["master-1"]
        .run(&format!("barque drill {arguments} --yes --junit drill.xml 2>&1 && echo exit 0 || :"));
    output.lines().for_each(report::print);

    let junit = site["master-1"].run("cat drill.xml");
    std::fs::write(site.shared_dir().join("drill.xml"), &junit).unwrap();
    let parse = "import sys, xml.dom.minidom; xml.dom.minidom.parse(sys.argv[1])";
    let mut python = site.outside(chaos_tests::need::python());
    assert!(python.args(["-c", parse]).arg(site.shared_dir().join("drill.xml")).status().unwrap().success());

    (output.trim_end().ends_with("exit 0"), junit)
}

fn drill_json(site: &Site, arguments: &str) -> Value {
    let output = site["master-1"].run(&format!("barque drill {arguments} --yes -o json 2>/dev/null || :"));
    serde_json::from_str(&output).unwrap_or_else(|error| panic!("{error}: {output}"))
}

fn wait_for_shop(site: &Site, count: usize) {
    site["master-1"].wait_until(&format!(
        "barque status; barque service show web | grep '{count} desired, {count} running'
        for i in $(seq 20); do curl -sSf -m 5 {ORDERS}; done; barque drill stop-task web --dry-run"
    ));
}

#[test]
#[ignore = "full/operations: slow"]
fn zone_drill_passes_for_three_zones_and_fails_for_a_single_database() {
    let site = &start_shop(3);
    let zone = ZONES[2];

    let plan = site["master-1"].run(&format!("barque drill zone-loss {zone} --dry-run"));
    plan.lines().for_each(report::print);
    assert!(
        plan.contains("Service default/db has no task") && plan.contains("exists only on agent-3"),
        "{plan}"
    );
    assert!(!plan.contains("default/web") && !plan.contains("Load balancer"), "{plan}");

    let (has_passed, junit) = drill(site, &format!("zone-loss {zone} --duration 20 --probe {HOME}"));
    assert!(has_passed && junit.contains(r#"failures="0""#), "{junit}");

    wait_for_shop(site, 3);
    let (has_passed, junit) = drill(site, &format!("zone-loss {zone} --duration 60 --probe {ORDERS}"));
    assert!(!has_passed && junit.contains("kept failing for more than 10 s"), "{junit}");

    // The node of the lost instance is cut off too.
    wait_for_shop(site, 3);
    let report = drill_json(
        site,
        &format!("agent-loss agent-2 --duration 4 --probe http://{}/", site["agent-2"].address()),
    );
    assert!(
        report["passed"] == false && report["probes"][0]["failed_requests"].as_u64() > Some(0),
        "{report}"
    );
}

#[test]
#[ignore = "full/operations: slow"]
fn alarm_stops_an_experiment() {
    let guide = Guide::read(&PAGES);
    let site = &start_shop(1);
    let master = &site["master-1"];

    // The machines have no AWS CLI, so the guide's commands run outside.
    let run = |step: Step<'_>| site.run_with_aws(&step.into_script()).trim().to_owned();
    run(guide.step("Create a role", 1));
    let balancer = site.run_with_aws(
        "aws elbv2 describe-load-balancers --query LoadBalancers[0].LoadBalancerArn --output text",
    );
    let balancer = balancer.trim().split_once("loadbalancer/").unwrap().1;
    run(guide.step("Create an alarm", 1).with("LOAD_BALANCER", balancer));
    let template = run(guide.step("Create a template", 1));

    // The alarm counts the errors of these requests.
    site["client"].run(&format!(
        "systemd-run sh -c 'while sleep 0.2; do curl -s -m 5 http://{}/cgi-bin/orders & done'",
        site["agent-1"].address()
    ));
    let experiment = run(guide.step("Run the experiment", 1).with("TEMPLATE_ID", &template));

    let mut state = String::new();
    let has_ended = chaos_tests::wait::blocking(std::time::Duration::from_secs(280), || {
        state = run(guide.step("Run the experiment", 2).with("EXPERIMENT_ID", &experiment));
        ["stopped", "failed", "completed"]
            .iter()
            .any(|status| state.contains(&format!(r#""status": "{status}""#)))
    });
    state.lines().for_each(report::print);
    assert!(has_ended && state.contains("halted by stop condition"), "{state}");
    master.run(&format!("curl -sSf -m 5 {ORDERS}"));
    run(guide.step("Run the experiment", 3).with("EXPERIMENT_ID", &experiment));

    // The alarm stays in its state for a while, so this experiment fails at its start.
    let output = guide
        .step("Get a report", 1)
        .with("TEMPLATE_ID", &template)
        .with("PROBE_URL", HOME)
        .run_failing(master);
    assert!(output.contains("already in the state ALARM"), "{output}");
    assert_followed(&guide, &PAGES);
}

#[test]
#[ignore = "full/operations: slow"]
fn experiment_is_evaluated_action_by_action() {
    let site = &start_shop(1);
    site.run_with_aws(&Guide::read(&PAGES).step("Create a role", 1).into_script());

    let create = |actions: Value| {
        let target = json!({ "resourceType": "aws:ecs:task", "parameters": { "service": "db" }, "selectionMode": "ALL" });
        let template = json!({ "description": "test", "roleArn": "ROLE", "stopConditions": [{ "source": "none" }],
            "targets": { "db": target }, "actions": actions });

        let role =
            site.run_with_aws("aws iam get-role --role-name experiments --query Role.Arn --output text");
        let input = template.to_string().replace("ROLE", role.trim());
        let output = "--query experimentTemplate.id --output text";
        site.run_with_aws(&format!("aws fis create-experiment-template --cli-input-json '{input}' {output}"))
            .trim()
            .to_owned()
    };
    let loss = |duration: &str| {
        json!({ "actionId": "aws:ecs:task-network-packet-loss", "targets": { "Tasks": "db" },
            "parameters": { "duration": duration, "lossPercent": "100" } })
    };

    // The application recovers during the experiment, but only because the action has ended.
    let wait =
        json!({ "actionId": "aws:fis:wait", "parameters": { "duration": "PT8S" }, "startAfter": ["loss"] });
    let template = create(json!({ "loss": loss("PT6S"), "wait": wait }));
    assert!(
        site["master-1"]
            .run(&format!("barque drill experiment {template} --dry-run"))
            .contains(":task/default/")
    );

    let (_, junit) = drill(site, &format!("experiment {template} --probe {ORDERS}"));
    assert!(junit.contains("did not recover while the fault lasted"), "{junit}");
    assert!(drill(site, &format!("experiment {template} --probe {HOME}")).0);

    // The probe ends a long experiment, and nothing else does.
    let template = create(json!({ "loss": loss("PT12H") }));
    let report = drill_json(site, &format!("experiment {template} --max-recovery 14 --probe {ORDERS}"));
    assert!(report["aborted"].as_str().unwrap().contains("kept failing"), "{report}");
    site["master-1"].run(&format!("curl -sSf -m 5 {ORDERS}"));
}

#[test]
#[ignore = "full/operations: slow"]
fn task_drills_reach_the_application_and_expire_without_barque() {
    let site = &start_shop(1);
    let master = &site["master-1"];

    let report = drill_json(site, "cpu-stress web --duration 2");
    assert!(report["passed"] == true && report["checks"][0]["verdict"] == "skipped", "{report}");

    for (arguments, expected) in [
        (format!("blackhole-port web --port 5432 --egress --duration 6 --probe {HOME}"), true),
        (format!("blackhole-port web --port 5432 --egress --duration 6 --probe {ORDERS}"), false),
        (format!("blackhole-port web --port 8080 --duration 1 --probe {HOME}"), false),
        (format!("packet-loss db --percent 100 --duration 6 --probe {ORDERS}"), false),
        (
            format!(
                "kill-process db --process httpd --force --duration 40 --max-recovery 35 --probe {ORDERS}"
            ),
            true,
        ),
        (format!("stop-task db --duration 5 --max-failed-requests 0 --probe {ORDERS}"), false),
    ] {
        wait_for_shop(site, 1);
        assert_eq!(drill(site, &arguments).0, expected, "{arguments}");
    }

    let (has_passed, junit) = drill(site, "cpu-stress web --probe http://shop.test/missing");
    assert!(!has_passed && junit.contains("fails before the drill"), "{junit}");

    // The server redirects this path to `/cgi-bin/`, which it refuses.
    let (_, junit) = drill(site, "cpu-stress web --duration 1 --probe http://shop.test/cgi-bin");
    assert!(junit.contains("fails before the drill"), "{junit}");

    // A restarted agent ends the fault of its predecessor, long before the deadline.
    master.run("systemd-run --unit long barque drill blackhole-port web --port 8080 --duration 300 --yes");
    master.wait_until(&format!("! curl -sSf -m 1 {HOME}"));
    site["agent-1"].run("systemctl kill --signal KILL --kill-whom main barque-agent");
    wait_for_shop(site, 1);

    // All three are suspended first, because each would end the fault on the death of another.
    wait_for_shop(site, 1);
    let is_down = format!("! curl -sSf -m 1 {HOME}");
    master.run("systemd-run --unit drill barque drill agent-loss --duration 30 --yes");
    master.wait_until(&is_down);

    let units = [("agent-1", "barque-agent"), ("master-1", "drill"), ("master-1", "barque-server")];
    for (host, unit) in units {
        site[host].run(&format!("systemctl kill --signal STOP --kill-whom main {unit}"));
    }
    for (host, unit) in units {
        site[host].run(&format!("mkdir /run/systemd/system/{unit}.service.d; printf '[Service]\\nRestart=no' >/run/systemd/system/{unit}.service.d/no.conf
            systemctl daemon-reload; systemctl kill --signal KILL --kill-whom main {unit}"));
    }

    master.run(&is_down);
    site["agent-1"].run("! barque keepalived check");
    master.wait_until(&format!("curl -sSf -m 5 {ORDERS}"));
    site["agent-1"].run("barque keepalived check; ! systemctl is-active barque-agent");
}
