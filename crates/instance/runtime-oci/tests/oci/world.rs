//! The test fixture: an image, a runtime in a temporary directory, and helpers.

use std::collections::BTreeMap;
use std::future::Future;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::process::Command;
use std::sync::OnceLock;
use std::time::Duration;

use barque_image::{ImageFile, ImageRecipe, ImageStore};
use barque_runtime::{
    ContainerId, ContainerSpec, ContainerState, ExecOutput, ExecSession, ExecSpec, Interface, LogLine,
    LogQuery, NetworkMode, ObservedContainer, PortMapping, Protocol, ResourceLimits, Runtime, RuntimeEvent,
    SandboxSpec, StartedContainer, TaskKey,
};
use barque_runtime_oci::{OciConfig, OciRuntime};
use tokio::sync::mpsc;

pub(crate) type Test = fn() -> Pin<Box<dyn Future<Output = Result<(), String>>>>;

/// Timeout for a test. Only a hung test takes this long.
const TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) const IMAGE: &str = "guest:test";

pub(crate) static GUEST: OnceLock<Vec<u8>> = OnceLock::new();
static IMAGES: OnceLock<tempfile::TempDir> = OnceLock::new();

/// Returns whether this process runs its containers in user namespaces.
pub(crate) fn is_rootless() -> bool {
    !rustix::process::geteuid().is_root()
}

/// Returns whether this process runs in the virtual machine of `cargo xtask cgroup-v2`.
pub(crate) fn is_in_guest() -> bool {
    std::env::var_os("BARQUE_TEST_CGROUP_V2_GUEST").is_some()
}

/// Counts the processes in the PID namespace of `pid`, a container's init process.
pub(crate) fn count_processes_in_namespace(pid: u32) -> usize {
    let namespace_of = |pid: &str| std::fs::read_link(format!("/proc/{pid}/ns/pid")).ok();
    let namespace = namespace_of(&pid.to_string()).unwrap();
    let all = std::fs::read_dir("/proc").unwrap().map(|entry| entry.unwrap().file_name());
    all.filter(|name| namespace_of(&name.to_string_lossy()).as_ref() == Some(&namespace)).count()
}

pub(crate) fn children_of(parent: u32) -> Vec<u32> {
    let all = std::fs::read_dir("/proc").unwrap().map(|entry| entry.unwrap().file_name());
    all.filter_map(|name| name.to_str()?.parse().ok())
        .filter(|pid: &u32| {
            let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
            let parent_field = stat.rsplit(')').next().and_then(|rest| rest.split_whitespace().nth(1));
            parent_field == Some(parent.to_string().as_str())
        })
        .collect()
}

/// Initializes [`GUEST`].
pub(crate) fn compile_guest() {
    GUEST.get_or_init(|| compile_c(include_str!("guest.c"), &["-static"]).unwrap());
}

pub(crate) fn compile_c(code: &str, flags: &[&str]) -> Result<Vec<u8>, String> {
    let dir = tempfile::tempdir().map_err(|err| err.to_string())?;
    let source = dir.path().join("guest.c");
    let binary = dir.path().join("guest");
    std::fs::write(&source, code).map_err(|err| err.to_string())?;
    let output = Command::new("cc")
        .args(flags)
        .args(["-O1", "-w", "-o"])
        .args([&binary, &source])
        .output()
        .map_err(|err| format!("no C compiler: {err}"))?;
    if !output.status.success() {
        return Err(format!("failed to compile the guest: {}", String::from_utf8_lossy(&output.stderr)));
    }
    std::fs::read(&binary).map_err(|err| err.to_string())
}

/// Enters a private network namespace, so that the tests' bridges and ports are isolated and disappear with
/// this process.
pub(crate) fn enter_own_network() {
    use nix::mount::{MsFlags, mount};
    use nix::sched::CloneFlags;
    nix::sched::unshare(CloneFlags::CLONE_NEWNET | CloneFlags::CLONE_NEWNS)
        .expect("root can create namespaces");
    let flags = MsFlags::MS_PRIVATE | MsFlags::MS_REC;
    // Namespaces are pinned with bind mounts, which must stay private too.
    mount(None::<&str>, "/", None::<&str>, flags, None::<&str>).expect("root can change mount propagation");
    let up = async {
        let (connection, handle, _) = rtnetlink::new_connection().unwrap();
        tokio::spawn(connection);
        handle.link().set(rtnetlink::LinkUnspec::new_with_index(1).up().build()).execute().await.unwrap();
    };
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(up);
}

/// Returns whether this host uses cgroup v1 but its kernel also supports v2.
pub(crate) fn can_have_version_2() -> bool {
    let is_known = std::fs::read_to_string("/proc/filesystems").is_ok_and(|text| text.contains("cgroup2"));
    is_known && !Path::new("/sys/fs/cgroup/cgroup.controllers").exists()
}

