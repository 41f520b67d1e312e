//! Tests `barque init`, `barque join` and `barque uninstall` beyond the guide: without the package, with wrong
//! input, repeated, interrupted and in unusual orders.

use super::site::{agent_token, master_token};
use chaos_tests::machines::{Machine, Network};
use chaos_tests::{binary, image};
use serde_json::json;

/// The binary is outside the system directories, so the installer has to copy it.
const BINARY: &str = "/mnt/shared/barque";
/// Prints everything that an installation changes on a host.
const SNAPSHOT: &str = "find /etc/barque /var/lib/barque /run/barque /usr/local/bin /etc/systemd/system \
    -path '*barque*' 2>/dev/null | sort; getent passwd barque || true; nft list ruleset; \
    ip -brief -4 address; pgrep --full '^/guest' || true";

#[test]
#[ignore = "full/machines: slow"]
fn hosts_join_and_leave() {
    let network = Network::start();
    std::fs::copy(binary::path(), network.shared_dir().join("barque")).unwrap();
    let [mut first, second, third, worker] =
        [1, 2, 3, 4].map(|number| network.boot(&format!("host-{number}"), &format!("10.0.{number}.10")));
    let clean = worker.run(SNAPSHOT);

    // Kill the first run as soon as it has written the CA.
    first.run(&format!(
        "{BINARY} init & while kill -0 $! && [ ! -e /etc/barque/authority.pem ]; do sleep 0.02; done; kill -9 $! || true; wait"
    ));
    let output = first.run(&format!("{BINARY} init"));
    let for_masters = master_token(&output);
    let for_agents = agent_token(&output);
    check_rejections(&network, &first, &worker, (for_masters, for_agents));

    // The agent joins while there is one master. Two of the masters share a zone.
    worker.run(&format!("echo {for_agents} | {BINARY} join -"));
    second.run(&format!("{BINARY} join {for_agents}; {BINARY} join --master {for_masters}"));
    let joined =
        third.run(&format!("BARQUE_JOIN_TOKEN={for_masters} {BINARY} join --master --agent --zone b"));
    assert!(joined.contains("as a voter") && joined.contains("tolerates the failure of 1"), "{joined}");
    check_repetition(&first, &second, (for_masters, for_agents));
    check_secrets(&first, &[&first, &second, &worker]);
    check_wrong_cluster_and_unreadable_key(&third);

    worker.wait_until("[ $(wc -l < /var/lib/barque/agent/masters) = 3 ]");
    first.power_off();
    worker.run("systemctl restart barque-agent");
    worker.wait_until("curl -sSf http://127.0.0.1:7050/readyz");
    start_tasks(&network, &second, &worker);
    assert_fails(&third, "uninstall", "still installed");
    first.power_on();
    second.wait_until("barque status");

    worker.run("barque uninstall; [ -d /var/lib/barque/agent/oci ]");
    worker.run(&format!("{BINARY} join {for_agents}; barque uninstall --purge"));
    assert_eq!(worker.run(SNAPSHOT), clean);
    assert!(!second.run("barque instance ls").contains(worker.name()));
    check_grant_of_a_team(&second, &worker);

    first.run("barque uninstall");
    second.run("barque uninstall --purge");
    assert_fails(&third, "uninstall --purge", "the last copy");
    third.run("barque uninstall");
    // The last master resumes the installation, whereas one that has left creates another.
    assert!(third.run(&format!("{BINARY} init; barque service ls")).contains("web"));
    assert!(!first.run(&format!("{BINARY} init > /dev/null; barque service ls")).contains("web"));
    assert_fails(&first, &format!("join {for_agents}"), "another installation");
}

/// Asserts that a `barque` command fails with `cause`.
#[track_caller]
fn assert_fails(machine: &Machine, arguments: &str, cause: &str) {
    let output = machine.try_run(&format!("{BINARY} {arguments}")).unwrap_err();
    assert!(output.contains(cause), "{output}");
}

