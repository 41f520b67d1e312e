//! Behaviour tests for the `oci` runtime.

use std::collections::BTreeMap;
use std::sync::Arc;

use barque_files::{FilesError, Ownership, TopLevel};
use barque_runtime::{
    ContainerState, Device, ExecInput, ExecOutput, ExecSpec, Gpu, LogPosition, LogQuery, LogSource,
    NetworkMode, Protocol, ResourceLimits, Runtime, RuntimeErrorKind, SecurityGroups, Tmpfs, Traffic,
    TrafficPeer, TrafficRule,
};
use barque_test_support::wait;

use crate::shims::*;
use crate::world::*;

macro_rules! tests {
    ($($name:ident),* $(,)?) => {
        pub(crate) fn all() -> Vec<(&'static str, Test)> {
            vec![$((stringify!($name), || Box::pin(async { $name().await; Ok(()) }))),*]
        }
    };
}

/// Tests that do not apply to rootless mode, with the reason.
pub(crate) const NEEDS_ROOT: [(&str, &str); 12] = [
    ("shims_fork_from_zygote_and_outlive_it", "rootless shims do not use the zygote"),
    ("new_shim_recreates_task_cgroup", "cgroups require root"),
    ("enforces_device_permissions", "device restrictions need cgroups, which require root"),
    ("applies_gpu_cdi_specification", "root owns the test devices"),
    ("privileged_container_has_all_devices", "privileged containers require root"),
    ("exceeding_memory_limit_is_oom_kill", "memory limits need cgroups, which require root"),
    ("enforces_task_memory_limit", "memory limits need cgroups, which require root"),
    ("task_cpu_weight_is_sum_of_containers", "CPU weights need cgroups, which require root"),
    ("outbound_traffic_is_masqueraded", "outbound networking requires root"),
    ("awsvpc_containers_share_interface", "awsvpc requires root"),
    ("disconnect_releases_task_address", "awsvpc requires root"),
    ("security_groups_apply_before_container_starts", "awsvpc requires root"),
];

/// Tests that also run with cgroup v2. They depend on how cgroups are mounted but on no controller, because
/// controllers bound to v1 are unavailable in v2.
pub(crate) const UNDER_VERSION_2: [&str; 5] = [
    "runs_container_and_reports_exit",
    "container_is_confined",
    "enforces_device_permissions",
    "exec_runs_commands",
    "removal_leaves_nothing",
];

/// Further tests that run in the guest of `cargo xtask cgroup-v2`, where all controllers are available.
pub(crate) const NEED_CONTROLLERS: [&str; 8] = [
    "exceeding_memory_limit_is_oom_kill",
    "enforces_task_memory_limit",
    "enforces_process_limit",
    "task_cpu_weight_is_sum_of_containers",
    "new_shim_recreates_task_cgroup",
    "privileged_container_has_all_devices",
    "shim_death_kills_its_containers",
    "stopped_sandbox_has_no_processes",
];

/// Tests that run in rootless mode in that guest.
pub(crate) const ROOTLESS_IN_GUEST: [&str; 4] =
    ["container_is_confined", "enforces_process_limit", "exec_runs_commands", "removal_leaves_nothing"];

tests! {
    enforces_device_permissions, applies_gpu_cdi_specification, sigkill_succeeds_when_shim_hangs,
    privileged_container_has_all_devices, shims_fork_from_zygote_and_outlive_it,
    secrets_stay_in_memory_across_restarts,
    new_shim_recreates_task_cgroup, stopped_sandbox_has_no_processes, stopping_sandbox_kills_running_container,
    runs_container_and_reports_exit, log_lines_record_their_source, applies_user_directory_hostname_and_environment,
    signals_determine_exit_codes, forwards_dynamic_port, start_fails_when_port_is_in_use,
    restarts_dead_port_proxy, bridge_containers_can_use_same_port, forwards_udp_in_both_directions,
    exceeding_memory_limit_is_oom_kill, enforces_process_limit, container_is_confined,
    readonly_root_rejects_writes, containers_outlive_the_agent, records_exit_while_agent_is_down,
    idle_shim_exits_when_agent_disconnects, task_continues_with_new_shim, early_follower_receives_log, shim_death_kills_its_containers, reports_externally_killed_container, exec_runs_commands,
    exec_runs_as_container_user, rootless_rejects_privileged_container,
    exec_forwards_large_input, exec_allocates_terminal, dropping_session_kills_command, copy_reports_full_file_system,
    operations_are_idempotent, removal_leaves_nothing, failures_have_ecs_error_kinds,
    host_mode_uses_host_network, enforces_task_memory_limit, containers_have_separate_writable_layers,
    layers_overlay_in_order, logs_exec_failure_of_invalid_executable,
    undelivered_log_blocks_container,
    outbound_traffic_is_masqueraded, task_cpu_weight_is_sum_of_containers,
    awsvpc_containers_share_interface, disconnect_releases_task_address,
    security_groups_apply_before_container_starts,
}

/// Returns security groups that let `sg-friend`, with the given member addresses, reach `sg-web` on port 80.
fn security_groups(member_addresses: &[&str]) -> Arc<SecurityGroups> {
    let traffic = Traffic::Ports(Protocol::Tcp, 80, 80);
    let peer = TrafficPeer::Group("sg-friend".into());
    let anywhere = TrafficPeer::Addresses([0, 0, 0, 0].into(), 0);
    let out = TrafficRule { is_egress: true, traffic: Traffic::All, peer: anywhere };
    let rules = [TrafficRule { is_egress: false, traffic, peer }, out.clone()];
    let members = member_addresses.iter().map(|address| address.parse().unwrap()).collect();
    Arc::new(SecurityGroups {
        rules: [("sg-web".into(), rules.into()), ("sg-friend".into(), [out].into())].into(),
        members: [("sg-friend".into(), Arc::new(members))].into(),
        ..SecurityGroups::default()
    })
}

