//! Snapshots of the state: a header, then one record per value, each with its length before it.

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

/// Version of the form below: which messages come in which order. Fields and kinds of records need no new one.
const FORMAT: u32 = 1;

/// Longest message. The largest real ones (a service with its events, a request of thousands of tasks) stay far below;
/// the bound keeps a damaged length from being believed.
const MESSAGE_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// A snapshot that cannot be written or read. Whoever reads one halts: there is no state to go on with.
#[derive(Debug, Error)]
pub enum SnapshotError {
    /// Reading or writing failed.
    #[error("snapshot: {0}")]
    Io(#[from] io::Error),
    /// The form is of a later release.
    #[error("snapshot format {0} is not known to this release (it knows {FORMAT})")]
    UnknownFormat(u32),
    /// The state is at a level that this release does not support.
    #[error("snapshot is at feature level {0}, which this release does not support")]
    UnsupportedLevel(u32),
    /// Header or record cannot be read.
    #[error("snapshot, message {number}: {source}")]
    Message {
        /// 0 for the header, then records from 1.
        number: u64,
        /// What is wrong.
        source: DecodeError,
    },
    /// It is cut short, goes on after its end, or a length in it is out of bounds.
    #[error("snapshot is damaged: {0}")]
    Damaged(&'static str),
}

impl SnapshotError {
    /// Whether a later release would understand it.
    #[must_use]
    pub const fn needs_upgrade(&self) -> bool {
        match self {
            Self::UnknownFormat(_) | Self::UnsupportedLevel(_) => true,
            Self::Message { source, .. } => source.needs_upgrade(),
            Self::Io(_) | Self::Damaged(_) => false,
        }
    }
}

/// Writes a state. One record is in memory at a time.
///
/// # Errors
/// [`SnapshotError::Io`] from `writer`; [`SnapshotError::Damaged`] for a value too large to be read again.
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

/// Reads a state that [`encode_snapshot`] wrote, up to the end of `reader`.
///
/// The digest folds entries, not values, and so cannot be computed again from a snapshot: it is carried over, and the
/// next comparison between masters tells whether it was true. The file around the snapshot has the checksums.
///
/// # Errors
/// [`SnapshotError`] for anything that is not wholly understood.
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
        _ => Err(SnapshotError::Damaged("it goes on after its last record")),
    }
}

/// One closure per value: made when written, so that the messages of all values are never in memory at once.
fn records(parts: &StateParts) -> impl Iterator<Item = Box<dyn FnOnce() -> Value + '_>> {
    fn each<'a, Marker: 'a, T: ToProto<Marker> + 'a>(
        values: impl IntoIterator<Item = &'a T> + 'a,
        wrap: fn(T::Proto) -> Value,
    ) -> impl Iterator<Item = Box<dyn FnOnce() -> Value + 'a>> {
        values
            .into_iter()
            .map(move |value| Box::new(move || wrap(value.to_proto())) as Box<dyn FnOnce() -> Value + 'a>)
    }
    each(parts.clusters.iter().map(|value| &**value), Value::Cluster)
        .chain(each(parts.capacity_providers.iter().map(|value| &**value), Value::CapacityProvider))
        .chain(each(parts.task_definitions.iter().map(|value| &**value), Value::TaskDefinition))
        .chain(each(&parts.last_revisions, Value::LastRevision))
        .chain(each(parts.instances.iter().map(|value| &**value), Value::Instance))
        .chain(each(parts.tasks.iter().map(|value| &**value), Value::Task))
        .chain(each(parts.services.iter().map(|value| &**value), Value::Service))
        .chain(each(&parts.closed_services, Value::ClosedService))
        .chain(each(&parts.tokens, Value::Token))
        .chain(each(&parts.requests, Value::Request))
        .chain(each(&parts.account_settings, Value::AccountSetting))
        .chain(each([&parts.network], Value::Network))
        .chain(each(parts.security_groups.iter().map(|value| &**value), Value::SecurityGroup))
        .chain(each(parts.alarms.iter().map(|value| &**value), Value::Alarm))
        .chain(each(parts.users.iter().map(|value| &**value), Value::User))
        .chain(each(parts.policies.iter().map(|value| &**value), Value::Policy))
        .chain(each(&parts.revocations, Value::Revocation))
        .chain(each(Some(&parts.audit).filter(|head| **head != AuditHead::default()), Value::AuditHead))
}

/// Puts one value where it belongs.
type Addition = Box<dyn FnOnce(&mut StateParts) + Send>;

/// The reverse of [`records`] for one value: all that takes time happens here, and not when it is added.
fn addition(value: Value) -> Result<Addition, DecodeError> {
    fn one<Marker, T: FromProto<Marker> + Send + 'static>(
        proto: T::Proto,
        add: fn(&mut StateParts, T),
    ) -> Result<Addition, DecodeError> {
        let value = T::from_proto(proto)?;
        Ok(Box::new(move |parts| add(parts, value)))
    }
    fn shared<Marker, T: FromProto<Marker> + Send + Sync + 'static>(
        proto: T::Proto,
        all: fn(&mut StateParts) -> &mut Vec<Arc<T>>,
    ) -> Result<Addition, DecodeError> {
        let value = Arc::new(T::from_proto(proto)?);
        Ok(Box::new(move |parts| all(parts).push(value)))
    }
    match value {
        Value::Cluster(proto) => shared(proto, |parts| &mut parts.clusters),
        Value::CapacityProvider(proto) => shared(proto, |parts| &mut parts.capacity_providers),
        Value::TaskDefinition(proto) => shared(proto, |parts| &mut parts.task_definitions),
        Value::LastRevision(proto) => one(proto, |parts, value| parts.last_revisions.push(value)),
        Value::Instance(proto) => shared(proto, |parts| &mut parts.instances),
        Value::Task(proto) => shared(proto, |parts| &mut parts.tasks),
        Value::Service(proto) => shared(proto, |parts| &mut parts.services),
        Value::ClosedService(proto) => one(proto, |parts, value| parts.closed_services.push(value)),
        Value::Token(proto) => one(proto, |parts, value| parts.tokens.push(value)),
        Value::Request(proto) => one(proto, |parts, value| parts.requests.push(value)),
        Value::Alarm(proto) => shared(proto, |parts| &mut parts.alarms),
        Value::User(proto) => shared(proto, |parts| &mut parts.users),
        Value::Policy(proto) => shared(proto, |parts| &mut parts.policies),
        Value::Revocation(proto) => one(proto, |parts, value| parts.revocations.push(value)),
        Value::AuditHead(proto) => one(proto, |parts, value| parts.audit = value),
        Value::AccountSetting(proto) => one(proto, |parts, value| parts.account_settings.push(value)),
        Value::SecurityGroup(proto) => shared(proto, |parts| &mut parts.security_groups),
        Value::Network(proto) => one(proto, |parts, value| parts.network = value),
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
        return Err(SnapshotError::Damaged("a value is larger than a record may be"));
    }
    prost::encoding::encode_varint(length, buffer);
    message.encode_raw(buffer);
    Ok(writer.write_all(buffer)?)
}
