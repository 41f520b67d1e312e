//! Follows the guide to PostgreSQL while `pgbench` runs, and counts the committed transactions that each event loses.

use super::site::{Site, assert_followed};
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::machines::guide::Guide;
use chaos_tests::machines::{Machine, SHARED_DIR};
use chaos_tests::need::{self, Need, require};
use chaos_tests::{binary, report};
use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

/// The pages whose command blocks this scenario must all run.
pub(super) const PAGES: [&str; 1] = ["how-to/run-postgresql.md"];

const IMAGE: &str = "postgres-from-host:1";
/// The instance that loses power is last, so that no client waits for it.
const HOSTS: &str = "10.0.1.20,10.0.3.20,10.0.2.20";

/// Each transaction also adds a row that names its session.
const TRANSACTION: &str = r"\set account random(1, 100000)
BEGIN;
UPDATE pgbench_accounts SET abalance = abalance + 1 WHERE aid = :account;
INSERT INTO ledger VALUES (:run || '-' || :client_id, now());
END;";

/// Repeats short runs, because a run ends when it loses its connections. The log has each acknowledged transaction.
const LOAD: &str = r#"while [ -e /run/load ]; do
    run=$(date +%s%3N)
    pgbench -n -c 2 -R 200 -T 2 -f /tmp/transaction.sql -D run=$run -l --log-prefix /tmp/log/$run \
        "tcp_user_timeout=2000 keepalives_idle=1 keepalives_interval=1" || sleep 0.05
done"#;

