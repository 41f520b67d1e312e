//! What the tests are made of: an image, a runtime in a directory of its own, and words for what is done with it.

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
use barque_runtime_oci::{OciConfig, OciRuntime, probe};
use tokio::sync::mpsc;

pub(crate) type Test = fn() -> Pin<Box<dyn Future<Output = Result<(), String>>>>;

/// Nothing here takes so long unless it is stuck.
const PATIENCE: Duration = Duration::from_secs(60);

pub(crate) const IMAGE: &str = "guest:test";

pub(crate) static GUEST: OnceLock<Vec<u8>> = OnceLock::new();
static IMAGES: OnceLock<tempfile::TempDir> = OnceLock::new();

/// Whether the containers of this process are in user namespaces.
pub(crate) fn is_rootless() -> bool {
    !rustix::process::geteuid().is_root()
}

/// Processes that are in the same namespace as `pid`, a container's first.
pub(crate) fn processes_with(pid: u32) -> usize {
    let of = |pid: &str| std::fs::read_link(format!("/proc/{pid}/ns/pid")).ok();
    let wanted = of(&pid.to_string()).unwrap();
    let all = std::fs::read_dir("/proc").unwrap().map(|entry| entry.unwrap().file_name());
    all.filter(|name| of(&name.to_string_lossy()).as_ref() == Some(&wanted)).count()
}

pub(crate) fn children_of(parent: u32) -> Vec<u32> {
    let all = std::fs::read_dir("/proc").unwrap().map(|entry| entry.unwrap().file_name());
    all.filter_map(|name| name.to_str()?.parse().ok())
        .filter(|pid: &u32| {
            let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
            let of = stat.rsplit(')').next().and_then(|rest| rest.split_whitespace().nth(1));
            of == Some(parent.to_string().as_str())
        })
        .collect()
}

/// Why these tests cannot run here.
pub(crate) fn missing() -> Option<String> {
    probe().err().map(|error| error.to_string()).or_else(|| compile().err())
}

fn compile() -> Result<(), String> {
    GUEST.set(compile_c(include_str!("guest.c"), &["-static"])?).map_err(|_| "compiled twice".to_owned())
}

pub(crate) fn compile_c(code: &str, flags: &[&str]) -> Result<Vec<u8>, String> {
    let dir = tempfile::tempdir().map_err(|err| err.to_string())?;
    let (source, binary) = (dir.path().join("guest.c"), dir.path().join("guest"));
    std::fs::write(&source, code).map_err(|err| err.to_string())?;
    let output = Command::new("cc")
        .args(flags)
        .args(["-O1", "-w", "-o"])
        .args([&binary, &source])
        .output()
        .map_err(|err| format!("no C compiler: {err}"))?;
    if !output.status.success() {
        return Err(format!("the guest does not compile: {}", String::from_utf8_lossy(&output.stderr)));
    }
    std::fs::read(&binary).map_err(|err| err.to_string())
}

/// Bridges and ports of the tests are seen by nobody else and end with this process.
pub(crate) fn enter_own_network() {
    use nix::mount::{MsFlags, mount};
    use nix::sched::CloneFlags;
    nix::sched::unshare(CloneFlags::CLONE_NEWNET | CloneFlags::CLONE_NEWNS).expect("probe has done the same");
    let flags = MsFlags::MS_PRIVATE | MsFlags::MS_REC;
    // Files that hold namespaces are mounts.
    mount(None::<&str>, "/", None::<&str>, flags, None::<&str>).expect("probe has done the same");
    let up = async {
        let (connection, handle, _) = rtnetlink::new_connection().unwrap();
        tokio::spawn(connection);
        handle.link().set(rtnetlink::LinkUnspec::new_with_index(1).up().build()).execute().await.unwrap();
    };
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(up);
}

/// Whether this machine has control groups of version 1, and the kernel also knows version 2.
pub(crate) fn can_have_version_2() -> bool {
    let is_known = std::fs::read_to_string("/proc/filesystems").is_ok_and(|text| text.contains("cgroup2"));
    is_known && !Path::new("/sys/fs/cgroup/cgroup.controllers").exists()
}

/// From here on control groups are those of version 2, for this process and its children.
pub(crate) fn enter_version_2() {
    use nix::mount::{MntFlags, MsFlags, mount, umount2};
    nix::sched::unshare(nix::sched::CloneFlags::CLONE_NEWNS).unwrap();
    mount(None::<&str>, "/", None::<&str>, MsFlags::MS_PRIVATE | MsFlags::MS_REC, None::<&str>).unwrap();
    umount2("/sys/fs/cgroup", MntFlags::MNT_DETACH).unwrap();
    mount(Some("cgroup2"), "/sys/fs/cgroup", Some("cgroup2"), MsFlags::empty(), None::<&str>).unwrap();
}

pub(crate) fn run(test: Pin<Box<dyn Future<Output = Result<(), String>>>>) -> Result<(), String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        tokio::time::timeout(PATIENCE, test).await.unwrap_or_else(|_| Err("it is stuck".to_owned()))
    })
}

