//! Reads responses (RFC 9112, sections 6 and 7).

use crate::error::Failure::{self, MalformedResponse};
use crate::headers::is_hop_by_hop;
use crate::request::list_items;
use bytes::{Buf as _, Bytes};
use http::header::CONTENT_LENGTH;
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use http_body::Frame;
use httparse::{Header, ParserConfig, Status};
use hyper::ext::ReasonPhrase;
use std::mem::MaybeUninit;
use std::time::Duration;

/// The limit of a head, of trailers and of a chunk's size line.
const HEAD_BYTES_MAX: usize = 32 << 10;
const HEADERS_MAX: usize = 256;

/// The head of a final response, without hop-by-hop headers.
pub(super) struct Head {
    pub(super) status: StatusCode,
    /// The reason phrase, if it is not the standard one.
    pub(super) reason: Option<ReasonPhrase>,
    pub(super) headers: HeaderMap,
    pub(super) decoder: Decoder,
    /// How long the target keeps the idle connection open, or `None` if it cannot be reused.
    pub(super) keep_alive: Option<Duration>,
    pub(super) is_websocket: bool,
}

/// Consumes interim responses and the head of the final one. Returns `None` if it needs more input.
pub(super) fn head(input: &mut Bytes, is_head_request: bool) -> Result<Option<Head>, Failure> {
    while !input.is_empty() {
        let mut headers = [const { MaybeUninit::uninit() }; HEADERS_MAX];
        let mut response = httparse::Response::new(&mut []);
        let limited = &input[..input.len().min(HEAD_BYTES_MAX)];
        let length = match ParserConfig::default().parse_response_with_uninit_headers(
            &mut response,
            limited,
            &mut headers,
        ) {
            Ok(Status::Complete(length)) => length,
            Ok(Status::Partial) if input.len() < HEAD_BYTES_MAX => return Ok(None),
            Ok(Status::Partial) | Err(_) => return Err(MalformedResponse),
        };
        let status =
            response.code.and_then(|code| StatusCode::from_u16(code).ok()).ok_or(MalformedResponse)?;
        let is_final = !status.is_informational() || status == StatusCode::SWITCHING_PROTOCOLS;
        let head = is_final.then(|| interpret(&response, status, input, is_head_request)).transpose()?;
        input.advance(length);
        if head.is_some() {
            return Ok(head);
        }
    }
    Ok(None)
}

fn interpret(
    response: &httparse::Response<'_, '_>,
    status: StatusCode,
    input: &Bytes,
    is_head_request: bool,
) -> Result<Head, Failure> {
    let mut headers = HeaderMap::with_capacity(response.headers.len() + 1);
    let mut length = None;
    let mut is_chunked = false;
    let mut is_websocket = false;
    let mut closes = response.version != Some(1);
    let mut keep_alive = Duration::MAX;
    let mut nominated = Vec::new();
    for Header { name, value } in response.headers.iter() {
        let name = HeaderName::from_bytes(name.as_bytes()).map_err(|_| MalformedResponse)?;
        match name.as_str() {
            "content-length" => {
                let parsed = parse_number(value).ok_or(MalformedResponse)?;
                if length.replace(parsed).is_some_and(|other| other != parsed) {
                    return Err(MalformedResponse);
                }
            }
            "transfer-encoding" if value.eq_ignore_ascii_case(b"chunked") => is_chunked = true,
            "transfer-encoding" => return Err(MalformedResponse),
            "connection" => {
                for item in list_items(value).filter(|item| !item.eq_ignore_ascii_case(b"keep-alive")) {
                    closes |= item.eq_ignore_ascii_case(b"close");
                    nominated.extend(HeaderName::from_bytes(item));
                }
            }
            "keep-alive" => {
                // The margin keeps a request from crossing the target's close.
                let timeout_s =
                    list_items(value).find_map(|item| parse_number(item.strip_prefix(b"timeout=")?));
                keep_alive = timeout_s
                    .map_or(keep_alive, |timeout_s| Duration::from_secs(timeout_s.saturating_sub(1)));
            }
            "upgrade" => is_websocket = value.eq_ignore_ascii_case(b"websocket"),
            other if is_hop_by_hop(other) => {}
            _ => {
                let value = HeaderValue::from_maybe_shared(input.slice_ref(value));
                headers.append(name, value.map_err(|_| MalformedResponse)?);
            }
        }
    }
    for name in nominated {
        headers.remove(name);
    }
    // hyper derives the length of every other response from its body.
    if is_head_request && let Some(length) = length.filter(|_| !is_chunked) {
        headers.insert(CONTENT_LENGTH, length.into());
    }
    let decoder = match length {
        _ if is_head_request || matches!(status.as_u16(), 101 | 204 | 304) => Decoder::Length(0),
        _ if is_chunked => Decoder::ChunkSize,
        Some(length) => Decoder::Length(length),
        None => Decoder::UntilClose,
    };
    closes |= status == StatusCode::SWITCHING_PROTOCOLS || (is_chunked && length.is_some());
    let reason = response.reason.filter(|reason| Some(*reason) != status.canonical_reason());
    let reason = reason.and_then(|reason| ReasonPhrase::try_from(reason.as_bytes()).ok());
    Ok(Head { reason, status, headers, decoder, keep_alive: (!closes).then_some(keep_alive), is_websocket })
}

