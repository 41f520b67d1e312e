//! `barque compose ps`.

use super::session::Session;
use super::status::{self, Status};
use super::{balancer, jobs, services};
use crate::command::lb::items;
use crate::command::lb::site::HTTPS_PORT;
use crate::error::Error;
use crate::invoke::{print_document, text};
use crate::output::{Output, table};
use barque_compose::SERVICE_TAG;
use barque_proto::control::v1::TaskView;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

pub(super) async fn print(session: &Session, output: Output) -> Result<(), Error> {
    let deployed = services::list(session).await?;
    let (host, published) = balancer::published(session).await?;
    let routes = balancer::routes(session).await?;
    let mut rows = BTreeMap::new();
    // Tasks outlast `down`, but the family's revisions do not.
    for (name, run) in last_runs(session).await? {
        if services::definition(session, &session.names.service(&name)).await?.is_some() {
            rows.insert(name.clone(), row(&name, "job", &jobs::status(&run), &[]));
        }
    }
    for name in session.parameters(&session.names.jobs_path()).await?.into_keys() {
        let status = Status { is_ready: true, summary: "completed".into(), ..Status::default() };
        rows.entry(name.clone()).or_insert_with(|| row(&name, "job", &status, &[]));
    }
    for (name, service) in &deployed {
        let entries = items(&service.service["loadBalancers"]).flat_map(|entry| {
            let own = published.iter().filter(|(group, _)| entry["targetGroupArn"] == *group);
            let sites =
                routes.iter().filter(|route| route.target_groups.contains(&text(&entry["targetGroupArn"])));
            let domains = sites.flat_map(|route| &route.domains).map(|domain| (domain, HTTPS_PORT.into()));

            let addresses = own.map(|(_, port)| (&host, *port)).chain(domains);
            addresses.map(
                |(host, port)| json!({"host": host, "port": port, "containerPort": entry["containerPort"]}),
            )
        });
        let mode = if service.service["schedulingStrategy"] == "DAEMON" { "global" } else { "replicated" };
        let status = status::of_service(session, name, &service.definition).await?;
        rows.insert(name.clone(), row(name, mode, &status, &entries.collect::<Vec<_>>()));
    }
    print_document(output, &rows.into_values().collect(), |rows| {
        let list = |values: &Value| items(values).map(text).collect::<Vec<_>>().join(",");
        let cells = |row: &Value| {
            let tasks = format!("{}/{}", row["runningCount"], row["desiredCount"]);
            let tasks = if row["mode"] == "job" { "job".to_owned() } else { tasks };
            vec![
                text(&row["service"]),
                tasks,
                list(&row["instances"]),
                items(&row["ports"])
                    .map(|it| match it["host"] == host {
                        true => format!("{}->{}", it["port"], it["containerPort"]),
                        false => format!("https://{}->{}", text(&it["host"]), it["containerPort"]),
                    })
                    .collect::<Vec<_>>()
                    .join(","),
                text(&row["status"]),
            ]
        };
        let table = table(&["service", "tasks", "instances", "ports", "status"], items(rows).map(cells));
        if published.is_empty() { table } else { format!("{table}\n\nThe ports are published at {host}") }
    })
}

fn row(name: &str, mode: &str, status: &Status, ports: &[Value]) -> Value {
    json!({"service": name, "mode": mode, "runningCount": status.running_count, "desiredCount": status.desired_count,
        "instances": status.instances.iter().collect::<BTreeSet<_>>(), "ports": ports, "isReady": status.is_ready,
        "status": status.summary})
}

/// Returns the tasks that were last started together for each job.
async fn last_runs(session: &Session) -> Result<BTreeMap<String, Vec<TaskView>>, Error> {
    let mut runs = BTreeMap::<String, BTreeMap<u64, Vec<TaskView>>>::new();
    for view in jobs::list(session).await? {
        let Some(task) = &view.task else { continue };
        let Some(name) = task.tags.iter().find(|tag| tag.key == SERVICE_TAG) else { continue };
        runs.entry(name.value.clone()).or_default().entry(task.created_at_ms).or_default().push(view);
    }
    Ok(runs.into_iter().filter_map(|(name, mut runs)| Some((name, runs.pop_last()?.1))).collect())
}

/// Returns the task definition families of the `selected` services and jobs, or of all if none is selected.
pub(super) async fn families(session: &Session, selected: &[String]) -> Result<Vec<String>, Error> {
    let mut names: BTreeSet<_> = services::list(session).await?.into_keys().collect();
    names.extend(last_runs(session).await?.into_keys());
    let missing = selected.iter().find(|name| !names.contains(*name)).map(|name| format!("service '{name}'"));
    if let Some(missing) = missing.or_else(|| names.is_empty().then(|| "services".into())) {
        return Err(Error::Input(format!(
            "the project {} has no {missing}; `barque logs --group {}` prints the logs of earlier tasks",
            session.names.project,
            session.names.log_group()
        )));
    }
    let chosen = names.iter().filter(|name| selected.is_empty() || selected.contains(name));
    Ok(chosen.map(|name| session.names.service(name)).collect())
}
