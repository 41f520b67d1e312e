//! Tests file copying, port forwarding and terminals for containers, through any master.

use chaos_tests::command_line::{command, failure, json, run, text};
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::need::{Need, require};
use chaos_tests::terminal::Terminal;
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, image, report, workload};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Instant;

/// Number of concurrent connections.
const CONNECTIONS: usize = 100;
const LARGE_BYTES: usize = 30 << 20;

async fn run_checks(runtime: Runtime) {
    let installation = &Installation::start(Options { agents: 1, ..Options::new(runtime) }).await;
    workload::load_image(installation);
    let run = ["run", "--image", &installation.image(), "--port", "80", "--wait", "--", "serve", "80"];
    let task = json(installation, &run)["tasks"][0]["task"]["id"].as_str().unwrap().to_owned();
    files(installation, &task);
    large_files(installation, &task);
    streams(installation, &task);
    error_messages(installation, &task);
    if runtime.is_real() {
        terminal(installation, &task).await;
    }
    assert_logged(installation, &task);
    ports(installation, &task).await;
}

/// Lists the files under `root` recursively, with their modes and contents.
fn list_tree(root: &Path) -> Vec<String> {
    let mut lines = Vec::new();
    for entry in fs::read_dir(root).unwrap() {
        let entry = entry.unwrap();
        let name = entry.file_name().into_string().unwrap();
        let metadata = entry.metadata().unwrap();
        let mode = metadata.permissions().mode() & 0o777;
        if metadata.is_dir() {
            lines.push(format!("{name} {mode:o}"));
            lines.extend(list_tree(&entry.path()).into_iter().map(|line| format!("{name}/{line}")));
        } else {
            lines.push(format!("{name} {mode:o} {}", fs::read_to_string(entry.path()).unwrap()));
        }
    }
    lines.sort();
    lines
}

fn files(installation: &Installation, task: &str) {
    let local_dir = installation.scratch_dir();
    fs::create_dir_all(local_dir.join("conf/below")).unwrap();
    fs::write(local_dir.join("conf/one"), "first").unwrap();
    fs::write(local_dir.join("conf/below/two"), "second").unwrap();
    fs::set_permissions(local_dir.join("conf/one"), fs::Permissions::from_mode(0o750)).unwrap();
    let conf = local_dir.join("conf").display().to_string();
    // Use each master in turn, so that those without the agent's session must proxy the stream.
    for (number, master) in installation.file().grpc.iter().enumerate() {
        let copy = |from: &str, to: &str| {
            let copied = command(installation)
                .args(["cp", "--endpoint", master, from, to])
                .output_with_timeout()
                .unwrap();
            assert!(copied.status.success(), "{from} {to}: {}", String::from_utf8_lossy(&copied.stderr));
        };
        let remote = format!("{task}/main:/new{number}");
        let back = local_dir.join(format!("back{number}"));
        copy(&conf, &remote);
        copy(&remote, back.to_str().unwrap());
        assert_eq!(list_tree(&back), list_tree(&local_dir.join("conf")));
        // The destination now exists, so the second copy goes inside it. `DIR/.` copies only a directory's
        // contents.
        copy(&conf, &remote);
        copy(&format!("{remote}/conf/."), back.join("below").to_str().unwrap());
        assert_eq!(fs::read_to_string(back.join("below/below/two")).unwrap(), "second");
        copy(&format!("{remote}/one"), local_dir.to_str().unwrap());
        assert_eq!(fs::read_to_string(local_dir.join("one")).unwrap(), "first");
    }
    if installation.runtime().is_real() {
        assert_eq!(text(installation, &["exec", task, image::PROGRAM, "read", "/new0/below/two"]), "second");
    }
}

fn large_files(installation: &Installation, task: &str) {
    let large = installation.scratch_dir().join("large");
    let back = installation.scratch_dir().join("back");
    let bytes: Vec<u8> = (0..LARGE_BYTES).map(|number| (number * number % 251) as u8).collect();
    fs::write(&large, &bytes).unwrap();
    let started = Instant::now();
    text(installation, &["cp", large.to_str().unwrap(), &format!("{task}:/")]);
    text(installation, &["cp", &format!("{task}:/large"), back.to_str().unwrap()]);
    report::figure("30 MiB copied into a container and back", started.elapsed());
    assert!(fs::read(&back).unwrap() == bytes, "the file changed in the round trip");
}

