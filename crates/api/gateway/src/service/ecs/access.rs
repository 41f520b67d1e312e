//! What each operation means to policies, as AWS's service authorization reference has it: which fields say what it is about,
//! and which answer conditions.

use barque_operations::access::{Fact, Field, Noun, Reading, Rule, Vocabulary};
use serde_json::Value;

use super::decode::number::{cpu_units, memory_mib};

const CLUSTER: (Noun, &str) = (Noun::Cluster, "cluster");
const SERVICE: (Noun, &str) = (Noun::Service, "service");
const TASK_SET: (Noun, &str) = (Noun::TaskSet, "taskSet");
const DEPLOYMENT: (Noun, &str) = (Noun::ServiceDeployment, "serviceDeploymentArn");
const ROLES_OF: (Noun, &str) = (Noun::RolesOf, "taskDefinition");
/// Tasks that are begun, with the roles that they get.
const BEGUN: &[(Noun, &str)] = &[
    (Noun::TaskDefinition, "taskDefinition"),
    ROLES_OF,
    (Noun::Role, "overrides.taskRoleArn"),
    (Noun::Role, "overrides.executionRoleArn"),
];
const SETTING: &[Field] = &[Field::new("ecs:account-setting", "name", Reading::Text)];
/// A setting is somebody's; of the account if he is not named.
const NAMED_SETTING: &[(Noun, &str)] = &[(Noun::Named, "name"), (Noun::Named, "principalArn")];
const MACHINES: &[Field] =
    &[Field::new("ecs:container-instances", "containerInstances", Reading::Each(Noun::Instance))];

/// Every served operation.
const RULES: &[Rule] = &[
    Rule::changes("ecs:ContinueServiceDeployment", &[DEPLOYMENT]).in_cluster(),
    Rule::changes("ecs:CreateCapacityProvider", &[(Noun::CapacityProvider, "name")]),
    Rule::changes("ecs:CreateCluster", &[(Noun::Cluster, "clusterName")]),
    Rule::changes("ecs:CreateService", &[(Noun::Service, "serviceName"), ROLES_OF]).in_cluster(),
    // Its id is not known yet: the field is none.
    Rule::changes("ecs:CreateTaskSet", &[(Noun::TaskSet, ""), ROLES_OF]).in_cluster(),
    Rule::changes("ecs:DeleteAccountSetting", &[]).with(SETTING).naming(NAMED_SETTING),
    Rule::changes("ecs:DeleteAttributes", &[(Noun::Instance, "attributes.targetId")]).in_cluster(),
    Rule::changes("ecs:DeleteCapacityProvider", &[(Noun::CapacityProvider, "capacityProvider")]),
    Rule::changes("ecs:DeleteCluster", &[CLUSTER]),
    Rule::changes("ecs:DeleteService", &[SERVICE]).in_cluster(),
    Rule::changes("ecs:DeleteTaskDefinitions", &[(Noun::TaskDefinition, "taskDefinitions")]),
    Rule::changes("ecs:DeleteTaskSet", &[TASK_SET]).in_cluster(),
    Rule::changes("ecs:DeregisterContainerInstance", &[CLUSTER])
        .naming(&[(Noun::Instance, "containerInstance")]),
    Rule::changes("ecs:DeregisterTaskDefinition", &[]).naming(&[(Noun::TaskDefinition, "taskDefinition")]),
    Rule::reads("ecs:DescribeCapacityProviders", &[(Noun::CapacityProvider, "capacityProviders")]),
    Rule::reads("ecs:DescribeClusters", &[(Noun::Cluster, "clusters")]),
    Rule::reads("ecs:DescribeContainerInstances", &[(Noun::Instance, "containerInstances")]).in_cluster(),
    Rule::reads("ecs:DescribeServiceDeployments", &[(Noun::ServiceDeployment, "serviceDeploymentArns")])
        .in_cluster(),
    Rule::reads("ecs:DescribeServiceRevisions", &[(Noun::ServiceRevision, "serviceRevisionArns")])
        .in_cluster(),
    Rule::reads("ecs:DescribeServices", &[(Noun::Service, "services")]).in_cluster(),
    Rule::reads("ecs:DescribeTaskDefinition", &[]),
    Rule::reads("ecs:DescribeTaskSets", &[(Noun::TaskSet, "taskSets")]).in_cluster(),
    Rule::reads("ecs:DescribeTasks", &[(Noun::Task, "tasks")]).in_cluster(),
    Rule::reads("ecs:DiscoverPollEndpoint", &[]),
    Rule::changes("ecs:ExecuteCommand", &[CLUSTER, (Noun::Task, "task")]).in_cluster().with(&[Field::new(
        "ecs:container-name",
        "container",
        Reading::ContainerOf("task"),
    )]),
    Rule::reads("ecs:GetTaskProtection", &[(Noun::Task, "tasks")]).in_cluster(),
    Rule::reads("ecs:ListAccountSettings", &[]),
    Rule::reads("ecs:ListAttributes", &[CLUSTER]),
    Rule::reads("ecs:ListClusters", &[]),
    Rule::reads("ecs:ListContainerInstances", &[CLUSTER]),
    Rule::reads("ecs:ListServiceDeployments", &[SERVICE]).in_cluster(),
    Rule::reads("ecs:ListServices", &[]).in_cluster(),
    Rule::reads("ecs:ListServicesByNamespace", &[]),
    Rule::reads("ecs:ListTagsForResource", &[(Noun::Tagged, "resourceArn")]),
    Rule::reads("ecs:ListTaskDefinitionFamilies", &[]),
    Rule::reads("ecs:ListTaskDefinitions", &[]),
    Rule::reads("ecs:ListTasks", &[(Noun::Instance, "containerInstance")]).in_cluster(),
    Rule::changes("ecs:PutAccountSetting", &[]).with(SETTING).naming(NAMED_SETTING),
    Rule::changes("ecs:PutAccountSettingDefault", &[]).with(SETTING).naming(&[(Noun::Named, "name")]),
    Rule::changes("ecs:PutAttributes", &[(Noun::Instance, "attributes.targetId")]).in_cluster(),
    Rule::changes("ecs:PutClusterCapacityProviders", &[CLUSTER]),
    Rule::changes("ecs:RegisterContainerInstance", &[CLUSTER])
        .naming(&[(Noun::Instance, "containerInstanceArn")]),
    Rule::changes(
        "ecs:RegisterTaskDefinition",
        &[(Noun::Family, "family"), (Noun::Role, "taskRoleArn"), (Noun::Role, "executionRoleArn")],
    ),
    Rule::changes("ecs:RunTask", BEGUN).in_cluster().naming(&[CLUSTER]),
    Rule::changes("ecs:StartTask", BEGUN).in_cluster().with(MACHINES).naming(&[CLUSTER]),
    Rule::changes("ecs:StopServiceDeployment", &[DEPLOYMENT]).in_cluster(),
    Rule::changes("ecs:StopTask", &[(Noun::Task, "task")]).in_cluster(),
    Rule::changes("ecs:SubmitAttachmentStateChanges", &[CLUSTER])
        .naming(&[(Noun::Named, "attachments.attachmentArn")]),
    Rule::changes("ecs:SubmitContainerStateChange", &[CLUSTER]).naming(&[(Noun::Task, "task")]),
    Rule::changes("ecs:SubmitTaskStateChange", &[CLUSTER]).naming(&[(Noun::Task, "task")]),
    Rule::changes("ecs:TagResource", &[(Noun::Tagged, "resourceArn")]),
    Rule::changes("ecs:UntagResource", &[(Noun::Tagged, "resourceArn")]),
    Rule::changes("ecs:UpdateCapacityProvider", &[(Noun::CapacityProvider, "name")]),
    Rule::changes("ecs:UpdateCluster", &[CLUSTER]),
    Rule::changes("ecs:UpdateClusterSettings", &[CLUSTER]),
    Rule::changes("ecs:UpdateContainerAgent", &[(Noun::Instance, "containerInstance")]).in_cluster(),
    Rule::changes("ecs:UpdateContainerInstancesState", &[(Noun::Instance, "containerInstances")])
        .in_cluster(),
    Rule::changes("ecs:UpdateService", &[SERVICE, ROLES_OF]).in_cluster(),
    Rule::changes("ecs:UpdateServicePrimaryTaskSet", &[SERVICE])
        .in_cluster()
        .naming(&[(Noun::TaskSet, "primaryTaskSet")]),
    Rule::changes("ecs:UpdateTaskProtection", &[(Noun::Task, "tasks")]).in_cluster(),
    Rule::changes("ecs:UpdateTaskSet", &[TASK_SET]).in_cluster(),
];

