//! `restart` and `deploy.restart_policy`.

use super::Translator;
use crate::document::Node;
use crate::project::{Mode, Service};
use barque_model::container_labels::{RESTART_LABEL, Restart};
use docker_compose_types::RestartPolicy;

impl Translator<'_> {
    /// Must follow the translation of the service's mode. As in Docker Compose, `policy` takes precedence.
    pub(super) fn restart(&mut self, restart: Option<Node>, policy: Option<Node>, service: &mut Service) {
        let short = restart.and_then(|node| Some((self.short_restart(&node)?, node)));
        let given = policy.and_then(|node| Some((self.restart_policy(&node)?, node))).or(short);

        let restart = match (service.mode, given) {
            (Mode::Global, None | Some((Restart::Always, _))) => Restart::Always,
            (Mode::Global, Some((_, node))) => {
                let message =
                    "ECS always replaces the task of a global service; remove this key, or `deploy.mode`";
                return self.report.error(&node, message);
            }
            (Mode::Job, Some((Restart::Always, node))) => {
                self.report.warn(&node, "a job that fails is run again only by the next `up`");
                Restart::No
            }
            // Without a limit, an early failure ends the task, and no service would replace that of a job.
            (Mode::Job, Some((Restart::OnFailure(None), _))) => Restart::OnFailure(Some(u32::MAX)),
            (Mode::Replicated | Mode::Job, given) => given.map_or(Restart::No, |(restart, _)| restart),
        };
        service.set_label(RESTART_LABEL, &restart);
    }

    fn short_restart(&mut self, node: &Node) -> Option<Restart> {
        // YAML 1.1 tools rewrite an unquoted `no` as `false`.
        let text = node.as_str().map(|text| if matches!(text, "" | "false") { "no" } else { text });
        let restart = text.and_then(Restart::parse);
        restart.or_else(|| self.report.fail(node, "expected no, always, on-failure[:N] or unless-stopped"))
    }

    fn restart_policy(&mut self, node: &Node) -> Option<Restart> {
        let policy: RestartPolicy = node.parse(self.report)?;
        if policy.delay.is_some() || policy.window.is_some() {
            self.report
                .warn(node, "`delay` and `window` have no effect; the delay doubles with each restart");
        }

        let limit =
            policy.max_attempts.and_then(|limit| u32::try_from(limit).ok()).filter(|limit| *limit > 0);
        match (policy.condition.as_deref().unwrap_or("any"), limit) {
            ("none" | "no", _) => Some(Restart::No),
            ("on-failure", limit) => Some(Restart::OnFailure(limit)),
            ("any" | "always" | "unless-stopped", None) => Some(Restart::Always),
            ("any" | "always" | "unless-stopped", Some(_)) => {
                self.report.warn(
                    node.at("max_attempts"),
                    "this key has an effect only with `condition: on-failure`",
                );
                Some(Restart::Always)
            }
            _ => self.report.fail(node.at("condition"), "expected none, on-failure or any"),
        }
    }
}
