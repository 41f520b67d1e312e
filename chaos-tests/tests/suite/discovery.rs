//! Tests DNS-based discovery and Service Connect with real containers. The client caches addresses for their TTL
//! and never retries, and the servers exit at once on SIGTERM.

use barque_proto::control::v1::{CreateServiceRequest, RegisterTaskDefinitionRequest, UpdateServiceRequest};
use barque_proto::types::v1::{ClientAlias, Routing, ServiceConnect, ServiceConnectService, ServiceRegistry};
use chaos_tests::agent::Agent;
use chaos_tests::api::Api;
use chaos_tests::command_line::{self, text};
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, processes, workload};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::process::Command;

struct World {
    installation: Installation,
    api: Api,
    network_mode: &'static str,
}

impl World {
    async fn start(network_mode: &'static str) -> Self {
        require(&[Need::Root]);

        let options = Options { masters: 1, agents: 2, ..Options::new(Runtime::Oci) }.no_restart();
        let installation = Installation::start(options).await;
        workload::load_image(&installation);
        Self { api: Api::first(&installation), installation, network_mode }
    }

    async fn cloud_map(&self, operation: &str, input: Value) -> Value {
        workload::invoke(&self.api, &format!("servicediscovery:{operation}"), input).await
    }

    /// Creates `api.shop.internal` in a VPC, and returns the routing that registers tasks with it.
    async fn registry(&self, vpc: &Value) -> Routing {
        let input = json!({"Name": "shop.internal", "Vpc": vpc["VpcId"]});
        let operation = self.cloud_map("CreatePrivateDnsNamespace", input).await;
        let namespace =
            self.cloud_map("GetOperation", operation).await["Operation"]["Targets"]["NAMESPACE"].take();
        let records = json!({"DnsRecords": [{"Type": "A", "TTL": 5}]});
        let input = json!({"Name": "api", "NamespaceId": namespace, "DnsConfig": records});
        let registry_arn =
            self.cloud_map("CreateService", input).await["Service"]["Arn"].as_str().unwrap().into();
        Routing {
            registries: vec![ServiceRegistry { registry_arn, ..Default::default() }],
            ..Default::default()
        }
    }

    async fn default_vpc(&self) -> Value {
        workload::invoke(&self.api, "ec2:DescribeVpcs", json!({})).await["Vpcs"][0].take()
    }

    async fn register(&self, family: &str, command: &[&str], application_protocol: &str) {
        let mut spec = workload::definition(&self.installation.image(), family, command);
        spec.network_mode = self.network_mode.into();
        let port = &mut spec.containers[0].port_mappings[0];
        (port.name, port.application_protocol) = ("http".into(), application_protocol.into());
        let request = RegisterTaskDefinitionRequest { spec: Some(spec), ..Default::default() };
        self.api.task_definitions().register_task_definition(request).await.unwrap();
    }

    /// Creates a service of the family with the same name, and returns its tasks' IDs.
    async fn create(&self, name: &str, desired_count: u32, routing: Option<Routing>) -> Vec<String> {
        let task_definition = name.to_owned();
        let name = name.to_owned();
        let request =
            CreateServiceRequest { name, task_definition, desired_count, routing, ..Default::default() };
        self.api.services().create_service(request.clone()).await.unwrap();
        workload::steady(&self.api, &request.name, desired_count).await.iter().map(workload::id).collect()
    }

    /// Starts two servers of version 1 and, once they listen, a client of `name`. Returns the client's ID.
    async fn connect(&self, name: &str, protocol: &str, [server, client]: [Option<Routing>; 2]) -> String {
        self.register("api", &["web", "80", "1"], protocol).await;
        for task in self.create("api", 2, server).await {
            let listens =
                async || self.log(&task).contains(&"serving on 80".to_owned()).then_some(()).ok_or("not yet");
            wait::until("the server listens", TIMEOUT, listens).await;
        }
        self.register("client", &["follow", name, "80"], "").await;
        let client = self.create("client", 1, client).await.remove(0);
        self.assert_served(&client, 2).await;
        client
    }

    fn log(&self, task: &str) -> Vec<String> {
        text(&self.installation, &["logs", task]).lines().map(str::to_owned).collect()
    }

