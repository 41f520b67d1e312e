use barque_model::{InstanceId, LaunchType, PlacementRules, StopCode, TaskId, Timestamp};
use barque_model_codec::DecodeError;
use barque_model_codec::FromProto;
use barque_model_codec::ToProto;
use barque_model_codec::convert::{parse_enum, required};
use barque_model_codec::id::{self, id};
use barque_model_codec::task::service_to_proto;
use barque_proto::log::v1 as log;
use barque_state::command::{
    ClientToken, CompleteCall, NewTask, PlaceTasks, ProtectTasks, PurgeStoppedTasks, ReportTasks, StartTasks,
    StopTasks,
};

use crate::marker::Replicated;

impl ToProto<Replicated> for StartTasks {
    type Proto = log::StartTasks;

    fn to_proto(&self) -> log::StartTasks {
        log::StartTasks {
            cluster: self.cluster.to_string(),
            tasks: self.tasks.to_proto(),
            token: self.token.to_proto(),
        }
    }
}

impl FromProto<Replicated> for StartTasks {
    type Proto = log::StartTasks;

    fn from_proto(proto: log::StartTasks) -> Result<Self, DecodeError> {
        Ok(Self {
            cluster: id(&proto.cluster, "cluster")?,
            tasks: Vec::from_proto(proto.tasks)?,
            token: Option::from_proto(proto.token)?,
        })
    }
}

impl ToProto<Replicated> for NewTask {
    type Proto = log::NewTask;

    fn to_proto(&self) -> log::NewTask {
        let (service, deployment) = service_to_proto(self.service.as_ref());
        log::NewTask {
            id: self.id.to_string(),
            instance: id::optional_text(self.instance.as_ref()),
            family: self.definition.family.to_string(),
            revision: self.definition.revision,
            overrides: Some(self.overrides.to_proto()),
            group: self.group.clone(),
            started_by: self.started_by.clone(),
            service,
            deployment,
            launch_type: self.launch_type.as_str().to_owned(),
            tags: self.tags.to_proto(),
            distinct_instance: self.distinct_instance,
            capacity_provider: id::optional_text(self.capacity_provider.as_ref()),
            placement_constraints: self.placement.constraints.to_proto(),
            placement_strategy: self.placement.strategy.to_proto(),
            enable_execute_command: self.enable_execute_command,
            network: self.network.to_proto(),
        }
    }
}

impl FromProto<Replicated> for NewTask {
    type Proto = log::NewTask;

    fn from_proto(proto: log::NewTask) -> Result<Self, DecodeError> {
        Ok(Self {
            id: id(&proto.id, "task")?,
            instance: id::optional(&proto.instance, "instance")?,
            definition: id::task_definition(&proto.family, proto.revision)?,
            overrides: required(proto.overrides, "overrides")?,
            group: proto.group,
            started_by: proto.started_by,
            service: id::owning_service(&proto.service, proto.deployment)?,
            launch_type: parse_enum(&proto.launch_type, "launch_type", LaunchType::parse)?,
            tags: Vec::from_proto(proto.tags)?,
            enable_execute_command: proto.enable_execute_command,
            distinct_instance: proto.distinct_instance,
            capacity_provider: id::optional(&proto.capacity_provider, "capacity_provider")?,
            placement: PlacementRules {
                constraints: Vec::from_proto(proto.placement_constraints)?,
                strategy: Vec::from_proto(proto.placement_strategy)?,
            },
            network: Option::from_proto(proto.network)?,
        })
    }
}

impl ToProto<Replicated> for PlaceTasks {
    type Proto = log::PlaceTasks;

    fn to_proto(&self) -> log::PlaceTasks {
        let place = |(task, instance): &(TaskId, InstanceId)| log::TaskPlacement {
            task: task.to_string(),
            instance: instance.to_string(),
        };
        log::PlaceTasks {
            cluster: self.cluster.to_string(),
            placements: self.placements.iter().map(place).collect(),
        }
    }
}

impl FromProto<Replicated> for PlaceTasks {
    type Proto = log::PlaceTasks;

    fn from_proto(proto: log::PlaceTasks) -> Result<Self, DecodeError> {
        let place =
            |place: log::TaskPlacement| Ok((id(&place.task, "task")?, id(&place.instance, "instance")?));
        Ok(Self {
            cluster: id(&proto.cluster, "cluster")?,
            placements: proto.placements.into_iter().map(place).collect::<Result<_, DecodeError>>()?,
        })
    }
}

