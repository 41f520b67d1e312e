//! What the conformance suite cannot ask of every runtime: a Docker Engine that goes away, hangs, or has our labels.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use barque_runtime::{
    ContainerId, ContainerSpec, Mount, MountSource, NetworkMode, PullBehavior, Runtime, RuntimeErrorKind,
    RuntimeEvent, SandboxSpec, TaskKey, Volume, VolumeScope,
};
use barque_runtime_docker::{Deadlines, DockerConfig, DockerRuntime};
use parking_lot::Mutex;
use tokio::net::{UnixListener, UnixStream};
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

const ENGINE_SOCKET: &str = "/var/run/docker.sock";
const PATIENCE: Duration = Duration::from_secs(60);

/// Whether an Engine answers; says why not.
async fn engine_answers() -> bool {
    let Err(reason) = DockerRuntime::probe(&DockerConfig::default()).await else { return true };
    let required = std::env::var("BARQUE_REQUIRE").unwrap_or_default();
    assert!(!required.split(',').any(|need| need == "docker"), "docker is required: {reason}");
    println!("skipped: {reason}");
    false
}

/// A socket before the Engine's that can be cut: open connections break and new ones are refused.
struct Proxy {
    socket: PathBuf,
    listening: Mutex<Option<AbortOnDropHandle<()>>>,
}

impl Proxy {
    fn start(socket: PathBuf) -> Self {
        let proxy = Self { socket, listening: Mutex::default() };
        proxy.restore();
        proxy
    }

    fn restore(&self) {
        let listener = UnixListener::bind(&self.socket).expect("bind the proxy's socket");
        let serving = async move {
            let mut connections = JoinSet::new();
            while let Ok((mut near, _)) = listener.accept().await {
                connections.spawn(async move {
                    let Ok(mut far) = UnixStream::connect(ENGINE_SOCKET).await else { return };
                    // Either side may hang up at any time.
                    let _ended = tokio::io::copy_bidirectional(&mut near, &mut far).await;
                });
            }
        };
        *self.listening.lock() = Some(AbortOnDropHandle::new(tokio::spawn(serving)));
    }

    fn cut(&self) {
        self.listening.lock().take();
        std::fs::remove_file(&self.socket).expect("remove the proxy's socket");
    }
}

fn config(socket: &Path, owner: &str, logs: &Path) -> DockerConfig {
    let owner = format!("{owner}-{}", std::process::id());
    DockerConfig {
        socket: socket.to_owned(),
        owner,
        log_dir: logs.to_owned(),
        image_dir: logs.join("images"),
        ..DockerConfig::default()
    }
}

fn sandbox(task: &TaskKey) -> SandboxSpec {
    SandboxSpec {
        task: task.clone(),
        task_arn: format!("arn:aws:ecs:us-east-1:000000000000:task/default/{}", task.0),
        cluster: "default".to_owned(),
        family: "docker".to_owned(),
        revision: 2,
        generation: 7,
        network_mode: NetworkMode::None,
        ..SandboxSpec::default()
    }
}

fn container(task: &TaskKey, image: &str) -> ContainerSpec {
    ContainerSpec {
        id: ContainerId { task: task.clone(), name: "app".to_owned() },
        image: image.to_owned(),
        command: vec!["/sleeper".to_owned()],
        ..ContainerSpec::default()
    }
}

/// An image whose only program sleeps for ever; `None` (said aloud) without a C compiler.
async fn sleeper_image(runtime: &DockerRuntime, name: &str, directory: &Path) -> Option<String> {
    let (source, program) = (directory.join("sleeper.c"), directory.join("sleeper"));
    std::fs::write(&source, "#include <unistd.h>\nint main(void) { for (;;) pause(); }\n").expect("write");
    let compiled =
        std::process::Command::new("cc").args(["-static", "-o"]).arg(&program).arg(&source).status();
    if !compiled.is_ok_and(|status| status.success()) {
        println!("skipped: no C compiler that links statically");
        return None;
    }
    let mut archive = tar::Builder::new(Vec::new());
    archive.append_path_with_name(&program, "sleeper").expect("add the program");
    let image = format!("barque.local/{name}:1");
    let tar = archive.into_inner().expect("finish the archive").into();
    runtime.import_image(&image, tar, &["CMD [\"/sleeper\"]".to_owned()]).await.expect("import");
    Some(image)
}