fn streams(installation: &Installation, task: &str) {
    let archive = run(installation, &["cp", &format!("{task}:/new0"), "-"]);
    assert!(archive.status.success(), "{archive:?}");
    let mut copy = command(installation);
    copy.args(["cp", "-", &format!("{task}:/new1/below")]).stdin(Stdio::piped());
    let mut copy = copy.spawn_with_timeout().unwrap();
    copy.stdin.take().unwrap().write_all(&archive.stdout).unwrap();
    assert!(copy.wait().unwrap().success());
    let file_archive = run(installation, &["cp", &format!("{task}:/new1/below/new0/one"), "-"]);
    assert!(String::from_utf8_lossy(&file_archive.stdout).contains("first"));
}

fn error_messages(installation: &Installation, task: &str) {
    let remote_path = |path: &str| format!("{task}:{path}");
    let file = installation.scratch_dir().join("one").display().to_string();
    for (from, to, expected) in [
        (remote_path("/none"), "x".into(), "/none does not exist"),
        (file.clone(), remote_path("/none/one"), "none does not exist"),
        (file.clone(), remote_path("/none/"), "does not exist; create it first"),
        (file.clone(), format!("{task}/missing:/"), "its containers are: main"),
        ("/none".into(), remote_path("/"), "failed to read /none"),
        (remote_path("/new0"), file.clone(), "cannot overwrite file"),
        (remote_path("/"), remote_path("/"), "copy to a local path first"),
        (file.clone(), file, "neither path is in a container"),
    ] {
        let output = failure(installation, &["cp", &from, &to]);
        assert!(output.contains(expected), "{from} {to}: {output}");
    }
}

async fn terminal(installation: &Installation, task: &str) {
    let mut exec = command(installation);
    exec.args(["exec", "-it", task, image::PROGRAM, "window"]);
    let mut terminal = Terminal::start(&exec, 100, 30);
    terminal.wait_for_output("window 100x30").await;
    terminal.resize(120, 40);
    terminal.wait_for_output("window 120x40").await;
    terminal.press("hello\r");
    terminal.wait_for_output("typed hello").await;
    assert!(!terminal.is_cooked(), "the terminal is in raw mode");
    // Ctrl-C.
    terminal.press("\u{3}");
    assert_eq!(terminal.wait_for_exit().await, Some(130));
    assert!(terminal.is_cooked(), "the terminal mode is restored");
    // Without a terminal, signals to the CLI are forwarded to the command.
    let (mut exec, mut lines) = exec_and_signal(installation, task, "signals", Signal::SIGTERM);
    assert_eq!(lines.next().as_deref(), Some("signal 15"));
    assert!(exec.wait().unwrap().success());
    // After `SIGHUP`, the CLI does not wait for a hung command.
    let (mut exec, _lines) = exec_and_signal(installation, task, "hang", Signal::SIGHUP);
    let exit = wait::until("barque exec exits", TIMEOUT, async || {
        exec.try_wait().unwrap().ok_or_else(|| "still running".to_owned())
    });
    assert_eq!(exit.await.code(), Some(129));
}

