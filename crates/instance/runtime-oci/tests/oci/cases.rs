//! What the runtime promises, one promise per test.

use std::collections::BTreeMap;
use std::sync::Arc;

use barque_files::{FilesError, Owners, Top};
use barque_runtime::{
    ContainerState, Device, ExecInput, ExecOutput, ExecSpec, Gpu, LogPosition, LogQuery, LogSource,
    NetworkMode, Protocol, ResourceLimits, Runtime, RuntimeErrorKind, SecurityGroups, Tmpfs, Traffic,
    TrafficPeer, TrafficRule,
};

use crate::shims::*;
use crate::world::*;

macro_rules! tests {
    ($($name:ident),* $(,)?) => {
        pub(crate) fn all() -> Vec<(&'static str, Test)> {
            vec![$((stringify!($name), || Box::pin(async { $name().await; Ok(()) }))),*]
        }
    };
}

/// What is not done without root, and why.
pub(crate) const NEEDS_ROOT: [(&str, &str); 12] = [
    ("shims_come_from_a_zygote_and_need_none", "without root each shim loads the program by itself"),
    ("control_groups_go_with_one_shim_and_come_with_the_next", "control groups are root's"),
    ("a_device_is_there_as_far_as_it_is_given", "control groups bound devices, and they are root's"),
    ("a_gpu_comes_with_what_its_vendor_says", "the devices of the tests are root's"),
    ("a_privileged_container_has_every_device", "without root there are no privileged containers"),
    ("memory_beyond_the_limit_is_the_end", "memory is bounded by control groups, which are root's"),
    ("a_task_has_bounds_of_its_own", "memory is bounded by control groups, which are root's"),
    ("a_task_weighs_as_much_as_its_containers", "control groups weigh, and they are root's"),
    ("the_way_out_is_masqueraded_where_it_can_be", "there is no way out without root"),
    ("containers_of_a_task_share_its_interface", "the bridge of all tasks is root's"),
    ("an_address_is_free_when_its_task_has_ended", "the bridge of all tasks is root's"),
    ("security_groups_hold_from_the_first_process_on", "the bridge of all tasks is root's"),
];

/// What depends on how control groups are mounted, and on no controller: those that version 1 has are nobody else's.
pub(crate) const UNDER_VERSION_2: [&str; 5] = [
    "a_container_runs_and_its_end_is_told",
    "a_container_is_confined",
    "a_device_is_there_as_far_as_it_is_given",
    "commands_run_inside",
    "removal_leaves_nothing",
];

tests! {
    a_device_is_there_as_far_as_it_is_given, a_gpu_comes_with_what_its_vendor_says, a_hanging_shim_keeps_nobody_alive,
    a_privileged_container_has_every_device, shims_come_from_a_zygote_and_need_none,
    control_groups_go_with_one_shim_and_come_with_the_next,
    a_container_runs_and_its_end_is_told, output_comes_with_its_source, a_container_is_who_and_where_it_was_told,
    signals_arrive_and_exit_codes_say_so, a_dynamic_port_leads_inside, a_taken_port_is_an_error,
    a_dead_carrier_of_ports_is_replaced, two_containers_of_a_task_listen_on_the_same_port, datagrams_go_in_and_come_back,
    memory_beyond_the_limit_is_the_end, processes_are_bounded, a_container_is_confined,
    a_readonly_root_is_readonly, containers_outlive_the_agent, an_end_is_kept_while_no_agent_is_there,
    a_shim_whose_containers_have_ended_goes_with_the_agent, a_task_goes_on_with_another_shim, whoever_follows_early_gets_everything, a_dead_shim_ends_its_containers, a_killed_process_is_an_end, commands_run_inside,
    a_command_is_who_its_container_is, what_only_root_can_give_is_refused,
    a_command_reads_its_input, a_command_gets_a_terminal, nobody_listening_ends_a_command, files_that_find_no_room_are_said,
    everything_can_be_said_twice, removal_leaves_nothing, what_cannot_be_is_said_in_ecs_words,
    the_host_network_is_the_hosts, a_task_has_bounds_of_its_own, containers_of_a_task_are_apart,
    layers_lie_on_each_other, a_program_that_is_none_says_so_in_the_log,
    a_container_waits_while_its_log_is_not_delivered,
    the_way_out_is_masqueraded_where_it_can_be, a_task_weighs_as_much_as_its_containers,
    containers_of_a_task_share_its_interface, an_address_is_free_when_its_task_has_ended,
    security_groups_hold_from_the_first_process_on,
}

