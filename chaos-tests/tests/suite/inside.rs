//! Into containers, through any master: files, ports and a terminal.

use chaos_tests::command_line::{command, failure, json, run, text};
use chaos_tests::in_time::InTime;
use chaos_tests::terminal::Terminal;
use chaos_tests::wait::{self, PATIENCE};
use chaos_tests::{Installation, Options, Runtime, image, need, report, workload};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Instant;

/// Connections at once.
const CONNECTIONS: usize = 100;
const LARGE_BYTES: usize = 30 << 20;

async fn inside(runtime: Runtime) {
    let on = &Installation::start(Options { agents: 1, ..Options::new(runtime) }).await;
    workload::load_image(on);
    let run = ["run", "--image", &on.image(), "--port", "80", "--wait", "--", "serve", "80"];
    let task = json(on, &run)["tasks"][0]["task"]["id"].as_str().unwrap().to_owned();
    files(on, &task);
    large_files(on, &task);
    streams(on, &task);
    mistakes(on, &task);
    if runtime.is_real() {
        terminal(on, &task).await;
    }
    is_recorded(on, &task);
    ports(on, &task).await;
}

/// Files as `find` would show them, with their modes and contents.
fn listed(root: &Path) -> Vec<String> {
    let mut lines = Vec::new();
    for entry in fs::read_dir(root).unwrap() {
        let entry = entry.unwrap();
        let (name, found) = (entry.file_name().into_string().unwrap(), entry.metadata().unwrap());
        let mode = found.permissions().mode() & 0o777;
        if found.is_dir() {
            lines.push(format!("{name} {mode:o}"));
            lines.extend(listed(&entry.path()).into_iter().map(|line| format!("{name}/{line}")));
        } else {
            lines.push(format!("{name} {mode:o} {}", fs::read_to_string(entry.path()).unwrap()));
        }
    }
    lines.sort();
    lines
}

fn files(on: &Installation, task: &str) {
    let here = on.scratch_dir();
    fs::create_dir_all(here.join("conf/below")).unwrap();
    fs::write(here.join("conf/one"), "first").unwrap();
    fs::write(here.join("conf/below/two"), "second").unwrap();
    fs::set_permissions(here.join("conf/one"), fs::Permissions::from_mode(0o750)).unwrap();
    let conf = here.join("conf").display().to_string();
    // Each master is the first once: whichever holds the agent's session, the others have to pass it all on.
    for (number, master) in on.file().grpc.iter().enumerate() {
        let copy = |from: &str, to: &str| {
            let copied = command(on).args(["cp", "--endpoint", master, from, to]).output_in_time().unwrap();
            assert!(copied.status.success(), "{from} {to}: {}", String::from_utf8_lossy(&copied.stderr));
        };
        let inside = format!("{task}/main:/new{number}");
        let back = here.join(format!("back{number}"));
        copy(&conf, &inside);
        copy(&inside, back.to_str().unwrap());
        assert_eq!(listed(&back), listed(&here.join("conf")));
        // It is there now, so the next one comes into it; and what is in a directory may go alone.
        copy(&conf, &inside);
        copy(&format!("{inside}/conf/."), back.join("below").to_str().unwrap());
        assert_eq!(fs::read_to_string(back.join("below/below/two")).unwrap(), "second");
        copy(&format!("{inside}/one"), here.to_str().unwrap());
        assert_eq!(fs::read_to_string(here.join("one")).unwrap(), "first");
    }
    if on.runtime().is_real() {
        assert_eq!(text(on, &["exec", task, image::PROGRAM, "read", "/new0/below/two"]), "second");
    }
}

fn large_files(on: &Installation, task: &str) {
    let (large, back) = (on.scratch_dir().join("large"), on.scratch_dir().join("back"));
    let bytes: Vec<u8> = (0..LARGE_BYTES).map(|number| (number * number % 251) as u8).collect();
    fs::write(&large, &bytes).unwrap();
    let begun = Instant::now();
    text(on, &["cp", large.to_str().unwrap(), &format!("{task}:/")]);
    text(on, &["cp", &format!("{task}:/large"), back.to_str().unwrap()]);
    report::figure("30 MiB copied into a container and back", begun.elapsed());
    assert!(fs::read(&back).unwrap() == bytes, "it came back otherwise");
}

