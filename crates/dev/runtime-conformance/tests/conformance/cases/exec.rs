//! Cases for exec sessions.

use barque_runtime::{ContainerId, ExecInput, ExecOutput, ExecSession, ExecSpec, RuntimeErrorKind};

use crate::backend::Kind;
use crate::case::cases;
use crate::fixture::{ExecResult, Fixture, TIMEOUT, exited, finish};

cases! {
    "exec returns the command's output and exit code" => Life, output;
    "exec returns a non-zero exit code" => Life, exit_code;
    "exec forwards standard input and its end" => Life, input;
    "exec keeps standard error separate" => Process, stderr;
    "exec merges the container's environment with its own" => Process, environment;
    "exec with a terminal applies the initial size and resizes" => Process, terminal;
    "exec forwards signals" => Life, signal;
    "exec forwards signals after standard input is closed" => Process, signal_after_input;
    "dropping a session kills its command" => Process, dropped;
    "exec of a missing command exits with 126 or 127" => Process, missing_command;
    "exec in an exited container fails" => Life, not_running;
    "exec in an unknown container is NotFound" => Life, unknown;
    "exec relays input that is larger than all buffers" => Process, large_input;
    "a session gets the streams and the exit code of a first process" => Process, attached;
    "a session has the terminal of a first process" => Process, attached_terminal;
    "dropping the session of a first process kills the container" => Process, attached_dropped;
    "a container outlives its exec sessions" => Life, outlives;
}

impl Fixture {
    /// Builds an exec command. The simulated runtime takes it without the tool's path.
    fn command(&self, words: &[&str]) -> ExecSpec {
        let program = (self.backend.kind() != Kind::Sim).then_some("/tool");
        let command = program.into_iter().chain(words.iter().copied()).map(str::to_owned).collect();
        ExecSpec { command, ..ExecSpec::default() }
    }

    async fn exec(&self, id: &ContainerId, exec: ExecSpec) -> ExecSession {
        self.runtime.exec(id, exec).await.expect("execute")
    }

    /// Starts the container `app`, attached to a session.
    async fn attach(&self, command: &[&str], terminal: ExecSpec) -> ExecSession {
        self.prepare().await;
        let mut spec = self.spec("app", command);
        spec.interactive = true;
        spec.pseudo_terminal = terminal.tty;

        self.runtime.create_container(&spec).await.expect("create the container");
        let session = self.exec(&spec.id, terminal).await;
        self.runtime.start_container(&spec.id).await.expect("start the container");
        session
    }
}

async fn next(session: &mut ExecSession) -> ExecOutput {
    tokio::time::timeout(TIMEOUT, session.output.recv())
        .await
        .expect("output arrives in time")
        .expect("the session is still open")
}

async fn output(fixture: Fixture) {
    let id = fixture.run_app(&["trap", "0"]).await;
    let result = finish(fixture.exec(&id, fixture.command(&["echo", "hello", "there"])).await).await;
    assert_eq!(result, ExecResult { stdout: "hello there\n".into(), stderr: String::new(), exit_code: 0 });
}

async fn exit_code(fixture: Fixture) {
    let id = fixture.run_app(&["trap", "0"]).await;
    assert_eq!(finish(fixture.exec(&id, fixture.command(&["exit", "7"])).await).await.exit_code, 7);
}

async fn input(fixture: Fixture) {
    let id = fixture.run_app(&["trap", "0"]).await;
    let session = fixture.exec(&id, fixture.command(&["cat"])).await;
    for part in ["over ", "and out"] {
        session.input.send(ExecInput::Stdin(part.into())).await.expect("send");
    }
    let result = finish(session).await;
    assert_eq!((result.stdout.as_str(), result.exit_code), ("over and out", 0));
}

async fn stderr(fixture: Fixture) {
    let id = fixture.run_app(&["trap", "0"]).await;
    let result = finish(fixture.exec(&id, fixture.command(&["both"])).await).await;
    assert_eq!((result.stdout.as_str(), result.stderr.as_str()), ("to stdout\n", "to stderr\n"));
}

