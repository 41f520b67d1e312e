//! What each call means to policies: the action of AWS that does the same, or one of ours (`barque:`) where there is none.

use barque_operations::access::{Effect, Fact, Field, Noun, Reading, Rule, Vocabulary};

const CLUSTER: (Noun, &str) = (Noun::Cluster, "cluster");
const SERVICE: (Noun, &str) = (Noun::Service, "service");
const TASK: (Noun, &str) = (Noun::Task, "task");
const TASK_SET: (Noun, &str) = (Noun::TaskSet, "task_set");
const INSTANCE: (Noun, &str) = (Noun::Instance, "instance");
const PROVIDER: (Noun, &str) = (Noun::CapacityProvider, "name");
const DEFINITION: (Noun, &str) = (Noun::TaskDefinition, "task_definition");
const ROLES_OF: (Noun, &str) = (Noun::RolesOf, "task_definition");
const DEPLOYMENT: (Noun, &str) = (Noun::ServiceDeployment, "service_deployment");
const TAGGED: (Noun, &str) = (Noun::Tagged, "arn");
const USER: (Noun, &str) = (Noun::User, "user");
const NAMED_USER: (Noun, &str) = (Noun::User, "name");
const KEY: (Noun, &str) = (Noun::UserOfKey, "access_key_id");
const POLICY: (Noun, &str) = (Noun::Policy, "name");
const NAMED: &[(Noun, &str)] = &[(Noun::Named, "name")];
const NAMED_KEY: &[(Noun, &str)] = &[(Noun::Named, "access_key_id")];
const GROUP: &[(Noun, &str)] = &[(Noun::Named, "group")];
/// Tasks that are begun, with the roles that they get.
const BEGUN: &[(Noun, &str)] = &[
    DEFINITION,
    ROLES_OF,
    (Noun::Role, "overrides.task_role_arn"),
    (Noun::Role, "overrides.execution_role_arn"),
];
const MACHINES: &[Field] =
    &[Field::new("ecs:container-instances", "instances", Reading::Each(Noun::Instance))];
const SETTING: &[Field] = &[Field::new("ecs:account-setting", "name", Reading::Text)];

