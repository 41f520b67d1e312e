//! ECS resources as plain values: IDs, names, ARNs, task definitions, tasks, services and instances.
//!
//! **Invariants**
//! - Values only: `no_std`, no clock, no randomness, no I/O. Callers supply IDs and times.
//! - Integers only: CPU in CPU units (1024 = one core), memory in MiB, time in milliseconds.
//! - A value that passes this crate's `validate` function is safe to store; `barque-state` checks only what
//!   depends on other values.
//! - Status values form lattices: [`TaskStatus`] is ordered, and a task's status never decreases.
//!
//! **Not here**: encoding (`barque-codec`), the AWS wire format (`barque-ecs`) and state transitions
//! (`barque-state`).
//!
//! **Modules**
//! - Naming: [`id`], [`arn`].
//! - Capacity: [`cluster`], [`container_instance`], [`capacity_provider`], [`fargate`].
//! - Tasks: [`task_definition`], [`container_definition`], [`volume`], [`persistent_volume`], [`task`],
//!   [`on_disconnect`].
//! - Services: [`service`], [`deployment`], [`rollout`], [`task_set`], [`rebalancing`], [`healthy_after`],
//!   [`alarm`].
//! - Networking: [`network`], [`routing`], [`vpc`], [`security_group`], [`prefix`], [`short_names`].
//! - Properties: [`placement`], [`resource`], [`device`], [`share`], [`attribute`], [`capability`], [`tag`],
//!   [`status`], [`verbatim`].
//! - Accounts and access: [`account_setting`], [`user`], [`revocation`], [`audit`].
//! - Validation: [`limits`], [`error`] (invalid input), [`failure`] (partial failures).
//!
//! # Examples
//! Build an ARN and parse it back. Like ECS, the parsers accept either a name or an ARN.
//!
//! ```
//! use barque_model::{ClusterName, Scope};
//!
//! let scope = Scope { region: "us-east-1".into(), account: "123456789012".into() };
//! let name = ClusterName::new("prod")?;
//! let arn = scope.cluster(&name);
//!
//! assert_eq!(arn, "arn:aws:ecs:us-east-1:123456789012:cluster/prod");
//! assert_eq!(scope.parse_cluster(Some(&arn))?, name);
//! assert_eq!(scope.parse_cluster(Some("prod"))?, name);
//! assert!(ClusterName::new("no spaces").is_err());
//! # Ok::<(), barque_model::Invalid>(())
//! ```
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
pub mod container_labels;
pub mod deployment;
pub mod device;
pub mod error;
pub mod failure;
pub mod fargate;
pub mod function;
pub mod grant;
pub mod healthy_after;
pub mod id;
pub mod limits;
pub mod managed;
pub mod network;
pub mod on_disconnect;
pub mod past_event;
pub mod persistent_volume;
pub mod placement;
pub mod prefix;
pub mod rebalancing;
pub mod report;
pub mod resource;
pub mod revocation;
pub mod rollout;
pub mod routing;
pub mod security_group;
pub mod service;
pub mod share;
pub mod short_names;
pub mod status;
pub mod tag;
pub mod task;
pub mod task_definition;
pub mod task_set;
pub mod time;
pub mod user;
pub mod verbatim;
pub mod volume;
pub mod vpc;
pub mod webhook;

pub use account_setting::{AccountSetting, AccountSettingName};
pub use alarm::Alarm;
pub use arn::{Arn, Scope};
pub use attribute::Attribute;
pub use audit::{AuditHead, AuditRecord, ChainedRecord};
pub use capacity_provider::CapacityProvider;
pub use cluster::{Cluster, ClusterCapacity, ClusterSettings};
pub use container_definition::ContainerDefinition;
pub use container_instance::ContainerInstance;
pub use deployment::{CircuitBreaker, Rollback, ServiceDeployment, ServiceRevision, Threshold};
pub use error::Invalid;
pub use failure::Failure;
pub use grant::{Grant, HostRole};
pub use id::{
    CapacityProviderName, ClusterName, DeploymentId, Family, InstanceId, ServiceName, TaskDefinitionId,
    TaskId,
};
pub use network::{
    InterfaceId, Network, NetworkConfiguration, NetworkInterface, SecurityGroupId, SecurityGroupRuleId,
    Subnet, SubnetId, VpcId,
};
pub use on_disconnect::OnDisconnect;
pub use past_event::PastEvent;
pub use persistent_volume::{PersistentVolume, VolumeConstraint, VolumeHold, VolumeKey};
pub use placement::{PlacementConstraint, PlacementRules, PlacementStrategy};
pub use report::{ContainerReport, TaskReport};
pub use resource::{Port, Protocol, Resources};
pub use revocation::Revocation;
pub use rollout::{
    AlarmGuard, EarlySuccess, HookFunction, LifecycleHook, Pause, Progress, Rollout, RolloutChange, Steps,
};
pub use routing::{Routing, RoutingChange, TargetGroup, TargetHealth};
pub use security_group::{SecurityGroup, SecurityGroupRule};
pub use service::{
    Deployment, DeploymentConfiguration, DeploymentConfigurationChange, Monitoring, Service, ServiceEvent,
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
pub use tag::{Tag, TaggedResource};
pub use task::{ContainerState, Task, TaskOverride};
pub use task_definition::TaskDefinition;
pub use task_set::TaskSet;
pub use time::Timestamp;
pub use user::{AccessKey, Policy, PolicyName, User, UserName};
pub use verbatim::Verbatim;
pub use volume::{Volume, VolumeSource};
pub use vpc::{Egress, ManagedInterface, Vpc};
