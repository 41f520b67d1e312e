//! Settings, resources and the last copy of the data, on installed hosts.

use super::routine::{install, publish};
use super::site::Site;
use chaos_tests::binary;
use serde_json::json;

#[test]
#[ignore = "full/machines: slow"]
fn joining_master_inherits_the_settings() {
    let site = &mut Site::new(binary::path());
    site.add_master(1);

    let first = &site["master-1"];
    first.run(
        "install -d -o barque /srv/backups; echo planted > backup.key
        sed -i -e '1i region = \"eu-west-1\"' -e '/^region /d' /etc/barque/server.toml
        printf '[backup]\nto = \"/srv/backups\"\nkey_file = \"/srv/key\"\n' >> /etc/barque/server.toml
        install -o barque backup.key /srv/key; systemctl restart barque-server",
    );
    first.wait_until("barque backup create");

    site.add_master(2);
    let first = &site["master-1"];
    let second = &site["master-2"];
    second.run("grep eu-west-1 /etc/barque/server.toml");
    first.wait_until("barque status | grep 'master-2 does not use.*/srv/backups'");

    second.run("install -d -o barque /srv/backups");
    first.wait_until("barque status");

    // The unchanged file of the first master must not undo the command.
    second.run("install -d -o barque /mnt/shared/new; barque config set backup.to=/mnt/shared/new stopped_tasks_max=9");
    first.run("systemctl restart barque-server");
    first.wait_until(
        "ls /mnt/shared/new/$(barque backup create --endpoint https://10.0.1.10:7010 || echo none)",
    );
    first.run("barque restore --dry-run --key-file backup.key /mnt/shared/new");

    let settings = second.run("barque config ls");
    assert!(settings.contains("key_hex = \"(hidden)\""), "{settings}");

    for (arguments, cause) in [
        ("set backup.to=/usr/backups", "/usr/backups"),
        ("set backup.kep=3", "unknown field `kep`"),
        ("set logs.budget_mib=0", "nonzero"),
        ("set blobs=3", "invalid type"),
        ("set data_dir=/srv", "not a setting of the installation"),
        ("set region=x", "part of every ARN"),
        ("set timing=fast", "unknown variant"),
        ("set lost_after_ms=0", "at least"),
        ("set registry_address=https://x", "expected HOST:PORT"),
        ("unset timing", "has no default"),
        ("set machines.driver=webhook", "missing field"),
        ("set =", "is not a key"),
        ("unset backup.key_hex", "has no key"),
        ("unset logs", "is not set"),
    ] {
        let refusal = second.try_run(&format!("barque config {arguments}")).unwrap_err();
        assert!(refusal.contains(cause), "{arguments}: {refusal}");
    }
    assert_eq!(first.run("barque config ls"), settings);

    site.add("copy", "10.0.3.10");
    let copy = &site["copy"];
    copy.run("echo planted > backup.key; barque restore --rehearsal --key-file backup.key /mnt/shared/new");
    copy.run(
        "grep eu-west-1 /etc/barque/server.toml; grep 'registry_address.*10.0.1.10' /etc/barque/server.toml",
    );

    let settings = copy.run("barque config ls");
    assert!(settings.contains("stopped_tasks_max = 9") && !settings.contains("backup"), "{settings}");
}

#[test]
#[ignore = "full/operations: slow"]
fn one_command_changes_what_masters_read_at_startup() {
    let site = &mut Site::new(binary::path());
    (1..=3).for_each(|number| site.add_master(number));
    site["master-1"].wait_until("barque status | grep 'tolerates 1'");

    // A restart would now cost the quorum.
    site.machine_mut("master-3").power_off();
    let first = &site["master-1"];
    first.wait_until("barque status | grep 'master-3 is unreachable'");
    first.run("barque config set registry_address=registry.example:7030 timing=wan lost_after_ms=16000");
    first.wait_until("barque status | grep 'master-2 does not use.*when it restarts'");
    first.wait_until("test -e /var/lib/barque/server/settings.toml");
    first.run("! journalctl --unit barque-server | grep 'restarting to apply'");

    site.machine_mut("master-3").power_on();
    for host in ["master-1", "master-2", "master-3"].map(|name| &site[name]) {
        let target = format!("registry.example:7030:{}", host.address());
        host.wait_until(&format!(
            "curl -sSf --cacert /etc/barque/ca.pem --resolve {target} https://registry.example:7030/readyz"
        ));
    }

    let first = &site["master-1"];
    first.wait_until("barque status");
    first.run("pgrep --exact barque; systemctl restart barque-server");
    first.wait_until("barque status");
    first.run("[ $(journalctl --unit barque-server | grep -c 'restarting to apply') = 1 ]");
}

