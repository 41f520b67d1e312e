//! Follows the HTTP/1 requests in a client's bytes, and records what hyper discards or would refuse in their heads.

use std::collections::VecDeque;

/// The number of pipelined requests that hyper's buffer can hold.
const PENDING_HEADS_MAX: usize = 8192;
/// The length of a line that ends the connection. hyper bounds heads below this, but not the digits of a chunk size.
const LINE_BYTES_MAX: usize = 256 << 10;
/// What hyper sees in place of a byte that it refuses in a request target.
const PLACEHOLDER: u8 = b'_';

/// The parts of a head that differ from what hyper reports.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct RawHead {
    /// The request target, if hyper has seen placeholders in it.
    pub(crate) target: Vec<u8>,
    /// The header names that are not in title case, each followed by a colon.
    spellings: String,
    /// Whether the head has `Content-Length` beside `Transfer-Encoding`, in which case hyper drops it.
    pub(crate) has_both_framing_headers: bool,
}

impl RawHead {
    /// Returns how the client spelled a header name, unless it used title case.
    pub(crate) fn spelling(&self, name: &str) -> Option<&str> {
        self.spellings.split_terminator(':').find(|spelling| spelling.eq_ignore_ascii_case(name))
    }
}

/// The heads that have arrived but are not being served yet. An ordinary head is `None`.
pub(super) type PendingHeads = VecDeque<Option<Box<RawHead>>>;

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum State {
    #[default]
    RequestLine,
    Headers,
    /// The number of bytes that remain of a body.
    Body(u64),
    ChunkSize,
    /// The number of bytes that remain of a chunk and its line ending.
    Chunk(u64),
    Trailers,
    /// The input is malformed. No further head is recorded, so that no further request is served.
    Lost,
}

/// Finds the boundaries of requests. It validates nothing that hyper refuses anyway.
#[derive(Default)]
pub(super) struct Scanner {
    state: State,
    /// The current line.
    line: Vec<u8>,
    head: RawHead,
    content_length: Option<u64>,
    is_chunked: bool,
}

impl Scanner {
    /// Returns whether the input so far consists of complete requests.
    pub(super) fn is_between_requests(&self) -> bool {
        self.state == State::RequestLine && self.line.is_empty()
    }

    pub(super) const fn has_overlong_line(&self) -> bool {
        self.line.len() > LINE_BYTES_MAX
    }

    /// Consumes input, in which it replaces the bytes that hyper refuses in a request target.
    pub(super) fn scan(&mut self, mut input: &mut [u8], heads: &mut PendingHeads) {
        while !input.is_empty() && self.state != State::Lost {
            let length = if let State::Body(remaining) | State::Chunk(remaining) = self.state {
                self.skip(remaining, input.len())
            } else {
                self.read_line(input, heads)
            };
            input = &mut input[length..];
        }
    }

    fn skip(&mut self, remaining: u64, available: usize) -> usize {
        let length = usize::try_from(remaining).map_or(available, |remaining| remaining.min(available));

        self.state = match (self.state, remaining - length as u64) {
            (State::Body(_), 0) => State::RequestLine,
            (State::Body(_), remaining) => State::Body(remaining),
            (_, 0) => State::ChunkSize,
            (_, remaining) => State::Chunk(remaining),
        };
        length
    }

    fn read_line(&mut self, input: &mut [u8], heads: &mut PendingHeads) -> usize {
        let end = memchr::memchr(b'\n', input);
        let length = end.map_or(input.len(), |end| end + 1);
        self.line.extend_from_slice(&input[..length]);

        if self.state == State::RequestLine && has_method(&self.line) {
            input[..length].iter_mut().filter(|byte| is_refused(**byte)).for_each(|byte| *byte = PLACEHOLDER);
        }

        if end.is_some() {
            self.state = self.end_line(heads).unwrap_or(State::Lost);
            self.line.clear();
        }
        length
    }

