//! Clients and targets, at the level of bytes and through hyper.

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::client::conn::http2::{SendRequest, handshake};
use hyper_util::rt::{TokioExecutor, TokioIo};
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::{TlsAcceptor, TlsConnector};

/// Fails a test that would otherwise hang.
pub(crate) async fn within<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(30), future).await.expect("timed out")
}

/// Either end of an HTTP/1.1 connection.
pub(crate) struct Wire(pub(crate) BufReader<TcpStream>);

pub(crate) struct Message {
    pub(crate) head: String,
    pub(crate) body: String,
}

impl Message {
    pub(crate) fn status(&self) -> u16 {
        self.head[9..12].parse().unwrap()
    }

    pub(crate) fn headers(&self, name: &str) -> Vec<&str> {
        let fields = self.head.lines().filter_map(|line| line.split_once(": "));
        fields.filter(|(found, _)| found.eq_ignore_ascii_case(name)).map(|(_, value)| value).collect()
    }
}

impl Wire {
    pub(crate) async fn connect(address: SocketAddr) -> Self {
        Self(BufReader::new(TcpStream::connect(address).await.unwrap()))
    }

    pub(crate) async fn send(&mut self, text: &str) {
        self.0.write_all(text.as_bytes()).await.unwrap();
    }

    /// Reads up to and including `end`, or to the end of the stream.
    pub(crate) async fn read_until(&mut self, end: &str) -> String {
        let mut text = String::new();
        while !text.ends_with(end) && matches!(within(self.0.read_line(&mut text)).await, Ok(1..)) {}
        text
    }

    /// Returns what arrives until the other end closes.
    pub(crate) async fn rest(&mut self) -> String {
        self.read_until("\0").await
    }

    /// Reads a message. A chunked body is returned with its framing.
    pub(crate) async fn receive(&mut self) -> Message {
        let mut message = Message { head: self.read_until("\r\n\r\n").await, body: String::new() };
        if let [length] = message.headers("content-length")[..] {
            let mut body = (&mut self.0).take(length.parse().unwrap());
            within(body.read_to_string(&mut message.body)).await.unwrap();
        } else if !message.headers("transfer-encoding").is_empty() {
            message.body = self.read_until("\r\n\r\n").await;
        }
        message
    }

    /// Sends a request with a start such as `GET /`, and header lines that end with CRLF.
    pub(crate) async fn start(&mut self, start: &str, headers: &str) {
        let host = if headers.starts_with("Host") { "" } else { "Host: web\r\n" };
        self.send(&format!("{start} HTTP/1.1\r\n{host}{headers}\r\n")).await;
    }

    pub(crate) async fn call(&mut self, start: &str, headers: &str) -> Message {
        self.start(start, headers).await;
        self.receive().await
    }

    pub(crate) async fn reply(&mut self, headers: &str, body: &str) {
        self.send(&format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n{headers}\r\n{body}", body.len())).await;
    }
}

/// A target that the test operates by hand.
pub(crate) struct Manual(TcpListener);

impl Manual {
    pub(crate) async fn new() -> Self {
        Self(TcpListener::bind("127.0.0.1:0").await.unwrap())
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.0.local_addr().unwrap()
    }

    pub(crate) async fn accept(&self) -> Wire {
        Wire(BufReader::new(within(self.0.accept()).await.unwrap().0))
    }
}

/// Listens on a new port until the test ends.
pub(crate) async fn listen<F>(serve: impl Fn(TcpStream) -> F + Send + 'static) -> SocketAddr
where
    F: Future<Output = ()> + Send + 'static,
{
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            stream.set_nodelay(true).unwrap();
            tokio::spawn(serve(stream));
        }
    });
    address
}

/// Starts a target that responds with its name, and sets a cookie for the path `/login`.
pub(crate) async fn named(name: &'static str) -> SocketAddr {
    listen(move |stream| async move {
        let mut wire = Wire(BufReader::new(stream));
        while let head @ [_, ..] = wire.receive().await.head.as_bytes() {
            wire.reply(if head.starts_with(b"GET /login") { "Set-Cookie: session=1\r\n" } else { "" }, name)
                .await;
        }
    })
    .await
}

/// Starts a target that speaks HTTP/1.1 and HTTP/2.
pub(crate) async fn hyper_target<F, B>(has_tls: bool, respond: fn(Request<Incoming>) -> F) -> SocketAddr
where
    F: Future<Output = Response<B>> + Send + 'static,
    B: http_body::Body<Data = Bytes, Error: std::error::Error + Send + Sync> + Send + 'static,
{
    let acceptor = has_tls.then(tls_acceptor);
    listen(move |stream| {
        let acceptor = acceptor.clone();
        async move {
            let stream: Box<dyn barque_proxy_http::Stream> = match acceptor {
                Some(acceptor) => Box::new(acceptor.accept(stream).await.unwrap()),
                None => Box::new(stream),
            };
            let service = hyper::service::service_fn(move |request| {
                let response = respond(request);
                async { Ok::<_, Infallible>(response.await) }
            });
            let builder = hyper_util::server::conn::auto::Builder::new(TokioExecutor::new());
            let _ = builder.serve_connection(TokioIo::new(stream), service).await;
        }
    })
    .await
}

pub(crate) fn tls_acceptor() -> TlsAcceptor {
    let issued = rcgen::generate_simple_self_signed(["web".to_owned()]).unwrap();
    let key = rustls::pki_types::PrivateKeyDer::Pkcs8(issued.signing_key.serialize_der().into());
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let builder = rustls::ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let mut config = builder
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![issued.cert.der().clone()], key)
        .unwrap();
    config.alpn_protocols = vec![b"h2".to_vec()];
    Arc::new(config).into()
}

pub(crate) async fn tls_connect(address: SocketAddr) -> impl barque_proxy_http::Stream {
    let connector = TlsConnector::from(barque_proxy_http::target_tls_config(true));
    let stream = TcpStream::connect(address).await.unwrap();
    stream.set_nodelay(true).unwrap();
    connector.connect("web".try_into().unwrap(), stream).await.unwrap()
}

pub(crate) async fn http2_client(stream: impl barque_proxy_http::Stream) -> SendRequest<Full<Bytes>> {
    let (sender, connection) = handshake(TokioExecutor::new(), TokioIo::new(stream)).await.unwrap();
    tokio::spawn(connection);
    sender
}
