//! Digest codes of commands, events and rejections. Codes may be added but are never changed or reused.

use crate::command::Command;
use crate::event::{AccessChange, Event};
use crate::rejection::{CapacityRejection, NetworkRejection, Rejection};
use barque_store::StoreRejection;

pub(super) fn of_command(command: &Command) -> u64 {
    match command {
        Command::CreateCluster(_) => 1,
        Command::DeleteCluster(_) => 2,
        Command::RegisterTaskDefinition(_) => 3,
        Command::DeregisterTaskDefinition(_) => 4,
        Command::RegisterInstance(_) => 5,
        Command::SetInstanceStatus(_) => 6,
        Command::SetInstancesConnected(_) => 7,
        Command::DeregisterInstance(_) => 8,
        Command::StartTasks(_) => 9,
        Command::StopTasks(_) => 10,
        Command::ReportTasks(_) => 11,
        Command::PurgeStoppedTasks(_) => 12,
        Command::CreateService(_) => 13,
        Command::UpdateService(_) => 14,
        Command::DeleteService(_) => 15,
        Command::AdvanceDeployment(_) => 16,
        Command::CloseService(_) => 17,
        Command::RecordServiceEvents(_) => 18,
        Command::RaiseFeatureLevel(_) => 19,
        Command::DeleteTaskDefinition(_) => 100,
        Command::PurgeTaskDefinitions(_) => 101,
        Command::ChangeTags(_) => 220,
        Command::SetAccountSetting(_) => 221,
        Command::ProtectTasks(_) => 222,
        Command::ReleaseDrain(_) => 840,
        Command::SetTargetHealth(_) => 841,
        Command::CreateTaskSet(_) => 380,
        Command::ScaleTaskSet(_) => 381,
        Command::PromoteTaskSet(_) => 382,
        Command::DeleteTaskSet(_) => 383,
        Command::SetAlarmState(_) => 384,
        Command::PlaceTasks(_) => 180,
        Command::PutAttributes(_) => 181,
        Command::DeleteAttributes(_) => 182,
        Command::UpdateCluster(_) => 183,
        Command::CreateCapacityProvider(_) => 184,
        Command::UpdateCapacityProvider(_) => 185,
        Command::DeleteCapacityProvider(_) => 186,
        Command::ScaleFleet(_) => 187,
        Command::SetNetworkRange(_) => 500,
        Command::ChangeNetwork(_) => 501,
        Command::CreateSecurityGroup(_) => 600,
        Command::ChangeSecurityGroupRules(_) => 601,
        Command::DeleteSecurityGroup(_) => 602,
        Command::RevokeIdentity(_) => 648,
        Command::RecordCalls(_) => 649,
        Command::CompleteCall(_) => 680,
        Command::RecordMasterEvent(_) => 720,
        Command::Commit(_) => 760,
        Command::CommitWith(_) => 761,
        Command::ChangeVolume(_) => 880,
        Command::Conditional(_) => 900,
    }
}

pub(super) fn of_event(event: &Event) -> u64 {
    match event {
        Event::ClusterCreated(_) => 1,
        Event::ClusterDeleted(_) => 2,
        Event::TaskDefinitionRegistered(_) => 3,
        Event::TaskDefinitionDeregistered(_) => 4,
        Event::InstanceRegistered(_) => 5,
        Event::InstanceUpdated(_) => 6,
        Event::InstanceDeregistered(_) => 7,
        Event::TaskStarted(_) => 8,
        Event::TaskStopRequested(_) => 9,
        Event::TaskUpdated(_) => 10,
        Event::TaskReachedRunning(_) => 540,
        Event::TaskStopped(_) => 11,
        Event::TaskPurged(_) => 12,
        Event::ServiceCreated(_) => 13,
        Event::ServiceUpdated(_) => 14,
        Event::ServiceDeleted(_) => 15,
        Event::FeatureLevelRaised(_) => 16,
        Event::TaskDefinitionDeleted(_) => 100,
        Event::TagsChanged(_) => 220,
        Event::AccountSettingChanged(_) => 221,
        Event::AlarmChanged(_) => 380,
        Event::TaskQueued(_) => 180,
        Event::ClusterUpdated(_) => 181,
        Event::CapacityProviderUpdated(_) => 182,
        Event::NetworkChanged => 500,
        Event::SecurityGroupChanged(_) => 600,
        Event::AccessChanged(AccessChange::Identity(_)) => 642,
        Event::AccessChanged(AccessChange::User(..)) => 643,
        Event::AccessChanged(AccessChange::Policy(..)) => 644,
        Event::MasterChanged(_) => 720,
        Event::ResourceChanged(_) => 760,
    }
}