/// Every call of `barque.control.v1`, as `SERVICE/CALL`, with the rules that must all allow it.
const CALLS: &[(&str, &[Rule])] = &[
    ("Clusters/CreateCluster", &[Rule::changes("ecs:CreateCluster", &[(Noun::Cluster, "name")])]),
    (
        "Clusters/UpdateCluster",
        &[
            Rule::changes("ecs:UpdateCluster", &[CLUSTER]),
            Rule::changes("ecs:PutClusterCapacityProviders", &[CLUSTER]).if_given("capacity"),
        ],
    ),
    ("Clusters/DeleteCluster", &[Rule::changes("ecs:DeleteCluster", &[CLUSTER])]),
    ("Clusters/GetCluster", &[Rule::reads("ecs:DescribeClusters", &[CLUSTER])]),
    ("Clusters/ListClusters", &[Rule::reads("ecs:ListClusters", &[])]),
    ("Clusters/GetUsage", &[Rule::reads("barque:GetUsage", &[CLUSTER])]),
    ("Instances/GetInstance", &[Rule::reads("ecs:DescribeContainerInstances", &[INSTANCE]).in_cluster()]),
    ("Instances/ListInstances", &[Rule::reads("ecs:ListContainerInstances", &[CLUSTER])]),
    (
        "Instances/SetInstanceStatus",
        &[Rule::changes("ecs:UpdateContainerInstancesState", &[INSTANCE]).in_cluster()],
    ),
    (
        "Instances/DeregisterInstance",
        &[Rule::changes("ecs:DeregisterContainerInstance", &[CLUSTER]).naming(&[INSTANCE])],
    ),
    (
        "Instances/ChangeAttributes",
        &[
            Rule::changes("ecs:PutAttributes", &[INSTANCE]).in_cluster().if_given("set"),
            Rule::changes("ecs:DeleteAttributes", &[INSTANCE]).in_cluster().if_given("remove"),
        ],
    ),
    ("Instances/LoadImage", &[Rule::changes("barque:LoadImage", &[INSTANCE]).in_cluster()]),
    ("Instances/PullImage", &[Rule::changes("barque:PullImage", &[INSTANCE]).in_cluster()]),
    ("Machines/RunCommand", &[Rule::changes("barque:RunCommand", &[INSTANCE]).in_cluster()]),
    ("Machines/UpdateAgent", &[Rule::changes("ecs:UpdateContainerAgent", &[INSTANCE]).in_cluster()]),
    ("CapacityProviders/CreateCapacityProvider", &[Rule::changes("ecs:CreateCapacityProvider", &[PROVIDER])]),
    ("CapacityProviders/UpdateCapacityProvider", &[Rule::changes("ecs:UpdateCapacityProvider", &[PROVIDER])]),
    ("CapacityProviders/DeleteCapacityProvider", &[Rule::changes("ecs:DeleteCapacityProvider", &[PROVIDER])]),
    (
        "CapacityProviders/ListCapacityProviders",
        &[Rule::reads("ecs:DescribeCapacityProviders", &[(Noun::CapacityProvider, "")])],
    ),
    (
        "TaskDefinitions/RegisterTaskDefinition",
        &[Rule::changes(
            "ecs:RegisterTaskDefinition",
            &[
                (Noun::Family, "spec.family"),
                (Noun::Role, "spec.task_role_arn"),
                (Noun::Role, "spec.execution_role_arn"),
            ],
        )],
    ),
    (
        "TaskDefinitions/DeregisterTaskDefinition",
        &[Rule::changes("ecs:DeregisterTaskDefinition", &[]).naming(&[DEFINITION])],
    ),
    (
        "TaskDefinitions/DeleteTaskDefinitions",
        &[Rule::changes("ecs:DeleteTaskDefinitions", &[(Noun::TaskDefinition, "task_definitions")])],
    ),
    ("TaskDefinitions/GetTaskDefinition", &[Rule::reads("ecs:DescribeTaskDefinition", &[])]),
    ("TaskDefinitions/ListTaskDefinitions", &[Rule::reads("ecs:ListTaskDefinitions", &[])]),
    ("TaskDefinitions/ListTaskDefinitionFamilies", &[Rule::reads("ecs:ListTaskDefinitionFamilies", &[])]),
    ("Tasks/RunTask", &[Rule::changes("ecs:RunTask", BEGUN).in_cluster().naming(&[CLUSTER])]),
    (
        "Tasks/StartTask",
        &[Rule::changes("ecs:StartTask", BEGUN).in_cluster().with(MACHINES).naming(&[CLUSTER])],
    ),
    ("Tasks/StopTask", &[Rule::changes("ecs:StopTask", &[TASK]).in_cluster()]),
    (
        "Tasks/ProtectTasks",
        &[Rule::changes("ecs:UpdateTaskProtection", &[(Noun::Task, "tasks")]).in_cluster()],
    ),
    ("Tasks/GetTask", &[Rule::reads("ecs:DescribeTasks", &[TASK]).in_cluster()]),
    ("Tasks/ListTasks", &[Rule::reads("ecs:ListTasks", &[INSTANCE]).in_cluster()]),
    ("Tasks/ListStoppedTasks", &[Rule::reads("ecs:ListTasks", &[(Noun::Instance, "")]).in_cluster()]),
    ("Tasks/Logs", &[Rule::reads("barque:GetLogs", &[TASK]).in_cluster()]),
    ("Tasks/GetFile", &[Rule::reads("barque:ReadFiles", &[TASK]).in_cluster()]),
    ("Tasks/ReadFiles", &[Rule::reads("barque:ReadFiles", &[TASK]).in_cluster()]),
    ("Tasks/WriteFiles", &[Rule::changes("barque:WriteFiles", &[TASK]).in_cluster()]),
    // What is said through a port can change anything.
    ("Tasks/ConnectPort", &[Rule::changes("barque:ConnectPort", &[TASK]).in_cluster()]),
    (
        "Tasks/Exec",
        &[Rule::changes("ecs:ExecuteCommand", &[(Noun::Cluster, "open.cluster"), (Noun::Task, "open.task")])
            .in_cluster()
            .with(&[Field::new("ecs:container-name", "open.container", Reading::ContainerOf("open.task"))])],
    ),
    (
        "Services/CreateService",
        &[Rule::changes("ecs:CreateService", &[(Noun::Service, "name"), ROLES_OF]).in_cluster()],
    ),
    ("Services/UpdateService", &[Rule::changes("ecs:UpdateService", &[SERVICE, ROLES_OF]).in_cluster()]),
    ("Services/DeleteService", &[Rule::changes("ecs:DeleteService", &[SERVICE]).in_cluster()]),
    ("Services/GetService", &[Rule::reads("ecs:DescribeServices", &[SERVICE]).in_cluster()]),
    ("Services/ListServices", &[Rule::reads("ecs:ListServices", &[]).in_cluster()]),
    (
        "Services/ListServiceDeployments",
        &[Rule::reads("ecs:ListServiceDeployments", &[SERVICE]).in_cluster()],
    ),
    (
        "Services/StopServiceDeployment",
        &[Rule::changes("ecs:StopServiceDeployment", &[DEPLOYMENT]).in_cluster()],
    ),
    (
        "Services/ContinueServiceDeployment",
        &[Rule::changes("ecs:ContinueServiceDeployment", &[DEPLOYMENT]).in_cluster()],
    ),
    ("Services/RollBackService", &[Rule::changes("ecs:UpdateService", &[SERVICE]).in_cluster()]),
    (
        "TaskSets/CreateTaskSet",
        &[Rule::changes("ecs:CreateTaskSet", &[(Noun::TaskSet, ""), ROLES_OF]).in_cluster()],
    ),
    ("TaskSets/ScaleTaskSet", &[Rule::changes("ecs:UpdateTaskSet", &[TASK_SET]).in_cluster()]),
    (
        "TaskSets/PromoteTaskSet",
        &[Rule::changes("ecs:UpdateServicePrimaryTaskSet", &[SERVICE]).in_cluster().naming(&[TASK_SET])],
    ),
    ("TaskSets/DeleteTaskSet", &[Rule::changes("ecs:DeleteTaskSet", &[TASK_SET]).in_cluster()]),
    ("TaskSets/ListTaskSets", &[Rule::reads("ecs:DescribeTaskSets", &[(Noun::TaskSet, "")]).in_cluster()]),
    ("Networks/GetNetwork", &[Rule::reads("barque:GetNetwork", &[])]),
    (
        "Networks/SetNetworkRange",
        &[Rule::changes("barque:SetNetworkRange", &[]).naming(&[(Noun::Named, "range")])],
    ),
    ("SecurityGroups/ListSecurityGroups", &[Rule::reads("ec2:DescribeSecurityGroups", &[])]),
    ("SecurityGroups/CreateSecurityGroup", &[Rule::changes("ec2:CreateSecurityGroup", &[]).naming(NAMED)]),
    (
        "SecurityGroups/ChangeSecurityGroupRules",
        &[
            Rule::changes("ec2:AuthorizeSecurityGroupIngress", &[]).naming(GROUP).if_given("allow"),
            Rule::changes("ec2:RevokeSecurityGroupIngress", &[]).naming(GROUP).if_given("revoke"),
        ],
    ),
    ("SecurityGroups/DeleteSecurityGroup", &[Rule::changes("ec2:DeleteSecurityGroup", &[]).naming(GROUP)]),
    ("Alarms/ListAlarms", &[Rule::reads("barque:ListAlarms", &[])]),
    ("Alarms/SetAlarmState", &[Rule::changes("barque:SetAlarmState", &[]).naming(NAMED)]),
    ("Placements/PlanTasks", &[Rule::reads("barque:PlanTasks", &[CLUSTER])]),
    ("Placements/PlanRebalancing", &[Rule::reads("barque:PlanRebalancing", &[CLUSTER])]),
    ("Masters/GetStatus", &[Rule::reads("barque:GetStatus", &[])]),
    (
        "Masters/AddLearner",
        &[Rule::changes("barque:AddLearner", &[]).naming(&[(Noun::Named, "master.name")])],
    ),
    ("Masters/PromoteLearner", &[Rule::changes("barque:PromoteLearner", &[]).naming(NAMED)]),
    ("Masters/RemoveMaster", &[Rule::changes("barque:RemoveMaster", &[]).naming(NAMED)]),
    (
        "Masters/ReplaceMaster",
        &[Rule::changes("barque:ReplaceMaster", &[])
            .naming(&[(Noun::Named, "old"), (Noun::Named, "new.name")])],
    ),
    (
        "Masters/TransferLeadership",
        &[Rule::changes("barque:TransferLeadership", &[]).naming(&[(Noun::Named, "to")])],
    ),
    ("Masters/ListReleases", &[Rule::reads("barque:ListReleases", &[])]),
    ("Masters/UpdateMaster", &[Rule::changes("barque:UpdateMaster", &[]).naming(&[(Noun::Named, "sha256")])]),
    ("Masters/RaiseFeatureLevel", &[Rule::changes("barque:RaiseFeatureLevel", &[])]),
    ("Tags/ListTags", &[Rule::reads("ecs:ListTagsForResource", &[TAGGED])]),
    (
        "Tags/ChangeTags",
        &[
            Rule::changes("ecs:TagResource", &[TAGGED]).if_given("set"),
            Rule::changes("ecs:UntagResource", &[TAGGED]).if_given("removed"),
        ],
    ),
    ("AccountSettings/ListAccountSettings", &[Rule::reads("ecs:ListAccountSettings", &[])]),
    (
        "AccountSettings/SetAccountSetting",
        &[Rule::changes("ecs:PutAccountSettingDefault", &[])
            .with(SETTING)
            .naming(&[(Noun::Named, "name"), (Noun::Named, "principal")])],
    ),
    ("Watches/Watch", &[Rule::reads("barque:Watch", &[])]),
    ("Watches/ListPastEvents", &[Rule::reads("barque:ListPastEvents", &[])]),
    ("Users/CreateUser", &[Rule::changes("iam:CreateUser", &[NAMED_USER])]),
    ("Users/DeleteUser", &[Rule::changes("iam:DeleteUser", &[NAMED_USER])]),
    ("Users/GetUser", &[Rule::reads("iam:GetUser", &[NAMED_USER])]),
    ("Users/ListUsers", &[Rule::reads("iam:ListUsers", &[])]),
    (
        "Users/ChangeUserPolicies",
        &[
            Rule::changes("iam:AttachUserPolicy", &[USER])
                .with(&[Field::new("iam:PolicyARN", "attached", Reading::Each(Noun::Policy))])
                .if_given("attached"),
            Rule::changes("iam:DetachUserPolicy", &[USER])
                .with(&[Field::new("iam:PolicyARN", "detached", Reading::Each(Noun::Policy))])
                .if_given("detached"),
        ],
    ),
    ("Users/CreateAccessKey", &[Rule::changes("iam:CreateAccessKey", &[USER])]),
    ("Users/SetAccessKeyStatus", &[Rule::changes("iam:UpdateAccessKey", &[KEY]).naming(NAMED_KEY)]),
    ("Users/DeleteAccessKey", &[Rule::changes("iam:DeleteAccessKey", &[KEY]).naming(NAMED_KEY)]),
    ("Policies/PutPolicy", &[Rule::changes("iam:CreatePolicyVersion", &[POLICY])]),
    ("Policies/DeletePolicy", &[Rule::changes("iam:DeletePolicy", &[POLICY])]),
    ("Policies/GetPolicy", &[Rule::reads("iam:GetPolicy", &[POLICY])]),
    ("Policies/ListPolicies", &[Rule::reads("iam:ListPolicies", &[])]),
    (
        "Identities/RevokeIdentity",
        &[Rule::changes("barque:RevokeIdentity", &[]).naming(&[(Noun::Named, "identity")])],
    ),
    ("Identities/ListRevocations", &[Rule::reads("barque:ListRevocations", &[])]),
    ("Backups/CreateBackup", &[Rule::changes("barque:CreateBackup", &[])]),
    ("Backups/ListBackups", &[Rule::reads("barque:ListBackups", &[])]),
    ("Audit/ListCalls", &[Rule::reads("barque:ListCalls", &[])]),
];

