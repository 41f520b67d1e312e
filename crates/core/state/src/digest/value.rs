//! The hashed fields of each resource: everything that decisions depend on, and what agents and controllers
//! write.

use super::Fold;
use barque_model::{
    ContainerInstance, Deployment, Port, Protocol, Resources, Routing, Service, TargetGroup, Task,
    TaskDefinition, Timestamp,
};

/// Tag for a container's restart count, which is hashed only if it is nonzero.
const RESTARTS: u64 = 150;

impl Fold {
    pub(super) fn instance(&mut self, instance: &ContainerInstance) {
        self.write_u64(instance.version);
        self.text(instance.status.as_str());
        self.write_u64(u64::from(instance.connected));
        self.write_u64(instance.connectivity_changed_at.0);
        self.resources(instance.registered);
        self.ports(&instance.reserved_ports);
        self.write_u64(instance.devices.len() as u64);
        for device in &instance.devices {
            self.text(device.kind.as_str());
            self.text(&device.id);
        }
        self.write_u64(instance.attributes.len() as u64);
        for attribute in &instance.attributes {
            self.text(&attribute.name);
            self.text(attribute.value.as_deref().unwrap_or_default());
        }
    }

    pub(super) fn definition(&mut self, definition: &TaskDefinition) {
        self.text(definition.status.as_str());
        self.resources(definition.spec.reserved());
        self.ports(&definition.spec.static_ports());
        self.write_u64(definition.spec.containers.len() as u64);
        for container in &definition.spec.containers {
            self.text(&container.name);
            self.text(&container.image);
            self.write_u64(u64::from(container.essential));
        }
        self.write_u64(definition.requires_attributes.len() as u64);
        for attribute in &definition.requires_attributes {
            self.text(&attribute.name);
        }
    }

    pub(super) fn task(&mut self, task: &Task) {
        // 0 is never an instance ID.
        self.write_u128(task.instance.map_or(0, |instance| instance.0));
        self.text(task.capacity_provider.as_ref().map_or("", |provider| provider.as_str()));
        self.write_u64(task.version);
        self.write_u64(task.generation);
        self.text(task.last_status.as_str());
        self.text(task.desired_status.as_str());
        self.text(task.health.as_str());
        self.text(task.stop_code.map_or("", |code| code.as_str()));
        self.text(&task.stopped_reason);
        self.resources(task.reserved);
        self.ports(&task.ports);
        // 0 is never a task address.
        self.write_u64(task.held_address().map_or(0, |address| u64::from(address.to_bits())));
        let times = &task.times;
        self.write_u64(times.created_at.0);
        for time in [
            times.pull_started_at,
            times.pull_stopped_at,
            times.started_at,
            times.stopping_at,
            times.execution_stopped_at,
            times.stopped_at,
            task.protected_until,
        ] {
            self.time(time);
        }
        self.write_u64(task.devices.len() as u64);
        for share in &task.devices {
            self.text(&share.container);
            self.text(&share.device.id);
            self.write_u64(u64::from(share.thousandths));
        }
        self.write_u64(task.fence_after_s.map_or(u64::MAX, u64::from));
        // Routing and drains are hashed only if present, so that older logs keep their digests.
        if let Some(routing) = &task.routing {
            self.routing(routing);
            self.text(task.target_status().map_or("", |status| status.as_str()));
        }
        if let Some(drain) = task.drain {
            self.write_u64(drain.index);
            self.write_u64(drain.deadline().0);
        }
        self.write_u64(task.containers.len() as u64);
        for container in &task.containers {
            self.text(container.last_status.as_str());
            self.text(container.health.as_str());
            self.text(&container.runtime_id);
            self.text(&container.reason);
            // A missing exit code must hash differently from every possible code.
            self.write_u64(container.exit_code.map_or(u64::MAX, |code| u64::from(code.cast_unsigned())));
            if container.restart_count > 0 {
                self.write_u64(RESTARTS << 32 | u64::from(container.restart_count));
            }
            for binding in &container.network_bindings {
                self.write_u64(u64::from(binding.host_port) << 16 | u64::from(binding.container_port));
            }
        }
    }