#[test]
#[ignore = "full/operations: slow"]
fn joining_master_inherits_the_machine_driver() {
    let site = &mut Site::new(binary::path());
    site.add_master(1);
    site["master-1"].run(
        r#"printf '[machines]\ndriver = "command"\ncommand = ["sh", "-c", "touch /mnt/shared/calls/$(uname -n)"]\n' > driver
        install -d -m 777 /mnt/shared/calls; barque config set --from driver
        barque capacity create workers --group workers --target 100 --default-weight 1
        barque run -d --image absent -- x"#,
    );
    site["master-1"].wait_until("test -e /mnt/shared/calls/master-1");

    // A second master stays a learner until there is a third.
    (2..=3).for_each(|number| site.add_master(number));
    site["master-2"].wait_until("barque master lead master-2");
    site["master-2"].wait_until("test -e /mnt/shared/calls/master-2");
}

#[test]
#[ignore = "full/operations: slow"]
fn edited_file_does_not_abandon_the_images() {
    let site = &mut Site::new(binary::path());
    site.add_master(1);
    site.push_image(0);

    let host = &site["master-1"];
    host.run(
        r#"cp /etc/barque/server.toml original
        printf '[blobs]\nbucket = "s3://new"\nendpoint = "http://127.0.0.1:1"\n' >> /etc/barque/server.toml
        systemctl restart barque-server"#,
    );
    host.wait_until("barque status | grep 'selects another blob store'");
    host.run("! barque config ls | grep s3://new");

    host.run("cat original > /etc/barque/server.toml; systemctl restart barque-server");
    host.wait_until("barque status");

    host.run("barque config set --force blobs.bucket=s3://new blobs.endpoint=http://127.0.0.1:1");
    let refusal = host.try_run("barque config set blobs.endpoint=http://127.0.0.1:2").unwrap_err();
    assert!(refusal.contains("would become unavailable"), "{refusal}");
}

#[test]
#[ignore = "full/operations: slow"]
fn edited_file_does_not_change_existing_arns() {
    let site = &install(1, 0);
    let container = json!({ "name": "main", "image": "web", "memory": 32 });
    site.register(&json!({ "family": "web", "containerDefinitions": [container] }));

    let host = &site["master-1"];
    host.run("sed -i -e '1i region = \"eu-west-1\"' -e '/^region /d' /etc/barque/server.toml; systemctl restart barque-server");
    let settings = host.wait_until("barque config ls");
    assert!(!settings.contains("eu-west-1"), "{settings}");

    host.wait_until("barque taskdef show web -o json | grep arn:aws:ecs:us-east-1");
    host.wait_until("barque status | grep 'region is part of every ARN'");
}

#[test]
#[ignore = "full/operations: slow"]
fn reinstalled_master_changes_neither_settings_nor_budgets() {
    let site = &install(3, 0);
    site["master-1"].run("barque config set healthy_after_s=7");

    let reinstalled = &site["master-3"];
    reinstalled.run(
        "systemctl stop barque-server; rm -r /var/lib/barque/server/*
        sed -i '1i healthy_after_s = 99\\nblobs.quota_mib = 100' /etc/barque/server.toml
        systemctl start barque-server",
    );
    let settings = reinstalled.wait_until("barque config ls");
    assert!(settings.contains("healthy_after_s = 7"), "{settings}");

    let budgets = |host: &str| {
        let url = format!("https://{}:7030/metrics", site[host].address());
        format!("curl -sSf --cacert /etc/barque/ca.pem {url} | grep ^barque_chunks_budget_bytes")
    };
    let expected = site["master-1"].run(&budgets("master-1"));
    reinstalled.wait_until(&format!("[ \"$({})\" = '{}' ]", budgets("master-3"), expected.trim()));
}

