//! Cases for accessing the files and ports of running containers, without running anything from their image.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use barque_files::{FileKind, FilesError, Ownership, TopLevel, pack, unpack};
use barque_runtime::{ContainerId, ExecSpec, Mount, MountSource, NetworkMode, PortStream};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::backend::Kind;
use crate::case::cases;
use crate::cases::network::free_port;
use crate::fixture::{Fixture, finish, tcp};

cases! {
    "files round-trip through a container" => Life, round_trip;
    "a missing path is NotFound" => Life, missing_path;
    "copied files are visible to commands" => Process, found;
    "image files can be copied out" => Process, image_files;
    "files can be copied to and from a mounted volume" => Process, mounted;
    "copying to a read-only file system is ReadOnly" => Process, read_only;
    "symlinks cannot escape the container's root" => Process, links;
    "connecting to an exited container fails" => Life, exited_container;
    "an unpublished port accepts connections and supports half-close" => Life, unpublished;
    "connecting to a closed port is refused" => Life, refused;
    "the container's loopback is reachable in every network mode" => Process, loopback;
    "a server bound only to the container's address is reachable" => Process, own_address;
}

fn open(directory: &Path) -> OwnedFd {
    File::open(directory).expect("the directory should open").into()
}

impl Fixture {
    /// Copies the contents of a local directory into a directory of the container.
    async fn copy_in(&self, id: &ContainerId, from: &Path, directory: &str) -> Result<(), FilesError> {
        let archive = pack(open(from), PathBuf::from("/"), TopLevel::Dropped, Ownership::Dropped);
        self.runtime.write_files(id, directory, archive).await
    }

    /// Copies a path of the container into a new temporary directory.
    async fn copy_out(&self, id: &ContainerId, path: &str) -> Result<TempDir, FilesError> {
        let to = tempfile::tempdir().expect("create a directory");
        let archive = self.runtime.read_files(id, path).await?;
        unpack(open(to.path()), PathBuf::from("/"), archive, TopLevel::Kept, Ownership::Dropped).await?;
        Ok(to)
    }

    /// Runs a tool command and returns its standard output.
    async fn exec_stdout(&self, id: &ContainerId, words: &[&str]) -> String {
        let command = std::iter::once("/tool").chain(words.iter().copied()).map(str::to_owned).collect();
        let session = self.runtime.exec(id, ExecSpec { command, ..ExecSpec::default() }).await;
        finish(session.expect("execute")).await.stdout
    }
}

/// Creates a temporary directory that contains one file.
fn with_file(name: &str, text: &str) -> TempDir {
    let directory = tempfile::tempdir().expect("create a directory");
    let path = directory.path().join(name);
    fs::write(&path, text).expect("write");
    fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).expect("set the mode");
    directory
}

async fn round_trip(fixture: Fixture) {
    let id = fixture.run_app(&["trap", "0"]).await;
    let from = with_file("word", "hello");
    fs::create_dir(from.path().join("below")).expect("create a directory");
    fs::write(from.path().join("below/more"), "more").expect("write");
    fixture.copy_in(&id, from.path(), "/").await.expect("copy in");
    let stat = fixture.runtime.stat_file(&id, "/word").await.expect("look").expect("the file exists");
    assert_eq!((stat.kind, stat.size_bytes, stat.mode), (FileKind::File, 5, 0o640));
    let modified = from
        .path()
        .join("word")
        .metadata()
        .and_then(|found| found.modified())
        .expect("read the modification time");
    let modified = modified.duration_since(std::time::UNIX_EPOCH).expect("after 1970").as_secs();
    assert_eq!(stat.modified_at_ms / 1000, modified);
    let word = fixture.copy_out(&id, "/word").await.expect("copy out");
    assert_eq!(fs::read_to_string(word.path().join("word")).expect("read"), "hello");
    let below = fixture.copy_out(&id, "/below").await.expect("copy out");
    assert_eq!(fs::read_to_string(below.path().join("below/more")).expect("read"), "more");
    let content = fixture.copy_out(&id, "/below/.").await.expect("copy out");
    assert_eq!(fs::read_to_string(content.path().join("more")).expect("read"), "more");
}

async fn missing_path(fixture: Fixture) {
    let id = fixture.run_app(&["trap", "0"]).await;
    assert_eq!(fixture.runtime.stat_file(&id, "/none").await.expect("look"), None);
    let refused = fixture.copy_out(&id, "/none").await.expect_err("the path does not exist");
    assert!(matches!(refused, FilesError::NotFound(_)), "{refused:?}");
    let refused = fixture
        .copy_in(&id, with_file("word", "").path(), "/none")
        .await
        .expect_err("the directory does not exist");
    assert!(matches!(refused, FilesError::NotFound(_)), "{refused:?}");
}

async fn found(fixture: Fixture) {
    let id = fixture.run_app(&["trap", "0"]).await;
    fixture.copy_in(&id, with_file("word", "hello").path(), "/srv").await.expect("copy in");
    assert_eq!(fixture.exec_stdout(&id, &["exists", "/srv/word"]).await, "yes\n");
}

