//! What of each value is folded: everything that decisions depend on, and what agents and controllers write.

use super::Fold;
use barque_model::{
    ContainerInstance, Deployment, Port, Protocol, Resources, Service, Task, TaskDefinition, Timestamp, User,
};

/// Stands before the count of a container's restarts, which is folded only if there is one.
const RESTARTS: u64 = 150;

impl Fold {
    pub(super) fn instance(&mut self, instance: &ContainerInstance) {
        self.number(instance.version);
        self.text(instance.status.as_str());
        self.number(u64::from(instance.connected));
        self.number(instance.connectivity_changed_at.0);
        self.resources(instance.registered);
        self.ports(&instance.reserved_ports);
        self.number(instance.devices.len() as u64);
        for device in &instance.devices {
            self.text(device.kind.as_str());
            self.text(&device.id);
        }
        self.number(instance.attributes.len() as u64);
        for attribute in &instance.attributes {
            self.text(&attribute.name);
            self.text(attribute.value.as_deref().unwrap_or_default());
        }
    }

    pub(super) fn user(&mut self, user: &User) {
        self.text(&user.id);
        self.number(u64::from(user.is_limited));
        self.number(user.policies.len() as u64);
        for policy in &user.policies {
            self.text(policy.as_str());
        }
        for key in &user.access_keys {
            self.text(&key.id);
            self.number(u64::from(key.is_active));
        }
    }

    pub(super) fn definition(&mut self, definition: &TaskDefinition) {
        self.text(definition.status.as_str());
        self.resources(definition.spec.reserved());
        self.ports(&definition.spec.static_ports());
        self.number(definition.spec.containers.len() as u64);
        for container in &definition.spec.containers {
            self.text(&container.name);
            self.text(&container.image);
            self.number(u64::from(container.essential));
        }
        self.number(definition.requires_attributes.len() as u64);
        for attribute in &definition.requires_attributes {
            self.text(&attribute.name);
        }
    }

    pub(super) fn task(&mut self, task: &Task) {
        // No agent draws the id 0.
        self.wide(task.instance.map_or(0, |instance| instance.0));
        self.text(task.capacity_provider.as_ref().map_or("", |provider| provider.as_str()));
        self.number(task.version);
        self.number(task.generation);
        self.text(task.last_status.as_str());
        self.text(task.desired_status.as_str());
        self.text(task.health.as_str());
        self.text(task.stop_code.map_or("", |code| code.as_str()));
        self.text(&task.stopped_reason);
        self.resources(task.reserved);
        self.ports(&task.ports);
        // No task has the address 0.
        self.number(task.held_address().map_or(0, |address| u64::from(address.to_bits())));
        let times = &task.times;
        self.number(times.created_at.0);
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
        self.number(task.devices.len() as u64);
        for share in &task.devices {
            self.text(&share.container);
            self.text(&share.device.id);
            self.number(u64::from(share.thousandths));
        }
        self.number(task.fence_after_s.map_or(u64::MAX, u64::from));
        self.number(task.containers.len() as u64);
        for container in &task.containers {
            self.text(container.last_status.as_str());
            self.text(container.health.as_str());
            self.text(&container.runtime_id);
            self.text(&container.reason);
            // An exit code and its absence must differ, whatever the code.
            self.number(container.exit_code.map_or(u64::MAX, |code| u64::from(code.cast_unsigned())));
            if container.restart_count > 0 {
                self.number(RESTARTS << 32 | u64::from(container.restart_count));
            }
            for binding in &container.network_bindings {
                self.number(u64::from(binding.host_port) << 16 | u64::from(binding.container_port));
            }
        }
    }

    pub(super) fn service(&mut self, service: &Service) {
        self.number(service.version);
        self.text(service.status.as_str());
        self.text(service.controller.as_str());
        self.text(service.definition.as_ref().map_or("", |definition| definition.family.as_str()));
        self.number(service.definition.as_ref().map_or(0, |definition| u64::from(definition.revision)));
        self.number(u64::from(service.desired_count));
        self.number(u64::from(service.deployment_configuration.minimum_healthy_percent));
        self.number(u64::from(service.deployment_configuration.maximum_percent));
        self.number(service.deployments.len() as u64);
        for deployment in &service.deployments {
            self.deployment(deployment);
        }
        self.number(u64::from(service.settings.health_check_grace_period_s));
        self.text(service.settings.propagate_tags.as_str());
        self.number(u64::from(service.settings.availability_zone_rebalancing));
        let configuration = &service.deployment_configuration;
        let threshold = configuration.circuit_breaker.threshold.failures(service.desired_count);
        self.number(if configuration.circuit_breaker.enable { u64::from(threshold) } else { u64::MAX });
        self.number(configuration.healthy_after_ms());
        self.text(configuration.rollout.strategy.as_str());
        if configuration.rollout.early_success.enable {
            self.number(u64::from(configuration.rollout.early_success.healthy_percent));
        }
        self.number(service.revisions.len() as u64);
        self.number(service.history.len() as u64);
        if let Some(record) = service.history.first() {
            self.number(record.heads_for().0);
            self.text(record.status.as_str());
            self.number(u64::from(record.failed_tasks));
            if let Some(progress) = &record.progress {
                self.text(progress.stage.as_str());
                self.number(progress.entered_at.0);
                self.number(u64::from(progress.production.thousandths()));
                self.number(u64::from(progress.is_directed));
                self.number(progress.open_pause().map_or(u64::MAX, |pause| pause.expires_at.0));
            }
        }
        if let Some(newest) = service.events.first() {
            self.number(newest.id);
            self.text(&newest.message);
        }
    }

    fn deployment(&mut self, deployment: &Deployment) {
        self.number(deployment.id.0);
        self.text(deployment.status.as_str());
        self.number(u64::from(deployment.definition.revision));
        self.number(u64::from(deployment.desired_count));
        self.number(u64::from(deployment.failed_tasks));
        self.text(deployment.rollout_state.as_str());
        self.number(deployment.next_start_at.0);
        self.number(deployment.updated_at.0);
        let scale = deployment.task_set.as_ref().map(|task_set| task_set.scale.thousandths());
        self.number(scale.map_or(u64::MAX, u64::from));
    }

    fn resources(&mut self, resources: Resources) {
        self.number(u64::from(resources.cpu_units) << 32 | u64::from(resources.memory_mib));
    }

    fn ports(&mut self, ports: &[Port]) {
        self.number(ports.len() as u64);
        for port in ports {
            let protocol = match port.protocol {
                Protocol::Tcp => 0,
                Protocol::Udp => 1,
            };
            self.number(protocol << 16 | u64::from(port.number));
        }
    }

    fn time(&mut self, time: Option<Timestamp>) {
        // No clock says the end of time.
        self.number(time.map_or(u64::MAX, |time| time.0));
    }
}
