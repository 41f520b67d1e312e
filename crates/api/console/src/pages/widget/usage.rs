//! The CPU and memory that tasks use. A figure without a measurement is unknown, and never zero.

use std::collections::HashMap;
use std::time::Duration;

use barque_proto::control::v1::{GetUsageRequest, TaskUsage};
use barque_proto::types::v1::Task;

use super::two_lines;
use crate::context::Context;
use crate::ui::{Html, Stat, format};

/// Each call collects the reports of all tasks from all masters, which is too much for a live page beyond this size.
const RUNNING_TASKS_MAX: u32 = 10_000;
/// A master that does not respond must not delay the page.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The latest reports of a cluster's or a service's tasks.
pub(crate) struct Usage {
    by_task: HashMap<String, TaskUsage>,
    /// Why a task may lack a report.
    gap: String,
}

impl Usage {
    /// An empty `service` selects all tasks of the cluster.
    pub(crate) async fn load(context: &Context, cluster: &str, service: &str) -> Self {
        let unknown = |gap: &str| Self { by_task: HashMap::new(), gap: gap.to_owned() };
        if context.site.status.as_ref().is_ok_and(|status| status.running_task_count > RUNNING_TASKS_MAX) {
            return unknown("Use barque top");
        }

        let request = GetUsageRequest { cluster: cluster.into(), service: service.into() };
        match tokio::time::timeout(TIMEOUT, context.api.clusters().get_usage(request)).await {
            Ok(Ok(response)) => Self::new(response.into_inner().tasks),
            Ok(Err(status)) if status.code() == tonic::Code::PermissionDenied => {
                unknown("Needs barque:GetUsage")
            }
            Ok(Err(_)) | Err(_) => unknown("Temporarily unavailable"),
        }
    }

    fn new(reports: Vec<TaskUsage>) -> Self {
        // Every process occupies memory, so a report without any is not a measurement.
        let measured = reports.into_iter().filter(|report| report.memory_bytes > 0);
        Self {
            by_task: measured.map(|report| (report.task.clone(), report)).collect(),
            gap: "No measurement".to_owned(),
        }
    }

    pub(crate) fn get(&self, task: &Task) -> Option<&TaskUsage> {
        self.by_task.get(&task.id).filter(|_| task.last_status != "STOPPED")
    }

    /// Returns the CPU and the memory that a task uses, each above its reservation.
    pub(crate) fn of_task(&self, task: &Task) -> [Html; 2] {
        let reserved = task.reserved.filter(|_| task.last_status != "STOPPED").unwrap_or_default();
        let absent = if task.last_status == "RUNNING" { "Unknown" } else { "–" };
        let cell = |used: Option<String>, amount: u32, text: fn(u32) -> String| {
            let reservation = (amount > 0).then(|| format!("{} reserved", text(amount)));
            two_lines(used.map_or_else(|| Html::muted(absent), Html::from), reservation)
        };

        let report = self.get(task);
        [
            cell(report.map(|it| format::cpu(it.cpu_units)), reserved.cpu_units, format::cpu),
            cell(report.map(|it| format::bytes(it.memory_bytes)), reserved.memory_mib, format::memory),
        ]
    }

    /// Returns the total CPU and memory of the selected tasks, of which `running_count` should have a report, and a
    /// note on what the totals cover.
    pub(crate) fn totals(
        &self,
        running_count: u32,
        is_selected: impl Fn(&TaskUsage) -> bool,
    ) -> ([Html; 2], String) {
        let reports: Vec<_> = self.by_task.values().filter(|report| is_selected(report)).collect();
        let count = reports.len() as u32;
        let cpu_units: u64 = reports.iter().map(|report| u64::from(report.cpu_units)).sum();
        let memory_bytes = reports.iter().map(|report| report.memory_bytes).fold(0, u64::saturating_add);

        let (bound, note) = match count {
            _ if running_count == 0 => return (["–"; 2].map(Html::muted), "No running tasks".to_owned()),
            0 => return (["Unknown"; 2].map(Html::muted), self.gap.clone()),
            _ if count < running_count => ("≥ ", format!("{count} of {running_count} tasks measured")),
            _ => ("", format!("By {}", format::plural(running_count, "task"))),
        };
        let totals = [format::cpu(cpu_units), format::bytes(memory_bytes)];
        (totals.map(|total| format!("{bound}{total}").into()), note)
    }

    /// Returns the [`Self::totals`] as key figures.
    pub(crate) fn stats(&self, running_count: u32, is_selected: impl Fn(&TaskUsage) -> bool) -> [Stat; 2] {
        let ([cpu, memory], note) = self.totals(running_count, is_selected);
        [Stat::new("CPU used", cpu, &note), Stat::new("Memory used", memory, &note)]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_measurements_are_unknown_and_make_totals_lower_bounds() {
        let report =
            |task: &str, memory_bytes| TaskUsage { task: task.into(), memory_bytes, ..Default::default() };
        let usage = Usage::new(vec![report("idle", 1 << 20), report("unmeasured", 0)]);
        let text = |cells: [Html; 2]| cells.map(|cell| cell.without_tags());
        let task = |id: &str| Task { id: id.into(), last_status: "RUNNING".into(), ..Task::default() };

        assert_eq!(text(usage.of_task(&task("idle"))), ["0 vCPU", "1 MiB"]);
        assert_eq!(text(usage.of_task(&task("unmeasured"))), ["Unknown"; 2]);
        assert_eq!(text(usage.of_task(&task("unreported"))), ["Unknown"; 2]);
        assert_eq!(text(usage.totals(2, |_| true).0), ["≥ 0 vCPU", "≥ 1 MiB"]);
        assert_eq!(text(usage.totals(2, |_| false).0), ["Unknown"; 2]);
    }
}
