//! Encrypted task traffic on installed machines. `python/wireguard.py` examines the packets.

use super::routine::{install, publish};
use super::site::agent_token;
use chaos_tests::machines::{Machine, Network, SHARED_DIR};
use chaos_tests::{binary, image, report};
use serde_json::json;

const IS_CONFINED: &str =
    "nft list ruleset | grep wg-barque; ip route | grep '^unreachable 10.178'; ip rule | grep 4789";
const IS_OPEN: &str =
    "! nft list ruleset | grep wg-barque && ! ip route | grep unreachable && ! ip rule | grep 4789";

fn boot(network: &Network, name: &str, address: &str) -> Machine {
    let machine = network.boot(name, address);
    machine.copy_in(binary::path(), "/usr/bin/barque");
    machine
}

/// `cargo xtask wireguard` also runs this test on a kernel that has WireGuard.
#[test]
#[ignore = "ci: needs root and mmdebstrap"]
fn init_encrypts_task_traffic_if_the_kernel_allows_it() {
    let network = Network::start();
    let machine = boot(&network, "master-1", "10.0.1.10");
    let has_wireguard = machine.try_run("ip link add probe type wireguard; ip link delete probe").is_ok();

    let output = machine.run("barque init --agent");
    let status = machine.run("barque status | grep 'task traffic' || true");
    report::print(status.trim());

    assert_eq!(status.contains("encrypted (WireGuard)"), has_wireguard, "{status}");
    assert_eq!(output.contains("will not be encrypted"), !has_wireguard, "{output}");
    if has_wireguard {
        assert_joined_host_uses_the_tunnel(&network, &machine);
        machine.run("barque uninstall; ! ip link show wg-barque && ! ip rule | grep 4789");
    } else {
        assert!(machine.try_run("barque network encrypt").unwrap_err().contains("master-1"));
        machine.wait_until("barque network encrypt --force; barque status | grep 'master-1 lacks WireGuard'");
    }
}

/// `master` reaches a task on a host that has joined, also after a reboot has given that host a new key.
fn assert_joined_host_uses_the_tunnel(network: &Network, master: &Machine) {
    let mut agent = boot(network, "agent-1", "10.0.2.20");
    agent.run(&format!("barque join --zone far {}", agent_token(&master.run("barque join-token"))));

    let dir = network.shared_dir();
    let archive = image::archive_with_command(&dir, &["serve", "80", "1"]);
    let container = json!({"name": "main", "image": image::name(&dir), "memory": 32});
    let constraint = json!({"type": "memberOf", "expression": "attribute:ecs.availability-zone == far"});
    let definition = json!({"family": "web", "networkMode": "awsvpc", "containerDefinitions": [container],
        "placementConstraints": [constraint]});
    master.run(&format!(
        "barque image load {SHARED_DIR}/{}; echo '{definition}' | barque taskdef register -
        barque service create web --taskdef web",
        archive.file_name().unwrap().display()
    ));

    // The switch rejects VXLAN, so a response can have passed only through the tunnel.
    let chain = "chain forward { type filter hook forward priority 0; udp dport 4789 counter drop; };";
    let filtered = network.command("nft").arg(format!("table bridge clear {{ {chain} }}")).status().unwrap();
    assert!(filtered.success());

    let request = r"curl -sSf -m 5 $(barque task ls -o json | grep -oE '10\.178\.[0-9]+\.[0-9]+' | head -n 1) | grep hello";
    master.wait_until(request);
    report::print("a task on a joined host responds through WireGuard");

    agent.reboot();
    master.wait_until(request);

    let rules = network.command("nft").arg("list table bridge clear").output().unwrap();
    assert!(String::from_utf8_lossy(&rules.stdout).contains("packets 0 "), "{rules:?}");
}

/// Without WireGuard, the forced setting still installs the rules that keep clear text off the network.
#[test]
#[ignore = "full/operations: slow"]
fn host_that_must_encrypt_keeps_task_addresses_off_its_default_route() {
    let site = &mut install(1, 1);
    publish(site, &site.load_image());
    let master = &site["master-1"];
    let agent = &site["agent-1"];

    master.run("barque network encrypt --off");
    agent.run("systemctl stop barque-agent");
    master.wait_until("barque network encrypt 2>&1 | grep 'agent-1 is disconnected'");
    agent.run("systemctl start barque-agent");
    master.wait_until("barque status | grep '1 connected'");

    master.run("barque network encrypt --force");
    agent.wait_until(IS_CONFINED);
    if agent.try_run("ip link show wg-barque").is_err() {
        master.wait_until("barque run web 2>&1 | grep -e ATTRIBUTE -e wireguard-key");
    }

    master.run("systemctl stop barque-server");
    site.machine_mut("agent-1").power_off();
    site.machine_mut("agent-1").power_on();
    site["agent-1"].wait_until(IS_CONFINED);
    site.machine_mut("agent-1").reboot();
    site["agent-1"].wait_until(IS_CONFINED);

    site["master-1"].run("systemctl start barque-server");
    site["master-1"].wait_until("barque network encrypt --off");
    site["agent-1"].wait_until(IS_OPEN);
}

#[test]
#[ignore = "full/operations: slow"]
fn installation_on_loopback_turns_encryption_off_again() {
    let machine = boot(&Network::start(), "laptop", "10.0.1.10");
    machine.run("systemd-run --property Delegate=yes --setenv HOME=$HOME --working-directory /srv barque dev --masters 1 --agents 1 --runtime oci");
    machine.wait_until("barque status | grep '1 connected'");

    machine.run("barque network encrypt --force");
    machine.wait_until("nft list ruleset | grep wg-barque");

    machine.run("barque network encrypt --off");
    machine.wait_until(IS_OPEN);
}