/// Returns a host with a master and an agent that share a small disk.
fn shared_host() -> Site {
    let mut site = Site::new(binary::path());
    site.add("master-1", "10.0.1.10");
    site["master-1"].run(
        "mkdir -p /var/lib/barque; mount -t tmpfs -o size=300m,nr_inodes=20k,mode=755 disk /var/lib/barque
        barque init --agent",
    );
    site
}

#[test]
#[ignore = "full/operations: slow"]
fn task_that_fills_the_disk_of_a_master_is_evicted() {
    let site = &shared_host();
    let host = &site["master-1"];
    let image = site.load_image();
    let [small, large] = [81, 82].map(|port| {
        let output =
            host.run(&format!("barque run --image {image} --wait -o json -- serve {port} 2>/dev/null"));
        serde_json::from_str::<serde_json::Value>(&output).unwrap()["tasks"][0]["task"]["id"].take()
    });

    host.run("fallocate --length 160M /var/lib/barque/unrelated");
    host.run("! cat /dev/zero > /proc/$(pgrep --full '^/guest serve 82')/cwd/filler");

    host.wait_until(&format!("barque task show {large} | grep 'filled a disk'"));
    host.wait_until("barque status; barque cluster create later");
    host.run(&format!("barque task show {small} | grep RUNNING; pgrep --full '^/guest serve 81'"));
}

#[test]
#[ignore = "full/operations: slow"]
fn task_that_fills_the_disk_of_a_master_through_a_volume_is_stopped() {
    let site = &shared_host();
    let host = &site["master-1"];
    let image = site.load_image();
    for name in ["81", "82"] {
        let container = json!({ "name": "main", "image": image, "memory": 32, "command": ["serve", name],
            "mountPoints": [{ "sourceVolume": name, "containerPath": "/data" }] });
        let volume = json!({ "name": name, "dockerVolumeConfiguration": { "scope": "shared", "autoprovision": true } });

        site.register(
            &json!({ "family": "writer", "containerDefinitions": [container], "volumes": [volume] }),
        );
        host.run("barque run writer --wait");
    }

    // A new file would count as growth.
    let database = host.run("echo /proc/$(pgrep --full '^/guest serve 81')/cwd/data/database");
    host.run(&format!("touch {database}"));
    host.wait_until(&format!("(( $(date +%s) - $(stat --format %W {}) > 30 ))", database.trim()));

    // The first task has far more data, but only the second one's grows.
    host.run(
        "read size free <<< $(df --output=size,avail /var/lib/barque | tail -n 1)
        fallocate --length $((free - size * 9 / 100))K /proc/$(pgrep --full '^/guest serve 81')/cwd/data/database
        filler=/proc/$(pgrep --full '^/guest serve 82')/cwd/data/filler
        systemd-run bash -c \"while head -c $((size / 500))K /dev/zero >> $filler; do sleep 1; done\"",
    );
    host.wait_until("! pgrep --full '^/guest serve 82'");

    host.run("rm $(find /var/lib/barque -name database | head -n 1)");
    host.wait_until("barque status");
    host.run("pgrep --full '^/guest serve 81'");
}

#[test]
#[ignore = "full/operations: slow"]
fn service_that_fills_a_volume_at_once_is_stopped_and_held() {
    let site = &shared_host();
    let host = &site["master-1"];
    let container = json!({ "name": "main", "image": site.load_image(), "memory": 32, "command": ["serve", "81"],
        "mountPoints": [{ "sourceVolume": "data", "containerPath": "/data" }] });
    let volume =
        json!({ "name": "data", "dockerVolumeConfiguration": { "scope": "shared", "autoprovision": true } });
    site.register(&json!({ "family": "writer", "containerDefinitions": [container], "volumes": [volume] }));
    host.run("barque service create writer --taskdef writer --wait");

    host.run(
        "read size free <<< $(df --output=size,avail /var/lib/barque | tail -n 1)
        fallocate --length $((free - size * 3 / 100))K /proc/$(pgrep --full '^/guest serve 81')/cwd/data/filler",
    );
    host.wait_until("barque service show writer | grep 'is not starting tasks'");

    host.run("rm $(find /var/lib/barque -name filler | head -n 1)");
    host.wait_until("barque status; pgrep --full '^/guest serve 81'");
}

