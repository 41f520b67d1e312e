//! The line formats of Application and Classic Load Balancers.

use crate::exchange::Exchange;
use crate::request::Request;
use crate::server::Connection;
use barque_proxy_api::NodeKind;
use http::header::USER_AGENT;
use http::{HeaderValue, Version};
use jiff::Timestamp;
use std::fmt::{self, Write as _};

/// What a line needs beyond the [`Exchange`].
pub(crate) struct Entry {
    received_at: Timestamp,
    /// The quoted request line and user agent.
    request: String,
    trace_id: Vec<u8>,
    is_http2: bool,
    ambiguity: Option<&'static str>,
    /// The priority and action of the rule that matched.
    pub(crate) rule: Option<(u32, &'static str)>,
    pub(crate) redirect_url: Option<HeaderValue>,
}

impl Entry {
    pub(crate) fn new(request: &Request, connection: &Connection) -> Self {
        let head = &request.head;
        let scheme = connection.client.scheme();
        let port = &connection.port_text;
        let host = request.host.name();
        let target = request.target();
        let line = format!("{} {scheme}://{host}:{port}{target} {:?}", head.method, head.version);
        let user_agent = head.headers.get(USER_AGENT).map_or(b"".as_slice(), HeaderValue::as_bytes);
        Self {
            received_at: Timestamp::now(),
            request: format!("{} {}", Quoted(line.as_bytes()), Quoted(user_agent)),
            trace_id: request.trace_id.clone(),
            is_http2: head.version == Version::HTTP_2,
            ambiguity: request.ambiguity,
            rule: None,
            redirect_url: None,
        }
    }

    /// Returns the line, with its newline. The time for selection and connecting is part of the target's.
    pub(crate) fn format(&self, exchange: &Exchange) -> String {
        let client = &exchange.connection.client;
        let status = exchange.status();
        let tls = client.tls.as_ref();
        let target =
            exchange.lease.as_ref().map_or_else(|| "-".to_owned(), |lease| lease.address().to_string());
        let (times, target_status) = match exchange.target_time {
            Some(time) => (format!("0.000 {:.3} 0.000", time.as_secs_f64()), status.to_string()),
            None => ("-1 -1 -1".to_owned(), "-".to_owned()),
        };
        let common = format!(
            "{:.6} {} {} {target} {times} {status} {target_status} {} {} {} {} {}",
            Timestamp::now(),
            or_dash(&exchange.listener.settings.access_log_name),
            client.peer,
            exchange.received_bytes,
            exchange.sent_bytes,
            self.request,
            tls.map_or("-", |tls| tls.cipher),
            tls.map_or("-", |tls| tls.version),
        );
        if exchange.listener.kind == NodeKind::Classic {
            return common + "\n";
        }
        let kind = match (status == 101, tls.is_some()) {
            (true, true) => "wss",
            (true, false) => "ws",
            (false, _) if self.is_http2 => "h2",
            (false, _) => client.scheme(),
        };
        format!(
            "{kind} {common} {} {} {} \"-\" {} {:.6} \"{}\" {} \"-\" \"{target}\" \"{target_status}\" \"{}\" \"{}\" TID_{:032x}\n",
            or_dash(exchange.lease.as_ref().map_or("", |lease| &lease.settings.config.arn)),
            Quoted(&self.trace_id),
            Quoted(tls.and_then(|tls| tls.server_name.as_deref()).unwrap_or_default().as_bytes()),
            self.rule.map_or(-1, |(priority, _)| i64::from(priority)),
            self.received_at,
            self.rule.map_or("-", |(_, action)| action),
            Quoted(self.redirect_url.as_ref().map_or(b"".as_slice(), HeaderValue::as_bytes)),
            self.ambiguity.map_or("-", |_| "Ambiguous"),
            self.ambiguity.unwrap_or("-"),
            exchange.connection.id,
        )
    }
}

fn or_dash(text: &str) -> &str {
    if text.is_empty() { "-" } else { text }
}

/// Prints a field in quotes, with escapes that keep a client from forging other fields.
struct Quoted<'a>(&'a [u8]);

impl fmt::Display for Quoted<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(if self.0.is_empty() { "\"-" } else { "\"" })?;
        for &byte in self.0 {
            if matches!(byte, b' '..=b'~') && !matches!(byte, b'"' | b'\\') {
                formatter.write_char(char::from(byte))?;
            } else {
                write!(formatter, "\\x{byte:02X}")?;
            }
        }
        formatter.write_char('"')
    }
}
