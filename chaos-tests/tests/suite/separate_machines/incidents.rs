//! Follows the recovery runbooks one after another on the same installation, because incidents come in series.

use super::site::{Site, ZONES, assert_followed, master_token};
use chaos_tests::binary;
use chaos_tests::machines::Machine;
use chaos_tests::machines::guide::Guide;
use std::fs;

/// The pages whose command blocks this scenario must all run.
pub(super) const PAGES: [&str; 4] = [
    "how-to/back-up.md",
    "how-to/manage-masters.md",
    "runbooks/master-disk-loss.md",
    "runbooks/quorum-loss.md",
];

/// The operator's copy of the backup key.
const KEY_COPY: &str = "/mnt/shared/backup.key";

#[test]
#[ignore = "full/machines: slow"]
fn installation_survives_a_series_of_incidents() {
    let guide = &Guide::read(&[&PAGES[..], &["how-to/install.md"]].concat());
    let site = &mut Site::new(binary::path());
    site.install(guide);
    guide.save_transcript("installation");
    site.check("the installation", &["master-1", "master-2", "master-3"]);

    guide.step("Create the backup key", 1).run(&site["master-1"]);
    site["master-1"].run(&format!("cp backup.key {KEY_COPY}"));
    guide.step("Enable backups", 1).run(&site["master-1"]);
    back_up(guide, &site["master-2"]);
    let backed_up = site.records.clone();

    lose_disks(guide, site);
    replace_masters(guide, site);
    lose_quorum_twice(guide, site);
    // The newest backup predates both recoveries, so it knows nothing of the agents' current Raft cluster.
    site.records = backed_up;
    lose_all_masters(guide, site);
    move_and_remove_masters(guide, site);
    guide.save_transcript("incidents");
    assert_followed(guide, &PAGES);
}

fn back_up(guide: &Guide, master: &Machine) {
    master.run(&format!("cp {KEY_COPY} backup.key"));
    let output = guide.step("Create and verify a backup", 1).run(master);
    assert!(output.contains("The backup is valid"), "{output}");
}

/// Flips a bit in the master's log, and waits until the master reports the damage.
fn damage_log(master: &Machine) {
    master.run("systemctl stop barque-server; journalctl --rotate --vacuum-time 1s");
    let file = master.run("ls /var/lib/barque/server/raft/log/*.raftlog | head -1");
    let mut bytes = fs::read(master.path(file.trim())).unwrap();
    // The header is shorter than this, and later records follow.
    bytes[100] ^= 1;
    fs::write(master.path(file.trim()), bytes).unwrap();
    master.run("systemctl start --no-block barque-server");
    master.wait_until("journalctl --unit barque-server | grep 'is damaged.*barque master replace'");
}

/// Follows the runbook for damaged data.
fn repair(guide: &Guide, master: &Machine) {
    damage_log(master);
    guide.step("The data is damaged", 1).run(master);
    guide.step("Check the result", 1).repeat(master);
}

fn lose_disks(guide: &Guide, site: &mut Site) {
    let masters = ["master-1", "master-2", "master-3"];
    repair(guide, &site["master-1"]);
    site.check("damage to the first master's log", &masters);

    site.add("master-1", "10.0.1.10");
    let output = guide.step("The disk or the host is new", 1).run(&site["master-2"]);
    let join = guide.step("The disk or the host is new", 2).with("NAME", "master-1");
    join.with("MASTER_TOKEN", master_token(&output)).run(&site["master-1"]);
    site["master-1"].wait_until("barque backup ls");
    site.check("the loss of the first master's host", &masters);
}

