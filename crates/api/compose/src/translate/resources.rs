//! CPU, memory, processes and GPUs, from `deploy.resources` and the older keys of a service.

use super::Translator;
use crate::document::{Node, Value};
use crate::project::Service;
use barque_model::container_labels::PIDS_LIMIT_LABEL;
use barque_model::limits::TASK_CPU_UNITS_MIN;
use docker_compose_types::Device;
use serde_json::json;

/// The memory that placement counts for a service that reserves none. ECS requires some amount.
const RESERVATION_MIB: u32 = 64;

impl Translator<'_> {
    pub(super) fn resources(&mut self, node: &mut Node, mut resources: Node, service: &mut Service) {
        let mut limits = resources.take_map("limits");
        let mut reservations = resources.take_map("reservations");
        // Docker takes -1 and 0 to mean no limit.
        let legacy_pids = node.read::<i64>("pids_limit", self.report);
        if let Some(limit) = limits.read("pids", self.report).or(legacy_pids).filter(|limit| *limit > 0) {
            service.set_label(PIDS_LIMIT_LABEL, &limit);
        }

        let container = &mut service.container;
        let mut memory = |modern: &mut Node, legacy: &str| {
            let legacy = node.read_mebibytes(legacy, self.report);
            modern.read_mebibytes("memory", self.report).or(legacy).filter(|mib| *mib > 0)
        };
        let limit_mib = memory(&mut limits, "mem_limit");
        let reserved_mib = memory(&mut reservations, "mem_reservation");
        let default_mib = limit_mib.map_or(RESERVATION_MIB, |limit| limit.min(RESERVATION_MIB));
        container["memoryReservation"] = json!(reserved_mib.unwrap_or(default_mib));
        if let Some(limit_mib) = limit_mib {
            container["memory"] = json!(limit_mib);
            if let Some(total_mib) = node.read_mebibytes("memswap_limit", self.report) {
                container["linuxParameters"]["maxSwap"] = json!(total_mib.saturating_sub(limit_mib));
            }
        }
        let shares = node.read::<u32>("cpu_shares", self.report);
        let reserved_units = self.cpu_units(&mut reservations);
        if let Some(units) = reserved_units.or(shares) {
            container["cpu"] = json!(units);
        }
        let legacy_limit = self.cpu_units(node);
        if let Some(units) = self.cpu_units(&mut limits).or(legacy_limit) {
            service.definition.insert("cpu".into(), json!(units.max(TASK_CPU_UNITS_MIN).to_string()));
        }
        let requests = node.take_list("gpus").into_iter().chain(reservations.take_list("devices"));
        let count: u32 = requests.filter_map(|request| self.gpu_count(request)).map(u32::from).sum();
        if count > 0 {
            container["resourceRequirements"] = json!([{"type": "GPU", "value": count.to_string()}]);
        }
        let tuning = ["mem_swappiness", "oom_kill_disable", "oom_score_adj", "cpu_count", "cpu_percent"];
        self.report.warn_about(node, &tuning, "this key has no effect: the instance's default applies");
        for rest in [limits, reservations, resources] {
            self.report.reject_rest(rest);
        }
    }

    /// Reads `cpus` as CPU units, of which a core has 1024.
    fn cpu_units(&mut self, node: &mut Node) -> Option<u32> {
        let cpus: f64 = node.read("cpus", self.report)?;
        (cpus > 0.0).then(|| (cpus * 1024.0).round() as u32)
    }

    fn gpu_count(&mut self, mut request: Node) -> Option<u8> {
        if request.as_str() == Some("all") {
            request = request.with(Value::Null);
        }
        let count = request.take("count").filter(|count| !matches!(count.as_str(), Some("all" | "-1")));
        let device: Device = request.parse(self.report)?;
        let is_gpu = device.driver.as_deref() == Some("nvidia")
            || device.capabilities.is_none_or(|names| names.iter().any(|name| name == "gpu"));
        if !is_gpu || device.device_ids.is_some() || device.options.is_some() {
            return self.report.fail(&request, "ECS can reserve only a number of GPUs; use `count`");
        }
        if count.is_none() {
            self.report.warn(&request, "one GPU is reserved, not all; set `count` for more");
        }
        count.map_or(Some(1), |count| count.parse(self.report))
    }
}