async fn security_groups_apply_before_container_starts() {
    let mut world = World::new().await;
    let web = world.task_in("sg-web", "10.200.2.4").await;
    let member = world.task_in("sg-friend", "10.200.2.5").await;
    let spec = container(&web, "web", &["serve", "80", "inside"]);
    world.runtime.create_container(&spec).await.unwrap();
    // A task does not start before the security groups are known.
    let runtime = world.runtime.clone();
    let init_record = world.path().join("tasks").join(&web.0).join("containers/web/init.json");
    let (started, ()) = tokio::join!(runtime.start_container(&spec.id), async {
        wait::until_true("the init process is waiting", async || init_record.exists()).await;
        assert!(matches!(world.observe(&spec.id).await.state, ContainerState::Created));
        world.runtime.apply_security_groups(security_groups(&["10.200.2.5"])).await.unwrap();
    });
    started.unwrap();
    world.wait_for_line(&spec.id, "listening").await;
    let member = world.start_spec(&container(&member, "friend", &["trap"])).await.pid;
    let outsider = world.task(interface("10.200.2.6")).await;
    let outsider = world.start_spec(&container(&outsider, "unrelated", &["trap"])).await.pid;
    assert_eq!(get_from(member, "10.200.2.4").unwrap(), "inside");
    get_from(outsider, "10.200.2.4").unwrap_err();

    // Restart the agent, then change the group's members.
    world.restart().await;
    assert_eq!(get_from(member, "10.200.2.4").unwrap(), "inside");
    get_from(outsider, "10.200.2.4").unwrap_err();
    world.runtime.apply_security_groups(security_groups(&["10.200.2.6"])).await.unwrap();
    assert_eq!(get_from(outsider, "10.200.2.4").unwrap(), "inside");
    get_from(member, "10.200.2.4").unwrap_err();
}

async fn awsvpc_containers_share_interface() {
    let mut world = World::new().await;
    let mut listeners = world.runtime.metadata_listeners().unwrap();
    let task = world.task(interface("10.200.0.5")).await;
    let web = container(&task, "web", &["serve", "80", "inside"]);
    let side = container(&task, "side", &["trap"]);
    world.start_spec(&web).await;
    world.wait_for_line(&web.id, "listening").await;
    let side = world.start_spec(&side).await.pid;
    assert_eq!(get_from(side, "127.0.0.1").unwrap(), "inside");

    let other = world.task(interface("10.200.0.6")).await;
    let other = world.start_spec(&container(&other, "other", &["trap"])).await.pid;
    assert_eq!(get_from(other, "10.200.0.5").unwrap(), "inside");

    let shared: Vec<String> = [listeners.recv().await.unwrap(), listeners.recv().await.unwrap()]
        .iter()
        .map(|listener| {
            format!("{} {} {:?}", listener.container.name, listener.is_shared, listener.addresses)
        })
        .collect();
    assert_eq!(shared, ["web true [10.200.0.5]", "other true [10.200.0.6]"]);
}

/// The address is released although the task's files are retained for inspection.
async fn disconnect_releases_task_address() {
    let mut world = World::new().await;
    let client = world.task(interface("10.200.1.4")).await;
    let client = world.start_spec(&container(&client, "client", &["trap"])).await.pid;
    for response in ["first", "second"] {
        let task = world.task(interface("10.200.1.5")).await;
        let spec = container(&task, "web", &["serve", "80", response]);
        world.start_spec(&spec).await;
        world.wait_for_line(&spec.id, "listening").await;
        assert_eq!(get_from(client, "10.200.1.5").unwrap(), response);
        world.runtime.signal_container(&spec.id, 9).await.unwrap();
        world.wait_for_exit(&spec.id).await;
        // Simulate a full disk by blocking the creation of the temporary file.
        let new = format!("task.tmp-{}", std::process::id());
        std::fs::create_dir(world.path().join("tasks").join(&task.0).join(new)).unwrap();
        world.runtime.disconnect(&task).await.unwrap();
        world.runtime.disconnect(&task).await.unwrap();
        get_from(client, "10.200.1.5").unwrap_err();
    }
}

async fn runs_container_and_reports_exit() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    let spec = container(&task, "main", &["exit", "7"]);
    world.runtime.create_container(&spec).await.unwrap();
    let created = world.observe(&spec.id).await;
    assert_eq!(created.state, ContainerState::Created);
    assert_eq!((created.generation, created.image.as_str()), (42, IMAGE));
    let started = world.runtime.start_container(&spec.id).await.unwrap();
    assert_eq!(started.runtime_id.len(), 64);
    assert!(started.image_id.starts_with("sha256:"));
    assert_eq!(world.wait_for_exit(&spec.id).await, (7, false));
    let exited = world.observe(&spec.id).await;
    assert_eq!(exited.runtime_id, started.runtime_id);
    assert!(
        matches!(exited.state, ContainerState::Exited { exit_code: 7, oom_killed: false, .. }),
        "{exited:?}"
    );
}

async fn log_lines_record_their_source() {
    let mut world = World::new().await;
    let id = world.start(&["print", "3"]).await;
    let lines = world.log(&id).await;
    let lines_from = |source| {
        let lines = lines.iter().filter(|line| line.source == source);
        lines.map(|line| String::from_utf8_lossy(&line.bytes).into_owned()).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(lines_from(LogSource::Stdout), "out 0 out 1 out 2 rest");
    assert_eq!(lines_from(LogSource::Stderr), "err 0 err 1 err 2");
    assert!(lines.windows(2).all(|pair| pair[0].at_ms <= pair[1].at_ms));
}

async fn applies_user_directory_hostname_and_environment() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    let mut spec = container(&task, "main", &["show"]);
    spec.user = "web".into();
    spec.working_directory = "/made/up".into();
    spec.hostname = "guesthost".into();
    spec.environment = BTreeMap::from([("OWN".into(), "a=b c".into()), ("FROM".into(), "task".into())]);
    world.start_spec(&spec).await;
    let lines = world.text(&spec.id).await;
    let groups = if is_rootless() { "" } else { "29,1001," };
    let identity = format!("uid=1000 gid=1001 groups={groups} cwd=/made/up host=guesthost pid=1");
    assert_eq!(lines[0], identity);

    for expected in ["env OWN=a=b c", "env FROM=task", "env HOME=/srv/web", "env HOSTNAME=guesthost"] {
        assert!(lines.iter().any(|line| line == expected), "{expected} is missing in {lines:?}");
    }
    let id = world.start(&["show"]).await;
    let lines = world.text(&id).await;
    let groups = if is_rootless() { "" } else { "0," };
    assert!(lines[0].starts_with(&format!("uid=0 gid=0 groups={groups} cwd=/ host=")), "{}", lines[0]);
    assert!(lines.iter().any(|line| line == "env FROM=image"));
    assert!(lines.iter().any(|line| line.starts_with("env PATH=/usr/local/sbin")));
}

