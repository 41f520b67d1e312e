//! Files and ports of running containers, without any program of theirs.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use barque_files::{FileKind, FilesError, Owners, Top, pack, unpack};
use barque_runtime::{ContainerId, ExecSpec, Mount, MountSource, NetworkMode, PortStream};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::backend::Kind;
use crate::bench::{Bench, finish, tcp};
use crate::case::cases;
use crate::cases::network::free_port;

cases! {
    "files go into a container and come out as they were" => Life, there_and_back;
    "what is not there is not found" => Life, nothing_there;
    "a command finds the files that were copied" => Process, found;
    "an image's files come out" => Process, of_image;
    "a volume takes files where the container has it" => Process, mounted;
    "a read-only file system refuses files and says so" => Process, read_only;
    "links lead no further than the container's root" => Process, links;
    "an ended container has no ports" => Life, ended;
    "a port that nobody publishes accepts, and each side ends by itself" => Life, unpublished;
    "a port that nobody listens on refuses" => Life, refused;
    "the container's own loopback is reached in every network" => Process, loopback;
    "a server at the container's own address alone is reached" => Process, own_address;
}

fn open(directory: &Path) -> OwnedFd {
    File::open(directory).expect("the directory is ours").into()
}

impl Bench {
    /// Copies all that is in a directory of the test into one of the container.
    async fn copy_in(&self, id: &ContainerId, from: &Path, directory: &str) -> Result<(), FilesError> {
        let archive = pack(open(from), PathBuf::from("/"), Top::Dropped, Owners::Dropped);
        self.runtime.write_files(id, directory, archive).await
    }

    /// Copies a path of the container into a directory of its own.
    async fn copy_out(&self, id: &ContainerId, path: &str) -> Result<TempDir, FilesError> {
        let to = tempfile::tempdir().expect("a directory");
        let archive = self.runtime.read_files(id, path).await?;
        unpack(open(to.path()), PathBuf::from("/"), archive, Top::Kept, Owners::Dropped).await?;
        Ok(to)
    }

    /// What a command of the tool says.
    async fn told(&self, id: &ContainerId, words: &[&str]) -> String {
        let command = std::iter::once("/tool").chain(words.iter().copied()).map(str::to_owned).collect();
        let session = self.runtime.exec(id, ExecSpec { command, ..ExecSpec::default() }).await;
        finish(session.expect("execute")).await.stdout
    }
}

/// A directory with one file.
fn with_file(name: &str, text: &str) -> TempDir {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join(name);
    fs::write(&path, text).expect("write");
    fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).expect("set the mode");
    directory
}

async fn there_and_back(bench: Bench) {
    let id = bench.run_app(&["trap", "0"]).await;
    let from = with_file("word", "hello");
    fs::create_dir(from.path().join("below")).expect("a directory");
    fs::write(from.path().join("below/more"), "more").expect("write");
    bench.copy_in(&id, from.path(), "/").await.expect("copy in");
    let stat = bench.runtime.stat_file(&id, "/word").await.expect("look").expect("it is there");
    assert_eq!((stat.kind, stat.size_bytes, stat.mode), (FileKind::File, 5, 0o640));
    let changed = from.path().join("word").metadata().and_then(|found| found.modified()).expect("its time");
    let changed = changed.duration_since(std::time::UNIX_EPOCH).expect("after 1970").as_secs();
    assert_eq!(stat.modified_at_ms / 1000, changed);
    let word = bench.copy_out(&id, "/word").await.expect("copy out");
    assert_eq!(fs::read_to_string(word.path().join("word")).expect("read"), "hello");
    let below = bench.copy_out(&id, "/below").await.expect("copy out");
    assert_eq!(fs::read_to_string(below.path().join("below/more")).expect("read"), "more");
    let content = bench.copy_out(&id, "/below/.").await.expect("copy out");
    assert_eq!(fs::read_to_string(content.path().join("more")).expect("read"), "more");
}

async fn nothing_there(bench: Bench) {
    let id = bench.run_app(&["trap", "0"]).await;
    assert_eq!(bench.runtime.stat_file(&id, "/none").await.expect("look"), None);
    let refused = bench.copy_out(&id, "/none").await.expect_err("nothing is there");
    assert!(matches!(refused, FilesError::NotFound(_)), "{refused:?}");
    let refused = bench.copy_in(&id, with_file("word", "").path(), "/none").await.expect_err("no directory");
    assert!(matches!(refused, FilesError::NotFound(_)), "{refused:?}");
}

async fn found(bench: Bench) {
    let id = bench.run_app(&["trap", "0"]).await;
    bench.copy_in(&id, with_file("word", "hello").path(), "/srv").await.expect("copy in");
    assert_eq!(bench.told(&id, &["exists", "/srv/word"]).await, "yes\n");
}

