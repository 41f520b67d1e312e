//! The authorization rule of each operation, following AWS's service authorization reference: which fields
//! name its resources and which supply condition keys.

use barque_operations::access::{ConditionValue, Conversion, Field, ResourceType, Rule, Vocabulary};
use serde_json::Value;

use super::decode::number::{cpu_units, memory_mib};

const CLUSTER: (ResourceType, &str) = (ResourceType::Cluster, "cluster");
const SERVICE: (ResourceType, &str) = (ResourceType::Service, "service");
const TASK_SET: (ResourceType, &str) = (ResourceType::TaskSet, "taskSet");
const DEPLOYMENT: (ResourceType, &str) = (ResourceType::ServiceDeployment, "serviceDeploymentArn");
const ROLES_OF: (ResourceType, &str) = (ResourceType::RolesOf, "taskDefinition");
const INFRASTRUCTURE_ROLES: (ResourceType, &str) =
    (ResourceType::ServiceRole, "loadBalancers.advancedConfiguration.roleArn");
/// The resources of a call that starts tasks: the task definition and the roles that the tasks get.
const LAUNCH_RESOURCES: &[(ResourceType, &str)] = &[
    (ResourceType::TaskDefinition, "taskDefinition"),
    ROLES_OF,
    (ResourceType::Role, "overrides.taskRoleArn"),
    (ResourceType::Role, "overrides.executionRoleArn"),
];
const SETTING: &[Field] = &[Field::new("ecs:account-setting", "name", Conversion::Text)];
/// A setting and its principal, for the audit trail.
const NAMED_SETTING: &[(ResourceType, &str)] =
    &[(ResourceType::Named, "name"), (ResourceType::Named, "principalArn")];
const TARGET_INSTANCES: &[Field] =
    &[Field::new("ecs:container-instances", "containerInstances", Conversion::Each(ResourceType::Instance))];

