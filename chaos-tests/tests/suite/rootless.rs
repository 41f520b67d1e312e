//! Tests an unprivileged installation, in which each task runs in its own user namespace.

use chaos_tests::api::Api;
use chaos_tests::command_line::{json, run, text};
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, RootlessHost, Runtime, image, processes, report, workload};
use nix::sys::signal::Signal;
use serde_json::json;
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::os::unix::fs::MetadataExt;
use std::time::Instant;

const TASKS: u32 = 3;
const HELPERS: Need = Need::Programs(&["newuidmap", "pasta", "slirp4netns"]);

fn owner(pid: i32) -> u32 {
    std::fs::metadata(format!("/proc/{pid}")).unwrap().uid()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs user namespaces"]
async fn unprivileged_installation_runs_and_recovers_tasks() {
    require(&[Need::UserNamespaces]);

    let mut installation = Installation::start(Options::new(Runtime::Oci).as_unprivileged_user()).await;
    let api = Api::first(&installation);
    workload::load_image(&installation);
    workload::register_web(&installation, "web", "1").await;
    workload::create_service(&api, "web", "web", TASKS).await;
    let tasks = workload::steady(&api, "web", TASKS).await;
    let containers = installation.containers();
    assert_eq!(containers.len(), TASKS as usize, "{containers:?}");
    let all = processes::mentioning(&installation.data_dir());
    for process in all.iter().chain(containers.values()) {
        assert_ne!(owner(process.pid), 0, "{:?} runs as root", processes::command_line(process.pid));
    }
    for task in &tasks {
        let page = workload::page(workload::host_port(task).unwrap()).unwrap();
        assert!(page.contains("version 1"), "{page}");
    }

    let task = workload::id(&tasks[0]);
    assert_eq!(
        run(&installation, &["exec", &task, "--", image::PROGRAM, "exit", "7"]).status.code(),
        Some(7)
    );
    assert!(text(&installation, &["logs", &task]).contains("serving on 80"));

    // Containers outlive the killed agent, which adopts them after its restart.
    let killed = installation.agent(&tasks[0].instance_name);
    processes::kill_now(killed.pid);
    wait::until("the agent has restarted", TIMEOUT, async || {
        let agent = installation.agent(&killed.name);
        if agent.pid != 0 && agent.pid != killed.pid { Ok(()) } else { Err(format!("{agent:?}")) }
    })
    .await;
    assert_eq!(installation.containers(), containers);
    let started = Instant::now();
    containers[&task].signal(Signal::SIGKILL);
    let stopped = workload::wait_for_status(&api, &task, "STOPPED").await.task.unwrap();
    assert_eq!(stopped.containers[0].exit_code, Some(137), "{stopped:?}");
    workload::steady(&api, "web", TASKS).await;
    report::figure("rootless container killed to its replacement RUNNING", started.elapsed());

    assert!(installation.stop(Signal::SIGINT).await.success());
    wait::until("all processes have exited", TIMEOUT, async || {
        let remaining = processes::mentioning(&installation.data_dir());
        if remaining.is_empty() { Ok(()) } else { Err(format!("{remaining:?}")) }
    })
    .await;
    installation.restart().await;
    workload::steady(&Api::first(&installation), "web", TASKS).await;
    let status = json(&installation, &["status"]);
    assert_eq!(status["running_task_count"], TASKS, "{status}");
}

/// Starts one agent on `host`, and a task of the image with users. Returns the task's ID and host port.
async fn start_task(host: RootlessHost) -> (Installation, String, u16) {
    let options = Options { masters: 1, agents: 1, ..Options::new(Runtime::Oci) };
    let installation = Installation::start(options.on_rootless_host(host)).await;
    let dir = installation.scratch_dir();
    text(&installation, &["image", "load", image::full_archive(dir).to_str().unwrap()]);

    let container = json!({"name": "main", "image": image::full_name(dir), "command": ["serve"], "memory": 64,
        "portMappings": [{"containerPort": 80}]});
    let api = Api::first(&installation);
    let definition = json!({"family": "web", "containerDefinitions": [container]});
    workload::invoke(&api, "ecs:RegisterTaskDefinition", definition).await;
    workload::create_service(&api, "web", "web", 1).await;

    let task = workload::steady(&api, "web", 1).await.remove(0);
    (installation, workload::id(&task), workload::host_port(&task).unwrap())
}

fn exec(installation: &Installation, task: &str, command: &str) -> String {
    let arguments = ["exec", task, "--", image::PROGRAM].into_iter().chain(command.split(' '));
    String::from_utf8(run(installation, &Vec::from_iter(arguments)).stdout).unwrap().trim().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root and the helpers of rootless containers"]
async fn containers_have_several_users_whom_a_restarted_agent_still_controls() {
    require(&[Need::Root, Need::UserNamespaces, HELPERS]);

    let (mut installation, task, _) = start_task(RootlessHost::Pasta).await;
    assert!(exec(&installation, &task, "owner /data/from-image").starts_with("640 1234:"));
    assert_eq!(exec(&installation, &task, "own /data/from-image 999"), "changed");

    let killed = installation.agent("agent-1");
    processes::kill_now(killed.pid);

    // Only an agent with privileges over the container's users can read this file.
    let copy = installation.scratch_dir().join("copy");
    wait::until_true("the restarted agent copies the file", async || {
        let copied = run(&installation, &["cp", &format!("{task}:/data/from-image"), copy.to_str().unwrap()]);
        installation.agent("agent-1").pid != killed.pid && copied.status.success()
    })
    .await;

    wait_for_measured_memory(&installation).await;

    let image = image::full_name(installation.scratch_dir());
    assert_eq!(text(&installation, &["run", "-i", "--image", &image, "--", "say", "hello"]), "hello\n");

    let delete = |installation: &Installation| {
        installation.dev_command().args(["--delete", "--yes"]).output_with_timeout().unwrap()
    };
    assert!(!delete(&installation).status.success(), "a running installation was deleted");

    assert!(installation.stop(Signal::SIGINT).await.success());
    let deleted = delete(&installation);
    assert!(!installation.data_dir().exists(), "{deleted:?}");
}

/// Returns this host's address on its default route. Connecting a UDP socket sends nothing.
fn host_address() -> std::net::IpAddr {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).unwrap();
    socket.connect("198.51.100.1:9").unwrap();
    socket.local_addr().unwrap().ip()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root and the helpers of rootless containers"]
async fn containers_reach_the_network_but_not_the_loopback_of_the_host() {
    require(&[Need::Root, Need::UserNamespaces, HELPERS, Need::Programs(&["dnsmasq"])]);

    let _name_server = tokio::process::Command::new("dnsmasq")
        .args(["--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--bind-interfaces"])
        .args(["--address=/uplink.test/192.0.2.7", "--listen-address", RootlessHost::NAME_SERVER])
        .kill_on_drop(true)
        .spawn()
        .unwrap();

    for (host, helper) in [(RootlessHost::Pasta, "pasta"), (RootlessHost::Slirp4netns, "slirp4netns")] {
        let (mut installation, task, port) = start_task(host).await;
        let ask_own_port = format!("ask http://{}:{port}/", host_address());
        let is_connected = async || exec(&installation, &task, &ask_own_port).contains("hello from");
        assert!(is_connected().await, "{helper}: {}", installation.output());
        assert_eq!(exec(&installation, &task, "lookup uplink.test"), "192.0.2.7", "{helper}");

        let private = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        private.set_nonblocking(true).unwrap();
        for address in ["127.0.0.1", "198.18.255.2", "198.18.255.3"] {
            exec(&installation, &task, &format!("reach {address} {}", private.local_addr().unwrap().port()));
        }
        assert!(private.accept().is_err(), "{helper} forwarded a connection to the loopback address");

        let first = find_helper(&installation, helper).unwrap();
        first.signal(Signal::SIGKILL);
        wait::until_true("the helper has been replaced", async || {
            !first.is_running() && is_connected().await
        })
        .await;

        let second = find_helper(&installation, helper).unwrap();
        let shims = processes::mentioning(&installation.data_dir()).into_iter();
        shims.filter(|it| processes::is_shim(it.pid)).for_each(|shim| shim.signal(Signal::SIGKILL));
        wait::until_true("the helper has ended with its shim", async || !second.is_running()).await;

        assert!(installation.stop(Signal::SIGINT).await.success());
    }
}

/// Returns the child of a shim that runs the program `name`.
fn find_helper(installation: &Installation, name: &str) -> Option<processes::Process> {
    let children = processes::mentioning(&installation.data_dir()).into_iter().map(|parent| {
        std::fs::read_to_string(format!("/proc/{0}/task/{0}/children", parent.pid)).unwrap_or_default()
    });
    let is_helper =
        |pid: &i32| processes::command_line(*pid).first().is_some_and(|program| program.contains(name));

    let children: String = children.collect();
    processes::Process::find(children.split_whitespace().flat_map(str::parse).find(is_helper)?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root and the helpers of rootless containers"]
async fn dev_names_what_a_bare_host_lacks() {
    require(&[Need::Root, Need::UserNamespaces, HELPERS]);

    let (installation, _, port) = start_task(RootlessHost::Bare).await;
    for remedy in ["usermod --add-subuids", "chmod 666 /dev/net/tun"] {
        assert!(installation.output().contains(remedy), "{}", installation.output());
    }
    assert!(workload::page(port).unwrap().contains("hello from"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root, Docker and the helpers of rootless containers"]
async fn dev_prefers_docker_on_a_bare_host() {
    require(&[Need::Root, Need::UserNamespaces, Need::Docker, HELPERS]);

    let options = Options { masters: 1, agents: 1, ..Options::new(Runtime::Docker) }.custom_scope();
    let mut installation = Installation::start(options.on_rootless_host(RootlessHost::Docker)).await;
    assert!(installation.output().contains("Containers: docker"), "{}", installation.output());

    let api = Api::first(&installation);
    workload::load_image(&installation);
    workload::register_web(&installation, "web", "1").await;
    workload::create_service(&api, "web", "web", 1).await;
    wait_for_measured_memory(&installation).await;

    let owner = format!("label=dev.barque.owner={}", installation.agent("agent-1").data_dir.display());
    let containers = || processes::docker(None, &["ps", "--all", "--quiet", "--filter", &owner]);
    assert!(installation.stop(Signal::SIGINT).await.success());
    assert_ne!(containers(), "");

    let deleted = installation.dev_command().args(["--delete", "--yes"]).output_with_timeout().unwrap();
    assert!(deleted.status.success() && containers().is_empty(), "{deleted:?}");
}

async fn wait_for_measured_memory(installation: &Installation) {
    wait::until("the task's memory is measured", TIMEOUT, async || {
        let usage = json(installation, &["top"]);
        if usage["tasks"][0]["memory_bytes"].as_u64() > Some(0) { Ok(()) } else { Err(usage) }
    })
    .await;
}
