//! A connection to a port inside a container's network: bytes both ways, and an end for each.

use super::container::Running;
use super::error::StreamError;
use super::frames::{Outcome, ToCaller};
use crate::engine::Shared;
use barque_proto::agent::v1::{Connected, Output, OutputEnd, PortWanted, StreamFrame, stream_frame::Frame};
use barque_runtime::PortStream;
use std::io::ErrorKind;
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use tonic::Streaming;

/// Bytes read at once.
const READ_BYTES: usize = 32 * 1024;

pub(super) async fn serve(
    shared: &Shared,
    wanted: PortWanted,
    input: &mut Streaming<StreamFrame>,
    caller: &ToCaller,
) -> Outcome {
    let container = Running::find(shared, &wanted.task, &wanted.container)?;
    let id = container.id();
    let port = u16::try_from(wanted.port).ok().filter(|port| *port > 0);
    let port = port.ok_or(StreamError::InvalidPort(wanted.port))?;
    let connected = shared.runtime.connect(&id, port).await.map_err(|error| {
        if error.kind() == ErrorKind::ConnectionRefused {
            return StreamError::PortClosed { port, container: id.name.clone() };
        }
        StreamError::PortUnreachable { port, container: id.name.clone(), source: error }
    })?;
    caller.send(Frame::Connected(Connected {})).await?;
    let (from_port, to_port) = tokio::io::split(connected);
    let both = async { tokio::try_join!(outputs(from_port, caller), inputs(input, to_port)) };
    tokio::select! {
        ended = both => ended.map(|_| 0),
        () = container.until_ended() => Err(container.has_ended()),
        () = caller.gone() => Err(StreamError::CallerDisconnected),
    }
}

async fn outputs(mut from_port: ReadHalf<PortStream>, caller: &ToCaller) -> Result<(), StreamError> {
    let mut buffer = vec![0; READ_BYTES];
    loop {
        let count = from_port.read(&mut buffer).await.map_err(StreamError::PortRead)?;
        if count == 0 {
            return Ok(caller.send(Frame::OutputEnd(OutputEnd {})).await?);
        }
        let data = buffer[..count].to_vec().into();
        caller.send(Frame::Output(Output { data, stderr: false })).await?;
    }
}

async fn inputs(
    input: &mut Streaming<StreamFrame>,
    mut to_port: WriteHalf<PortStream>,
) -> Result<(), StreamError> {
    loop {
        match input.message().await {
            Ok(Some(StreamFrame { frame: Some(Frame::Input(data)) })) => {
                if to_port.write_all(&data).await.is_err() {
                    // It listens no more; what it has said is still on its way.
                    return Ok(());
                }
            }
            Ok(Some(StreamFrame { frame: Some(Frame::InputEnd(_)) })) => {
                // Where nobody listens, nobody needs to hear of the end.
                let _ = to_port.shutdown().await;
                return Ok(());
            }
            Ok(Some(_)) => {}
            Ok(None) | Err(_) => return Err(StreamError::CallerDisconnected),
        }
    }
}