/// How requests say what conditions ask for.
pub(crate) const VOCABULARY: Vocabulary = Vocabulary {
    clusters: &["cluster", "open.cluster"],
    tags: &["tags", "spec.tags", "set"],
    tag_keys: &["removed"],
    fields: &[
        Field::new(
            "ecs:capacity-provider",
            "capacity_provider_strategy.capacity_provider",
            Reading::Arns(Noun::CapacityProvider),
        ),
        Field::new(
            "ecs:capacity-provider",
            "capacity_provider_strategy.items.capacity_provider",
            Reading::Arns(Noun::CapacityProvider),
        ),
        Field::new("ecs:enable-execute-command", "enable_execute_command", Reading::Text),
        Field::new("ecs:enable-execute-command", "settings.enable_execute_command", Reading::Text),
        Field::new("ecs:enable-ecs-managed-tags", "enable_managed_tags", Reading::Text),
        Field::new("ecs:enable-ecs-managed-tags", "settings.enable_managed_tags", Reading::Text),
        Field::new("ecs:propagate-tags", "propagate_tags", Reading::Text),
        Field::new("ecs:propagate-tags", "settings.propagate_tags", Reading::Text),
        Field::new("ecs:subnet", "network_configuration.subnets", Reading::List),
        Field::new("ecs:auto-assign-public-ip", "network_configuration.assign_public_ip", Reading::Text),
        Field::new("ecs:task-definition", "task_definition", Reading::Arn(Noun::TaskDefinition)),
        Field::new("ecs:task", "task", Reading::Arn(Noun::Task)),
        Field::new("ecs:task-cpu", "spec.cpu_units", Reading::Text),
        Field::new("ecs:task-memory", "spec.memory_mib", Reading::Text),
        Field::new(
            "ecs:privileged",
            "spec.containers",
            Reading::With(|containers| {
                let is_privileged = containers.iter().any(|container| container["privileged"] == true);
                Some(Fact::One(is_privileged.to_string()))
            }),
        ),
        Field::new("ecs:compute-compatibility", "spec.requires_compatibilities", Reading::List),
    ],
};

/// What a call with this path is to change, as policies name it; `None` if it changes nothing.
#[must_use]
pub fn change_by(path: &str) -> Option<&'static str> {
    let change = rules(path)?.iter().find(|rule| rule.effect == Effect::Changes);
    change.map(|rule| rule.action)
}

/// The rules of a call with this path, as `/barque.control.v1.Tasks/RunTask`.
pub(crate) fn rules(path: &str) -> Option<&'static [Rule]> {
    let call = path.strip_prefix("/barque.control.v1.")?;
    CALLS.iter().find(|(name, _)| *name == call).map(|(_, rules)| *rules)
}

#[cfg(test)]
mod tests;
