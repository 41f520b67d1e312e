//! HTTPS requests to a port of a task, through the task's agent.
//!
//! Masters have no route into VPCs. The agent relays the bytes of a TLS connection, so it sees no content.

use crate::pki::{Authority, PkiError};
use barque_context::MasterContext;
use barque_model::Task;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::stream_open::StreamRequest;
use barque_proto::agent::v1::{PortForwardRequest, StreamFrame};
use barque_streams::AgentStream;
use bytes::Bytes;
use futures::{SinkExt, StreamExt, future, stream};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper::{Method, Request, Response};
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use serde_json::Value;
use std::io;
use std::net::Ipv4Addr;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::io::{CopyToBytes, SinkWriter, StreamReader};
use tokio_util::sync::PollSender;
use tokio_util::task::AbortOnDropHandle;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const BODY_BYTES_MAX: usize = 32 << 20;
/// Maximum length of the server's message in an error.
const MESSAGE_CHARACTERS_MAX: usize = 500;

pub(crate) const JSON: &str = "application/json";

/// A request to Kubernetes or etcd failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// The request was not sent.
    #[error("failed to connect: {0}")]
    Connect(#[source] io::Error),
    /// The outcome is unknown.
    #[error("the request failed: {0}")]
    Transport(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// The outcome is unknown.
    #[error("the server did not respond in time")]
    TimedOut,
    #[error("the server responded with {status}: {message}")]
    Status { status: u16, message: String },
    #[error(transparent)]
    Pki(#[from] PkiError),
}

impl Error {
    /// Returns the HTTP status, if the server responded.
    pub(crate) const fn status(&self) -> Option<u16> {
        if let Self::Status { status, .. } = self { Some(*status) } else { None }
    }

    pub(crate) fn transport(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Self {
        Self::Transport(error.into())
    }
}

/// A port of a container, and the authority that certifies both the server and its clients.
#[derive(Clone, Copy)]
pub(crate) struct Server<'a> {
    pub(crate) task: &'a Task,
    pub(crate) container: &'a str,
    pub(crate) port: u16,
    pub(crate) authority: &'a Authority,
}

/// An HTTP connection. Dropping it closes the stream to the agent.
pub(crate) struct Connection {
    sender: http1::SendRequest<Full<Bytes>>,
    _driver: AbortOnDropHandle<hyper::Result<()>>,
}

impl Connection {
    pub(crate) async fn open(master: &MasterContext, server: Server<'_>) -> Result<Self, Error> {
        let connector =
            tokio_rustls::TlsConnector::from(server.authority.administrator(master.replica().now())?);
        let open = async {
            let stream = open_port(master, server).await?;
            let tls = connector.connect(ServerName::from(Ipv4Addr::LOCALHOST), stream).await?;
            let (sender, connection) = http1::handshake(TokioIo::new(tls)).await.map_err(io::Error::other)?;
            Ok(Self { sender, _driver: AbortOnDropHandle::new(tokio::spawn(connection)) })
        };
        let opened = tokio::time::timeout(CONNECT_TIMEOUT, open).await;
        opened.unwrap_or_else(|elapsed| Err(elapsed.into())).map_err(Error::Connect)
    }

    /// Sends a request with an optional content type and body, and returns the JSON of a successful response, or
    /// `null` if it is not JSON.
    pub(crate) async fn call(
        &mut self,
        method: Method,
        path: &str,
        body: Option<(&str, &Value)>,
    ) -> Result<Value, Error> {
        let call = async {
            let body = collect(self.send(method, path, body).await?).await?;
            Ok(serde_json::from_slice(&body).unwrap_or_default())
        };
        tokio::time::timeout(REQUEST_TIMEOUT, call).await.unwrap_or(Err(Error::TimedOut))
    }

    /// Sends a request, and returns the body of a successful response. The caller sets the timeout.
    pub(crate) async fn send(
        &mut self,
        method: Method,
        path: &str,
        body: Option<(&str, &Value)>,
    ) -> Result<Incoming, Error> {
        let mut request = Request::builder().method(method).uri(path).header("host", "localhost");
        request = request.header("user-agent", "barque");
        if let Some((content_type, _)) = body {
            request = request.header("content-type", content_type);
        }
        let body = body.map(|(_, body)| Bytes::from(body.to_string())).unwrap_or_default();
        let request = request.body(Full::new(body)).map_err(Error::transport)?;
        self.sender.ready().await.map_err(Error::transport)?;
        successful(self.sender.send_request(request).await.map_err(Error::transport)?).await
    }
}

async fn successful(response: Response<Incoming>) -> Result<Incoming, Error> {
    let status = response.status();
    if status.is_success() {
        return Ok(response.into_body());
    }
    let body = collect(response.into_body()).await?;
    let text = String::from_utf8_lossy(&body);
    let json = serde_json::from_slice::<Value>(&body).unwrap_or_default();
    let message = json["message"].as_str().unwrap_or(&text).chars().take(MESSAGE_CHARACTERS_MAX).collect();
    Err(Error::Status { status: status.as_u16(), message })
}

async fn collect(body: Incoming) -> Result<Bytes, Error> {
    Ok(Limited::new(body, BODY_BYTES_MAX).collect().await.map_err(Error::Transport)?.to_bytes())
}

async fn open_port(
    master: &MasterContext,
    server: Server<'_>,
) -> io::Result<impl AsyncRead + AsyncWrite + Unpin + Send + use<>> {
    let Server { task, container, port, .. } = server;
    let instance = task.instance.ok_or_else(|| io::Error::other("the task has no instance"))?;
    let request =
        PortForwardRequest { task: task.id.to_string(), container: container.to_owned(), port: port.into() };
    let opened = master.streams().open(instance, StreamRequest::Port(request)).await;
    let AgentStream { to_agent, mut from_agent } = opened.map_err(io::Error::other)?;
    let output = stream::poll_fn(move |context| from_agent.poll_recv(context))
        .take_while(|it| future::ready(!matches!(it.frame, Some(Frame::OutputEnd(_)))))
        .filter_map(|it| {
            future::ready(match it.frame {
                Some(Frame::Output(output)) => Some(Ok(output.data)),
                Some(Frame::End(end)) if !end.error.is_empty() => Some(Err(io::Error::other(end.error))),
                _ => None,
            })
        });
    let input = PollSender::new(to_agent)
        .sink_map_err(|_| io::Error::from(io::ErrorKind::BrokenPipe))
        .with(|data| future::ok::<_, io::Error>(StreamFrame { frame: Some(Frame::Input(data)) }));
    Ok(tokio::io::join(StreamReader::new(output), SinkWriter::new(CopyToBytes::new(input))))
}