/// How requests say what conditions ask for.
pub(super) const VOCABULARY: Vocabulary = Vocabulary {
    clusters: &["cluster"],
    tags: &["tags"],
    tag_keys: &["tagKeys"],
    fields: &[
        Field::new(
            "ecs:capacity-provider",
            "capacityProviderStrategy.capacityProvider",
            Reading::Arns(Noun::CapacityProvider),
        ),
        Field::new("ecs:capacity-provider", "capacityProviders", Reading::Arns(Noun::CapacityProvider)),
        Field::new("ecs:enable-execute-command", "enableExecuteCommand", Reading::Text),
        Field::new("ecs:enable-ecs-managed-tags", "enableECSManagedTags", Reading::Text),
        Field::new("ecs:propagate-tags", "propagateTags", Reading::Text),
        Field::new("ecs:subnet", "networkConfiguration.awsvpcConfiguration.subnets", Reading::List),
        Field::new(
            "ecs:auto-assign-public-ip",
            "networkConfiguration.awsvpcConfiguration.assignPublicIp",
            Reading::With(|values| Some(flag(values.iter().any(|value| *value == "ENABLED")))),
        ),
        Field::new("ecs:task-definition", "taskDefinition", Reading::Arn(Noun::TaskDefinition)),
        Field::new("ecs:task", "task", Reading::Arn(Noun::Task)),
        Field::new(
            "ecs:task-cpu",
            "cpu",
            Reading::With(|values| number(values, |text| cpu_units(text).ok())),
        ),
        Field::new(
            "ecs:task-memory",
            "memory",
            Reading::With(|values| number(values, |text| memory_mib(text).ok())),
        ),
        Field::new(
            "ecs:privileged",
            "containerDefinitions",
            Reading::With(|containers| {
                Some(flag(containers.iter().any(|container| container["privileged"] == true)))
            }),
        ),
        Field::new("ecs:compute-compatibility", "requiresCompatibilities", Reading::List),
    ],
};

/// The rule of an operation.
pub(super) fn rule(operation: &str) -> Option<&'static Rule> {
    RULES.iter().find(|rule| rule.action.strip_prefix("ecs:") == Some(operation))
}

fn flag(is_set: bool) -> Fact {
    Fact::One(is_set.to_string())
}

fn number(values: &[&Value], read: impl Fn(&str) -> Option<u32>) -> Option<Fact> {
    Some(Fact::One(read(values.first()?.as_str()?)?.to_string()))
}
