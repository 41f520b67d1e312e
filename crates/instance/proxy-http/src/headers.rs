//! The headers that a target receives.

use crate::Listener;
use crate::cookie::unix_time_s;
use crate::request::{Request, list_items};
use crate::server::Connection;
use barque_proxy_api::{ForwardedForMode, NodeKind};
use http::HeaderMap;
use http::header::{CONNECTION, COOKIE};

const TRACE_ID: &str = "x-amzn-trace-id";
const FORWARDED_FOR: &str = "x-forwarded-for";

/// Returns whether a header, named in lower case, applies to only one connection.
pub(crate) fn is_hop_by_hop(name: &str) -> bool {
    matches!(
        name,
        "connection"
            | "keep-alive"
            | "proxy-connection"
            | "te"
            | "transfer-encoding"
            | "upgrade"
            | "http2-settings"
    )
}

/// Returns the value of `X-Amzn-Trace-Id`: a new `Root`, or a new `Self` before the client's `Root`.
pub(crate) fn trace_id(headers: &HeaderMap) -> Vec<u8> {
    let mut id = *b"=1-tttttttt-rrrrrrrrrrrrrrrrrrrrrrrr";
    // Both destinations have the exact size, so encoding cannot fail.
    let _ = hex::encode_to_slice(&unix_time_s().to_be_bytes()[4..], &mut id[3..11]);
    let _ = hex::encode_to_slice(&rand::random::<u128>().to_be_bytes()[4..], &mut id[12..]);
    let Some(received) = headers.get(TRACE_ID) else { return [b"Root".as_slice(), &id].concat() };
    let fields = received.as_bytes().split(|byte| *byte == b';').map(<[u8]>::trim_ascii);
    let fields = fields.filter(|field| !field.is_empty() && !field.starts_with(b"Self="));
    let has_root = fields.clone().any(|field| field.starts_with(b"Root="));
    let mut value = [if has_root { b"Self" } else { b"Root" }.as_slice(), &id].concat();
    for field in fields {
        value.push(b';');
        value.extend_from_slice(field);
    }
    value
}

/// What determines the headers that are sent to a target, besides the request.
#[derive(Clone, Copy)]
pub(crate) struct Rewriter<'a> {
    pub(crate) listener: &'a Listener,
    pub(crate) connection: &'a Connection,
}

impl<'a> Rewriter<'a> {
    /// Returns the parts of the host that the target sees.
    pub(crate) fn host(self, request: &'a Request) -> [&'a str; 3] {
        let listener = self.listener;
        let host = &request.host;
        if listener.settings.preserves_host_header || listener.kind != NodeKind::Application {
            [host.as_str(), "", ""]
        } else if matches!(self.connection.client.local.port(), 80 | 443) {
            [host.name(), "", ""]
        } else if host.as_str().len() > host.name().len() {
            [host.as_str(), "", ""]
        } else {
            [host.name(), ":", &self.connection.port_text]
        }
    }

    /// Passes each end-to-end header to `emit`, with its name in lower case. The host and the framing are left to the
    /// caller, so they never come from the client's headers.
    pub(crate) fn for_each_header(self, request: &Request, mut emit: impl FnMut(&str, &[u8])) {
        let headers = &request.head.headers;
        let settings = &self.listener.settings;
        let adds_headers = !self.listener.is_service_connect();
        let nominated = nominated_headers(headers);
        let mut has_cookies = false;
        for (name, value) in headers {
            let name = name.as_str();
            let is_dropped = match name {
                "host" | "content-length" | "expect" => true,
                "cookie" => {
                    has_cookies = true;
                    true
                }
                FORWARDED_FOR => adds_headers && settings.forwarded_for_mode() != ForwardedForMode::Preserve,
                "x-forwarded-proto" | "x-forwarded-port" => adds_headers,
                "x-amzn-tls-version" | "x-amzn-tls-cipher-suite" => settings.forwards_tls_details,
                TRACE_ID => !request.trace_id.is_empty(),
                _ => {
                    is_hop_by_hop(name)
                        || nominated.binary_search_by(|found| found.as_slice().cmp(name.as_bytes())).is_ok()
                        || (settings.drops_invalid_headers
                            && !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-'))
                }
            };
            if !is_dropped {
                emit(name, value.as_bytes());
            }
        }
        if has_cookies {
            // HTTP/2 clients split the header, and HTTP/1.1 allows only one.
            let cookies: Vec<_> = headers.get_all(COOKIE).iter().map(|value| value.as_bytes()).collect();
            emit("cookie", &cookies.join(b"; ".as_slice()));
        }
        if adds_headers {
            self.add_forwarded_headers(request, emit);
        }
    }

    fn add_forwarded_headers(self, request: &Request, mut emit: impl FnMut(&str, &[u8])) {
        let connection = self.connection;
        let settings = &self.listener.settings;
        if settings.forwarded_for_mode() == ForwardedForMode::Unspecified {
            let with_port = settings.forwards_client_port.then(|| connection.client.peer.to_string());
            let client = with_port.as_ref().unwrap_or(&connection.peer_ip_text).as_bytes();
            let received = request.head.headers.iter().filter(|(name, _)| name.as_str() == FORWARDED_FOR);
            let mut addresses: Vec<_> = received.map(|(_, value)| value.as_bytes()).collect();
            if addresses.is_empty() {
                emit(FORWARDED_FOR, client);
            } else {
                addresses.push(client);
                emit(FORWARDED_FOR, &addresses.join(b", ".as_slice()));
            }
        }
        emit("x-forwarded-proto", connection.client.scheme().as_bytes());
        emit("x-forwarded-port", connection.port_text.as_bytes());
        if !request.trace_id.is_empty() {
            emit(TRACE_ID, &request.trace_id);
        }
        if let Some(tls) = connection.client.tls.as_ref().filter(|_| settings.forwards_tls_details) {
            emit("x-amzn-tls-version", tls.version.as_bytes());
            emit("x-amzn-tls-cipher-suite", tls.cipher.as_bytes());
        }
    }
}

/// Returns the sorted names that `Connection` declares to be hop-by-hop.
fn nominated_headers(headers: &HeaderMap) -> Vec<Vec<u8>> {
    let items = headers.get_all(CONNECTION).iter().flat_map(|value| list_items(value.as_bytes()));
    let items = items.filter(|item| !item.eq_ignore_ascii_case(b"keep-alive"));
    let mut names: Vec<_> = items.map(<[u8]>::to_ascii_lowercase).collect();
    names.sort_unstable();
    names
}
