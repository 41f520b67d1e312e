//! Encoding of the resource store's rows, which both commits and snapshots contain.

use std::sync::Arc;

use barque_model_codec::convert::required;
use barque_model_codec::{DecodeError, FromProto, ToProto};
use barque_proto::snapshot::v1 as snapshot;
use barque_proto::types::v1 as wire;
use barque_state::store::{IndexEntry, Key, OnDelete, Reference, Row, VersionedRow};

use crate::marker::Replicated;

impl ToProto<Replicated> for Key {
    type Proto = wire::RowKey;

    fn to_proto(&self) -> wire::RowKey {
        wire::RowKey { kind: self.kind.clone(), id: self.id.clone() }
    }
}

impl FromProto<Replicated> for Key {
    type Proto = wire::RowKey;

    fn from_proto(proto: wire::RowKey) -> Result<Self, DecodeError> {
        Ok(Self { kind: proto.kind, id: proto.id })
    }
}

impl ToProto<Replicated> for Row {
    type Proto = wire::Row;

    fn to_proto(&self) -> wire::Row {
        let index = |entry: &IndexEntry| wire::IndexEntry {
            name: entry.name.clone(),
            value: entry.value.clone(),
            unique: entry.is_unique,
        };
        let reference = |reference: &Reference| wire::RowReference {
            target: Some(reference.target.to_proto()),
            cascade: match reference.on_delete {
                OnDelete::Restrict => false,
                OnDelete::Cascade => true,
            },
        };
        wire::Row {
            key: Some(self.key.to_proto()),
            body: self.body.clone().into(),
            secret: self.secret.clone().into(),
            tags: self.tags.to_proto(),
            indexes: self.indexes.iter().map(index).collect(),
            references: self.references.iter().map(reference).collect(),
            owner: self.owner.clone(),
        }
    }
}

impl FromProto<Replicated> for Row {
    type Proto = wire::Row;

    fn from_proto(proto: wire::Row) -> Result<Self, DecodeError> {
        let index = |wire::IndexEntry { name, value, unique }| IndexEntry { name, value, is_unique: unique };
        let reference = |wire::RowReference { target, cascade }| {
            let on_delete = if cascade { OnDelete::Cascade } else { OnDelete::Restrict };
            Ok(Reference { target: required(target, "target")?, on_delete })
        };
        Ok(Self {
            key: required(proto.key, "key")?,
            body: proto.body.into(),
            secret: proto.secret.into(),
            tags: Vec::from_proto(proto.tags)?,
            indexes: proto.indexes.into_iter().map(index).collect(),
            references: proto.references.into_iter().map(reference).collect::<Result<_, DecodeError>>()?,
            owner: proto.owner,
        })
    }
}

impl ToProto<Replicated> for VersionedRow {
    type Proto = snapshot::VersionedRow;

    fn to_proto(&self) -> snapshot::VersionedRow {
        snapshot::VersionedRow { version: self.version, row: Some(self.row.to_proto()) }
    }
}

impl FromProto<Replicated> for VersionedRow {
    type Proto = snapshot::VersionedRow;

    fn from_proto(proto: snapshot::VersionedRow) -> Result<Self, DecodeError> {
        Ok(Self { version: proto.version, row: Arc::new(required(proto.row, "row")?) })
    }
}