/// A runtime in a directory of its own. Everything is removed at the end, also when the test has failed.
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

    /// As if the agent had died and come back: all that is left is what is on disk and what runs.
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

    /// A task with this address in a security group.
    pub(crate) async fn task_in(&mut self, group: &str, address: &str) -> TaskKey {
        let (network_mode, security_groups) = (interface(address), vec![group.to_owned()]);
        self.sandbox(SandboxSpec { network_mode, security_groups, ..SandboxSpec::default() }).await
    }

    pub(crate) async fn sandbox(&mut self, wanted: SandboxSpec) -> TaskKey {
        self.next += 1;
        let task = TaskKey(format!("{:08x}{:024x}", std::process::id(), rand::random::<u128>() >> 32));
        let sandbox = SandboxSpec {
            task: task.clone(),
            task_arn: format!("arn:aws:ecs:us-east-1:000000000000:task/default/{}", task.0),
            cluster: "default".into(),
            family: "guest".into(),
            revision: 1,
            generation: 41 + u64::from(self.next),
            ..wanted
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

    /// Waits for the end of a container; answers with its exit code and whether it was killed for its memory.
    pub(crate) async fn end(&mut self, id: &ContainerId) -> (i32, bool) {
        loop {
            match self.events.recv().await.expect("the runtime lives") {
                RuntimeEvent::Exited { id: ended, exit_code, oom_killed, .. } if ended == *id => {
                    return (exit_code, oom_killed);
                }
                RuntimeEvent::Exited { .. } | RuntimeEvent::Lagged => {}
            }
        }
    }

    pub(crate) async fn observe(&self, id: &ContainerId) -> ObservedContainer {
        let all = self.runtime.list().await.unwrap();
        all.into_iter().find(|container| container.id == *id).expect("it is listed")
    }

    pub(crate) async fn pid(&self, id: &ContainerId) -> u32 {
        let state = self.observe(id).await.state;
        let ContainerState::Running { pid, .. } = state else { panic!("{id} does not run: {state:?}") };
        pid
    }

    /// All that a container has written and writes until it ends.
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
        panic!("{id} ended without saying {text:?}");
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
        // The runtime that is being dropped belongs to a test that may have failed; this one only clears up.
        let clear = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(async {
                let oci = OciRuntime::open(config(&path)).await.unwrap();
                for entry in std::fs::read_dir(path.join("tasks")).unwrap() {
                    let task = TaskKey(entry.unwrap().file_name().to_string_lossy().into_owned());
                    oci.remove_sandbox(&task).await.unwrap();
                }
            });
        });
        if clear.join().is_err() && !std::thread::panicking() {
            panic!("the world could not be cleared");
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

fn config(root: &Path) -> OciConfig {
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

/// Everything a command says until it ends.
pub(crate) async fn finish(mut session: ExecSession) -> (String, String, i32) {
    let (mut stdout, mut stderr) = (Vec::new(), Vec::new());
    while let Some(output) = session.output.recv().await {
        match output {
            ExecOutput::Stdout(bytes) => stdout.extend(bytes),
            ExecOutput::Stderr(bytes) => stderr.extend(bytes),
            ExecOutput::Exited { exit_code } => {
                return (String::from_utf8(stdout).unwrap(), String::from_utf8(stderr).unwrap(), exit_code);
            }
        }
    }
    panic!("the command's end was not told");
}

/// Asks a web server, until it answers.
pub(crate) async fn get(port: u16) -> String {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    loop {
        let mut answer = String::new();
        let asked = async {
            let mut stream = tokio::net::TcpStream::connect(("127.0.0.1", port)).await?;
            stream.write_all(b"GET / HTTP/1.0\r\n\r\n").await?;
            stream.read_to_string(&mut answer).await
        };
        if asked.await.is_ok() && !answer.is_empty() {
            return answer.rsplit("\r\n\r\n").next().unwrap().to_owned();
        }
        tokio::task::yield_now().await;
    }
}

/// An interface of a task's own, with this address.
pub(crate) fn interface(address: &str) -> NetworkMode {
    let network = "10.200.0.0".parse().unwrap();
    NetworkMode::Awsvpc(Interface { address: address.parse().unwrap(), network, prefix: 16 })
}

/// Asks a web server from inside the network of a process.
pub(crate) fn get_from(pid: u32, address: &str) -> std::io::Result<String> {
    use std::io::{Read, Write};
    let address = std::net::SocketAddr::new(address.parse().unwrap(), 80);
    let ask = move || {
        let network = std::fs::File::open(format!("/proc/{pid}/ns/net"))?;
        nix::sched::setns(network, nix::sched::CloneFlags::CLONE_NEWNET)?;
        let mut stream = std::net::TcpStream::connect_timeout(&address, Duration::from_secs(2))?;
        stream.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer)?;
        Ok(answer.rsplit("\r\n\r\n").next().unwrap().to_owned())
    };
    std::thread::spawn(ask).join().unwrap()
}

/// Waits until something is so.
pub(crate) async fn eventually(what: &str, mut is_so: impl FnMut() -> bool) {
    let start = std::time::Instant::now();
    while !is_so() {
        assert!(start.elapsed() < Duration::from_secs(30), "{what}");
        // polls: the condition.
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

pub(crate) fn kill(pid: u32) {
    let pid = rustix::process::Pid::from_raw(i32::try_from(pid).unwrap()).unwrap();
    rustix::process::kill_process(pid, rustix::process::Signal::KILL).unwrap();
}

pub(crate) fn runs(pid: u32) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.rsplit(')').next().is_some_and(|rest| !rest.is_empty() && !rest.trim_start().starts_with('Z'))
}

/// `docker save` of an image whose upper layer hides, replaces and empties what is in the lower one.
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
