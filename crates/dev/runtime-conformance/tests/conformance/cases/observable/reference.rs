//! The reference of the differential test: its image, and containers that the `docker` command runs.

use std::collections::BTreeMap;
use std::io::Write;
use std::process::{Command, Stdio};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use tar::EntryType;

use crate::backend::tool;

const OBSERVER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/conformance/cases/observable/observer.c");
const APP: u64 = 1000;

/// The image in the format of `docker save`. It is in the Docker Engine once this is set.
static ARCHIVE: OnceLock<Vec<u8>> = OnceLock::new();
/// The observer's output by arguments, because every runtime is compared with the same reference.
static OUTPUTS: Mutex<BTreeMap<String, Arc<str>>> = Mutex::new(BTreeMap::new());

pub(super) fn image_name() -> String {
    format!("barque.local/observer:{}", std::process::id())
}

/// Removes the image from the Docker Engine.
pub(crate) fn clean_up() {
    if ARCHIVE.get().is_some()
        && let Err(error) = docker(&["rmi", "--force", &image_name()], &[])
    {
        println!("failed to remove the observer's image: {error}");
    }
}

/// Returns the image archive, building the image on the first call.
pub(super) async fn archive() -> &'static [u8] {
    blocking(|| ARCHIVE.get_or_init(build_image).as_slice()).await
}

/// Runs the image with the space-separated options, and returns the observer's output.
pub(super) async fn observe(options: &str, command: &[String], is_exec: bool) -> Arc<str> {
    archive().await;
    // The ECS agent always sets the CPU weight.
    let arguments = format!("run --detach --cpu-shares=128 {options} {} {}", image_name(), command.join(" "));
    blocking(move || {
        if let Some(output) = OUTPUTS.lock().get(&arguments) {
            return Arc::clone(output);
        }
        let id = docker(&arguments.split_whitespace().collect::<Vec<_>>(), &[]).expect("run the reference");
        let id = String::from_utf8_lossy(&id).trim().to_owned();
        let output = if is_exec {
            docker(&["exec", "--interactive", &id, "/observer"], &[])
        } else {
            docker(&["logs", "--follow", &id], &[])
        };
        docker(&["rm", "--force", "--volumes", &id], &[]).expect("remove the reference");
        let output: Arc<str> = String::from_utf8_lossy(&output.expect("read the reference's output")).into();
        OUTPUTS.lock().insert(arguments, Arc::clone(&output));
        output
    })
    .await
}

fn build_image() -> Vec<u8> {
    let observer = tool::compile(OBSERVER);
    let passwd = "root:x:0:0::/root:/\napp:x:1000:1001::/app:/\n";
    let group = "root:x:0:\nwheel:x:10:root\napp:x:1001:\naudio:x:29:app\n";
    let entries: [(&str, EntryType, u32, u64, &[u8]); 13] = [
        ("observer", EntryType::Regular, 0o755, 0, &observer),
        ("etc", EntryType::Directory, 0o755, 0, b""),
        ("etc/passwd", EntryType::Regular, 0o644, 0, passwd.as_bytes()),
        ("etc/group", EntryType::Regular, 0o644, 0, group.as_bytes()),
        ("etc/resolv.conf", EntryType::Symlink, 0o777, 0, b"../run/systemd/resolve/stub-resolv.conf"),
        ("etc/hosts", EntryType::Symlink, 0o777, 0, b"passwd"),
        ("etc/mtab", EntryType::Regular, 0o644, 0, b"stale"),
        ("run", EntryType::Directory, 0o755, 0, b""),
        ("app", EntryType::Directory, 0o755, APP, b""),
        ("app/of-root", EntryType::Regular, 0o744, 0, b"#!/observer\n"),
        ("app/of-app", EntryType::Regular, 0o700, APP, b"#!/observer\n"),
        ("data", EntryType::Directory, 0o750, APP, b""),
        ("data/seed", EntryType::Regular, 0o640, APP, b"seed"),
    ];
    let mut layer = tar::Builder::new(Vec::new());
    for (path, kind, mode, owner, mut contents) in entries {
        let mut header = tar::Header::new_gnu();
        if kind == EntryType::Symlink {
            header.set_link_name_literal(std::mem::take(&mut contents)).expect("the target is short");
        }
        header.set_entry_type(kind);
        header.set_mode(mode);
        header.set_uid(owner);
        header.set_gid(owner);
        header.set_size(contents.len() as u64);
        layer.append_data(&mut header, path, contents).expect("write to memory");
    }
    let name = image_name();
    let settings =
        [r#"--change=ENTRYPOINT ["/observer"]"#, "--change=CMD [\"default\"]", "--change=ENV FROM=image"];
    let layer = layer.into_inner().expect("write to memory");
    docker(&[&["import"][..], &settings, &["-", &name]].concat(), &layer).expect("import the image");
    docker(&["save", &name], &[]).expect("save the image")
}

/// Runs the `docker` command. Returns its output, or its error output if it fails.
fn docker(arguments: &[&str], input: &[u8]) -> Result<Vec<u8>, String> {
    let mut command = Command::new("docker");
    command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let output = command.spawn().and_then(|mut child| {
        child.stdin.take().map_or(Ok(()), |mut stdin| stdin.write_all(input))?;
        child.wait_with_output()
    });
    let output = output.map_err(|error| error.to_string())?;
    if output.status.success() {
        Ok(output.stdout)
    } else {
        Err(String::from_utf8_lossy(&output.stderr).into())
    }
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    let result = tokio::task::spawn_blocking(work).await;
    result.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
}