async fn signals_determine_exit_codes() {
    let mut world = World::new().await;
    let id = world.start(&["trap"]).await;
    world.wait_for_line(&id, "ready").await;
    world.runtime.signal_container(&id, 15).await.unwrap();
    assert_eq!(world.wait_for_exit(&id).await, (55, false));
    world.runtime.signal_container(&id, 15).await.unwrap();
    let id = world.start(&["sleep", "1000"]).await;
    world.runtime.signal_container(&id, 9).await.unwrap();
    assert_eq!(world.wait_for_exit(&id).await, (137, false));
    let id = world.start(&["sleep", "1000"]).await;
    let err = world.runtime.signal_container(&id, 4711).await.unwrap_err();
    assert_eq!(err.kind, RuntimeErrorKind::CannotStopContainer);
}

async fn forwards_dynamic_port() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::Bridge).await;
    let mut spec = container(&task, "web", &["serve", "80", "inside"]);
    spec.port_mappings = vec![port(80, 0, Protocol::Tcp), port(81, 0, Protocol::Tcp)];
    let started = world.start_spec(&spec).await;
    let ports: Vec<u16> = started.ports.iter().map(|port| port.host_port).collect();
    assert_eq!(started.ports.iter().map(|port| port.container_port).collect::<Vec<_>>(), [80, 81]);
    assert!(ports.iter().all(|port| (32_768..=60_999).contains(port)), "{ports:?}");
    assert_eq!(get(ports[0]).await, "inside");
    assert_eq!(world.observe(&spec.id).await.ports, started.ports);
    world.restart().await;
    assert_eq!(get(ports[0]).await, "inside");
    let hosts =
        finish(world.runtime.exec(&spec.id, command(&["/bin/guest", "cat", "/etc/hosts"])).await.unwrap())
            .await;
    assert!(hosts.0.contains(&started.runtime_id[..12]), "{}", hosts.0);
    world.runtime.remove_sandbox(&task).await.unwrap();
    std::net::TcpListener::bind(("0.0.0.0", ports[0])).expect("the port is free again");
}

async fn start_fails_when_port_is_in_use() {
    let mut world = World::new().await;
    // Use a port below the dynamic range, so that no other test gets it while it is briefly unbound.
    let (number, taken) = (20_000..30_000)
        .find_map(|number| Some((number, std::net::TcpListener::bind(("0.0.0.0", number)).ok()?)))
        .unwrap();
    let task = world.task(NetworkMode::Bridge).await;
    let mut spec = container(&task, "web", &["serve", "80"]);
    spec.port_mappings = vec![port(80, number, Protocol::Tcp)];
    world.runtime.create_container(&spec).await.unwrap();
    let err = world.runtime.start_container(&spec.id).await.unwrap_err();
    assert_eq!(err.kind, RuntimeErrorKind::CannotStartContainer);
    assert!(err.message.contains(&format!("{number}/tcp is in use")), "{err}");
    assert_eq!(world.observe(&spec.id).await.state, ContainerState::Created);
    drop(taken);
    world.runtime.start_container(&spec.id).await.unwrap();
    assert_eq!(get(number).await, "hello");
}

async fn restarts_dead_port_proxy() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::Bridge).await;
    let mut spec = container(&task, "web", &["serve", "80", "inside"]);
    spec.port_mappings = vec![port(80, 0, Protocol::Tcp)];
    let started = world.start_spec(&spec).await;
    assert_eq!(get(started.ports[0].host_port).await, "inside");
    let shim = world.shim_pid(&task);
    let proxy = || children_of(shim).into_iter().find(|pid| *pid != started.pid);
    let first = proxy().unwrap();
    kill(first);
    wait::until_true("a new proxy is running", async || proxy().is_some_and(|pid| pid != first)).await;
    assert_eq!(get(started.ports[0].host_port).await, "inside");
}

async fn bridge_containers_can_use_same_port() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::Bridge).await;
    let mut responses = Vec::new();
    for name in ["one", "two"] {
        let mut spec = container(&task, name, &["serve", "80", name]);
        spec.port_mappings = vec![port(80, 0, Protocol::Tcp)];
        responses.push(get(world.start_spec(&spec).await.ports[0].host_port).await);
    }
    assert_eq!(responses, ["one", "two"]);
}

async fn forwards_udp_in_both_directions() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::Bridge).await;
    let mut spec = container(&task, "dns", &["udp", "53"]);
    spec.port_mappings = vec![port(53, 0, Protocol::Udp)];
    let started = world.start_spec(&spec).await;
    assert_eq!(started.ports[0].protocol, Protocol::Udp);
    let socket = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
    socket.connect(("127.0.0.1", started.ports[0].host_port)).await.unwrap();
    let mut buffer = [0; 16];
    loop {
        // Datagrams may be lost, especially before the server is listening.
        socket.send(b"ping").await.unwrap();
        let response =
            tokio::time::timeout(std::time::Duration::from_millis(50), socket.recv(&mut buffer)).await;
        if let Ok(Ok(length)) = response {
            assert_eq!(&buffer[..length], b"ping");
            return;
        }
    }
}