impl ToProto<Replicated> for ClientToken {
    type Proto = log::ClientToken;

    fn to_proto(&self) -> log::ClientToken {
        log::ClientToken {
            token: self.token.clone(),
            parameters_digest: self.parameters_digest.to_be_bytes().to_vec().into(),
        }
    }
}

impl FromProto<Replicated> for ClientToken {
    type Proto = log::ClientToken;

    fn from_proto(proto: log::ClientToken) -> Result<Self, DecodeError> {
        Ok(Self {
            token: proto.token,
            parameters_digest: id::number(&proto.parameters_digest, "parameters_digest")?,
        })
    }
}

impl ToProto<Replicated> for CompleteCall {
    type Proto = log::CompleteCall;

    fn to_proto(&self) -> log::CompleteCall {
        let Self { token, tasks, failures } = self;
        log::CompleteCall {
            token: token.clone(),
            tasks: id::to_strings(tasks),
            failures: failures.to_proto(),
        }
    }
}

impl FromProto<Replicated> for CompleteCall {
    type Proto = log::CompleteCall;

    fn from_proto(proto: log::CompleteCall) -> Result<Self, DecodeError> {
        Ok(Self {
            token: proto.token,
            tasks: id::tasks(&proto.tasks, "tasks")?,
            failures: Vec::from_proto(proto.failures)?,
        })
    }
}

impl ToProto<Replicated> for StopTasks {
    type Proto = log::StopTasks;

    fn to_proto(&self) -> log::StopTasks {
        log::StopTasks {
            cluster: self.cluster.to_string(),
            tasks: id::to_strings(&self.tasks),
            stop_code: self.stop_code.as_str().to_owned(),
            reason: self.reason.clone(),
        }
    }
}

impl FromProto<Replicated> for StopTasks {
    type Proto = log::StopTasks;

    fn from_proto(proto: log::StopTasks) -> Result<Self, DecodeError> {
        Ok(Self {
            cluster: id(&proto.cluster, "cluster")?,
            tasks: id::tasks(&proto.tasks, "tasks")?,
            stop_code: parse_enum(&proto.stop_code, "stop_code", StopCode::parse)?,
            reason: proto.reason,
        })
    }
}

impl ToProto<Replicated> for ProtectTasks {
    type Proto = log::ProtectTasks;

    fn to_proto(&self) -> log::ProtectTasks {
        log::ProtectTasks {
            cluster: self.cluster.to_string(),
            tasks: id::to_strings(&self.tasks),
            duration_ms: self.duration_ms,
        }
    }
}

impl FromProto<Replicated> for ProtectTasks {
    type Proto = log::ProtectTasks;

    fn from_proto(proto: log::ProtectTasks) -> Result<Self, DecodeError> {
        Ok(Self {
            cluster: id(&proto.cluster, "cluster")?,
            tasks: id::tasks(&proto.tasks, "tasks")?,
            duration_ms: proto.duration_ms,
        })
    }
}

impl ToProto<Replicated> for ReportTasks {
    type Proto = log::ReportTasks;

    fn to_proto(&self) -> log::ReportTasks {
        log::ReportTasks { instance: self.instance.to_string(), reports: self.reports.to_proto() }
    }
}

impl FromProto<Replicated> for ReportTasks {
    type Proto = log::ReportTasks;

    fn from_proto(proto: log::ReportTasks) -> Result<Self, DecodeError> {
        Ok(Self { instance: id(&proto.instance, "instance")?, reports: Vec::from_proto(proto.reports)? })
    }
}

impl ToProto<Replicated> for PurgeStoppedTasks {
    type Proto = log::PurgeStoppedTasks;

    fn to_proto(&self) -> log::PurgeStoppedTasks {
        log::PurgeStoppedTasks { stopped_before_ms: self.stopped_before.0, count_max: self.count_max }
    }
}

impl FromProto<Replicated> for PurgeStoppedTasks {
    type Proto = log::PurgeStoppedTasks;

    fn from_proto(proto: log::PurgeStoppedTasks) -> Result<Self, DecodeError> {
        Ok(Self { stopped_before: Timestamp(proto.stopped_before_ms), count_max: proto.count_max })
    }
}
