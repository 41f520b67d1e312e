//! The `gelf` driver, which sends Graylog's format over UDP or TCP.

use crate::access::Access;
use crate::destination::{Destination, Limits, Message};
use crate::error::LogDriverError;
use crate::options::{Container, Options, invalid_value};
use crate::socket::{Address, Socket};
use crate::syslog::host_name;
use barque_runtime::LogSource;
use flate2::Compression;
use flate2::write::{GzEncoder, ZlibEncoder};
use serde_json::{Map, Value, json};
use std::io::Write;
use std::time::Duration;

const PORT: u16 = 12201;
/// Maximum datagram size. Larger messages are split into at most 128 chunks.
const DATAGRAM_BYTES_MAX: usize = 1420;
const CHUNKS_MAX: usize = 128;
/// The magic bytes that start a chunk.
const CHUNK_MAGIC: [u8; 2] = [0x1e, 0x0f];
const CHUNK_HEADER_BYTES: usize = 12;

pub(crate) struct Gelf {
    socket: Socket,
    codec: Codec,
    /// Fields added to every message.
    fields: Map<String, Value>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Codec {
    Gzip(Compression),
    Zlib(Compression),
    None,
}

impl Codec {
    fn take(options: &mut Options, is_datagram: bool) -> Result<Self, LogDriverError> {
        if !is_datagram {
            // GELF over TCP does not support compression.
            return Ok(Self::None);
        }
        let level = match options.take("gelf-compression-level") {
            None => Compression::fast(),
            Some(value) => {
                let level = value.parse().ok().filter(|level| *level <= 9);
                Compression::new(level.ok_or_else(|| invalid_value("gelf-compression-level", &value))?)
            }
        };
        match options.take("gelf-compression-type").as_deref() {
            None | Some("gzip") => Ok(Self::Gzip(level)),
            Some("zlib") => Ok(Self::Zlib(level)),
            Some("none") => Ok(Self::None),
            Some(other) => Err(invalid_value("gelf-compression-type", other)),
        }
    }

    fn compress(self, text: &[u8]) -> std::io::Result<Vec<u8>> {
        match self {
            Self::None => Ok(text.to_vec()),
            Self::Gzip(level) => {
                let mut encoder = GzEncoder::new(Vec::new(), level);
                encoder.write_all(text)?;
                encoder.finish()
            }
            Self::Zlib(level) => {
                let mut encoder = ZlibEncoder::new(Vec::new(), level);
                encoder.write_all(text)?;
                encoder.finish()
            }
        }
    }
}

impl Gelf {
    pub(crate) fn new(
        options: &mut Options,
        container: &Container,
        access: &Access,
    ) -> Result<Self, LogDriverError> {
        let address = Address::parse("gelf-address", &options.take_required("gelf-address")?, PORT, access)?;
        if !matches!(address, Address::Tcp(_) | Address::Udp(_)) {
            return Err(LogDriverError::Options("gelf-address must start with udp:// or tcp://".to_owned()));
        }
        let standard = [
            ("version", "1.1".to_owned()),
            ("host", host_name()),
            ("_container_id", container.id.clone()),
            ("_container_name", container.docker_name.clone()),
            ("_image_id", container.image_id.clone()),
            ("_image_name", container.image.clone()),
            ("_tag", options.take_tag(container, "{{.ID}}")?),
        ];
        let extra =
            options.take_extra(container).into_iter().map(|(name, value)| (format!("_{name}"), value));
        let all = standard.into_iter().map(|(name, value)| (name.to_owned(), value)).chain(extra);
        Ok(Self {
            codec: Codec::take(options, address.is_datagram())?,
            socket: Socket::new(address, access),
            fields: all.map(|(name, value)| (name, Value::String(value))).collect(),
        })
    }

    fn record(&self, message: &Message) -> Vec<u8> {
        let mut fields = self.fields.clone();
        fields.insert("short_message".to_owned(), json!(message.text));
        fields.insert("timestamp".to_owned(), json!(message.at_ms as f64 / 1000.0));
        fields.insert("level".to_owned(), json!(if message.source == LogSource::Stderr { 3 } else { 6 }));
        Value::Object(fields).to_string().into_bytes()
    }
}

/// Splits an encoded message into datagrams. The result is empty if the message needs too many chunks.
fn datagrams(compressed: Vec<u8>, id: [u8; 8]) -> Vec<Vec<u8>> {
    if compressed.len() <= DATAGRAM_BYTES_MAX {
        return vec![compressed];
    }
    let chunks = compressed.chunks(DATAGRAM_BYTES_MAX - CHUNK_HEADER_BYTES);
    let Some(count) = u8::try_from(chunks.len()).ok().filter(|count| usize::from(*count) <= CHUNKS_MAX)
    else {
        return Vec::new();
    };
    (0..count)
        .zip(chunks)
        .map(|(index, chunk)| [&CHUNK_MAGIC, &id[..], &[index, count], chunk].concat())
        .collect()
}

#[async_trait::async_trait]
impl Destination for Gelf {
    fn limits(&self) -> Limits {
        Limits {
            messages_max: 1000,
            batch_bytes_max: 1 << 20,
            overhead_bytes: 0,
            // This fits in the chunk limit even if the text does not compress.
            text_bytes_max: 64 << 10,
            span_ms_max: u64::MAX,
            batch_delay: Duration::ZERO,
        }
    }

    async fn prepare(&mut self) -> Result<(), LogDriverError> {
        self.socket.connect().await
    }

    async fn send(&mut self, batch: &[Message]) -> Result<u64, LogDriverError> {
        let mut rejected = 0;
        for message in batch {
            let mut record = self.record(message);
            if !self.socket.address.is_datagram() {
                record.push(0);
                self.socket.send(&record).await?;
                continue;
            }
            let compressed =
                self.codec.compress(&record).map_err(|error| LogDriverError::Rejected(error.to_string()))?;
            let datagrams = datagrams(compressed, rand::random());
            rejected += u64::from(datagrams.is_empty());
            for datagram in datagrams {
                self.socket.send(&datagram).await?;
            }
        }
        Ok(rejected)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn splits_large_messages_into_numbered_chunks() {
        assert_eq!(datagrams(vec![1; 1420], [7; 8]), [vec![1; 1420]]);
        let chunks = datagrams(vec![1; 1421], [7; 8]);
        let heads: Vec<&[u8]> = chunks.iter().map(|chunk| &chunk[..12]).collect();
        assert_eq!(heads[1], [0x1e, 0x0f, 7, 7, 7, 7, 7, 7, 7, 7, 1, 2]);
        assert_eq!(chunks.iter().map(|chunk| chunk.len() - 12).sum::<usize>(), 1421);
        assert!(datagrams(vec![1; 1 << 20], [7; 8]).is_empty(), "more than 128 chunks");
    }
}