async fn exceeding_memory_limit_is_oom_kill() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    let mut spec = container(&task, "main", &["eat", "300"]);
    spec.limits = ResourceLimits { memory_mib: 32, ..ResourceLimits::default() };
    world.start_spec(&spec).await;
    assert_eq!(world.wait_for_exit(&spec.id).await, (137, true));
    spec.id.name = "fits".into();
    spec.command = vec!["eat".into(), "8".into()];
    world.start_spec(&spec).await;
    assert_eq!(world.wait_for_exit(&spec.id).await, (0, false));
}

async fn enforces_task_memory_limit() {
    let mut world = World::new().await;
    let limits =
        ResourceLimits { memory_mib: 32, cpu_units: 256, cpu_quota_millis: 500, ..ResourceLimits::default() };
    let task = world.task_with(NetworkMode::None, limits).await;
    let spec = container(&task, "main", &["eat", "300"]);
    world.start_spec(&spec).await;
    assert_eq!(world.wait_for_exit(&spec.id).await.0, 137);
}

async fn enforces_process_limit() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    let mut spec = container(&task, "main", &["fork", "100"]);
    spec.limits = ResourceLimits { pids_max: 10, ..ResourceLimits::default() };
    world.start_spec(&spec).await;
    assert_eq!(world.text(&spec.id).await, ["made 9"]);
}

async fn container_is_confined() {
    let mut world = World::new().await;
    let id = world.start(&["confined"]).await;
    let denied = "Operation not permitted";
    // In rootless mode no device node can be created, and global settings belong to an unmapped user.
    let (sysctl, disk) = if is_rootless() {
        ("Permission denied", "No such file or directory")
    } else {
        ("Read-only file system", denied)
    };
    let expected = [
        "write yes".to_owned(),
        "tmp yes".into(),
        format!("sysctl {sysctl}"),
        format!("sethostname {denied}"),
        format!("disk {disk}"),
        "null yes".into(),
    ];
    assert_eq!(world.text(&id).await, expected);
}

async fn readonly_root_rejects_writes() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    let mut spec = container(&task, "main", &["confined"]);
    spec.readonly_root_filesystem = true;
    world.start_spec(&spec).await;
    assert_eq!(world.text(&spec.id).await[..2], ["write Read-only file system", "tmp yes"]);
}

async fn containers_outlive_the_agent() {
    let mut world = World::new().await;
    let id = world.start(&["trap"]).await;
    let pid = world.pid(&id).await;
    world.restart().await;
    assert_eq!(world.pid(&id).await, pid);
    world.wait_for_line(&id, "ready").await;
    world.runtime.signal_container(&id, 2).await.unwrap();
    assert_eq!(world.wait_for_exit(&id).await, (42, false));
}

async fn records_exit_while_agent_is_down() {
    let mut world = World::new().await;
    let id = world.start(&["trap"]).await;
    world.wait_for_line(&id, "ready").await;
    let pid = world.pid(&id).await;
    // Replace the runtime with an unrelated one to simulate an absent agent.
    world.runtime = World::new().await.runtime.clone();
    let raw_pid = rustix::process::Pid::from_raw(i32::try_from(pid).unwrap()).unwrap();
    rustix::process::kill_process(raw_pid, rustix::process::Signal::TERM).unwrap();
    wait::until_true("the container exits", async || !is_running(pid)).await;
    world.restart().await;
    let state = world.observe(&id).await.state;
    assert!(matches!(state, ContainerState::Exited { exit_code: 55, .. }), "{state:?}");
}

async fn idle_shim_exits_when_agent_disconnects() {
    let mut world = World::new().await;
    let id = world.start(&["trap"]).await;
    world.wait_for_line(&id, "ready").await;
    let shim = world.shim_pid(&id.task);
    world.runtime.signal_container(&id, 15).await.unwrap();
    assert_eq!(world.wait_for_exit(&id).await, (55, false));
    assert!(is_running(shim), "the shim stays while an agent is connected");
    // Replace the runtime with an unrelated one to simulate an absent agent.
    world.runtime = World::new().await.runtime.clone();
    wait::until_true("the shim has exited", async || !is_running(shim)).await;
    world.restart().await;
    let state = world.observe(&id).await.state;
    assert!(matches!(state, ContainerState::Exited { exit_code: 55, .. }), "{state:?}");
    world.runtime.remove_sandbox(&id.task).await.unwrap();
    assert_eq!(world.runtime.list().await.unwrap(), []);
}

/// A follower that attaches while the container is being created must not see an empty, finished log.
async fn early_follower_receives_log() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    for round in 0..10 {
        let spec = container(&task, &format!("round-{round}"), &["print", "1"]);
        let runtime = world.runtime.clone();
        let spec_to_create = spec.clone();
        let creating = tokio::spawn(async move { runtime.create_container(&spec_to_create).await });
        let follow = LogQuery { follow: true, ..LogQuery::default() };
        let mut lines = loop {
            match world.runtime.logs(&spec.id, follow).await {
                Ok(lines) => break lines,
                Err(err) => assert_eq!(err.kind, RuntimeErrorKind::NotFound, "{err}"),
            }
            tokio::task::yield_now().await;
        };
        creating.await.unwrap().unwrap();
        world.runtime.start_container(&spec.id).await.unwrap();
        assert!(lines.recv().await.is_some(), "round {round}");
    }
    world.runtime.remove_sandbox(&task).await.unwrap();
}

async fn undelivered_log_blocks_container() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    let mut spec = container(&task, "main", &["print", "10000"]);
    let options = [("max-size", "20k"), ("max-file", "2")];
    spec.logs.options = options.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    spec.logs.waits_for_delivery = true;
    world.start_spec(&spec).await;
    let read = async |after| {
        let mut lines =
            world.runtime.logs(&spec.id, LogQuery { after, ..LogQuery::default() }).await.unwrap();
        let mut all = Vec::new();
        while let Some(line) = lines.recv().await {
            all.push(line);
        }
        all
    };
    // Most lines would be lost to rotation if the container did not block.
    let mut after = LogPosition::default();
    let mut count = 0;
    while count < 20_001 {
        let lines = read(after).await;
        if let Some(last) = lines.last() {
            after = last.position;
            count += lines.len();
            world.runtime.acknowledge_logs(&spec.id, after).await.unwrap();
        }
        tokio::task::yield_now().await;
    }
    assert_eq!(world.wait_for_exit(&spec.id).await, (0, false));
    world.runtime.remove_sandbox(&task).await.unwrap();
}