async fn image_files(fixture: Fixture) {
    let id = fixture.run_app(&["trap", "0"]).await;
    let files = fixture.copy_out(&id, "/srv").await.expect("copy out");
    assert_eq!(fs::read_to_string(files.path().join("srv/here")).expect("read"), "here\n");
}

async fn mounted(fixture: Fixture) {
    fixture.prepare().await;
    let host = tempfile::tempdir().expect("create a directory");
    // In rootless mode the container runs as a different user.
    fs::set_permissions(host.path(), fs::Permissions::from_mode(0o777)).expect("make the directory writable");
    let mut spec = fixture.spec("app", &["trap", "0"]);
    spec.readonly_root_filesystem = true;
    spec.mounts = vec![Mount {
        source: MountSource::Host(host.path().to_owned()),
        container_path: "/volume".to_owned(),
        read_only: false,
    }];
    fixture.run(&spec).await;
    fixture.copy_in(&spec.id, with_file("word", "hello").path(), "/volume").await.expect("copy in");
    assert_eq!(fs::read_to_string(host.path().join("word")).expect("read"), "hello");
    let files = fixture.copy_out(&spec.id, "/volume/word").await.expect("copy out");
    assert_eq!(fs::read_to_string(files.path().join("word")).expect("read"), "hello");
}

async fn read_only(fixture: Fixture) {
    fixture.prepare().await;
    let mut spec = fixture.spec("app", &["trap", "0"]);
    spec.readonly_root_filesystem = true;
    fixture.run(&spec).await;
    let refused = fixture.copy_in(&spec.id, with_file("word", "").path(), "/srv").await;
    let refused = refused.expect_err("the file system is read-only");
    assert!(matches!(refused, FilesError::ReadOnly(_)), "{refused:?}");
}

async fn links(fixture: Fixture) {
    let id = fixture.run_app(&["trap", "0"]).await;
    let from = tempfile::tempdir().expect("create a directory");
    std::os::unix::fs::symlink("../../../../../..", from.path().join("up")).expect("create a symlink");
    fixture.copy_in(&id, from.path(), "/").await.expect("copy in");
    let files = fixture.copy_out(&id, "/up/srv/here").await.expect("copy out");
    assert_eq!(fs::read_to_string(files.path().join("here")).expect("read"), "here\n");
}

async fn exited_container(fixture: Fixture) {
    let id = fixture.run_app(&["exit", "0"]).await;
    fixture.wait_for_exit(&id).await;
    assert!(fixture.runtime.connect(&id, 80).await.is_err());
}

async fn exchange(mut port: PortStream) -> String {
    port.write_all(b"hello\n").await.expect("send the request");
    port.shutdown().await.expect("close the write half");
    let mut response = String::new();
    port.read_to_string(&mut response).await.expect("the read half stays open");
    response
}

async fn unpublished(fixture: Fixture) {
    fixture.prepare().await;
    let mut spec = fixture.spec("app", &["serve", "81"]);
    if fixture.backend.kind() == Kind::Sim {
        // A simulated container listens only on its mapped ports.
        spec.port_mappings = vec![tcp(81, 0)];
    }
    fixture.run(&spec).await;
    // The server may take a moment to start.
    let port = fixture
        .wait_until("the port accepts connections", || async {
            fixture.runtime.connect(&spec.id, 81).await.ok()
        })
        .await;
    assert!(exchange(port).await.contains("hello"));
}

async fn refused(fixture: Fixture) {
    let id = fixture.run_app(&["trap", "0"]).await;
    let Err(refused) = fixture.runtime.connect(&id, 82).await else { panic!("connected to a closed port") };
    assert_eq!(refused.kind(), ErrorKind::ConnectionRefused, "{refused}");
}

async fn loopback(fixture: Fixture) {
    let free = free_port().to_string();
    for (network, port) in
        [(NetworkMode::Bridge, "83"), (NetworkMode::None, "84"), (NetworkMode::Host, &free)]
    {
        fixture.prepare_with(network).await;
        let spec = fixture.spec(&format!("app{port}"), &["serve", port, port, "127.0.0.1"]);
        fixture.run(&spec).await;
        fixture.wait_for_line(&spec.id, "ready").await;
        let connected = fixture.runtime.connect(&spec.id, port.parse().expect("the port is valid")).await;
        assert!(exchange(connected.expect("connect to the port")).await.ends_with(port), "{network:?}");
        fixture.runtime.remove_sandbox(&fixture.task).await.expect("remove the sandbox");
    }
}

async fn own_address(fixture: Fixture) {
    let id = fixture.run_app(&["serve", "85", "own", "own"]).await;
    fixture.wait_for_line(&id, "ready").await;
    let connected = fixture.runtime.connect(&id, 85).await.expect("connect to the port");
    assert!(exchange(connected).await.ends_with("own"));
}
