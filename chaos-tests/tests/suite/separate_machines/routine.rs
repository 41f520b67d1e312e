//! Routine operations on an installation that serves a site, as a client outside the installation sees them.

use super::site::{AGENTS, Site, ZONES, agent_token, assert_followed, master_token};
use chaos_tests::machines::guide::Guide;
use chaos_tests::{binary, report};
use serde_json::json;
use std::time::Instant;

/// The pages whose command blocks these scenarios must all run.
pub(super) const PAGES: [&str; 1] = ["runbooks/lost-instances.md"];

const MASTERS: [&str; 3] = ["master-1", "master-2", "master-3"];
const IMAGE_BYTES: usize = 8 << 20;

/// Returns an installation with a machine for each master and each agent, and the machine `client`.
pub(super) fn install(masters: usize, agents: usize) -> Site {
    let mut site = Site::new(binary::path());
    (1..=masters).for_each(|number| site.add_master(number));
    (1..=agents).for_each(|number| site.add_agent(number));
    site.add_client("client", "10.0.9.10");
    site
}

/// Starts the service `web` with three tasks that ignore `SIGTERM`, behind a load balancer on port 80.
pub(super) fn publish(site: &Site, image: &str) {
    let master = &site["master-1"];
    let role = master.run("barque role create pull --for execution 2>/dev/null");
    let container = json!({ "name": "main", "image": image, "memory": 32, "stopTimeout": 3,
        "command": ["web", "8080", "stubborn"], "portMappings": [{ "containerPort": 8080 }] });
    site.register(&json!({ "family": "web", "networkMode": "awsvpc", "executionRoleArn": role.trim(),
        "containerDefinitions": [container] }));

    master.run("barque service create web --taskdef web --count 3 --publish 80:8080 --wait --timeout 90");
}

/// Returns a command that requests the site from the load balancer's node on `agent`.
fn request(site: &Site, agent: &str) -> String {
    format!("curl -sSf --max-time 5 http://{}/ >/dev/null", site[agent].address())
}

/// Waits until the service has its desired count.
fn wait_for_tasks(site: &Site, master: &str) {
    site[master].wait_until("barque service show web | grep '3 desired, 3 running'");
}

/// The machines have no CA certificates.
#[test]
#[ignore = "full/machines: slow"]
fn agent_pulls_from_the_built_in_registry_without_public_cas() {
    let site = &install(1, 1);
    site["agent-1"].run("test ! -e /etc/ssl/certs");

    publish(site, &site.push_image(0));
    site["client"].wait_until(&request(site, "agent-1"));
}

#[test]
#[ignore = "full/operations: slow"]
fn new_master_copies_the_blobs_from_the_faster_peer() {
    let site = &mut install(3, 0);
    site.push_image(IMAGE_BYTES);
    for host in MASTERS {
        site[host].wait_until(&find_layer());
    }

    // Each peer takes a turn, because their order depends on their node IDs.
    for (slow, fast) in [("master-1", "master-2"), ("master-2", "master-1")] {
        site[fast].wait_until(&format!("barque master lead {fast}"));
        site[slow].run("tc qdisc add dev eth0 root tbf rate 3mbit burst 32kb latency 50ms");
        site.add_master(3);

        let sent = site[slow]
            .run("tc -s qdisc show dev eth0 | grep -oP 'Sent \\K[0-9]+'; tc qdisc del dev eth0 root");
        let sent_bytes: usize = sent.trim().parse().unwrap();
        assert!(sent_bytes < IMAGE_BYTES, "{slow} has sent {sent_bytes} bytes");
    }
}

/// Writes `target/transcripts/routine.txt`, with the failed requests and lost objects of each phase.
#[test]
#[ignore = "full/operations: slow"]
fn site_survives_routine_operations() {
    let mut routine = Routine::start();

    routine.replace_masters();
    assert_eq!(routine.end_phase("replacing all masters over a slow link", "master-1"), 0);

    routine.reboot_machines();
    assert_eq!(routine.end_phase("rebooting every machine", "master-1"), 0);

    routine.lose_largest_zone();
    routine.end_phase("losing the largest zone", "master-2");

    routine.restore_on_new_machines();
    routine.end_phase("restoring on new machines", "master-1");

    routine.guide.save_transcript("routine");
    assert_followed(&routine.guide, &PAGES);
}

/// A site under continuous requests.
struct Routine {
    site: Site,
    guide: Guide,
    image: String,
}

impl Routine {
    fn start() -> Self {
        let guide = Guide::read(&[&PAGES[..], &["how-to/back-up.md", "runbooks/quorum-loss.md"]].concat());
        let site = install(MASTERS.len(), AGENTS.len());
        let master = &site["master-1"];

        let image = site.push_image(IMAGE_BYTES);
        publish(&site, &image);

        guide.step("Create the backup key", 1).run(master);
        guide.step("Enable backups", 1).run(master);
        master.run("cp backup.key /mnt/shared");

        let routine = Self { site, guide, image };
        AGENTS.into_iter().for_each(|agent| routine.start_requests(agent));
        routine
    }

    /// Runs a command and adds it to the transcript.
    fn run(&self, host: &str, command: &str) -> String {
        let output = self.site[host].run(command);
        self.guide.record(&self.site[host], command, &output);
        output
    }

    fn note(&self, text: &str) {
        report::print(text);
        self.guide.record(&self.site["client"], &format!("# {text}"), "");
    }