/// Tasks of `sg-web` are reached on port 80 by those of `sg-friend`, and have this address.
fn allowed(friends: &[&str]) -> Arc<SecurityGroups> {
    let traffic = Traffic::Ports(Protocol::Tcp, 80, 80);
    let peer = TrafficPeer::Group("sg-friend".into());
    let anything = TrafficPeer::Addresses([0, 0, 0, 0].into(), 0);
    let out = TrafficRule { is_egress: true, traffic: Traffic::All, peer: anything };
    let rules = [TrafficRule { is_egress: false, traffic, peer }, out.clone()];
    let members = friends.iter().map(|address| address.parse().unwrap()).collect();
    Arc::new(SecurityGroups {
        rules: [("sg-web".into(), rules.into()), ("sg-friend".into(), [out].into())].into(),
        members: [("sg-friend".into(), Arc::new(members))].into(),
    })
}

async fn security_groups_hold_from_the_first_process_on() {
    let mut world = World::new().await;
    let (web, friend) =
        (world.task_in("sg-web", "10.200.2.4").await, world.task_in("sg-friend", "10.200.2.5").await);
    let spec = container(&web, "web", &["serve", "80", "inside"]);
    world.runtime.create_container(&spec).await.unwrap();
    // A task does not begin before somebody has said what may reach it.
    let runtime = world.runtime.clone();
    let first_process = world.path().join("tasks").join(&web.0).join("containers/web/init.json");
    let (started, ()) = tokio::join!(runtime.start_container(&spec.id), async {
        eventually("its first process waits", || first_process.exists()).await;
        assert!(matches!(world.observe(&spec.id).await.state, ContainerState::Created));
        world.runtime.secure(allowed(&["10.200.2.5"])).await.unwrap();
    });
    started.unwrap();
    world.wait_for_line(&spec.id, "listening").await;
    let friend = world.start_spec(&container(&friend, "friend", &["trap"])).await.pid;
    let stranger = world.task(interface("10.200.2.6")).await;
    let stranger = world.start_spec(&container(&stranger, "stranger", &["trap"])).await.pid;
    assert_eq!(get_from(friend, "10.200.2.4").unwrap(), "inside");
    get_from(stranger, "10.200.2.4").unwrap_err();

    // The agent dies, and the next one hears of another friend.
    world.restart().await;
    assert_eq!(get_from(friend, "10.200.2.4").unwrap(), "inside");
    get_from(stranger, "10.200.2.4").unwrap_err();
    world.runtime.secure(allowed(&["10.200.2.6"])).await.unwrap();
    assert_eq!(get_from(stranger, "10.200.2.4").unwrap(), "inside");
    get_from(friend, "10.200.2.4").unwrap_err();
}

async fn containers_of_a_task_share_its_interface() {
    let mut world = World::new().await;
    let mut doors = world.runtime.doors().unwrap();
    let task = world.task(interface("10.200.0.5")).await;
    let (web, side) =
        (container(&task, "web", &["serve", "80", "inside"]), container(&task, "side", &["trap"]));
    world.start_spec(&web).await;
    world.wait_for_line(&web.id, "listening").await;
    let side = world.start_spec(&side).await.pid;
    assert_eq!(get_from(side, "127.0.0.1").unwrap(), "inside");

    let other = world.task(interface("10.200.0.6")).await;
    let other = world.start_spec(&container(&other, "other", &["trap"])).await.pid;
    assert_eq!(get_from(other, "10.200.0.5").unwrap(), "inside");

    let shared: Vec<String> = [doors.recv().await.unwrap(), doors.recv().await.unwrap()]
        .iter()
        .map(|door| format!("{} {} {:?}", door.container.name, door.is_shared, door.addresses))
        .collect();
    assert_eq!(shared, ["web true [10.200.0.5]", "other true [10.200.0.6]"]);
}

/// What it left is still kept, as people may want to look at it.
async fn an_address_is_free_when_its_task_has_ended() {
    let mut world = World::new().await;
    let asker = world.task(interface("10.200.1.4")).await;
    let asker = world.start_spec(&container(&asker, "asker", &["trap"])).await.pid;
    for answer in ["first", "second"] {
        let task = world.task(interface("10.200.1.5")).await;
        let spec = container(&task, "web", &["serve", "80", answer]);
        world.start_spec(&spec).await;
        world.wait_for_line(&spec.id, "listening").await;
        assert_eq!(get_from(asker, "10.200.1.5").unwrap(), answer);
        world.runtime.signal_container(&spec.id, 9).await.unwrap();
        world.end(&spec.id).await;
        // What is in the way of a new file does as much as a disk without room.
        let new = format!("task.tmp-{}", std::process::id());
        std::fs::create_dir(world.path().join("tasks").join(&task.0).join(new)).unwrap();
        world.runtime.disconnect(&task).await.unwrap();
        world.runtime.disconnect(&task).await.unwrap();
        get_from(asker, "10.200.1.5").unwrap_err();
    }
}