/// Returns three masters, each with a backup directory of its own, three agents, and a client.
fn install() -> Site {
    let mut site = Site::new(binary::path());
    for number in 1..=3 {
        site.add_master(number);
        site[&format!("master-{number}")].run("install -d -o barque -m 700 /srv/backups");
    }
    (1..=3).for_each(|number| site.add_agent(number));
    site.add_client("client", "10.0.9.10");

    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("python/postgres_image.py");
    let made = Command::new(need::python())
        .arg(script)
        .arg(site.shared_dir())
        .arg(IMAGE)
        .output_with_timeout()
        .unwrap();
    assert!(made.status.success(), "{made:?}");

    site["master-1"].run(&format!(
        "head -c 32 /dev/urandom | base64 > backup.key
        barque config set backup.to=/srv/backups backup.key_file=backup.key
        barque image load {SHARED_DIR}/postgres.tar
        barque context export > {SHARED_DIR}/context.toml"
    ));
    site["client"].run(&format!(
        r#"dpkg --install {}
        barque context import production < {SHARED_DIR}/context.toml
        cp -a /dev/null /dev/urandom {SHARED_DIR}/postgres/dev
        for program in psql pgbench; do
            cat > /usr/local/bin/$program <<EOF
#!/bin/sh
export PGHOST={HOSTS} PGUSER=postgres PGCONNECT_TIMEOUT=2 PGPASSWORD=\${{PGPASSWORD:-\$(cat /run/password)}}
exec chroot {SHARED_DIR}/postgres $(cd {SHARED_DIR}/postgres; echo usr/lib/postgresql/*/bin)/$program "\$@"
EOF
            chmod +x /usr/local/bin/$program
        done"#,
        site.package
    ));
    site
}

fn query(client: &Machine, sql: &str) -> String {
    client.wait_until(&format!("psql -Atc \"{sql}\"")).trim().to_owned()
}

/// Waits until a server that started after `time` has committed transactions of the load, and returns the time.
fn wait_for_commits(client: &Machine, time: &str) -> String {
    let start = "pg_postmaster_start_time()";
    let sql = format!("select count(*) > 200 from ledger where at > {start} and {start} > '{time}'");
    client.wait_until(&format!("psql -Atc \"{sql}\" | grep -x t"));
    query(client, "select now()")
}

/// Starts the load with empty logs, and returns the time at which it is under way.
fn start_load(client: &Machine) -> String {
    query(client, "truncate ledger");
    client.run(&format!(
        "rm -rf {SHARED_DIR}/postgres/tmp/log; mkdir {SHARED_DIR}/postgres/tmp/log; touch /run/load
        systemd-run --unit load sh {SHARED_DIR}/load.sh"
    ));
    wait_for_commits(client, "epoch")
}

/// Ends the load once a server that started after `time` serves it. Reports the longest time between two commits, and
/// returns when each acknowledged transaction that the database lacks was committed, in Unix microseconds.
fn finish_load(client: &Machine, event: &str, time: &str) -> Vec<u64> {
    wait_for_commits(client, time);
    client.wait_until("rm -f /run/load; ! systemctl is-active load");

    let ledger = query(client, "select session, count(*) from ledger group by session");
    let rows = ledger.lines().filter_map(|line| line.split_once('|'));
    let mut stored: BTreeMap<String, u64> =
        rows.map(|(session, count)| (session.into(), count.parse().unwrap())).collect();

    // A session commits in order, so the database has the first of its transactions and lacks the rest.
    let mut commits_us = Vec::new();
    let mut lost_us = Vec::new();
    for line in client.run(&format!("cd {SHARED_DIR}/postgres/tmp/log; grep -H . *")).lines() {
        let (file, record) = line.split_once(':').unwrap();
        let fields: Vec<u64> = record.split(' ').map(|field| field.parse().unwrap()).collect();
        let at_us = fields[4] * 1_000_000 + fields[5];
        commits_us.push(at_us);

        match stored.entry(format!("{}-{}", file.split('.').next().unwrap(), fields[0])).or_default() {
            0 => lost_us.push(at_us),
            count => *count -= 1,
        }
    }

    commits_us.sort_unstable();
    let downtime_ms = commits_us.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap() / 1000;
    report::print(&format!(
        "{event}: {} of {} committed transactions lost, down for {downtime_ms} ms",
        lost_us.len(),
        commits_us.len()
    ));
    lost_us
}

#[test]
#[ignore = "full/machines: slow"]
fn postgresql_loses_only_what_followed_its_last_backup() {
    require(&[Need::Programs(&["pgbench"])]);
    let site = &mut install();
    let guide = Guide::read(&PAGES);
    std::fs::write(site.shared_dir().join("postgres/tmp/transaction.sql"), TRANSACTION).unwrap();
    std::fs::write(site.shared_dir().join("load.sh"), LOAD).unwrap();

    let client = &site["client"];
    guide.step("Start the server", 1).with("INSTANCE", "agent-1").run(client);
    guide.step("Start the server", 2).with("IMAGE", IMAGE).run(client);
    guide.step("Start the server", 3).run(client);
    guide.step("Connect", 1).with("HOSTS", HOSTS).run(client);
    client.run("barque secret get postgres/password > /run/password; pgbench --initialize --scale 5 --quiet");
    query(client, "create table ledger (session text, at timestamptz)");

    let time = start_load(client);
    site["agent-1"].run("kill -KILL $(pgrep --oldest --exact postgres)");
    assert_eq!(finish_load(client, "crash", &time), [0; 0]);

    let time = start_load(client);
    guide.step("Deploy a change", 1).run(client);
    assert_eq!(finish_load(client, "redeployment", &time), [0; 0]);

    let time = start_load(client);
    let drained =
        guide.step("Retire the host", 1).with("INSTANCE", "agent-1").with("TARGET", "agent-2").run(client);
    assert!(drained.contains("moved pgdata to agent-2") && drained.contains("DRAINING"), "{drained}");
    assert_eq!(finish_load(client, "drain with a move", &time), [0; 0]);
    site["agent-1"].run("! find /var/lib/barque* -name PG_VERSION | grep .");

    lose_host(site, &guide);
    assert_followed(&guide, &PAGES);
}

/// Backs the database up under load, and then loses its host together with the master that made the backup.
fn lose_host(site: &mut Site, guide: &Guide) {
    let time = start_load(&site["client"]);
    let backup_us: u64 = site["client"].run("date +%s%6N").trim().parse().unwrap();
    let backed_up = guide.step("Back it up", 1).run(&site["master-1"]);
    report::print(backed_up.lines().next().unwrap());
    assert!(backed_up.contains("master-1,master-2,master-3"), "{backed_up}");

    site.machine_mut("agent-2").power_off();
    site.machine_mut("master-1").power_off();
    let client = &site["client"];
    client.wait_until("barque volume ls | grep pgdata | grep -i disconnected");
    client.wait_until("barque service show postgres | grep 'volume pgdata'");
    guide.step("Recover from the loss of the host", 1).run(client);

    let restored = guide.step("Recover from the loss of the host", 2).with("TARGET", "agent-3").run(client);
    assert!(restored.contains("the previous data stays on agent-2"), "{restored}");
    let lost_us = finish_load(client, "loss of the host and of a master, with a restore", &time);
    assert!(lost_us.iter().all(|at_us| *at_us > backup_us), "a transaction from before the backup is lost");

    // The boot ID is as old as the boot, so a newer file would show that a second server has run.
    site.machine_mut("agent-2").power_on();
    let client = &site["client"];
    client.wait_until("barque volume ls agent-2 | grep pgdata.g | grep -- ' -$'");
    site["agent-2"].run(
        r#"data=$(dirname "$(find /var/lib/barque* -name postmaster.opts)")
        [ -e "$data/PG_VERSION" ]
        [ -z "$(find "$data" -newer /run/boot_id; pgrep --exact postgres)" ]"#,
    );
    assert_eq!(query(client, "select count(*) from pgbench_accounts"), "500000");
}
