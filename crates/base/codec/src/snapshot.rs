//! Snapshot encoding: a header followed by one record per value, each length-prefixed.

use std::io::{self, BufReader, Read, Write};
use std::sync::Arc;

use barque_model::id::ServiceKey;
use barque_model::{AuditHead, Timestamp};
use barque_model_codec::convert::required;
use barque_model_codec::{DecodeError, FromProto, ToProto};
use barque_proto::snapshot::v1 as wire;
use barque_proto::snapshot::v1::record::Value;
use barque_state::StateParts;
use prost::Message;
use thiserror::Error;

use crate::feature_level;
use crate::marker::Replicated;

mod read;

/// Version of the message sequence. New fields and record kinds do not require a new version.
const FORMAT: u32 = 1;

/// Maximum message size, which guards against a corrupt length prefix. The largest real messages (a service
/// with its events, a request with thousands of tasks) are far smaller.
const MESSAGE_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// An error writing or reading a snapshot. A master that cannot read its snapshot halts, because it has no
/// state to continue from.
#[derive(Debug, Error)]
pub enum SnapshotError {
    /// Reading or writing failed.
    #[error("snapshot I/O failed: {0}")]
    Io(#[from] io::Error),
    /// The format version is from a later release.
    #[error("snapshot format {0} is not supported by this release (supported format: {FORMAT})")]
    UnknownFormat(u32),
    /// The state is at a feature level that this release does not support.
    #[error("snapshot is at feature level {0}, which this release does not support")]
    UnsupportedLevel(u32),
    /// The header or a record cannot be decoded.
    #[error("failed to decode snapshot message {number}: {source}")]
    Message {
        /// Position of the message: 0 for the header, then records from 1.
        number: u64,
        /// The decoding error.
        source: DecodeError,
    },
    /// The snapshot is truncated, has trailing data, or contains an out-of-bounds length.
    #[error("snapshot is corrupt: {0}")]
    Damaged(&'static str),
}

impl SnapshotError {
    /// Returns whether a later release may be able to read the snapshot.
    #[must_use]
    pub const fn needs_upgrade(&self) -> bool {
        match self {
            Self::UnknownFormat(_) | Self::UnsupportedLevel(_) => true,
            Self::Message { source, .. } => source.needs_upgrade(),
            Self::Io(_) | Self::Damaged(_) => false,
        }
    }
}

/// Writes a snapshot of the state, holding one record in memory at a time.
///
/// # Errors
///
/// Returns [`SnapshotError::Io`] if `writer` fails, and [`SnapshotError::Damaged`] if a value exceeds the
/// maximum record size.
pub fn encode_snapshot(parts: &StateParts, writer: &mut dyn Write) -> Result<(), SnapshotError> {
    let mut buffer = Vec::new();
    let header = wire::Header {
        format: FORMAT,
        feature_level: parts.feature_level,
        last_applied: parts.last_applied,
        now_ms: parts.now.0,
        digest: parts.digest,
        record_count: records(parts).map(|_| 1_u64).sum(),
    };
    write_message(&header, &mut buffer, writer)?;
    for record in records(parts) {
        write_message(&wire::Record { value: Some(record()) }, &mut buffer, writer)?;
    }
    Ok(writer.flush()?)
}

/// Reads a snapshot written by [`encode_snapshot`], consuming `reader` to its end.
///
/// The state digest is computed over entries, not values, so it cannot be recomputed from a snapshot. It is
/// carried over and verified by the next digest check between masters. Checksums are in the enclosing file.
///
/// # Errors
///
/// Returns a [`SnapshotError`] if reading fails, or if any part is corrupt or unknown to this release.
pub fn decode_snapshot(reader: &mut dyn Read) -> Result<StateParts, SnapshotError> {
    let mut reader = BufReader::with_capacity(64 * 1024, reader);
    let header = read::header(&mut reader)?;
    if header.format != FORMAT {
        return Err(SnapshotError::UnknownFormat(header.format));
    }
    if !feature_level::supports(header.feature_level) {
        return Err(SnapshotError::UnsupportedLevel(header.feature_level));
    }
    let mut parts = StateParts {
        now: Timestamp(header.now_ms),
        last_applied: header.last_applied,
        feature_level: header.feature_level,
        digest: header.digest,
        ..StateParts::default()
    };
    read::records(&mut reader, header.record_count, &mut parts)?;
    match reader.read(&mut [0])? {
        0 => Ok(parts),
        _ => Err(SnapshotError::Damaged("trailing data after the last record")),
    }
}

/// Returns one closure per value. Messages are built lazily, so they are never all in memory at once.
fn records(parts: &StateParts) -> impl Iterator<Item = Box<dyn FnOnce() -> Value + '_>> {
    fn lazy_records<'a, Marker: 'a, T: ToProto<Marker> + 'a>(
        values: impl IntoIterator<Item = &'a T> + 'a,
        wrap: fn(T::Proto) -> Value,
    ) -> impl Iterator<Item = Box<dyn FnOnce() -> Value + 'a>> {
        values
            .into_iter()
            .map(move |value| Box::new(move || wrap(value.to_proto())) as Box<dyn FnOnce() -> Value + 'a>)
    }
    lazy_records(parts.clusters.iter().map(|value| &**value), Value::Cluster)
        .chain(lazy_records(parts.capacity_providers.iter().map(|value| &**value), Value::CapacityProvider))
        .chain(lazy_records(
            parts.deleted_capacity_providers.iter().map(|value| &**value),
            Value::DeletedCapacityProvider,
        ))
        .chain(lazy_records(parts.task_definitions.iter().map(|value| &**value), Value::TaskDefinition))
        .chain(lazy_records(&parts.last_revisions, Value::LastRevision))
        .chain(lazy_records(parts.instances.iter().map(|value| &**value), Value::Instance))
        .chain(lazy_records(parts.tasks.iter().map(|value| &**value), Value::Task))
        .chain(lazy_records(parts.services.iter().map(|value| &**value), Value::Service))
        .chain(lazy_records(&parts.closed_services, Value::ClosedService))
        .chain(lazy_records(&parts.tokens, Value::Token))
        .chain(lazy_records(&parts.requests, Value::Request))
        .chain(lazy_records(&parts.account_settings, Value::AccountSetting))
        .chain(lazy_records([&parts.network], Value::Network))
        .chain(lazy_records(parts.security_groups.iter().map(|value| &**value), Value::SecurityGroup))
        .chain(lazy_records(parts.alarms.iter().map(|value| &**value), Value::Alarm))
        .chain(lazy_records(&parts.revocations, Value::Revocation))
        .chain(lazy_records(parts.volumes.iter().map(|value| &**value), Value::Volume))
        .chain(lazy_records(&parts.rows, Value::Row))
        .chain(lazy_records(
            Some(&parts.audit).filter(|head| **head != AuditHead::default()),
            Value::AuditHead,
        ))
}

