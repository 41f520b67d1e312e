//! Renders services as the inputs of `RegisterTaskDefinition`, `CreateService` and `RunTask`.

use crate::names::{DIRECTORY_LABEL, PROJECT_LABEL, PROJECT_TAG, REPLICAS_TAG, SERVICE_LABEL, SERVICE_TAG};
use crate::project::{Mode, NetworkMode, Project, Service, Storage, Volume};
use barque_model::healthy_after::HEALTHY_AFTER_TAG;
use barque_model::persistent_volume::{self, DRIVER_LABEL, HOST_PATH_LABEL};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The time that a task has to open its ports before failed checks of the load balancer replace it.
const GRACE_PERIOD_S: u32 = 300;

/// A value that is known only when the project is deployed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reference {
    /// The image that is built for a service, by the service's name.
    Image(String),
    /// The ARN of a load balancer, by its name.
    LoadBalancer(String),
    /// The `valueFrom` of a secret, by its name.
    Secret(String),
    /// The ID of a security group, by its name.
    SecurityGroup(String),
    /// The ARN of a target group, by its name.
    TargetGroup(String),
}

/// The values that a cluster supplies.
#[derive(Debug, Clone, Default)]
pub struct Resolved {
    /// The installation's region.
    pub region: String,
    /// The name or ARN of the tasks' execution role.
    pub execution_role: String,
    /// The known references.
    pub values: BTreeMap<Reference, String>,
}

impl Resolved {
    /// Returns the value of a reference, or else a placeholder such as `${SecurityGroup:NAME}`.
    #[must_use]
    pub fn get(&self, reference: &Reference) -> String {
        let (kind, name) = match reference {
            Reference::Image(name) => ("Image", name),
            Reference::LoadBalancer(name) => ("LoadBalancer", name),
            Reference::Secret(name) => ("Secret", name),
            Reference::SecurityGroup(name) => ("SecurityGroup", name),
            Reference::TargetGroup(name) => ("TargetGroup", name),
        };
        self.values.get(reference).cloned().unwrap_or_else(|| format!("${{{kind}:{name}}}"))
    }
}

impl Project {
    /// Returns the input of `RegisterTaskDefinition`.
    #[must_use]
    pub fn task_definition(&self, service: &Service, resolved: &Resolved) -> Value {
        let mut container = service.container.clone();
        let built = service.built_by.clone().map(|builder| resolved.get(&Reference::Image(builder)));
        container["image"] = json!(built.as_ref().unwrap_or(&service.image));
        for (path, secret) in &service.files {
            let value_from = resolved.get(&Reference::Secret(secret.clone()));
            push(&mut container["secrets"], json!({"name": path, "valueFrom": value_from}));
        }
        let mappings =
            service.ports.iter().flat_map(|it| it.protocol.transports().iter().map(|name| (it.target, name)));
        for (port, protocol) in mappings.collect::<BTreeSet<_>>() {
            push(&mut container["portMappings"], json!({"containerPort": port, "protocol": protocol}));
        }
        if container.get("logConfiguration").is_none() {
            container["logConfiguration"] = json!({"logDriver": "awslogs", "options": {
                "awslogs-group": self.names.log_group(), "awslogs-create-group": "true",
                "awslogs-region": resolved.region, "awslogs-stream-prefix": "compose"}});
        }
        let mut definition = Value::Object(service.definition.clone());
        for (name, volume) in self.declared_volumes(service) {
            let autoprovision = volume.storage != Storage::Unbound || !volume.is_external;
            let mut configuration = json!({"scope": "shared", "autoprovision": autoprovision,
                "driver": volume.driver, "labels": self.volume_labels(volume)});
            if !volume.driver_options.is_empty() {
                configuration["driverOpts"] = json!(volume.driver_options);
            }
            push(
                &mut definition["volumes"],
                json!({"name": name, "dockerVolumeConfiguration": configuration}),
            );
        }
        definition["family"] = json!(self.names.service(&service.name));
        definition["networkMode"] = json!(service.network_mode);
        definition["executionRoleArn"] = json!(resolved.execution_role);
        definition["containerDefinitions"] = json!([container]);
        definition["tags"] = self.tags(service);
        definition
    }

    /// Returns the input of `CreateService` or, for a job, of `RunTask`. It names the family without a revision.
    #[must_use]
    pub fn request(&self, service: &Service, resolved: &Resolved) -> Value {
        let mut request = service.settings.clone();
        let name = self.names.service(&service.name);
        request["cluster"] = json!(self.names.cluster);
        request["taskDefinition"] = json!(name);
        request["tags"] = self.tags(service);
        if service.network_mode == NetworkMode::Awsvpc {
            let targets = (!service.ports.is_empty()).then(|| self.names.targets_group());
            let names = service.networks.iter().cloned().chain(targets);
            let groups: BTreeSet<_> =
                names.map(|name| resolved.get(&Reference::SecurityGroup(name))).collect();
            request["networkConfiguration"] =
                json!({"awsvpcConfiguration": {"subnets": [], "securityGroups": groups}});
        }
        if service.mode == Mode::Job {
            request["count"] = json!(service.replicas);
            return request;
        }
        request["serviceName"] = json!(name);
        request["schedulingStrategy"] =
            json!(if service.mode == Mode::Global { "DAEMON" } else { "REPLICA" });
        if service.mode == Mode::Replicated {
            request["desiredCount"] = json!(service.replicas);
        }
        push(
            &mut request["tags"],
            json!({"key": HEALTHY_AFTER_TAG, "value": service.healthy_after_s.to_string()}),
        );
        if service.mode == Mode::Replicated {
            push(&mut request["tags"], json!({"key": REPLICAS_TAG, "value": service.replicas.to_string()}));
        }
        let groups: BTreeMap<_, _> =
            service.ports.iter().map(|port| (&port.target_group, port.target)).collect();
        let balancers = groups.into_iter().map(|(group, port)| {
            json!({"targetGroupArn": resolved.get(&Reference::TargetGroup(group.clone())),
                "containerName": service.container["name"], "containerPort": port})
        });
        request["loadBalancers"] = balancers.collect();
        request["healthCheckGracePeriodSeconds"] =
            json!(if service.ports.is_empty() { 0 } else { GRACE_PERIOD_S });
        request
    }

    /// Returns the labels with which a volume is created.
    #[must_use]
    pub fn volume_labels(&self, volume: &Volume) -> BTreeMap<String, String> {
        let labels = [
            (persistent_volume::LABEL, (volume.storage != Storage::Unbound).then(|| "true".to_owned())),
            (PROJECT_LABEL, (!volume.is_external).then(|| self.names.owner())),
            (SERVICE_LABEL, volume.service.clone()),
            (DIRECTORY_LABEL, volume.is_directory.then(|| "true".to_owned())),
            (DRIVER_LABEL, (volume.storage == Storage::Driver).then(|| volume.driver.clone())),
            (HOST_PATH_LABEL, volume.host_path.clone()),
        ];
        labels.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect()
    }

    fn tags(&self, service: &Service) -> Value {
        json!([{"key": PROJECT_TAG, "value": self.names.owner()}, {"key": SERVICE_TAG, "value": service.name}])
    }
}

/// Appends to a list, which is created if it is absent.
pub(crate) fn push(list: &mut Value, item: Value) {
    match list.as_array_mut() {
        Some(items) => items.push(item),
        None => *list = json!([item]),
    }
}
