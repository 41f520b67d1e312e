//! Follows the upgrade guide, and the runbooks for agents, credentials and services.

use super::site::{AGENTS, LIST_CONTAINERS, Site, ZONES, agent_token, assert_followed};
use barque_codec::FEATURE_LEVEL;
use chaos_tests::binary;
use chaos_tests::machines::guide::Guide;

/// The pages whose command blocks this scenario must all run.
pub(super) const PAGES: [&str; 5] = [
    "how-to/install.md",
    "how-to/upgrade.md",
    "runbooks/agent-data-directory.md",
    "runbooks/compromised-credentials.md",
    "runbooks/stuck-service.md",
];

const MASTERS: [&str; 3] = ["master-1", "master-2", "master-3"];
const OLD_VERSION: &str = "0.0.9";
const NEW_VERSION: &str = env!("CARGO_PKG_VERSION");

/// Both releases are relabeled copies of the current binary, so this tests procedures and not compatibility.
#[test]
#[ignore = "full/machines: slow"]
fn installation_is_upgraded_and_maintained() {
    let dir = tempfile::tempdir().unwrap();
    let guide = &Guide::read(&PAGES);
    let site = &mut Site::new(&binary::relabeled(dir.path(), OLD_VERSION, *FEATURE_LEVEL.end()));
    site.install(guide);
    site.check("the installation", &MASTERS);

    let old = site.package.clone();
    let new = site.build_package(&binary::relabeled(dir.path(), NEW_VERSION, FEATURE_LEVEL.end() + 1));
    upgrade_with_packages(guide, site, &new, NEW_VERSION);
    upgrade_with_packages(guide, site, &old, OLD_VERSION);
    upgrade_without_packages(guide, site, &old, &new);
    site.package = new;

    diagnose_stuck_service(guide, site);
    site.check_from_outside("master-1", &AGENTS);

    let tokens = guide.step("Get new join tokens", 1).run(&site["master-2"]);
    copy_move_and_delete_agent_directory(guide, site, agent_token(&tokens));
    site.check_from_outside("master-1", &AGENTS);

    revoke_credentials(guide, site);
    site.check_from_outside("master-1", &AGENTS[..2]);

    uninstall(guide, site);
    guide.save_transcript("maintenance");
    assert_followed(guide, &PAGES);
}

/// Waits until the process of each service on each host runs `version`.
fn wait_for_version(site: &Site, version: &str) {
    for (hosts, unit) in [(MASTERS, "barque-server"), (AGENTS, "barque-agent")] {
        for host in hosts {
            let pid = format!("$(systemctl show --value --property MainPID {unit})");
            site[host].wait_until(&format!("/proc/{pid}/exe --version | grep -F {version}"));
        }
    }
}

fn upgrade_with_packages(guide: &Guide, site: &mut Site, package: &str, version: &str) {
    for host in MASTERS.into_iter().chain(AGENTS) {
        guide.step("Upgrade with packages", 1).with("PACKAGE", package).run(&site[host]);
    }
    for host in MASTERS {
        guide.step("Upgrade with packages", 2).run(&site[host]);
        guide.step("Upgrade with packages", 3).repeat(&site[host]);
    }
    wait_for_version(site, version);
    site.check(&format!("installing the package of {version}"), &MASTERS);
}

fn upgrade_without_packages(guide: &Guide, site: &mut Site, old: &str, new: &str) {
    for host in AGENTS {
        guide.step("Allow remote updates", 1).run(&site[host]);
    }
    for host in MASTERS {
        guide.step("Allow remote updates", 2).run(&site[host]);
        site[host].wait_until("barque status");
    }
    site["master-1"].run(&format!(
        "dpkg --extract {old} old; dpkg --extract {new} new; mv new/usr/bin/barque /usr/local/bin/"
    ));
    guide.step("Upgrade the installation", 1).run(&site["master-1"]);
    wait_for_version(site, NEW_VERSION);
    guide.step("Roll back", 1).with("OLD_BINARY", "old/usr/bin/barque").run(&site["master-1"]);
    wait_for_version(site, OLD_VERSION);
    site.check("a rollback", &MASTERS);

    guide.step("Upgrade the installation", 1).run(&site["master-1"]);
    wait_for_version(site, NEW_VERSION);
    let output = guide.step("Finalize the upgrade", 1).run(&site["master-1"]);
    assert!(output.contains(&format!("feature level {} is active", FEATURE_LEVEL.end() + 1)), "{output}");
    site.check("an upgrade", &MASTERS);
}

fn diagnose_stuck_service(guide: &Guide, site: &Site) {
    let master = &site["master-1"];
    // The host port is in use on every instance.
    master.run("barque service create stuck --taskdef web");
    master.wait_until("barque service show stuck | grep 'unable to place'");
    let output = guide.step("A service is stuck", 1).with("NAME", "stuck").run_failing(master);
    assert!(output.contains("was unable to place a task") && output.contains("WHY NOT"), "{output}");
    master.run("barque service update stuck --count 0");
}