async fn environment(fixture: Fixture) {
    fixture.prepare().await;
    let mut spec = fixture.spec("app", &["trap", "0"]);
    spec.environment.insert("OF_CONTAINER".into(), "1".into());
    fixture.run(&spec).await;
    let mut exec = fixture.command(&["env"]);
    exec.environment.insert("OF_COMMAND".into(), "2".into());
    let result = finish(fixture.exec(&spec.id, exec).await).await;
    for expected in ["OF_CONTAINER=1", "OF_COMMAND=2", "FROM_IMAGE=yes"] {
        assert!(result.stdout.lines().any(|line| line == expected), "{expected} in {}", result.stdout);
    }
}

async fn terminal(fixture: Fixture) {
    let id = fixture.run_app(&["trap", "0"]).await;
    let mut exec = fixture.command(&["terminal"]);
    (exec.tty, exec.columns, exec.rows) = (true, 100, 30);
    let mut session = fixture.exec(&id, exec).await;
    check_sizes(&mut session).await;

    session.input.send(ExecInput::Signal(15)).await.expect("signal");
    assert_eq!(finish(session).await.exit_code, 143);
}

async fn check_sizes(session: &mut ExecSession) {
    let mut seen = String::new();
    for size in [(100, 30), (120, 40)] {
        let (columns, rows) = size;
        session.input.send(ExecInput::Resize { columns, rows }).await.expect("resize");
        let expected = format!("size {columns}x{rows}\r\n");
        while !seen.contains(&expected) {
            match next(session).await {
                ExecOutput::Stdout(bytes) => seen.push_str(&String::from_utf8_lossy(&bytes)),
                other @ (ExecOutput::Stderr(_) | ExecOutput::Exited { .. }) => {
                    panic!("{other:?} after {seen:?}")
                }
            }
        }
    }
}

/// Checks that `cat` returns 16 MiB of binary input, and exits at its end.
async fn check_echo(session: ExecSession) {
    let ExecSession { input, mut output } = session;
    let chunk = Vec::from_iter((0..=u8::MAX).cycle().take(32 << 10));
    let count = 512;

    let write = async {
        for _ in 0..count {
            input.send(ExecInput::Stdin(chunk.clone())).await.expect("send");
        }
        input.send(ExecInput::StdinEnd).await.expect("send");
    };
    let read = async {
        let mut echoed = Vec::new();
        loop {
            match output.recv().await.expect("the session is still open") {
                ExecOutput::Stdout(bytes) => echoed.extend(bytes),
                last @ (ExecOutput::Stderr(_) | ExecOutput::Exited { .. }) => return (echoed, last),
            }
        }
    };

    let relayed = tokio::time::timeout(TIMEOUT, async { tokio::join!(write, read).1 });
    let (echoed, last) = relayed.await.expect("neither direction blocks the other");
    assert_eq!(last, ExecOutput::Exited { exit_code: 0 });
    assert!(echoed == chunk.repeat(count), "{} bytes were echoed", echoed.len());
}

async fn large_input(fixture: Fixture) {
    let id = fixture.run_app(&["trap", "0"]).await;
    check_echo(fixture.exec(&id, fixture.command(&["cat"])).await).await;
}

async fn attached(fixture: Fixture) {
    check_echo(fixture.attach(&["cat"], ExecSpec::default()).await).await;
    assert_eq!(fixture.wait_for_exit(&fixture.id("app")).await, exited(0));
}

async fn attached_terminal(fixture: Fixture) {
    let terminal = ExecSpec { tty: true, columns: 100, rows: 30, ..ExecSpec::default() };
    let mut session = fixture.attach(&["terminal"], terminal).await;
    check_sizes(&mut session).await;

    session.input.send(ExecInput::Signal(9)).await.expect("signal");
    assert_eq!(finish(session).await.exit_code, 137);
}