    /// Waits until the node on `agent` serves, and then keeps sending requests to it.
    fn start_requests(&self, agent: &str) {
        let client = &self.site["client"];
        let request = request(&self.site, agent);
        client.wait_until(&request);

        let round = format!("{request} && echo served || echo failed at {agent}; sleep 0.25");
        let script = format!("while [ -e /run/{agent} ]; do {round}; done >> /run/responses");
        client.run(&format!("touch /run/{agent}; systemd-run --unit {agent} sh -c '{script}'"));
    }

    fn stop_requests(&self, agent: &str) {
        self.site["client"].wait_until(&format!("rm -f /run/{agent}; ! systemctl is-active {agent}"));
    }

    /// Checks that the site serves and that no object is lost. Returns the number of requests that have failed.
    fn end_phase(&self, phase: &str, master: &str) -> usize {
        // A request that is still waiting belongs to this phase.
        for agent in ["agent-2", "agent-3"] {
            self.stop_requests(agent);
            self.start_requests(agent);
        }

        // A backup fails if an object that the state refers to is missing.
        self.run(master, "barque status || true\nbarque backup create");
        self.site[master].run(&find_layer());

        let responses = self.site["client"].run("cat /run/responses; : > /run/responses");
        let failed = responses.matches("failed").count();
        self.note(&format!(
            "{phase}: {failed} of {} requests failed, and no object is lost",
            responses.lines().count()
        ));

        assert!(responses.contains("served"));
        failed
    }

    fn replace_masters(&mut self) {
        for (index, host) in MASTERS.into_iter().enumerate() {
            self.note(&format!("{host} is replaced with an empty machine that receives 5 Mbit/s"));
            self.site.add(host, &format!("10.0.{}.10", index + 1));
            self.site.limit_inbound(host, "5mbit");

            let machine = &self.site[host];
            let witness = &self.site[MASTERS[(index + 1) % MASTERS.len()]];
            let tokens = witness.wait_until("barque join-token --master");
            witness.wait_until(&format!("barque status | grep '{host} is unreachable'"));

            std::thread::scope(|scope| {
                scope.spawn(|| {
                    witness.wait_until("barque status | grep -E '^health +ok|tolerates 1'");
                    machine.run(&find_layer());
                });

                self.run(host, &format!("barque join --master {}", master_token(&tokens)));
                machine.run(&find_layer());
            });
        }
    }

    fn reboot_machines(&mut self) {
        let container = json!({ "name": "main", "image": self.image, "memory": 32, "command": ["serve"] });
        self.site.register(&json!({ "family": "job", "containerDefinitions": [container],
            "executionRoleArn": "arn:aws:iam::000000000000:role/pull" }));
        let job = &self.site.json("master-1", "run job --wait")["tasks"][0]["task"]["id"];

        for host in AGENTS.into_iter().chain(MASTERS) {
            let node = AGENTS.into_iter().find(|agent| *agent == host);
            node.inspect(|agent| self.stop_requests(agent));

            let started = Instant::now();
            self.site.machine_mut(host).reboot();
            self.note(&format!("{host} has rebooted in {:.0?}", started.elapsed()));

            self.site["master-1"].wait_until("barque status");
            wait_for_tasks(&self.site, "master-1");
            node.inspect(|agent| self.start_requests(agent));
            self.site["client"].run("! grep failed /run/responses");
        }

        let job = &self.site.json("master-1", &format!("task show {job}"))["task"]["task"];
        assert_eq!(job["stop_code"], "TerminationNotice", "{job}");
        assert_eq!(job["containers"][0]["exit_code"], 0, "{job}");
    }

    fn lose_largest_zone(&mut self) {
        self.run("master-1", "barque task ls --service web | grep agent-1");
        self.stop_requests("agent-1");

        // The first zone then has half of the agents.
        self.site.add_agent(4);

        let started = Instant::now();
        for host in ["master-1", "agent-1", "agent-4"] {
            self.site.machine_mut(host).power_off();
        }

        self.site["master-2"].wait_until("barque status | grep '4 (2 connected)'");
        wait_for_tasks(&self.site, "master-2");
        self.note(&format!(
            "the service has its desired count {:.0?} after the loss of {}",
            started.elapsed(),
            ZONES[0]
        ));
    }

    fn restore_on_new_machines(&mut self) {
        self.note("all machines are destroyed");
        let Self { site, guide, .. } = self;
        MASTERS.into_iter().chain(AGENTS).chain(["agent-4"]).for_each(|host| site.destroy(host));

        site.add("master-1", "10.0.1.10");
        site.add("agent-2", "10.0.2.20");
        let master = &site["master-1"];
        master.run("cp /mnt/shared/backup.key .");
        let tokens = guide.step("Restore from a backup", 1).run(master);
        master.wait_until("barque status | grep '4 (0 connected)'");

        let refusal = site["agent-2"].try_run(&format!("barque join {}", agent_token(&tokens))).unwrap_err();
        assert!(refusal.contains("barque instance deregister"), "{refusal}");
        master.run("barque instance prune | grep agent-3; barque status | grep 'are not replaced yet'");

        master.run(
            "barque cluster create other; barque instance prune --force --cluster other | grep 'No instance'",
        );

        guide.step("Confirm that the hosts are gone", 1).run(master);
        (1..=3).for_each(|number| site.add_agent(number));
        guide.step("Add new hosts", 1).with("NAME", "web").run(&site["master-1"]);
    }
}

/// Returns a command that fails unless a master has the image's layer. Temporary files have a dot in their names.
fn find_layer() -> String {
    format!("find /var/lib/barque/server/blobs -size +{IMAGE_BYTES}c ! -name '*.*' | grep .")
}