async fn a_container_runs_and_its_end_is_told() {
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
    assert_eq!(world.end(&spec.id).await, (7, false));
    let ended = world.observe(&spec.id).await;
    assert_eq!(ended.runtime_id, started.runtime_id);
    assert!(
        matches!(ended.state, ContainerState::Exited { exit_code: 7, oom_killed: false, .. }),
        "{ended:?}"
    );
}

async fn output_comes_with_its_source() {
    let mut world = World::new().await;
    let id = world.start(&["print", "3"]).await;
    let lines = world.log(&id).await;
    let of = |source| {
        let lines = lines.iter().filter(|line| line.source == source);
        lines.map(|line| String::from_utf8_lossy(&line.bytes).into_owned()).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(of(LogSource::Stdout), "out 0 out 1 out 2 rest");
    assert_eq!(of(LogSource::Stderr), "err 0 err 1 err 2");
    assert!(lines.windows(2).all(|two| two[0].at_ms <= two[1].at_ms));
}

async fn a_container_is_who_and_where_it_was_told() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    let mut spec = container(&task, "main", &["show"]);
    spec.user = "web".into();
    spec.working_directory = "/made/up".into();
    spec.hostname = "guesthost".into();
    spec.environment = BTreeMap::from([("OWN".into(), "a=b c".into()), ("FROM".into(), "task".into())]);
    world.start_spec(&spec).await;
    let lines = world.text(&spec.id).await;
    let groups = if is_rootless() { "" } else { "29," };
    let who = format!("uid=1000 gid=1001 groups={groups} cwd=/made/up host=guesthost pid=1");
    assert_eq!(lines[0], who);

    for expected in ["env OWN=a=b c", "env FROM=task", "env HOME=/srv/web", "env HOSTNAME=guesthost"] {
        assert!(lines.iter().any(|line| line == expected), "{expected} is missing in {lines:?}");
    }
    let id = world.start(&["show"]).await;
    let lines = world.text(&id).await;
    assert!(lines[0].starts_with("uid=0 gid=0 groups= cwd=/ host="), "{}", lines[0]);
    assert!(lines.iter().any(|line| line == "env FROM=image"));
    assert!(lines.iter().any(|line| line.starts_with("env PATH=/usr/local/sbin")));
}

async fn signals_arrive_and_exit_codes_say_so() {
    let mut world = World::new().await;
    let id = world.start(&["trap"]).await;
    world.wait_for_line(&id, "ready").await;
    world.runtime.signal_container(&id, 15).await.unwrap();
    assert_eq!(world.end(&id).await, (55, false));
    world.runtime.signal_container(&id, 15).await.unwrap();
    let id = world.start(&["sleep", "1000"]).await;
    world.runtime.signal_container(&id, 9).await.unwrap();
    assert_eq!(world.end(&id).await, (137, false));
    let id = world.start(&["sleep", "1000"]).await;
    let err = world.runtime.signal_container(&id, 4711).await.unwrap_err();
    assert_eq!(err.kind, RuntimeErrorKind::CannotStopContainer);
}

async fn a_dynamic_port_leads_inside() {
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

async fn a_taken_port_is_an_error() {
    let mut world = World::new().await;
    // Below the dynamic ports: while it is free for a moment, no other test may be given it.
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

async fn a_dead_carrier_of_ports_is_replaced() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::Bridge).await;
    let mut spec = container(&task, "web", &["serve", "80", "inside"]);
    spec.port_mappings = vec![port(80, 0, Protocol::Tcp)];
    let started = world.start_spec(&spec).await;
    assert_eq!(get(started.ports[0].host_port).await, "inside");
    let shim = world.shim_pid(&task);
    let carrier = || children_of(shim).into_iter().find(|pid| *pid != started.pid);
    let first = carrier().unwrap();
    kill(first);
    eventually("another one carries", || carrier().is_some_and(|pid| pid != first)).await;
    assert_eq!(get(started.ports[0].host_port).await, "inside");
}

