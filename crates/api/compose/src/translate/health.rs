//! `healthcheck`.

use super::{Translator, units};
use crate::document::Node;
use crate::project::Service;
use barque_model::container_labels::KEEP_UNHEALTHY_LABEL;
use docker_compose_types::{Healthcheck, HealthcheckTest};
use serde_json::json;

impl Translator<'_> {
    pub(super) fn health_check(&mut self, node: &mut Node, service: &mut Service) -> Option<()> {
        // The load balancer's checks can fail a task that has no check of its own.
        service.set_label(KEEP_UNHEALTHY_LABEL, &true);

        let node = node.take("healthcheck")?;
        let check = node.parse(self.report).filter(|check: &Healthcheck| !check.disable)?;
        let command = match check.test {
            Some(HealthcheckTest::Single(line)) => vec!["CMD-SHELL".to_owned(), line],
            Some(HealthcheckTest::Multiple(words)) => words,
            None => {
                self.report
                    .warn(&node, "ECS ignores the health check of an image; repeat its command in `test`");
                return None;
            }
        };
        match command.first().map(String::as_str) {
            Some("NONE") => return None,
            Some("CMD" | "CMD-SHELL") if command.len() > 1 => {}
            _ => {
                return self.report.fail(node.at("test"), "expected CMD or CMD-SHELL and a command, or NONE");
            }
        }
        let mut seconds = |key: &str, text: Option<String>| {
            text.and_then(|text| units::seconds(&text, node.at(key), self.report)).filter(|it| *it > 0)
        };
        let interval_s = seconds("interval", check.interval).unwrap_or(30);
        let timeout_s = seconds("timeout", check.timeout).unwrap_or(30);
        let start_period_s = seconds("start_period", check.start_period).unwrap_or(0);
        let retries = u64::try_from(check.retries).ok().filter(|count| *count > 0).unwrap_or(3);
        let requested = [interval_s, timeout_s, retries, start_period_s];
        let tolerance_s = interval_s.saturating_mul(retries).saturating_add(start_period_s);
        let interval_s = interval_s.clamp(5, 300);
        let timeout_s = timeout_s.clamp(2, 60);
        let retries = retries.min(10);
        // `up` fails if a task is unhealthy, so the start period makes up for the retries that ECS does not allow.
        let start_period_s = tolerance_s.saturating_sub(interval_s * retries).max(start_period_s).min(300);
        if requested != [interval_s, timeout_s, retries, start_period_s] {
            let message = format!(
                "adjusted to the limits of ECS: interval {interval_s}s, timeout {timeout_s}s, retries {retries}, \
                 start_period {start_period_s}s"
            );
            self.report.warn(&node, message);
        }
        if let Some(child) = node.get("start_interval") {
            self.report.warn(child, "ECS also uses `interval` during the start period");
        }
        service.container["healthCheck"] = json!({"command": command, "interval": interval_s, "timeout": timeout_s,
            "retries": retries, "startPeriod": start_period_s});
        Some(())
    }
}