fn copy_move_and_delete_agent_directory(guide: &Guide, site: &mut Site, token: &str) {
    const FIND_REJECTION: &str = "journalctl --unit barque-agent | grep -i 'cop\\(y\\|ied\\)'";
    let archive = "tar --one-file-system --warning=no-file-changed --warning=no-file-ignored -C / -cf /mnt/shared/agent.tar";
    site["agent-1"].run(&format!("{archive} etc/barque var/lib/barque || [ $? = 1 ]"));
    site.add("agent-4", "10.0.4.20");
    let copy = &site["agent-4"];
    copy.run("tar -C / -xf /mnt/shared/agent.tar; systemctl enable --now --no-block barque-agent");
    copy.wait_until(FIND_REJECTION);
    let join =
        guide.step("The directory was copied or moved", 1).with("NAME", "agent-4").with("ZONE", ZONES[0]);
    let joined = join.with("AGENT_TOKEN", token).run(copy);

    copy.run(
        "systemctl stop barque-agent; journalctl --rotate --vacuum-time 1s; cd /var/lib/barque
        cp -ax agent moved; mv agent original; mv moved agent; systemctl start --no-block barque-agent",
    );
    copy.wait_until(FIND_REJECTION);
    guide.step("The directory was copied or moved", 2).run(copy);
    // Repeating the command reports the instance once it is connected.
    let instance =
        |output: &str| output.split_once(" as instance ").map(|(_, rest)| rest.to_owned()).unwrap();
    assert_eq!(instance(&copy.run(&format!("barque join {token}"))), instance(&joined));
    copy.run("barque uninstall");

    let agent = &site["agent-2"];
    let orphan = agent.run(LIST_CONTAINERS);
    agent.run("systemctl stop barque-agent; rm -rf --one-file-system /var/lib/barque/agent || true");
    let output = guide.step("The directory was deleted under running tasks", 1);
    let output = output.with("INSTANCE", "agent-2").run(&site["master-1"]);
    let join = guide.step("The directory was deleted under running tasks", 2);
    join.with("AGENT_TOKEN", agent_token(&output)).run(agent);
    agent.wait_until(&format!("test ! -e /proc/{}", orphan.trim()));
    site["master-1"].run("barque image load /mnt/shared/guest.tar.gz --instance agent-2; barque service update web --count 3 --wait");
    site.accept_containers("master-1");
}

fn revoke_credentials(guide: &Guide, site: &Site) {
    let master = &site["master-1"];
    master.run("barque user create ann; barque authority operator ann --authority /etc/barque/authority.pem > leaked.pem");
    master.run("barque policy attach ann AdministratorAccess");
    let leaked = master.run("barque key create ann 2>/dev/null");
    let call = |key: &str| {
        master.try_run(&format!(
            "eval \"$(barque env)\"\n{key}\ncurl -sSf --cacert $AWS_CA_BUNDLE --aws-sigv4 aws:amz:us-east-1:ecs -d {{}} \\
            -u $AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY -H 'Content-Type: application/x-amz-json-1.1' \\
            -H 'X-Amz-Target: AmazonEC2ContainerServiceV20141113.ListClusters' $AWS_ENDPOINT_URL/"
        ))
    };
    call(&leaked).unwrap();
    let id = leaked.lines().find_map(|line| line.strip_prefix("export AWS_ACCESS_KEY_ID=")).unwrap();
    let output = guide.step("An access key", 1).with("KEY_ID", id).with("USER", "ann").run(master);
    let exports: Vec<&str> = output.lines().filter(|line| line.starts_with("export ")).collect();
    call(&exports.join("\n")).unwrap();
    call(&leaked).unwrap_err();

    master.run("barque cluster ls --identity leaked.pem");
    guide.step("An operator's certificate", 1).with("NAME", "ann").run(master);
    master.wait_until("! barque cluster ls --identity leaked.pem");
    master.run("barque cluster ls --identity ann.pem");

    guide.step("An agent's host", 1).with("INSTANCE", "agent-3").run(master);
    site["agent-3"].wait_until("! curl -sf http://127.0.0.1:7050/readyz");
    assert!(!master.run("barque instance ls").contains("agent-3"));

    guide.step("A master's disk, or `authority.pem`", 1).with("NAME", "master-3").run(master);
    site["master-3"].wait_until("! barque user ls --endpoint https://10.0.1.10:7010");
    master.run("barque user ls");
}

fn uninstall(guide: &Guide, site: &Site) {
    let agent = &site["agent-1"];
    guide.step("Uninstall", 1).run(agent);
    assert_eq!(agent.run(LIST_CONTAINERS), "");
    assert!(agent.path("/var/lib/barque/agent").exists());
    guide.step("Uninstall", 2).run(agent);
    assert!(!agent.path("/var/lib/barque").exists() && !agent.path("/etc/barque").exists());
}