async fn two_containers_of_a_task_listen_on_the_same_port() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::Bridge).await;
    let mut answers = Vec::new();
    for name in ["one", "two"] {
        let mut spec = container(&task, name, &["serve", "80", name]);
        spec.port_mappings = vec![port(80, 0, Protocol::Tcp)];
        answers.push(get(world.start_spec(&spec).await.ports[0].host_port).await);
    }
    assert_eq!(answers, ["one", "two"]);
}

async fn datagrams_go_in_and_come_back() {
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
        // Datagrams may be lost, most of all before anybody listens.
        socket.send(b"ping").await.unwrap();
        let answer =
            tokio::time::timeout(std::time::Duration::from_millis(50), socket.recv(&mut buffer)).await;
        if let Ok(Ok(length)) = answer {
            assert_eq!(&buffer[..length], b"ping");
            return;
        }
    }
}

async fn memory_beyond_the_limit_is_the_end() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    let mut spec = container(&task, "main", &["eat", "300"]);
    spec.limits = ResourceLimits { memory_mib: 32, ..ResourceLimits::default() };
    world.start_spec(&spec).await;
    assert_eq!(world.end(&spec.id).await, (137, true));
    spec.id.name = "fits".into();
    spec.command = vec!["eat".into(), "8".into()];
    world.start_spec(&spec).await;
    assert_eq!(world.end(&spec.id).await, (0, false));
}

async fn a_task_has_bounds_of_its_own() {
    let mut world = World::new().await;
    let limits =
        ResourceLimits { memory_mib: 32, cpu_units: 256, cpu_quota_millis: 500, ..ResourceLimits::default() };
    let task = world.task_with(NetworkMode::None, limits).await;
    let spec = container(&task, "main", &["eat", "300"]);
    world.start_spec(&spec).await;
    assert_eq!(world.end(&spec.id).await.0, 137);
}

async fn processes_are_bounded() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    let mut spec = container(&task, "main", &["fork", "100"]);
    spec.limits = ResourceLimits { pids_max: 10, ..ResourceLimits::default() };
    world.start_spec(&spec).await;
    assert_eq!(world.text(&spec.id).await, ["made 9"]);
}

async fn a_container_is_confined() {
    let mut world = World::new().await;
    let id = world.start(&["confined"]).await;
    let denied = "Operation not permitted";
    // Without root no device can be made, and what is global belongs to somebody who is not there.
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

async fn a_readonly_root_is_readonly() {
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
    assert_eq!(world.end(&id).await, (42, false));
}

async fn an_end_is_kept_while_no_agent_is_there() {
    let mut world = World::new().await;
    let id = world.start(&["trap"]).await;
    world.wait_for_line(&id, "ready").await;
    let pid = world.pid(&id).await;
    // A runtime that listens to nobody stands for an agent that is gone.
    world.runtime = World::new().await.runtime.clone();
    let pid_of = rustix::process::Pid::from_raw(i32::try_from(pid).unwrap()).unwrap();
    rustix::process::kill_process(pid_of, rustix::process::Signal::TERM).unwrap();
    eventually("the container ends", || !runs(pid)).await;
    world.restart().await;
    let state = world.observe(&id).await.state;
    assert!(matches!(state, ContainerState::Exited { exit_code: 55, .. }), "{state:?}");
}

async fn a_shim_whose_containers_have_ended_goes_with_the_agent() {
    let mut world = World::new().await;
    let id = world.start(&["trap"]).await;
    world.wait_for_line(&id, "ready").await;
    let shim = world.shim_pid(&id.task);
    world.runtime.signal_container(&id, 15).await.unwrap();
    assert_eq!(world.end(&id).await, (55, false));
    assert!(runs(shim), "with an agent there may be more to do");
    // A runtime that knows nothing of the task stands for an agent that is gone.
    world.runtime = World::new().await.runtime.clone();
    eventually("the shim has gone", || !runs(shim)).await;
    world.restart().await;
    let state = world.observe(&id).await.state;
    assert!(matches!(state, ContainerState::Exited { exit_code: 55, .. }), "{state:?}");
    world.runtime.remove_sandbox(&id.task).await.unwrap();
    assert_eq!(world.runtime.list().await.unwrap(), []);
}

/// Seen as `logs -f` that ended with nothing, because it came while the container was being made.
async fn whoever_follows_early_gets_everything() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    for round in 0..10 {
        let spec = container(&task, &format!("round-{round}"), &["print", "1"]);
        let (making, making_id) = (world.runtime.clone(), spec.clone());
        let made = tokio::spawn(async move { making.create_container(&making_id).await });
        let follow = LogQuery { follow: true, ..LogQuery::default() };
        let mut lines = loop {
            match world.runtime.logs(&spec.id, follow).await {
                Ok(lines) => break lines,
                Err(err) => assert_eq!(err.kind, RuntimeErrorKind::NotFound, "{err}"),
            }
            tokio::task::yield_now().await;
        };
        made.await.unwrap().unwrap();
        world.runtime.start_container(&spec.id).await.unwrap();
        assert!(lines.recv().await.is_some(), "round {round}");
    }
    world.runtime.remove_sandbox(&task).await.unwrap();
}

