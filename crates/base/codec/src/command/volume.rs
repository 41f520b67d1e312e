use barque_model::VolumeHold;
use barque_model_codec::convert::required;
use barque_model_codec::id::id;
use barque_model_codec::{DecodeError, FromProto, ToProto};
use barque_proto::log::v1 as log;
use barque_proto::log::v1::change_volume::{Change, Create, Delete, Relocate};
use barque_state::command::{ChangeVolume, VolumeChange};

use crate::marker::Replicated;

impl ToProto<Replicated> for ChangeVolume {
    type Proto = log::ChangeVolume;

    fn to_proto(&self) -> log::ChangeVolume {
        let change = match &self.change {
            VolumeChange::Create { home, labels } => {
                Change::Create(Create { home: home.to_string(), labels: labels.clone() })
            }
            VolumeChange::Hold(hold) => Change::Hold(hold.to_proto()),
            VolumeChange::Release { id } => Change::Release(*id),
            VolumeChange::Relocate { id, home, is_new_copy } => {
                Change::Relocate(Relocate { id: *id, home: home.to_string(), new_copy: *is_new_copy })
            }
            VolumeChange::Delete => Change::Delete(Delete {}),
        };
        log::ChangeVolume { key: Some(self.key.to_proto()), change: Some(change) }
    }
}

impl FromProto<Replicated> for ChangeVolume {
    type Proto = log::ChangeVolume;

    fn from_proto(proto: log::ChangeVolume) -> Result<Self, DecodeError> {
        let change = match proto.change.ok_or(DecodeError::Missing { field: "change" })? {
            Change::Create(Create { home, labels }) => {
                VolumeChange::Create { home: id(&home, "home")?, labels }
            }
            Change::Hold(hold) => VolumeChange::Hold(VolumeHold::from_proto(hold)?),
            Change::Release(id) => VolumeChange::Release { id },
            Change::Relocate(relocate) => VolumeChange::Relocate {
                id: relocate.id,
                home: id(&relocate.home, "home")?,
                is_new_copy: relocate.new_copy,
            },
            Change::Delete(Delete {}) => VolumeChange::Delete,
        };
        Ok(Self { key: required(proto.key, "key")?, change })
    }
}
