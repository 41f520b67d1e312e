//! An installation of three masters and three agents that runs a service, and the checks of its health.

use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::machines::guide::Guide;
use chaos_tests::machines::{self, Machine, Network, SHARED_DIR};
use chaos_tests::{image, report};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Index;
use std::path::Path;
use std::time::Instant;

pub(super) const ZONES: [&str; 3] = ["us-east-1a", "us-east-1b", "us-east-1c"];
pub(super) const AGENTS: [&str; 3] = ["agent-1", "agent-2", "agent-3"];
/// Prints the PID of each container of the service.
pub(super) const LIST_CONTAINERS: &str = "pgrep --full '^/guest serve' || true";

pub(super) struct Site {
    machines: BTreeMap<String, Machine>,
    network: Network,
    /// The machines' path of the package that new machines install.
    pub(super) package: String,
    /// The users whose creation has been acknowledged.
    pub(super) records: BTreeSet<String>,
    /// The output of [`LIST_CONTAINERS`] on each agent.
    containers: Vec<String>,
    checks: usize,
}

impl Index<&str> for Site {
    type Output = Machine;

    fn index(&self, host: &str) -> &Machine {
        &self.machines[host]
    }
}

impl Site {
    /// Creates a network without machines, and a package of `binary`.
    pub(super) fn new(binary: &Path) -> Self {
        let (machines, records, containers, package) = Default::default();
        let mut site = Self { machines, network: Network::start(), package, records, containers, checks: 0 };
        site.package = site.build_package(binary);
        site
    }

    /// Packages `binary` and returns the machines' path of the package.
    pub(super) fn build_package(&self, binary: &Path) -> String {
        shared_path(&machines::package("deb", binary, &self.network.shared_dir()))
    }

    /// Boots a machine that has only the package, in place of any earlier one with that host name.
    pub(super) fn add(&mut self, host: &str, address: &str) {
        self.destroy(host);
        let machine = self.network.boot(host, address);
        machine.run(&format!("dpkg --install {}", self.package));
        self.machines.insert(host.to_owned(), machine);
    }

    /// Adds `master-NUMBER` in the zone with that number. The first one creates the installation.
    pub(super) fn add_master(&mut self, number: usize) {
        let host = format!("master-{number}");
        let zone = ZONES[number - 1];
        self.add(&host, &format!("10.0.{number}.10"));

        if number == 1 {
            self[&host].run(&format!("barque init --zone {zone}"));
        } else {
            let tokens = self["master-1"].run("barque join-token --master");
            self[&host].run(&format!("barque join --master --zone {zone} {}", master_token(&tokens)));
        }
    }

    /// Adds `agent-NUMBER`. The agents take the zones in turn.
    pub(super) fn add_agent(&mut self, number: usize) {
        let host = format!("agent-{number}");
        let zone = ZONES[(number - 1) % ZONES.len()];
        self.add(&host, &format!("10.0.{number}.20"));

        let tokens = self["master-1"].run("barque join-token");
        self[&host].run(&format!("barque join --zone {zone} {}", agent_token(&tokens)));
    }

    /// Adds a machine without Barque.
    pub(super) fn add_client(&mut self, host: &str, address: &str) {
        self.machines.insert(host.to_owned(), self.network.boot(host, address));
    }

    /// Limits the traffic to a machine to `rate`, such as `4mbit`.
    pub(super) fn limit_inbound(&self, host: &str, rate: &str) {
        let port = self[host].address().replacen("10.0", "port", 1);
        let arguments = format!("qdisc add dev {port} root tbf rate {rate} burst 32kb latency 50ms");

        let output = self.network.command("tc").args(arguments.split(' ')).output_with_timeout().unwrap();
        assert!(output.status.success(), "{output:?}");
    }

    /// Loads the test image onto all agents, and returns its name.
    pub(super) fn load_image(&self) -> String {
        let dir = self.network.shared_dir();
        self["master-1"].run(&format!("barque image load {}", shared_path(&image::archive(&dir))));
        image::name(&dir)
    }

    /// Pushes the test image with `size_bytes` of filler to the built-in registry, and returns its name.
    pub(super) fn push_image(&self, size_bytes: usize) -> String {
        let dir = self.network.shared_dir();
        let archive = shared_path(&image::large_archive(&dir, size_bytes));

        let push = format!("barque image push {} --archive {archive} --as web:1", image::name(&dir));
        self["master-1"].run(&push).lines().last().unwrap().to_owned()
    }

    /// Returns the host's path of the directory that the machines share.
    pub(super) fn shared_dir(&self) -> std::path::PathBuf {
        self.network.shared_dir()
    }

