//! Bounds, each with the ECS quota it mirrors (API reference of 2014-11-13 and the service quotas page).

/// Names of clusters, services, families and containers: up to 255 characters.
pub const NAME_LENGTH_MAX: usize = 255;
/// `RunTask.count`: up to 10 tasks a call.
pub const RUN_TASK_COUNT_MAX: u32 = 10;
/// `StartTask.containerInstances`: up to 10 a call.
pub const START_TASK_INSTANCES_MAX: usize = 10;
/// `placementConstraints` of a call and its task definition together.
pub const PLACEMENT_CONSTRAINTS_MAX: usize = 10;
/// `placementStrategy`: up to 5.
pub const PLACEMENT_STRATEGIES_MAX: usize = 5;
/// `overrides`: up to 8192 characters with JSON's own.
pub const OVERRIDES_LENGTH_MAX: usize = 8192;
/// `RunTask.startedBy`: up to 128 characters.
pub const RUN_TASK_STARTED_BY_LENGTH_MAX: usize = 128;
/// `StartTask.startedBy`: up to 36 characters.
pub const START_TASK_STARTED_BY_LENGTH_MAX: usize = 36;
/// `RunTask.referenceId`: up to 1024 characters.
pub const REFERENCE_ID_LENGTH_MAX: usize = 1024;
/// `RunTask.clientToken`: up to 64 characters.
pub const RUN_TASK_TOKEN_LENGTH_MAX: usize = 64;
/// `CreateService.clientToken`: up to 36 characters.
pub const CREATE_SERVICE_TOKEN_LENGTH_MAX: usize = 36;
/// Members of one Describe call for tasks, instances and clusters.
pub const DESCRIBE_MAX: usize = 100;
/// Members of one `DescribeServices` call.
pub const DESCRIBE_SERVICES_MAX: usize = 10;
/// Members of one `UpdateContainerInstancesState` call.
pub const UPDATE_INSTANCES_MAX: usize = 10;
/// Members of one `UpdateTaskProtection` call.
pub const PROTECT_TASKS_MAX: usize = 10;
/// `UpdateTaskProtection.expiresInMinutes`: up to 48 hours.
pub const PROTECTION_MINUTES_MAX: u32 = 2880;
/// `UpdateTaskProtection.expiresInMinutes` where the caller says nothing: two hours.
pub const PROTECTION_MINUTES_DEFAULT: u32 = 120;
/// Account settings that are kept: far more than an account has users who set any.
pub const ACCOUNT_SETTINGS_MAX: usize = 10_000;
/// ARNs of users and roles. IAM's longest have fewer characters.
pub const PRINCIPAL_LENGTH_MAX: usize = 2048;
/// Containers in a task definition.
pub const CONTAINERS_MAX: usize = 10;
/// Size of a task definition in bytes.
pub const TASK_DEFINITION_SIZE_BYTES_MAX: usize = 64 * 1024;
/// `environmentFiles` of a container.
pub const ENVIRONMENT_FILES_MAX: usize = 10;
/// `restartPolicy.ignoredExitCodes` of a container.
pub const IGNORED_EXIT_CODES_MAX: usize = 50;
/// Members of one `DeleteTaskDefinitions` call.
pub const DELETE_TASK_DEFINITIONS_MAX: usize = 10;
/// Port mappings of a container.
pub const PORT_MAPPINGS_MAX: usize = 100;
/// Tags of a resource.
pub const TAGS_MAX: usize = 50;
/// Tag keys: up to 128 characters.
pub const TAG_KEY_LENGTH_MAX: usize = 128;
/// Tag values: up to 256 characters.
pub const TAG_VALUE_LENGTH_MAX: usize = 256;
/// Attributes in one `PutAttributes` or `DeleteAttributes` call.
pub const ATTRIBUTES_PER_CALL_MAX: usize = 10;
/// Custom attributes of an instance.
pub const CUSTOM_ATTRIBUTES_MAX: usize = 10;
/// Providers in a capacity provider strategy.
pub const STRATEGY_ITEMS_MAX: usize = 20;
/// `base` of a strategy's provider.
pub const STRATEGY_BASE_MAX: u32 = 100_000;
/// `weight` of a strategy's provider.
pub const STRATEGY_WEIGHT_MAX: u32 = 1000;
/// How long a task may wait for capacity. ECS gives up as well, after a time that it does not publish; a quarter of an
/// hour is several times what a machine takes to start.
pub const WAITING_TASK_MS_MAX: u64 = 15 * 60 * 1000;
/// `awsvpcConfiguration.subnets`: up to 16.
pub const SUBNETS_MAX: usize = 16;
/// `awsvpcConfiguration.securityGroups`: up to 5.
pub const SECURITY_GROUPS_MAX: usize = 5;
/// Security groups that there are: EC2 has 2500 in a region.
pub const SECURITY_GROUPS_TOTAL_MAX: usize = 2500;
/// Rules of a security group in each direction: EC2 has 60.
pub const SECURITY_GROUP_RULES_MAX: usize = 60;
/// Names and descriptions of security groups: up to 255 characters.
pub const SECURITY_GROUP_NAME_LENGTH_MAX: usize = 255;
/// Tasks with an interface of their own on one instance, unless its agent says otherwise: what a large EC2 instance has
/// with trunking.
pub const INTERFACES_PER_INSTANCE: u32 = 120;
/// Attribute names and values: up to 128 characters.
pub const ATTRIBUTE_LENGTH_MAX: usize = 128;
/// Memory of a container: at least 6 MiB (Docker 20.10 refuses less).
pub const CONTAINER_MEMORY_MIB_MIN: u32 = 6;
/// Task-level CPU units on container instances.
pub const TASK_CPU_UNITS_MIN: u32 = 128;
/// Task-level CPU units on container instances.
pub const TASK_CPU_UNITS_MAX: u32 = 196_608;
/// Tasks of one service.
pub const SERVICE_DESIRED_COUNT_MAX: u32 = 5000;
/// Names of alarms: up to 255 characters.
pub const ALARM_NAME_LENGTH_MAX: usize = 255;
/// Alarms that are known: CloudWatch's quota for an account and region.
pub const ALARMS_MAX: usize = 5000;
/// Task sets of one service.
pub const TASK_SETS_MAX: usize = 5;
/// Events kept with a service: the last 100.
pub const SERVICE_EVENTS_MAX: usize = 100;
/// Deployments remembered with a service. ECS keeps them for 90 days; this many are some weeks of daily work.
pub const SERVICE_DEPLOYMENTS_KEPT: usize = 50;
/// Members of one `DescribeServiceDeployments` or `DescribeServiceRevisions` call.
pub const DESCRIBE_SERVICE_DEPLOYMENTS_MAX: usize = 20;
/// How long a stopped task stays describable: at least one hour.
pub const STOPPED_TASK_KEPT_MS: u64 = 60 * 60 * 1000;
/// How many stopped tasks stay in the state at most, however young.
pub const STOPPED_TASKS_MAX: usize = 100_000;
/// How long a client token is remembered: ECS says up to 24 hours.
pub const TOKEN_KEPT_MS: u64 = 24 * 60 * 60 * 1000;
/// Reasons and other free text from agents, in bytes. ECS shows at most this much of `stoppedReason`.
pub const REASON_LENGTH_MAX: usize = 1024;
/// Users of an account.
pub const USERS_MAX: usize = 5000;
/// Access keys of a user: two, so that one can take the place of the other.
pub const ACCESS_KEYS_PER_USER_MAX: usize = 2;
/// Policies of an account.
pub const POLICIES_MAX: usize = 1500;
/// Policies of a user.
pub const POLICIES_PER_USER_MAX: usize = 10;
/// Characters of a policy document, white space not counted.
pub const POLICY_LENGTH_MAX: usize = 6144;
/// Bytes of a policy document, white space counted.
pub const POLICY_BYTES_MAX: usize = 32 * 1024;
/// Revocations that are kept: far more than people lose keys. Those of agents go by themselves.
pub const REVOCATIONS_MAX: usize = 10_000;
/// How long the revocation of an agent is kept: its certificate has expired by then, and was not renewed.
pub const AGENT_REVOCATION_KEPT_MS: u64 = 60 * 24 * 60 * 60 * 1000;
/// Records of the audit trail that one entry of the log carries.
pub const AUDIT_BATCH_MAX: usize = 200;
/// Session numbers of an agent between two of its starts. Each start begins with the next multiple, which is greater than any number of the
/// last one: not all of those are on a disk that had no room, and masters send away who comes with an old one.
pub const SESSIONS_PER_START: u64 = 1_000_000;
/// Services that are asked for by name on one machine at a time.
pub const NAMED_SERVICES_MAX: usize = 1000;
