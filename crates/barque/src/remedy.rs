//! Names the command that repairs a master or an agent that cannot start.
//!
//! The errors of a dozen crates reach `main` as text, so the cause is recognized by the operating system's error number
//! and by the configured path that the text quotes.

use barque_daemon::error::Error;
use nix::errno::Errno;
use std::path::Path;
use toml::{Table, Value};

/// Appends the remedy to an error of `barque ROLE --config CONFIG`, unless it names a command already.
pub(crate) fn append(error: &Error, role: &str, config: Option<&Path>) -> Error {
    let message = error.to_string();
    if message.contains("`barque ") {
        return message.into();
    }

    format!("{}\n{}", message.trim_end(), remedy(&message, role, config)).into()
}

fn remedy(message: &str, role: &str, config: Option<&Path>) -> String {
    let has = |errno: Errno| message.contains(&format!("(os error {})", errno as i32));
    let edit = config.map_or_else(
        || format!("the options that `barque {role} --help` lists"),
        |config| format!("`sudoedit {}`", config.display()),
    );

    if has(Errno::EADDRINUSE) || has(Errno::EWOULDBLOCK) {
        return format!(
            "If the service is running already, stop it with `systemctl stop barque-{role}`. Otherwise, find the other \
             program with `ss -ltnp`, and stop it or choose another port with {edit}."
        );
    }
    if has(Errno::EADDRNOTAVAIL) {
        return format!("Give the host this address with `ip address add`, or correct it with {edit}.");
    }
    if has(Errno::EACCES) && role == "agent" {
        return "Run the agent as root, with `systemctl start barque-agent`.".to_owned();
    }
    if message.contains("Docker Engine") {
        return format!("Start Docker with `systemctl start docker`, or change `runtime` with {edit}.");
    }

    match config.and_then(|config| quoted_path(message, config)).as_ref().map(|(key, path)| (&**key, path)) {
        Some((_, path)) if has(Errno::EACCES) => format!(
            "Start the service with `systemctl start barque-{role}`. If this is the service, give it access with \
             `chown -R barque {path}`."
        ),
        Some((_, path)) if has(Errno::EROFS) => format!(
            "Make the file system writable with `mount -o remount,rw $(findmnt -no TARGET -T {path})`. If it is, add \
             ReadWritePaths={path} with `systemctl edit barque-{role}`."
        ),
        Some((_, path)) if has(Errno::ENOSPC) || has(Errno::EDQUOT) => {
            format!(
                "Free some space on the disk of {path}, for example with `journalctl --vacuum-size 100M`."
            )
        }
        Some(("config", _)) if has(Errno::ENOENT) => {
            "Create it with `barque init` on the first master, or with `barque join` on any other host."
                .to_owned()
        }
        Some(("config", _)) => format!("Correct it with {edit}."),
        Some(("authority", path)) => {
            format!("Copy the file from another master with `scp MASTER:{path} {path}`.")
        }
        Some(("data_dir", _)) => format!(
            "Check the disk with `barque doctor`. If the data is damaged, follow the runbook {}, which ends with \
             `barque join`.",
            if role == "server" { "master-disk-loss" } else { "agent-data-directory" }
        ),
        Some((key, path)) => format!("Restore {path}, or change `{key}` with {edit}."),
        None => {
            format!("If a setting is the cause, correct it with {edit}. `barque doctor` checks the host.")
        }
    }
}

/// Returns the longest configured path that `message` quotes, with its key. The key of the file itself is `config`.
fn quoted_path(message: &str, config: &Path) -> Option<(String, String)> {
    // `barque join` leaves an agent's `data_dir` at its default, so the file does not name it.
    let mut paths = vec![
        ("config".to_owned(), config.display().to_string()),
        ("data_dir".to_owned(), barque_daemon::paths::AGENT_DATA_DIR.to_owned()),
    ];
    let mut tables: Vec<Table> = barque_daemon::config::read(config).into_iter().collect();

    while let Some(table) = tables.pop() {
        for (key, value) in table {
            if let Value::Table(inner) = value {
                tables.push(inner);
            } else if let Some(path) = value.as_str().filter(|_| is_path_key(&key)) {
                paths.push((key, path.to_owned()));
            }
        }
    }

    paths.into_iter().filter(|(_, path)| message.contains(path)).max_by_key(|(_, path)| path.len())
}

fn is_path_key(key: &str) -> bool {
    key == "authority"
        || key.ends_with("_dir")
        || key.ends_with("_file")
        || key.starts_with("aws_certificate")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_data_directory_of_an_agent_is_recognized() {
        let config = Some(Path::new("/nonexistent/agent.toml"));
        let damaged = "/var/lib/barque/agent/identity.pem: the file has no certificate";
        let read_only = "failed to access the agent's state in /var/lib/barque/agent: (os error 30)";

        assert!(remedy(damaged, "agent", config).contains("agent-data-directory"));
        assert!(remedy(read_only, "agent", config).contains("mount -o remount,rw"));
    }
}
