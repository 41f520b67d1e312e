//! The units and the maintainer scripts, under systemd and dpkg.

use super::{boot, package};
use chaos_tests::machines::{Machine, Network};

const UNITS: [&str; 2] = ["barque-server", "barque-agent"];

fn property(machine: &Machine, unit: &str, name: &str) -> String {
    machine.run(&format!("systemctl show --value --property {name} {unit}")).trim().to_owned()
}

fn wait_for_restart(machine: &Machine, unit: &str, old_pid: &str) {
    machine.wait_until(&format!(
        "systemctl is-active {unit}; test $(systemctl show --value --property MainPID {unit}) != {old_pid}"
    ));
}

/// Waits for more keep-alive messages than fit into one watchdog timeout, from the same process.
fn assert_survives_watchdog(machine: &Machine, unit: &str) {
    let pid = property(machine, unit, "MainPID");
    for _ in 0..7 {
        let last = property(machine, unit, "WatchdogTimestampMonotonic");
        machine.wait_until(&format!(
            "test $(systemctl show --value -p WatchdogTimestampMonotonic {unit}) != {last}"
        ));
    }
    assert_eq!(property(machine, unit, "MainPID"), pid, "{unit} was restarted");
}

/// Returns a machine that is a master and an agent.
fn start() -> (Network, Machine) {
    let network = Network::start();
    package("deb", &network.shared_dir());
    let machine = boot(&network, "host-1", "10.0.1.10");
    for unit in UNITS {
        assert_eq!(property(&machine, unit, "UnitFileState"), "disabled");
        machine.run(&format!(
            "mkdir /etc/systemd/system/{unit}.service.d
             printf '[Service]\\nWatchdogSec=15\\n' >/etc/systemd/system/{unit}.service.d/test.conf"
        ));
    }
    machine.run("barque init --agent");
    (network, machine)
}

#[test]
#[ignore = "full/machines: slow"]
fn systemd_restarts_only_failed_processes() {
    let (network, machine) = start();

    // A hung process is restarted.
    let pids = UNITS.map(|unit| property(&machine, unit, "MainPID"));
    machine.run(&format!("kill -STOP {}", pids.join(" ")));
    for (unit, pid) in UNITS.iter().zip(&pids) {
        wait_for_restart(&machine, unit, pid);
        machine.run(&format!("journalctl --unit {unit} | grep 'Watchdog timeout'"));
    }

    // Failures in quick succession do not reach a start limit.
    machine.run("mv /etc/barque/server.toml /tmp; systemctl kill barque-server");
    machine.wait_until("test $(systemctl show --value --property NRestarts barque-server) -gt 8");
    machine.run("mv /tmp/server.toml /etc/barque");
    machine.wait_until("barque cluster ls");

    // A master without a quorum and its agent become ready, and the watchdog leaves them running.
    let mut second = boot(&network, "host-2", "10.0.2.10");
    let mut third = boot(&network, "host-3", "10.0.3.10");
    let join = machine.run("barque join-token --master | grep -o 'barque join --master .*'");
    second.run(&join);
    third.run(&join);
    second.power_off();
    third.power_off();
    machine.run("systemctl restart barque-server barque-agent");
    assert_survives_watchdog(&machine, "barque-server");

    // So does a locked master, and the agent, which now reaches no master.
    machine.run(
        "sed -i '/^\\[encryption/d; /^passphrase/d' /etc/barque/server.toml
        printf '\\n[encryption]\\npassphrase = true\\n' >>/etc/barque/server.toml
        systemctl restart barque-server barque-agent",
    );
    assert_eq!(property(&machine, "barque-server", "StatusText"), "locked: run `barque unlock`");
    let locked = property(&machine, "barque-server", "MainPID");
    assert_survives_watchdog(&machine, "barque-agent");
    assert_eq!(property(&machine, "barque-server", "MainPID"), locked);
}

#[test]
#[ignore = "full/machines: slow"]
fn package_upgrade_and_removal_keep_master_and_data() {
    let (network, machine) = start();
    machine.run(
        "printf '\\n[operators]\\nupdates = true\\ncommands = true\\n' >>/etc/barque/agent.toml
        systemctl restart barque-agent",
    );
    let environment = machine.wait_until("barque instance run host-1 -- env");
    assert!(!environment.contains("NOTIFY_SOCKET") && !environment.contains("WATCHDOG"), "{environment}");

    // An upgrade restarts the agent but not the master.
    let [master, agent] = UNITS.map(|unit| property(&machine, unit, "MainPID"));
    let output = machine.run("dpkg --install /mnt/shared/barque_*.deb");
    assert!(output.contains("Restart the masters one at a time"), "{output}");
    wait_for_restart(&machine, "barque-agent", &agent);
    assert_eq!(property(&machine, "barque-server", "MainPID"), master);

    // An agent that updates itself remains the unit's main process.
    let agent = property(&machine, "barque-agent", "MainPID");
    let newer =
        chaos_tests::binary::relabeled(&network.shared_dir(), "9.9.9", *barque_codec::FEATURE_LEVEL.end());
    let newer = newer.file_name().unwrap().display();
    machine.wait_until("barque instance run host-1 -- true");
    machine.run(&format!("barque instance update-agent host-1 --binary /mnt/shared/{newer}"));
    machine.wait_until("test -e /usr/bin/barque.previous");
    assert_survives_watchdog(&machine, "barque-agent");
    assert_eq!(property(&machine, "barque-agent", "MainPID"), agent);

    // The package does not downgrade that binary.
    let output = machine.try_run("dpkg --install /mnt/shared/barque_*.deb").unwrap_err();
    assert!(output.contains("newer than this package"), "{output}");
    assert_eq!(machine.run("barque --version"), "barque 9.9.9\n");

    machine.run("dpkg --remove barque; test -z \"$(pgrep -x barque)\"; test ! -e /usr/bin/barque.previous");
    machine.run(
        "dpkg --purge barque; test ! -L /etc/systemd/system/multi-user.target.wants/barque-server.service",
    );
    machine.run("test -f /etc/barque/authority.pem; test -d /var/lib/barque/server/raft");
}
