//! A fake agent whose responses are determined by the request.

use std::sync::Arc;

use barque_model::InstanceId;
use barque_proto::agent::v1::files_request::Action;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::stream_open::StreamRequest;
use barque_proto::agent::v1::{
    Connected, File, FilesRequest, ImageLoaded, LogLine, Output, OutputEnd, StreamEnd, StreamFrame,
};
use barque_streams::{AgentStream, NotConnected, Streams};
use tokio::sync::{Notify, mpsc};

/// The fake agent's instance.
pub(crate) const INSTANCE: InstanceId = InstanceId(0xabcd_0000_0000_0000_0000_0000_0000_0001);

/// One agent on [`INSTANCE`].
#[derive(Default)]
pub(crate) struct Agent {
    /// Notified when the reader of a followed log disconnects.
    pub(crate) reader_disconnected: Arc<Notify>,
}

#[async_trait::async_trait]
impl Streams for Agent {
    async fn open(&self, instance: InstanceId, request: StreamRequest) -> Result<AgentStream, NotConnected> {
        if instance != INSTANCE {
            return Err(NotConnected(instance));
        }
        let (to_agent, inbound) = mpsc::channel(4);
        let (outbound, from_agent) = mpsc::channel(4);
        let reader_disconnected = Arc::clone(&self.reader_disconnected);
        tokio::spawn(async move {
            // A send error means that the caller disconnected, which some tests do deliberately.
            let _ = serve(request, inbound, outbound, reader_disconnected).await;
        });
        Ok(AgentStream { to_agent, from_agent })
    }
}

type SendResult = Result<(), mpsc::error::SendError<StreamFrame>>;

async fn serve(
    request: StreamRequest,
    mut inbound: mpsc::Receiver<StreamFrame>,
    outbound: mpsc::Sender<StreamFrame>,
    reader_disconnected: Arc<Notify>,
) -> SendResult {
    match request {
        StreamRequest::Logs(params) => {
            for number in 0..params.tail {
                let line = format!("{} {number}", params.container).into_bytes().into();
                let line = LogLine {
                    container: params.container.clone(),
                    at_ms: 1,
                    stderr: false,
                    line,
                    ..LogLine::default()
                };
                outbound.send(frame(Frame::LogLine(line))).await?;
            }
            if params.follow {
                assert_eq!(inbound.recv().await, None, "log readers send no frames");
                reader_disconnected.notify_one();
                return Ok(());
            }
            let error = if params.container == "lost" { "log was deleted" } else { "" };
            end(&outbound, 0, error).await
        }
        StreamRequest::Exec(params) => exec(&params.command, &mut inbound, &outbound).await,
        StreamRequest::Image(_) => image(&mut inbound, &outbound).await,
        StreamRequest::Files(params) => files(&params, &mut inbound, &outbound).await,
        StreamRequest::Port(params) => port(params.port, &mut inbound, &outbound).await,
        StreamRequest::MachineCommand(params) => {
            let argv = params.command.unwrap_or_default().command;
            send_text(&outbound, format!("{}: {}", params.caller, argv.join(" "))).await?;
            end(&outbound, i32::try_from(argv.len()).unwrap(), "").await
        }
        StreamRequest::AgentUpdate(_) => update_binary(&mut inbound, &outbound).await,
        StreamRequest::Fault(_)
        | StreamRequest::TaskFault(_)
        | StreamRequest::Invocation(_)
        | StreamRequest::Function(_)
        | StreamRequest::VolumeArchive(_)
        | StreamRequest::Volumes(_) => end(&outbound, -1, "unsupported").await,
        StreamRequest::ImagePull(params) if params.reference == "none" => {
            end(&outbound, -1, "no such image").await
        }
        StreamRequest::ImagePull(params) => {
            let pulled =
                ImageLoaded { reference: params.reference, image_id: "sha256:1".into(), volumes: Vec::new() };
            outbound.send(frame(Frame::ImageLoaded(pulled))).await?;
            end(&outbound, 0, "").await
        }
    }
}