/// The event stream breaks, a container ends meanwhile, and the Engine comes back: the listener is told to look
/// again, and is told the end. In reality: the Engine's socket is restarted, or a proxy before it.
#[tokio::test]
async fn an_end_while_the_engine_was_out_of_reach_is_told() {
    if !engine_answers().await {
        return;
    }
    let directory = tempfile::tempdir().expect("directory");
    let proxy = Proxy::start(directory.path().join("proxy.sock"));
    let behind =
        DockerRuntime::connect(config(&proxy.socket, "reconnect", directory.path())).await.expect("connect");
    let direct = config(Path::new(ENGINE_SOCKET), "reconnect", directory.path());
    let direct = DockerRuntime::connect(direct).await.expect("connect");
    let Some(image) = sleeper_image(&direct, "reconnect", directory.path()).await else { return };
    let task = TaskKey(format!("{:032x}", std::process::id()));
    let spec = container(&task, &image);
    direct.create_sandbox(&sandbox(&task)).await.expect("sandbox");
    direct.create_container(&spec).await.expect("create");
    direct.start_container(&spec.id).await.expect("start");

    let mut events = behind.events();
    proxy.cut();
    let error = behind.list().await.expect_err("the Engine is out of reach");
    assert_eq!(error.kind, RuntimeErrorKind::Unavailable, "{error}");
    assert!(error.kind.is_transient());
    direct.signal_container(&spec.id, 9).await.expect("kill");
    let mut on_the_spot = direct.list().await.expect("list").into_iter();
    assert!(on_the_spot.any(|observed| observed.id == spec.id && observed.generation == 7));
    proxy.restore();

    let mut lagged = false;
    let told = async {
        loop {
            match events.recv().await.expect("the stream stays open") {
                RuntimeEvent::Lagged => lagged = true,
                RuntimeEvent::Exited { id, exit_code, .. } => break (id, exit_code),
            }
        }
    };
    let told = tokio::time::timeout(PATIENCE, told).await.expect("the end is told");
    assert_eq!(told, (spec.id, 137));
    direct.remove_sandbox(&task).await.expect("clean up");
    direct.remove_image(&image).await.expect("remove the image");
    assert!(lagged, "who listens is told to read the list, as a restarted Engine forgets its events");
}

/// The Engine shows the names and labels that ECS gives; another owner's containers are not seen.
#[tokio::test]
async fn containers_are_named_and_labelled_as_ecs_does() {
    if !engine_answers().await {
        return;
    }
    let directory = tempfile::tempdir().expect("directory");
    let of = |owner| config(Path::new(ENGINE_SOCKET), owner, directory.path());
    let runtime = DockerRuntime::connect(of("labels")).await.expect("connect");
    let stranger = DockerRuntime::connect(of("stranger")).await.expect("connect");
    let Some(image) = sleeper_image(&runtime, "labels", directory.path()).await else { return };
    let task = TaskKey(format!("{:031x}a", std::process::id()));
    let spec = container(&task, &image);
    runtime.create_sandbox(&sandbox(&task)).await.expect("sandbox");
    runtime.create_container(&spec).await.expect("create");
    let id = runtime.list().await.expect("list").remove(0).runtime_id;
    assert!(stranger.list().await.expect("list").is_empty());

    let client = bollard::Docker::connect_with_unix(ENGINE_SOCKET, 30, bollard::API_DEFAULT_VERSION);
    let client = client.expect("connect").negotiate_version().await.expect("negotiate");
    let found = client.inspect_container(&id, None).await.expect("inspect");
    let in_use = runtime.remove_image(&image).await.expect_err("a container uses it");
    assert!(in_use.kind.is_transient(), "{in_use}");
    runtime.remove_sandbox(&task).await.expect("clean up");
    runtime.remove_image(&image).await.expect("remove the image");
    runtime.remove_image(&image).await.expect("it is gone already");
    let name = found.name.expect("a name");
    let digits = name.strip_prefix("/ecs-docker-2-app-").expect("ECS's form");
    assert!(digits.len() == 20 && digits.bytes().all(|digit| digit.is_ascii_hexdigit()), "{name}");
    let labels = found.config.and_then(|config| config.labels).expect("labels");
    let ecs = |key: &str| labels.get(&format!("com.amazonaws.ecs.{key}")).map(String::as_str);
    assert_eq!(ecs("cluster"), Some("default"));
    assert_eq!(ecs("container-name"), Some("app"));
    assert_eq!(ecs("task-arn"), Some(sandbox(&task).task_arn.as_str()));
    assert_eq!(ecs("task-definition-family"), Some("docker"));
    assert_eq!(ecs("task-definition-version"), Some("2"));
}