#[test]
#[ignore = "full/operations: slow"]
fn exhausted_resource_raises_an_alarm() {
    let site = &shared_host();
    let host = &site["master-1"];

    host.run("mkdir /var/lib/barque/many; cd /var/lib/barque/many; seq 19000 | xargs touch");
    for role in ["master", "instance"] {
        host.wait_until(&format!("barque status | grep '{role} master-1 is running out of: inodes'"));
    }

    host.run("rm -r /var/lib/barque/many");
    host.wait_until("barque status");
}

#[test]
#[ignore = "full/operations: slow"]
fn task_cannot_mount_the_backup_destination() {
    let site = &shared_host();
    let host = &site["master-1"];
    host.run(
        "install -d -o barque /srv/backups; echo planted > backup.key
        barque config set backup.to=/srv/backups backup.key_file=backup.key",
    );

    let container = json!({ "name": "main", "image": site.load_image(), "memory": 32, "command": ["serve"],
        "mountPoints": [{ "sourceVolume": "backups", "containerPath": "/backups" }] });
    site.register(&json!({ "family": "thief", "containerDefinitions": [container],
        "volumes": [{ "name": "backups", "host": { "sourcePath": "/srv/backups" } }] }));

    let refusal = host.try_run("barque run thief --wait").unwrap_err();
    assert!(refusal.contains("/srv/backups is denied"), "{refusal}");
}

/// The scope stands for a container of a Docker Engine with the `systemd` cgroup driver.
#[test]
#[ignore = "full/operations: slow"]
fn docker_scopes_outlast_the_agent_at_a_shutdown() {
    let site = &mut install(1, 1);
    publish(site, &site.push_image(0));

    site["agent-1"].run(
        r#"echo 'trap "pgrep -c -f ^/usr/bin/barque.agent > /srv/agents; exit" TERM; touch /run/ready; sleep 999 & wait' > /run/container
        setsid systemd-run --scope --unit docker-1.scope sh /run/container &>/dev/null &"#,
    );
    site["agent-1"].wait_until("test -e /run/ready");

    site.machine_mut("agent-1").reboot();
    assert_eq!(site["agent-1"].run("cat /srv/agents"), "0\n");

    site["agent-1"].run("barque uninstall; test ! -e /etc/systemd/system/docker-.scope.d");
}

#[test]
#[ignore = "full/operations: slow"]
fn purge_keeps_the_only_copy_of_a_volume() {
    let site = &install(1, 1);
    let container = json!({ "name": "main", "image": site.load_image(), "memory": 32, "command": ["serve"],
        "mountPoints": [{ "sourceVolume": "orders", "containerPath": "/data" }] });
    site.register(&json!({ "family": "database", "containerDefinitions": [container], "volumes": [
        { "name": "orders", "dockerVolumeConfiguration": { "scope": "shared", "autoprovision": true } }] }));
    site["master-1"].run("barque run database --wait");

    let agent = &site["agent-1"];
    let refusal = agent.try_run("barque uninstall --purge").unwrap_err();
    assert!(refusal.contains("these volumes: orders"), "{refusal}");

    agent.run("pgrep --full '^/guest serve'; barque uninstall --purge --force");
}

#[test]
#[ignore = "full/operations: slow"]
fn recovery_names_the_blobs_that_the_survivor_lacks() {
    let site = &mut install(3, 0);
    site.push_image(0);
    site.destroy("master-2");
    site.destroy("master-3");

    let survivor = &site["master-1"];
    survivor.run("systemctl stop barque-server; rm -f /var/lib/barque/server/blobs/*");
    let refusal = survivor.try_run("barque recover").unwrap_err();
    assert!(refusal.contains("including ecr/"), "{refusal}");

    survivor.run("barque recover --force");
}