async fn task_continues_with_new_shim() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    let shim = world.shim_pid(&task);
    world.runtime = World::new().await.runtime.clone();
    wait::until_true("the shim has exited", async || !is_running(shim)).await;
    world.restart().await;
    let spec = container(&task, "late", &["exit", "3"]);
    world.runtime.create_container(&spec).await.unwrap();
    world.runtime.start_container(&spec.id).await.unwrap();
    assert_eq!(world.wait_for_exit(&spec.id).await, (3, false));
    world.runtime.remove_sandbox(&task).await.unwrap();
}

async fn shim_death_kills_its_containers() {
    let mut world = World::new().await;
    let one = world.start(&["sleep", "1000"]).await;
    let other = world.start(&["sleep", "1000"]).await;
    let pid = world.pid(&one).await;
    kill(world.shim_pid(&one.task));
    assert_eq!(world.wait_for_exit(&one).await, (-1, false));
    wait::until_true("the container is killed with its shim", async || !is_running(pid)).await;
    let state = world.observe(&one).await.state;
    assert!(matches!(state, ContainerState::Exited { exit_code: -1, .. }), "{state:?}");
    let err = world.runtime.exec(&one, command(&["/bin/guest"])).await.unwrap_err();
    assert_eq!(err.kind, RuntimeErrorKind::Unavailable);
    world.pid(&other).await;
    // The same holds if the agent was also down.
    let shim = world.shim_pid(&other.task);
    kill(shim);
    wait::until_true("the shim is dead", async || !is_running(shim)).await;
    world.restart().await;
    let state = world.observe(&other).await.state;
    assert!(matches!(state, ContainerState::Exited { exit_code: -1, .. }), "{state:?}");
    world.runtime.remove_container(&one).await.unwrap();
    world.runtime.remove_sandbox(&one.task).await.unwrap();
    world.runtime.remove_sandbox(&other.task).await.unwrap();
    assert_eq!(world.runtime.list().await.unwrap(), []);
}

/// An unresponsive disk can block a shim indefinitely.
async fn sigkill_succeeds_when_shim_hangs() {
    let mut world = World::new().await;
    let id = world.start(&["sleep", "1000"]).await;
    let pid = world.pid(&id).await;
    let shim = world.shim_pid(&id.task);
    let shim_pid = rustix::process::Pid::from_raw(i32::try_from(shim).unwrap()).unwrap();
    rustix::process::kill_process(shim_pid, rustix::process::Signal::STOP).unwrap();
    world.runtime.signal_container(&id, 9).await.unwrap();
    assert_eq!(world.wait_for_exit(&id).await, (-1, false), "the exit code is unknown");
    wait::until_true("the container and the shim have exited", async || {
        !is_running(pid) && !is_running(shim)
    })
    .await;
    world.runtime.remove_sandbox(&id.task).await.unwrap();
    assert_eq!(world.runtime.list().await.unwrap(), []);
}

async fn enforces_device_permissions() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    let denied = "Operation not permitted";
    for (access, read, write) in [("rw", "yes", "yes"), ("r", "yes", denied), ("w", denied, denied)] {
        let mut spec = container(&task, access, &["open", "/dev/given"]);
        spec.linux.devices = vec![Device {
            host_path: "/dev/fuse".into(),
            container_path: "/dev/given".into(),
            access: access.into(),
        }];
        world.start_spec(&spec).await;
        assert_eq!(
            world.text(&spec.id).await,
            [format!("read {read}"), format!("write {write}")],
            "{access}"
        );
    }
}

async fn privileged_container_has_all_devices() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    let opens = ["open", "/dev/fuse"];
    let unprivileged = container(&task, "usual", &opens);
    let mut privileged = container(&task, "privileged", &opens);
    privileged.privileged = true;
    for spec in [&unprivileged, &privileged] {
        world.start_spec(spec).await;
    }
    let not_found = "No such file or directory";
    assert_eq!(
        world.text(&unprivileged.id).await,
        [format!("read {not_found}"), format!("write {not_found}")]
    );
    assert_eq!(world.text(&privileged.id).await, ["read yes", "write yes"]);
}

