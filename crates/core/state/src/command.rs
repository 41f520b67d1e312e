//! State machine commands: requests from users and agents and decisions of controllers, with all
//! nondeterminism already resolved. New behaviour needs a new variant; the meaning of an existing one never
//! changes.

pub mod account_setting;
pub mod alarm;
pub mod attribute;
pub mod audit;
pub mod capacity_provider;
pub mod cluster;
pub mod conditional;
pub mod instance;
pub mod master;
pub mod network;
pub mod revocation;
pub mod routing;
pub mod security_group;
pub mod service;
pub mod store;
pub mod tag;
pub mod task;
pub mod task_definition;
pub mod task_set;
pub mod volume;

pub use account_setting::SetAccountSetting;
pub use alarm::SetAlarmState;
pub use attribute::{DeleteAttributes, PutAttributes};
pub use audit::RecordCalls;
pub use barque_store::Commit;
pub use capacity_provider::{
    CreateCapacityProvider, DeleteCapacityProvider, ScaleFleet, UpdateCapacityProvider,
};
pub use cluster::{CreateCluster, DeleteCluster, UpdateCluster};
pub use conditional::{Conditional, Precondition};
pub use instance::{DeregisterInstance, RegisterInstance, SetInstanceStatus, SetInstancesConnected};
pub use master::RecordMasterEvent;
pub use network::{ChangeNetwork, NetworkChange, SetNetworkRange};
pub use revocation::RevokeIdentity;
pub use routing::{ReleaseDrain, SetTargetHealth};
pub use security_group::{ChangeSecurityGroupRules, CreateSecurityGroup, DeleteSecurityGroup};
pub use service::{
    AdvanceDeployment, CloseService, CreateService, DeleteService, DeploymentStep, RecordServiceEvents,
    ServiceChanges, UpdateService,
};
pub use store::CommitWith;
pub use tag::ChangeTags;
pub use task::{
    ClientToken, CompleteCall, NewTask, PlaceTasks, ProtectTasks, PurgeStoppedTasks, ReportTasks, StartTasks,
    StopTasks,
};
pub use task_definition::{
    DeleteTaskDefinition, DeregisterTaskDefinition, PurgeTaskDefinitions, RegisterTaskDefinition,
};
pub use task_set::{CreateTaskSet, DeleteTaskSet, PromoteTaskSet, ScaleTaskSet};
pub use volume::{ChangeVolume, VolumeChange};

