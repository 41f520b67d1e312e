//! A master with two instances, whose gRPC API is called in process.

use crate::master::Master;
use barque_control::NodeIdentity;
use barque_identity::{Caller, Identity, Peer, Role};
use barque_model::{Attribute, ClusterName, InstanceId, Resources, Verbatim};
use barque_proto::agent::v1::task_service_client::TaskServiceClient as AgentTaskServiceClient;
use barque_proto::agent::v1::{
    GetRegistryLoginRequest, GetRegistryLoginResponse, GetRoleCredentialsRequest, GetRoleCredentialsResponse,
    GetTaskSecretsRequest, GetTaskSecretsResponse, GetTaskVolumesRequest, GetTaskVolumesResponse,
};
use barque_proto::control::v1::instance_service_client::InstanceServiceClient;
use barque_proto::control::v1::task_definition_service_client::TaskDefinitionServiceClient;
use barque_proto::control::v1::task_service_client::TaskServiceClient;
use barque_proto::control::v1::{RegisterTaskDefinitionRequest, SetInstanceProfileRequest, StartTaskRequest};
use barque_proto::types::v1::{ContainerDefinition, Secret, TaskDefinitionSpec};
use barque_state::Command;
use barque_state::command::{CreateCluster, RegisterInstance};
use serde_json::{Value, json};
use tonic::service::Routes;
use tonic::{Request, Response, Status};

/// The instance on which all tasks start.
pub(super) const OWN: InstanceId = InstanceId(1);
pub(super) const OTHER: InstanceId = InstanceId(2);
pub(super) const ECS: &str = "ecs-tasks.amazonaws.com";

pub(super) struct Cluster {
    pub(super) master: Master,
    pub(super) routes: Routes,
}

/// Requests of one agent about one task, which it claims to be on `instance`.
pub(super) struct Agent<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) certificate: InstanceId,
    pub(super) instance: InstanceId,
    pub(super) task: String,
}

pub(super) fn policy(statement: &Value) -> String {
    json!({"Version": "2012-10-17", "Statement": statement}).to_string()
}

