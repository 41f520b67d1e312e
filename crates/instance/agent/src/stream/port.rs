//! Forwards a connection to a port in a container's network. Each direction closes independently.

use super::container::RunningContainer;
use super::error::StreamError;
use super::frames::{CallerSender, Outcome};
use crate::engine::Shared;
use barque_proto::agent::v1::{
    Connected, Output, OutputEnd, PortForwardRequest, StreamFrame, stream_frame::Frame,
};
use barque_runtime::PortStream;
use std::io::ErrorKind;
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use tonic::Streaming;

/// Size of the read buffer.
const READ_BUFFER_BYTES: usize = 32 * 1024;

pub(super) async fn serve(
    shared: &Shared,
    request: PortForwardRequest,
    input: &mut Streaming<StreamFrame>,
    caller: &CallerSender,
) -> Outcome {
    let container = RunningContainer::find(shared, &request.task, &request.container)?;
    let id = container.id();
    let port = u16::try_from(request.port).ok().filter(|port| *port > 0);
    let port = port.ok_or(StreamError::InvalidPort(request.port))?;
    let connected = shared.runtime.connect(&id, port).await.map_err(|error| {
        if error.kind() == ErrorKind::ConnectionRefused {
            return StreamError::PortClosed { port, container: id.name.clone() };
        }
        StreamError::PortUnreachable { port, container: id.name.clone(), source: error }
    })?;
    caller.send(Frame::Connected(Connected {})).await?;
    let (from_port, to_port) = tokio::io::split(connected);
    let both = async { tokio::try_join!(forward_output(from_port, caller), forward_input(input, to_port)) };
    tokio::select! {
        ended = both => ended.map(|_| 0),
        () = container.wait_for_exit() => Err(container.exit_message()),
        () = caller.closed() => Err(StreamError::CallerDisconnected),
    }
}

async fn forward_output(
    mut from_port: ReadHalf<PortStream>,
    caller: &CallerSender,
) -> Result<(), StreamError> {
    let mut buffer = vec![0; READ_BUFFER_BYTES];
    loop {
        let count = from_port.read(&mut buffer).await.map_err(StreamError::PortRead)?;
        if count == 0 {
            return Ok(caller.send(Frame::OutputEnd(OutputEnd {})).await?);
        }
        let data = buffer[..count].to_vec().into();
        caller.send(Frame::Output(Output { data, stderr: false })).await?;
    }
}

async fn forward_input(
    input: &mut Streaming<StreamFrame>,
    mut to_port: WriteHalf<PortStream>,
) -> Result<(), StreamError> {
    loop {
        match input.message().await {
            Ok(Some(StreamFrame { frame: Some(Frame::Input(data)) })) => {
                if to_port.write_all(&data).await.is_err() {
                    // The container stopped reading, but its output may still be in flight.
                    return Ok(());
                }
            }
            Ok(Some(StreamFrame { frame: Some(Frame::InputEnd(_)) })) => {
                // The container may have closed the connection already.
                let _ = to_port.shutdown().await;
                return Ok(());
            }
            Ok(Some(_)) => {}
            Ok(None) | Err(_) => return Err(StreamError::CallerDisconnected),
        }
    }
}