    pub(super) fn service(&mut self, service: &Service) {
        self.write_u64(service.version);
        self.text(service.status.as_str());
        self.text(service.controller.as_str());
        self.text(service.definition.as_ref().map_or("", |definition| definition.family.as_str()));
        self.write_u64(service.definition.as_ref().map_or(0, |definition| u64::from(definition.revision)));
        self.write_u64(u64::from(service.desired_count));
        self.write_u64(u64::from(service.deployment_configuration.minimum_healthy_percent));
        self.write_u64(u64::from(service.deployment_configuration.maximum_percent));
        self.write_u64(service.deployments.len() as u64);
        for deployment in &service.deployments {
            self.deployment(deployment);
        }
        self.write_u64(u64::from(service.settings.health_check_grace_period_s));
        self.text(service.settings.propagate_tags.as_str());
        self.write_u64(u64::from(service.settings.availability_zone_rebalancing));
        let configuration = &service.deployment_configuration;
        let threshold = configuration.circuit_breaker.threshold.failures(service.desired_count);
        self.write_u64(if configuration.circuit_breaker.enable { u64::from(threshold) } else { u64::MAX });
        self.write_u64(configuration.healthy_after_ms());
        self.text(configuration.rollout.strategy.as_str());
        if configuration.rollout.early_success.enable {
            self.write_u64(u64::from(configuration.rollout.early_success.healthy_percent));
        }
        self.write_u64(service.revisions.len() as u64);
        self.routing(&service.routing);
        self.write_u64(service.history.len() as u64);
        if let Some(record) = service.history.first() {
            self.write_u64(record.effective_target().0);
            self.text(record.status.as_str());
            self.write_u64(u64::from(record.failed_tasks));
            if let Some(progress) = &record.progress {
                self.text(progress.stage.as_str());
                self.write_u64(progress.entered_at.0);
                self.write_u64(u64::from(progress.production.thousandths()));
                self.write_u64(u64::from(progress.is_traffic_shifted));
                self.write_u64(progress.open_pause().map_or(u64::MAX, |pause| pause.expires_at.0));
            }
        }
        if let Some(newest) = service.events.first() {
            self.write_u64(newest.id);
            self.text(&newest.message);
        }
    }

    /// Hashes nothing if the routing is empty.
    fn routing(&mut self, routing: &Routing) {
        for target in routing.targets() {
            let (TargetGroup::Arn(name) | TargetGroup::Classic(name)) = &target.group;
            self.text(name);
            self.write_u64(u64::from(target.container_port));
        }
        for registry in &routing.registries {
            self.text(&registry.registry_arn);
        }
        if let Some(connect) = routing.enabled_service_connect() {
            self.text(&connect.namespace_arn);
            self.write_u64(connect.services.len() as u64);
        }
    }

    fn deployment(&mut self, deployment: &Deployment) {
        self.write_u64(deployment.id.0);
        self.text(deployment.status.as_str());
        self.write_u64(u64::from(deployment.definition.revision));
        self.write_u64(u64::from(deployment.desired_count));
        self.write_u64(u64::from(deployment.failed_tasks));
        self.text(deployment.rollout_state.as_str());
        self.write_u64(deployment.next_start_at.0);
        self.write_u64(deployment.updated_at.0);
        let scale = deployment.task_set.as_ref().map(|task_set| task_set.scale.thousandths());
        self.write_u64(scale.map_or(u64::MAX, u64::from));
    }

    fn resources(&mut self, resources: Resources) {
        self.write_u64(u64::from(resources.cpu_units) << 32 | u64::from(resources.memory_mib));
    }

    fn ports(&mut self, ports: &[Port]) {
        self.write_u64(ports.len() as u64);
        for port in ports {
            let protocol = match port.protocol {
                Protocol::Tcp => 0,
                Protocol::Udp => 1,
            };
            self.write_u64(protocol << 16 | u64::from(port.number));
        }
    }

    fn time(&mut self, time: Option<Timestamp>) {
        // u64::MAX is never a real timestamp.
        self.write_u64(time.map_or(u64::MAX, |time| time.0));
    }
}
