//! Maps each RPC to its IAM actions: the equivalent AWS action, or a `barque:` action if AWS has none.

use barque_operations::access::{ConditionValue, Conversion, Effect, Field, ResourceType, Rule, Vocabulary};

const CLUSTER: (ResourceType, &str) = (ResourceType::Cluster, "cluster");
const SERVICE: (ResourceType, &str) = (ResourceType::Service, "service");
const TASK: (ResourceType, &str) = (ResourceType::Task, "task");
const TASK_SET: (ResourceType, &str) = (ResourceType::TaskSet, "task_set");
const INSTANCE: (ResourceType, &str) = (ResourceType::Instance, "instance");
const PROVIDER: (ResourceType, &str) = (ResourceType::CapacityProvider, "name");
const DEFINITION: (ResourceType, &str) = (ResourceType::TaskDefinition, "task_definition");
const ROLES_OF: (ResourceType, &str) = (ResourceType::RolesOf, "task_definition");
const DEPLOYMENT: (ResourceType, &str) = (ResourceType::ServiceDeployment, "service_deployment");
const TAGGED: (ResourceType, &str) = (ResourceType::Tagged, "arn");
const USER: (ResourceType, &str) = (ResourceType::User, "user");
const NAMED_USER: (ResourceType, &str) = (ResourceType::User, "name");
const KEY: (ResourceType, &str) = (ResourceType::UserOfKey, "access_key_id");
const POLICY: (ResourceType, &str) = (ResourceType::Policy, "name");
const NAMED: &[(ResourceType, &str)] = &[(ResourceType::Named, "name")];
const NAMED_KEY: &[(ResourceType, &str)] = &[(ResourceType::Named, "access_key_id")];
const NEW_SERVICE_ROLES: (ResourceType, &str) =
    (ResourceType::ServiceRole, "routing.load_balancers.advanced.role_arn");
const CHANGED_SERVICE_ROLES: (ResourceType, &str) =
    (ResourceType::ServiceRole, "routing.load_balancers.items.advanced.role_arn");
/// The resources of a call that starts tasks: the task definition and the roles that the tasks get.
const LAUNCH_RESOURCES: &[(ResourceType, &str)] = &[
    DEFINITION,
    ROLES_OF,
    (ResourceType::Role, "overrides.task_role_arn"),
    (ResourceType::Role, "overrides.execution_role_arn"),
];
const TARGET_INSTANCES: &[Field] =
    &[Field::new("ecs:container-instances", "instances", Conversion::Each(ResourceType::Instance))];
const SETTING: &[Field] = &[Field::new("ecs:account-setting", "name", Conversion::Text)];

/// Returns the rule for a change of the security group in the field `group`.
const fn group_rule(action: &'static str) -> Rule {
    Rule::changes(action, &[(ResourceType::SecurityGroup, "group")])
        .with_audit_resources(&[(ResourceType::Named, "group")])
}