/// The rules of all implemented operations.
const RULES: &[Rule] = &[
    Rule::changes("ecs:ContinueServiceDeployment", &[DEPLOYMENT]).in_cluster(),
    Rule::changes("ecs:CreateCapacityProvider", &[(ResourceType::CapacityProvider, "name")]),
    Rule::changes("ecs:CreateCluster", &[(ResourceType::Cluster, "clusterName")]),
    Rule::changes(
        "ecs:CreateService",
        &[
            (ResourceType::Service, "serviceName"),
            ROLES_OF,
            (ResourceType::ServiceRole, "role"),
            INFRASTRUCTURE_ROLES,
        ],
    )
    .in_cluster(),
    // The task set's ID is not known yet, so no field names it.
    Rule::changes("ecs:CreateTaskSet", &[(ResourceType::TaskSet, ""), ROLES_OF]).in_cluster(),
    Rule::changes("ecs:DeleteAccountSetting", &[]).with_fields(SETTING).with_audit_resources(NAMED_SETTING),
    Rule::changes("ecs:DeleteAttributes", &[(ResourceType::Instance, "attributes.targetId")]).in_cluster(),
    Rule::changes("ecs:DeleteCapacityProvider", &[(ResourceType::CapacityProvider, "capacityProvider")]),
    Rule::changes("ecs:DeleteCluster", &[CLUSTER]),
    Rule::changes("ecs:DeleteService", &[SERVICE]).in_cluster(),
    Rule::changes("ecs:DeleteTaskDefinitions", &[(ResourceType::TaskDefinition, "taskDefinitions")]),
    Rule::changes("ecs:DeleteTaskSet", &[TASK_SET]).in_cluster(),
    Rule::changes("ecs:DeregisterContainerInstance", &[CLUSTER])
        .with_audit_resources(&[(ResourceType::Instance, "containerInstance")]),
    Rule::changes("ecs:DeregisterTaskDefinition", &[])
        .with_audit_resources(&[(ResourceType::TaskDefinition, "taskDefinition")]),
    Rule::reads("ecs:DescribeCapacityProviders", &[(ResourceType::CapacityProvider, "capacityProviders")]),
    Rule::reads("ecs:DescribeClusters", &[(ResourceType::Cluster, "clusters")]),
    Rule::reads("ecs:DescribeContainerInstances", &[(ResourceType::Instance, "containerInstances")])
        .in_cluster(),
    Rule::reads(
        "ecs:DescribeServiceDeployments",
        &[(ResourceType::ServiceDeployment, "serviceDeploymentArns")],
    )
    .in_cluster(),
    Rule::reads("ecs:DescribeServiceRevisions", &[(ResourceType::ServiceRevision, "serviceRevisionArns")])
        .in_cluster(),
    Rule::reads("ecs:DescribeServices", &[(ResourceType::Service, "services")]).in_cluster(),
    Rule::reads("ecs:DescribeTaskDefinition", &[]),
    Rule::reads("ecs:DescribeTaskSets", &[(ResourceType::TaskSet, "taskSets")]).in_cluster(),
    Rule::reads("ecs:DescribeTasks", &[(ResourceType::Task, "tasks")]).in_cluster(),
    Rule::reads("ecs:DiscoverPollEndpoint", &[]),
    Rule::changes("ecs:ExecuteCommand", &[CLUSTER, (ResourceType::Task, "task")])
        .in_cluster()
        .with_fields(&[Field::new("ecs:container-name", "container", Conversion::ContainerOf("task"))]),
    Rule::reads("ecs:GetTaskProtection", &[(ResourceType::Task, "tasks")]).in_cluster(),
    Rule::reads("ecs:ListAccountSettings", &[]),
    Rule::reads("ecs:ListAttributes", &[CLUSTER]),
    Rule::reads("ecs:ListClusters", &[]),
    Rule::reads("ecs:ListContainerInstances", &[CLUSTER]),
    Rule::reads("ecs:ListServiceDeployments", &[SERVICE]).in_cluster(),
    Rule::reads("ecs:ListServices", &[]).in_cluster(),
    Rule::reads("ecs:ListServicesByNamespace", &[]),
    Rule::reads("ecs:ListTagsForResource", &[(ResourceType::Tagged, "resourceArn")]),
    Rule::reads("ecs:ListTaskDefinitionFamilies", &[]),
    Rule::reads("ecs:ListTaskDefinitions", &[]),
    Rule::reads("ecs:ListTasks", &[(ResourceType::Instance, "containerInstance")]).in_cluster(),
    Rule::changes("ecs:PutAccountSetting", &[]).with_fields(SETTING).with_audit_resources(NAMED_SETTING),
    Rule::changes("ecs:PutAccountSettingDefault", &[])
        .with_fields(SETTING)
        .with_audit_resources(&[(ResourceType::Named, "name")]),
    Rule::changes("ecs:PutAttributes", &[(ResourceType::Instance, "attributes.targetId")]).in_cluster(),
    Rule::changes("ecs:PutClusterCapacityProviders", &[CLUSTER]),
    Rule::changes("ecs:RegisterContainerInstance", &[CLUSTER])
        .with_audit_resources(&[(ResourceType::Instance, "containerInstanceArn")]),
    Rule::changes(
        "ecs:RegisterTaskDefinition",
        &[
            (ResourceType::Family, "family"),
            (ResourceType::Role, "taskRoleArn"),
            (ResourceType::Role, "executionRoleArn"),
        ],
    ),
    Rule::changes("ecs:RunTask", LAUNCH_RESOURCES).in_cluster().with_audit_resources(&[CLUSTER]),
    Rule::changes("ecs:StartTask", LAUNCH_RESOURCES)
        .in_cluster()
        .with_fields(TARGET_INSTANCES)
        .with_audit_resources(&[CLUSTER]),
    Rule::changes("ecs:StopServiceDeployment", &[DEPLOYMENT]).in_cluster(),
    Rule::changes("ecs:StopTask", &[(ResourceType::Task, "task")]).in_cluster(),
    Rule::changes("ecs:SubmitAttachmentStateChanges", &[CLUSTER])
        .with_audit_resources(&[(ResourceType::Named, "attachments.attachmentArn")]),
    Rule::changes("ecs:SubmitContainerStateChange", &[CLUSTER])
        .with_audit_resources(&[(ResourceType::Task, "task")]),
    Rule::changes("ecs:SubmitTaskStateChange", &[CLUSTER])
        .with_audit_resources(&[(ResourceType::Task, "task")]),
    Rule::changes("ecs:TagResource", &[(ResourceType::Tagged, "resourceArn")]),
    Rule::changes("ecs:UntagResource", &[(ResourceType::Tagged, "resourceArn")]),
    Rule::changes("ecs:UpdateCapacityProvider", &[(ResourceType::CapacityProvider, "name")]),
    Rule::changes("ecs:UpdateCluster", &[CLUSTER]),
    Rule::changes("ecs:UpdateClusterSettings", &[CLUSTER]),
    Rule::changes("ecs:UpdateContainerAgent", &[(ResourceType::Instance, "containerInstance")]).in_cluster(),
    Rule::changes("ecs:UpdateContainerInstancesState", &[(ResourceType::Instance, "containerInstances")])
        .in_cluster(),
    Rule::changes("ecs:UpdateService", &[SERVICE, ROLES_OF, INFRASTRUCTURE_ROLES]).in_cluster(),
    Rule::changes("ecs:UpdateServicePrimaryTaskSet", &[SERVICE])
        .in_cluster()
        .with_audit_resources(&[(ResourceType::TaskSet, "primaryTaskSet")]),
    Rule::changes("ecs:UpdateTaskProtection", &[(ResourceType::Task, "tasks")]).in_cluster(),
    Rule::changes("ecs:UpdateTaskSet", &[TASK_SET]).in_cluster(),
];