    /// Waits until the old servers have stopped and `count` others respond. No request may have failed.
    async fn assert_served(&self, client: &str, count: u32) {
        workload::steady(&self.api, "api", count).await;
        wait::until("the old servers have stopped", TIMEOUT, async || {
            let stopping = self.api.tasks_of("api", "STOPPED").await?;
            anyhow::ensure!(
                stopping.iter().all(|task| workload::last_status(task) == "STOPPED"),
                "{stopping:?}"
            );
            Ok(())
        })
        .await;
        let before = self.log(client).len();
        wait::until(&format!("{count} servers respond"), TIMEOUT, async || {
            let log = self.log(client);
            let failed: Vec<_> = log.iter().filter(|line| !line.starts_with("hello from")).collect();
            assert!(failed.is_empty(), "{} of {} requests failed: {failed:?}", failed.len(), log.len());
            let servers: BTreeSet<_> = log.iter().skip(before).collect();
            (log.len() > before + 20 && servers.len() == count as usize)
                .then_some(())
                .ok_or(format!("{servers:?}"))
        })
        .await;
    }

    /// Adds two servers, and then stops three.
    async fn scale_out_and_in(&self, client: &str) {
        for count in [4, 1] {
            workload::scale(&self.api, "api", count).await;
            self.assert_served(client, count).await;
        }
    }

    async fn deploy(&self, client: &str, count: u32) {
        let request =
            UpdateServiceRequest { service: "api".into(), force_new_deployment: true, ..Default::default() };
        self.api.services().update_service(request).await.unwrap();
        self.assert_served(client, count).await;
    }