/// Ends with masters on the hosts `master-2`, `master-3` and `master-4`.
fn replace_masters(guide: &Guide, site: &mut Site) {
    let masters = ["master-2", "master-3", "master-4"];
    site.destroy("master-1");
    site.add("master-4", "10.0.4.10");
    let output = guide.step("Add a master", 1).run(&site["master-2"]);
    let token = master_token(&output);
    guide.step("Add a master", 2).with("ZONE", ZONES[0]).with("MASTER_TOKEN", token).run(&site["master-4"]);
    let replace = guide.step("Replace a master with another host", 1);
    replace.with("OLD_NAME", "master-1").with("NEW_NAME", "master-4").run(&site["master-2"]);
    site["master-4"].wait_until("barque backup ls");
    site.check("the replacement of a dead master", &masters);

    // The only master that this one was configured to join no longer exists.
    repair(guide, &site["master-2"]);
    site.check("damage to the log of a master whose seed is gone", &masters);

    damage_log(&site["master-3"]);
    guide.step("Replace a master on the same host", 1).with("OLD_NAME", "master-3").run(&site["master-2"]);
    let join = guide.step("Replace a master on the same host", 2).with("NEW_NAME", "master-3b");
    join.with("MASTER_TOKEN", token).run(&site["master-3"]);
    site.check("a replacement on the same host", &masters);

    // The same, with the command that the master's error recommends.
    damage_log(&site["master-3"]);
    site["master-3"].run(
        "systemctl stop barque-server; rm -r /var/lib/barque/server
        sed -i s/master-3b/master-3c/ /etc/barque/server.toml; systemctl start barque-server",
    );
    site["master-2"].run("barque master replace --old master-3b master-3c");
    site.check("`barque master replace` on the same host", &masters);

    site["master-2"].run("(barque restore --force --key-file backup.key /mnt/shared/barque 2>&1 || true) | grep 'still has a quorum'");
}

/// Follows "After recovery" with the join command in `output`.
fn rejoin(guide: &Guide, site: &Site, output: &str, hosts: [(&str, &str); 2]) {
    for (host, zone) in hosts {
        guide
            .step("After recovery", 1)
            .with("ZONE", zone)
            .with("MASTER_TOKEN", master_token(output))
            .run(&site[host]);
    }
    guide.step("After recovery", 2).repeat(&site[hosts[0].0]);
}

fn lose_quorum_twice(guide: &Guide, site: &mut Site) {
    let masters = ["master-2", "master-3", "master-4"];
    site.destroy("master-2");
    site.machine_mut("master-3").power_off();
    let output = guide.step("Recover from a surviving master", 1).run(&site["master-4"]);
    site.check("a recovery", &["master-4"]);
    // One host is new, and the other returns with the data of the abandoned cluster.
    site.add("master-2", "10.0.2.10");
    site.machine_mut("master-3").power_on();
    rejoin(guide, site, &output, [("master-2", ZONES[1]), ("master-3", ZONES[2])]);
    site["master-2"].wait_until("barque backup ls");
    site.check("adding masters to the recovered one", &masters);

    // This survivor has never been a member of the first Raft cluster.
    site.destroy("master-3");
    site.destroy("master-4");
    let output = guide.step("Recover from a surviving master", 1).run(&site["master-2"]);
    site.add("master-3", "10.0.3.10");
    site.add("master-4", "10.0.4.10");
    rejoin(guide, site, &output, [("master-3", ZONES[2]), ("master-4", ZONES[0])]);
    site.check("a second recovery", &masters);
}

/// Ends with masters on the hosts `master-5`, `master-6` and `master-7`.
fn lose_all_masters(guide: &Guide, site: &mut Site) {
    let masters = ["master-5", "master-6", "master-7"];
    for host in ["master-2", "master-3", "master-4"] {
        site.destroy(host);
    }
    site.add("master-5", "10.0.4.10");
    site["master-5"].run(&format!("cp {KEY_COPY} backup.key"));
    let output = guide.step("Restore from a backup", 1).run(&site["master-5"]);
    site.add("master-6", "10.0.6.10");
    site.add("master-7", "10.0.7.10");
    rejoin(guide, site, &output, [("master-6", ZONES[1]), ("master-7", ZONES[2])]);
    back_up(guide, &site["master-6"]);
    site.check("a restore", &masters);

    repair(guide, &site["master-5"]);
    for host in masters {
        site.machine_mut(host).power_off();
    }
    for host in masters {
        site.machine_mut(host).power_on();
    }
    site.check("damage to the restored master's log, and a power failure", &masters);
}

