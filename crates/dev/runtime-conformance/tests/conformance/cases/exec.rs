//! Commands inside running containers.

use barque_runtime::{ContainerId, ExecInput, ExecOutput, ExecSession, ExecSpec, RuntimeErrorKind};

use crate::backend::Kind;
use crate::bench::{Bench, ExecResult, PATIENCE, ended, finish};
use crate::case::cases;

cases! {
    "an executed command's output and exit code come back" => Life, output;
    "an executed command's exit code is its own" => Life, exit_code;
    "standard input reaches a command and closing it ends it" => Life, input;
    "standard error of a command is kept apart" => Process, errors;
    "a command gets the container's environment and its own" => Process, environment;
    "a command with a terminal sees its size, and a new one" => Process, terminal;
    "a signal reaches a command" => Life, signal;
    "a signal reaches a command whose input has ended" => Process, signal_after_input;
    "dropping a session kills its command" => Process, dropped;
    "a command that does not exist ends with 126 or 127" => Process, no_program;
    "a container that does not run refuses commands" => Life, not_running;
    "executing in an unknown container is NotFound" => Life, unknown;
    "a container outlives the commands in it" => Life, outlives;
}

impl Bench {
    /// A command for this runtime: the simulated one has no program to name before it.
    fn command(&self, words: &[&str]) -> ExecSpec {
        let program = (self.backend.kind() != Kind::Sim).then_some("/tool");
        let command = program.into_iter().chain(words.iter().copied()).map(str::to_owned).collect();
        ExecSpec { command, ..ExecSpec::default() }
    }

    async fn exec(&self, id: &ContainerId, exec: ExecSpec) -> ExecSession {
        self.runtime.exec(id, exec).await.expect("execute")
    }
}

async fn next(session: &mut ExecSession) -> ExecOutput {
    tokio::time::timeout(PATIENCE, session.output.recv()).await.expect("an answer").expect("not the end")
}

async fn output(bench: Bench) {
    let id = bench.run_app(&["trap", "0"]).await;
    let result = finish(bench.exec(&id, bench.command(&["echo", "hello", "there"])).await).await;
    assert_eq!(result, ExecResult { stdout: "hello there\n".into(), stderr: String::new(), exit_code: 0 });
}

async fn exit_code(bench: Bench) {
    let id = bench.run_app(&["trap", "0"]).await;
    assert_eq!(finish(bench.exec(&id, bench.command(&["exit", "7"])).await).await.exit_code, 7);
}

async fn input(bench: Bench) {
    let id = bench.run_app(&["trap", "0"]).await;
    let session = bench.exec(&id, bench.command(&["cat"])).await;
    for part in ["over ", "and out"] {
        session.input.send(ExecInput::Stdin(part.into())).await.expect("send");
    }
    let result = finish(session).await;
    assert_eq!((result.stdout.as_str(), result.exit_code), ("over and out", 0));
}

async fn errors(bench: Bench) {
    let id = bench.run_app(&["trap", "0"]).await;
    let result = finish(bench.exec(&id, bench.command(&["both"])).await).await;
    assert_eq!((result.stdout.as_str(), result.stderr.as_str()), ("to stdout\n", "to stderr\n"));
}

async fn environment(bench: Bench) {
    bench.prepare().await;
    let mut spec = bench.spec("app", &["trap", "0"]);
    spec.environment.insert("OF_CONTAINER".into(), "1".into());
    bench.run(&spec).await;
    let mut exec = bench.command(&["env"]);
    exec.environment.insert("OF_COMMAND".into(), "2".into());
    let result = finish(bench.exec(&spec.id, exec).await).await;
    for expected in ["OF_CONTAINER=1", "OF_COMMAND=2", "FROM_IMAGE=yes"] {
        assert!(result.stdout.lines().any(|line| line == expected), "{expected} in {}", result.stdout);
    }
}