async fn a_container_waits_while_its_log_is_not_delivered() {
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
    // Most of it would be lost by now if the container had not waited.
    let (mut after, mut count) = (LogPosition::default(), 0);
    while count < 20_001 {
        let lines = read(after).await;
        if let Some(last) = lines.last() {
            after = last.position;
            count += lines.len();
            world.runtime.log_delivered(&spec.id, after).await.unwrap();
        }
        tokio::task::yield_now().await;
    }
    assert_eq!(world.end(&spec.id).await, (0, false));
    world.runtime.remove_sandbox(&task).await.unwrap();
}

async fn a_task_goes_on_with_another_shim() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    let shim = world.shim_pid(&task);
    world.runtime = World::new().await.runtime.clone();
    eventually("the shim has gone", || !runs(shim)).await;
    world.restart().await;
    let spec = container(&task, "late", &["exit", "3"]);
    world.runtime.create_container(&spec).await.unwrap();
    world.runtime.start_container(&spec.id).await.unwrap();
    assert_eq!(world.end(&spec.id).await, (3, false));
    world.runtime.remove_sandbox(&task).await.unwrap();
}

async fn a_dead_shim_ends_its_containers() {
    let mut world = World::new().await;
    let (one, other) = (world.start(&["sleep", "1000"]).await, world.start(&["sleep", "1000"]).await);
    let pid = world.pid(&one).await;
    kill(world.shim_pid(&one.task));
    assert_eq!(world.end(&one).await, (-1, false));
    eventually("no container runs without its shim", || !runs(pid)).await;
    let state = world.observe(&one).await.state;
    assert!(matches!(state, ContainerState::Exited { exit_code: -1, .. }), "{state:?}");
    let err = world.runtime.exec(&one, command(&["/bin/guest"])).await.unwrap_err();
    assert_eq!(err.kind, RuntimeErrorKind::Unavailable);
    world.pid(&other).await;
    // And if the agent was dead, too.
    let shim = world.shim_pid(&other.task);
    kill(shim);
    eventually("the shim is dead", || !runs(shim)).await;
    world.restart().await;
    let state = world.observe(&other).await.state;
    assert!(matches!(state, ContainerState::Exited { exit_code: -1, .. }), "{state:?}");
    world.runtime.remove_container(&one).await.unwrap();
    world.runtime.remove_sandbox(&one.task).await.unwrap();
    world.runtime.remove_sandbox(&other.task).await.unwrap();
    assert_eq!(world.runtime.list().await.unwrap(), []);
}

/// A disk that does not answer can hold up a shim for as long as it likes.
async fn a_hanging_shim_keeps_nobody_alive() {
    let mut world = World::new().await;
    let id = world.start(&["sleep", "1000"]).await;
    let (pid, shim) = (world.pid(&id).await, world.shim_pid(&id.task));
    let of_shim = rustix::process::Pid::from_raw(i32::try_from(shim).unwrap()).unwrap();
    rustix::process::kill_process(of_shim, rustix::process::Signal::STOP).unwrap();
    world.runtime.signal_container(&id, 9).await.unwrap();
    assert_eq!(world.end(&id).await, (-1, false), "nobody saw how it ended");
    eventually("nobody lives on", || !runs(pid) && !runs(shim)).await;
    world.runtime.remove_sandbox(&id.task).await.unwrap();
    assert_eq!(world.runtime.list().await.unwrap(), []);
}

async fn a_device_is_there_as_far_as_it_is_given() {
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

async fn a_privileged_container_has_every_device() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    let opens = ["open", "/dev/fuse"];
    let usual = container(&task, "usual", &opens);
    let mut privileged = container(&task, "privileged", &opens);
    privileged.privileged = true;
    for spec in [&usual, &privileged] {
        world.start_spec(spec).await;
    }
    let nothing = "No such file or directory";
    assert_eq!(world.text(&usual.id).await, [format!("read {nothing}"), format!("write {nothing}")]);
    assert_eq!(world.text(&privileged.id).await, ["read yes", "write yes"]);
}

