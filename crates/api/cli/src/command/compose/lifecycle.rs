//! `barque compose stop`, `start` and `restart`, which change only the number or the age of the deployed tasks.

use super::jobs;
use super::services::{self, Deployed};
use super::session::{Session, tag};
use super::status::Watch;
use crate::command::task::list_service_tasks;
use crate::connection::Target;
use crate::error::Error;
use crate::wait::{self, Progress};
use barque_compose::{Condition, Options, REPLICAS_TAG};
use clap::Args;
use serde_json::json;

/// Options of `barque compose stop`, `start` and `restart`.
#[derive(Debug, Args)]
pub(super) struct Selection {
    /// Only these services
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
    /// How long to wait for each service
    #[arg(long, default_value_t = 300, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(..=86_400))]
    timeout: u64,
    #[command(flatten)]
    target: Target,
}

impl Selection {
    pub(super) async fn stop(&self, options: &Options) -> Result<(), Error> {
        let session = &super::open(options, &self.target).await?;
        let tasks = jobs::list(session).await?;
        let is_job = |name: &String| {
            tasks.iter().flat_map(|it| &it.task).any(|it| it.family == session.names.service(name))
        };

        let named: Vec<_> = self.services.iter().filter(|name| !is_job(name)).cloned().collect();
        let has_only_jobs = named.is_empty() && !self.services.is_empty();
        let selected = if has_only_jobs { Vec::new() } else { select(session, &named).await? };
        if let Some(global) = selected.iter().find(|it| it.service["schedulingStrategy"] == "DAEMON") {
            return Err(Error::Input(format!(
                "failed to stop {}: a global service always has tasks; name the other services, or run `down`",
                global.name
            )));
        }

        jobs::stop(session, &self.services, self.timeout).await?;

        // Services without volumes are usually the clients of the others, so they stop first.
        let (stateful, stateless): (Vec<_>, Vec<_>) = selected.iter().partition(|it| it.has_volumes());
        self.stop_services(session, &stateless).await?;
        self.stop_services(session, &stateful).await
    }

    async fn stop_services(&self, session: &Session, selected: &[&Deployed]) -> Result<(), Error> {
        let cluster = &session.names.cluster;
        for deployed in selected.iter().filter(|it| it.service["desiredCount"] != 0) {
            let name = session.names.service(&deployed.name);

            // An earlier version did not record the number of tasks to which `start` returns.
            if tag(&deployed.service["tags"], REPLICAS_TAG).is_none() {
                let tags =
                    json!([{"key": REPLICAS_TAG, "value": deployed.service["desiredCount"].to_string()}]);
                let input = json!({"resourceArn": deployed.service["serviceArn"], "tags": tags});
                session.write("ecs:TagResource", input).await?;
            }

            let input = json!({"cluster": cluster, "service": name, "desiredCount": 0});
            session.change(format!("~ service {name}: stop"), "ecs:UpdateService", input).await?;
        }

        for name in selected.iter().map(|deployed| session.names.service(&deployed.name)) {
            let stopped = wait::until(self.timeout, false, async || {
                let views = list_service_tasks(&session.channel, cluster, &name).await?;
                let is_done =
                    views.iter().flat_map(|view| &view.task).all(|task| task.last_status == "STOPPED");
                let message = format!("waiting for the tasks of {name} to stop");
                Ok(if is_done { Progress::Reached(()) } else { Progress::NotYet(message) })
            });
            stopped.await?;
        }
        Ok(())
    }

    /// Starts the missing tasks and, if `is_restart`, replaces the others.
    pub(super) async fn start(&self, options: &Options, is_restart: bool) -> Result<(), Error> {
        let session = &super::open(options, &self.target).await?;
        let mut watches = Vec::new();

        for deployed in select(session, &self.services).await? {
            let name = session.names.service(&deployed.name);
            let replicas = tag(&deployed.service["tags"], REPLICAS_TAG).and_then(|it| it.parse::<u64>().ok());
            let missing =
                replicas.filter(|replicas| deployed.service["desiredCount"].as_u64() < Some(*replicas));
            if missing.is_none() && !is_restart {
                continue;
            }

            // A new deployment also separates the new tasks from those that have exited.
            let is_forced = is_restart || deployed.service["desiredCount"] == 0;
            let mut input =
                json!({"cluster": session.names.cluster, "service": name, "forceNewDeployment": is_forced});
            if let Some(replicas) = missing {
                input["desiredCount"] = json!(replicas);
            }

            let change = format!("~ service {name}: {}", if is_restart { "restart" } else { "start" });
            let updated = session.change(change, "ecs:UpdateService", input).await?;
            watches.push(Watch::service(&deployed.name, deployed.definition, &updated["service"]));
        }

        for watch in &mut watches {
            watch.wait(session, Condition::Healthy, self.timeout).await?;
        }
        Ok(())
    }
}

/// Returns the deployed services with these names, or all if there is no name.
pub(super) async fn select(session: &Session, names: &[String]) -> Result<Vec<Deployed>, Error> {
    let mut deployed = services::list(session).await?;
    if let Some(name) = names.iter().find(|name| !deployed.contains_key(*name)) {
        return Err(Error::Input(format!(
            "the project {} has no deployed service '{name}'; `barque compose up` deploys a service, and \
             `barque compose run` runs a job",
            session.names.project
        )));
    }

    deployed.retain(|name, _| names.is_empty() || names.contains(name));
    Ok(deployed.into_values().collect())
}
