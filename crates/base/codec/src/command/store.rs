use std::sync::Arc;

use barque_model_codec::convert::required;
use barque_model_codec::{DecodeError, FromProto, ToProto};
use barque_proto::log::v1 as log;
use barque_proto::log::v1::row_condition::Selector as WireSelector;
use barque_proto::log::v1::row_write::Write as WireWrite;
use barque_state::command::CommitWith;
use barque_state::store::{Commit, Condition, Key, Selector, Write};

use super::conditional::{nest, unnest};
use crate::marker::Replicated;

impl ToProto<Replicated> for Commit {
    type Proto = log::Commit;

    fn to_proto(&self) -> log::Commit {
        log::Commit {
            level: self.level,
            conditions: self.conditions.to_proto(),
            writes: self.writes.to_proto(),
        }
    }
}

impl FromProto<Replicated> for Commit {
    type Proto = log::Commit;

    fn from_proto(proto: log::Commit) -> Result<Self, DecodeError> {
        let log::Commit { level, conditions, writes } = proto;
        Ok(Self { level, conditions: Vec::from_proto(conditions)?, writes: Vec::from_proto(writes)? })
    }
}

impl ToProto<Replicated> for CommitWith {
    type Proto = log::CommitWith;

    fn to_proto(&self) -> log::CommitWith {
        log::CommitWith { commit: Some(self.commit.to_proto()), entry: Some(nest(&self.command)) }
    }
}

impl FromProto<Replicated> for CommitWith {
    type Proto = log::CommitWith;

    fn from_proto(proto: log::CommitWith) -> Result<Self, DecodeError> {
        let log::CommitWith { commit, entry } = proto;
        let command = unnest(entry, "CommitWith")?;
        Ok(Self { commit: required(commit, "commit")?, command })
    }
}

impl ToProto<Replicated> for Condition {
    type Proto = log::RowCondition;

    fn to_proto(&self) -> log::RowCondition {
        let selector = match &self.selector {
            Selector::Key(key) => WireSelector::Key(key.to_proto()),
            Selector::Prefix(prefix) => WireSelector::Prefix(prefix.to_proto()),
            Selector::Index { kind, name, value } => WireSelector::Index(log::IndexSelector {
                kind: kind.clone(),
                name: name.clone(),
                value: value.clone(),
            }),
            Selector::Referrers(key) => WireSelector::Referrers(key.to_proto()),
        };
        log::RowCondition { selector: Some(selector), count: self.count, version: self.version }
    }
}

impl FromProto<Replicated> for Condition {
    type Proto = log::RowCondition;

    fn from_proto(proto: log::RowCondition) -> Result<Self, DecodeError> {
        let selector = match proto.selector.ok_or(DecodeError::UnknownVariant { field: "selector" })? {
            WireSelector::Key(key) => Selector::Key(Key::from_proto(key)?),
            WireSelector::Prefix(prefix) => Selector::Prefix(Key::from_proto(prefix)?),
            WireSelector::Index(log::IndexSelector { kind, name, value }) => {
                Selector::Index { kind, name, value }
            }
            WireSelector::Referrers(key) => Selector::Referrers(Key::from_proto(key)?),
        };
        Ok(Self { selector, count: proto.count, version: proto.version })
    }
}

impl ToProto<Replicated> for Write {
    type Proto = log::RowWrite;

    fn to_proto(&self) -> log::RowWrite {
        let write = match self {
            Self::Put { row, quota } => {
                WireWrite::Put(log::PutRow { row: Some(row.to_proto()), quota: *quota })
            }
            Self::Delete(key) => WireWrite::Delete(key.to_proto()),
        };
        log::RowWrite { write: Some(write) }
    }
}

impl FromProto<Replicated> for Write {
    type Proto = log::RowWrite;

    fn from_proto(proto: log::RowWrite) -> Result<Self, DecodeError> {
        Ok(match proto.write.ok_or(DecodeError::UnknownVariant { field: "write" })? {
            WireWrite::Put(log::PutRow { row, quota }) => {
                Self::Put { row: Arc::new(required(row, "row")?), quota }
            }
            WireWrite::Delete(key) => Self::Delete(Key::from_proto(key)?),
        })
    }
}
