//! Command encoding: the dispatch on the command type, and one submodule per aggregate.

mod account_setting;
mod alarm;
mod attribute;
mod audit;
mod capacity_provider;
mod cluster;
mod conditional;
mod deployment_step;
mod instance;
mod master;
mod network;
mod revocation;
mod routing;
mod security_group;
mod service;
mod store;
mod tag;
mod task;
mod task_definition;
mod task_set;
mod volume;

use barque_model_codec::{DecodeError, FromProto, ToProto};
use barque_proto::log::v1 as log;
use barque_state::Command;

use crate::marker::Replicated;

impl ToProto<Replicated> for Command {
    type Proto = log::entry::Command;

    fn to_proto(&self) -> log::entry::Command {
        use log::entry::Command as Wire;
        match self {
            Self::CreateCluster(command) => Wire::CreateCluster(command.to_proto()),
            Self::DeleteCluster(command) => Wire::DeleteCluster(command.to_proto()),
            Self::RegisterTaskDefinition(command) => Wire::RegisterTaskDefinition(command.to_proto()),
            Self::DeregisterTaskDefinition(command) => Wire::DeregisterTaskDefinition(command.to_proto()),
            Self::DeleteTaskDefinition(command) => Wire::DeleteTaskDefinition(command.to_proto()),
            Self::PurgeTaskDefinitions(command) => Wire::PurgeTaskDefinitions(command.to_proto()),
            Self::RegisterInstance(command) => Wire::RegisterInstance(command.to_proto()),
            Self::SetInstanceStatus(command) => Wire::SetInstanceStatus(command.to_proto()),
            Self::SetInstancesConnected(command) => Wire::SetInstancesConnected(command.to_proto()),
            Self::DeregisterInstance(command) => Wire::DeregisterInstance(command.to_proto()),
            Self::StartTasks(command) => Wire::StartTasks(command.to_proto()),
            Self::CompleteCall(command) => Wire::CompleteCall(command.to_proto()),
            Self::PlaceTasks(command) => Wire::PlaceTasks(command.to_proto()),
            Self::UpdateCluster(command) => Wire::UpdateCluster(command.to_proto()),
            Self::CreateCapacityProvider(command) => Wire::CreateCapacityProvider(command.to_proto()),
            Self::UpdateCapacityProvider(command) => Wire::UpdateCapacityProvider(command.to_proto()),
            Self::DeleteCapacityProvider(command) => Wire::DeleteCapacityProvider(command.to_proto()),
            Self::ScaleFleet(command) => Wire::ScaleFleet(command.to_proto()),
            Self::PutAttributes(command) => Wire::PutAttributes(command.to_proto()),
            Self::DeleteAttributes(command) => Wire::DeleteAttributes(command.to_proto()),
            Self::StopTasks(command) => Wire::StopTasks(command.to_proto()),
            Self::ReportTasks(command) => Wire::ReportTasks(command.to_proto()),
            Self::PurgeStoppedTasks(command) => Wire::PurgeStoppedTasks(command.to_proto()),
            Self::CreateService(command) => Wire::CreateService(command.to_proto()),
            Self::UpdateService(command) => Wire::UpdateService(command.to_proto()),
            Self::DeleteService(command) => Wire::DeleteService(command.to_proto()),
            Self::AdvanceDeployment(command) => Wire::AdvanceDeployment(command.to_proto()),
            Self::CloseService(command) => Wire::CloseService(command.to_proto()),
            Self::RecordServiceEvents(command) => Wire::RecordServiceEvents(command.to_proto()),
            Self::CreateTaskSet(command) => Wire::CreateTaskSet(command.to_proto()),
            Self::ScaleTaskSet(command) => Wire::ScaleTaskSet(command.to_proto()),
            Self::PromoteTaskSet(command) => Wire::PromoteTaskSet(command.to_proto()),
            Self::DeleteTaskSet(command) => Wire::DeleteTaskSet(command.to_proto()),
            Self::SetAlarmState(command) => Wire::SetAlarmState(command.to_proto()),
            Self::ChangeTags(command) => Wire::ChangeTags(command.to_proto()),
            Self::SetAccountSetting(command) => Wire::SetAccountSetting(command.to_proto()),
            Self::ProtectTasks(command) => Wire::ProtectTasks(command.to_proto()),
            Self::ReleaseDrain(command) => Wire::ReleaseDrain(command.to_proto()),
            Self::SetTargetHealth(command) => Wire::SetTargetHealth(command.to_proto()),
            Self::SetNetworkRange(command) => Wire::SetNetworkRange(command.to_proto()),
            Self::ChangeNetwork(command) => Wire::ChangeNetwork(command.to_proto()),
            Self::CreateSecurityGroup(command) => Wire::CreateSecurityGroup(command.to_proto()),
            Self::ChangeSecurityGroupRules(command) => Wire::ChangeSecurityGroupRules(command.to_proto()),
            Self::DeleteSecurityGroup(command) => Wire::DeleteSecurityGroup(command.to_proto()),
            Self::ChangeVolume(command) => Wire::ChangeVolume(command.to_proto()),
            Self::RevokeIdentity(command) => Wire::RevokeIdentity(command.to_proto()),
            Self::RecordCalls(command) => Wire::RecordCalls(command.to_proto()),
            Self::RecordMasterEvent(command) => Wire::RecordMasterEvent(command.to_proto()),
            Self::Commit(command) => Wire::Commit(command.to_proto()),
            Self::Conditional(command) => Wire::Conditional(command.to_proto().into()),
            Self::CommitWith(command) => Wire::CommitWith(command.to_proto().into()),
            Self::RaiseFeatureLevel(level) => {
                Wire::RaiseFeatureLevel(log::RaiseFeatureLevel { level: *level })
            }
        }
    }
}