/// Another container puts links where a created one has its files. It starts with what was there when it was created: as a path, as
/// volumes that bind one, and after the machine has lost its mounts. When it is gone, the files are not.
#[tokio::test]
async fn a_link_that_is_put_at_a_mounted_path_before_the_start_leads_nowhere() {
    if !engine_answers().await {
        return;
    }
    let directory = tempfile::tempdir().expect("directory");
    let machine = directory.path().canonicalize().expect("a real path");
    let config = || DockerConfig {
        mount_dir: machine.join("mounts"),
        ..config(Path::new(ENGINE_SOCKET), "links", directory.path())
    };
    let runtime = DockerRuntime::connect(config()).await.expect("connect");
    let Some(image) = sleeper_image(&runtime, "links", directory.path()).await else { return };
    let path = |name: &str| machine.join(name);
    for name in ["data", "bound", "shared", "secret"] {
        std::fs::create_dir(path(name)).expect("make a directory");
        std::fs::write(path(name).join(name), "").expect("write");
    }
    std::fs::write(path("file"), "old").expect("write");
    let outlives = format!("links-{}", std::process::id());
    let volume = |name: &str, at: &str, scope| {
        let device = path(at).display().to_string();
        let options = [("type", "none"), ("o", "bind"), ("device", &device)];
        let options = options.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        MountSource::Volume(Volume { name: name.to_owned(), scope, options, ..Volume::default() })
    };
    let mount = |source, place: &str| Mount { source, container_path: place.to_owned(), read_only: false };
    let task = TaskKey(format!("{:031x}b", std::process::id()));
    let mounts = vec![
        mount(MountSource::Host(path("data")), "/data"),
        mount(volume("bound", "bound", VolumeScope::Task), "/bound"),
        mount(volume(&outlives, "shared", VolumeScope::Shared { autoprovision: true }), "/shared"),
        mount(MountSource::Host(path("file")), "/file"),
    ];
    let spec = ContainerSpec { mounts, ..container(&task, &image) };
    runtime.create_sandbox(&sandbox(&task)).await.expect("sandbox");
    runtime.create_container(&spec).await.expect("create");

    let places = machine.join("mounts").join(&task.0).join("app");
    let of_volume = machine.join("mounts/volumes").join(&outlives);
    for place in [&places.join("0"), &places.join("1"), &of_volume] {
        unmount(place);
    }
    drop(runtime);
    let runtime = DockerRuntime::connect(config()).await.expect("connect again");
    std::fs::write(path("new"), "new").expect("write");
    std::fs::rename(path("new"), path("file")).expect("put another file in its place");
    for name in ["data", "bound", "shared"] {
        std::fs::rename(path(name), path(&format!("{name}-before"))).expect("rename");
        std::os::unix::fs::symlink(path("secret"), path(name)).expect("link");
    }
    let started = runtime.start_container(&spec.id).await.expect("start");
    let root = PathBuf::from(format!("/proc/{}/root", started.pid));
    let sees = |file: &str| root.join(file).exists();
    let seen = ["data/data", "bound/bound", "shared/shared"].map(sees);
    let led = ["data/secret", "bound/secret", "shared/secret"].map(sees);
    let file = std::fs::read_to_string(root.join("file")).expect("read");
    runtime.remove_sandbox(&task).await.expect("clean up");
    runtime.remove_image(&image).await.expect("remove the image");
    let client = bollard::Docker::connect_with_unix(ENGINE_SOCKET, 30, bollard::API_DEFAULT_VERSION);
    let options = None::<bollard::query_parameters::RemoveVolumeOptions>;
    client.expect("connect").remove_volume(&outlives, options).await.expect("it outlives the task");
    unmount(&of_volume);
    assert_eq!((seen, led, file.as_str()), ([true; 3], [false; 3], "new"));
    for file in ["data-before/data", "bound-before/bound", "shared-before/shared"] {
        assert!(path(file).exists(), "{file}");
    }
    assert!(!places.exists());
}

