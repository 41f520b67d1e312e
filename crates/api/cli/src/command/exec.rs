//! `barque exec`.

use crate::connection::Target;
use crate::container::ContainerName;
use crate::error::Error;
use crate::terminal::{self, RawTerminal};
use barque_proto::agent::v1::{InputEnd, Resize};
use barque_proto::control::v1::exec_request::Message as Request;
use barque_proto::control::v1::exec_response::Message as Response;
use barque_proto::control::v1::task_service_client::TaskServiceClient;
use barque_proto::control::v1::{ExecOpen, ExecRequest, ExecResponse};
use clap::Args;
use std::io::{Read, Write};
use std::process::ExitCode;
use std::time::Duration;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

/// How long to wait for the command after a hangup. With the terminal gone, the user cannot send a second
/// signal.
const HANGUP_GRACE_PERIOD: Duration = Duration::from_secs(10);
const CLOSED_EARLY: &str = "the connection was closed before the command finished";

/// Options of `barque exec`.
#[derive(Debug, Args)]
pub struct Exec {
    /// TASK or TASK/CONTAINER, where TASK is an ID, a unique ID prefix, an ARN, or a service for its oldest task
    task: ContainerName,
    /// Container name; defaults to the first essential container
    #[arg(long, short = 'c', default_value = "")]
    container: String,
    /// Send standard input to the command
    #[arg(long, short = 'i')]
    interactive: bool,
    /// Allocate a terminal for the command
    #[arg(long, short = 't')]
    tty: bool,
    /// Cluster name
    #[arg(long, default_value = "default")]
    cluster: String,
    #[command(flatten)]
    target: Target,
    /// Command and arguments
    #[arg(trailing_var_arg = true, required = true, value_name = "COMMAND")]
    command: Vec<String>,
}

impl Exec {
    /// Selects the first essential container of a task. An empty `command` attaches to its first process.
    pub(super) fn in_task(
        task: String,
        (cluster, target): (String, Target),
        (interactive, tty): (bool, bool),
        command: Vec<String>,
    ) -> Self {
        let task = ContainerName { task, container: String::new() };
        Self { task, container: String::new(), interactive, tty, cluster, target, command }
    }

    pub(super) async fn run(self) -> Result<ExitCode, Error> {
        if self.tty && !RawTerminal::is_available() {
            return Err(Error::Input("-t requires a terminal; omit it in scripts".into()));
        }
        let channel = self.target.connect().await?;
        let task = super::task::resolve(&channel, &self.cluster, self.task.task).await?;
        let mut client = TaskServiceClient::new(channel);
        let (requests, rx) = mpsc::channel(64);
        let (columns, rows) = if self.tty { terminal::size() } else { (0, 0) };
        let is_attaching = self.command.is_empty();
        let open = ExecOpen {
            cluster: self.cluster,
            task,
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
        let mut signals = Signals::listen()?;

        // The terminal stays as it is until the container has started, so that Ctrl-C can end a long pull.
        if is_attaching && let Some(number) = until_started(&mut responses, &mut signals).await? {
            return Ok(exit_code(128 + number));
        }

        let _raw = if self.tty { Some(RawTerminal::enter()?) } else { None };
        if self.interactive {
            std::thread::spawn({
                let requests = requests.clone();
                move || pump_input(&requests)
            });
        }
        let mut resized = signal(SignalKind::window_change())?;
        let mut is_signalled = false;
        let mut deadline = None;
        loop {
            let response = tokio::select! {
                response = responses.message() => response?,
                () = sleep_until_opt(deadline) => return Ok(exit_code(128 + HANGUP)),
                number = signals.next() => {
                    let request = ExecRequest { message: Some(Request::Signal(number)) };
                    // On a second signal, or if unread input blocks the channel, exit immediately. The
                    // command is killed when its session closes.
                    if std::mem::replace(&mut is_signalled, true) || requests.try_send(request).is_err() {
                        return Ok(exit_code(128 + number));
                    }
                    if number == HANGUP {
                        deadline = Some(Instant::now() + HANGUP_GRACE_PERIOD);
                    }
                    continue;
                }
                _ = resized.recv(), if self.tty => {
                    let (columns, rows) = terminal::size();
                    // If unread input blocks the channel, dropping a resize is harmless.
                    let _ = requests.try_send(ExecRequest { message: Some(Request::Resize(Resize { columns, rows })) });
                    continue;
                }
            };
            match response.and_then(|response| response.message) {
                Some(Response::Output(output)) if output.stderr => write(std::io::stderr(), &output.data)?,
                Some(Response::Output(output)) => write(std::io::stdout(), &output.data)?,
                Some(Response::End(end)) if end.error.is_empty() => return Ok(exit_code(end.exit_code)),
                Some(Response::End(end)) => return Err(Error::NotReached(end.error)),
                None => return Err(Error::NotReached(CLOSED_EARLY.into())),
            }
        }
    }
}

/// Waits until the container has started. Returns the number of a signal that arrives first.
async fn until_started(
    responses: &mut Streaming<ExecResponse>,
    signals: &mut Signals,
) -> Result<Option<i32>, Error> {
    let response = tokio::select! {
        response = responses.message() => response?,
        number = signals.next() => return Ok(Some(number)),
    };

    match response.and_then(|response| response.message) {
        Some(Response::Output(_)) => Ok(None),
        Some(Response::End(end)) => Err(Error::NotReached(end.error)),
        None => Err(Error::NotReached(CLOSED_EARLY.into())),
    }
}

/// The number of `SIGHUP`.
const HANGUP: i32 = SignalKind::hangup().as_raw_value();

async fn sleep_until_opt(at: Option<Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at).await,
        None => std::future::pending().await,
    }
}

/// Signals that are forwarded to the command. With a TTY, keys such as Ctrl-C are sent as input instead, and
/// the remote terminal turns them into signals.
struct Signals([(SignalKind, Signal); 4]);

impl Signals {
    fn listen() -> std::io::Result<Self> {
        let listen = |kind| Ok::<_, std::io::Error>((kind, signal(kind)?));
        let [hangup, interrupt] = [SignalKind::hangup(), SignalKind::interrupt()];
        let [quit, terminate] = [SignalKind::quit(), SignalKind::terminate()];
        Ok(Self([listen(hangup)?, listen(interrupt)?, listen(quit)?, listen(terminate)?]))
    }

    /// Waits for a signal and returns its number.
    async fn next(&mut self) -> i32 {
        let waits = self.0.iter_mut().map(|(kind, signal)| {
            Box::pin(async move {
                signal.recv().await;
                kind.as_raw_value()
            })
        });
        futures::future::select_all(waits).await.0
    }
}

async fn send(requests: &mpsc::Sender<ExecRequest>, message: Request) {
    // If the stream is closed, the response carries the reason.
    let _ = requests.send(ExecRequest { message: Some(message) }).await;
}

/// Forwards standard input. Runs on a dedicated thread because terminal reads block.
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

fn write(mut writer: impl Write, data: &[u8]) -> Result<(), Error> {
    writer.write_all(data)?;
    Ok(writer.flush()?)
}

/// Converts the command's exit code to this process's. An unknown or out-of-range code becomes 255.
pub(super) fn exit_code(code: i32) -> ExitCode {
    ExitCode::from(u8::try_from(code).unwrap_or(u8::MAX))
}