/// Starts `barque exec`, waits until the command is ready and signals the CLI. Returns the child and its
/// remaining output.
fn exec_and_signal(
    installation: &Installation,
    task: &str,
    guest_command: &str,
    signal: Signal,
) -> (Child, impl Iterator<Item = String> + use<>) {
    let mut exec = command(installation);
    exec.args(["exec", task, "--", image::PROGRAM, guest_command]).stdout(Stdio::piped());
    let mut exec = exec.spawn_with_timeout().unwrap();
    let mut lines = BufReader::new(exec.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert_eq!(lines.next().as_deref(), Some("ready"));
    kill(Pid::from_raw(i32::try_from(exec.id()).unwrap()), signal).unwrap();
    (exec, lines)
}

/// Checks that the masters log who copied which files.
fn assert_logged(installation: &Installation, task: &str) {
    let logs = fs::read_dir(installation.data_dir().join("logs")).unwrap().map(|log| log.unwrap().path());
    let masters = logs.filter(|log| log.to_string_lossy().contains("master"));
    let output: String = masters.map(|log| fs::read_to_string(log).unwrap()).collect();
    for expected in ["writing files to a container", "reading files from a container"] {
        let is_logged = output.lines().any(|line| {
            line.contains(expected) && line.contains(task) && line.contains("/new0") && line.contains("root")
        });
        assert!(is_logged, "{expected}");
    }
}

/// A `barque port-forward` process that is killed on drop.
struct Forwarding(Child);

impl Drop for Forwarding {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Starts `barque port-forward` and returns it with the local ports that it printed.
fn forward(installation: &Installation, arguments: &[&str]) -> (Forwarding, Vec<u16>) {
    let mut command: Command = command(installation);
    command.arg("port-forward").args(arguments).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut forward = command.spawn_with_timeout().unwrap();
    let lines = BufReader::new(forward.stdout.take().unwrap()).lines().map(Result::unwrap);
    let port = |line: String| line.split([':', ' ']).nth(1).unwrap().parse().unwrap();
    (Forwarding(forward), lines.take(arguments.len() - 1).map(port).collect())
}

/// Sends a request, half-closes the connection and reads the response.
fn http_get(port: u16) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(("127.0.0.1", port))?;
    stream.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
    stream.shutdown(Shutdown::Write)?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    Ok(response)
}

async fn ports(installation: &Installation, task: &str) {
    let (mut forwarding, ports) = forward(installation, &[task, ":80", ":81"]);
    let expected = if installation.runtime().is_real() { "200 OK" } else { "GET /" };
    let started = Instant::now();
    std::thread::scope(|scope| {
        for _ in 0..CONNECTIONS {
            scope.spawn(|| assert!(http_get(ports[0]).unwrap().contains(expected)));
        }
    });
    report::figure(&format!("{CONNECTIONS} concurrent connections to a container port"), started.elapsed());
    // The connection is closed, or reset because it has unread data.
    assert_eq!(http_get(ports[1]).unwrap_or_default(), "", "nothing listens on port 81");
    assert!(http_get(ports[0]).unwrap().contains(expected), "only that connection failed");

    let open = TcpStream::connect(("127.0.0.1", ports[0])).unwrap();
    let exec = installation.runtime().is_real().then(|| {
        let mut exec = command(installation);
        exec.args(["exec", task, "--", image::PROGRAM, "signals"]).stdout(Stdio::piped());
        let mut exec = exec.spawn_with_timeout().unwrap();
        BufReader::new(exec.stdout.take().unwrap()).read_line(&mut String::new()).unwrap();
        exec
    });
    text(installation, &["task", "stop", task, "--wait"]);
    if let Some(mut exec) = exec {
        wait::until("exec ends with the task", TIMEOUT, async || {
            exec.try_wait().unwrap().map(drop).ok_or_else(|| "still running".to_owned())
        })
        .await;
    }
    assert_eq!((&open).read(&mut [0]).unwrap_or_default(), 0, "the connection closes with its container");
    let status = wait::until("port-forward exits", TIMEOUT, async || {
        forwarding.0.try_wait().ok().flatten().ok_or_else(|| "still running".to_owned())
    });
    assert!(!status.await.success());
    let mut output = String::new();
    forwarding.0.stderr.take().unwrap().read_to_string(&mut output).unwrap();
    for expected in
        ["no process is listening on port 81 in container main", &format!("task {task} has stopped")]
    {
        assert!(output.contains(expected), "{expected}: {output}");
    }
    assert!(failure(installation, &["port-forward", task, ":80"]).contains("has stopped"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root or user namespaces"]
async fn cp_port_forward_and_terminal_on_oci() {
    require(&[Need::Oci]);

    run_checks(Runtime::Oci).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/runtimes: slow"]
async fn cp_port_forward_and_terminal_on_docker() {
    require(&[Need::Docker]);

    run_checks(Runtime::Docker).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cp_and_port_forward_on_sim() {
    run_checks(Runtime::Sim).await;
}
