//! The condition keys, roles and references of the calls that define or start tasks.
//!
//! A key has the value that takes effect, so a caller cannot avoid a `Deny` by relying on a default.

use crate::capacity_provider::Capacity;
use crate::run_task::Launch;
use crate::service::ServiceUpdate;
use crate::{Operations, resolve};
use barque_context::access::{Permission, ResourceType};
use barque_model::capacity_provider::StrategyItem;
use barque_model::container_definition::LogConfiguration;
use barque_model::rollout::RolloutChange;
use barque_model::routing::{LoadBalancer, ServiceConnect, ServiceRegistry};
use barque_model::security_group::groups_of;
use barque_model::service::ServiceSettingsChange;
use barque_model::task_definition::{NetworkMode, TaskDefinitionSpec};
use barque_model::{NetworkConfiguration, Routing, Scope, TargetGroup, TaskOverride};
use barque_state::State;

/// Builds the permission of a call in one cluster.
pub(crate) struct Builder<'a> {
    operations: &'a Operations,
    state: &'a State,
    cluster: Option<&'a str>,
    permission: Permission,
    /// The shared volumes that the tasks declare.
    volumes: Vec<String>,
}

impl Operations {
    /// Starts from the permission for the call's own resource.
    pub(crate) fn launch_permission<'a>(
        &'a self,
        state: &'a State,
        cluster: Option<&'a str>,
        permission: Permission,
    ) -> Builder<'a> {
        let permission = permission.in_cluster(cluster).key("ecs:enable-ebs-volumes", Some(false));
        Builder { operations: self, state, cluster, permission, volumes: Vec::new() }
    }

    /// Returns the permission of `RegisterTaskDefinition`.
    pub(crate) fn definition_permission(&self, spec: &TaskDefinitionSpec) -> Permission {
        let is_privileged = spec.containers.iter().any(|container| container.privileged == Some(true));
        Permission::new("ecs:RegisterTaskDefinition")
            .on(ResourceType::Family, [spec.family.as_str()])
            .on(ResourceType::Role, [&spec.task_role_arn, &spec.execution_role_arn])
            .tags(&spec.tags)
            .key("ecs:privileged", Some(is_privileged))
            .key("ecs:task-cpu", spec.cpu_units)
            .key("ecs:task-memory", spec.memory_mib)
            .key_values("ecs:compute-compatibility", &spec.requires_compatibilities)
            .refers_to(self.references_of(spec))
    }

    /// Returns the permission for an action on an existing definition, for which AWS has no resource. A policy can
    /// limit it with the key `ecs:task-definition`, or name the definition in a `Deny`.
    pub(crate) fn revision_permission(
        &self,
        state: &State,
        action: &'static str,
        text: &str,
    ) -> Vec<Permission> {
        let permission = Permission::new(action).key("ecs:task-definition", self.definition_arn(state, text));

        let definition = resolve::task_definition(state, self.scope(), text).ok();
        let tags = definition.iter().flat_map(|definition| &definition.spec.tags);
        let keys = tags.flat_map(|tag| {
            ["aws", "ecs"].map(|prefix| (format!("{prefix}:ResourceTag/{}", tag.key), &tag.value))
        });
        let permission = keys.fold(permission, |permission, (key, value)| permission.key(&key, Some(value)));

        vec![permission.affects(ResourceType::TaskDefinition, [text])]
    }

    /// Returns the ARN of a revision, which need not exist, or `None` if `text` is malformed.
    fn definition_arn(&self, state: &State, text: &str) -> Option<String> {
        let (family, revision) = self.scope().parse_task_definition(text).ok()?;
        let revision = revision.or_else(|| Some(state.latest_task_definition(&family)?.id.revision));
        let revision = revision.map_or_else(|| "*".to_owned(), |number| number.to_string());
        Some(self.scope().arn("ecs", format_args!("task-definition/{family}:{revision}")))
    }

    /// Returns the ARNs of the secrets, log groups, repositories and file systems that a definition uses.
    fn references_of(&self, spec: &TaskDefinitionSpec) -> Vec<String> {
        let scope = self.scope();
        let mut arns = Vec::new();
        for container in &spec.containers {
            let secrets = container.secrets.iter().map(|secret| &secret.value_from);
            let secrets = secrets.chain([&container.repository_credentials]).filter(|text| !text.is_empty());
            arns.extend(secrets.map(|text| secret_arn(scope, text)));
            arns.extend(container.log_configuration.iter().flat_map(|log| log_references(scope, log)));

            let is_built_in =
                |(host, _): &(&str, &str)| host.contains(".dkr.ecr.") || *host == self.registry_address();
            let path = container.image.split_once('/').filter(is_built_in);
            let repository = path.and_then(|(_, path)| path.split([':', '@']).next());
            arns.extend(repository.map(|name| scope.arn("ecr", format_args!("repository/{name}"))));
        }

        for (_, efs) in spec.efs_volumes() {
            let access_point = Some(("access-point", &efs.access_point_id)).filter(|(_, id)| !id.is_empty());
            let resources = [("file-system", &efs.file_system_id)].into_iter().chain(access_point);
            arns.extend(
                resources.map(|(kind, id)| scope.arn("elasticfilesystem", format_args!("{kind}/{id}"))),
            );
        }
        arns
    }
}