/// Switches this process and its children to cgroup v2.
pub(crate) fn enter_version_2() {
    use nix::mount::{MntFlags, MsFlags, mount, umount2};
    nix::sched::unshare(nix::sched::CloneFlags::CLONE_NEWNS).unwrap();
    mount(None::<&str>, "/", None::<&str>, MsFlags::MS_PRIVATE | MsFlags::MS_REC, None::<&str>).unwrap();
    umount2("/sys/fs/cgroup", MntFlags::MNT_DETACH).unwrap();
    mount(Some("cgroup2"), "/sys/fs/cgroup", Some("cgroup2"), MsFlags::empty(), None::<&str>).unwrap();
}

pub(crate) fn run(test: Pin<Box<dyn Future<Output = Result<(), String>>>>) -> Result<(), String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    // The guest's CPU is emulated.
    let timeout = if is_in_guest() { 10 * TIMEOUT } else { TIMEOUT };
    runtime.block_on(async {
        tokio::time::timeout(timeout, test).await.unwrap_or_else(|_| Err("the test timed out".to_owned()))
    })
}

/// A runtime in a temporary directory. Everything is removed on drop, even if the test fails.
pub(crate) struct World {
    pub(crate) runtime: OciRuntime,
    pub(crate) events: mpsc::Receiver<RuntimeEvent>,
    dir: tempfile::TempDir,
    next: u32,
}

impl World {
    pub(crate) async fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let runtime = OciRuntime::open(config(dir.path())).await.unwrap();
        let events = runtime.events();
        Self { runtime, events, dir, next: 0 }
    }

    pub(crate) fn path(&self) -> &Path {
        self.dir.path()
    }

    /// Simulates an agent restart, which preserves only files on disk and running processes.
    pub(crate) async fn restart(&mut self) {
        self.runtime = OciRuntime::open(config(self.dir.path())).await.unwrap();
        self.events = self.runtime.events();
    }

    pub(crate) async fn task(&mut self, network_mode: NetworkMode) -> TaskKey {
        self.task_with(network_mode, ResourceLimits::default()).await
    }

    pub(crate) async fn task_with(&mut self, network_mode: NetworkMode, limits: ResourceLimits) -> TaskKey {
        self.sandbox(SandboxSpec { network_mode, limits, ..SandboxSpec::default() }).await
    }

    /// Creates an `awsvpc` task with this address in a security group.
    pub(crate) async fn task_in(&mut self, group: &str, address: &str) -> TaskKey {
        let network_mode = interface(address);
        let security_groups = vec![group.to_owned()];
        self.sandbox(SandboxSpec { network_mode, security_groups, ..SandboxSpec::default() }).await
    }

    pub(crate) async fn sandbox(&mut self, base: SandboxSpec) -> TaskKey {
        self.next += 1;
        let task = TaskKey(format!("{:08x}{:024x}", std::process::id(), rand::random::<u128>() >> 32));
        let sandbox = SandboxSpec {
            task: task.clone(),
            task_arn: format!("arn:aws:ecs:us-east-1:000000000000:task/default/{}", task.0),
            cluster: "default".into(),
            family: "guest".into(),
            revision: 1,
            generation: 41 + u64::from(self.next),
            ..base
        };
        self.runtime.create_sandbox(&sandbox).await.unwrap();
        task
    }

    /// Creates and starts the container `main` of a new task without a network.
    pub(crate) async fn start(&mut self, command: &[&str]) -> ContainerId {
        let task = self.task(NetworkMode::None).await;
        let spec = container(&task, "main", command);
        self.start_spec(&spec).await;
        spec.id
    }

    pub(crate) async fn start_spec(&self, spec: &ContainerSpec) -> StartedContainer {
        self.runtime.create_container(spec).await.unwrap();
        self.runtime.start_container(&spec.id).await.unwrap()
    }

    /// Waits for a container to exit, and returns its exit code and whether it was OOM-killed.
    pub(crate) async fn wait_for_exit(&mut self, id: &ContainerId) -> (i32, bool) {
        loop {
            match self.events.recv().await.expect("the runtime is running") {
                RuntimeEvent::Exited { id: exited, exit_code, oom_killed, .. } if exited == *id => {
                    return (exit_code, oom_killed);
                }
                RuntimeEvent::Exited { .. } | RuntimeEvent::Lagged => {}
            }
        }
    }

    pub(crate) async fn observe(&self, id: &ContainerId) -> ObservedContainer {
        let all = self.runtime.list().await.unwrap();
        all.into_iter().find(|container| container.id == *id).expect("the container is listed")
    }

    pub(crate) async fn pid(&self, id: &ContainerId) -> u32 {
        let state = self.observe(id).await.state;
        let ContainerState::Running { pid, .. } = state else { panic!("{id} is not running: {state:?}") };
        pid
    }

    /// Returns a container's whole log, following it until the container exits.
    pub(crate) async fn log(&self, id: &ContainerId) -> Vec<LogLine> {
        let mut receiver =
            self.runtime.logs(id, LogQuery { follow: true, ..LogQuery::default() }).await.unwrap();
        let mut lines = Vec::new();
        while let Some(line) = receiver.recv().await {
            lines.push(line);
        }
        lines
    }

    pub(crate) async fn text(&self, id: &ContainerId) -> Vec<String> {
        self.log(id).await.into_iter().map(|line| String::from_utf8(line.bytes).unwrap()).collect()
    }

    /// Waits until a container has written a line.
    pub(crate) async fn wait_for_line(&self, id: &ContainerId, text: &str) {
        let mut receiver =
            self.runtime.logs(id, LogQuery { follow: true, ..LogQuery::default() }).await.unwrap();
        while let Some(line) = receiver.recv().await {
            if line.bytes == text.as_bytes() {
                return;
            }
        }
        panic!("{id} exited without writing {text:?}");
    }

    pub(crate) fn shim_pid(&self, task: &TaskKey) -> u32 {
        let record = std::fs::read(self.path().join("tasks").join(&task.0).join("shim.json")).unwrap();
        let record: serde_json::Value = serde_json::from_slice(&record).unwrap();
        record["pid"].as_u64().and_then(|pid| u32::try_from(pid).ok()).unwrap()
    }
}

