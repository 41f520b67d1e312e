use barque_model::{AuditHead, AuditRecord, ChainedRecord, Timestamp};
use barque_proto::types::v1 as wire;

use crate::convert::{FromProto, ToProto};
use crate::error::DecodeError;

impl ToProto for AuditRecord {
    type Proto = wire::AuditRecord;

    fn to_proto(&self) -> wire::AuditRecord {
        let Self { at, principal, source, action, resources, outcome, master, count } = self.clone();
        wire::AuditRecord { at_ms: at.0, principal, source, action, resources, outcome, master, count }
    }
}

impl FromProto for AuditRecord {
    type Proto = wire::AuditRecord;

    fn from_proto(proto: wire::AuditRecord) -> Result<Self, DecodeError> {
        let wire::AuditRecord { at_ms, principal, source, action, resources, outcome, master, count } = proto;
        Ok(Self { at: Timestamp(at_ms), principal, source, action, resources, outcome, master, count })
    }
}

impl ToProto for AuditHead {
    type Proto = wire::AuditHead;

    fn to_proto(&self) -> wire::AuditHead {
        wire::AuditHead { count: self.count, digest: self.digest.to_vec().into() }
    }
}

impl FromProto for AuditHead {
    type Proto = wire::AuditHead;

    fn from_proto(proto: wire::AuditHead) -> Result<Self, DecodeError> {
        Ok(Self { count: proto.count, digest: digest(&proto.digest, "digest")? })
    }
}

impl ToProto for ChainedRecord {
    type Proto = wire::ChainedRecord;

    fn to_proto(&self) -> wire::ChainedRecord {
        let previous = self.previous.to_vec().into();
        let record = Some(self.record.to_proto());
        wire::ChainedRecord { number: self.number, previous, record, is_detached: self.is_detached }
    }
}

impl FromProto for ChainedRecord {
    type Proto = wire::ChainedRecord;

    fn from_proto(proto: wire::ChainedRecord) -> Result<Self, DecodeError> {
        let previous = digest(&proto.previous, "previous")?;
        let record = proto.record.ok_or(DecodeError::Missing { field: "record" })?;
        let record = AuditRecord::from_proto(record)?;
        Ok(Self { number: proto.number, previous, record, is_detached: proto.is_detached })
    }
}

fn digest(bytes: &[u8], field: &'static str) -> Result<[u8; 32], DecodeError> {
    bytes.try_into().map_err(|_| DecodeError::corrupt(field, "expected 32 bytes"))
}