pub(super) fn of_rejection(rejection: &Rejection) -> u64 {
    match rejection {
        Rejection::Invalid(_) => 1,
        Rejection::ClusterNotFound(_) => 2,
        Rejection::ClusterInactive(_) => 3,
        Rejection::ClusterContainsInstances(_) => 4,
        Rejection::ClusterContainsServices(_) => 5,
        Rejection::ClusterContainsTasks(_) => 6,
        Rejection::TaskDefinitionNotFound(_) => 7,
        Rejection::TaskDefinitionInactive(_) => 8,
        Rejection::InstanceNotFound(_) => 9,
        Rejection::InstanceInOtherCluster(..) => 10,
        Rejection::InstanceNotActive(_) => 11,
        Rejection::InstanceDisconnected(_) => 12,
        Rejection::InstanceHasTasks(_) => 13,
        Rejection::InsufficientResources { .. } => 14,
        Rejection::PortInUse { .. } => 15,
        Rejection::NotDistinct(_) => 16,
        Rejection::TaskExists(_) => 17,
        Rejection::TaskNotFound(_) => 18,
        Rejection::ServiceNotFound(_) => 19,
        Rejection::ServiceNotActive(_) => 20,
        Rejection::ServiceExists(_) => 21,
        Rejection::ServiceScaledAboveZero(_) => 22,
        Rejection::DeploymentNotFound(..) => 23,
        Rejection::DeploymentHasTasks(..) => 24,
        Rejection::ServiceHasTasks(_) => 25,
        Rejection::ServiceChanged(_) => 26,
        Rejection::TokenConflict(_) => 27,
        Rejection::FeatureLevelTooLow(_) => 28,
        Rejection::AttributeMissing { .. } => 100,
        Rejection::TooManyTaskSets(_) => 380,
        Rejection::VersionConflict(_) => 900,
        Rejection::Capacity(rejection) => of_capacity(rejection),
        Rejection::Network(rejection) => of_network(rejection),
        Rejection::Store(rejection) => of_store(rejection),
    }
}

fn of_store(rejection: &StoreRejection) -> u64 {
    match rejection {
        StoreRejection::Conflict => 760,
        StoreRejection::Duplicate { .. } => 761,
        StoreRejection::MissingReference(_) => 762,
        StoreRejection::InUse { .. } => 763,
        StoreRejection::QuotaExceeded { .. } => 764,
        StoreRejection::Full => 765,
        StoreRejection::Invalid(_) => 766,
    }
}

fn of_network(rejection: &NetworkRejection) -> u64 {
    match rejection {
        NetworkRejection::NoInterface(_) => 500,
        NetworkRejection::OutsideSubnets(_) => 501,
        NetworkRejection::NoAddress(_) => 502,
        NetworkRejection::InUse => 503,
        NetworkRejection::Change(_) => 504,
    }
}

fn of_capacity(rejection: &CapacityRejection) -> u64 {
    match rejection {
        CapacityRejection::TaskNotWaiting(_) => 180,
        CapacityRejection::TooManyAttributes(_) => 181,
        CapacityRejection::ProviderNotFound(_) => 182,
        CapacityRejection::ProviderExists(_) => 183,
        CapacityRejection::GroupInUse(_) => 184,
        CapacityRejection::ProviderInUse(_) => 185,
        CapacityRejection::ProviderAssociated(..) => 186,
        CapacityRejection::InstanceNotIdle(_) => 187,
        CapacityRejection::InsufficientDevices(..) => 460,
    }
}