/// Uses a CDI specification in NVIDIA's format, with substitute files from this host.
async fn applies_gpu_cdi_specification() {
    let mut world = World::new().await;
    let cdi_dir = world.path().join("cdi");
    std::fs::create_dir(&cdi_dir).unwrap();
    std::fs::write(cdi_dir.join("library"), "of the driver").unwrap();
    let library = cdi_dir.join("library");
    let trace = cdi_dir.join("trace");
    let specification = format!(
        "cdiVersion: 0.6.0\nkind: nvidia.com/gpu\ndevices:\n- name: GPU-1\n  containerEdits:\n    deviceNodes:\n    \
         - path: /dev/nvidia0\n      hostPath: /dev/fuse\ncontainerEdits:\n  env: [NVIDIA_VISIBLE_DEVICES=void, DRIVER=550]\n  \
         mounts:\n  - hostPath: {}\n    containerPath: /usr/lib/libcuda.so.1\n    options: [ro, nosuid, nodev, bind]\n  \
         hooks:\n  - hookName: createContainer\n    path: /bin/sh\n    args: [sh, -c, 'cat > {}']\n",
        library.display(),
        trace.display()
    );
    std::fs::write(cdi_dir.join("nvidia.yaml"), specification).unwrap();
    assert!(world.runtime.capabilities().contains(&"barque.capability.gpu".to_owned()));

    let task = world.task(NetworkMode::None).await;
    let gpu = |id: &str| Gpu { id: id.into(), path: "/dev/nvidia0".into() };
    let with_gpu = |name: &str, command: &[&str]| {
        let mut spec = container(&task, name, command);
        spec.gpus = vec![gpu("GPU-1")];
        spec.environment = BTreeMap::from([("NVIDIA_VISIBLE_DEVICES".into(), "GPU-1".into())]);
        spec
    };
    let opens = with_gpu("opens", &["open", "/dev/nvidia0"]);
    let reads = with_gpu("reads", &["cat", "/usr/lib/libcuda.so.1"]);
    let shows = with_gpu("shows", &["show"]);
    for spec in [&opens, &reads, &shows] {
        world.start_spec(spec).await;
    }
    assert_eq!(world.text(&opens.id).await, ["read yes", "write yes"]);
    assert_eq!(world.text(&reads.id).await, ["of the driver"]);
    let shown = world.text(&shows.id).await;
    for expected in ["env NVIDIA_VISIBLE_DEVICES=GPU-1", "env DRIVER=550"] {
        assert!(shown.iter().any(|line| line == expected), "{shown:?}");
    }
    let hook_input = std::fs::read_to_string(trace).unwrap();
    assert!(hook_input.contains("\"bundle\""), "the hook receives the container state: {hook_input}");

    let mut unknown = with_gpu("unknown", &["exit", "0"]);
    unknown.gpus = vec![Gpu { id: "GPU-2".into(), path: "/dev/nvidia1".into() }];
    let error = world.runtime.create_container(&unknown).await.unwrap_err();
    assert!(error.message.contains("describes the GPU GPU-2"), "{error}");
}

async fn reports_externally_killed_container() {
    let mut world = World::new().await;
    let id = world.start(&["sleep", "1000"]).await;
    kill(world.pid(&id).await);
    assert_eq!(world.wait_for_exit(&id).await, (137, false));
}

async fn exec_runs_commands() {
    let mut world = World::new().await;
    let id = world.start(&["sleep", "1000"]).await;
    let run = async |words: &[&str]| finish(world.runtime.exec(&id, command(words)).await.unwrap()).await;
    assert_eq!(run(&["/bin/guest", "exit", "3"]).await, (String::new(), String::new(), 3));
    let (stdout, stderr, code) = run(&["guest", "print", "1"]).await;
    assert_eq!((stdout.as_str(), stderr.as_str(), code), ("out 0\nrest", "err 0\n", 0));
    assert_eq!(run(&["guest", "cat", "/etc/motd"]).await.0, "from the image\n");
    let mut with_env = command(&["guest", "show"]);
    with_env.environment = BTreeMap::from([("FROM".into(), "exec".into())]);
    let shown = finish(world.runtime.exec(&id, with_env).await.unwrap()).await.0;
    assert!(shown.contains("env FROM=exec\n") && !shown.contains("FROM=image"), "{shown}");
    let missing = world.runtime.exec(&id, command(&["nothing"])).await.unwrap_err();
    assert!(missing.message.contains("nothing"), "{missing}");
    let mut killed = world.runtime.exec(&id, command(&["guest", "sleep", "1000"])).await.unwrap();
    killed.input.send(ExecInput::Signal(9)).await.unwrap();
    assert_eq!(killed.output.recv().await, Some(ExecOutput::Exited { exit_code: 137 }));
    assert_eq!(killed.output.recv().await, None);
    // Exec sessions do not affect the container, and the failed one does not delay its exit.
    world.pid(&id).await;
    world.runtime.signal_container(&id, 9).await.unwrap();
    assert_eq!(world.wait_for_exit(&id).await, (137, false));
}

async fn exec_runs_as_container_user() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    let mut spec = container(&task, "main", &["sleep", "1000"]);
    spec.user = "web".into();
    world.start_spec(&spec).await;
    let session = world.runtime.exec(&spec.id, command(&["guest", "show"])).await.unwrap();
    let (shown, _, code) = finish(session).await;
    assert!(shown.starts_with("uid=1000 gid=1001 ") && code == 0, "{shown}");
    let session = world.runtime.exec(&spec.id, command(&["guest", "confined"])).await.unwrap();
    let root = if is_rootless() { "write yes" } else { "write Permission denied" };
    assert_eq!(
        finish(session).await.0.lines().next(),
        Some(root),
        "files belong to root, or to the single user in rootless mode"
    );
}

async fn rootless_rejects_privileged_container() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    let mut spec = container(&task, "main", &["exit", "0"]);
    spec.privileged = true;
    let created = world.runtime.create_container(&spec).await;
    if is_rootless() {
        let err = created.unwrap_err();
        assert_eq!(err.kind, RuntimeErrorKind::CannotCreateContainer);
        assert!(err.message.contains("needs an agent that runs as root"), "{err}");
        let advertised = world.runtime.capabilities();
        assert!(!advertised.iter().any(|name| name.contains("privileged")), "{advertised:?}");
    } else {
        created.unwrap();
    }
}

async fn exec_forwards_large_input() {
    let mut world = World::new().await;
    let id = world.start(&["sleep", "1000"]).await;
    let mut session = world.runtime.exec(&id, command(&["guest", "cat"])).await.unwrap();
    // Send more than all intermediate buffers can hold.
    let total = 3 << 20;
    let input = session.input.clone();
    drop(std::mem::replace(&mut session.input, tokio::sync::mpsc::channel(1).0));
    let send = async move {
        for chunk in 0..total / (32 << 10) {
            input.send(ExecInput::Stdin(vec![b'a' + (chunk % 26) as u8; 32 << 10])).await.unwrap();
        }
    };
    let ((), (stdout, _, code)) = tokio::join!(send, finish(session));
    assert_eq!((stdout.len(), code), (total, 0));
    assert!(stdout.starts_with("aaaa") && stdout.contains("ab"));
}

