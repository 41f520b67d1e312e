//! The driver `fluentd`: the forward protocol of Fluentd and Fluent Bit, version 1, in its mode `Forward`.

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

/// Where Fluentd listens on the machine itself.
const LOCAL: &str = "127.0.0.1:24224";
const PORT: u16 = 24224;

pub(crate) struct Fluentd {
    socket: Socket,
    /// Wait until it says that it has a batch.
    asks_for_ack: bool,
    tag: String,
    /// What all records bear.
    fields: BTreeMap<String, String>,
    /// Times have fractions of a second.
    is_exact: bool,
}

/// When something was said, in milliseconds: the protocol has whole seconds as a number, and fractions in an extension of its own.
struct EventTime {
    at_ms: u64,
    is_exact: bool,
}

impl Serialize for EventTime {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let seconds = self.at_ms / 1000;
        if !self.is_exact {
            return serializer.serialize_u64(seconds);
        }
        // Both 32 bits wide, the greatest byte first.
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

/// What tells Fluentd which batch it is to answer for.
#[derive(Serialize)]
struct Settings<'a> {
    size: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    chunk: Option<&'a str>,
}

#[derive(Deserialize)]
struct Ack {
    ack: String,
}

impl Fluentd {
    pub(crate) fn new(options: &mut Options, container: &Container) -> Result<Self, LogDriverError> {
        let address = options.take("fluentd-address").unwrap_or_else(|| LOCAL.to_owned());
        let address = if address.contains("://") { address } else { format!("tcp://{address}") };
        let address = Address::parse("fluentd-address", &address, PORT)?;
        if address.is_datagram() {
            return Err(LogDriverError::Options("fluentd-address begins with tcp:// or unix://".to_owned()));
        }
        // Nothing waits for it in mode `non-blocking`, which is what this asks for.
        options.take_flag("fluentd-async")?;
        let mut fields = options.take_extra(container);
        fields.insert("container_id".to_owned(), container.id.clone());
        fields.insert("container_name".to_owned(), format!("/{}", container.machine_name));
        Ok(Self {
            socket: Socket::new(address),
            asks_for_ack: options.take_flag("fluentd-request-ack")?,
            tag: options.take_tag(container, "{{.ID}}")?,
            fields,
            is_exact: options.take_flag("fluentd-sub-second-precision")?,
        })
    }

    fn request(&self, batch: &[Message], chunk: Option<&str>) -> Result<Vec<u8>, LogDriverError> {
        let entry = |message: &Message| {
            let mut record = self.fields.clone();
            let source = if message.source == LogSource::Stderr { "stderr" } else { "stdout" };
            record.insert("source".to_owned(), source.to_owned());
            record.insert("log".to_owned(), message.text.clone());
            (EventTime { at_ms: message.at_ms, is_exact: self.is_exact }, record)
        };
        let entries: Vec<_> = batch.iter().map(entry).collect();
        let settings = Settings { size: entries.len(), chunk };
        rmp_serde::to_vec_named(&(&self.tag, entries, settings))
            .map_err(|error| LogDriverError::Refused(error.to_string()))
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
            gather: Duration::from_millis(100),
        }
    }

    async fn prepare(&mut self) -> Result<(), LogDriverError> {
        self.socket.connect().await
    }

    async fn send(&mut self, batch: &[Message]) -> Result<u64, LogDriverError> {
        let chunk = self.asks_for_ack.then(|| STANDARD.encode(rand::random::<[u8; 16]>()));
        self.socket.send(&self.request(batch, chunk.as_deref())?).await?;
        let Some(chunk) = chunk else { return Ok(0) };
        // An answer is a map with the chunk's name in it, which comes in one piece.
        let mut answer = [0; 256];
        let read = self.socket.receive(&mut answer).await?;
        match rmp_serde::from_slice::<Ack>(&answer[..read]) {
            Ok(Ack { ack }) if ack == chunk => Ok(0),
            _ => Err(LogDriverError::Unavailable("Fluentd answers for another batch".to_owned())),
        }
    }
}
