//! Docker-specific tests that the conformance suite cannot cover: an unreachable or hung Docker Engine,
//! names, labels and mounts.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use barque_runtime::{
    ContainerId, ContainerSpec, Mount, MountSource, NetworkMode, PullBehavior, Runtime, RuntimeErrorKind,
    RuntimeEvent, SandboxSpec, TaskKey, Volume, VolumeScope,
};
use barque_runtime_docker::{DockerConfig, DockerRuntime, Timeouts};
use barque_test_support::need::{Need, require};
use parking_lot::Mutex;
use tokio::net::{UnixListener, UnixStream};
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

const ENGINE_SOCKET: &str = "/var/run/docker.sock";
const TIMEOUT: Duration = Duration::from_secs(60);

/// A proxy for the Docker socket that can be cut, which breaks open connections and refuses new ones.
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
            while let Ok((mut client, _)) = listener.accept().await {
                connections.spawn(async move {
                    let Ok(mut upstream) = UnixStream::connect(ENGINE_SOCKET).await else { return };
                    // Either side may disconnect at any time.
                    let _ignored = tokio::io::copy_bidirectional(&mut client, &mut upstream).await;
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

/// Imports an image whose only binary sleeps forever.
async fn sleeper_image(runtime: &DockerRuntime, name: &str, directory: &Path) -> String {
    let source = directory.join("sleeper.c");
    let binary = directory.join("sleeper");
    std::fs::write(&source, "#include <unistd.h>\nint main(void) { for (;;) pause(); }\n").expect("write");
    let compiled =
        std::process::Command::new("cc").args(["-static", "-o"]).arg(&binary).arg(&source).status();
    assert!(compiled.expect("run cc").success());
    let mut archive = tar::Builder::new(Vec::new());
    archive.append_path_with_name(&binary, "sleeper").expect("add the binary");
    let image = format!("barque.local/{name}:1");
    let tar = archive.into_inner().expect("finish the archive").into();
    runtime.import_image(&image, tar, &["CMD [\"/sleeper\"]".to_owned()]).await.expect("import");
    image
}

/// A container exits while the event stream is down, as when the Docker socket or a proxy in front of it
/// restarts. After reconnecting, the subscriber receives a lag event and the exit.
#[tokio::test]
#[ignore = "ci: needs Docker"]
async fn reports_exit_that_occurred_while_disconnected() {
    require(&[Need::Docker]);

    let directory = tempfile::tempdir().expect("directory");
    let proxy = Proxy::start(directory.path().join("proxy.sock"));
    let proxied =
        DockerRuntime::connect(config(&proxy.socket, "reconnect", directory.path())).await.expect("connect");
    let direct = config(Path::new(ENGINE_SOCKET), "reconnect", directory.path());
    let direct = DockerRuntime::connect(direct).await.expect("connect");
    let image = sleeper_image(&direct, "reconnect", directory.path()).await;
    let task = TaskKey(format!("{:032x}", std::process::id()));
    let spec = container(&task, &image);
    direct.create_sandbox(&sandbox(&task)).await.expect("sandbox");
    direct.create_container(&spec).await.expect("create");
    direct.start_container(&spec.id).await.expect("start");

    let mut events = proxied.events();
    proxy.cut();
    let error = proxied.list().await.expect_err("the Docker Engine is unreachable");
    assert_eq!(error.kind, RuntimeErrorKind::Unavailable, "{error}");
    assert!(error.kind.is_transient());
    direct.signal_container(&spec.id, 9).await.expect("kill");
    let mut listed = direct.list().await.expect("list").into_iter();
    assert!(listed.any(|observed| observed.id == spec.id && observed.generation == 7));
    proxy.restore();

    let mut lagged = false;
    let exit = async {
        loop {
            match events.recv().await.expect("the stream stays open") {
                RuntimeEvent::Lagged => lagged = true,
                RuntimeEvent::Exited { id, exit_code, .. } => break (id, exit_code),
            }
        }
    };
    let exit = tokio::time::timeout(TIMEOUT, exit).await.expect("the exit event arrives");
    assert_eq!(exit, (spec.id, 137));
    direct.remove_sandbox(&task).await.expect("clean up");
    direct.remove_image(&image).await.expect("remove the image");
    assert!(lagged, "subscribers must list again, because a restarted Docker Engine loses its events");
}

/// Containers have ECS's names and labels, and are invisible to other owners.
#[tokio::test]
#[ignore = "ci: needs Docker"]
async fn containers_have_ecs_names_and_labels() {
    require(&[Need::Docker]);

    let directory = tempfile::tempdir().expect("directory");
    let config_for = |owner| config(Path::new(ENGINE_SOCKET), owner, directory.path());
    let runtime = DockerRuntime::connect(config_for("labels")).await.expect("connect");
    let other_owner = DockerRuntime::connect(config_for("outsider")).await.expect("connect");
    let image = sleeper_image(&runtime, "labels", directory.path()).await;
    let task = TaskKey(format!("{:031x}a", std::process::id()));
    let spec = container(&task, &image);
    runtime.create_sandbox(&sandbox(&task)).await.expect("sandbox");
    runtime.create_container(&spec).await.expect("create");
    let id = runtime.list().await.expect("list").remove(0).runtime_id;
    assert!(other_owner.list().await.expect("list").is_empty());

    let client = bollard::Docker::connect_with_unix(ENGINE_SOCKET, 30, bollard::API_DEFAULT_VERSION);
    let client = client.expect("connect").negotiate_version().await.expect("negotiate");
    let found = client.inspect_container(&id, None).await.expect("inspect");
    let in_use = runtime.remove_image(&image).await.expect_err("a container uses the image");
    assert!(in_use.kind.is_transient(), "{in_use}");
    runtime.remove_sandbox(&task).await.expect("clean up");
    runtime.remove_image(&image).await.expect("remove the image");
    runtime.remove_image(&image).await.expect("removal is idempotent");
    let name = found.name.expect("the container has a name");
    let digits = name.strip_prefix("/ecs-docker-2-app-").expect("the name has ECS's format");
    assert!(digits.len() == 20 && digits.bytes().all(|digit| digit.is_ascii_hexdigit()), "{name}");
    let labels = found.config.and_then(|config| config.labels).expect("labels");
    let ecs = |key: &str| labels.get(&format!("com.amazonaws.ecs.{key}")).map(String::as_str);
    assert_eq!(ecs("cluster"), Some("default"));
    assert_eq!(ecs("container-name"), Some("app"));
    assert_eq!(ecs("task-arn"), Some(sandbox(&task).task_arn.as_str()));
    assert_eq!(ecs("task-definition-family"), Some("docker"));
    assert_eq!(ecs("task-definition-version"), Some("2"));
}

/// Another container replaces a created container's mount sources with symlinks. The container must start
/// with the original contents, for host paths and for volumes that bind one, even after the host has lost its
/// staging mounts. Removing the container must not delete the files.
#[tokio::test]
#[ignore = "ci: needs Docker"]
async fn symlink_swapped_before_start_is_not_followed() {
    require(&[Need::Docker]);

    let directory = tempfile::tempdir().expect("directory");
    let host_dir = directory.path().canonicalize().expect("canonicalize the path");
    let config = || DockerConfig {
        mount_dir: host_dir.join("mounts"),
        ..config(Path::new(ENGINE_SOCKET), "links", directory.path())
    };
    let runtime = DockerRuntime::connect(config()).await.expect("connect");
    let image = sleeper_image(&runtime, "links", directory.path()).await;
    let path = |name: &str| host_dir.join(name);
    for name in ["data", "bound", "shared", "secret"] {
        std::fs::create_dir(path(name)).expect("create a directory");
        std::fs::write(path(name).join(name), "").expect("write");
    }
    std::fs::write(path("file"), "old").expect("write");
    let shared_volume = format!("links-{}", std::process::id());
    let volume = |name: &str, directory_name: &str, scope| {
        let device = path(directory_name).display().to_string();
        let options = [("type", "none"), ("o", "bind"), ("device", &device)];
        let options = options.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        MountSource::Volume(Volume { name: name.to_owned(), scope, options, ..Volume::default() })
    };
    let mount = |source, target: &str| Mount { source, container_path: target.to_owned(), read_only: false };
    let task = TaskKey(format!("{:031x}b", std::process::id()));
    let mounts = vec![
        mount(MountSource::Host(path("data")), "/data"),
        mount(volume("bound", "bound", VolumeScope::Task), "/bound"),
        mount(volume(&shared_volume, "shared", VolumeScope::Shared { autoprovision: true }), "/shared"),
        mount(MountSource::Host(path("file")), "/file"),
    ];
    let spec = ContainerSpec { mounts, ..container(&task, &image) };
    runtime.create_sandbox(&sandbox(&task)).await.expect("sandbox");
    runtime.create_container(&spec).await.expect("create");

    let staging_dir = host_dir.join("mounts").join(&task.0).join("app");
    let volume_staging_path = host_dir.join("mounts/volumes").join(&shared_volume);
    for target in [&staging_dir.join("0"), &staging_dir.join("1"), &volume_staging_path] {
        unmount(target);
    }
    drop(runtime);
    let runtime = DockerRuntime::connect(config()).await.expect("connect again");
    std::fs::write(path("new"), "new").expect("write");
    std::fs::rename(path("new"), path("file")).expect("replace the file");
    for name in ["data", "bound", "shared"] {
        std::fs::rename(path(name), path(&format!("{name}-before"))).expect("rename");
        std::os::unix::fs::symlink(path("secret"), path(name)).expect("link");
    }
    let started = runtime.start_container(&spec.id).await.expect("start");
    let root = PathBuf::from(format!("/proc/{}/root", started.pid));
    let exists = |file: &str| root.join(file).exists();
    let seen = ["data/data", "bound/bound", "shared/shared"].map(exists);
    let redirected = ["data/secret", "bound/secret", "shared/secret"].map(exists);
    let file = std::fs::read_to_string(root.join("file")).expect("read");
    runtime.remove_sandbox(&task).await.expect("clean up");
    runtime.remove_image(&image).await.expect("remove the image");
    let client = bollard::Docker::connect_with_unix(ENGINE_SOCKET, 30, bollard::API_DEFAULT_VERSION);
    let options = None::<bollard::query_parameters::RemoveVolumeOptions>;
    client
        .expect("connect")
        .remove_volume(&shared_volume, options)
        .await
        .expect("the volume outlives the task");
    unmount(&volume_staging_path);
    assert_eq!((seen, redirected, file.as_str()), ([true; 3], [false; 3], "new"));
    for file in ["data-before/data", "bound-before/bound", "shared-before/shared"] {
        assert!(path(file).exists(), "{file}");
    }
    assert!(!staging_dir.exists());
}

fn unmount(target: &Path) {
    let status = std::process::Command::new("umount").arg(target).status();
    assert!(status.expect("umount").success(), "{}", target.display());
}

/// Calls to a Docker Engine that accepts requests but never responds time out.
#[tokio::test]
async fn hung_engine_times_out() {
    let directory = tempfile::tempdir().expect("directory");
    let socket = directory.path().join("hangs.sock");
    let hanging = Arc::new(UnixListener::bind(&socket).expect("bind"));
    let mut config = config(&socket, "hangs", directory.path());
    config.timeouts = Timeouts { inspect: Duration::from_millis(50), ..Timeouts::default() };
    let error = DockerRuntime::connect(config).await.err().expect("the call times out");
    assert_eq!(error.kind, RuntimeErrorKind::Timeout, "{error}");
    assert!(
        error.to_string().starts_with("DockerTimeoutError: Could not transition to connected"),
        "{error}"
    );
    drop(hanging);
}

/// A missing Docker Engine produces a readable error.
#[tokio::test]
async fn missing_engine_has_readable_error() {
    let directory = tempfile::tempdir().expect("directory");
    let missing = config(&directory.path().join("none.sock"), "none", directory.path());
    let reason = DockerRuntime::probe(&missing).await.expect_err("the socket is missing").to_string();
    assert!(reason.starts_with("no Docker socket at"), "{reason}");

    let dead = directory.path().join("dead.sock");
    drop(UnixListener::bind(&dead).expect("bind"));
    let reason = DockerRuntime::probe(&config(&dead, "dead", directory.path()))
        .await
        .expect_err("nothing is listening")
        .to_string();
    assert!(reason.contains("Connection refused"), "{reason}");
}

/// A `docker save` archive is loaded under its name.
#[tokio::test]
#[ignore = "ci: needs Docker"]
async fn loads_saved_image() {
    require(&[Need::Docker]);

    let directory = tempfile::tempdir().expect("directory");
    let runtime = DockerRuntime::connect(config(Path::new(ENGINE_SOCKET), "load", directory.path())).await;
    let runtime = runtime.expect("connect");
    let name = "barque.local/saved:1";
    let archive = directory.path().join("saved.tar");
    std::fs::write(&archive, saved_archive(name)).expect("write");
    assert_eq!(runtime.load_image(&archive).await.expect("load"), [name]);
    let image = runtime.pull(name, PullBehavior::PreferCached, None).await.expect("the image is cached");
    assert_eq!(image.digest, "", "a loaded image has no registry digest");
    runtime.remove_image(name).await.expect("remove the image");

    std::fs::write(&archive, b"not an archive").expect("write");
    let error = runtime.load_image(&archive).await.expect_err("nonsense");
    assert_eq!(error.kind, RuntimeErrorKind::CannotPullContainer, "{error}");
    let error =
        runtime.load_image(&directory.path().join("none.tar")).await.expect_err("the file is missing");
    assert!(error.message.starts_with("failed to read"), "{error}");
}

/// Returns the minimal archive that `docker load` accepts: one empty layer.
fn saved_archive(name: &str) -> Vec<u8> {
    let layer = tar::Builder::new(Vec::new()).into_inner().expect("build an empty archive");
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

#[tokio::test]
#[ignore = "ci: needs Docker"]
async fn engine_is_not_asked_to_pull_from_a_forbidden_address() {
    require(&[Need::Docker]);

    let directory = tempfile::tempdir().unwrap();
    let mut config = config(Path::new(ENGINE_SOCKET), "addresses", directory.path());
    config.registry_addresses = barque_outbound::AddressPolicy::PublicOr(Vec::new());
    let runtime = DockerRuntime::connect(config).await.unwrap();

    for (host, is_allowed) in
        [("localhost", false), ("127.0.0.1", false), (barque_outbound::RELAY_HOST, true)]
    {
        let error = runtime.pull(&format!("{host}:1/web"), PullBehavior::Always, None).await.unwrap_err();
        assert_eq!(error.message.contains("outbound_networks"), !is_allowed, "{error}");
    }
}

#[tokio::test]
#[ignore = "ci: needs Docker, root and nft"]
async fn bridged_container_is_filtered_at_the_bridge_and_in_its_namespace() {
    require(&[Need::Docker, Need::Root, Need::Programs(&["nft", "nsenter"])]);

    let directory = tempfile::tempdir().unwrap();
    let mut config = config(Path::new(ENGINE_SOCKET), "link-local", directory.path());
    config.bridge.blocks_link_local = true;
    let runtime = DockerRuntime::connect(config).await.unwrap();
    let image = sleeper_image(&runtime, "link-local", directory.path()).await;

    let task = TaskKey(format!("{:032x}", rand::random::<u128>()));
    let container = container(&task, &image);
    runtime
        .create_sandbox(&SandboxSpec { network_mode: NetworkMode::Bridge, ..sandbox(&task) })
        .await
        .unwrap();
    runtime.create_container(&container).await.unwrap();
    let started = runtime.start_container(&container.id).await.unwrap();

    // Deleting the table shows that it exists, and leaves the host as it was.
    let had_table = [std::process::id(), started.pid].map(|pid| {
        let mut command = std::process::Command::new("nsenter");
        command.args(["--net", "--target", &pid.to_string(), "nft", "delete table inet barque-link-local"]);
        command.status().unwrap().success()
    });

    runtime.remove_sandbox(&task).await.unwrap();
    runtime.remove_image(&image).await.unwrap();
    assert_eq!(had_table, [true, true]);
}