pub(super) fn trust(service: &str) -> Value {
    json!({"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"Service": service}})
}

/// Returns a definition whose container has a secret for each of `references`.
pub(super) fn definition(execution_role: &str, references: &[&str]) -> TaskDefinitionSpec {
    let secret =
        |(index, from): (usize, &&str)| Secret { name: format!("S{index}"), value_from: (*from).into() };
    let container = ContainerDefinition {
        name: "web".into(),
        image: "web:1".into(),
        memory_mib: Some(64),
        essential: Some(true),
        secrets: references.iter().enumerate().map(secret).collect(),
        ..ContainerDefinition::default()
    };
    let family = "web".into();
    let execution_role_arn = execution_role.into();
    TaskDefinitionSpec {
        family,
        execution_role_arn,
        containers: vec![container],
        ..TaskDefinitionSpec::default()
    }
}

pub(super) fn request<T>(role: Role, name: &str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    let caller = Caller::Authenticated(
        format!("{}/{name}", role.as_str()).parse::<Identity>().expect("the name is valid"),
    );
    request.extensions_mut().insert(Peer { address: None, caller, issued_at: None, expires_at: None });
    request
}

impl Cluster {
    pub(super) async fn start() -> Self {
        Self::with_master(Master::start().await).await
    }

    pub(super) async fn with_master(master: Master) -> Self {
        let cluster = ClusterName::new("default").expect("the name is valid");
        master.propose(Command::CreateCluster(CreateCluster { name: cluster.clone(), tags: vec![] })).await;
        let capabilities = [
            barque_model::capability::EFS,
            barque_model::capability::EFS_AUTHORIZATION,
            barque_model::capability::SECRET_FILES,
            barque_model::managed::KEYS_CAPABILITY,
            "com.amazonaws.ecs.capability.task-iam-role",
            "ecs.capability.docker-plugin.local",
            "ecs.capability.secrets.ssm.environment-variables",
            "ecs.capability.secrets.asm.environment-variables",
            "ecs.capability.private-registry-authentication.secretsmanager",
        ];
        for id in [OWN, OTHER] {
            let instance = RegisterInstance {
                id,
                cluster: cluster.clone(),
                name: format!("host-{}", id.0),
                registered: Resources { cpu_units: 2048, memory_mib: 2048 },
                reserved_ports: vec![],
                attributes: capabilities.map(|name| Attribute { name: name.into(), value: None }).into(),
                devices: vec![],
                agent_version: "1".into(),
                runtime_version: "1".into(),
                verbatim: Verbatim::default(),
            };
            master.propose(Command::RegisterInstance(instance)).await;
        }
        let node = NodeIdentity { cluster_id: "test".into(), version: "1".into() };
        let catalog = barque_services::catalog(&master.services);
        let services = master.services.clone();
        Self { routes: barque_control::routes(master.operations.clone(), node, catalog, services), master }
    }

    /// Creates a role that trusts `service` and whose inline policy `own` allows `action` on `resource`.
    pub(super) async fn role(&self, name: &str, service: &str, action: &str, resource: &str) {
        let input = json!({"RoleName": name, "AssumeRolePolicyDocument": policy(&trust(service))});
        self.master.ok("iam:CreateRole", input).await;
        let document = policy(&json!({"Effect": "Allow", "Action": action, "Resource": resource}));
        self.master
            .ok(
                "iam:PutRolePolicy",
                json!({"RoleName": name, "PolicyName": "own", "PolicyDocument": document}),
            )
            .await;
    }

    /// Registers a definition and starts a task of it on [`OWN`].
    pub(super) async fn launch(&self, spec: TaskDefinitionSpec) -> Result<Agent<'_>, Status> {
        let register = request(
            Role::Operator,
            "root:admin",
            RegisterTaskDefinitionRequest { spec: Some(spec), ..Default::default() },
        );
        TaskDefinitionServiceClient::new(self.routes.clone()).register_task_definition(register).await?;
        self.launch_as("root:admin").await
    }

    /// Starts a task of the latest definition as an operator.
    pub(super) async fn launch_as(&self, operator: &str) -> Result<Agent<'_>, Status> {
        let task_definition = "web".into();
        let instances = vec![OWN.to_string()];
        let start = StartTaskRequest { task_definition, instances, ..StartTaskRequest::default() };
        let started = TaskServiceClient::new(self.routes.clone())
            .start_task(request(Role::Operator, operator, start))
            .await?;
        let started = started.into_inner();
        assert_eq!(started.failures, []);
        let task = started.tasks[0].task.as_ref().expect("the view has a task").id.clone();
        Ok(Agent { cluster: self, certificate: OWN, instance: OWN, task })
    }

    /// Sets the instance profile of [`OWN`] as an operator.
    pub(super) async fn set_profile(&self, operator: &str, name: &str) -> Result<(), Status> {
        let set = SetInstanceProfileRequest {
            cluster: String::new(),
            instance: OWN.to_string(),
            instance_profile: name.into(),
            ..Default::default()
        };
        let mut client = InstanceServiceClient::new(self.routes.clone());
        client.set_instance_profile(request(Role::Operator, operator, set)).await.map(drop)
    }
}

impl Agent<'_> {
    pub(super) async fn secrets(&self) -> Result<GetTaskSecretsResponse, Status> {
        let request = self.request(|instance, task| GetTaskSecretsRequest { instance, task });
        self.client().get_task_secrets(request).await.map(Response::into_inner)
    }

    pub(super) async fn volumes(&self) -> Result<GetTaskVolumesResponse, Status> {
        let request = self.request(|instance, task| GetTaskVolumesRequest { instance, task });
        self.client().get_task_volumes(request).await.map(Response::into_inner)
    }

    pub(super) async fn login(&self) -> Result<GetRegistryLoginResponse, Status> {
        let request =
            self.request(|instance, task| GetRegistryLoginRequest { instance, task, for_pods: false });
        self.client().get_registry_login(request).await.map(Response::into_inner)
    }

    pub(super) async fn credentials(&self) -> Result<GetRoleCredentialsResponse, Status> {
        let request = self.request(|instance, task| GetRoleCredentialsRequest { instance, task });
        self.client().get_role_credentials(request).await.map(Response::into_inner)
    }

    fn client(&self) -> AgentTaskServiceClient<Routes> {
        AgentTaskServiceClient::new(self.cluster.routes.clone())
    }

    fn request<T>(&self, message: fn(String, String) -> T) -> Request<T> {
        request(
            Role::Agent,
            &self.certificate.to_string(),
            message(self.instance.to_string(), self.task.clone()),
        )
    }
}