    /// Returns the state after the current line, or `None` if the line is malformed.
    fn end_line(&mut self, heads: &mut PendingHeads) -> Option<State> {
        let is_blank = matches!(self.line.as_slice(), b"\n" | b"\r\n");

        match self.state {
            State::RequestLine if is_blank => Some(State::RequestLine),
            State::RequestLine => {
                let target = self.line.split(|byte| *byte == b' ').nth(1)?;
                if target.iter().copied().any(is_refused) {
                    self.head.target = target.to_vec();
                }
                Some(State::Headers)
            }
            State::Headers if is_blank => self.end_head(heads),
            State::Headers => self.record_header().map(|()| State::Headers),
            // In a body, hyper does not take a bare line feed for the end of a line.
            _ if !self.line.ends_with(b"\r\n") => None,
            State::ChunkSize => {
                let digits = self.line.split(|byte| !byte.is_ascii_hexdigit()).next()?;
                match u64::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()? {
                    0 => Some(State::Trailers),
                    size => size.checked_add(2).map(State::Chunk),
                }
            }
            State::Trailers => Some(if is_blank { State::RequestLine } else { State::Trailers }),
            State::Body(_) | State::Chunk(_) | State::Lost => None,
        }
    }

    fn record_header(&mut self) -> Option<()> {
        let (name, value) = self.line.split_at(memchr::memchr(b':', &self.line)? + 1);

        if name.eq_ignore_ascii_case(b"content-length:") {
            self.content_length = Some(str::from_utf8(value.trim_ascii()).ok()?.parse().ok()?);
        }
        self.is_chunked |= name.eq_ignore_ascii_case(b"transfer-encoding:");

        if !title_case(name).eq(name.iter().copied()) {
            self.head.spellings.push_str(str::from_utf8(name).ok()?);
        }
        Some(())
    }

    fn end_head(&mut self, heads: &mut PendingHeads) -> Option<State> {
        let content_length = self.content_length.take();
        let is_chunked = std::mem::take(&mut self.is_chunked);
        self.head.has_both_framing_headers = is_chunked && content_length.is_some();

        if heads.len() >= PENDING_HEADS_MAX {
            return None;
        }
        heads.push_back((self.head != RawHead::default()).then(|| Box::new(std::mem::take(&mut self.head))));

        Some(match content_length {
            _ if is_chunked => State::ChunkSize,
            None | Some(0) => State::RequestLine,
            Some(length) => State::Body(length),
        })
    }
}

/// Returns whether a line starts as a request does. A WebSocket frame that arrives before the upgrade does not.
fn has_method(line: &[u8]) -> bool {
    line.iter().take(32).find(|byte| !byte.is_ascii_graphic() || is_refused(**byte)) == Some(&b' ')
}

/// Returns whether hyper may refuse a byte in a request target, although nginx and HAProxy forward it.
pub(crate) const fn is_refused(byte: u8) -> bool {
    matches!(byte, b'"' | b'<' | b'>' | b'`' | 0x80..)
}

/// Returns a header name with a capital letter only at the start of each word.
pub(crate) fn title_case(name: &[u8]) -> impl Iterator<Item = u8> {
    let mut previous = b'-';

    name.iter().map(move |byte| match std::mem::replace(&mut previous, *byte) {
        b'-' => byte.to_ascii_uppercase(),
        _ => byte.to_ascii_lowercase(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_only_request_targets_wherever_reads_end() {
        let quoted = "GET /<a> HTTP/1.1\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n";
        let length = quoted.len();
        let input = format!(
            "POST /1 HTTP/1.1\r\nContent-Length: {length}\r\n\r\n{quoted}\r\n\
             POST /2 HTTP/1.1\r\nCONTENT-length: 1\r\nTransfer-Encoding: chunked\r\n\r\n\
             {length:x};a\r\n{quoted}\r\n0\r\nA: <\r\n\r\n\
             GET /3?\"> HTTP/1.1\nA: >\n\n"
        );
        let second = RawHead {
            spellings: "CONTENT-length:".into(),
            has_both_framing_headers: true,
            ..RawHead::default()
        };
        let third = RawHead { target: b"/3?\">".into(), ..RawHead::default() };
        let expected = [None, Some(Box::new(second)), Some(Box::new(third))];

        for size in 1..=input.len() {
            let mut bytes = input.clone().into_bytes();
            let mut scanner = Scanner::default();
            let mut heads = PendingHeads::new();
            bytes.chunks_mut(size).for_each(|chunk| scanner.scan(chunk, &mut heads));

            assert_eq!(bytes, input.replace("?\">", "?__").as_bytes());
            assert_eq!(heads, expected);
            assert!(scanner.is_between_requests());
        }
    }

    #[test]
    fn records_no_head_after_a_bare_line_feed_in_a_body() {
        let mut input =
            *b"POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nA: b\n\nGET / HTTP/1.1\r\n\r\n";
        let mut heads = PendingHeads::new();
        Scanner::default().scan(&mut input, &mut heads);

        assert_eq!(heads.len(), 1);
    }
}