fn unmount(place: &Path) {
    let ended = std::process::Command::new("umount").arg(place).status();
    assert!(ended.expect("umount").success(), "{}", place.display());
}

/// An Engine that takes requests and never answers: every call ends by itself.
#[tokio::test]
async fn an_engine_that_hangs_is_a_timeout() {
    let directory = tempfile::tempdir().expect("directory");
    let socket = directory.path().join("hangs.sock");
    let hanging = Arc::new(UnixListener::bind(&socket).expect("bind"));
    let mut config = config(&socket, "hangs", directory.path());
    config.deadlines = Deadlines { inspect: Duration::from_millis(50), ..Deadlines::default() };
    let error = DockerRuntime::connect(config).await.err().expect("no answer");
    assert_eq!(error.kind, RuntimeErrorKind::Timeout, "{error}");
    assert!(
        error.to_string().starts_with("DockerTimeoutError: Could not transition to connected"),
        "{error}"
    );
    drop(hanging);
}

/// Without an Engine the reason is one that people understand.
#[tokio::test]
async fn a_missing_engine_is_said_in_words() {
    let directory = tempfile::tempdir().expect("directory");
    let missing = config(&directory.path().join("none.sock"), "none", directory.path());
    let reason = DockerRuntime::probe(&missing).await.expect_err("there is none").to_string();
    assert!(reason.starts_with("there is no Docker socket at "), "{reason}");

    let dead = directory.path().join("dead.sock");
    drop(UnixListener::bind(&dead).expect("bind"));
    let reason = DockerRuntime::probe(&config(&dead, "dead", directory.path()))
        .await
        .expect_err("nobody listens")
        .to_string();
    assert!(reason.contains("Connection refused"), "{reason}");
}

/// What `docker save` writes is loaded under its name.
#[tokio::test]
async fn a_saved_image_is_loaded() {
    if !engine_answers().await {
        return;
    }
    let directory = tempfile::tempdir().expect("directory");
    let runtime = DockerRuntime::connect(config(Path::new(ENGINE_SOCKET), "load", directory.path())).await;
    let runtime = runtime.expect("connect");
    let (name, archive) = ("barque.local/saved:1", directory.path().join("saved.tar"));
    std::fs::write(&archive, saved_archive(name)).expect("write");
    assert_eq!(runtime.load_image(&archive).await.expect("load"), [name]);
    let image = runtime.pull(name, PullBehavior::PreferCached, None).await.expect("it is here");
    assert_eq!(image.digest, "", "it came from no registry");
    runtime.remove_image(name).await.expect("remove the image");

    std::fs::write(&archive, b"not an archive").expect("write");
    let error = runtime.load_image(&archive).await.expect_err("nonsense");
    assert_eq!(error.kind, RuntimeErrorKind::CannotPullContainer, "{error}");
    let error = runtime.load_image(&directory.path().join("none.tar")).await.expect_err("no file");
    assert!(error.message.starts_with("cannot read "), "{error}");
}

/// The least that `docker load` takes: one empty layer.
fn saved_archive(name: &str) -> Vec<u8> {
    let layer = tar::Builder::new(Vec::new()).into_inner().expect("an empty archive");
    let digest = hex::encode(<sha2::Sha256 as sha2::Digest>::digest(&layer));
    let config = serde_json::json!({
        "architecture": "amd64", "os": "linux", "config": {},
        "rootfs": { "type": "layers", "diff_ids": [format!("sha256:{digest}")] },
    });
    let manifest =
        serde_json::json!([{ "Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"] }]);
    let mut archive = tar::Builder::new(Vec::new());
    let files = [
        ("config.json", config.to_string().into_bytes()),
        ("layer.tar", layer),
        ("manifest.json", manifest.to_string().into_bytes()),
    ];
    for (path, contents) in files {
        let mut header = tar::Header::new_gnu();
        header.set_mode(0o644);
        header.set_size(contents.len() as u64);
        archive.append_data(&mut header, path, contents.as_slice()).expect("append");
    }
    archive.into_inner().expect("finish")
}