    /// Returns a command that runs one of the host's programs outside all machines.
    pub(super) fn outside(&self, program: impl AsRef<std::ffi::OsStr>) -> std::process::Command {
        self.network.command(program)
    }

    /// Runs a script of `chaos-tests/python` from the switch, as the administrator of `master-1`.
    pub(super) fn run_python(&self, script: &str, arguments: &[&str]) {
        let mut command = self.network.command(chaos_tests::need::python());
        command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("python").join(script)).args(arguments);

        self.run_as_administrator(command).lines().for_each(report::print);
    }

    /// Like [`Self::run_python`], for shell commands that use the AWS CLI. Returns their output.
    pub(super) fn run_with_aws(&self, script: &str) -> String {
        let aws = format!(r#"aws() {{ '{}' -m awscli "$@"; }}"#, chaos_tests::need::python());
        let mut command = self.network.command("bash");
        command.args(["-ec", &format!("{aws}; cd '{}'\n{script}", self.shared_dir().display())]);

        self.run_as_administrator(command)
    }

    fn run_as_administrator(&self, mut command: std::process::Command) -> String {
        let variables =
            format!(r#"eval "$(barque env)"; cp "$AWS_CA_BUNDLE" {SHARED_DIR}/ca.pem; env | grep ^AWS_"#);
        let variables = self["master-1"].run(&variables);

        command.envs(variables.lines().filter_map(|line| line.split_once('=')));
        command
            .env("AWS_CA_BUNDLE", self.shared_dir().join("ca.pem"))
            .env("NO_PROXY", "*")
            .env("no_proxy", "*");

        let output = command.output_with_timeout().unwrap();
        let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
        let arguments: Vec<_> = command.get_args().collect();
        assert!(
            output.status.success(),
            "{arguments:?}: {stdout}{}",
            String::from_utf8_lossy(&output.stderr)
        );
        stdout
    }

    /// Registers a task definition.
    pub(super) fn register(&self, definition: &Value) {
        self["master-1"].run(&format!("echo '{definition}' | barque taskdef register -"));
    }

    pub(super) fn destroy(&mut self, host: &str) {
        self.machines.remove(host);
    }

    pub(super) fn machine_mut(&mut self, host: &str) -> &mut Machine {
        self.machines.get_mut(host).unwrap()
    }

    /// Follows the installation guide on six new machines, and adds the machine `client`. Returns when it began.
    pub(super) fn install_hosts(&mut self, guide: &Guide) -> Instant {
        for number in 1..=3 {
            self.add(&format!("master-{number}"), &format!("10.0.{number}.10"));
            self.add(&format!("agent-{number}"), &format!("10.0.{number}.20"));
        }
        self.add_client("client", "10.0.9.10");

        let started = Instant::now();
        let output = guide.step("Create the installation", 1).run(&self["master-1"]);
        let master_token = master_token(&output);
        let agent_token = agent_token(&output);
        guide.step("Add masters", 1).with("MASTER_TOKEN", master_token).run(&self["master-2"]);
        guide.step("Add masters", 2).with("MASTER_TOKEN", master_token).run(&self["master-3"]);
        for (agent, zone) in AGENTS.into_iter().zip(ZONES) {
            guide.step("Add agents", 1).with("ZONE", zone).with("AGENT_TOKEN", agent_token).run(&self[agent]);
        }
        let count = guide.command_count();
        report::figure(&format!("three masters and three agents, in {count} commands"), started.elapsed());
        started
    }

    /// Like [`Self::install_hosts`], and starts the service `web` with a task on each agent.
    pub(super) fn install(&mut self, guide: &Guide) {
        let started = self.install_hosts(guide);

        let dir = self.network.shared_dir();
        let archive = shared_path(&image::archive(&dir));
        let container = json!({ "name": "main", "image": image::name(&dir), "memory": 32,
            "command": ["serve", "80", "1"], "portMappings": [{ "containerPort": 80, "hostPort": 8080 }] });
        let definition = json!({ "family": "web", "containerDefinitions": [container] });
        self["master-1"].run(&format!("echo '{definition}' > web.json"));

        for command in [
            &format!("barque image load {archive}"),
            "barque taskdef register web.json",
            "barque service create web --taskdef web --count 3 --healthy-after 0 --wait",
        ] {
            guide.record(&self["master-1"], command, &self["master-1"].run(command));
        }
        let count = guide.command_count();
        report::figure(&format!("a running service, in {count} commands"), started.elapsed());
        guide.step("Check the installation", 1).run(&self["master-3"]);
        self.accept_containers("master-1");

        self["master-1"].run(&format!(
            "barque user create outside; barque policy attach outside AdministratorAccess
            barque authority operator outside --root --authority /etc/barque/authority.pem > {SHARED_DIR}/outside.pem"
        ));
        self["client"].run(&format!("dpkg --install {}", self.package));
    }

    /// Checks from a machine outside the installation that `agents` serve, and that `master` accepts the operator
    /// who has had the same certificate since the installation.
    pub(super) fn check_from_outside(&self, master: &str, agents: &[&str]) {
        let client = &self["client"];
        for agent in agents {
            client.wait_until(&format!("curl -sSf http://{}:8080/ | grep hello", self[agent].address()));
        }

        let endpoint = format!("https://{}:7010", self[master].address());
        client.wait_until(&format!(
            "barque service show web --identity {SHARED_DIR}/outside.pem --endpoint {endpoint}"
        ));
    }

    /// Waits until the service responds on every agent, and expects those containers from now on.
    pub(super) fn accept_containers(&mut self, master: &str) {
        for agent in AGENTS {
            self[master]
                .wait_until(&format!("curl -sSf http://{}:8080/ | grep hello", self[agent].address()));
        }
        self.containers = self.list_containers();
        assert!(self.containers.iter().all(|pids| pids.lines().count() == 1), "{:?}", self.containers);
    }

    fn list_containers(&self) -> Vec<String> {
        AGENTS.map(|agent| self[agent].run(LIST_CONTAINERS)).into()
    }

    /// Checks that the masters on `hosts` are healthy and the only members, that each has exactly the
    /// acknowledged records and accepts a new one, that all agents respond, and that no container has restarted.
    pub(super) fn check(&mut self, after: &str, hosts: &[&str]) {
        report::print(&format!("checking the installation after {after}"));
        for host in hosts {
            self[host].wait_until(&format!(
                "barque status; [ $(barque status | grep -cE ' (leader|follower) ') = {} ]",
                hosts.len()
            ));
            let status = self.json(host, "status");
            assert_eq!(status["masters"].as_array().unwrap().len(), hosts.len(), "{status}");
            let users = self[host].run("barque user ls");
            let found = users.split_whitespace().filter(|word| word.starts_with("record-"));
            assert_eq!(found.map(str::to_owned).collect::<BTreeSet<_>>(), self.records, "on {host}");
            let record = format!("record-{}-{host}", self.checks);
            self[host].run(&format!("barque user create {record}"));
            self.records.insert(record);
        }
        self.checks += 1;
        // systemd restarts a process that hangs or crashes, which would otherwise go unnoticed.
        for machine in self.machines.values().filter(|machine| machine.is_on()) {
            machine.run("! journalctl --unit 'barque*' | grep -B 20 -E 'Watchdog timeout|panicked at'");
        }
        // Only a connected agent can return a container's log.
        let tasks = self.json(hosts[0], "task ls --service web");
        let tasks = tasks["tasks"].as_array().unwrap();
        assert_eq!(tasks.len(), AGENTS.len(), "{tasks:?}");
        for task in tasks {
            self[hosts[0]].wait_until(&format!("barque logs {} | grep 'serving on 80'", task["task"]["id"]));
        }
        assert_eq!(self.list_containers(), self.containers, "the containers keep running");
        self.check_from_outside(hosts[0], &AGENTS);
    }

    /// Runs a `barque` command and parses its JSON output.
    pub(super) fn json(&self, host: &str, arguments: &str) -> Value {
        serde_json::from_str(&self[host].run(&format!("barque {arguments} -o json 2>/dev/null"))).unwrap()
    }
}

/// Asserts that every command block of `pages` has been run.
pub(super) fn assert_followed(guide: &Guide, pages: &[&str]) {
    let mut remaining = guide.remaining();
    remaining.retain(|(page, ..)| pages.contains(page));
    assert_eq!(remaining, [], "these command blocks have not been run");
}

/// Returns the token of the join command for masters in a command's output.
pub(super) fn master_token(output: &str) -> &str {
    let token = output.lines().find_map(|line| line.strip_prefix("barque join --master "));
    token.unwrap_or_else(|| panic!("no join command for masters in:\n{output}"))
}

/// Returns the token of the join command for agents in a command's output.
pub(super) fn agent_token(output: &str) -> &str {
    let token =
        output.lines().find_map(|line| line.strip_prefix("barque join ").filter(|rest| !rest.contains(' ')));
    token.unwrap_or_else(|| panic!("no join command for agents in:\n{output}"))
}

fn shared_path(file: &Path) -> String {
    format!("{SHARED_DIR}/{}", file.file_name().unwrap().display())
}
