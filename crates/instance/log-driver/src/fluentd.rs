//! The `fluentd` driver, which implements `Forward` mode of version 1 of the Fluentd and Fluent Bit forward
//! protocol.

use crate::access::Access;
use crate::destination::{Destination, Limits, Message};
use crate::error::LogDriverError;
use crate::options::{Container, Options};
use crate::socket::{Address, Socket};
use barque_runtime::LogSource;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rmp_serde::MSGPACK_EXT_STRUCT_NAME;
use serde::{Deserialize, Serialize, Serializer};
use std::collections::BTreeMap;
use std::time::Duration;

/// The default address of a local Fluentd.
pub(crate) const DEFAULT_ADDRESS: &str = "127.0.0.1:24224";
const PORT: u16 = 24224;

pub(crate) struct Fluentd {
    socket: Socket,
    /// Whether to wait for an acknowledgement of each batch.
    requests_ack: bool,
    tag: String,
    /// Fields added to every record.
    fields: BTreeMap<String, String>,
    /// Whether timestamps have sub-second precision.
    has_sub_second_precision: bool,
}

/// A timestamp. The protocol encodes whole seconds as an integer and sub-second times as an extension type.
struct EventTime {
    at_ms: u64,
    has_sub_second_precision: bool,
}

impl Serialize for EventTime {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let seconds = self.at_ms / 1000;
        if !self.has_sub_second_precision {
            return serializer.serialize_u64(seconds);
        }
        // Seconds and nanoseconds are each 32 bits, big-endian.
        let bytes = (seconds << 32) | (self.at_ms % 1000 * 1_000_000);
        serializer.serialize_newtype_struct(MSGPACK_EXT_STRUCT_NAME, &(0_i8, Binary(bytes.to_be_bytes())))
    }
}

struct Binary([u8; 8]);

impl Serialize for Binary {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

/// The options of a forward message. `chunk` identifies the batch to acknowledge.
#[derive(Serialize)]
struct ForwardOptions<'a> {
    size: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    chunk: Option<&'a str>,
}

#[derive(Deserialize)]
struct Ack {
    ack: String,
}

impl Fluentd {
    pub(crate) fn new(
        options: &mut Options,
        container: &Container,
        access: &Access,
    ) -> Result<Self, LogDriverError> {
        let address = options.take("fluentd-address").unwrap_or_else(|| DEFAULT_ADDRESS.to_owned());
        let address = if address.contains("://") { address } else { format!("tcp://{address}") };
        let address = Address::parse("fluentd-address", &address, PORT, access)?;
        if address.is_datagram() {
            return Err(LogDriverError::Options(
                "fluentd-address must start with tcp:// or unix://".to_owned(),
            ));
        }
        // Accept and ignore this option: `non-blocking` mode is already asynchronous.
        options.take_flag("fluentd-async")?;
        let mut fields = options.take_extra(container);
        fields.insert("container_id".to_owned(), container.id.clone());
        fields.insert("container_name".to_owned(), format!("/{}", container.docker_name));
        Ok(Self {
            socket: Socket::new(address, access),
            requests_ack: options.take_flag("fluentd-request-ack")?,
            tag: options.take_tag(container, "{{.ID}}")?,
            fields,
            has_sub_second_precision: options.take_flag("fluentd-sub-second-precision")?,
        })
    }

    fn request(&self, batch: &[Message], chunk: Option<&str>) -> Result<Vec<u8>, LogDriverError> {
        let entry = |message: &Message| {
            let mut record = self.fields.clone();
            let source = if message.source == LogSource::Stderr { "stderr" } else { "stdout" };
            record.insert("source".to_owned(), source.to_owned());
            record.insert("log".to_owned(), message.text.clone());
            (
                EventTime { at_ms: message.at_ms, has_sub_second_precision: self.has_sub_second_precision },
                record,
            )
        };
        let entries: Vec<_> = batch.iter().map(entry).collect();
        let settings = ForwardOptions { size: entries.len(), chunk };
        rmp_serde::to_vec_named(&(&self.tag, entries, settings))
            .map_err(|error| LogDriverError::Rejected(error.to_string()))
    }
}

#[async_trait::async_trait]
impl Destination for Fluentd {
    fn limits(&self) -> Limits {
        Limits {
            messages_max: 1000,
            batch_bytes_max: 1 << 20,
            overhead_bytes: 0,
            text_bytes_max: 256 << 10,
            span_ms_max: u64::MAX,
            batch_delay: Duration::from_millis(100),
        }
    }

    async fn prepare(&mut self) -> Result<(), LogDriverError> {
        self.socket.connect().await
    }

    async fn send(&mut self, batch: &[Message]) -> Result<u64, LogDriverError> {
        let chunk = self.requests_ack.then(|| STANDARD.encode(rand::random::<[u8; 16]>()));
        self.socket.send(&self.request(batch, chunk.as_deref())?).await?;
        let Some(chunk) = chunk else { return Ok(0) };
        // The acknowledgement is a small map with the chunk ID, which arrives in one read.
        let mut response = [0; 256];
        let read = self.socket.receive(&mut response).await?;
        match rmp_serde::from_slice::<Ack>(&response[..read]) {
            Ok(Ack { ack }) if ack == chunk => Ok(0),
            _ => Err(LogDriverError::Unavailable(
                "Fluentd did not acknowledge the batch that was sent".to_owned(),
            )),
        }
    }
}
