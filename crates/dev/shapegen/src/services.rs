//! Lists the served AWS services and operations. To add an operation, start here.

/// One AWS service whose shapes are generated.
pub struct Service {
    /// The name by which the command line selects this entry, such as `ecs`.
    pub name: &'static str,
    /// Path of the committed table, relative to the workspace root.
    pub table_path: &'static str,
    /// Path of the generated code, relative to the workspace root.
    pub rust_path: &'static str,
    /// Operations whose shapes are generated. The table has no shapes for the others.
    pub served: &'static [&'static str],
    /// How the shapes are rendered.
    pub style: Style,
}

/// How shapes are rendered as Rust.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Style {
    /// Every member is optional and enums are strings. ECS needs this, because it accepts values outside its
    /// enums and converts its shapes to JSON and back.
    Optional,
    /// Required members, enums and one type per operation, for services built on `barque-service-kit`.
    Typed,
}

/// Every service with generated shapes.
pub const SERVICES: &[Service] = &[
    Service {
        name: "ecs",
        table_path: "crates/api/gateway/model/ecs.json",
        rust_path: "crates/api/gateway/src/service/ecs/shapes.rs",
        style: Style::Optional,
        served: &[
            "ContinueServiceDeployment",
            "CreateCapacityProvider",
            "CreateCluster",
            "CreateService",
            "CreateTaskSet",
            "DeleteAccountSetting",
            "DeleteAttributes",
            "DeleteCapacityProvider",
            "DeleteCluster",
            "DeleteService",
            "DeleteTaskDefinitions",
            "DeleteTaskSet",
            "DeregisterContainerInstance",
            "DeregisterTaskDefinition",
            "DescribeCapacityProviders",
            "DescribeClusters",
            "DescribeContainerInstances",
            "DescribeServiceDeployments",
            "DescribeServiceRevisions",
            "DescribeServices",
            "DescribeTaskDefinition",
            "DescribeTaskSets",
            "DescribeTasks",
            "DiscoverPollEndpoint",
            "ExecuteCommand",
            "GetTaskProtection",
            "ListAccountSettings",
            "ListAttributes",
            "ListClusters",
            "ListContainerInstances",
            "ListServiceDeployments",
            "ListServices",
            "ListServicesByNamespace",
            "ListTagsForResource",
            "ListTaskDefinitionFamilies",
            "ListTaskDefinitions",
            "ListTasks",
            "PutAccountSetting",
            "PutAccountSettingDefault",
            "PutAttributes",
            "PutClusterCapacityProviders",
            "RegisterContainerInstance",
            "RegisterTaskDefinition",
            "RunTask",
            "StartTask",
            "StopServiceDeployment",
            "StopTask",
            "SubmitAttachmentStateChanges",
            "SubmitContainerStateChange",
            "SubmitTaskStateChange",
            "TagResource",
            "UntagResource",
            "UpdateCapacityProvider",
            "UpdateCluster",
            "UpdateClusterSettings",
            "UpdateContainerAgent",
            "UpdateContainerInstancesState",
            "UpdateService",
            "UpdateServicePrimaryTaskSet",
            "UpdateTaskProtection",
            "UpdateTaskSet",
        ],
    },
    Service {
        name: "sts",
        table_path: "crates/api/gateway/model/sts.json",
        rust_path: "crates/api/gateway/src/service/sts/shapes.rs",
        style: Style::Typed,
        served: &["GetCallerIdentity"],
    },
    Service {
        name: "ssm-sessions",
        table_path: "crates/api/gateway/model/ssm.json",
        rust_path: "crates/api/gateway/src/service/ssm/shapes.rs",
        style: Style::Typed,
        served: &["ResumeSession", "TerminateSession"],
    },
    Service {
        name: "ssm",
        table_path: "crates/services/ssm/model/ssm.json",
        rust_path: "crates/services/ssm/src/shapes.rs",
        style: Style::Typed,
        served: &[
            "AddTagsToResource",
            "DeleteParameter",
            "DeleteParameters",
            "DescribeParameters",
            "GetParameter",
            "GetParameterHistory",
            "GetParameters",
            "GetParametersByPath",
            "LabelParameterVersion",
            "ListTagsForResource",
            "PutParameter",
            "RemoveTagsFromResource",
            "UnlabelParameterVersion",
        ],
    },
];