impl Drop for World {
    fn drop(&mut self) {
        let path = self.dir.path().to_owned();
        // Use a fresh runtime for cleanup, because the dropped one belongs to a test that may have failed.
        let cleanup = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(async {
                let oci = OciRuntime::open(config(&path)).await.unwrap();
                for entry in std::fs::read_dir(path.join("tasks")).unwrap() {
                    let task = TaskKey(entry.unwrap().file_name().to_string_lossy().into_owned());
                    oci.remove_sandbox(&task).await.unwrap();
                }
            });
        });
        if cleanup.join().is_err() && !std::thread::panicking() {
            panic!("failed to clean up the fixture");
        }
    }
}

pub(crate) fn images() -> PathBuf {
    let dir = IMAGES.get_or_init(|| {
        let dir = tempfile::tempdir().unwrap();
        let file = |path: &str, contents: &[u8], mode| ImageFile {
            path: path.into(),
            contents: contents.into(),
            mode,
        };
        let recipe = ImageRecipe {
            files: vec![
                file("bin/guest", GUEST.get().expect("compiled"), 0o755),
                file("etc/passwd", b"root:x:0:0::/root:/bin/sh\nweb:x:1000:1001::/srv/web:/bin/sh\n", 0o644),
                file("etc/group", b"root:x:0:\nweb:x:1001:\naudio:x:29:web\n", 0o644),
                file("etc/motd", b"from the image\n", 0o644),
                file("bin/no-program", b"neither a program nor a script", 0o755),
            ],
            entry_point: vec!["/bin/guest".into()],
            command: vec!["exit".into(), "42".into()],
            environment: BTreeMap::from([("FROM".into(), "image".into())]),
            ..ImageRecipe::default()
        };
        ImageStore::open(dir.path()).unwrap().build(IMAGE, &recipe).unwrap();
        dir
    });
    dir.path().to_owned()
}

pub(crate) fn config(root: &Path) -> OciConfig {
    let shim = vec!["/proc/self/exe".into(), "oci-shim".into()];
    let mut config = OciConfig::new(root, shim);
    config.images = images();
    config.bridge.state = images().join("network");
    config.cdi_directories = vec![root.join("cdi")];
    config
}

pub(crate) fn container(task: &TaskKey, name: &str, command: &[&str]) -> ContainerSpec {
    ContainerSpec {
        id: ContainerId { task: task.clone(), name: name.into() },
        image: IMAGE.into(),
        command: command.iter().map(|word| (*word).to_owned()).collect(),
        ..ContainerSpec::default()
    }
}

pub(crate) fn port(container_port: u16, host_port: u16, protocol: Protocol) -> PortMapping {
    PortMapping { container_port, host_port, port_count: 1, protocol }
}

pub(crate) fn command(words: &[&str]) -> ExecSpec {
    ExecSpec { command: words.iter().map(|word| (*word).to_owned()).collect(), ..ExecSpec::default() }
}