async fn terminal(bench: Bench) {
    let id = bench.run_app(&["trap", "0"]).await;
    let mut exec = bench.command(&["terminal"]);
    (exec.tty, exec.columns, exec.rows) = (true, 100, 30);
    let mut session = bench.exec(&id, exec).await;
    let mut seen = String::new();
    for size in [(100, 30), (120, 40)] {
        let (columns, rows) = size;
        session.input.send(ExecInput::Resize { columns, rows }).await.expect("resize");
        let expected = format!("size {columns}x{rows}\r\n");
        while !seen.contains(&expected) {
            match next(&mut session).await {
                ExecOutput::Stdout(bytes) => seen.push_str(&String::from_utf8_lossy(&bytes)),
                other @ (ExecOutput::Stderr(_) | ExecOutput::Exited { .. }) => {
                    panic!("{other:?} after {seen:?}")
                }
            }
        }
    }
    session.input.send(ExecInput::Signal(15)).await.expect("signal");
    assert_eq!(finish(session).await.exit_code, 143);
}

async fn signal(bench: Bench) {
    let id = bench.run_app(&["trap", "0"]).await;
    let mut session = bench.exec(&id, bench.command(&["cat"])).await;
    session.input.send(ExecInput::Stdin(b"x".to_vec())).await.expect("send");
    assert_eq!(next(&mut session).await, ExecOutput::Stdout(b"x".to_vec()), "it runs");
    session.input.send(ExecInput::Signal(9)).await.expect("signal");
    assert_eq!(next(&mut session).await, ExecOutput::Exited { exit_code: 137 });
}

async fn signal_after_input(bench: Bench) {
    let id = bench.run_app(&["trap", "0"]).await;
    let mut session = bench.exec(&id, bench.command(&["trap", "7"])).await;
    assert_eq!(next(&mut session).await, ExecOutput::Stdout(b"ready\n".to_vec()));
    session.input.send(ExecInput::StdinEnd).await.expect("send");
    session.input.send(ExecInput::Signal(15)).await.expect("signal");
    assert_eq!(next(&mut session).await, ExecOutput::Exited { exit_code: 7 });
}

async fn dropped(bench: Bench) {
    bench.prepare().await;
    let mut spec = bench.spec("app", &["trap", "0"]);
    spec.limits.pids_max = 64;
    bench.run(&spec).await;
    let mut session = bench.exec(&spec.id, bench.command(&["serve", "81"])).await;
    assert_eq!(next(&mut session).await, ExecOutput::Stdout(b"ready\n".to_vec()));
    drop(session);
    // Its port is free again, so it is dead.
    bench
        .until("the dropped command is dead", || async {
            let mut again = bench.exec(&spec.id, bench.command(&["serve", "81"])).await;
            matches!(next(&mut again).await, ExecOutput::Stdout(_)).then_some(())
        })
        .await;
}

async fn no_program(bench: Bench) {
    let id = bench.run_app(&["trap", "0"]).await;
    let exec = ExecSpec { command: vec!["/no/such/program".into()], ..ExecSpec::default() };
    match bench.runtime.exec(&id, exec).await {
        Ok(session) => {
            let result = finish(session).await;
            assert!([126, 127].contains(&result.exit_code), "{result:?}");
        }
        Err(error) => assert_eq!(error.kind, RuntimeErrorKind::CannotStartContainer, "{error}"),
    }
}

async fn not_running(bench: Bench) {
    let id = bench.run_app(&["exit", "0"]).await;
    bench.ended(&id).await;
    let error = bench.runtime.exec(&id, bench.command(&["echo", "x"])).await.expect_err("it has ended");
    assert_eq!(error.kind, RuntimeErrorKind::CannotStartContainer, "{error}");
}

async fn unknown(bench: Bench) {
    let error = bench.runtime.exec(&bench.id("nobody"), bench.command(&["echo", "x"])).await;
    assert_eq!(error.expect_err("unknown").kind, RuntimeErrorKind::NotFound);
}

async fn outlives(bench: Bench) {
    let id = bench.run_app(&["trap", "6"]).await;
    bench.ready(&id).await;
    for _ in 0..3 {
        finish(bench.exec(&id, bench.command(&["exit", "1"])).await).await;
    }
    bench.runtime.signal_container(&id, 15).await.expect("signal");
    assert_eq!(bench.ended(&id).await, ended(6));
}