/// As NVIDIA's tools describe a GPU, with what this machine has in its place.
async fn a_gpu_comes_with_what_its_vendor_says() {
    let mut world = World::new().await;
    let place = world.path().join("cdi");
    std::fs::create_dir(&place).unwrap();
    std::fs::write(place.join("library"), "of the driver").unwrap();
    let (library, trace) = (place.join("library"), place.join("trace"));
    let specification = format!(
        "cdiVersion: 0.6.0\nkind: nvidia.com/gpu\ndevices:\n- name: GPU-1\n  containerEdits:\n    deviceNodes:\n    \
         - path: /dev/nvidia0\n      hostPath: /dev/fuse\ncontainerEdits:\n  env: [NVIDIA_VISIBLE_DEVICES=void, DRIVER=550]\n  \
         mounts:\n  - hostPath: {}\n    containerPath: /usr/lib/libcuda.so.1\n    options: [ro, nosuid, nodev, bind]\n  \
         hooks:\n  - hookName: createContainer\n    path: /bin/sh\n    args: [sh, -c, 'cat > {}']\n",
        library.display(),
        trace.display()
    );
    std::fs::write(place.join("nvidia.yaml"), specification).unwrap();
    assert!(world.runtime.capabilities().contains(&"barque.capability.gpu".to_owned()));

    let task = world.task(NetworkMode::None).await;
    let gpu = |id: &str| Gpu { id: id.into(), path: "/dev/nvidia0".into() };
    let with = |name: &str, command: &[&str]| {
        let mut spec = container(&task, name, command);
        spec.gpus = vec![gpu("GPU-1")];
        spec.environment = BTreeMap::from([("NVIDIA_VISIBLE_DEVICES".into(), "GPU-1".into())]);
        spec
    };
    let (opens, reads, shows) = (
        with("opens", &["open", "/dev/nvidia0"]),
        with("reads", &["cat", "/usr/lib/libcuda.so.1"]),
        with("shows", &["show"]),
    );
    for spec in [&opens, &reads, &shows] {
        world.start_spec(spec).await;
    }
    assert_eq!(world.text(&opens.id).await, ["read yes", "write yes"]);
    assert_eq!(world.text(&reads.id).await, ["of the driver"]);
    let shown = world.text(&shows.id).await;
    for expected in ["env NVIDIA_VISIBLE_DEVICES=GPU-1", "env DRIVER=550"] {
        assert!(shown.iter().any(|line| line == expected), "{shown:?}");
    }
    let told = std::fs::read_to_string(trace).unwrap();
    assert!(told.contains("\"bundle\""), "a program of the vendor is told of the container: {told}");

    let mut unknown = with("unknown", &["exit", "0"]);
    unknown.gpus = vec![Gpu { id: "GPU-2".into(), path: "/dev/nvidia1".into() }];
    let refused = world.runtime.create_container(&unknown).await.unwrap_err();
    assert!(refused.message.contains("describes the GPU GPU-2"), "{refused}");
}

async fn a_killed_process_is_an_end() {
    let mut world = World::new().await;
    let id = world.start(&["sleep", "1000"]).await;
    kill(world.pid(&id).await);
    assert_eq!(world.end(&id).await, (137, false));
}

async fn commands_run_inside() {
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
    // A command is no part of the container's life, and the one that failed does not hold up its end.
    world.pid(&id).await;
    world.runtime.signal_container(&id, 9).await.unwrap();
    assert_eq!(world.end(&id).await, (137, false));
}

async fn a_command_is_who_its_container_is() {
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
    assert_eq!(finish(session).await.0.lines().next(), Some(root), "files are root's, or all the user's");
}

