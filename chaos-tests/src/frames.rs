//! Raw HTTP/2 frames, for sending what a well-behaved client would not.

use std::net::{Ipv4Addr, SocketAddr};
use tokio::net::{TcpSocket, TcpStream};

/// The client connection preface.
pub const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Frame types, numbered as in RFC 9113.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Part of a body.
    Data = 0,
    /// Opens a stream.
    Headers = 1,
    /// Aborts a stream.
    ResetStream = 3,
    /// Connection settings.
    Settings = 4,
    /// Continues a header block.
    Continuation = 9,
}

/// Flag of [`Kind::Headers`] and [`Kind::Continuation`] that ends the header block.
pub const END_HEADERS: u8 = 4;

/// Encodes a frame.
///
/// # Panics
///
/// Panics if the payload exceeds the maximum frame length.
#[must_use]
pub fn frame(kind: Kind, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length =
        u32::try_from(payload.len()).expect("the payload length should fit in 32 bits").to_be_bytes();
    assert_eq!(length[0], 0, "the payload length should fit in 24 bits");
    [&length[1..], &[kind as u8, flags], &stream.to_be_bytes(), payload].concat()
}

/// Returns the connection preface followed by an empty SETTINGS frame.
#[must_use]
pub fn handshake() -> Vec<u8> {
    [PREFACE, &frame(Kind::Settings, 0, 0, &[])].concat()
}

/// Encodes the minimal header block of a gRPC call, without Huffman coding or dynamic indexing.
#[must_use]
pub fn call_headers(path: &str) -> Vec<u8> {
    // `:method: POST` and `:scheme: http` are in the static table; so are the names of `:path`, `:authority`
    // and `content-type`.
    let text = |text: &str| -> Vec<u8> {
        let length = u8::try_from(text.len()).expect("the value should be shorter than 256 bytes");
        [[length].as_slice(), text.as_bytes()].concat()
    };
    [
        vec![0x83, 0x86, 0x04],
        text(path),
        vec![0x01],
        text("127.0.0.1"),
        vec![0x0f, 0x10],
        text("application/grpc"),
        header("te", "trailers"),
    ]
    .concat()
}

/// Encodes one literal header.
///
/// # Panics
///
/// Panics if the name or value exceeds 255 bytes.
#[must_use]
pub fn header(name: &str, value: &str) -> Vec<u8> {
    let length =
        |text: &str| vec![u8::try_from(text.len()).expect("the text should be shorter than 256 bytes")];
    [vec![0], length(name), name.into(), length(value), value.into()].concat()
}

/// Connects to `address` from the local address `source`.
///
/// # Errors
///
/// Returns an error if `address` is invalid or the connection fails.
pub async fn connect_from(source: Ipv4Addr, address: &str) -> std::io::Result<TcpStream> {
    let address: SocketAddr = address.trim_start_matches("http://").parse().map_err(std::io::Error::other)?;
    let socket = TcpSocket::new_v4()?;
    socket.bind((source, 0).into())?;
    socket.connect(address).await
}
