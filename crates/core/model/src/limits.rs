//! Limits, each with the ECS quota that it mirrors (API reference 2014-11-13 and the service quotas page).

/// Names of clusters, services, families and containers: up to 255 characters.
pub const NAME_LENGTH_MAX: usize = 255;
/// `RunTask.count`: up to 10 tasks per call.
pub const RUN_TASK_COUNT_MAX: u32 = 10;
/// `StartTask.containerInstances`: up to 10 per call.
pub const START_TASK_INSTANCES_MAX: usize = 10;
/// `placementConstraints` of a call and its task definition together.
pub const PLACEMENT_CONSTRAINTS_MAX: usize = 10;
/// `placementStrategy`: up to 5.
pub const PLACEMENT_STRATEGIES_MAX: usize = 5;
/// `overrides`: up to 8192 characters, including JSON syntax.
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
/// Tasks, instances or clusters in one Describe call.
pub const DESCRIBE_MAX: usize = 100;
/// Services in one `DescribeServices` call.
pub const DESCRIBE_SERVICES_MAX: usize = 10;
/// Instances in one `UpdateContainerInstancesState` call.
pub const UPDATE_INSTANCES_MAX: usize = 10;
/// Tasks in one `UpdateTaskProtection` call.
pub const PROTECT_TASKS_MAX: usize = 10;
/// `UpdateTaskProtection.expiresInMinutes`: up to 48 hours.
pub const PROTECTION_MINUTES_MAX: u32 = 2880;
/// Default of `UpdateTaskProtection.expiresInMinutes`: two hours.
pub const PROTECTION_MINUTES_DEFAULT: u32 = 120;
/// Stored account settings; far more than an account's users are expected to set.
pub const ACCOUNT_SETTINGS_MAX: usize = 10_000;
/// Length of user and role ARNs; above IAM's maximum.
pub const PRINCIPAL_LENGTH_MAX: usize = 2048;
/// Containers in a task definition.
pub const CONTAINERS_MAX: usize = 10;
/// Size of a task definition in bytes.
pub const TASK_DEFINITION_SIZE_BYTES_MAX: usize = 64 * 1024;
/// `environmentFiles` of a container.
pub const ENVIRONMENT_FILES_MAX: usize = 10;
/// `restartPolicy.ignoredExitCodes` of a container.
pub const IGNORED_EXIT_CODES_MAX: usize = 50;
/// Task definitions in one `DeleteTaskDefinitions` call.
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
/// How long a task may wait for capacity. ECS also gives up, after an unpublished time; 15 minutes is several
/// times a machine's boot time.
pub const WAITING_TASK_MS_MAX: u64 = 15 * 60 * 1000;
/// `awsvpcConfiguration.subnets`: up to 16.
pub const SUBNETS_MAX: usize = 16;
/// Zones that a cluster other than `default` can add to the default VPC, which has 16 subnets.
pub const ZONES_PER_CLUSTER_MAX: usize = 6;
/// `awsvpcConfiguration.securityGroups`: up to 5.
pub const SECURITY_GROUPS_MAX: usize = 5;
/// VPCs besides the default one.
pub const VPCS_MAX: usize = 200;
/// Subnets of a VPC: EC2 allows 200.
pub const SUBNETS_PER_VPC_MAX: usize = 200;
/// Network interfaces that belong to no task: EC2 allows 5000 interfaces per region.
pub const MANAGED_INTERFACES_MAX: usize = 5000;
/// Total number of security groups: EC2 allows 2500 per region.
pub const SECURITY_GROUPS_TOTAL_MAX: usize = 2500;
/// Rules of a security group in each direction: EC2 allows 60.
pub const SECURITY_GROUP_RULES_MAX: usize = 60;
/// Names and descriptions of security groups: up to 255 characters.
pub const SECURITY_GROUP_NAME_LENGTH_MAX: usize = 255;
/// Default number of `awsvpc` tasks per instance, unless its agent reports otherwise. Matches a large EC2
/// instance with ENI trunking.
pub const INTERFACES_PER_INSTANCE: u32 = 120;
/// Attribute names and values: up to 128 characters.
pub const ATTRIBUTE_LENGTH_MAX: usize = 128;
/// Memory of a container: at least 6 MiB (Docker 20.10 rejects less).
pub const CONTAINER_MEMORY_MIB_MIN: u32 = 6;
/// Minimum task-level CPU units on container instances.
pub const TASK_CPU_UNITS_MIN: u32 = 128;
/// Maximum task-level CPU units on container instances.
pub const TASK_CPU_UNITS_MAX: u32 = 196_608;
/// Tasks of one service.
pub const SERVICE_DESIRED_COUNT_MAX: u32 = 5000;
/// Names of alarms: up to 255 characters.
pub const ALARM_NAME_LENGTH_MAX: usize = 255;
/// Total number of alarms: CloudWatch's quota per account and region.
pub const ALARMS_MAX: usize = 5000;
/// Task sets of one service.
pub const TASK_SETS_MAX: usize = 5;
/// Events kept with a service: the last 100.
pub const SERVICE_EVENTS_MAX: usize = 100;
/// Deployments retained per service. ECS keeps them for 90 days; this covers several weeks of daily
/// deployments.
pub const SERVICE_DEPLOYMENTS_RETAINED: usize = 50;
/// ARNs in one `DescribeServiceDeployments` or `DescribeServiceRevisions` call.
pub const DESCRIBE_SERVICE_DEPLOYMENTS_MAX: usize = 20;
/// How long a stopped task stays describable: at least one hour.
pub const STOPPED_TASK_RETENTION_MS: u64 = 60 * 60 * 1000;
/// Stopped tasks retained in the state, regardless of age.
pub const STOPPED_TASKS_MAX: usize = 100_000;
/// How long a client token is retained: ECS documents up to 24 hours.
pub const TOKEN_RETENTION_MS: u64 = 24 * 60 * 60 * 1000;
/// Reasons and other free text from agents, in bytes. ECS shows at most this much of `stoppedReason`.
pub const REASON_LENGTH_MAX: usize = 1024;
/// Users of an account.
pub const USERS_MAX: usize = 5000;
/// Access keys of a user: two, to allow rotation.
pub const ACCESS_KEYS_PER_USER_MAX: usize = 2;
/// Policies of a user.
pub const POLICIES_PER_USER_MAX: usize = 10;
/// Characters of a policy document, excluding whitespace.
pub const POLICY_LENGTH_MAX: usize = 6144;
/// Bytes of a policy document, including whitespace.
pub const POLICY_BYTES_MAX: usize = 32 * 1024;
/// Stored revocations; far more than the expected number of lost keys. Agent revocations expire
/// automatically.
pub const REVOCATIONS_MAX: usize = 10_000;
/// How long an agent's revocation is retained. By then its certificate has expired without being renewed.
pub const AGENT_REVOCATION_RETENTION_MS: u64 = 60 * 24 * 60 * 60 * 1000;
/// Audit records in one log entry.
pub const AUDIT_BATCH_MAX: usize = 200;
/// Session numbers reserved for each start of an agent. Every start begins at the next multiple, which
/// exceeds all numbers of the previous run even if a full disk prevented persisting them. Masters reject
/// stale session numbers.
pub const SESSIONS_PER_START: u64 = 1_000_000;
/// Services that one host may watch for name resolution at a time.
pub const NAMED_SERVICES_MAX: usize = 1000;
/// Secrets of one container that are delivered as files. Each is a mount.
pub const SECRET_FILES_MAX: usize = 64;
