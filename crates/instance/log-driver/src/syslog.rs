//! The `syslog` driver, which sends one record per message in the formats of Docker's driver.

use crate::access::Access;
use crate::destination::{Destination, Limits, Message};
use crate::error::LogDriverError;
use crate::options::{Container, Options, invalid_value};
use crate::socket::{Address, Socket};
use barque_runtime::LogSource;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use std::time::Duration;

/// The address of the host's syslog.
pub(crate) const DEFAULT_ADDRESS: &str = "unixgram:///dev/log";
const PORT: u16 = 514;
/// Facility names, indexed by number.
const FACILITIES: [&str; 24] = [
    "kern",
    "user",
    "mail",
    "daemon",
    "auth",
    "syslog",
    "lpr",
    "news",
    "uucp",
    "cron",
    "authpriv",
    "ftp",
    "ntp",
    "security",
    "console",
    "solaris-cron",
    "local0",
    "local1",
    "local2",
    "local3",
    "local4",
    "local5",
    "local6",
    "local7",
];
/// Severities for standard error and standard output.
const ERROR: usize = 3;
const INFORMATIONAL: usize = 6;
/// Larger than the minimum that RFC 5426 requires receivers to accept, but smaller than what they accept in
/// practice.
const TEXT_BYTES_MAX: usize = 32 << 10;

pub(crate) struct Syslog {
    socket: Socket,
    facility: usize,
    format: Format,
    host: String,
    tag: String,
}

/// The record format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Format {
    /// The format of the local syslog, without a hostname.
    Local,
    Rfc3164,
    Rfc5424 {
        has_micros: bool,
    },
}

impl Syslog {
    pub(crate) fn new(
        options: &mut Options,
        container: &Container,
        access: &Access,
    ) -> Result<Self, LogDriverError> {
        let address = options.take("syslog-address").unwrap_or_else(|| DEFAULT_ADDRESS.to_owned());
        let facility = options.take("syslog-facility").unwrap_or_else(|| "daemon".to_owned());
        let by_name = FACILITIES.iter().position(|name| *name == facility);
        let by_number = || facility.parse().ok().filter(|number| *number < FACILITIES.len());
        let format = match options.take("syslog-format").as_deref() {
            None => Format::Local,
            Some("rfc3164") => Format::Rfc3164,
            Some("rfc5424") => Format::Rfc5424 { has_micros: false },
            Some("rfc5424micro") => Format::Rfc5424 { has_micros: true },
            Some(other) => return Err(invalid_value("syslog-format", other)),
        };
        Ok(Self {
            socket: Socket::new(Address::parse("syslog-address", &address, PORT, access)?, access),
            facility: by_name
                .or_else(by_number)
                .ok_or_else(|| invalid_value("syslog-facility", &facility))?,
            format,
            host: host_name(),
            tag: options.take_tag(container, "{{.ID}}")?,
        })
    }

    fn record(&self, message: &Message, zone: &TimeZone) -> String {
        let severity = if message.source == LogSource::Stderr { ERROR } else { INFORMATIONAL };
        let priority = self.facility * 8 + severity;
        let at = i64::try_from(message.at_ms).ok().and_then(|at| Timestamp::from_millisecond(at).ok());
        let at = at.unwrap_or_default().to_zoned(zone.clone());
        let Self { host, tag, .. } = self;
        let process = std::process::id();
        let text = &message.text;
        match self.format {
            Format::Local => {
                format!("<{priority}>{} {tag}[{process}]: {text}", at.strftime("%b %e %H:%M:%S"))
            }
            Format::Rfc3164 => {
                format!("<{priority}>{} {host} {tag}[{process}]: {text}", at.strftime("%b %e %H:%M:%S"))
            }
            Format::Rfc5424 { has_micros } => {
                let at =
                    at.strftime(if has_micros { "%Y-%m-%dT%H:%M:%S%.6f%:z" } else { "%Y-%m-%dT%H:%M:%S%:z" });
                format!("<{priority}>1 {at} {host} {tag} {process} {tag} - {text}")
            }
        }
    }
}

/// Returns the hostname, or `-` if it is unknown.
pub(crate) fn host_name() -> String {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    if name.trim().is_empty() { "-".to_owned() } else { name.trim().to_owned() }
}

#[async_trait::async_trait]
impl Destination for Syslog {
    fn limits(&self) -> Limits {
        Limits {
            messages_max: 1000,
            batch_bytes_max: 1 << 20,
            overhead_bytes: 0,
            text_bytes_max: TEXT_BYTES_MAX,
            span_ms_max: u64::MAX,
            batch_delay: Duration::ZERO,
        }
    }

    async fn prepare(&mut self) -> Result<(), LogDriverError> {
        self.socket.connect().await
    }

    async fn send(&mut self, batch: &[Message]) -> Result<u64, LogDriverError> {
        let zone = TimeZone::system();
        for message in batch {
            let mut record = self.record(message, &zone);
            if !self.socket.address.is_datagram() {
                // Records on a stream are newline-delimited, so they cannot contain newlines.
                record = record.replace('\n', " ");
                record.push('\n');
            }
            self.socket.send(record.as_bytes()).await?;
        }
        Ok(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_runtime::LogPosition;

    fn check(format: &str, expected: &str) {
        let pairs = [("syslog-format", format), ("syslog-facility", "local1"), ("tag", "web")];
        let pairs = pairs.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let mut options = Options::new("syslog", pairs.into());
        let access = Access { sockets: vec!["/dev/log".into()], ..Access::default() };
        let mut driver = Syslog::new(&mut options, &Container::default(), &access).unwrap();
        driver.host = "ship".to_owned();
        let message = Message {
            position: 0,
            at_ms: 1_796_900_000_123,
            source: LogSource::Stderr,
            text: "ahoy".into(),
            lines: 1,
            resume_after: LogPosition::default(),
        };
        let process = std::process::id().to_string();
        assert_eq!(driver.record(&message, &TimeZone::UTC).replace(&process, "PID"), expected);
    }

    #[test]
    fn record_formats_match_docker() {
        check("", "<139>Dec 10 10:53:20 web[PID]: ahoy");
        check("rfc3164", "<139>Dec 10 10:53:20 ship web[PID]: ahoy");
        check("rfc5424", "<139>1 2026-12-10T10:53:20+00:00 ship web PID web - ahoy");
        check("rfc5424micro", "<139>1 2026-12-10T10:53:20.123000+00:00 ship web PID web - ahoy");
    }
}
