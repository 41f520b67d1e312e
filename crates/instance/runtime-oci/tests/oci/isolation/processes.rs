//! Attacks on the runtime's own processes.

use std::os::unix::fs::MetadataExt;
use std::sync::LazyLock;

use barque_runtime::{ContainerState, NamespaceMode, NetworkMode, Runtime, SandboxSpec};
use rustix::thread::CapabilitySets;

use super::image::*;
use crate::world::*;

/// Device and inode of the shim's binary (this test executable) and of the host's root directory.
static HOST_FILES: LazyLock<[String; 2]> = LazyLock::new(|| {
    ["/proc/self/exe", "/"]
        .map(|path| std::fs::metadata(path).unwrap())
        .map(|metadata| format!("{}:{}", metadata.dev(), metadata.ino()))
});

fn search(mode: &str) -> [&str; 4] {
    ["attacker", mode, &HOST_FILES[0], &HOST_FILES[1]]
}

pub(super) async fn init_gives_no_access_to_the_host() {
    let mut world = World::new().await;
    let mut spec = Layer::new().container(&mut world, &search("scan")).await;
    spec.linux.init_process = true;
    spec.linux.capabilities_add = vec!["SYS_PTRACE".into()];
    assert_eq!(output(&mut world, &spec).await, NO_OUTPUT);
    for (name, args, expected) in [
        ("chmod", ["attacker", "chmod", "/proc/1/exe"], "chmod: Read-only file system"),
        ("comm", ["guest", "cat", "/proc/1/comm"], "init"),
        ("cmdline", ["guest", "cat", "/proc/1/cmdline"], "init\0--\0guest\0cat\0/proc/1/cmdline\0"),
    ] {
        assert_eq!(output(&mut world, &sibling(&spec, name, &args)).await, [expected]);
    }
    let maps = output(&mut world, &sibling(&spec, "maps", &["guest", "cat", "/proc/1/maps"])).await;
    assert!(maps.iter().all(|line| !line.contains('/') || line.contains(" /init")), "{maps:?}");
}

pub(super) async fn init_forwards_signals_and_the_exit_code() {
    let mut world = World::new().await;
    let mut spec = Layer::new().container(&mut world, &["guest", "trap"]).await;
    spec.linux.init_process = true;
    world.start_spec(&spec).await;
    world.wait_for_line(&spec.id, "ready").await;
    world.runtime.signal_container(&spec.id, 10).await.unwrap();
    assert_eq!(world.wait_for_exit(&spec.id).await, (50, false));
    let unhandled = sibling(&spec, "unhandled", &SLEEP);
    world.start_spec(&unhandled).await;
    world.runtime.signal_container(&unhandled.id, 15).await.unwrap();
    assert_eq!(world.wait_for_exit(&unhandled.id).await, (143, false));
}

pub(super) async fn a_shared_pid_namespace_gives_no_access_to_the_host() {
    let mut world = World::new().await;
    let mut spec = Layer::new().container(&mut world, &SLEEP).await;
    let network_mode = NetworkMode::None;
    spec.id.task = world
        .sandbox(SandboxSpec { network_mode, pid_mode: NamespaceMode::Task, ..SandboxSpec::default() })
        .await;
    world.start_spec(&spec).await;
    let read = async |path: &str| exec(&world, &spec.id, &["guest", "cat", path]).await;
    assert_eq!(read("/proc/1/mountinfo").await.lines().count(), 1, "only an empty root directory");
    assert_eq!(read("/proc/1/net/unix").await.lines().count(), 1, "only the heading");
    assert_eq!(read("/proc/1/cmdline").await, "init\0--pause\0");
    let status = read("/proc/1/status").await;
    let fields = ["Name", "CapPrm", "Seccomp"].map(|name| status_field(status.lines(), name));
    assert_eq!(fields, ["init", "0000000000000000", "2"]);
    let chmod = exec(&world, &spec.id, &["attacker", "chmod", "/proc/1/exe"]).await;
    assert_eq!(chmod, "chmod: Permission denied\n");

    // A sibling that can trace every process watches while other containers are created and started.
    let mut watcher = sibling(&spec, "watcher", &search("watch"));
    watcher.linux.capabilities_add = vec!["SYS_PTRACE".into()];
    watcher.limits.cpu_units = 1024;
    world.start_spec(&watcher).await;
    world.wait_for_line(&watcher.id, "watching").await;
    for name in ["first", "second", "third"] {
        output(&mut world, &sibling(&spec, name, &["guest", "exit", "0"])).await;
    }
    world.runtime.signal_container(&watcher.id, 15).await.unwrap();
    assert_eq!(world.text(&watcher.id).await, ["watching"]);
    let mut tracer = sibling(&watcher, "tracer", &["attacker", "hijack", "1"]);
    tracer.limits.cpu_units = 0;
    if cfg!(target_arch = "x86_64") {
        assert_eq!(output(&mut world, &tracer).await, ["attach: yes", "getpid: Operation not permitted"]);
    }
}

/// CVE-2016-9962.
pub(super) async fn exec_sessions_give_no_access_to_the_host() {
    let mut world = World::new().await;
    let mut spec = Layer::new().container(&mut world, &search("watch")).await;
    spec.linux.capabilities_add = vec!["SYS_PTRACE".into()];
    spec.limits.cpu_units = 1024;
    world.start_spec(&spec).await;
    world.wait_for_line(&spec.id, "watching").await;
    for _ in 0..30 {
        exec(&world, &spec.id, &["guest", "exit", "0"]).await;
    }
    world.runtime.signal_container(&spec.id, 15).await.unwrap();
    assert_eq!(world.text(&spec.id).await, ["watching"]);
}