fn streams(on: &Installation, task: &str) {
    let archive = run(on, &["cp", &format!("{task}:/new0"), "-"]);
    assert!(archive.status.success(), "{archive:?}");
    let mut copy = command(on);
    copy.args(["cp", "-", &format!("{task}:/new1/below")]).stdin(Stdio::piped());
    let mut copy = copy.spawn_in_time().unwrap();
    copy.stdin.take().unwrap().write_all(&archive.stdout).unwrap();
    assert!(copy.wait().unwrap().success());
    let word = run(on, &["cp", &format!("{task}:/new1/below/new0/one"), "-"]);
    assert!(String::from_utf8_lossy(&word.stdout).contains("first"));
}

fn mistakes(on: &Installation, task: &str) {
    let at = |path: &str| format!("{task}:{path}");
    let file = on.scratch_dir().join("one").display().to_string();
    for (from, to, expected) in [
        (at("/none"), "x".into(), "/none is not there"),
        (file.clone(), at("/none/one"), "none is not there"),
        (file.clone(), at("/none/"), "does not exist; create it first"),
        (file.clone(), format!("{task}/nobody:/"), "its containers are: main"),
        ("/none".into(), at("/"), "cannot read /none"),
        (at("/new0"), file.clone(), "cannot overwrite file"),
        (at("/"), at("/"), "copy to here first"),
        (file.clone(), file, "neither end is in a container"),
    ] {
        let said = failure(on, &["cp", &from, &to]);
        assert!(said.contains(expected), "{from} {to}: {said}");
    }
}

async fn terminal(on: &Installation, task: &str) {
    let mut exec = command(on);
    exec.args(["exec", "-it", task, image::PROGRAM, "window"]);
    let mut terminal = Terminal::start(&exec, 100, 30);
    terminal.shows("window 100x30").await;
    terminal.resize(120, 40);
    terminal.shows("window 120x40").await;
    terminal.press("hello\r");
    terminal.shows("typed hello").await;
    assert!(!terminal.is_for_people(), "every key is the command's");
    // Ctrl-C.
    terminal.press("\u{3}");
    assert_eq!(terminal.ended().await, Some(130));
    assert!(terminal.is_for_people(), "it is as it was before");
    // Without a terminal a signal to the program here is meant for the command.
    let (mut exec, mut lines) = signalled(on, task, "signals", Signal::SIGTERM);
    assert_eq!(lines.next().as_deref(), Some("signal 15"));
    assert!(exec.wait().unwrap().success());
    // Whoever has lost his terminal does not wait for a command that hangs.
    let (mut exec, _lines) = signalled(on, task, "hang", Signal::SIGHUP);
    let ended = wait::until("the program here ends", PATIENCE, async || {
        exec.try_wait().unwrap().ok_or_else(|| "it waits".to_owned())
    });
    assert_eq!(ended.await.code(), Some(129));
}