async fn attached_dropped(fixture: Fixture) {
    let id = fixture.id("app");
    let mut session = fixture.attach(&["trap", "0"], ExecSpec::default()).await;
    assert_eq!(next(&mut session).await, ExecOutput::Stdout(b"ready\n".to_vec()));
    fixture.runtime.exec(&id, ExecSpec::default()).await.expect_err("the container has started");

    drop(session);
    assert_eq!(fixture.wait_for_exit(&id).await, exited(137));
}

async fn signal(fixture: Fixture) {
    let id = fixture.run_app(&["trap", "0"]).await;
    let mut session = fixture.exec(&id, fixture.command(&["cat"])).await;
    session.input.send(ExecInput::Stdin(b"x".to_vec())).await.expect("send");
    assert_eq!(next(&mut session).await, ExecOutput::Stdout(b"x".to_vec()), "the command is running");
    session.input.send(ExecInput::Signal(9)).await.expect("signal");
    assert_eq!(next(&mut session).await, ExecOutput::Exited { exit_code: 137 });
}

async fn signal_after_input(fixture: Fixture) {
    let id = fixture.run_app(&["trap", "0"]).await;
    let mut session = fixture.exec(&id, fixture.command(&["trap", "7"])).await;
    assert_eq!(next(&mut session).await, ExecOutput::Stdout(b"ready\n".to_vec()));
    session.input.send(ExecInput::StdinEnd).await.expect("send");
    session.input.send(ExecInput::Signal(15)).await.expect("signal");
    assert_eq!(next(&mut session).await, ExecOutput::Exited { exit_code: 7 });
}

async fn dropped(fixture: Fixture) {
    fixture.prepare().await;
    let mut spec = fixture.spec("app", &["trap", "0"]);
    spec.limits.pids_max = 64;
    fixture.run(&spec).await;
    let mut session = fixture.exec(&spec.id, fixture.command(&["serve", "81"])).await;
    assert_eq!(next(&mut session).await, ExecOutput::Stdout(b"ready\n".to_vec()));
    drop(session);
    // The port can be bound again only once the command has been killed.
    fixture
        .wait_until("the dropped command is killed", || async {
            let mut again = fixture.exec(&spec.id, fixture.command(&["serve", "81"])).await;
            matches!(next(&mut again).await, ExecOutput::Stdout(_)).then_some(())
        })
        .await;
}

async fn missing_command(fixture: Fixture) {
    let id = fixture.run_app(&["trap", "0"]).await;
    let exec = ExecSpec { command: vec!["/no/such/program".into()], ..ExecSpec::default() };
    match fixture.runtime.exec(&id, exec).await {
        Ok(session) => {
            let result = finish(session).await;
            assert!([126, 127].contains(&result.exit_code), "{result:?}");
        }
        Err(error) => assert_eq!(error.kind, RuntimeErrorKind::CannotStartContainer, "{error}"),
    }
}

async fn not_running(fixture: Fixture) {
    let id = fixture.run_app(&["exit", "0"]).await;
    fixture.wait_for_exit(&id).await;
    let error = fixture
        .runtime
        .exec(&id, fixture.command(&["echo", "x"]))
        .await
        .expect_err("the container has exited");
    assert_eq!(error.kind, RuntimeErrorKind::CannotStartContainer, "{error}");
}

async fn unknown(fixture: Fixture) {
    let error = fixture.runtime.exec(&fixture.id("missing"), fixture.command(&["echo", "x"])).await;
    assert_eq!(error.expect_err("unknown").kind, RuntimeErrorKind::NotFound);
}

async fn outlives(fixture: Fixture) {
    let id = fixture.run_app(&["trap", "6"]).await;
    fixture.wait_until_ready(&id).await;
    for _ in 0..3 {
        finish(fixture.exec(&id, fixture.command(&["exit", "1"])).await).await;
    }
    fixture.runtime.signal_container(&id, 15).await.expect("signal");
    assert_eq!(fixture.wait_for_exit(&id).await, exited(6));
}