async fn what_only_root_can_give_is_refused() {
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

async fn a_command_reads_its_input() {
    let mut world = World::new().await;
    let id = world.start(&["sleep", "1000"]).await;
    let mut session = world.runtime.exec(&id, command(&["guest", "cat"])).await.unwrap();
    // More than every buffer on the way holds.
    let (total, input) = (3 << 20, session.input.clone());
    drop(std::mem::replace(&mut session.input, tokio::sync::mpsc::channel(1).0));
    let send = async move {
        for piece in 0..total / (32 << 10) {
            input.send(ExecInput::Stdin(vec![b'a' + (piece % 26) as u8; 32 << 10])).await.unwrap();
        }
    };
    let ((), (stdout, _, code)) = tokio::join!(send, finish(session));
    assert_eq!((stdout.len(), code), (total, 0));
    assert!(stdout.starts_with("aaaa") && stdout.contains("ab"));
}

async fn a_command_gets_a_terminal() {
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

async fn files_that_find_no_room_are_said() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    let mut spec = container(&task, "main", &["trap"]);
    spec.tmpfs = vec![Tmpfs { container_path: "/small".into(), size_mib: 1, options: Vec::new() }];
    world.start_spec(&spec).await;
    let here = tempfile::tempdir().unwrap();
    std::fs::write(here.path().join("large"), vec![1; 2 << 20]).unwrap();
    let root = std::fs::File::open(here.path()).unwrap().into();
    let archive = barque_files::pack(root, "large".into(), Top::Kept, Owners::Dropped);
    let refused = world.runtime.write_files(&spec.id, "/small", archive).await;
    assert!(matches!(refused, Err(FilesError::Full(_))), "{refused:?}");
    let left = world.runtime.stat_file(&spec.id, "/small/large").await.unwrap();
    assert_eq!(left, None, "half a file is none");
}

async fn nobody_listening_ends_a_command() {
    let mut world = World::new().await;
    let id = world.start(&["sleep", "1000"]).await;
    let pid = world.pid(&id).await;
    let session = world.runtime.exec(&id, command(&["guest", "sleep", "1000"])).await.unwrap();
    let inside = || processes_with(pid);
    assert_eq!(inside(), 2);
    drop(session);
    eventually("the command is gone", || inside() == 1).await;
    // As when the agent is killed in the middle of a session.
    let _session = world.runtime.exec(&id, command(&["guest", "sleep", "1000"])).await.unwrap();
    assert_eq!(inside(), 2);
    world.restart().await;
    eventually("the command is gone", || inside() == 1).await;
}

async fn everything_can_be_said_twice() {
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
    assert_eq!(err.kind, RuntimeErrorKind::CannotStopContainer, "it still runs");
    world.runtime.signal_container(&spec.id, 9).await.unwrap();
    world.end(&spec.id).await;
    assert_eq!(world.runtime.start_container(&spec.id).await.unwrap(), first);
    for _ in 0..2 {
        world.runtime.remove_container(&spec.id).await.unwrap();
    }
    // The same name may come again, and its log goes on.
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
    let (pid, shim) = (world.pid(&id).await, world.shim_pid(&task));
    world.runtime.remove_sandbox(&task).await.unwrap();
    assert!(!runs(pid) && !runs(shim));
    assert_eq!(world.runtime.list().await.unwrap(), []);
    assert_eq!(std::fs::read_dir(world.path().join("tasks")).unwrap().count(), 0);
    for dir in ["/sys/fs/cgroup/memory/barque", "/sys/fs/cgroup/barque"] {
        assert!(!std::path::Path::new(dir).join(&task.0).exists());
    }
    let leases = std::fs::read_dir(images().join("network/barque0")).unwrap();
    let ours = leases.filter(|lease| {
        let holder = std::fs::read_to_string(lease.as_ref().unwrap().path()).unwrap_or_default();
        holder.contains(&task.0)
    });
    assert_eq!(ours.count(), 0, "no address is held");
    let mounts = std::fs::read_to_string("/proc/self/mounts").unwrap();
    assert!(!mounts.contains(&task.0), "no mount is seen outside of the shim");
}

async fn what_cannot_be_is_said_in_ecs_words() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    let spec = container(&task, "main", &["exit", "0"]);
    let mut no_image = spec.clone();
    no_image.image = "absent:v1".into();
    let mut no_user = spec.clone();
    no_user.user = "stranger".into();
    let mut no_program = spec.clone();
    no_program.entry_point = vec!["/bin/absent".into()];
    let mut bad_directory = spec.clone();
    bad_directory.working_directory = "/proc/self/fd/7".into();
    let mut bad_name = spec.clone();
    bad_name.id.name = "../../escape".into();
    let kind = RuntimeErrorKind::CannotCreateContainer;
    for (spec, words) in [
        (&no_image, "absent:v1"),
        (&no_user, "stranger"),
        (&bad_directory, "/proc/self/fd/7"),
        (&bad_name, "escape"),
    ] {
        let err = world.runtime.create_container(spec).await.unwrap_err();
        assert_eq!(err.kind, kind, "{err}");
        assert!(err.message.contains(words), "{err}");
    }
    assert_eq!(world.runtime.list().await.unwrap(), [], "what failed is not there");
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
    // And the task is as good as new.
    world.start_spec(&spec).await;
    assert_eq!(world.end(&spec.id).await, (0, false));
}

