//! The nouns of ECS as plain values: ids, names, ARNs, task definitions, tasks, services, instances.
//!
//! **Invariants**
//! - Values only: `no_std`, no clock, no randomness, no I/O. Ids and times come in from outside.
//! - Integers only: CPU in CPU units (1024 = one core), memory in MiB, time in milliseconds.
//! - Whatever has passed a `validate` function of this crate is safe to store; `barque-state` checks only what
//!   depends on other values.
//! - Status values form lattices: [`TaskStatus`] is ordered, and a task only ever moves up.
//!
//! **Not here**: how values are encoded (`barque-codec`), how they appear on the AWS wire (`barque-gateway`), what
//! may happen to them (`barque-state`).
//!
//! Map: [`id`] and [`arn`] name things; [`cluster`], [`container_instance`], [`task_definition`] with
//! [`container_definition`] and [`volume`], [`task`], [`service`] with its [`deployment`]s (their [`rollout`]) or [`task_set`]s,
//! [`rebalancing`], [`healthy_after`] and [`on_disconnect`], [`capacity_provider`], [`alarm`] are the things, [`fargate`] the machines
//! that nobody has to bring; [`network`] is where tasks have their addresses, [`security_group`] who may reach them; [`placement`],
//! [`resource`], [`device`], [`share`], [`attribute`],
//! [`capability`], [`tag`] describe them; [`status`] says how they are; [`account_setting`] is what callers choose for themselves;
//! [`user`] has who may do something and the policies that say what, [`revocation`] who may not any more, [`audit`] what callers did;
//! [`limits`] bounds all of it; [`error`] says what was wrong with an input, [`failure`] what was not done of one.
#![no_std]
#![warn(missing_docs)]

extern crate alloc;

pub mod account_setting;
pub mod alarm;
pub mod arn;
pub mod attribute;
pub mod audit;
pub mod capability;
pub mod capacity_provider;
pub mod cluster;
pub mod container_definition;
pub mod container_instance;
pub mod deployment;
pub mod device;
pub mod error;
pub mod failure;
pub mod fargate;
pub mod healthy_after;
pub mod id;
pub mod limits;
pub mod network;
pub mod on_disconnect;
pub mod past_event;
pub mod placement;
pub mod rebalancing;
pub mod report;
pub mod resource;
pub mod revocation;
pub mod rollout;
pub mod security_group;
pub mod service;
pub mod share;
pub mod status;
pub mod tag;
pub mod task;
pub mod task_definition;
pub mod task_set;
pub mod time;
pub mod user;
pub mod volume;

pub use account_setting::{AccountSetting, AccountSettingName};
pub use alarm::Alarm;
pub use arn::Scope;
pub use attribute::Attribute;
pub use audit::{AuditHead, AuditRecord, ChainedRecord};
pub use capacity_provider::CapacityProvider;
pub use cluster::{Cluster, ClusterCapacity, ClusterSettings};
pub use container_definition::ContainerDefinition;
pub use container_instance::ContainerInstance;
pub use deployment::{CircuitBreaker, Rollback, ServiceDeployment, ServiceRevision, Threshold};
pub use error::Invalid;
pub use failure::Failure;
pub use id::{
    CapacityProviderName, ClusterName, DeploymentId, Family, InstanceId, ServiceName, TaskDefinitionId,
    TaskId,
};
pub use network::{Network, NetworkConfiguration, NetworkInterface, SecurityGroupId, Subnet, SubnetId};
pub use on_disconnect::OnDisconnect;
pub use past_event::PastEvent;
pub use placement::{PlacementConstraint, PlacementStrategy, PlacementWish};
pub use report::{ContainerReport, TaskReport};
pub use resource::{Port, Protocol, Resources};
pub use revocation::Revocation;
pub use rollout::{AlarmGuard, EarlySuccess, LifecycleHook, Pause, Progress, Rollout, RolloutChange, Steps};
pub use security_group::{SecurityGroup, SecurityGroupRule};
pub use service::{
    Deployment, DeploymentConfiguration, DeploymentConfigurationChange, Service, ServiceEvent,
    ServiceSettings, ServiceSettingsChange,
};
pub use share::Share;
pub use status::{
    AlarmState, Connectivity, ContainerInsights, DeploymentController, DeploymentStatus, DeploymentStrategy,
    DesiredStatus, FailureCause, HealthStatus, HookAction, HookStatus, InstanceStatus, LaunchType,
    LifecycleStage, PropagateTags, RevisionCleanup, RolloutState, SchedulingStrategy,
    ServiceDeploymentStatus, ServiceStatus, StabilityStatus, StopCode, TaskDefinitionStatus, TaskStatus,
    ThresholdType,
};
pub use tag::{Tag, Tagged};
pub use task::{ContainerState, Task, TaskOverride};
pub use task_definition::TaskDefinition;
pub use task_set::TaskSet;
pub use time::Timestamp;
pub use user::{AccessKey, Policy, PolicyName, User, UserName};
pub use volume::{Volume, VolumeSource};