fn move_and_remove_masters(guide: &Guide, site: &mut Site) {
    let moved = &site["master-6"];
    moved.run("ip address delete 10.0.6.10/16 dev eth0; ip address add 10.0.6.11/16 dev eth0");
    let change = guide.step("Change a master's address", 1);
    change.with("OLD_ADDRESS", "10.0.6.10").with("NEW_ADDRESS", "10.0.6.11").run(moved);
    site["master-5"].wait_until("barque status | grep 10.0.6.11");
    site.check("an address change", &["master-5", "master-6", "master-7"]);

    guide.step("Transfer leadership", 1).with("NAME", "master-7").run(&site["master-5"]);
    assert_eq!(site.json("master-7", "status")["leader"], "master-7");
    guide.step("Remove a master", 1).run(&site["master-7"]);
    site["master-5"].wait_until("barque user ls");
    let status = site["master-5"].run("barque status || [ $? = 3 ]");
    assert!(status.contains("master-6") && !status.contains("master-7"), "{status}");
}

/// Uses a hand-written configuration and the shipped unit, with backups in directories that hardening could hide.
#[test]
#[ignore = "full/machines: slow"]
fn restores_as_root_with_hand_written_configuration() {
    let configure = |to: &str| {
        format!(
            "id barque || useradd --system --home-dir /var/lib/barque --shell /usr/sbin/nologin barque
            mkdir -p /etc/barque {to}; chmod 777 {to}; (umask 077; echo key > /etc/barque/backup.key)
            host='name = \"master-1\"\nzone = \"a\"\nraft_addr = \"10.0.1.10:7020\"
            control_addr = \"10.0.1.10:7010\"\naws_addr = \"10.0.1.10:7030\"'
            printf '%s\\n' \"$host\" 'data_dir = \"/var/lib/barque/server\"' 'authority = \"/etc/barque/authority.pem\"' \\
                [[masters]] \"$host\" [backup] 'to = \"{to}\"' 'key_file = \"/etc/barque/backup.key\"' > /etc/barque/server.toml"
        )
    };
    let client = "export BARQUE_IDENTITY=/mnt/shared/ann.pem BARQUE_ENDPOINT=https://10.0.1.10:7010";
    let site = &mut Site::new(binary::path());
    site.add("master-1", "10.0.1.10");
    site["master-1"].run(
        "mkdir /etc/barque; cd /etc/barque; barque authority create authority.pem
        barque authority operator ann --root > /mnt/shared/ann.pem",
    );
    for to in ["/var/tmp/backups", "/home/backups", "/mnt/shared/backups"] {
        let master = &site["master-1"];
        master
            .run(&format!("{}; chown barque /etc/barque/*; systemctl restart barque-server", configure(to)));
        master.wait_until(&format!("{client}; barque cluster create kept"));
        master.run(&format!("{client}; ls {to}/$(barque backup create)"));
    }

    site.add("master-1", "10.0.1.10");
    let master = &site["master-1"];
    master
        .run(&format!("{}; barque restore; systemctl start barque-server", configure("/mnt/shared/backups")));
    master.wait_until(&format!("{client}; barque cluster ls | grep kept"));

    // A restore over a working master discards later writes, but only on request.
    master.run("barque backup create; barque cluster create later");
    assert!(master.try_run("barque restore").unwrap_err().contains("pass --force"));
    master.run("barque cluster ls | grep later; barque restore --force; ls -d /var/lib/barque/server/previous-*/raft");
    let clusters = master.run("barque cluster ls");
    assert!(clusters.contains("kept") && !clusters.contains("later"), "{clusters}");
}
