use barque_model::{TargetHealth, TaskId};
use barque_model_codec::id::id;
use barque_model_codec::{DecodeError, FromProto, ToProto};
use barque_proto::log::v1 as log;
use barque_state::command::{ReleaseDrain, SetTargetHealth};

use crate::marker::Replicated;

impl ToProto<Replicated> for ReleaseDrain {
    type Proto = log::ReleaseDrain;

    fn to_proto(&self) -> log::ReleaseDrain {
        log::ReleaseDrain { tasks: self.tasks.iter().map(ToString::to_string).collect() }
    }
}

impl FromProto<Replicated> for ReleaseDrain {
    type Proto = log::ReleaseDrain;

    fn from_proto(proto: log::ReleaseDrain) -> Result<Self, DecodeError> {
        Ok(Self { tasks: proto.tasks.iter().map(|task| id(task, "task")).collect::<Result<_, _>>()? })
    }
}

impl ToProto<Replicated> for SetTargetHealth {
    type Proto = log::SetTargetHealth;

    fn to_proto(&self) -> log::SetTargetHealth {
        let encode = |(task, health): &(TaskId, TargetHealth)| log::TaskTargetHealth {
            task: task.to_string(),
            health: health.to_proto(),
        };
        log::SetTargetHealth { tasks: self.tasks.iter().map(encode).collect() }
    }
}

impl FromProto<Replicated> for SetTargetHealth {
    type Proto = log::SetTargetHealth;

    fn from_proto(proto: log::SetTargetHealth) -> Result<Self, DecodeError> {
        let decode = |entry: log::TaskTargetHealth| {
            Ok((id(&entry.task, "task")?, TargetHealth::from_proto(entry.health)?))
        };
        Ok(Self { tasks: proto.tasks.into_iter().map(decode).collect::<Result<_, DecodeError>>()? })
    }
}