/// Every RPC of `barque.control.v1`, as `SERVICE/METHOD`, with the rules that must all allow it.
const CALLS: &[(&str, &[Rule])] = &[
    ("Clusters/CreateCluster", &[Rule::changes("ecs:CreateCluster", &[(ResourceType::Cluster, "name")])]),
    (
        "Clusters/UpdateCluster",
        &[
            Rule::changes("ecs:UpdateCluster", &[CLUSTER]),
            Rule::changes("ecs:PutClusterCapacityProviders", &[CLUSTER]).if_present("capacity"),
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
        &[Rule::changes("ecs:DeregisterContainerInstance", &[CLUSTER]).with_audit_resources(&[INSTANCE])],
    ),
    (
        "Instances/ChangeAttributes",
        &[
            Rule::changes("ecs:PutAttributes", &[INSTANCE]).in_cluster().if_present("set"),
            Rule::changes("ecs:DeleteAttributes", &[INSTANCE]).in_cluster().if_present("remove"),
        ],
    ),
    // `iam:PassRole` is checked when the change is proposed.
    ("Instances/SetInstanceProfile", &[Rule::changes("barque:SetInstanceProfile", &[INSTANCE]).in_cluster()]),
    (
        "Instances/GetInstanceProfile",
        &[Rule::reads("ecs:DescribeContainerInstances", &[INSTANCE]).in_cluster()],
    ),
    ("Instances/LoadImage", &[Rule::changes("barque:LoadImage", &[INSTANCE]).in_cluster()]),
    ("Instances/PullImage", &[Rule::changes("barque:PullImage", &[INSTANCE]).in_cluster()]),
    ("Machines/RunCommand", &[Rule::changes("barque:RunCommand", &[INSTANCE]).in_cluster()]),
    ("Machines/ListVolumes", &[Rule::reads("barque:ListVolumes", &[INSTANCE]).in_cluster()]),
    (
        "Machines/CreateVolume",
        &[Rule::changes("barque:CreateVolume", &[INSTANCE]).in_cluster().with_audit_resources(NAMED)],
    ),
    (
        "Machines/DeleteVolume",
        &[Rule::changes("barque:DeleteVolume", &[INSTANCE]).in_cluster().with_audit_resources(NAMED)],
    ),
    ("Machines/UpdateAgent", &[Rule::changes("ecs:UpdateContainerAgent", &[INSTANCE]).in_cluster()]),
    ("CapacityProviders/CreateCapacityProvider", &[Rule::changes("ecs:CreateCapacityProvider", &[PROVIDER])]),
    ("CapacityProviders/UpdateCapacityProvider", &[Rule::changes("ecs:UpdateCapacityProvider", &[PROVIDER])]),
    ("CapacityProviders/DeleteCapacityProvider", &[Rule::changes("ecs:DeleteCapacityProvider", &[PROVIDER])]),
    (
        "CapacityProviders/ListCapacityProviders",
        &[Rule::reads("ecs:DescribeCapacityProviders", &[(ResourceType::CapacityProvider, "")])],
    ),
    (
        "TaskDefinitions/RegisterTaskDefinition",
        &[Rule::changes(
            "ecs:RegisterTaskDefinition",
            &[
                (ResourceType::Family, "spec.family"),
                (ResourceType::Role, "spec.task_role_arn"),
                (ResourceType::Role, "spec.execution_role_arn"),
            ],
        )],
    ),
    (
        "TaskDefinitions/DeregisterTaskDefinition",
        &[Rule::changes("ecs:DeregisterTaskDefinition", &[]).with_audit_resources(&[DEFINITION])],
    ),
    (
        "TaskDefinitions/DeleteTaskDefinitions",
        &[Rule::changes("ecs:DeleteTaskDefinitions", &[(ResourceType::TaskDefinition, "task_definitions")])],
    ),
    ("TaskDefinitions/GetTaskDefinition", &[Rule::reads("ecs:DescribeTaskDefinition", &[])]),
    ("TaskDefinitions/ListTaskDefinitions", &[Rule::reads("ecs:ListTaskDefinitions", &[])]),
    ("TaskDefinitions/ListTaskDefinitionFamilies", &[Rule::reads("ecs:ListTaskDefinitionFamilies", &[])]),
    (
        "Tasks/RunTask",
        &[Rule::changes("ecs:RunTask", LAUNCH_RESOURCES).in_cluster().with_audit_resources(&[CLUSTER])],
    ),
    (
        "Tasks/StartTask",
        &[Rule::changes("ecs:StartTask", LAUNCH_RESOURCES)
            .in_cluster()
            .with_fields(TARGET_INSTANCES)
            .with_audit_resources(&[CLUSTER])],
    ),
    ("Tasks/StopTask", &[Rule::changes("ecs:StopTask", &[TASK]).in_cluster()]),
    (
        "Tasks/ProtectTasks",
        &[Rule::changes("ecs:UpdateTaskProtection", &[(ResourceType::Task, "tasks")]).in_cluster()],
    ),
    ("Tasks/GetTask", &[Rule::reads("ecs:DescribeTasks", &[TASK]).in_cluster()]),
    ("Tasks/ListTasks", &[Rule::reads("ecs:ListTasks", &[INSTANCE]).in_cluster()]),
    ("Tasks/ListStoppedTasks", &[Rule::reads("ecs:ListTasks", &[(ResourceType::Instance, "")]).in_cluster()]),
    ("Tasks/Logs", &[Rule::reads("barque:GetLogs", &[TASK]).in_cluster()]),
    ("Tasks/GetFile", &[Rule::reads("barque:ReadFiles", &[TASK]).in_cluster()]),
    ("Tasks/ReadFiles", &[Rule::reads("barque:ReadFiles", &[TASK]).in_cluster()]),
    ("Tasks/WriteFiles", &[Rule::changes("barque:WriteFiles", &[TASK]).in_cluster()]),
    // Data sent to a port can change anything, so this counts as a mutation.
    ("Tasks/ConnectPort", &[Rule::changes("barque:ConnectPort", &[TASK]).in_cluster()]),
    (
        "Tasks/Exec",
        &[Rule::changes(
            "ecs:ExecuteCommand",
            &[(ResourceType::Cluster, "open.cluster"), (ResourceType::Task, "open.task")],
        )
        .in_cluster()
        .with_fields(&[Field::new(
            "ecs:container-name",
            "open.container",
            Conversion::ContainerOf("open.task"),
        )])],
    ),
    (
        "Services/CreateService",
        &[Rule::changes(
            "ecs:CreateService",
            &[(ResourceType::Service, "name"), ROLES_OF, NEW_SERVICE_ROLES],
        )
        .in_cluster()],
    ),
    (
        "Services/UpdateService",
        &[Rule::changes("ecs:UpdateService", &[SERVICE, ROLES_OF, CHANGED_SERVICE_ROLES]).in_cluster()],
    ),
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
        &[Rule::changes("ecs:CreateTaskSet", &[(ResourceType::TaskSet, ""), ROLES_OF]).in_cluster()],
    ),
    ("TaskSets/ScaleTaskSet", &[Rule::changes("ecs:UpdateTaskSet", &[TASK_SET]).in_cluster()]),
    (
        "TaskSets/PromoteTaskSet",
        &[Rule::changes("ecs:UpdateServicePrimaryTaskSet", &[SERVICE])
            .in_cluster()
            .with_audit_resources(&[TASK_SET])],
    ),
    ("TaskSets/DeleteTaskSet", &[Rule::changes("ecs:DeleteTaskSet", &[TASK_SET]).in_cluster()]),
    (
        "TaskSets/ListTaskSets",
        &[Rule::reads("ecs:DescribeTaskSets", &[(ResourceType::TaskSet, "")]).in_cluster()],
    ),
    ("Networks/GetNetwork", &[Rule::reads("barque:GetNetwork", &[])]),
    (
        "Networks/SetNetworkRange",
        &[Rule::changes("barque:SetNetworkRange", &[])
            .with_audit_resources(&[(ResourceType::Named, "range")])],
    ),
    ("SecurityGroups/ListSecurityGroups", &[Rule::reads("ec2:DescribeSecurityGroups", &[])]),
    (
        "SecurityGroups/CreateSecurityGroup",
        &[Rule::changes(
            "ec2:CreateSecurityGroup",
            &[(ResourceType::SecurityGroup, ""), (ResourceType::DefaultVpc, "")],
        )
        .with_audit_resources(NAMED)],
    ),
    (
        "SecurityGroups/ChangeSecurityGroupRules",
        &[
            group_rule("ec2:AuthorizeSecurityGroupIngress").if_any("allow", |rule| rule["egress"] != true),
            group_rule("ec2:AuthorizeSecurityGroupEgress").if_any("allow", |rule| rule["egress"] == true),
            group_rule("ec2:RevokeSecurityGroupIngress").if_any("revoke", |rule| rule["egress"] != true),
            group_rule("ec2:RevokeSecurityGroupEgress").if_any("revoke", |rule| rule["egress"] == true),
        ],
    ),
    ("SecurityGroups/DeleteSecurityGroup", &[group_rule("ec2:DeleteSecurityGroup")]),
    ("Alarms/ListAlarms", &[Rule::reads("barque:ListAlarms", &[])]),
    ("Resources/ListResourceKinds", &[Rule::reads("barque:ListResourceKinds", &[])]),
    // These expose the configuration of every service, so they are named apart from `Get*` and `List*`.
    ("Resources/GetResource", &[Rule::reads("barque:InspectResources", &[])]),
    ("Resources/ListResources", &[Rule::reads("barque:InspectResources", &[])]),
    (
        "Resources/DiscardResource",
        &[Rule::changes("barque:DiscardResource", &[])
            .with_audit_resources(&[(ResourceType::Named, "kind"), (ResourceType::Named, "id")])],
    ),
    ("Placements/PlanTasks", &[Rule::reads("barque:PlanTasks", &[CLUSTER])]),
    ("Placements/PlanRebalancing", &[Rule::reads("barque:PlanRebalancing", &[CLUSTER])]),
    ("Masters/GetStatus", &[Rule::reads("barque:GetStatus", &[])]),
    (
        "Masters/AddLearner",
        &[Rule::changes("barque:AddLearner", &[])
            .with_audit_resources(&[(ResourceType::Named, "master.name")])],
    ),
    ("Masters/PromoteLearner", &[Rule::changes("barque:PromoteLearner", &[]).with_audit_resources(NAMED)]),
    ("Masters/RemoveMaster", &[Rule::changes("barque:RemoveMaster", &[]).with_audit_resources(NAMED)]),
    (
        "Masters/ReplaceMaster",
        &[Rule::changes("barque:ReplaceMaster", &[])
            .with_audit_resources(&[(ResourceType::Named, "old"), (ResourceType::Named, "new.name")])],
    ),
    (
        "Masters/TransferLeadership",
        &[Rule::changes("barque:TransferLeadership", &[])
            .with_audit_resources(&[(ResourceType::Named, "to")])],
    ),
    ("Masters/ListReleases", &[Rule::reads("barque:ListReleases", &[])]),
    (
        "Masters/UpdateMaster",
        &[Rule::changes("barque:UpdateMaster", &[]).with_audit_resources(&[(ResourceType::Named, "sha256")])],
    ),
    ("Masters/RaiseFeatureLevel", &[Rule::changes("barque:RaiseFeatureLevel", &[])]),
    ("Tags/ListTags", &[Rule::reads("ecs:ListTagsForResource", &[TAGGED])]),
    (
        "Tags/ChangeTags",
        &[
            Rule::changes("ecs:TagResource", &[TAGGED]).if_present("set"),
            Rule::changes("ecs:UntagResource", &[TAGGED]).if_present("removed"),
        ],
    ),
    ("AccountSettings/ListAccountSettings", &[Rule::reads("ecs:ListAccountSettings", &[])]),
    (
        "AccountSettings/SetAccountSetting",
        &[Rule::changes("ecs:PutAccountSettingDefault", &[])
            .with_fields(SETTING)
            .with_audit_resources(&[(ResourceType::Named, "name"), (ResourceType::Named, "principal")])],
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
                .with_fields(&[Field::new(
                    "iam:PolicyARN",
                    "attached",
                    Conversion::Each(ResourceType::Policy),
                )])
                .if_present("attached"),
            Rule::changes("iam:DetachUserPolicy", &[USER])
                .with_fields(&[Field::new(
                    "iam:PolicyARN",
                    "detached",
                    Conversion::Each(ResourceType::Policy),
                )])
                .if_present("detached"),
        ],
    ),
    ("Users/CreateAccessKey", &[Rule::changes("iam:CreateAccessKey", &[USER])]),
    (
        "Users/SetAccessKeyStatus",
        &[Rule::changes("iam:UpdateAccessKey", &[KEY]).with_audit_resources(NAMED_KEY)],
    ),
    (
        "Users/DeleteAccessKey",
        &[Rule::changes("iam:DeleteAccessKey", &[KEY]).with_audit_resources(NAMED_KEY)],
    ),
    ("Policies/PutPolicy", &[Rule::changes("iam:CreatePolicyVersion", &[POLICY])]),
    ("Policies/DeletePolicy", &[Rule::changes("iam:DeletePolicy", &[POLICY])]),
    ("Policies/GetPolicy", &[Rule::reads("iam:GetPolicy", &[POLICY])]),
    ("Policies/ListPolicies", &[Rule::reads("iam:ListPolicies", &[])]),
    (
        "Identities/RevokeIdentity",
        &[Rule::changes("barque:RevokeIdentity", &[])
            .with_audit_resources(&[(ResourceType::Named, "identity")])],
    ),
    ("Identities/ListRevocations", &[Rule::reads("barque:ListRevocations", &[])]),
    ("Backups/CreateBackup", &[Rule::changes("barque:CreateBackup", &[])]),
    ("Backups/ListBackups", &[Rule::reads("barque:ListBackups", &[])]),
    ("Drills/WriteProbe", &[Rule::changes("barque:WriteDrillProbe", &[]).with_audit_resources(NAMED)]),
    ("Drills/PlanDrill", &[Rule::reads("barque:RunDrill", &[])]),
    (
        "Drills/RunDrill",
        &[Rule::changes("barque:RunDrill", &[]).with_audit_resources(&[
            (ResourceType::Named, "drill.kind"),
            (ResourceType::Named, "drill.target"),
        ])],
    ),
    ("Console/GetSigninToken", &[Rule::changes("barque:GetSigninToken", &[])]),
    (
        "Summaries/ListInstanceSummaries",
        &[
            Rule::reads("ecs:ListContainerInstances", &[CLUSTER]),
            Rule::reads("ecs:ListTasks", &[(ResourceType::Instance, "")]).in_cluster().if_present("service"),
        ],
    ),
    (
        "Summaries/ListTaskSummaries",
        &[Rule::reads("ecs:ListTasks", &[(ResourceType::Instance, "instances")]).in_cluster()],
    ),
    ("Summaries/ListServiceSummaries", &[Rule::reads("ecs:ListServices", &[]).in_cluster()]),
    ("Audit/ListCalls", &[Rule::reads("barque:ListCalls", &[])]),
];