/// Parses digits without a sign. The limit is what hyper can send.
fn parse_number(text: &[u8]) -> Option<u64> {
    let number: i64 =
        str::from_utf8(text).ok().filter(|_| text.iter().all(u8::is_ascii_digit))?.parse().ok()?;
    number.try_into().ok()
}

/// The position in a response's body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Decoder {
    /// This many bytes remain. Every complete body ends as `Length(0)`.
    Length(u64),
    UntilClose,
    ChunkSize,
    ChunkData(u64),
    Trailers,
}

impl Decoder {
    pub(super) fn remaining_bytes(self) -> Option<u64> {
        if let Self::Length(remaining) = self { Some(remaining) } else { None }
    }

    /// Consumes the next frame. Returns `None` if the body has ended or it needs more input.
    pub(super) fn decode(&mut self, input: &mut Bytes) -> Result<Option<Frame<Bytes>>, Failure> {
        while !input.is_empty() {
            match self {
                Self::Length(0) => return Ok(None),
                Self::UntilClose => return Ok(Some(Frame::data(std::mem::take(input)))),
                Self::ChunkData(0) => match input.first_chunk() {
                    Some(b"\r\n") => {
                        input.advance(2);
                        *self = Self::ChunkSize;
                    }
                    Some(_) => return Err(MalformedResponse),
                    None => break,
                },
                Self::Length(remaining) | Self::ChunkData(remaining) => {
                    let data =
                        input.split_to(input.len().min(usize::try_from(*remaining).unwrap_or(usize::MAX)));
                    *remaining -= data.len() as u64;
                    return Ok(Some(Frame::data(data)));
                }
                Self::ChunkSize if !input[0].is_ascii_hexdigit() => return Err(MalformedResponse),
                Self::ChunkSize => {
                    let parsed = httparse::parse_chunk_size(input).map_err(|_| MalformedResponse)?;
                    let Status::Complete((length, size)) = parsed else { break };
                    input.advance(length);
                    *self = if size == 0 { Self::Trailers } else { Self::ChunkData(size) };
                }
                Self::Trailers => {
                    let Some(trailers) = trailers(input)? else { break };
                    *self = Self::Length(0);
                    return Ok((!trailers.is_empty()).then(|| Frame::trailers(trailers)));
                }
            }
        }
        if input.len() > HEAD_BYTES_MAX { Err(MalformedResponse) } else { Ok(None) }
    }
}

fn trailers(input: &mut Bytes) -> Result<Option<HeaderMap>, Failure> {
    let mut fields = [httparse::EMPTY_HEADER; 64];
    let parsed = httparse::parse_headers(input, &mut fields).map_err(|_| MalformedResponse)?;
    let Status::Complete((length, fields)) = parsed else { return Ok(None) };
    let mut trailers = HeaderMap::new();
    for Header { name, value } in fields {
        let name = HeaderName::from_bytes(name.as_bytes()).map_err(|_| MalformedResponse)?;
        if !is_hop_by_hop(name.as_str()) {
            trailers.append(name, HeaderValue::from_bytes(value).map_err(|_| MalformedResponse)?);
        }
    }
    input.advance(length);
    Ok(Some(trailers))
}