/// Checks that a failed preflight check names its cause and changes nothing.
fn check_rejections(
    network: &Network,
    master: &Machine,
    host: &Machine,
    (for_masters, for_agents): (&str, &str),
) {
    let before = host.run(SNAPSHOT);
    let forged = for_agents.replace("barque-join-", "barque-master-");
    for (arguments, cause) in [
        (format!("join {}", &for_agents[..for_agents.len() - 1]), "malformed"),
        (format!("join --master {for_agents}"), "admits only agents"),
        (format!("join --master {forged}"), "no master accepted"),
        (format!("join --master --name {} {for_masters}", master.name()), "already named"),
        (format!("join --master --address 10.9.9.9 {for_masters}"), "not an address of this host"),
        (format!("join --cluster web {for_agents}"), "barque join-token --cluster web"),
    ] {
        assert_fails(host, &arguments, cause);
    }
    host.run("mkdir /etc/ecs; echo ECS_CLUSTER=web > /etc/ecs/ecs.config");
    assert_fails(host, &format!("join {for_agents}"), "ECS_CLUSTER in ecs.config is web");
    host.run("rm -r /etc/ecs");
    host.run("systemd-run --unit blocker systemd-socket-activate --listen 7020 sleep infinity");
    host.wait_until("ss -Hltn 'sport = 7020' | grep .");
    assert_fails(host, "init", "is in use");
    host.run("systemctl stop blocker");
    network.partition(&[master], &[host]);
    assert_fails(host, &format!("join {for_agents}"), "allow TCP port 7010");
    network.reconnect();
    assert_eq!(host.run(SNAPSHOT), before);
}

/// Checks that repeating a command neither restarts a service nor changes a key.
fn check_repetition(first: &Machine, both_roles: &Machine, (for_masters, for_agents): (&str, &str)) {
    let state = "systemctl show --property MainPID barque-server barque-agent; barque env | grep KEY";
    let before = [first.run(state), both_roles.run(state)];
    first.run("barque init");
    both_roles.run(&format!("barque join --master --agent {for_masters}; barque join {for_agents}"));
    assert_eq!([first.run(state), both_roles.run(state)], before);
    assert_fails(first, "init --name other", "already set up");
    assert_fails(both_roles, "init", "has joined an existing installation");
}

/// Checks that a team's token admits a host to its cluster without roles, and again after a deregistration.
fn check_grant_of_a_team(master: &Machine, host: &Machine) {
    let name = host.name();
    let output = master.run("barque cluster create red > /dev/null; barque join-token --cluster red");
    let join = format!("{BINARY} join {}", agent_token(&output));

    host.run(&join);
    let instance = master.run(&format!("barque instance show {name} --cluster red -o json"));
    assert!(instance.contains("ecs.os-type"), "{instance}");
    assert!(!instance.contains("ingress-address") && !instance.contains("kubernetes-keys"), "{instance}");

    master.run(&format!("barque instance deregister {name} --cluster red --force"));
    host.wait_until("journalctl --unit barque-agent | grep 'has no grant'");
    host.run(&join);
    master.wait_until(&format!("barque instance ls --cluster red | grep {name}"));
    host.run("barque uninstall --purge");
}

/// Checks that no token or key is in a journal or in a file that other users can read.
fn check_secrets(master: &Machine, hosts: &[&Machine]) {
    let secret = master.run("eval \"$(barque env)\"; printf %s $AWS_SECRET_ACCESS_KEY");
    assert_eq!(secret.len(), 40);
    for host in hosts {
        let exposed = host.run(
            "journalctl --output cat; setpriv --reuid 65534 --regid 65534 --clear-groups \
             grep -rsh . /etc/barque /var/lib/barque || true",
        );
        for pattern in [secret.as_str(), "barque-join-", "barque-master-", "PRIVATE KEY"] {
            assert!(!exposed.contains(pattern), "{} exposes {pattern}", host.name());
        }
    }
}

fn check_wrong_cluster_and_unreadable_key(host: &Machine) {
    host.run("barque doctor; chown root /etc/barque/authority.pem");
    assert_fails(host, "doctor", "cannot read /etc/barque/authority.pem");
    host.run("chown barque /etc/barque/authority.pem; mkdir -p /etc/ecs; echo ECS_CLUSTER=web > /etc/ecs/ecs.config");
    assert_fails(host, "doctor", "grant is not for the cluster 'web'");
    host.run("rm /etc/ecs/ecs.config");
}

/// Runs a task with a published port on every agent, and waits for the one on `agent`.
fn start_tasks(network: &Network, master: &Machine, agent: &Machine) {
    let dir = network.shared_dir();
    let archive = image::archive(&dir);
    let container = json!({ "name": "main", "image": image::name(&dir), "memory": 32,
        "command": ["serve", "80", "1"], "portMappings": [{ "containerPort": 80, "hostPort": 8080 }] });
    std::fs::write(
        dir.join("web.json"),
        json!({ "family": "web", "containerDefinitions": [container] }).to_string(),
    )
    .unwrap();
    master.wait_until(&format!("barque image load /mnt/shared/{}", archive.file_name().unwrap().display()));
    master.run(
        "barque taskdef register /mnt/shared/web.json; barque service create web --taskdef web --count 3",
    );
    master.wait_until(&format!("curl -sSf http://{}:8080/", agent.address()));
}