/// `barque exec` of a command that is ready, after a signal to the program here; and what else the command says.
fn signalled(
    on: &Installation,
    task: &str,
    what: &str,
    signal: Signal,
) -> (Child, impl Iterator<Item = String> + use<>) {
    let mut exec = command(on);
    exec.args(["exec", task, "--", image::PROGRAM, what]).stdout(Stdio::piped());
    let mut exec = exec.spawn_in_time().unwrap();
    let mut lines = BufReader::new(exec.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert_eq!(lines.next().as_deref(), Some("ready"));
    kill(Pid::from_raw(i32::try_from(exec.id()).unwrap()), signal).unwrap();
    (exec, lines)
}

/// Who did what is in the logs of the masters.
fn is_recorded(on: &Installation, task: &str) {
    let logs = fs::read_dir(on.data_dir().join("logs")).unwrap().map(|log| log.unwrap().path());
    let masters = logs.filter(|log| log.to_string_lossy().contains("master"));
    let said: String = masters.map(|log| fs::read_to_string(log).unwrap()).collect();
    for expected in ["files of a container are written", "files of a container are read"] {
        let is_said = said.lines().any(|line| {
            line.contains(expected) && line.contains(task) && line.contains("/new0") && line.contains("root")
        });
        assert!(is_said, "{expected}");
    }
}

/// A `barque port-forward` that ends with its test.
struct Forwarding(Child);

impl Drop for Forwarding {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// `barque port-forward`, and the ports here that it has told.
fn forward(on: &Installation, arguments: &[&str]) -> (Forwarding, Vec<u16>) {
    let mut command: Command = command(on);
    command.arg("port-forward").args(arguments).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut forward = command.spawn_in_time().unwrap();
    let lines = BufReader::new(forward.stdout.take().unwrap()).lines().map(Result::unwrap);
    let port = |line: String| line.split([':', ' ']).nth(1).unwrap().parse().unwrap();
    (Forwarding(forward), lines.take(arguments.len() - 1).map(port).collect())
}

/// Says a line, and nothing more, and hears what comes.
fn ask(port: u16) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(("127.0.0.1", port))?;
    stream.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
    stream.shutdown(Shutdown::Write)?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    Ok(answer)
}

async fn ports(on: &Installation, task: &str) {
    let (mut forwarding, ports) = forward(on, &[task, ":80", ":81"]);
    let expected = if on.runtime().is_real() { "200 OK" } else { "GET /" };
    let begun = Instant::now();
    std::thread::scope(|scope| {
        for _ in 0..CONNECTIONS {
            scope.spawn(|| assert!(ask(ports[0]).unwrap().contains(expected)));
        }
    });
    report::figure(&format!("{CONNECTIONS} connections at once to a port of a container"), begun.elapsed());
    // It ends, or is reset for what it has said.
    assert_eq!(ask(ports[1]).unwrap_or_default(), "", "nobody listens there");
    assert!(ask(ports[0]).unwrap().contains(expected), "that was the end of one connection only");

    let open = TcpStream::connect(("127.0.0.1", ports[0])).unwrap();
    let exec = on.runtime().is_real().then(|| {
        let mut exec = command(on);
        exec.args(["exec", task, "--", image::PROGRAM, "signals"]).stdout(Stdio::piped());
        let mut exec = exec.spawn_in_time().unwrap();
        BufReader::new(exec.stdout.take().unwrap()).read_line(&mut String::new()).unwrap();
        exec
    });
    text(on, &["task", "stop", task, "--wait"]);
    if let Some(mut exec) = exec {
        wait::until("exec ends with the task", PATIENCE, async || {
            exec.try_wait().unwrap().map(drop).ok_or_else(|| "it runs".to_owned())
        })
        .await;
    }
    assert_eq!((&open).read(&mut [0]).unwrap_or_default(), 0, "it ends with its container");
    let status = wait::until("port-forward ends", PATIENCE, async || {
        forwarding.0.try_wait().ok().flatten().ok_or_else(|| "it runs".to_owned())
    });
    assert!(!status.await.success());
    let mut said = String::new();
    forwarding.0.stderr.take().unwrap().read_to_string(&mut said).unwrap();
    for expected in
        ["no process is listening on port 81 in container main", &format!("task {task} has stopped")]
    {
        assert!(said.contains(expected), "{expected}: {said}");
    }
    assert!(failure(on, &["port-forward", task, ":80"]).contains("has stopped"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn files_ports_and_terminals_of_containers() {
    if need::oci() {
        inside(Runtime::Oci).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: run by `cargo xtask verify --full`"]
async fn files_ports_and_terminals_of_docker() {
    if need::docker() {
        inside(Runtime::Docker).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: run by `cargo xtask verify --full`"]
async fn files_and_ports_of_simulated_containers() {
    inside(Runtime::Sim).await;
}