/// `echo` echoes its input, and `vanish` drops the connection. Any other command exits with its argument
/// count.
async fn exec(
    command: &[String],
    inbound: &mut mpsc::Receiver<StreamFrame>,
    outbound: &mpsc::Sender<StreamFrame>,
) -> SendResult {
    match command[0].as_str() {
        "echo" => {}
        "vanish" => return Ok(()),
        _ => return end(outbound, i32::try_from(command.len()).unwrap() - 1, "").await,
    }
    let output = |data| frame(Frame::Output(Output { data, stderr: false }));
    loop {
        match inbound.recv().await.and_then(|frame| frame.frame) {
            Some(Frame::Input(input)) => outbound.send(output(input)).await?,
            Some(Frame::Resize(size)) => {
                outbound.send(output(format!("{}x{}", size.columns, size.rows).into_bytes().into())).await?;
            }
            Some(Frame::Signal(signal)) => return end(outbound, 128 + signal, "").await,
            Some(Frame::InputEnd(_)) => return end(outbound, 0, "").await,
            other => panic!("unexpected {other:?} in exec"),
        }
    }
}

/// Reports the archive's size as the image ID. Rejects an archive that starts with `bad` immediately.
async fn image(
    inbound: &mut mpsc::Receiver<StreamFrame>,
    outbound: &mpsc::Sender<StreamFrame>,
) -> SendResult {
    let mut size = 0;
    loop {
        match inbound.recv().await.and_then(|frame| frame.frame) {
            Some(Frame::Input(input)) if input.starts_with(b"bad") => {
                return end(outbound, 1, "not an image archive").await;
            }
            Some(Frame::Input(input)) => size += input.len(),
            Some(Frame::InputEnd(_)) => break,
            other => panic!("unexpected {other:?} in an image archive"),
        }
    }
    let loaded = ImageLoaded { reference: "web:1".into(), image_id: size.to_string(), volumes: Vec::new() };
    outbound.send(frame(Frame::ImageLoaded(loaded))).await?;
    end(outbound, 0, "").await
}

/// Serves one file, `/word`, which contains the container name. A write to `/` succeeds if it has exactly
/// 1,000,000 bytes.
async fn files(
    params: &FilesRequest,
    inbound: &mut mpsc::Receiver<StreamFrame>,
    outbound: &mpsc::Sender<StreamFrame>,
) -> SendResult {
    match (params.action(), params.path.as_str()) {
        (Action::Look, "/word") => {
            outbound.send(frame(Frame::File(File { size_bytes: 4, ..File::default() }))).await?;
        }
        (Action::Look, _) => {}
        (Action::Read, "/word") => {
            let data = params.container.clone().into_bytes().into();
            outbound.send(frame(Frame::Output(Output { data, stderr: false }))).await?;
        }
        (Action::Write, "/") => {
            let mut size = 0;
            while let Some(Frame::Input(input)) = inbound.recv().await.and_then(|frame| frame.frame) {
                size += input.len();
            }
            return end(outbound, 0, if size == 1_000_000 { "" } else { "incomplete upload" }).await;
        }
        _ => return end(outbound, -1, "no such file").await,
    }
    end(outbound, 0, "").await
}

/// Accepts only port 80, which echoes each input twice.
async fn port(
    port: u32,
    inbound: &mut mpsc::Receiver<StreamFrame>,
    outbound: &mpsc::Sender<StreamFrame>,
) -> SendResult {
    if port != 80 {
        return end(outbound, -1, "connection refused").await;
    }
    outbound.send(frame(Frame::Connected(Connected {}))).await?;
    while let Some(Frame::Input(data)) = inbound.recv().await.and_then(|frame| frame.frame) {
        for _ in 0..2 {
            outbound.send(frame(Frame::Output(Output { data: data.clone(), stderr: false }))).await?;
        }
    }
    outbound.send(frame(Frame::OutputEnd(OutputEnd {}))).await?;
    end(outbound, 0, "").await
}

/// Reports the binary's size as its version. An empty binary counts as the one already running.
async fn update_binary(
    inbound: &mut mpsc::Receiver<StreamFrame>,
    outbound: &mpsc::Sender<StreamFrame>,
) -> SendResult {
    let mut size = 0;
    while let Some(Frame::Input(input)) = inbound.recv().await.and_then(|frame| frame.frame) {
        size += input.len();
    }
    send_text(outbound, size.to_string()).await?;
    end(outbound, i32::from(size == 0), "").await
}

async fn send_text(outbound: &mpsc::Sender<StreamFrame>, text: String) -> SendResult {
    outbound.send(frame(Frame::Output(Output { data: text.into_bytes().into(), stderr: false }))).await
}

async fn end(outbound: &mpsc::Sender<StreamFrame>, exit_code: i32, error: &str) -> SendResult {
    outbound.send(frame(Frame::End(StreamEnd { exit_code, error: error.into() }))).await
}

fn frame(frame: Frame) -> StreamFrame {
    StreamFrame { frame: Some(frame) }
}