    /// Freezes, kills and stops the agent of `client`, which must resolve `name` in the meantime.
    async fn interrupt_agent(&self, client: &str, name: &str, count: u32) {
        require(&[Need::Programs(&["dig", "nsenter"])]);

        let agent = self.api.task(client).await.unwrap().instance_name;
        let containers = processes::oci_containers(&self.installation.agent(&agent).data_dir);
        let pid = containers.iter().find(|(name, _)| name.contains(client)).unwrap().1.pid.to_string();
        let assert_resolves = |when: &str| {
            for transport in ["+notcp", "+tcp"] {
                let found = dig(&[
                    "nsenter",
                    "-n",
                    "-t",
                    &pid,
                    "dig",
                    "@169.254.170.2",
                    "+short",
                    "+timeout=30",
                    transport,
                    name,
                ]);
                let first = found.lines().next().unwrap_or_default();
                assert!(first.parse::<std::net::Ipv4Addr>().is_ok(), "{when}, {transport}: {found}");
            }
        };

        // The agents of `barque dev` stop their tasks when they exit.
        let file = self.installation.data_dir().join(format!("agents/{agent}.toml"));
        let settings = std::fs::read_to_string(&file).unwrap().replace("stop_tasks_on_exit = true", "");
        std::fs::write(file, settings).unwrap();

        let mut agent_pid = self.installation.agent(&agent).pid;
        let mut restarted = Vec::new();
        for signal in [Signal::SIGKILL, Signal::SIGTERM] {
            let process = processes::Process::find(agent_pid.cast_signed()).unwrap();
            process.signal(Signal::SIGSTOP);
            assert_resolves("while the agent hangs");
            process.signal(Signal::SIGCONT);

            process.signal(signal);
            assert!(wait::blocking(TIMEOUT, || !process.is_running()));
            assert_resolves(&format!("after {signal}"));

            restarted.push(Agent::restart(&self.installation, &agent));
            agent_pid = restarted.last().unwrap().pid();
            let reads_log = || command_line::run(&self.installation, &["logs", client]).status.success();
            assert!(wait::blocking(TIMEOUT, reads_log));
            self.assert_served(client, count).await;
        }

        let is_standby = |it: &processes::Process| {
            processes::command_line(it.pid).iter().any(|word| word == "dns-standby")
        };
        let standbys =
            processes::mentioning(&self.installation.agent(&agent).data_dir).into_iter().filter(is_standby);
        let standbys = Vec::from_iter(standbys);
        standbys.iter().for_each(|standby| standby.signal(Signal::SIGSTOP));
        processes::kill_now(agent_pid);

        let _agent = Agent::restart(&self.installation, &agent);
        assert!(wait::blocking(TIMEOUT, || standbys.iter().all(|standby| !standby.is_running())));
        let resolves =
            || dig(&["nsenter", "-n", "-t", &pid, "dig", "@169.254.170.2", name]).contains("NOERROR");
        assert!(wait::blocking(TIMEOUT, resolves), "the agent has not replaced a standby that hangs");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/services: slow"]
async fn built_in_name_survives_deployment() {
    let world = World::start("awsvpc").await;
    let client = world.connect("api.default.barque.internal", "", [None, None]).await;
    world.deploy(&client, 2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root and dig"]
async fn built_in_name_resolves_while_the_agent_is_down() {
    let world = World::start("awsvpc").await;
    let client = world.connect("api.default.barque.internal", "", [None, None]).await;
    world.interrupt_agent(&client, "api.default.barque.internal", 2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/services: slow"]
async fn cloud_map_name_survives_scale_in_and_loss_of_masters() {
    require(&[Need::Programs(&["dig", "nsenter"])]);

    let world = World::start("awsvpc").await;
    let installation = &world.installation;
    let routing = world.registry(&world.default_vpc().await).await;
    let other = workload::invoke(&world.api, "ec2:CreateVpc", json!({"CidrBlock": "10.0.0.0/16"})).await;
    let hidden = world.registry(&other["Vpc"]).await.registries.remove(0).registry_arn;
    let input =
        json!({"ServiceId": hidden, "InstanceId": "a", "Attributes": {"AWS_INSTANCE_IPV4": "192.0.2.1"}});
    world.cloud_map("RegisterInstance", input).await;
    let client = world.connect("api.shop.internal", "", [Some(routing), None]).await;
    world.scale_out_and_in(&client).await;

    let server =
        workload::steady(&world.api, "api", 1).await.remove(0).task.unwrap().interface.unwrap().address;
    let agent = world.api.task(&client).await.unwrap().instance_name;
    let containers = processes::oci_containers(&installation.agent(&agent).data_dir);
    let pid = containers.iter().find(|(name, _)| name.contains(&client)).unwrap().1.pid.to_string();
    let resolves = async || {
        let found =
            dig(&["nsenter", "-n", "-t", &pid, "dig", "@169.254.170.2", "+short", "api.shop.internal"]);
        (found == server).then_some(()).ok_or(found)
    };
    processes::kill_now(installation.file().masters[0].pid);
    resolves().await.unwrap();
    processes::kill_now(installation.agent(&agent).pid);
    let _agent = Agent::restart(installation, &agent);
    wait::until("the restarted agent answers from its stored zones", TIMEOUT, resolves).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/services: slow"]
async fn short_names_and_addresses_resolve_in_a_task() {
    require(&[Need::Programs(&["dig", "nsenter"])]);

    let world = World::start("awsvpc").await;
    world.register("shop-api", &["web", "80", "1"], "").await;
    let server = world.create("shop-api", 1, None).await.remove(0);
    let address = world.api.task(&server).await.unwrap().task.unwrap().interface.unwrap().address;
    let mut spec = workload::definition(&world.installation.image(), "client", &["web", "80", "1"]);
    spec.network_mode = world.network_mode.into();
    let labels = [("barque.dns.service-prefix", "shop-"), ("barque.dns.aliases", "backend.local=shop-api")];
    spec.containers[0].docker_labels = labels.map(|(name, value)| (name.into(), value.into())).into();
    let request = RegisterTaskDefinitionRequest { spec: Some(spec), ..Default::default() };
    world.api.task_definitions().register_task_definition(request).await.unwrap();
    let client = world.create("client", 1, None).await.remove(0);

    let agent = world.api.task(&client).await.unwrap().instance_name;
    let containers = processes::oci_containers(&world.installation.agent(&agent).data_dir);
    let pid = containers.iter().find(|(name, _)| name.contains(&client)).unwrap().1.pid.to_string();
    let resolv_conf = std::fs::read_to_string(format!("/proc/{pid}/root/etc/resolv.conf")).unwrap();
    assert!(resolv_conf.lines().any(|line| line == "search barque.internal"), "{resolv_conf}");
    let resolve = |query: &[&str]| {
        dig(&[&["nsenter", "-n", "-t", &pid, "dig", "@169.254.170.2", "+short"], query].concat())
    };
    for name in ["api", "api.barque.internal", "backend.local"] {
        let resolves = async || Some(resolve(&[name])).filter(|found| *found == address).ok_or("no address");
        wait::until(&format!("{name} resolves"), TIMEOUT, resolves).await;
    }
    let name = resolve(&["-x", &address]);
    assert_eq!(name, format!("ip-{}.ec2.internal.", address.replace('.', "-")));
    assert_eq!(resolve(&[&name]), address);
}

fn dig(command: &[&str]) -> String {
    let output =
        Command::new(command[0]).args(&command[1..]).args(["+tries=1"]).output_with_timeout().unwrap();
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/services: slow"]
async fn load_balancer_name_resolves_in_tasks_and_by_delegation() {
    require(&[Need::Programs(&["dig"])]);

    let world = World::start("awsvpc").await;
    let installation = &world.installation;
    let [port, dns_port] = [0, 1].map(|number| installation.ports().extra(number).to_string());
    let file = installation.data_dir().join("agents/agent-2.toml");
    let config =
        format!("ingress_dns_addr = \"127.0.0.1:{dns_port}\"\n{}", std::fs::read_to_string(&file).unwrap());
    std::fs::write(file, config).unwrap();
    processes::kill_now(installation.agent("agent-2").pid);
    let _agent = Agent::restart(installation, "agent-2");
    world.register("api", &["web", "80", "1"], "").await;
    text(
        installation,
        &["service", "create", "api", "--taskdef", "api", "--publish", &format!("{port}:80"), "--wait"],
    );
    let described =
        workload::invoke(&world.api, "elasticloadbalancing@2015-12-01:DescribeLoadBalancers", json!({}))
            .await;
    let name = described["LoadBalancers"][0]["DNSName"].as_str().unwrap();

    let ask = |arguments: &[&str]| dig(&[&["dig", "@127.0.0.1", "-p", &dns_port], arguments].concat());
    wait::until("both nodes are published", TIMEOUT, async || {
        let found = ask(&["+short", name]);
        (found.lines().collect::<BTreeSet<_>>() == ["127.0.0.1", "127.0.0.2"].into())
            .then_some(())
            .ok_or(found)
    })
    .await;
    assert!(ask(&["+tcp", "+norecurse", name]).contains("flags: qr aa;"));
    assert!(ask(&["missing.elb.localhost"]).contains("NXDOMAIN"));
    assert!(ask(&["api.default.barque.internal"]).contains("REFUSED"));

    world.register("client", &["follow", name, &port], "").await;
    let client = world.create("client", 1, None).await.remove(0);
    world.assert_served(&client, 1).await;
}

/// The alias has the port on which the servers themselves listen.
async fn check_service_connect(network_mode: &'static str, protocol: &str) {
    let world = World::start(network_mode).await;
    world.cloud_map("CreateHttpNamespace", json!({"Name": "shop"})).await;
    let client_aliases = vec![ClientAlias { port: 80, dns_name: "api".into() }];
    let offer = ServiceConnectService { port_name: "http".into(), client_aliases, ..Default::default() };
    let routings = [vec![offer], Vec::new()].map(|services| {
        let connect =
            ServiceConnect { enabled: true, namespace: "shop".into(), services, ..Default::default() };
        Some(Routing { service_connect: Some(connect), ..Default::default() })
    });
    let client = world.connect("api", protocol, routings).await;
    world.deploy(&client, 2).await;
    world.scale_out_and_in(&client).await;
    world.interrupt_agent(&client, "api", 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/services: slow"]
async fn service_connect_proxies_http_between_awsvpc_tasks() {
    check_service_connect("awsvpc", "http").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/services: slow"]
async fn service_connect_proxies_tcp_between_bridge_tasks() {
    check_service_connect("bridge", "").await;
}