async fn exec_allocates_terminal() {
    let mut world = World::new().await;
    let id = world.start(&["sleep", "1000"]).await;
    let spec = ExecSpec { tty: true, columns: 80, rows: 24, ..command(&["guest", "terminal"]) };
    let mut session = world.runtime.exec(&id, spec).await.unwrap();
    let first = session.output.recv().await;
    assert_eq!(first, Some(ExecOutput::Stdout(b"80x24\r\n".to_vec())));
    session.input.send(ExecInput::Resize { columns: 132, rows: 50 }).await.unwrap();
    let (rest, _, code) = finish(session).await;
    assert_eq!((rest.as_str(), code), ("132x50\r\n", 3));
    let typed = ExecSpec { tty: true, columns: 80, rows: 24, ..command(&["guest", "cat"]) };
    let session = world.runtime.exec(&id, typed).await.unwrap();
    session.input.send(ExecInput::Stdin(b"typed\n".to_vec())).await.unwrap();
    let barque_runtime::ExecSession { input, output } = session;
    drop(input);
    let closed = barque_runtime::ExecSession { input: tokio::sync::mpsc::channel(1).0, output };
    let (text, _, code) = finish(closed).await;
    assert_eq!(
        (text.as_str(), code),
        ("typed\r\ntyped\r\n", 0),
        "echoed by the terminal, then by the program"
    );
}

async fn copy_reports_full_file_system() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    let mut spec = container(&task, "main", &["trap"]);
    spec.tmpfs = vec![Tmpfs { container_path: "/small".into(), size_mib: 1, options: Vec::new() }];
    world.start_spec(&spec).await;
    let source_dir = tempfile::tempdir().unwrap();
    std::fs::write(source_dir.path().join("large"), vec![1; 2 << 20]).unwrap();
    let root = std::fs::File::open(source_dir.path()).unwrap().into();
    let archive = barque_files::pack(root, "large".into(), TopLevel::Kept, Ownership::Dropped);
    let error = world.runtime.write_files(&spec.id, "/small", archive).await;
    assert!(matches!(error, Err(FilesError::Full(_))), "{error:?}");
    let remaining = world.runtime.stat_file(&spec.id, "/small/large").await.unwrap();
    assert_eq!(remaining, None, "a partial file is removed");
}

async fn dropping_session_kills_command() {
    let mut world = World::new().await;
    let id = world.start(&["sleep", "1000"]).await;
    let pid = world.pid(&id).await;
    let session = world.runtime.exec(&id, command(&["guest", "sleep", "1000"])).await.unwrap();
    let process_count = || count_processes_in_namespace(pid);
    assert_eq!(process_count(), 2);
    drop(session);
    wait::until_true("the command has exited", async || process_count() == 1).await;
    // Simulate the agent being killed during a session.
    let _session = world.runtime.exec(&id, command(&["guest", "sleep", "1000"])).await.unwrap();
    assert_eq!(process_count(), 2);
    world.restart().await;
    wait::until_true("the command has exited", async || process_count() == 1).await;
}

async fn operations_are_idempotent() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::Bridge).await;
    let mut spec = container(&task, "main", &["trap"]);
    spec.port_mappings = vec![port(80, 0, Protocol::Tcp)];
    world.runtime.create_container(&spec).await.unwrap();
    world.runtime.create_container(&spec).await.unwrap();
    let first = world.runtime.start_container(&spec.id).await.unwrap();
    assert_eq!(world.runtime.start_container(&spec.id).await.unwrap(), first);
    world.restart().await;
    assert_eq!(world.runtime.start_container(&spec.id).await.unwrap(), first);
    let err = world.runtime.remove_container(&spec.id).await.unwrap_err();
    assert_eq!(err.kind, RuntimeErrorKind::CannotStopContainer, "the container is still running");
    world.runtime.signal_container(&spec.id, 9).await.unwrap();
    world.wait_for_exit(&spec.id).await;
    assert_eq!(world.runtime.start_container(&spec.id).await.unwrap(), first);
    for _ in 0..2 {
        world.runtime.remove_container(&spec.id).await.unwrap();
    }
    // The name can be reused, and its log continues.
    world.runtime.create_container(&spec).await.unwrap();
    assert_ne!(world.runtime.start_container(&spec.id).await.unwrap().runtime_id, first.runtime_id);
    for _ in 0..2 {
        world.runtime.remove_sandbox(&task).await.unwrap();
    }
}

async fn removal_leaves_nothing() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::Bridge).await;
    for name in ["runs", "created"] {
        world.runtime.create_container(&container(&task, name, &["sleep", "1000"])).await.unwrap();
    }
    let id = container(&task, "runs", &[]).id;
    world.runtime.start_container(&id).await.unwrap();
    let pid = world.pid(&id).await;
    let shim = world.shim_pid(&task);
    world.runtime.remove_sandbox(&task).await.unwrap();
    assert!(!is_running(pid) && !is_running(shim));
    assert_eq!(world.runtime.list().await.unwrap(), []);
    assert_eq!(std::fs::read_dir(world.path().join("tasks")).unwrap().count(), 0);
    for dir in ["/sys/fs/cgroup/memory/barque", "/sys/fs/cgroup/barque"] {
        assert!(!std::path::Path::new(dir).join(&task.0).exists());
    }
    let leases = std::fs::read_dir(images().join("network/barque0")).unwrap();
    let held = leases.filter(|lease| {
        let owner = std::fs::read_to_string(lease.as_ref().unwrap().path()).unwrap_or_default();
        owner.contains(&task.0)
    });
    assert_eq!(held.count(), 0, "no address is leased");
    let mounts = std::fs::read_to_string("/proc/self/mounts").unwrap();
    assert!(!mounts.contains(&task.0), "no mount is visible outside the shim");
}

