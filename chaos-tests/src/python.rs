//! Runs boto3 and the AWS CLI unmodified, configured only with an endpoint and an access key.

use crate::command_timeout::{CommandTimeout, Watchdog};
use crate::installation::DevFile;
use crate::need::{Need, require};
use crate::wait::TIMEOUT;
use serde_json::Value;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Output, Stdio};

pub use barque_test_support::need::python as program;

/// Returns the Python executable and the (host, container) directory pairs that a container must mount to run
/// it.
///
/// # Panics
///
/// Panics if Python cannot be started.
#[must_use]
pub fn for_containers() -> (String, Vec<(String, String)>) {
    let script = "import sys; print(sys.executable, sys.prefix, sys.base_prefix, sep='\\n')";
    let output =
        Command::new(program()).args(["-c", script]).output_with_timeout().expect("Python should start");
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    let mut lines = stdout.lines().map(str::to_owned);
    let same_path = |path: String| (path.clone(), path);
    let system_dirs = ["/usr/lib", "/usr/lib64"].map(|path| (path.to_owned(), path.replacen("/usr", "", 1)));
    let program = lines.next().expect("Python should print its executable path");
    let mut directories: Vec<_> = lines.filter(|path| !path.starts_with("/usr")).map(same_path).collect();
    directories.extend(system_dirs.into_iter().chain([same_path("/usr".to_owned())]));
    directories.retain(|(path, _)| std::path::Path::new(path).exists());
    directories.dedup();
    (program, directories)
}

/// Returns a Python command whose environment directs AWS clients to `endpoint`.
#[must_use]
pub fn command(file: &DevFile, endpoint: &str) -> Command {
    let mut command = Command::new(program());
    command
        .env("AWS_ENDPOINT_URL", endpoint)
        .env("AWS_ACCESS_KEY_ID", &file.access_key_id)
        .env("AWS_SECRET_ACCESS_KEY", &file.secret_access_key)
        .env("AWS_DEFAULT_REGION", &file.region)
        .envs(file.ca.as_ref().map(|ca| ("AWS_CA_BUNDLE", ca)))
        .env("AWS_CONFIG_FILE", "/dev/null")
        .env("AWS_SHARED_CREDENTIALS_FILE", "/dev/null")
        .env("AWS_EC2_METADATA_DISABLED", "true")
        .env("AWS_PAGER", "")
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .stdin(Stdio::null());
    command
}

/// Runs a script from `chaos-tests/python` and prints its output.
///
/// # Panics
///
/// Panics if the script fails.
pub fn script(file: &DevFile, name: &str, arguments: &[&str]) {
    let path = format!("{}/python/{name}", env!("CARGO_MANIFEST_DIR"));
    let output = command(file, &file.aws)
        .arg(path)
        .args(arguments)
        .output_with_timeout()
        .expect("Python should start");
    let stdout = String::from_utf8_lossy(&output.stdout);
    for line in stdout.lines() {
        crate::report::print(line);
    }
    assert!(output.status.success(), "{name} failed:\n{}", String::from_utf8_lossy(&output.stderr));
}

/// A server script from `chaos-tests/python`, which is killed on drop.
#[derive(Debug)]
pub struct Server {
    child: Child,
    /// Listen address, from the first line of the script's output.
    pub address: String,
}

impl Server {
    /// Starts the script `name`.
    ///
    /// # Panics
    ///
    /// Panics if it does not print its address.
    #[must_use]
    pub fn start(name: &str) -> Self {
        let path = format!("{}/python/{name}", env!("CARGO_MANIFEST_DIR"));
        let mut command = Command::new(program());
        command.arg(path).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut child = command.spawn().expect("Python should start");
        let _watchdog = Watchdog::arm(&child, TIMEOUT);
        let mut address = String::new();
        let mut stdout = BufReader::new(child.stdout.take().expect("stdout should be piped"));
        stdout.read_line(&mut address).expect("the server should print its address");
        assert!(!address.is_empty(), "{name} printed no address");
        Self { child, address: address.trim().to_owned() }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Runs `aws ...` against one master.
///
/// # Panics
///
/// Panics if Python cannot be started.
#[must_use]
pub fn aws_raw(file: &DevFile, endpoint: &str, arguments: &[&str]) -> Output {
    let mut command = command(file, endpoint);
    command
        .args(["-m", "awscli", "--output", "json"])
        .args(arguments)
        .output_with_timeout()
        .expect("Python should start")
}

/// Runs a user data shell script in which `aws` is the AWS CLI, and returns its output.
///
/// # Panics
///
/// Panics if the script fails.
#[must_use]
pub fn user_data(file: &DevFile, script: &str) -> String {
    let python = command(file, &file.aws);
    let environment = python.get_envs().filter_map(|(name, value)| Some((name, value?)));
    let script = format!("set -e\naws() {{ {} -m awscli --output json \"$@\"; }}\n{script}", program());
    let mut bash = Command::new("bash");
    let output =
        bash.envs(environment).args(["-c", &script]).output_with_timeout().expect("bash should start");
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{error}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Runs `aws ecs ...` and returns the parsed response.
///
/// # Panics
///
/// Panics if the call fails.
pub fn aws_ecs(file: &DevFile, arguments: &[&str]) -> Value {
    let output = aws_raw(file, &file.aws, &[&["ecs"], arguments].concat());
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "aws ecs {} failed: {error}", arguments.join(" "));
    if output.stdout.is_empty() {
        return Value::Null;
    }
    serde_json::from_slice(&output.stdout).expect("the CLI prints JSON")
}

/// Runs `aws ecs execute-command ...` with the test Session Manager plugin, sends `typed` as input and
/// returns the output.
///
/// # Panics
///
/// Panics if the command fails.
#[must_use]
pub fn aws_terminal(file: &DevFile, arguments: &[&str], typed: &str) -> String {
    require(&[Need::Programs(&["session-manager-plugin"])]);

    let mut command = command(file, &file.aws);
    command.args(["-m", "awscli", "ecs", "execute-command", "--interactive"]).args(arguments);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn_with_timeout().expect("Python should start");
    let mut input = child.stdin.take().expect("stdin should be piped");
    input.write_all(typed.as_bytes()).expect("the input should be written");

    // The plugin abandons the session at the end of its input, so the pipe stays open.
    let output = child.wait_with_output().expect("the AWS CLI should exit");
    drop(input);
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{stdout}{}", String::from_utf8_lossy(&output.stderr));
    stdout
}
