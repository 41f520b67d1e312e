//! The sources of a support bundle. A source that fails yields its error instead of its contents.

use futures::future::join_all;
use std::ffi::OsStr;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::time::timeout;

/// A file of the bundle: its path and its contents before scrubbing.
pub(super) type File = (String, Vec<u8>);

/// Timeout of a command, which is longer than that of a call to a master without a leader.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(45);
/// Timeout of a request to a monitoring endpoint.
const HTTP_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum size of a response, or of a file from an agent.
const FILE_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// Number of lines read from the journal of each unit.
const JOURNAL_LINES: &str = "40000";

/// Commands that query the masters, by file name.
const QUERIES: [(&str, &str); 8] = [
    ("status.txt", "status"),
    ("status.json", "status -o json"),
    ("events.txt", "events --tail 2000"),
    ("clusters.txt", "cluster ls"),
    ("instances.txt", "instance ls"),
    ("services.txt", "service ls"),
    ("backups.txt", "backup ls"),
    ("versions.txt", "upgrade --dry-run"),
];

/// Commands that describe this host, by file name.
const HOST_COMMANDS: [(&str, &str); 5] = [
    ("kernel.txt", "uname -a"),
    ("os-release.txt", "cat /etc/os-release"),
    ("memory.txt", "cat /proc/meminfo /proc/loadavg"),
    ("disks.txt", "df -hl"),
    // `systemctl status` would print the containers' command lines, which can contain secrets.
    (
        "units.txt",
        "systemctl show -p Id,ActiveState,SubState,Result,NRestarts,ActiveEnterTimestamp barque-server barque-agent",
    ),
];

/// Runs subcommands of this binary. Separate processes keep a hanging or failing source from affecting others.
pub(super) struct Client {
    /// Options that select the installation.
    pub(super) connection: Vec<String>,
}

impl Client {
    fn command(&self, arguments: &str) -> Command {
        let mut command = Command::new("/proc/self/exe");
        command.args(arguments.split(' ')).args(&self.connection);
        command
    }

    /// Returns the state of the installation.
    pub(super) async fn installation(&self) -> Vec<File> {
        let query =
            async |(name, arguments)| capture(format!("installation/{name}"), self.command(arguments)).await;
        join_all(QUERIES.map(query)).await.concat()
    }

    /// Returns the diagnostics of the agents of `instances`, or of all agents if it is empty.
    pub(super) async fn agents(&self, instances: &[String]) -> io::Result<Vec<File>> {
        let dir = tempfile::tempdir()?;
        let mut command = self.command("instance run --action collect-logs");
        command.arg("--to").arg(dir.path()).args(instances);
        let mut files = capture("agents/summary.txt".to_owned(), command).await;
        for path in files_in(dir.path(), "gz") {
            let prefix = format!("agents/{}", file_name(&path).trim_end_matches(".tar.gz"));
            if let Err(error) = unpack(&path, &prefix, &mut files) {
                files.push((format!("{prefix}/error.txt"), error.to_string().into_bytes()));
            }
        }
        Ok(files)
    }
}

/// Unpacks an agent's archive, so that its files are scrubbed like all others.
fn unpack(path: &Path, prefix: &str, files: &mut Vec<File>) -> io::Result<()> {
    for entry in tar::Archive::new(flate2::read::GzDecoder::new(std::fs::File::open(path)?)).entries()? {
        let entry = entry?;
        let name = file_name(&entry.path()?);
        let mut contents = Vec::new();
        entry.take(FILE_BYTES_MAX).read_to_end(&mut contents)?;
        files.push((format!("{prefix}/{name}"), contents));
    }
    Ok(())
}

/// Returns the description and the journals of this host, and the output of `barque doctor` for `configs`.
pub(super) async fn host(configs: &[PathBuf]) -> Vec<File> {
    let command = |line: &str| {
        let mut words = line.split(' ');
        let mut command = Command::new(words.next().unwrap_or_default());
        command.args(words);
        command
    };
    let mut commands = Vec::from(HOST_COMMANDS.map(|(name, line)| (format!("host/{name}"), command(line))));
    for unit in ["barque-server", "barque-agent"] {
        let line =
            format!("journalctl --no-pager --output short-iso-precise --lines {JOURNAL_LINES} --unit {unit}");
        commands.push((format!("logs/{unit}.journal.txt"), command(&line)));
    }
    let mut files =
        join_all(commands.into_iter().map(|(name, command)| capture(name, command))).await.concat();
    // One at a time, because the checks bind ports.
    for config in configs {
        let mut doctor = command("/proc/self/exe doctor --config");
        doctor.arg(config);
        files.extend(capture(format!("doctor/{}.txt", file_name(config)), doctor).await);
    }
    if configs.is_empty() {
        files.extend(capture("doctor/host.txt".to_owned(), command("/proc/self/exe doctor")).await);
    }
    files
}

/// Returns a command's output. Standard error is appended, except to JSON, where it gets a file of its own.
async fn capture(name: String, mut command: Command) -> Vec<File> {
    let output = command.stdin(Stdio::null()).kill_on_drop(true).output();
    let (output, errors) = match timeout(COMMAND_TIMEOUT, output).await {
        Ok(Ok(output)) => (output.stdout, output.stderr),
        Ok(Err(error)) => (Vec::new(), format!("failed to run the command: {error}\n").into_bytes()),
        Err(_) => (Vec::new(), format!("timed out after {} s\n", COMMAND_TIMEOUT.as_secs()).into_bytes()),
    };
    if Path::new(&name).extension() != Some(OsStr::new("json")) {
        return vec![(name, [output, errors].concat())];
    }
    let files = [(format!("{name}.error.txt"), errors), (name, output)];
    files.into_iter().filter(|(_, contents)| !contents.is_empty()).collect()
}

/// Returns the readiness and the metrics of the processes at `addresses`.
pub(super) async fn monitoring(addresses: impl Iterator<Item = String>) -> Vec<File> {
    let fetch = async |(address, path): (String, &str)| {
        let response =
            timeout(HTTP_TIMEOUT, get(&address, path)).await.unwrap_or_else(|error| Err(error.into()));
        let contents = response.unwrap_or_else(|error| format!("failed to fetch /{path}: {error}\n"));
        (format!("metrics/{}.{path}.txt", address.replace([':', '/'], "_")), contents.into_bytes())
    };
    join_all(addresses.flat_map(|address| [(address.clone(), "metrics"), (address, "readyz")]).map(fetch))
        .await
}

/// Returns the body of a response. HTTP/1.0 ends it by closing the connection.
async fn get(address: &str, path: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect(address).await?;
    let mut response = String::new();
    stream.write_all(format!("GET /{path} HTTP/1.0\r\nHost: {address}\r\n\r\n").as_bytes()).await?;
    stream.take(FILE_BYTES_MAX).read_to_string(&mut response).await?;
    Ok(response.split_once("\r\n\r\n").map_or(response.as_str(), |(_, body)| body).to_owned())
}

/// Returns the files in `dir` that have this extension, sorted.
pub(super) fn files_in(dir: &Path, extension: &str) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut paths: Vec<PathBuf> =
        paths.filter(|path| path.extension() == Some(OsStr::new(extension))).collect();
    paths.sort();
    paths
}

pub(super) fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}