async fn failures_have_ecs_error_kinds() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    let spec = container(&task, "main", &["exit", "0"]);
    let mut no_image = spec.clone();
    no_image.image = "absent:v1".into();
    let mut no_user = spec.clone();
    no_user.user = "unknown-user".into();
    let mut no_program = spec.clone();
    no_program.entry_point = vec!["/bin/absent".into()];
    let mut bad_directory = spec.clone();
    bad_directory.working_directory = "/proc/self/fd/7".into();
    let mut bad_name = spec.clone();
    bad_name.id.name = "../../escape".into();
    let kind = RuntimeErrorKind::CannotCreateContainer;
    for (spec, words) in [
        (&no_image, "absent:v1"),
        (&no_user, "unknown-user"),
        (&bad_directory, "/proc/self/fd/7"),
        (&bad_name, "escape"),
    ] {
        let err = world.runtime.create_container(spec).await.unwrap_err();
        assert_eq!(err.kind, kind, "{err}");
        assert!(err.message.contains(words), "{err}");
    }
    assert_eq!(world.runtime.list().await.unwrap(), [], "failed containers are not listed");
    world.runtime.create_container(&no_program).await.unwrap();
    let err = world.runtime.start_container(&no_program.id).await.unwrap_err();
    assert_eq!(err.kind, RuntimeErrorKind::CannotStartContainer);
    assert!(err.message.contains("/bin/absent"), "{err}");
    world.runtime.remove_container(&no_program.id).await.unwrap();
    let absent = container(&task, "absent", &[]).id;
    let not_found = [
        world.runtime.start_container(&absent).await.unwrap_err(),
        world.runtime.signal_container(&absent, 15).await.unwrap_err(),
        world.runtime.exec(&absent, command(&["x"])).await.unwrap_err(),
        world.runtime.logs(&absent, LogQuery::default()).await.unwrap_err(),
    ];
    assert!(not_found.iter().all(|err| err.kind == RuntimeErrorKind::NotFound), "{not_found:?}");
    world.runtime.remove_container(&absent).await.unwrap();
    // The task is still usable.
    world.start_spec(&spec).await;
    assert_eq!(world.wait_for_exit(&spec.id).await, (0, false));
}

async fn host_mode_uses_host_network() {
    let mut world = World::new().await;
    let free = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let task = world.task(NetworkMode::Host).await;
    let mut spec = container(&task, "web", &["serve", &free.to_string(), "host"]);
    spec.port_mappings = vec![port(free, 0, Protocol::Tcp)];
    let started = world.start_spec(&spec).await;
    assert_eq!((started.ports[0].container_port, started.ports[0].host_port), (free, free));
    assert_eq!(get(free).await, "host");
}

async fn containers_have_separate_writable_layers() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    let first = container(&task, "first", &["confined"]);
    world.start_spec(&first).await;
    world.wait_for_exit(&first.id).await;
    let second = container(&task, "second", &["cat", "/written"]);
    world.start_spec(&second).await;
    assert_eq!(
        world.wait_for_exit(&second.id).await,
        (1, false),
        "one container's writes are invisible to the other"
    );
}

async fn layers_overlay_in_order() {
    let mut world = World::new().await;
    let archive = world.path().join("layered.tar");
    std::fs::write(&archive, layered_archive()).unwrap();
    let loaded = world.runtime.images().load_archive(&archive, None).unwrap();
    assert_eq!(loaded[0].reference, "layered:v1");
    let task = world.task(NetworkMode::None).await;
    let mut outputs = Vec::new();
    for file in ["/data/kept", "/data/hidden", "/data/replaced", "/dir/lower", "/dir/upper"] {
        let name = file.replace('/', "-");
        let mut spec = container(&task, name.trim_start_matches('-'), &["cat", file]);
        spec.image = "layered:v1".into();
        spec.entry_point = vec!["/bin/guest".into()];
        world.start_spec(&spec).await;
        let text = world.text(&spec.id).await.join("");
        outputs.push(format!("{file}: {text}"));
    }
    let absent = "No such file or directory";
    let expected = [
        "/data/kept: lower".to_owned(),
        format!("/data/hidden: /data/hidden: {absent}"),
        "/data/replaced: upper".into(),
        format!("/dir/lower: /dir/lower: {absent}"),
        "/dir/upper: upper".into(),
    ];
    assert_eq!(outputs, expected);
}

async fn logs_exec_failure_of_invalid_executable() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    let mut spec = container(&task, "main", &[]);
    spec.entry_point = vec!["/etc/motd".into()];
    world.runtime.create_container(&spec).await.unwrap();
    let err = world.runtime.start_container(&spec.id).await.unwrap_err();
    assert!(err.message.contains("/etc/motd") && err.message.contains("Permission denied"), "{err}");
    let mut spec = container(&task, "script", &[]);
    spec.entry_point = vec!["/bin/no-program".into()];
    world.start_spec(&spec).await;
    assert_eq!(world.wait_for_exit(&spec.id).await, (255, false));
    let text = world.text(&spec.id).await.join(" ");
    assert!(text.contains("cannot run the program") && text.contains("no-program"), "{text}");
}

async fn outbound_traffic_is_masqueraded() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::Bridge).await;
    world.start_spec(&container(&task, "main", &["sleep", "1000"])).await;
    let rules = std::process::Command::new("nft").args(["list", "table", "ip", "barque0"]).output().unwrap();
    let rules = String::from_utf8_lossy(&rules.stdout).into_owned();
    assert!(rules.contains("ip saddr 10.177.0.0/16 oifname != \"barque0\" masquerade"), "{rules}");
    assert_eq!(std::fs::read_to_string("/proc/sys/net/ipv4/conf/barque0/forwarding").unwrap(), "1\n");
}

async fn task_cpu_weight_is_sum_of_containers() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    for (name, cpu_units) in [("one", 256), ("two", 512)] {
        let mut spec = container(&task, name, &["sleep", "1000"]);
        spec.limits = ResourceLimits { cpu_units, ..ResourceLimits::default() };
        world.start_spec(&spec).await;
    }
    let v1 = "/sys/fs/cgroup/cpu/barque";
    let v2 = "/sys/fs/cgroup/barque";
    let shares = std::fs::read_to_string(format!("{v1}/{}/cpu.shares", task.0));
    let weight = std::fs::read_to_string(format!("{v2}/{}/cpu.weight", task.0));
    assert!(shares.is_ok_and(|text| text == "768\n") || weight.is_ok_and(|text| text == "30\n"));
}