impl FromProto<Replicated> for Command {
    type Proto = log::entry::Command;

    fn from_proto(proto: log::entry::Command) -> Result<Self, DecodeError> {
        use log::entry::Command as Wire;
        Ok(match proto {
            Wire::CreateCluster(proto) => Self::CreateCluster(decode(proto)?),
            Wire::DeleteCluster(proto) => Self::DeleteCluster(decode(proto)?),
            Wire::RegisterTaskDefinition(proto) => Self::RegisterTaskDefinition(decode(proto)?),
            Wire::DeregisterTaskDefinition(proto) => Self::DeregisterTaskDefinition(decode(proto)?),
            Wire::DeleteTaskDefinition(proto) => Self::DeleteTaskDefinition(decode(proto)?),
            Wire::PurgeTaskDefinitions(proto) => Self::PurgeTaskDefinitions(decode(proto)?),
            Wire::RegisterInstance(proto) => Self::RegisterInstance(decode(proto)?),
            Wire::SetInstanceStatus(proto) => Self::SetInstanceStatus(decode(proto)?),
            Wire::SetInstancesConnected(proto) => Self::SetInstancesConnected(decode(proto)?),
            Wire::DeregisterInstance(proto) => Self::DeregisterInstance(decode(proto)?),
            Wire::StartTasks(proto) => Self::StartTasks(decode(proto)?),
            Wire::CompleteCall(proto) => Self::CompleteCall(decode(proto)?),
            Wire::PlaceTasks(proto) => Self::PlaceTasks(decode(proto)?),
            Wire::UpdateCluster(proto) => Self::UpdateCluster(decode(proto)?),
            Wire::CreateCapacityProvider(proto) => Self::CreateCapacityProvider(decode(proto)?),
            Wire::UpdateCapacityProvider(proto) => Self::UpdateCapacityProvider(decode(proto)?),
            Wire::DeleteCapacityProvider(proto) => Self::DeleteCapacityProvider(decode(proto)?),
            Wire::ScaleFleet(proto) => Self::ScaleFleet(decode(proto)?),
            Wire::PutAttributes(proto) => Self::PutAttributes(decode(proto)?),
            Wire::DeleteAttributes(proto) => Self::DeleteAttributes(decode(proto)?),
            Wire::StopTasks(proto) => Self::StopTasks(decode(proto)?),
            Wire::ReportTasks(proto) => Self::ReportTasks(decode(proto)?),
            Wire::PurgeStoppedTasks(proto) => Self::PurgeStoppedTasks(decode(proto)?),
            Wire::CreateService(proto) => Self::CreateService(decode(proto)?),
            Wire::UpdateService(proto) => Self::UpdateService(decode(proto)?),
            Wire::DeleteService(proto) => Self::DeleteService(decode(proto)?),
            Wire::AdvanceDeployment(proto) => Self::AdvanceDeployment(decode(proto)?),
            Wire::CloseService(proto) => Self::CloseService(decode(proto)?),
            Wire::RecordServiceEvents(proto) => Self::RecordServiceEvents(decode(proto)?),
            Wire::CreateTaskSet(proto) => Self::CreateTaskSet(decode(proto)?),
            Wire::ScaleTaskSet(proto) => Self::ScaleTaskSet(decode(proto)?),
            Wire::PromoteTaskSet(proto) => Self::PromoteTaskSet(decode(proto)?),
            Wire::DeleteTaskSet(proto) => Self::DeleteTaskSet(decode(proto)?),
            Wire::SetAlarmState(proto) => Self::SetAlarmState(decode(proto)?),
            Wire::ChangeTags(proto) => Self::ChangeTags(decode(proto)?),
            Wire::SetAccountSetting(proto) => Self::SetAccountSetting(decode(proto)?),
            Wire::ProtectTasks(proto) => Self::ProtectTasks(decode(proto)?),
            Wire::ReleaseDrain(proto) => Self::ReleaseDrain(decode(proto)?),
            Wire::SetTargetHealth(proto) => Self::SetTargetHealth(decode(proto)?),
            Wire::SetNetworkRange(proto) => Self::SetNetworkRange(decode(proto)?),
            Wire::ChangeNetwork(proto) => Self::ChangeNetwork(decode(proto)?),
            Wire::CreateSecurityGroup(proto) => Self::CreateSecurityGroup(decode(proto)?),
            Wire::ChangeSecurityGroupRules(proto) => Self::ChangeSecurityGroupRules(decode(proto)?),
            Wire::DeleteSecurityGroup(proto) => Self::DeleteSecurityGroup(decode(proto)?),
            Wire::ChangeVolume(proto) => Self::ChangeVolume(decode(proto)?),
            Wire::RevokeIdentity(proto) => Self::RevokeIdentity(decode(proto)?),
            Wire::RecordCalls(proto) => Self::RecordCalls(decode(proto)?),
            Wire::RecordMasterEvent(proto) => Self::RecordMasterEvent(decode(proto)?),
            Wire::Commit(proto) => Self::Commit(decode(proto)?),
            Wire::Conditional(proto) => Self::Conditional(decode(*proto)?),
            Wire::CommitWith(proto) => Self::CommitWith(decode(*proto)?),
            Wire::RaiseFeatureLevel(proto) => Self::RaiseFeatureLevel(proto.level),
        })
    }
}

fn decode<T: FromProto<Replicated>>(proto: T::Proto) -> Result<T, DecodeError> {
    T::from_proto(proto)
}