/// A command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// See [`CreateCluster`].
    CreateCluster(CreateCluster),
    /// See [`UpdateCluster`].
    UpdateCluster(UpdateCluster),
    /// See [`DeleteCluster`].
    DeleteCluster(DeleteCluster),
    /// See [`CreateCapacityProvider`].
    CreateCapacityProvider(CreateCapacityProvider),
    /// See [`UpdateCapacityProvider`].
    UpdateCapacityProvider(UpdateCapacityProvider),
    /// See [`DeleteCapacityProvider`].
    DeleteCapacityProvider(DeleteCapacityProvider),
    /// See [`ScaleFleet`].
    ScaleFleet(ScaleFleet),
    /// See [`RegisterTaskDefinition`].
    RegisterTaskDefinition(RegisterTaskDefinition),
    /// See [`DeregisterTaskDefinition`].
    DeregisterTaskDefinition(DeregisterTaskDefinition),
    /// See [`DeleteTaskDefinition`].
    DeleteTaskDefinition(DeleteTaskDefinition),
    /// See [`PurgeTaskDefinitions`].
    PurgeTaskDefinitions(PurgeTaskDefinitions),
    /// See [`RegisterInstance`].
    RegisterInstance(RegisterInstance),
    /// See [`SetInstanceStatus`].
    SetInstanceStatus(SetInstanceStatus),
    /// See [`SetInstancesConnected`].
    SetInstancesConnected(SetInstancesConnected),
    /// See [`DeregisterInstance`].
    DeregisterInstance(DeregisterInstance),
    /// See [`PutAttributes`].
    PutAttributes(PutAttributes),
    /// See [`DeleteAttributes`].
    DeleteAttributes(DeleteAttributes),
    /// See [`StartTasks`].
    StartTasks(StartTasks),
    /// See [`CompleteCall`].
    CompleteCall(CompleteCall),
    /// See [`PlaceTasks`].
    PlaceTasks(PlaceTasks),
    /// See [`StopTasks`].
    StopTasks(StopTasks),
    /// See [`ReportTasks`].
    ReportTasks(ReportTasks),
    /// See [`PurgeStoppedTasks`].
    PurgeStoppedTasks(PurgeStoppedTasks),
    /// See [`CreateService`].
    CreateService(CreateService),
    /// See [`UpdateService`].
    UpdateService(UpdateService),
    /// See [`DeleteService`].
    DeleteService(DeleteService),
    /// See [`AdvanceDeployment`].
    AdvanceDeployment(AdvanceDeployment),
    /// See [`CloseService`].
    CloseService(CloseService),
    /// See [`RecordServiceEvents`].
    RecordServiceEvents(RecordServiceEvents),
    /// See [`CreateTaskSet`].
    CreateTaskSet(CreateTaskSet),
    /// See [`ScaleTaskSet`].
    ScaleTaskSet(ScaleTaskSet),
    /// See [`PromoteTaskSet`].
    PromoteTaskSet(PromoteTaskSet),
    /// See [`DeleteTaskSet`].
    DeleteTaskSet(DeleteTaskSet),
    /// See [`SetAlarmState`].
    SetAlarmState(SetAlarmState),
    /// See [`ChangeTags`].
    ChangeTags(ChangeTags),
    /// See [`SetAccountSetting`].
    SetAccountSetting(SetAccountSetting),
    /// See [`ProtectTasks`].
    ProtectTasks(ProtectTasks),
    /// See [`ReleaseDrain`].
    ReleaseDrain(ReleaseDrain),
    /// See [`SetTargetHealth`].
    SetTargetHealth(SetTargetHealth),
    /// See [`SetNetworkRange`].
    SetNetworkRange(SetNetworkRange),
    /// See [`ChangeNetwork`].
    ChangeNetwork(ChangeNetwork),
    /// See [`CreateSecurityGroup`].
    CreateSecurityGroup(CreateSecurityGroup),
    /// See [`ChangeSecurityGroupRules`].
    ChangeSecurityGroupRules(ChangeSecurityGroupRules),
    /// See [`DeleteSecurityGroup`].
    DeleteSecurityGroup(DeleteSecurityGroup),
    /// See [`ChangeVolume`].
    ChangeVolume(ChangeVolume),
    /// See [`RevokeIdentity`].
    RevokeIdentity(RevokeIdentity),
    /// See [`RecordCalls`].
    RecordCalls(RecordCalls),
    /// See [`RecordMasterEvent`].
    RecordMasterEvent(RecordMasterEvent),
    /// See [`Commit`].
    Commit(Commit),
    /// See [`CommitWith`].
    CommitWith(CommitWith),
    /// See [`Conditional`].
    Conditional(Conditional),
    /// Raises the feature level, which enables that level's commands. The level never decreases.
    RaiseFeatureLevel(u32),
}

impl Command {
    /// Returns the command that a [`Conditional`] and a [`CommitWith`] wrap, or any other command itself.
    #[must_use]
    pub fn inner(&self) -> &Self {
        let command = self.unconditional();
        if let Self::CommitWith(wrapper) = command { &wrapper.command } else { command }
    }

    /// Returns the command that a [`Conditional`] wraps, or any other command itself.
    #[must_use]
    pub fn unconditional(&self) -> &Self {
        if let Self::Conditional(wrapper) = self { &wrapper.command } else { self }
    }
}
