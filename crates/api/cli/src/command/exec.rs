//! `barque exec`.

use crate::connection::Target;
use crate::container::ContainerName;
use crate::error::Error;
use crate::terminal::{self, RawTerminal};
use barque_proto::agent::v1::{InputEnd, Resize};
use barque_proto::control::v1::exec_request::Message as Request;
use barque_proto::control::v1::exec_response::Message as Response;
use barque_proto::control::v1::tasks_client::TasksClient;
use barque_proto::control::v1::{ExecOpen, ExecRequest};
use clap::Args;
use std::io::{Read, Write};
use std::process::ExitCode;
use std::time::Duration;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;

/// How long a command may go on whose terminal is gone, or who else stands for it here: nobody can ask it to end a second time.
const LEFT_ALONE_MAX: Duration = Duration::from_secs(10);

/// Options of `barque exec`.
#[derive(Debug, Args)]
pub struct Exec {
    /// TASK or TASK/CONTAINER: the task's id, a unique beginning of it, or its ARN
    task: ContainerName,
    /// The container; the first essential one if none is named
    #[arg(long, short = 'c', default_value = "")]
    container: String,
    /// Send standard input to the command
    #[arg(long, short = 'i')]
    interactive: bool,
    /// Give the command a terminal
    #[arg(long, short = 't')]
    tty: bool,
    /// The cluster
    #[arg(long, default_value = "default")]
    cluster: String,
    #[command(flatten)]
    target: Target,
    /// Program and arguments
    #[arg(trailing_var_arg = true, required = true, value_name = "COMMAND")]
    command: Vec<String>,
}

impl Exec {
    pub(super) async fn run(self) -> Result<ExitCode, Error> {
        if self.tty && !RawTerminal::is_there() {
            return Err(Error::Input("-t needs a terminal: leave it out in scripts".into()));
        }
        let mut client = TasksClient::new(self.target.connect().await?);
        let (requests, rx) = mpsc::channel(64);
        let (columns, rows) = if self.tty { terminal::size() } else { (0, 0) };
        let open = ExecOpen {
            cluster: self.cluster,
            task: self.task.task,
            container: Some(self.container).filter(|name| !name.is_empty()).unwrap_or(self.task.container),
            command: self.command,
            tty: self.tty,
            columns,
            rows,
        };
        send(&requests, Request::Open(open)).await;
        if !self.interactive {
            send(&requests, Request::InputEnd(InputEnd {})).await;
        }
        let mut responses = client.exec(ReceiverStream::new(rx)).await?.into_inner();
        let _raw = if self.tty { Some(RawTerminal::enter()?) } else { None };
        if self.interactive {
            std::thread::spawn({
                let requests = requests.clone();
                move || pump_input(&requests)
            });
        }
        let mut resized = signal(SignalKind::window_change())?;
        let mut signals = Signals::listen()?;
        let mut is_signalled = false;
        let mut ends_at = None;
        loop {
            let response = tokio::select! {
                response = responses.message() => response?,
                () = until(ends_at) => return Ok(exit_code(128 + HANGUP)),
                number = signals.next() => {
                    let request = ExecRequest { message: Some(Request::Signal(number)) };
                    // Whoever says it twice, or behind input that nobody takes, does not want to wait: the command dies with its session.
                    if std::mem::replace(&mut is_signalled, true) || requests.try_send(request).is_err() {
                        return Ok(exit_code(128 + number));
                    }
                    if number == HANGUP {
                        ends_at = Some(Instant::now() + LEFT_ALONE_MAX);
                    }
                    continue;
                }
                _ = resized.recv(), if self.tty => {
                    let (columns, rows) = terminal::size();
                    // Behind input that nobody takes, a size does not matter.
                    let _ = requests.try_send(ExecRequest { message: Some(Request::Resize(Resize { columns, rows })) });
                    continue;
                }
            };
            match response.and_then(|response| response.message) {
                Some(Response::Output(output)) if output.stderr => write(std::io::stderr(), &output.data)?,
                Some(Response::Output(output)) => write(std::io::stdout(), &output.data)?,
                Some(Response::End(end)) if end.error.is_empty() => return Ok(exit_code(end.exit_code)),
                Some(Response::End(end)) => return Err(Error::NotReached(end.error)),
                None => return Err(Error::NotReached("the connection ended before the command".into())),
            }
        }
    }
}

/// The signal that says that a terminal is gone.
const HANGUP: i32 = SignalKind::hangup().as_raw_value();

async fn until(at: Option<Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at).await,
        None => std::future::pending().await,
    }
}

/// Signals to this process that are meant for the command. In a terminal, keys are not among them: the terminal of the command turns
/// those into signals.
struct Signals([(SignalKind, Signal); 4]);

impl Signals {
    fn listen() -> std::io::Result<Self> {
        let listen = |kind| Ok::<_, std::io::Error>((kind, signal(kind)?));
        let [hangup, interrupt] = [SignalKind::hangup(), SignalKind::interrupt()];
        let [quit, terminate] = [SignalKind::quit(), SignalKind::terminate()];
        Ok(Self([listen(hangup)?, listen(interrupt)?, listen(quit)?, listen(terminate)?]))
    }

    /// The number of the next one.
    async fn next(&mut self) -> i32 {
        let each = self.0.iter_mut().map(|(kind, signal)| {
            Box::pin(async move {
                signal.recv().await;
                kind.as_raw_value()
            })
        });
        futures::future::select_all(each).await.0
    }
}

async fn send(requests: &mpsc::Sender<ExecRequest>, message: Request) {
    // Once nobody takes requests any more, the answer says why.
    let _ = requests.send(ExecRequest { message: Some(message) }).await;
}

/// Reads standard input on a thread of its own: nothing else can wait for a terminal.
fn pump_input(requests: &mpsc::Sender<ExecRequest>) {
    let mut input = std::io::stdin();
    let mut buffer = [0_u8; 4096];
    loop {
        let message = match input.read(&mut buffer) {
            Ok(0) | Err(_) => Request::InputEnd(InputEnd {}),
            Ok(count) => Request::Input(buffer[..count].to_vec().into()),
        };
        let last = matches!(message, Request::InputEnd(_));
        if requests.blocking_send(ExecRequest { message: Some(message) }).is_err() || last {
            return;
        }
    }
}

fn write(mut to: impl Write, data: &[u8]) -> Result<(), Error> {
    to.write_all(data)?;
    Ok(to.flush()?)
}

/// The command's code as this process's own, as far as a process can have it. One that nobody knows is no success.
fn exit_code(code: i32) -> ExitCode {
    ExitCode::from(u8::try_from(code).unwrap_or(u8::MAX))
}
