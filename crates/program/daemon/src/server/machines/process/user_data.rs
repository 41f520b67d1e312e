//! The user data of local agents.
//!
//! A local agent has no machine of its own, so its user data would run on the master's host. By default it is
//! therefore only read, for the lines that it writes to `ecs.config`. It is executed only if the operator has enabled
//! that and an administrator wrote it, never as root, and with a private directory in place of `/etc/ecs`.

use barque_controller::Launch;
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, Uid};
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt, chown};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tokio::process::Command;

/// The variable that marks the processes of user data. Its value is the instance's directory.
const MARKER_VARIABLE: &str = "BARQUE_INSTANCE_DIR";
/// The conventional unprivileged user and group.
const UNPRIVILEGED_ID: u32 = 65_534;
/// Time after which the agent starts although the user data is still running.
const TIMEOUT: Duration = Duration::from_secs(300);
/// Maximum size of the `ecs.config` that user data writes.
const CONFIG_BYTES_MAX: u64 = 65_536;

/// The variables that user data may set. The others could lift the template's restrictions or name the host's paths.
const VARIABLES: [&str; 14] = [
    "ECS_CLUSTER",
    "ECS_CONTAINER_CREATE_TIMEOUT",
    "ECS_CONTAINER_INSTANCE_TAGS",
    "ECS_CONTAINER_START_TIMEOUT",
    "ECS_CONTAINER_STOP_TIMEOUT",
    "ECS_ENABLE_CONTAINER_METADATA",
    "ECS_ENGINE_AUTH_DATA",
    "ECS_ENGINE_AUTH_TYPE",
    "ECS_IMAGE_PULL_BEHAVIOR",
    "ECS_INSTANCE_ATTRIBUTES",
    "ECS_LOGLEVEL",
    "ECS_RESERVED_MEMORY",
    "ECS_RESERVED_PORTS",
    "ECS_RESERVED_PORTS_UDP",
];
/// Lines that only add restrictions.
const RESTRICTIONS: [&str; 2] = ["ECS_AWSVPC_BLOCK_IMDS=true", "ECS_DISABLE_PRIVILEGED=true"];

/// Returns the line of `ecs.config` that a line of a script, a here-document or the file itself stands for.
fn setting(line: &str) -> Option<String> {
    let line = line.trim().trim_start_matches("- ");
    let setting = line.strip_prefix("echo ").map_or_else(|| line.to_owned(), first_word);
    let is_allowed =
        VARIABLES.contains(&setting.split_once('=')?.0) || RESTRICTIONS.contains(&setting.as_str());
    is_allowed.then_some(setting)
}

/// Returns the first word of a shell command's arguments, without its quotes.
fn first_word(arguments: &str) -> String {
    let mut letters = arguments.trim_start().chars();
    let mut word = String::new();
    let mut quote = None;
    while let Some(letter) = letters.next() {
        match (quote, letter) {
            (None, ' ' | '\t' | '>' | ';' | '|') => break,
            (None, '"' | '\'') => quote = Some(letter),
            (Some(open), _) if open == letter => quote = None,
            (None | Some('"'), '\\') => word.extend(letters.next()),
            _ => word.push(letter),
        }
    }
    word
}

/// Returns the permitted settings in `text` as the content of an `ecs.config` file.
pub(super) fn settings(text: &[u8]) -> String {
    String::from_utf8_lossy(text).lines().filter_map(setting).map(|line| line + "\n").collect()
}

/// Returns whether [`settings`] has the whole effect of a script.
pub(super) fn has_only_settings(script: &[u8]) -> bool {
    String::from_utf8_lossy(script).lines().map(str::trim).all(|line| {
        let is_frame =
            line.starts_with('#') || line.starts_with("cat ") || line.chars().all(char::is_uppercase);
        is_frame || setting(line).is_some()
    })
}

