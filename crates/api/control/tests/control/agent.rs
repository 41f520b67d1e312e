//! An agent that is only a conversation: what it is asked decides what it says.

use std::sync::Arc;

use barque_model::InstanceId;
use barque_proto::agent::v1::files_wanted::Action;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::stream_open::Want;
use barque_proto::agent::v1::{
    Connected, File, FilesWanted, ImageLoaded, LogLine, Output, OutputEnd, StreamEnd, StreamFrame,
};
use barque_streams::{AgentStream, NotConnected, Streams};
use tokio::sync::{Notify, mpsc};

/// Its instance.
pub(crate) const INSTANCE: InstanceId = InstanceId(0xabcd_0000_0000_0000_0000_0000_0000_0001);

/// One agent on [`INSTANCE`].
#[derive(Default)]
pub(crate) struct Agent {
    /// A followed log was given up by its reader.
    pub(crate) left: Arc<Notify>,
}

#[async_trait::async_trait]
impl Streams for Agent {
    async fn open(&self, instance: InstanceId, want: Want) -> Result<AgentStream, NotConnected> {
        if instance != INSTANCE {
            return Err(NotConnected(instance));
        }
        let (to_agent, heard) = mpsc::channel(4);
        let (say, from_agent) = mpsc::channel(4);
        let left = Arc::clone(&self.left);
        tokio::spawn(async move {
            // Ends when nobody listens any more; that is what some tests wait for.
            let _ = converse(want, heard, say, left).await;
        });
        Ok(AgentStream { to_agent, from_agent })
    }
}

type Said = Result<(), mpsc::error::SendError<StreamFrame>>;

async fn converse(
    want: Want,
    mut heard: mpsc::Receiver<StreamFrame>,
    say: mpsc::Sender<StreamFrame>,
    left: Arc<Notify>,
) -> Said {
    match want {
        Want::Logs(wanted) => {
            for number in 0..wanted.tail {
                let line = format!("{} {number}", wanted.container).into_bytes().into();
                let line = LogLine {
                    container: wanted.container.clone(),
                    at_ms: 1,
                    stderr: false,
                    line,
                    is_note: false,
                };
                say.send(frame(Frame::LogLine(line))).await?;
            }
            if wanted.follow {
                assert_eq!(heard.recv().await, None, "readers of logs say nothing");
                left.notify_one();
                return Ok(());
            }
            let error = if wanted.container == "lost" { "the log is gone" } else { "" };
            end(&say, 0, error).await
        }
        Want::Exec(wanted) => exec(&wanted.command, &mut heard, &say).await,
        Want::Image(_) => image(&mut heard, &say).await,
        Want::Files(wanted) => files(&wanted, &mut heard, &say).await,
        Want::Port(wanted) => port(wanted.port, &mut heard, &say).await,
        Want::MachineCommand(wanted) => {
            let words = wanted.command.unwrap_or_default().command;
            say_text(&say, format!("{}: {}", wanted.caller, words.join(" "))).await?;
            end(&say, i32::try_from(words.len()).unwrap(), "").await
        }
        Want::AgentUpdate(_) => program(&mut heard, &say).await,
        Want::ImagePull(wanted) if wanted.reference == "none" => end(&say, -1, "no such image").await,
        Want::ImagePull(wanted) => {
            let pulled = ImageLoaded { reference: wanted.reference, image_id: "sha256:1".into() };
            say.send(frame(Frame::ImageLoaded(pulled))).await?;
            end(&say, 0, "").await
        }
    }
}

/// `echo`: what comes in goes out. `vanish`: the agent is gone in the middle. Others exit with how many arguments they have.
async fn exec(
    command: &[String],
    heard: &mut mpsc::Receiver<StreamFrame>,
    say: &mpsc::Sender<StreamFrame>,
) -> Said {
    match command[0].as_str() {
        "echo" => {}
        "vanish" => return Ok(()),
        _ => return end(say, i32::try_from(command.len()).unwrap() - 1, "").await,
    }
    let output = |data| frame(Frame::Output(Output { data, stderr: false }));
    loop {
        match heard.recv().await.and_then(|frame| frame.frame) {
            Some(Frame::Input(input)) => say.send(output(input)).await?,
            Some(Frame::Resize(size)) => {
                say.send(output(format!("{}x{}", size.columns, size.rows).into_bytes().into())).await?;
            }
            Some(Frame::Signal(signal)) => return end(say, 128 + signal, "").await,
            Some(Frame::InputEnd(_)) => return end(say, 0, "").await,
            other => panic!("{other:?} in exec"),
        }
    }
}