/// Returns the ARNs of the secrets and the group that a log configuration uses.
fn log_references(scope: &Scope, log: &LogConfiguration) -> Vec<String> {
    let group =
        log.options.get("awslogs-group").map(|group| scope.arn("logs", format_args!("log-group:{group}")));
    log.secret_options.iter().map(|secret| secret_arn(scope, &secret.value_from)).chain(group).collect()
}

/// Returns the ARN in this account of a secret or parameter, without the JSON key, stage or version.
fn secret_arn(scope: &Scope, reference: &str) -> String {
    let parameter = |name: &str| scope.arn("ssm", format_args!("parameter/{}", name.trim_start_matches('/')));
    match reference.split(':').collect::<Vec<_>>().as_slice() {
        ["arn", _, "secretsmanager", _, _, _, name, ..] => {
            scope.arn("secretsmanager", format_args!("secret:{name}"))
        }
        ["arn", _, _, _, _, resource, ..] => {
            parameter(resource.strip_prefix("parameter").unwrap_or(resource))
        }
        parts => parameter(parts.first().copied().unwrap_or_default()),
    }
}

impl Builder<'_> {
    pub(crate) fn build(self) -> Vec<Permission> {
        let mount = Permission::new("barque:MountVolume")
            .in_cluster(self.cluster)
            .on(ResourceType::Volume, &self.volumes);
        [self.permission].into_iter().chain((!self.volumes.is_empty()).then_some(mount)).collect()
    }

    fn with(self, change: impl FnOnce(Permission) -> Permission) -> Self {
        Self { permission: change(self.permission), ..self }
    }

    /// Adds what the tasks of `RunTask` and `StartTask` get.
    pub(crate) fn tasks(self, definition: &str, launch: &Launch) -> Self {
        let TaskOverride { task_role_arn, execution_role_arn, .. } = &launch.overrides;
        let settings = ServiceSettingsChange {
            enable_execute_command: Some(launch.enable_execute_command),
            enable_managed_tags: Some(launch.enable_managed_tags),
            propagate_tags: Some(launch.propagate_tags),
            ..ServiceSettingsChange::default()
        };

        let cluster = self.cluster;
        self.with(|permission| permission.on(ResourceType::TaskDefinition, [definition]).tags(&launch.tags))
            .definition(definition, &launch.overrides, launch.network.as_ref())
            .settings(&settings)
            .with(|permission| permission.on(ResourceType::Role, [task_role_arn, execution_role_arn]))
            .with(|permission| permission.affects(ResourceType::Cluster, cluster))
    }

    /// Adds a task definition, and the network in which its tasks run.
    pub(crate) fn definition(
        self,
        text: &str,
        overrides: &TaskOverride,
        network: Option<&NetworkConfiguration>,
    ) -> Self {
        let operations = self.operations;
        let scope = operations.scope();
        let Ok(definition) = resolve::task_definition(self.state, scope, text) else {
            // The call will fail, but the policies decide first whether the caller may learn that.
            let arn = operations.definition_arn(self.state, text);
            return self
                .with(|permission| permission.key("ecs:task-definition", arn))
                .network(network, false);
        };

        let spec = &definition.spec;
        let arn = scope.task_definition(&definition.id);
        let size = spec.reserved_with(overrides);
        let volumes = spec.shared_volumes().map(str::to_owned).collect();
        let builder = Self { volumes, ..self }.with(|permission| {
            permission
                .on(ResourceType::RolesOf, [&arn])
                .key("ecs:task-definition", Some(&arn))
                .key("ecs:task-cpu", Some(size.cpu_units))
                .key("ecs:task-memory", Some(size.memory_mib))
                .refers_to(operations.references_of(spec).into_iter().chain([arn.clone()]))
        });
        builder.network(network, spec.network_mode == NetworkMode::Awsvpc)
    }

    /// Adds a network configuration. Without one, tasks that have an interface use the default subnets.
    fn network(self, network: Option<&NetworkConfiguration>, has_interface: bool) -> Self {
        if network.is_none() && !has_interface {
            return self;
        }

        let mut subnets = network.map(|network| network.subnets.clone()).unwrap_or_default();
        if subnets.is_empty() {
            subnets.extend(self.state.network().allowed_subnets(network).map(|subnet| subnet.id));
        }

        let scope = self.operations.scope();
        let vpc = self.state.network().vpc_of(network);
        let groups = groups_of(vpc, network)
            .into_iter()
            .map(|id| scope.arn("ec2", format_args!("security-group/{id}")));
        let groups = groups.chain([scope.arn("ec2", format_args!("vpc/{vpc}"))]);
        let arns = subnets.iter().map(|id| scope.arn("ec2", format_args!("subnet/{id}"))).chain(groups);
        let is_public = network.is_some_and(|network| network.assign_public_ip);
        self.with(|permission| {
            permission
                .key_values("ecs:subnet", &subnets)
                .key("ecs:auto-assign-public-ip", Some(is_public))
                .refers_to(arns)
        })
    }

    /// Adds the capacity providers that the tasks use.
    pub(crate) fn capacity(self, capacity: &Capacity) -> Self {
        let cluster = resolve::cluster(self.state, self.operations.scope(), self.cluster).ok();
        let strategy: &[StrategyItem] = match (capacity, cluster) {
            (Capacity::Strategy(strategy), _) => strategy,
            (Capacity::ClusterDefault, Some(cluster)) => &cluster.settings.capacity.default_strategy,
            (Capacity::ClusterDefault | Capacity::AnyInstance, _) => &[],
        };

        let scope = self.operations.scope();
        let arns: Vec<String> = strategy.iter().map(|item| scope.capacity_provider(&item.provider)).collect();
        self.with(|permission| permission.key_values("ecs:capacity-provider", &arns).refers_to(arns.clone()))
    }

    pub(crate) fn settings(self, settings: &ServiceSettingsChange) -> Self {
        self.with(|permission| {
            permission
                .key("ecs:enable-execute-command", settings.enable_execute_command)
                .key("ecs:enable-ecs-managed-tags", settings.enable_managed_tags)
                .key("ecs:propagate-tags", settings.propagate_tags)
        })
    }

    /// Adds the functions and alarms that decide on deployments.
    pub(crate) fn rollout(self, rollout: &RolloutChange) -> Self {
        let scope = self.operations.scope();
        let functions =
            rollout.hooks.iter().flatten().filter_map(|hook| Some(hook.function.as_ref()?.arn.clone()));
        let alarms = rollout.alarms.iter().flat_map(|alarms| &alarms.names);
        let alarms = alarms.map(|name| scope.arn("cloudwatch", format_args!("alarm:{name}")));

        self.with(|permission| permission.refers_to(functions.chain(alarms)))
    }

    /// Adds the load balancers, registries and namespace of a new service or task set.
    pub(crate) fn routing(self, routing: &Routing) -> Self {
        self.routes(&routing.load_balancers, &routing.registries, routing.service_connect.as_ref())
    }

    fn routes(
        self,
        balancers: &[LoadBalancer],
        registries: &[ServiceRegistry],
        connect: Option<&ServiceConnect>,
    ) -> Self {
        let scope = self.operations.scope();
        let group = |balancer: &LoadBalancer| match &balancer.group {
            TargetGroup::Arn(arn) => arn.clone(),
            TargetGroup::Classic(name) => {
                scope.arn("elasticloadbalancing", format_args!("loadbalancer/{name}"))
            }
        };
        let advanced = || balancers.iter().filter_map(|balancer| balancer.advanced.as_ref());
        let shifted = advanced().flat_map(|it| {
            [&it.alternate_target_group_arn, &it.production_listener_rule, &it.test_listener_rule]
        });
        let registries = registries.iter().map(|registry| &registry.registry_arn);

        let validator = self.operations.routing_validator();
        let enabled = connect.filter(|connect| connect.enabled);
        let namespace =
            enabled.and_then(|connect| validator?.namespace_arn(self.state, scope, &connect.namespace));
        let log = connect.and_then(|connect| connect.log_configuration.as_ref());

        let mut arns: Vec<_> =
            balancers.iter().map(group).chain(shifted.chain(registries).cloned()).collect();
        arns.extend(namespace.clone());
        arns.extend(log.into_iter().flat_map(|log| log_references(scope, log)));
        self.with(|permission| {
            permission
                .on(ResourceType::ServiceRole, advanced().map(|it| &it.role_arn))
                .key("ecs:enable-service-connect", connect.map(|connect| connect.enabled))
                .key("ecs:namespace", namespace.as_ref())
                .refers_to(arns)
        })
    }

    /// Adds what an update changes, including what a restored revision brings back.
    pub(crate) fn update(self, service: &str, update: &ServiceUpdate) -> Self {
        let state = self.state;
        let scope = self.operations.scope();
        let cluster = resolve::cluster(state, scope, self.cluster).ok();
        let current = cluster.and_then(|cluster| resolve::service(state, scope, &cluster.name, service).ok());
        let revision = current.zip(update.revision).and_then(|(current, id)| current.revision(id));

        let restored = revision.map(|revision| scope.task_definition(&revision.definition));
        let network = revision.map_or(update.network.as_ref(), |revision| revision.network.as_ref());
        let builder = match restored.as_ref().or(update.task_definition.as_ref()) {
            Some(definition) => {
                let network = network.or_else(|| current?.network.as_ref());
                self.definition(definition, &TaskOverride::default(), network)
            }
            None => self.network(network, false),
        };

        let strategy = revision.map(|revision| &revision.capacity_provider_strategy);
        let strategy = strategy.or(update.capacity_provider_strategy.as_ref()).cloned().unwrap_or_default();
        let routing = &update.routing;
        let builder = builder.rollout(&update.deployment_configuration.rollout);
        builder.capacity(&Capacity::Strategy(strategy)).settings(&update.settings).routes(
            routing.load_balancers.as_deref().unwrap_or_default(),
            routing.registries.as_deref().unwrap_or_default(),
            routing.service_connect.as_ref(),
        )
    }
}