/// The request fields that supply condition keys.
pub(crate) const VOCABULARY: Vocabulary = Vocabulary {
    clusters: &["cluster", "open.cluster"],
    tags: &["tags", "spec.tags", "set"],
    tag_keys: &["removed"],
    fields: &[
        Field::new(
            "ecs:capacity-provider",
            "capacity_provider_strategy.capacity_provider",
            Conversion::Arns(ResourceType::CapacityProvider),
        ),
        Field::new(
            "ecs:capacity-provider",
            "capacity_provider_strategy.items.capacity_provider",
            Conversion::Arns(ResourceType::CapacityProvider),
        ),
        Field::new("ecs:enable-execute-command", "enable_execute_command", Conversion::Text),
        Field::new("ecs:enable-execute-command", "settings.enable_execute_command", Conversion::Text),
        Field::new("ecs:enable-ecs-managed-tags", "enable_managed_tags", Conversion::Text),
        Field::new("ecs:enable-ecs-managed-tags", "settings.enable_managed_tags", Conversion::Text),
        Field::new("ecs:propagate-tags", "propagate_tags", Conversion::Text),
        Field::new("ecs:propagate-tags", "settings.propagate_tags", Conversion::Text),
        Field::new("ecs:subnet", "network_configuration.subnets", Conversion::List),
        Field::new("ecs:auto-assign-public-ip", "network_configuration.assign_public_ip", Conversion::Text),
        Field::new("ecs:task-definition", "task_definition", Conversion::Arn(ResourceType::TaskDefinition)),
        Field::new("ecs:task", "task", Conversion::Arn(ResourceType::Task)),
        Field::new("ecs:task-cpu", "spec.cpu_units", Conversion::Text),
        Field::new("ecs:task-memory", "spec.memory_mib", Conversion::Text),
        Field::new(
            "ecs:privileged",
            "spec.containers",
            Conversion::With(|containers| {
                let is_privileged = containers.iter().any(|container| container["privileged"] == true);
                Some(ConditionValue::One(is_privileged.to_string()))
            }),
        ),
        Field::new("ecs:compute-compatibility", "spec.requires_compatibilities", Conversion::List),
    ],
};

/// Returns the mutating IAM action of the RPC with this path, or `None` if the RPC is read-only or unknown.
#[must_use]
pub fn mutating_action(path: &str) -> Option<&'static str> {
    let change = rules(path)?.iter().find(|rule| rule.effect == Effect::Changes);
    change.map(|rule| rule.action)
}

/// Returns the rules for an RPC path such as `/barque.control.v1.Tasks/RunTask`.
pub(crate) fn rules(path: &str) -> Option<&'static [Rule]> {
    let call = path.strip_prefix("/barque.control.v1.")?;
    CALLS.iter().find(|(name, _)| *name == call).map(|(_, rules)| *rules)
}

#[cfg(test)]
mod tests;