async fn the_host_network_is_the_hosts() {
    let mut world = World::new().await;
    let free = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let task = world.task(NetworkMode::Host).await;
    let mut spec = container(&task, "web", &["serve", &free.to_string(), "host"]);
    spec.port_mappings = vec![port(free, 0, Protocol::Tcp)];
    let started = world.start_spec(&spec).await;
    assert_eq!((started.ports[0].container_port, started.ports[0].host_port), (free, free));
    assert_eq!(get(free).await, "host");
}

async fn containers_of_a_task_are_apart() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    let first = container(&task, "first", &["confined"]);
    world.start_spec(&first).await;
    world.end(&first.id).await;
    let second = container(&task, "second", &["cat", "/written"]);
    world.start_spec(&second).await;
    assert_eq!(world.end(&second.id).await, (1, false), "what one wrote the other does not see");
}

async fn layers_lie_on_each_other() {
    let mut world = World::new().await;
    let archive = world.path().join("layered.tar");
    std::fs::write(&archive, layered_archive()).unwrap();
    let loaded = world.runtime.images().load_archive(&archive, None).unwrap();
    assert_eq!(loaded[0].reference, "layered:v1");
    let task = world.task(NetworkMode::None).await;
    let mut ends = Vec::new();
    for file in ["/data/kept", "/data/hidden", "/data/replaced", "/dir/lower", "/dir/upper"] {
        let name = file.replace('/', "-");
        let mut spec = container(&task, name.trim_start_matches('-'), &["cat", file]);
        spec.image = "layered:v1".into();
        spec.entry_point = vec!["/bin/guest".into()];
        world.start_spec(&spec).await;
        let text = world.text(&spec.id).await.join("");
        ends.push(format!("{file}: {text}"));
    }
    let absent = "No such file or directory";
    let expected = [
        "/data/kept: lower".to_owned(),
        format!("/data/hidden: /data/hidden: {absent}"),
        "/data/replaced: upper".into(),
        format!("/dir/lower: /dir/lower: {absent}"),
        "/dir/upper: upper".into(),
    ];
    assert_eq!(ends, expected);
}

async fn a_program_that_is_none_says_so_in_the_log() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    let mut spec = container(&task, "main", &[]);
    spec.entry_point = vec!["/etc/motd".into()];
    world.runtime.create_container(&spec).await.unwrap();
    let err = world.runtime.start_container(&spec.id).await.unwrap_err();
    assert!(err.message.contains("/etc/motd") && err.message.contains("permission"), "{err}");
    let mut spec = container(&task, "script", &[]);
    spec.entry_point = vec!["/bin/no-program".into()];
    world.start_spec(&spec).await;
    assert_eq!(world.end(&spec.id).await, (255, false));
    let text = world.text(&spec.id).await.join(" ");
    assert!(text.contains("cannot run the program") && text.contains("no-program"), "{text}");
}

async fn the_way_out_is_masqueraded_where_it_can_be() {
    let Ok(version) = std::process::Command::new("nft").arg("--version").output() else {
        println!("skipped: there is no program nft");
        return;
    };
    assert!(version.status.success());
    let mut world = World::new().await;
    let task = world.task(NetworkMode::Bridge).await;
    world.start_spec(&container(&task, "main", &["sleep", "1000"])).await;
    let rules = std::process::Command::new("nft").args(["list", "table", "ip", "barque0"]).output().unwrap();
    let rules = String::from_utf8_lossy(&rules.stdout).into_owned();
    assert!(rules.contains("ip saddr 10.177.0.0/16 oifname != \"barque0\" masquerade"), "{rules}");
    assert_eq!(std::fs::read_to_string("/proc/sys/net/ipv4/ip_forward").unwrap(), "1\n");
}

async fn a_task_weighs_as_much_as_its_containers() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    for (name, cpu_units) in [("one", 256), ("two", 512)] {
        let mut spec = container(&task, name, &["sleep", "1000"]);
        spec.limits = ResourceLimits { cpu_units, ..ResourceLimits::default() };
        world.start_spec(&spec).await;
    }
    let (v1, v2) = ("/sys/fs/cgroup/cpu/barque", "/sys/fs/cgroup/barque");
    let shares = std::fs::read_to_string(format!("{v1}/{}/cpu.shares", task.0));
    let weight = std::fs::read_to_string(format!("{v2}/{}/cpu.weight", task.0));
    assert!(shares.is_ok_and(|text| text == "768\n") || weight.is_ok_and(|text| text == "30\n"));
}