async fn of_image(bench: Bench) {
    let id = bench.run_app(&["trap", "0"]).await;
    let files = bench.copy_out(&id, "/srv").await.expect("copy out");
    assert_eq!(fs::read_to_string(files.path().join("srv/here")).expect("read"), "here\n");
}

async fn mounted(bench: Bench) {
    bench.prepare().await;
    let host = tempfile::tempdir().expect("a directory");
    // Without root its user is another one.
    fs::set_permissions(host.path(), fs::Permissions::from_mode(0o777)).expect("open it");
    let mut spec = bench.spec("app", &["trap", "0"]);
    spec.readonly_root_filesystem = true;
    spec.mounts = vec![Mount {
        source: MountSource::Host(host.path().to_owned()),
        container_path: "/volume".to_owned(),
        read_only: false,
    }];
    bench.run(&spec).await;
    bench.copy_in(&spec.id, with_file("word", "hello").path(), "/volume").await.expect("copy in");
    assert_eq!(fs::read_to_string(host.path().join("word")).expect("read"), "hello");
    let files = bench.copy_out(&spec.id, "/volume/word").await.expect("copy out");
    assert_eq!(fs::read_to_string(files.path().join("word")).expect("read"), "hello");
}

async fn read_only(bench: Bench) {
    bench.prepare().await;
    let mut spec = bench.spec("app", &["trap", "0"]);
    spec.readonly_root_filesystem = true;
    bench.run(&spec).await;
    let refused = bench.copy_in(&spec.id, with_file("word", "").path(), "/srv").await;
    let refused = refused.expect_err("it cannot be written");
    assert!(matches!(refused, FilesError::ReadOnly(_)), "{refused:?}");
}

async fn links(bench: Bench) {
    let id = bench.run_app(&["trap", "0"]).await;
    let from = tempfile::tempdir().expect("a directory");
    std::os::unix::fs::symlink("../../../../../..", from.path().join("up")).expect("a link");
    bench.copy_in(&id, from.path(), "/").await.expect("copy in");
    let files = bench.copy_out(&id, "/up/srv/here").await.expect("copy out");
    assert_eq!(fs::read_to_string(files.path().join("here")).expect("read"), "here\n");
}

async fn ended(bench: Bench) {
    let id = bench.run_app(&["exit", "0"]).await;
    bench.ended(&id).await;
    assert!(bench.runtime.connect(&id, 80).await.is_err());
}

async fn said(mut port: PortStream) -> String {
    port.write_all(b"hello\n").await.expect("it listens");
    port.shutdown().await.expect("one side ends");
    let mut answer = String::new();
    port.read_to_string(&mut answer).await.expect("the other side goes on");
    answer
}

async fn unpublished(bench: Bench) {
    bench.prepare().await;
    let mut spec = bench.spec("app", &["serve", "81"]);
    if bench.backend.kind() == Kind::Sim {
        // What is simulated listens on the ports that it maps.
        spec.port_mappings = vec![tcp(81, 0)];
    }
    bench.run(&spec).await;
    // It may need a moment.
    let port =
        bench.until("somebody listens", || async { bench.runtime.connect(&spec.id, 81).await.ok() }).await;
    assert!(said(port).await.contains("hello"));
}

async fn refused(bench: Bench) {
    let id = bench.run_app(&["trap", "0"]).await;
    let Err(refused) = bench.runtime.connect(&id, 82).await else { panic!("nobody listens there") };
    assert_eq!(refused.kind(), ErrorKind::ConnectionRefused, "{refused}");
}

async fn loopback(bench: Bench) {
    let free = free_port().to_string();
    for (network, port) in
        [(NetworkMode::Bridge, "83"), (NetworkMode::None, "84"), (NetworkMode::Host, &free)]
    {
        bench.prepare_with(network).await;
        let spec = bench.spec(&format!("app{port}"), &["serve", port, port, "127.0.0.1"]);
        bench.run(&spec).await;
        bench.wrote(&spec.id, "ready").await;
        let connected = bench.runtime.connect(&spec.id, port.parse().expect("a port")).await;
        assert!(said(connected.expect("it listens")).await.ends_with(port), "{network:?}");
        bench.runtime.remove_sandbox(&bench.task).await.expect("remove the sandbox");
    }
}

async fn own_address(bench: Bench) {
    let id = bench.run_app(&["serve", "85", "own", "own"]).await;
    bench.wrote(&id, "ready").await;
    let connected = bench.runtime.connect(&id, 85).await.expect("it listens");
    assert!(said(connected).await.ends_with("own"));
}