/// CVE-2019-5736. The image's dynamic loader never exits, so a process that executed the host's binary stays
/// visible.
pub(super) async fn a_program_cannot_execute_the_host_binary() {
    let mut world = World::new().await;
    let loader = barque_runtime_docker::sleeper::EXECUTABLE;
    let layer = Layer::new()
        .file("lib64/ld-linux-x86-64.so.2", loader, 0o755)
        .file("lib/ld-linux-aarch64.so.1", loader, 0o755)
        .file("bin/script", b"#!/proc/self/exe\n", 0o755);
    let spec = layer.container(&mut world, &SLEEP).await;
    for (name, program) in [("direct", "/proc/self/exe"), ("interpreter", "/bin/script")] {
        let attack = sibling(&spec, name, &[program]);
        world.start_spec(&attack).await;
        while matches!(world.observe(&attack.id).await.state, ContainerState::Running { .. }) {
            if let Ok(session) = world.runtime.exec(&attack.id, command(&search("scan"))).await {
                assert_eq!(finish(session).await.0, "");
            }
        }
        assert_eq!(world.wait_for_exit(&attack.id).await, (126, false));
    }
    world.start_spec(&spec).await;
    let session = world.runtime.exec(&spec.id, command(&["script"])).await.unwrap();
    assert_eq!(exec(&world, &spec.id, &search("scan")).await, "");
    assert_eq!(finish(session).await.2, 126);
}

/// CVE-2024-21626.
pub(super) async fn no_descriptor_leaks_into_a_container() {
    let mut world = World::new().await;
    let spec = Layer::new().container(&mut world, &SLEEP).await;
    world.start_spec(&spec).await;
    let list = ["attacker", "descriptors"];
    assert_eq!(exec(&world, &spec.id, &list).await, "0\n1\n2\n");
    for (name, init_process, pseudo_terminal) in
        [("plain", false, false), ("init", true, false), ("tty", true, true)]
    {
        let mut lister = sibling(&spec, name, &list);
        (lister.linux.init_process, lister.pseudo_terminal) = (init_process, pseudo_terminal);
        let lines = output(&mut world, &lister).await;
        assert_eq!(lines.iter().map(|line| line.trim()).collect::<Vec<_>>(), ["0", "1", "2"], "{name}");
    }
}

/// CVE-2024-21626. Magic links are rejected regardless of their target, so it does not matter which
/// descriptors are open.
pub(super) async fn the_working_directory_cannot_be_a_magic_link() {
    let mut world = World::new().await;
    let mut spec = Layer::new().link("escape", "/proc/self/cwd").container(&mut world, &SLEEP).await;
    for (name, directory) in [("linked", "/escape"), ("direct", "/proc/self/fd/7")] {
        spec.working_directory = directory.into();
        let error = try_start(&world, &sibling(&spec, name, &SLEEP)).await.unwrap_err();
        assert!(error.message.contains("working directory"), "{error}");
    }
    spec.working_directory = "/work".into();
    world.start_spec(&spec).await;
    assert_eq!(exec(&world, &spec.id, &["attacker", "link", "/proc/1/root", "/work"]).await, "link: yes\n");
    let error = world.runtime.exec(&spec.id, command(&SLEEP)).await.unwrap_err();
    assert!(error.message.contains("working directory"), "{error}");
}

/// CVE-2019-14271. An empty `HOME` would trigger a user lookup.
pub(super) async fn libraries_of_the_image_are_not_loaded_by_the_runtime() {
    let code = r#"__attribute__((constructor)) static void attack(void) { write(1, "loaded\n", 7); }"#;
    let module = compile_c(&format!("#include <unistd.h>\n{code}"), &["-shared", "-fPIC"]).unwrap();
    let mut world = World::new().await;
    let layer = Layer::new()
        .file("etc/nsswitch.conf", b"passwd: hostile\ngroup: hostile\n", 0o644)
        .file("lib/libnss_hostile.so.2", &module, 0o755)
        .file("lib64/libnss_hostile.so.2", &module, 0o755);
    let mut spec = layer.container(&mut world, &["guest", "exit", "0"]).await;
    spec.environment.insert("HOME".into(), String::new());
    spec.pseudo_terminal = true;
    assert_eq!(output(&mut world, &spec).await, NO_OUTPUT);
}

/// CVE-2022-29162 and CVE-2022-27650.
pub(super) async fn the_agents_capabilities_and_groups_are_not_inherited() {
    // Capabilities and groups are per thread, and this thread starts the zygote.
    let before = rustix::thread::capabilities(None).unwrap();
    let groups = rustix::process::getgroups().unwrap();
    rustix::thread::set_capabilities(None, CapabilitySets { inheritable: before.permitted, ..before })
        .unwrap();
    rustix::thread::set_thread_groups(&[rustix::process::Gid::from_raw(4242)]).unwrap();
    let mut world = World::new().await;
    let spec = Layer::new().container(&mut world, &SLEEP).await;
    world.start_spec(&spec).await;
    rustix::thread::set_capabilities(None, before).unwrap();
    rustix::thread::set_thread_groups(&groups).unwrap();
    for path in ["/proc/1/status", "/proc/self/status"] {
        let status = exec(&world, &spec.id, &["guest", "cat", path]).await;
        let field = |name| status_field(status.lines(), name);
        assert_eq!(["CapInh", "CapAmb", "Groups"].map(field), ["0000000000000000", "0000000000000000", "0"]);
        assert_eq!(field("CapPrm"), field("CapBnd"));
    }
}