/// Executes a script that begins with `#!`, and returns the settings that it wrote. As on EC2, its exit status has no
/// effect. Its background processes continue until [`kill_all`].
pub(super) async fn execute(
    launch: &Launch,
    instance_dir: &Path,
    mut environment: BTreeMap<String, String>,
    log: File,
) -> io::Result<String> {
    // The master's directories are closed to the unprivileged user.
    let home = tempfile::Builder::new()
        .prefix("barque-user-data-")
        .permissions(PermissionsExt::from_mode(0o700))
        .tempdir()?;
    let script_path = home.path().join("user-data");
    let ecs_dir = home.path().join("ecs");
    let script = String::from_utf8_lossy(&launch.user_data).replace("/etc/ecs", &ecs_dir.to_string_lossy());
    fs::create_dir(&ecs_dir)?;
    fs::write(&script_path, &script)?;
    if let Some(bundle) = environment.get_mut("AWS_CA_BUNDLE") {
        let copy = home.path().join("ca.pem");
        fs::copy(&bundle, &copy)?;
        *bundle = copy.display().to_string();
    }
    let mut interpreter =
        script.lines().next().unwrap_or_default().trim_start_matches("#!").split_whitespace();
    let mut command = Command::new(interpreter.next().unwrap_or("/bin/sh"));
    command.args(interpreter).arg(&script_path).current_dir(home.path()).env_clear().envs(environment);
    command.envs(std::env::var_os("PATH").map(|path| ("PATH", path))).env("HOME", home.path());
    command.env(MARKER_VARIABLE, instance_dir).env("BARQUE_INSTANCE_ID", &launch.name);
    if let Some(credentials) = &launch.credentials {
        command
            .env("AWS_ACCESS_KEY_ID", &credentials.access_key_id)
            .env("AWS_SECRET_ACCESS_KEY", &credentials.secret_access_key)
            .env("AWS_SESSION_TOKEN", &credentials.session_token);
    }
    if Uid::effective().is_root() {
        for entry in fs::read_dir(home.path())? {
            chown(entry?.path(), Some(UNPRIVILEGED_ID), Some(UNPRIVILEGED_ID))?;
        }
        chown(home.path(), Some(UNPRIVILEGED_ID), Some(UNPRIVILEGED_ID))?;
        command.uid(UNPRIVILEGED_ID).gid(UNPRIVILEGED_ID);
    }
    let mut child =
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).process_group(0).spawn()?;
    let status = tokio::time::timeout(TIMEOUT, child.wait()).await;
    tracing::info!(name = launch.name, ?status, "ran the user data of an instance");
    let written = read_config(&ecs_dir.join("ecs.config")).unwrap_or_default();
    tokio::spawn(remove_when_unused(home, instance_dir.to_owned()));
    Ok(settings(&written))
}

/// Reads a file that the script controls, which may be a link or a FIFO.
fn read_config(path: &Path) -> io::Result<Vec<u8>> {
    let flags = nix::fcntl::OFlag::O_NOFOLLOW | nix::fcntl::OFlag::O_NONBLOCK;
    let mut bytes = Vec::new();
    OpenOptions::new()
        .read(true)
        .custom_flags(flags.bits())
        .open(path)?
        .take(CONFIG_BYTES_MAX)
        .read_to_end(&mut bytes)?;
    Ok(bytes)
}

async fn remove_when_unused(home: tempfile::TempDir, instance_dir: std::path::PathBuf) {
    while !processes(&instance_dir).is_empty() {
        tokio::time::sleep(Duration::from_secs(10)).await;
    }
    drop(home);
}

/// Returns the processes of the user data of all instances in `dir`.
fn processes(dir: &Path) -> Vec<Pid> {
    let is_marked = |process: &procfs::process::Process| {
        let variables = process.environ().unwrap_or_default();
        variables.get(OsStr::new(MARKER_VARIABLE)).is_some_and(|marker| Path::new(marker).starts_with(dir))
    };
    let all = procfs::process::all_processes().into_iter().flatten().flatten();
    all.filter(is_marked).map(|process| Pid::from_raw(process.pid)).collect()
}

/// Kills the processes of the user data of all instances in `dir`.
pub fn kill_all(dir: &Path) {
    for pid in processes(dir) {
        // The process may have just exited.
        let _ = kill(pid, Signal::SIGKILL);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_permitted_settings_without_executing() {
        let script = br#"#!/bin/bash
echo ECS_CLUSTER="web">>/etc/ecs/ecs.config;
echo "ECS_INSTANCE_ATTRIBUTES={\"a\": \"b\"}" >> /etc/ecs/ecs.config
cat <<'EOF' >> /etc/ecs/ecs.config
ECS_DISABLE_PRIVILEGED=true
EOF
"#;
        let expected =
            "ECS_CLUSTER=web\nECS_INSTANCE_ATTRIBUTES={\"a\": \"b\"}\nECS_DISABLE_PRIVILEGED=true\n";
        assert_eq!((settings(script).as_str(), has_only_settings(script)), (expected, true));
        for other in
            ["ECS_DATADIR=/etc", "echo ECS_DISABLE_PRIVILEGED=false >> /etc/ecs/ecs.config", "yum update"]
        {
            assert_eq!(
                (settings(other.as_bytes()).as_str(), has_only_settings(other.as_bytes())),
                ("", false)
            );
        }
    }
}
