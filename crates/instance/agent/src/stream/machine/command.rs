//! A command on the machine: its output as it comes, then its exit code. It ends with its caller, and with its time.

use super::access::OUTPUT_BYTES_MAX;
use super::group::Group;
use crate::stream::error::StreamError;
use crate::stream::frames::{Outcome, ToCaller, gone};
use barque_proto::agent::v1::{MachineCommand, Output, StreamFrame, stream_frame::Frame};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio_util::sync::CancellationToken;
use tonic::Streaming;

/// When a command has ended, a daemon that it has started may still hold its pipes. What is not said by then is lost.
const LAST_WORDS: Duration = Duration::from_secs(1);

pub(super) async fn serve(
    command: MachineCommand,
    input: &mut Streaming<StreamFrame>,
    caller: &ToCaller,
) -> Outcome {
    let time_limit = Duration::from_secs(command.time_limit_s.into());
    let group = Group::start(&command.command)?;
    tokio::select! {
        outcome = run(group, &command.input, caller) => outcome,
        () = tokio::time::sleep(time_limit) => {
            Err(StreamError::CommandTimeout(command.time_limit_s))
        }
        () = gone(input) => Err(StreamError::CallerDisconnected),
        () = caller.gone() => Err(StreamError::CallerDisconnected),
    }
}

async fn run(mut group: Group, input: &[u8], caller: &ToCaller) -> Outcome {
    let pipes = (group.leader.stdin.take(), group.leader.stdout.take(), group.leader.stderr.take());
    let (Some(mut stdin), Some(stdout), Some(stderr)) = pipes else {
        return Err(StreamError::MissingPipes);
    };
    let over = CancellationToken::new();
    let feed = async {
        // A command need not read all that it is given.
        let _ = over.run_until_cancelled(stdin.write_all(input)).await;
        drop(stdin);
        Ok::<(), StreamError>(())
    };
    let talk = async {
        tokio::try_join!(feed, pump(stdout, false, &over, caller), pump(stderr, true, &over, caller))
    };
    let end = async {
        group.leader_ended().await;
        group.kill();
        tokio::time::sleep(LAST_WORDS).await;
        over.cancel();
        std::future::pending::<()>().await;
    };
    tokio::select! {
        talked = talk => drop(talked?),
        () = end => {}
    }
    group.leader_ended().await;
    group.finish().await
}

/// Passes on what a pipe gives. A caller who does not read makes the command wait.
async fn pump(
    mut pipe: impl AsyncRead + Unpin,
    stderr: bool,
    over: &CancellationToken,
    caller: &ToCaller,
) -> Result<(), StreamError> {
    let mut buffer = vec![0; OUTPUT_BYTES_MAX];
    loop {
        let read = tokio::select! {
            biased;
            read = pipe.read(&mut buffer) => read.unwrap_or_default(),
            () = over.cancelled() => 0,
        };
        if read == 0 {
            return Ok(());
        }
        caller.send(Frame::Output(Output { data: buffer[..read].to_vec().into(), stderr })).await?;
    }
}