/// Reads a session to its end and returns its standard output, standard error and exit code.
pub(crate) async fn finish(mut session: ExecSession) -> (String, String, i32) {
    let mut stdout = Vec::new();
    let mut stderr = Vec::new();
    while let Some(output) = session.output.recv().await {
        match output {
            ExecOutput::Stdout(bytes) => stdout.extend(bytes),
            ExecOutput::Stderr(bytes) => stderr.extend(bytes),
            ExecOutput::Exited { exit_code } => {
                return (String::from_utf8(stdout).unwrap(), String::from_utf8(stderr).unwrap(), exit_code);
            }
        }
    }
    panic!("the session ended without an exit code");
}

/// Sends HTTP requests to a local port until one succeeds, and returns the body.
pub(crate) async fn get(port: u16) -> String {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    loop {
        let mut response = String::new();
        let request = async {
            let mut stream = tokio::net::TcpStream::connect(("127.0.0.1", port)).await?;
            stream.write_all(b"GET / HTTP/1.0\r\n\r\n").await?;
            stream.read_to_string(&mut response).await
        };
        if request.await.is_ok() && !response.is_empty() {
            return response.rsplit("\r\n\r\n").next().unwrap().to_owned();
        }
        tokio::task::yield_now().await;
    }
}

/// Returns the `awsvpc` network mode with this address.
pub(crate) fn interface(address: &str) -> NetworkMode {
    let network = "10.200.0.0".parse().unwrap();
    NetworkMode::Awsvpc(Interface { address: address.parse().unwrap(), network, prefix: 16, vpc: None })
}

/// Sends an HTTP request from the network namespace of a process, and returns the body.
pub(crate) fn get_from(pid: u32, address: &str) -> std::io::Result<String> {
    use std::io::{Read, Write};
    let address = std::net::SocketAddr::new(address.parse().unwrap(), 80);
    let request = move || {
        let network = std::fs::File::open(format!("/proc/{pid}/ns/net"))?;
        nix::sched::setns(network, nix::sched::CloneFlags::CLONE_NEWNET)?;
        let mut stream = std::net::TcpStream::connect_timeout(&address, Duration::from_secs(2))?;
        stream.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
        let mut response = String::new();
        stream.read_to_string(&mut response)?;
        Ok(response.rsplit("\r\n\r\n").next().unwrap().to_owned())
    };
    std::thread::spawn(request).join().unwrap()
}

pub(crate) fn kill(pid: u32) {
    let pid = rustix::process::Pid::from_raw(i32::try_from(pid).unwrap()).unwrap();
    rustix::process::kill_process(pid, rustix::process::Signal::KILL).unwrap();
}

pub(crate) fn is_running(pid: u32) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.rsplit(')').next().is_some_and(|rest| !rest.is_empty() && !rest.trim_start().starts_with('Z'))
}

/// Returns a `docker save` archive whose upper layer deletes and replaces files of the lower one, and has an
/// opaque directory.
pub(crate) fn layered_archive() -> Vec<u8> {
    let tar = |files: &[(&str, &[u8], u32)]| {
        let mut builder = tar::Builder::new(Vec::new());
        for (path, contents, mode) in files {
            let mut header = tar::Header::new_gnu();
            header.set_size(contents.len() as u64);
            header.set_mode(*mode);
            header.set_uid(0);
            header.set_gid(0);
            builder.append_data(&mut header, path, *contents).unwrap();
        }
        builder.into_inner().unwrap()
    };
    let lower = tar(&[
        ("bin/guest", GUEST.get().expect("compiled"), 0o755),
        ("data/kept", b"lower", 0o644),
        ("data/hidden", b"lower", 0o644),
        ("data/replaced", b"lower", 0o644),
        ("dir/lower", b"lower", 0o644),
    ]);
    let upper = tar(&[
        ("data/.wh.hidden", b"", 0o644),
        ("data/replaced", b"upper", 0o644),
        ("dir/.wh..wh..opq", b"", 0o644),
        ("dir/upper", b"upper", 0o644),
    ]);
    let digest =
        |bytes: &[u8]| format!("sha256:{}", hex::encode(<sha2::Sha256 as sha2::Digest>::digest(bytes)));
    let config =
        serde_json::json!({ "rootfs": { "type": "layers", "diff_ids": [digest(&lower), digest(&upper)] } });
    let manifest =
        serde_json::json!([{ "Config": "config", "RepoTags": ["layered:v1"], "Layers": ["lower", "upper"] }]);
    tar(&[
        ("manifest.json", manifest.to_string().as_bytes(), 0o644),
        ("config", config.to_string().as_bytes(), 0o644),
        ("lower", &lower, 0o644),
        ("upper", &upper, 0o644),
    ])
}