/// Loads nothing and says how many bytes there were; an archive that begins with `bad` is refused at once.
async fn image(heard: &mut mpsc::Receiver<StreamFrame>, say: &mpsc::Sender<StreamFrame>) -> Said {
    let mut size = 0;
    loop {
        match heard.recv().await.and_then(|frame| frame.frame) {
            Some(Frame::Input(input)) if input.starts_with(b"bad") => {
                return end(say, 1, "not an image archive").await;
            }
            Some(Frame::Input(input)) => size += input.len(),
            Some(Frame::InputEnd(_)) => break,
            other => panic!("{other:?} in an image archive"),
        }
    }
    let loaded = ImageLoaded { reference: "web:1".into(), image_id: size.to_string() };
    say.send(frame(Frame::ImageLoaded(loaded))).await?;
    end(say, 0, "").await
}

/// There is one file, `/word`. It says who reads it; whoever writes is told how many bytes came.
async fn files(
    wanted: &FilesWanted,
    heard: &mut mpsc::Receiver<StreamFrame>,
    say: &mpsc::Sender<StreamFrame>,
) -> Said {
    match (wanted.action(), wanted.path.as_str()) {
        (Action::Look, "/word") => {
            say.send(frame(Frame::File(File { size_bytes: 4, ..File::default() }))).await?;
        }
        (Action::Look, _) => {}
        (Action::Read, "/word") => {
            let data = wanted.container.clone().into_bytes().into();
            say.send(frame(Frame::Output(Output { data, stderr: false }))).await?;
        }
        (Action::Write, "/") => {
            let mut size = 0;
            while let Some(Frame::Input(input)) = heard.recv().await.and_then(|frame| frame.frame) {
                size += input.len();
            }
            return end(say, 0, if size == 1_000_000 { "" } else { "not all of it came" }).await;
        }
        _ => return end(say, -1, "not there").await,
    }
    end(say, 0, "").await
}

/// Nobody listens but on port 80, which says everything twice.
async fn port(port: u32, heard: &mut mpsc::Receiver<StreamFrame>, say: &mpsc::Sender<StreamFrame>) -> Said {
    if port != 80 {
        return end(say, -1, "nobody listens").await;
    }
    say.send(frame(Frame::Connected(Connected {}))).await?;
    while let Some(Frame::Input(data)) = heard.recv().await.and_then(|frame| frame.frame) {
        for _ in 0..2 {
            say.send(frame(Frame::Output(Output { data: data.clone(), stderr: false }))).await?;
        }
    }
    say.send(frame(Frame::OutputEnd(OutputEnd {}))).await?;
    end(say, 0, "").await
}

/// Says how many bytes a program has as its version. One without any is what the agent is already.
async fn program(heard: &mut mpsc::Receiver<StreamFrame>, say: &mpsc::Sender<StreamFrame>) -> Said {
    let mut size = 0;
    while let Some(Frame::Input(input)) = heard.recv().await.and_then(|frame| frame.frame) {
        size += input.len();
    }
    say_text(say, size.to_string()).await?;
    end(say, i32::from(size == 0), "").await
}

async fn say_text(say: &mpsc::Sender<StreamFrame>, text: String) -> Said {
    say.send(frame(Frame::Output(Output { data: text.into_bytes().into(), stderr: false }))).await
}

async fn end(say: &mpsc::Sender<StreamFrame>, exit_code: i32, error: &str) -> Said {
    say.send(frame(Frame::End(StreamEnd { exit_code, error: error.into() }))).await
}

fn frame(frame: Frame) -> StreamFrame {
    StreamFrame { frame: Some(frame) }
}
