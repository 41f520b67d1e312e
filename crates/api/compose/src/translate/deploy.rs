//! `deploy` and `scale`: how tasks are scheduled and replaced.

use super::{Translator, units};
use crate::document::{Node, Value};
use crate::ecs::push;
use crate::project::{Mode, Service};
use barque_model::limits::{RUN_TASK_COUNT_MAX, SERVICE_DESIRED_COUNT_MAX};
use docker_compose_types::{Preferences, UpdateConfig};
use serde_json::json;

/// Swarm's default for `update_config.monitor`.
pub(super) const MONITOR_S: u64 = 5;

impl Translator<'_> {
    /// Must follow the translation of the service's volumes.
    pub(super) fn deploy(&mut self, node: &mut Node, mut deploy: Node, service: &mut Service) {
        if let Some(mode) = deploy.take("mode") {
            match (mode.as_str(), service.mode) {
                (Some("replicated"), _) => {}
                (Some("replicated-job"), _) => service.mode = Mode::Job,
                (Some("global"), Mode::Replicated) => service.mode = Mode::Global,
                _ => self.report.error(
                    &mode,
                    "expected replicated, replicated-job or, unless the service is a job, global",
                ),
            }
        }
        let scale = node.take("scale");
        if let Some(replicas) = deploy.take("replicas").or(scale) {
            service.replicas = replicas.parse(self.report).unwrap_or(1);
            let count_max =
                if service.mode == Mode::Job { RUN_TASK_COUNT_MAX } else { SERVICE_DESIRED_COUNT_MAX };
            if service.mode == Mode::Global {
                self.report.warn(&replicas, "a global service runs one task on each instance");
            } else if service.replicas > count_max {
                self.report.error(&replicas, format!("ECS runs at most {count_max} replicas"));
            }
        }
        let is_exclusive = (!service.volumes.is_empty() || service.has_host_data) && service.replicas <= 1;
        // A task holds its instance until it has stopped, so its successor cannot open the volume too early.
        let is_distinct = self.placement(deploy.take_map("placement"), service)
            || is_exclusive && service.mode == Mode::Replicated;
        if is_distinct && service.mode != Mode::Global {
            push(&mut service.settings["placementConstraints"], json!({"type": "distinctInstance"}));
        }
        self.check_replicas(&deploy, service);
        self.restart(node.take("restart"), deploy.take("restart_policy"), service);
        let on_host = node.get("network_mode").and_then(Node::as_str) == Some("host");
        self.update(deploy.take("update_config"), service, is_exclusive, is_distinct || on_host);
        if let Some(mode) = deploy.take("endpoint_mode").filter(|mode| mode.as_str() != Some("dnsrr")) {
            self.report
                .warn(&mode, "a service's name resolves to the addresses of its tasks, not to a virtual one");
        }
        self.report.warn_about(&mut deploy, &["labels"], "these labels are not stored");
        self.report.warn_about(
            &mut deploy,
            &["rollback_config"],
            "a rollback uses the settings of `update_config`",
        );
        self.report.reject_rest(deploy);
    }

    /// Returns whether an instance may have only one task.
    fn placement(&mut self, mut placement: Node, service: &mut Service) -> bool {
        for item in placement.take_list("constraints") {
            if let Some(expression) = self.constraint(&item) {
                push(
                    &mut service.settings["placementConstraints"],
                    json!({"type": "memberOf", "expression": expression}),
                );
            }
        }
        for item in placement.take_list("preferences") {
            let Some(Preferences { spread }) = item.parse(self.report) else { continue };
            match spread.strip_prefix("node.labels.").filter(|_| service.mode != Mode::Global) {
                Some(label) => {
                    let strategy = json!({"type": "spread", "field": format!("attribute:{label}")});
                    push(&mut service.settings["placementStrategy"], strategy);
                }
                None => {
                    self.report.error(&item, "expected node.labels.NAME, in a service that is not global")
                }
            }
        }
        let limit = placement.take("max_replicas_per_node");
        self.report.reject_rest(placement);
        let Some(limit) = limit else { return false };
        let count: u32 = limit.parse(self.report).unwrap_or_default();
        if (2..service.replicas).contains(&count) {
            self.report.error(&limit, "ECS can limit a service only to one task per instance");
        }
        count == 1
    }

    /// Translates a Swarm constraint into the cluster query language.
    fn constraint(&mut self, item: &Node) -> Option<String> {
        let text: String = item.parse(self.report)?;
        let parts = text
            .split_once("==")
            .map(|it| (it, true))
            .or_else(|| text.split_once("!=").map(|it| (it, false)));
        let Some(((key, value), is_equal)) = parts else {
            return self.report.fail(item, "expected KEY == VALUE or KEY != VALUE");
        };
        let (subject, value) = match (key.trim(), value.trim()) {
            ("node.hostname", value) => ("ec2InstanceId".to_owned(), value),
            ("node.platform.os", value) => ("attribute:ecs.os-type".to_owned(), value),
            ("node.platform.arch", "aarch64") => ("attribute:ecs.cpu-architecture".to_owned(), "arm64"),
            ("node.platform.arch", "amd64") => ("attribute:ecs.cpu-architecture".to_owned(), "x86_64"),
            ("node.platform.arch", value) => ("attribute:ecs.cpu-architecture".to_owned(), value),
            ("node.role", _) => {
                self.report.warn(item, "instances have no role, so every instance satisfies this constraint");
                return None;
            }
            (key, value) => match key
                .strip_prefix("node.labels.")
                .or_else(|| key.strip_prefix("engine.labels."))
            {
                Some(label) if crate::names::is_identifier(label) => (format!("attribute:{label}"), value),
                _ => {
                    return self
                        .report
                        .fail(item, "expected node.hostname, node.labels.NAME or node.platform");
                }
            },
        };
        let test = format!("{subject} == '{}'", value.replace('\'', "''"));
        // Unlike `!=` in ECS, Swarm's also matches an instance without the label.
        Some(if is_equal { test } else { format!("not({test})") })
    }

    /// An exclusive service never runs two tasks. A service that `prefers_stop` may lack room for an additional one.
    fn update(&mut self, node: Option<Node>, service: &mut Service, is_exclusive: bool, prefers_stop: bool) {
        if service.mode == Mode::Job {
            return node.iter().for_each(|node| self.report.warn(node, "a job has no rolling updates"));
        }
        let is_configured = node.is_some();
        let mut node = node.unwrap_or_else(|| self.root.with(Value::Null));
        let is_stop_required = is_exclusive || service.mode == Mode::Global;
        let starts_first = match node.take("order") {
            Some(order) if order.as_str() == Some("start-first") && is_stop_required => {
                self.report
                    .warn(&order, "the old task stops first, because the service is global or has volumes");
                false
            }
            Some(order) if matches!(order.as_str(), Some("start-first" | "stop-first")) => {
                order.as_str() == Some("start-first")
            }
            Some(order) => self.report.fail(&order, "expected start-first or stop-first").unwrap_or_default(),
            None => !is_stop_required && !prefers_stop,
        };
        let config: UpdateConfig = node.parse(self.report).unwrap_or_default();
        let count = u64::from(service.replicas.max(1));
        let default_batch = if is_configured || !starts_first { 1 } else { count };
        let batch = config
            .parallelism
            .map_or(default_batch, |it| if it > 0 { count.min(it.unsigned_abs()) } else { count });
        // ECS rounds the lower bound up and the upper bound down.
        let (minimum, maximum) = match service.mode {
            Mode::Global => (if config.parallelism == Some(0) { 0 } else { 50 }, 100),
            Mode::Replicated | Mode::Job if starts_first => (100, (100 * (count + batch)).div_ceil(count)),
            Mode::Replicated | Mode::Job => (100 * (count - batch) / count, 100),
        };
        let action = config.failure_action.as_deref().unwrap_or("continue");
        if !matches!(action, "continue" | "pause" | "rollback") {
            self.report.error(node.at("failure_action"), "expected continue, pause or rollback");
        }
        service.settings["deploymentConfiguration"] = json!({"minimumHealthyPercent": minimum, "maximumPercent": maximum,
            "deploymentCircuitBreaker": {"enable": action != "continue", "rollback": action == "rollback"}});
        let mut seconds = |key: &str, text: Option<String>| units::seconds(&text?, node.at(key), self.report);
        let monitor_s = seconds("monitor", config.monitor);
        let delay_s = seconds("delay", config.delay);
        service.healthy_after_s = monitor_s.unwrap_or(MONITOR_S).max(delay_s.unwrap_or(0)).min(3600);
        if delay_s > Some(0) && (service.container.get("healthCheck").is_some() || !starts_first) {
            self.report
                .warn(node.at("delay"), "ECS continues an update as soon as the new tasks are healthy");
        }
        if config.max_failure_ratio.is_some() {
            self.report.warn(
                node.at("max_failure_ratio"),
                "the circuit breaker of ECS decides when an update has failed",
            );
        }
    }
}
