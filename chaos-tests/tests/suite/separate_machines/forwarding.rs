//! What an agent's host forwards, and what remains of its network after Barque is gone.

use super::site::Site;
use chaos_tests::binary;
use serde_json::json;

/// Prints the network settings that Barque changes.
const SETTINGS: &str =
    "grep . /proc/sys/net/ipv4/conf/*/forwarding; ip -4 -brief address; ls /sys/class/net; ip rule
    nft list ruleset; grep -c nsfs /proc/mounts || true";
/// A new network namespace inherits the setting of the test's host.
const DISABLE_FORWARDING: &str = "echo 0 | tee /proc/sys/net/ipv4/conf/*/forwarding";

#[test]
#[ignore = "ci: needs root and mmdebstrap"]
fn neighbour_reaches_only_published_ports() {
    let mut site = Site::new(binary::path());
    site.add_client("neighbour", "10.0.2.10");
    site.add("master-1", "10.0.1.10");
    let host = &site["master-1"];
    let neighbour = &site["neighbour"];

    // Nothing listens behind the second interface, so a connection that is forwarded there is refused.
    host.run(&format!(
        "{DISABLE_FORWARDING}; ip netns add behind; ip link add eth1 up type veth peer name eth0 netns behind
        ip address add 192.0.2.1/24 dev eth1; ip -n behind address add 192.0.2.2/24 dev eth0
        ip -n behind link set eth0 up; ip -n behind route add default via 192.0.2.1"
    ));
    host.wait_until("ip -brief link show eth1 | grep ' UP '");
    neighbour.run("ip route replace default via 10.0.1.10");
    let before = host.run(SETTINGS);

    host.run("barque init --agent");
    let image = site.load_image();
    for (mode, host_port) in [("bridge", 8080), ("awsvpc", 80)] {
        let container = json!({ "name": "main", "image": image, "memory": 32,
            "portMappings": [{ "containerPort": 80, "hostPort": host_port }] });
        site.register(&json!({ "family": mode, "networkMode": mode, "containerDefinitions": [container] }));
        host.run(&format!("barque service create {mode} --taskdef {mode} --healthy-after 0 --wait"));
    }

    let addresses = host.run(
        "for pid in $(pgrep --full '^/guest serve'); do nsenter -t $pid -n ip -4 -o address; done |
            grep -oP 'inet \\K10[0-9.]+'",
    );
    assert_eq!(addresses.lines().count(), 2, "{addresses}");

    let fetch = |address: &str| format!("curl -sS --max-time 2 http://{address}/ 2>&1");
    neighbour.wait_until(&fetch("10.0.1.10:8080"));
    for address in addresses.lines() {
        host.wait_until(&fetch(address));
    }
    for address in addresses.lines().chain(["192.0.2.2"]) {
        neighbour.run(&format!("{} | tee /dev/stderr | grep 'timed out'", fetch(address)));
    }

    host.run("sed -i '1i routed_sources = [\"10.0.2.0/24\"]' /etc/barque/agent.toml; systemctl restart barque-agent");
    for address in addresses.lines() {
        neighbour.wait_until(&fetch(address));
    }

    host.run(
        "systemd-run --unit dev --property KillMode=mixed --setenv HOME=/srv \\
            barque dev --runtime oci --masters 1 --agents 1 --data-dir /srv/dev --ports-from 21000",
    );
    host.wait_until("journalctl --unit dev | grep 'Barque is ready'");
    host.run("systemctl stop dev");
    for address in addresses.lines() {
        neighbour.run(&fetch(address));
    }

    host.run("sed -i 1d /etc/barque/agent.toml; systemctl restart barque-agent");
    for address in addresses.lines() {
        neighbour.wait_until(&format!("{} | grep 'timed out'", fetch(address)));
    }

    host.run("barque uninstall");
    assert_eq!(host.run(SETTINGS), before);

    // A hypervisor has its network cards in bridges.
    for (card, bridge, address) in [("eth0", "br-lan", "10.0.1.10/16"), ("eth1", "br1", "192.0.2.1/24")] {
        host.run(&format!(
            "ip link add {bridge} address $(cat /sys/class/net/{card}/address) up type bridge
            ip address flush {card}; ip link set {card} master {bridge}; ip address add {address} dev {bridge}"
        ));
    }

    host.run("barque init --agent");
    site.load_image();
    neighbour.wait_until(&fetch("10.0.1.10:8080"));
    neighbour.run(&format!("{} | grep 'timed out'", fetch("192.0.2.2")));

    // A VPN or a hypervisor that starts after the agent enables forwarding like this.
    let is_forwarded = format!("{} | grep 'connect to server'", fetch("192.0.2.2"));
    host.run("sysctl -w net.ipv4.ip_forward=1");
    neighbour.wait_until(&is_forwarded);

    host.run("barque uninstall");
    neighbour.run(&is_forwarded);
}

#[test]
#[ignore = "ci: needs root and mmdebstrap"]
fn last_dev_installation_restores_the_network() {
    let mut site = Site::new(binary::path());
    site.add("laptop", "10.0.1.10");
    let host = &site["laptop"];
    host.run(DISABLE_FORWARDING);
    let before = host.run(SETTINGS);

    for (unit, options) in [("first", "--ports-from 21000"), ("second", "--ports-from 22000 --demo")] {
        host.run(&format!(
            "systemd-run --unit barque-{unit} --property KillMode=mixed --setenv HOME=/srv \\
                barque dev --runtime oci --masters 1 --agents 1 --data-dir /srv/{unit} {options}"
        ));
    }
    host.wait_until("nft list tables | grep barque0 && ip link show barque0");

    host.run("systemctl stop barque-first; ip link show barque0");
    host.run("systemctl stop barque-second");
    assert_eq!(host.run(SETTINGS), before);
}