/// The request fields that supply condition keys.
pub(super) const VOCABULARY: Vocabulary = Vocabulary {
    clusters: &["cluster"],
    tags: &["tags"],
    tag_keys: &["tagKeys"],
    fields: &[
        Field::new(
            "ecs:capacity-provider",
            "capacityProviderStrategy.capacityProvider",
            Conversion::Arns(ResourceType::CapacityProvider),
        ),
        Field::new(
            "ecs:capacity-provider",
            "capacityProviders",
            Conversion::Arns(ResourceType::CapacityProvider),
        ),
        Field::new("ecs:enable-execute-command", "enableExecuteCommand", Conversion::Text),
        Field::new("ecs:enable-ecs-managed-tags", "enableECSManagedTags", Conversion::Text),
        Field::new("ecs:propagate-tags", "propagateTags", Conversion::Text),
        Field::new("ecs:subnet", "networkConfiguration.awsvpcConfiguration.subnets", Conversion::List),
        Field::new(
            "ecs:auto-assign-public-ip",
            "networkConfiguration.awsvpcConfiguration.assignPublicIp",
            Conversion::With(|values| Some(flag(values.iter().any(|value| *value == "ENABLED")))),
        ),
        Field::new("ecs:task-definition", "taskDefinition", Conversion::Arn(ResourceType::TaskDefinition)),
        Field::new("ecs:task", "task", Conversion::Arn(ResourceType::Task)),
        Field::new(
            "ecs:task-cpu",
            "cpu",
            Conversion::With(|values| number(values, |text| cpu_units(text).ok())),
        ),
        Field::new(
            "ecs:task-memory",
            "memory",
            Conversion::With(|values| number(values, |text| memory_mib(text).ok())),
        ),
        Field::new(
            "ecs:privileged",
            "containerDefinitions",
            Conversion::With(|containers| {
                Some(flag(containers.iter().any(|container| container["privileged"] == true)))
            }),
        ),
        Field::new("ecs:compute-compatibility", "requiresCompatibilities", Conversion::List),
    ],
};

/// Returns the rule of an operation.
pub(super) fn rule(operation: &str) -> Option<&'static Rule> {
    RULES.iter().find(|rule| rule.action.strip_prefix("ecs:") == Some(operation))
}

fn flag(is_set: bool) -> ConditionValue {
    ConditionValue::One(is_set.to_string())
}

fn number(values: &[&Value], parse: impl Fn(&str) -> Option<u32>) -> Option<ConditionValue> {
    Some(ConditionValue::One(parse(values.first()?.as_str()?)?.to_string()))
}
