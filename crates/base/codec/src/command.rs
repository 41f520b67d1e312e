//! Command encoding: the dispatch on the command type, and one submodule per aggregate.

mod account_setting;
mod alarm;
mod attribute;
mod audit;
mod capacity_provider;
mod cluster;
mod deployment_step;
mod instance;
mod master;
mod network;
mod policy;
mod revocation;
mod security_group;
mod service;
mod store;
mod tag;
mod task;
mod task_definition;
mod task_set;
mod user;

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
            Self::SetNetworkRange(command) => Wire::SetNetworkRange(command.to_proto()),
            Self::CreateSecurityGroup(command) => Wire::CreateSecurityGroup(command.to_proto()),
            Self::ChangeSecurityGroupRules(command) => Wire::ChangeSecurityGroupRules(command.to_proto()),
            Self::DeleteSecurityGroup(command) => Wire::DeleteSecurityGroup(command.to_proto()),
            Self::CreateUser(command) => Wire::CreateUser(command.to_proto()),
            Self::DeleteUser(command) => Wire::DeleteUser(command.to_proto()),
            Self::ChangeUserPolicies(command) => Wire::ChangeUserPolicies(command.to_proto()),
            Self::CreateAccessKey(command) => Wire::CreateAccessKey(command.to_proto()),
            Self::SetAccessKeyStatus(command) => Wire::SetAccessKeyStatus(command.to_proto()),
            Self::DeleteAccessKey(command) => Wire::DeleteAccessKey(command.to_proto()),
            Self::PutPolicy(command) => Wire::PutPolicy(command.to_proto()),
            Self::DeletePolicy(command) => Wire::DeletePolicy(command.to_proto()),
            Self::RevokeIdentity(command) => Wire::RevokeIdentity(command.to_proto()),
            Self::RecordCalls(command) => Wire::RecordCalls(command.to_proto()),
            Self::RecordMasterEvent(command) => Wire::RecordMasterEvent(command.to_proto()),
            Self::Commit(command) => Wire::Commit(command.to_proto()),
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
            Wire::CreateCluster(proto) => Self::CreateCluster(FromProto::from_proto(proto)?),
            Wire::DeleteCluster(proto) => Self::DeleteCluster(FromProto::from_proto(proto)?),
            Wire::RegisterTaskDefinition(proto) => {
                Self::RegisterTaskDefinition(FromProto::from_proto(proto)?)
            }
            Wire::DeregisterTaskDefinition(proto) => {
                Self::DeregisterTaskDefinition(FromProto::from_proto(proto)?)
            }
            Wire::DeleteTaskDefinition(proto) => Self::DeleteTaskDefinition(FromProto::from_proto(proto)?),
            Wire::PurgeTaskDefinitions(proto) => Self::PurgeTaskDefinitions(FromProto::from_proto(proto)?),
            Wire::RegisterInstance(proto) => Self::RegisterInstance(FromProto::from_proto(proto)?),
            Wire::SetInstanceStatus(proto) => Self::SetInstanceStatus(FromProto::from_proto(proto)?),
            Wire::SetInstancesConnected(proto) => Self::SetInstancesConnected(FromProto::from_proto(proto)?),
            Wire::DeregisterInstance(proto) => Self::DeregisterInstance(FromProto::from_proto(proto)?),
            Wire::StartTasks(proto) => Self::StartTasks(FromProto::from_proto(proto)?),
            Wire::CompleteCall(proto) => Self::CompleteCall(FromProto::from_proto(proto)?),
            Wire::PlaceTasks(proto) => Self::PlaceTasks(FromProto::from_proto(proto)?),
            Wire::UpdateCluster(proto) => Self::UpdateCluster(FromProto::from_proto(proto)?),
            Wire::CreateCapacityProvider(proto) => {
                Self::CreateCapacityProvider(FromProto::from_proto(proto)?)
            }
            Wire::UpdateCapacityProvider(proto) => {
                Self::UpdateCapacityProvider(FromProto::from_proto(proto)?)
            }
            Wire::DeleteCapacityProvider(proto) => {
                Self::DeleteCapacityProvider(FromProto::from_proto(proto)?)
            }
            Wire::ScaleFleet(proto) => Self::ScaleFleet(FromProto::from_proto(proto)?),
            Wire::PutAttributes(proto) => Self::PutAttributes(FromProto::from_proto(proto)?),
            Wire::DeleteAttributes(proto) => Self::DeleteAttributes(FromProto::from_proto(proto)?),
            Wire::StopTasks(proto) => Self::StopTasks(FromProto::from_proto(proto)?),
            Wire::ReportTasks(proto) => Self::ReportTasks(FromProto::from_proto(proto)?),
            Wire::PurgeStoppedTasks(proto) => Self::PurgeStoppedTasks(FromProto::from_proto(proto)?),
            Wire::CreateService(proto) => Self::CreateService(FromProto::from_proto(proto)?),
            Wire::UpdateService(proto) => Self::UpdateService(FromProto::from_proto(proto)?),
            Wire::DeleteService(proto) => Self::DeleteService(FromProto::from_proto(proto)?),
            Wire::AdvanceDeployment(proto) => Self::AdvanceDeployment(FromProto::from_proto(proto)?),
            Wire::CloseService(proto) => Self::CloseService(FromProto::from_proto(proto)?),
            Wire::RecordServiceEvents(proto) => Self::RecordServiceEvents(FromProto::from_proto(proto)?),
            Wire::CreateTaskSet(proto) => Self::CreateTaskSet(FromProto::from_proto(proto)?),
            Wire::ScaleTaskSet(proto) => Self::ScaleTaskSet(FromProto::from_proto(proto)?),
            Wire::PromoteTaskSet(proto) => Self::PromoteTaskSet(FromProto::from_proto(proto)?),
            Wire::DeleteTaskSet(proto) => Self::DeleteTaskSet(FromProto::from_proto(proto)?),
            Wire::SetAlarmState(proto) => Self::SetAlarmState(FromProto::from_proto(proto)?),
            Wire::ChangeTags(proto) => Self::ChangeTags(FromProto::from_proto(proto)?),
            Wire::SetAccountSetting(proto) => Self::SetAccountSetting(FromProto::from_proto(proto)?),
            Wire::ProtectTasks(proto) => Self::ProtectTasks(FromProto::from_proto(proto)?),
            Wire::SetNetworkRange(proto) => Self::SetNetworkRange(FromProto::from_proto(proto)?),
            Wire::CreateSecurityGroup(proto) => Self::CreateSecurityGroup(FromProto::from_proto(proto)?),
            Wire::ChangeSecurityGroupRules(proto) => {
                Self::ChangeSecurityGroupRules(FromProto::from_proto(proto)?)
            }
            Wire::DeleteSecurityGroup(proto) => Self::DeleteSecurityGroup(FromProto::from_proto(proto)?),
            Wire::CreateUser(proto) => Self::CreateUser(FromProto::from_proto(proto)?),
            Wire::DeleteUser(proto) => Self::DeleteUser(FromProto::from_proto(proto)?),
            Wire::ChangeUserPolicies(proto) => Self::ChangeUserPolicies(FromProto::from_proto(proto)?),
            Wire::CreateAccessKey(proto) => Self::CreateAccessKey(FromProto::from_proto(proto)?),
            Wire::SetAccessKeyStatus(proto) => Self::SetAccessKeyStatus(FromProto::from_proto(proto)?),
            Wire::DeleteAccessKey(proto) => Self::DeleteAccessKey(FromProto::from_proto(proto)?),
            Wire::PutPolicy(proto) => Self::PutPolicy(FromProto::from_proto(proto)?),
            Wire::DeletePolicy(proto) => Self::DeletePolicy(FromProto::from_proto(proto)?),
            Wire::RevokeIdentity(proto) => Self::RevokeIdentity(FromProto::from_proto(proto)?),
            Wire::RecordCalls(proto) => Self::RecordCalls(FromProto::from_proto(proto)?),
            Wire::RecordMasterEvent(proto) => Self::RecordMasterEvent(FromProto::from_proto(proto)?),
            Wire::Commit(proto) => Self::Commit(FromProto::from_proto(proto)?),
            Wire::RaiseFeatureLevel(proto) => Self::RaiseFeatureLevel(proto.level),
        })
    }
}