/// Inserts one decoded value into the state parts.
type Insertion = Box<dyn FnOnce(&mut StateParts) + Send>;

/// The inverse of [`records`] for one value. All expensive work happens here, so that the insertion is cheap.
fn decode_value(value: Value) -> Result<Insertion, DecodeError> {
    fn owned<Marker, T: FromProto<Marker> + Send + 'static>(
        proto: T::Proto,
        add: fn(&mut StateParts, T),
    ) -> Result<Insertion, DecodeError> {
        let value = T::from_proto(proto)?;
        Ok(Box::new(move |parts| add(parts, value)))
    }
    fn shared<Marker, T: FromProto<Marker> + Send + Sync + 'static>(
        proto: T::Proto,
        collection: fn(&mut StateParts) -> &mut Vec<Arc<T>>,
    ) -> Result<Insertion, DecodeError> {
        let value = Arc::new(T::from_proto(proto)?);
        Ok(Box::new(move |parts| collection(parts).push(value)))
    }
    match value {
        Value::Cluster(proto) => shared(proto, |parts| &mut parts.clusters),
        Value::CapacityProvider(proto) => shared(proto, |parts| &mut parts.capacity_providers),
        Value::DeletedCapacityProvider(proto) => shared(proto, |parts| &mut parts.deleted_capacity_providers),
        Value::TaskDefinition(proto) => shared(proto, |parts| &mut parts.task_definitions),
        Value::LastRevision(proto) => owned(proto, |parts, value| parts.last_revisions.push(value)),
        Value::Instance(proto) => shared(proto, |parts| &mut parts.instances),
        Value::Task(proto) => shared(proto, |parts| &mut parts.tasks),
        Value::Service(proto) => shared(proto, |parts| &mut parts.services),
        Value::ClosedService(proto) => owned(proto, |parts, value| parts.closed_services.push(value)),
        Value::Token(proto) => owned(proto, |parts, value| parts.tokens.push(value)),
        Value::Request(proto) => owned(proto, |parts, value| parts.requests.push(value)),
        Value::Alarm(proto) => shared(proto, |parts| &mut parts.alarms),
        Value::Revocation(proto) => owned(proto, |parts, value| parts.revocations.push(value)),
        Value::Volume(proto) => shared(proto, |parts| &mut parts.volumes),
        Value::Row(proto) => owned(proto, |parts, value| parts.rows.push(value)),
        Value::AuditHead(proto) => owned(proto, |parts, value| parts.audit = value),
        Value::AccountSetting(proto) => owned(proto, |parts, value| parts.account_settings.push(value)),
        Value::SecurityGroup(proto) => shared(proto, |parts| &mut parts.security_groups),
        Value::Network(proto) => owned(proto, |parts, value| parts.network = value),
    }
}

impl ToProto<Replicated> for (Timestamp, ServiceKey) {
    type Proto = wire::ClosedService;

    fn to_proto(&self) -> wire::ClosedService {
        wire::ClosedService { service: Some(self.1.to_proto()), closed_at_ms: self.0.0 }
    }
}

impl FromProto<Replicated> for (Timestamp, ServiceKey) {
    type Proto = wire::ClosedService;

    fn from_proto(proto: wire::ClosedService) -> Result<Self, DecodeError> {
        Ok((Timestamp(proto.closed_at_ms), required(proto.service, "service")?))
    }
}

fn write_message(
    message: &impl Message,
    buffer: &mut Vec<u8>,
    writer: &mut dyn Write,
) -> Result<(), SnapshotError> {
    buffer.clear();
    let length = message.encoded_len() as u64;
    if length > MESSAGE_BYTES_MAX {
        return Err(SnapshotError::Damaged("a value exceeds the maximum record size"));
    }
    prost::encoding::encode_varint(length, buffer);
    message.encode_raw(buffer);
    Ok(writer.write_all(buffer)?)
}
