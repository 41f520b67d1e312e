//! The task definitions and ECS services of a project.

use super::difference;
use super::session::{Pass, Session, tag};
use super::status::Watch;
use crate::command::lb::items;
use crate::command::task::list_service_tasks;
use crate::error::Error;
use crate::invoke::{optional, text};
use crate::wait::{self, Progress};
use barque_compose::{Mode, PROJECT_TAG, Project, Resolved, SERVICE_TAG, Service};
use barque_model::limits::DESCRIBE_SERVICES_MAX;
use barque_proto::control::v1::TaskView;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;

/// The tag of a task definition that holds the SHA-256 of the document from which it was registered.
const DIGEST_TAG: &str = "barque:compose-digest";

/// A revision of a task definition.
#[derive(Debug, Clone)]
pub(super) struct Definition {
    /// `FAMILY:REVISION`, or `FAMILY:NEXT` in a pass that registers nothing.
    pub(super) name: String,
    pub(super) document: Value,
    pub(super) digest: String,
    tags: Value,
}

/// An ECS service of the project that is not INACTIVE.
pub(super) struct Deployed {
    /// The name in the Compose file.
    pub(super) name: String,
    pub(super) service: Value,
    pub(super) definition: Definition,
}

impl Definition {
    /// Returns the names of the shared volumes.
    pub(super) fn volumes(&self) -> impl Iterator<Item = String> {
        let shared = items(&self.document["volumes"])
            .filter(|it| it["dockerVolumeConfiguration"]["scope"] == "shared");
        shared.map(|volume| text(&volume["name"]))
    }

    /// Returns the names of the volumes that the container mounts.
    pub(super) fn mounted_volumes(&self) -> impl Iterator<Item = String> {
        items(&self.document["containerDefinitions"][0]["mountPoints"])
            .map(|point| text(&point["sourceVolume"]))
    }
}

impl Deployed {
    pub(super) fn target_groups(&self) -> impl Iterator<Item = String> {
        items(&self.service["loadBalancers"]).map(|entry| text(&entry["targetGroupArn"]))
    }

    pub(super) fn has_volumes(&self) -> bool {
        self.definition.volumes().next().is_some()
    }

    /// Returns whether `UpdateService` cannot turn this service into `desired`.
    pub(super) fn must_be_replaced_by(&self, desired: &Service) -> bool {
        let mode =
            if self.service["schedulingStrategy"] == "DAEMON" { Mode::Global } else { Mode::Replicated };
        self.service["status"] != "ACTIVE"
            || mode != desired.mode
            || self.definition.document["networkMode"] != json!(desired.network_mode)
    }
}

/// Returns the project's services by their names in the Compose file.
pub(super) async fn list(session: &Session) -> Result<BTreeMap<String, Deployed>, Error> {
    let input = json!({"cluster": session.names.cluster, "maxResults": 100});
    let arns = session.invoker.list("ecs:ListServices", input, ("serviceArns", "nextToken")).await?;
    let names = arns.iter().filter_map(|arn| arn.as_str()?.rsplit('/').next());
    let names: Vec<_> = names.filter(|name| name.starts_with(&session.names.service(""))).collect();
    let mut deployed = BTreeMap::new();
    for service in describe(session, &names).await?.into_iter().filter(|it| session.owns(&it["tags"])) {
        let name = tag(&service["tags"], SERVICE_TAG).unwrap_or_default().to_owned();
        if let Some(definition) = definition(session, &text(&service["taskDefinition"])).await? {
            deployed.insert(name.clone(), Deployed { name, service, definition });
        }
    }
    Ok(deployed)
}

/// Returns the running tasks of a service that are not stopping, oldest first.
pub(super) async fn running_tasks(session: &Session, name: &str) -> Result<Vec<TaskView>, Error> {
    let mut views =
        list_service_tasks(&session.channel, &session.names.cluster, &session.names.service(name)).await?;

    views.retain(|view| {
        view.task.as_ref().is_some_and(|it| it.last_status == "RUNNING" && it.desired_status == "RUNNING")
    });
    views.sort_by_key(|view| view.task.as_ref().map(|task| (task.created_at_ms, task.id.clone())));
    Ok(views)
}

/// Returns the hosts of a service's running tasks or, if it has none, that of its last task.
pub(super) async fn latest_hosts(session: &Session, name: &str) -> Result<Vec<String>, Error> {
    let mut views = running_tasks(session, name).await?;
    if views.is_empty() {
        let all = list_service_tasks(&session.channel, &session.names.cluster, &session.names.service(name))
            .await?;
        let placed = all.into_iter().filter(|view| !view.instance_name.is_empty());
        views.extend(placed.max_by_key(|view| view.task.as_ref().map(|task| task.created_at_ms)));
    }
    Ok(views.into_iter().map(|view| view.instance_name).collect())
}

/// Returns those of the services that exist and are not INACTIVE.
async fn describe(session: &Session, names: &[&str]) -> Result<Vec<Value>, Error> {
    let mut all = Vec::new();
    for names in names.chunks(DESCRIBE_SERVICES_MAX) {
        let input = json!({"cluster": session.names.cluster, "services": names, "include": ["TAGS"]});
        let described = session.invoker.call("ecs:DescribeServices", input).await?;
        all.extend(items(&described["services"]).filter(|service| service["status"] != "INACTIVE").cloned());
    }
    Ok(all)
}

/// Returns a revision, or the latest ACTIVE one of a family.
pub(super) async fn definition(session: &Session, name: &str) -> Result<Option<Definition>, Error> {
    let input = json!({"taskDefinition": name, "include": ["TAGS"]});
    let found = optional(session.invoker.call("ecs:DescribeTaskDefinition", input).await, "ClientException")?;
    Ok(found.map(|mut found| {
        let document = found["taskDefinition"].take();
        let tags = found["tags"].take();
        let name = format!("{}:{}", text(&document["family"]), document["revision"]);
        Definition { name, digest: tag(&tags, DIGEST_TAG).unwrap_or_default().to_owned(), document, tags }
    }))
}

/// Returns a revision with the service's settings, which is registered unless the deployed or latest one has them.
pub(super) async fn register(
    session: &Session,
    project: &Project,
    service: &Service,
    current: Option<&Deployed>,
    resolved: &Resolved,
) -> Result<Definition, Error> {
    let family = session.names.service(&service.name);
    let mut document = project.task_definition(service, resolved);
    let digest = hex::encode(Sha256::digest(document.to_string()));
    let current = current.map(|it| &it.definition);
    let latest = definition(session, &family).await?;
    // Families belong to no cluster, so the same project in another cluster shares them.
    let owner =
        latest.as_ref().map(|it| tag(&it.tags, PROJECT_TAG).and_then(|owner| owner.rsplit('/').next()));
    if owner.is_some_and(|project| project != Some(&session.names.project)) && current.is_none() {
        return Err(session.foreign(format!("task definition family {family}")));
    }
    let is_usable = |it: &&Definition| it.digest == digest && it.document["status"] == "ACTIVE";
    if let Some(existing) = current.into_iter().chain(&latest).find(is_usable) {
        return Ok(existing.clone());
    }
    let change = match current.or(latest.as_ref()) {
        Some(old) if session.pass == Pass::Diff => {
            format!("~ task definition {family}{}", difference::of_definitions(&old.document, &document))
        }
        Some(_) => format!("~ task definition {family}"),
        None => format!("+ task definition {family}"),
    };
    let digest_tag = json!({"key": DIGEST_TAG, "value": digest});
    document["tags"] = items(&document["tags"]).cloned().chain([digest_tag]).collect();
    let registered = session.change(change, "ecs:RegisterTaskDefinition", document.clone()).await?;
    let revision = registered["taskDefinition"]["revision"].as_u64();
    let name = format!("{family}:{}", revision.map_or("NEXT".into(), |revision| revision.to_string()));
    Ok(Definition { name, tags: document["tags"].take(), document, digest })
}

/// Creates the service of `request`, or updates the settings that differ.
pub(super) async fn put(
    session: &Session,
    service: &Service,
    current: Option<&Deployed>,
    definition: Definition,
    mut request: Value,
) -> Result<Watch, Error> {
    let name = session.names.service(&service.name);
    request["taskDefinition"] = json!(definition.name);
    let watch = |described: &Value| Watch::service(&service.name, definition, described);
    let Some(current) = current else {
        for existing in describe(session, &[&name]).await? {
            session.require_owned(format!("service {name}"), &existing["tags"])?;
        }
        let created = session.change(format!("+ service {name}"), "ecs:CreateService", request).await?;
        return Ok(watch(&created["service"]));
    };
    let is_set = |it: &&Value| tag(&current.service["tags"], &text(&it["key"])) == it["value"].as_str();
    let tags: Vec<_> = items(&request["tags"]).filter(|it| !is_set(it)).cloned().collect();
    if !tags.is_empty() {
        let input = json!({"resourceArn": current.service["serviceArn"], "tags": tags});
        session.change(format!("~ tags of the service {name}"), "ecs:TagResource", input).await?;
    }
    if let Some(members) = request.as_object_mut() {
        members.retain(|name, _| {
            !["cluster", "serviceName", "schedulingStrategy", "tags"].contains(&name.as_str())
        });
    }
    let mut actual = difference::restrict(&current.service, &request);
    actual["taskDefinition"] = json!(current.definition.name);
    let has_failed = current.service["deployments"][0]["rolloutState"] == "FAILED";
    if actual != request || has_failed {
        let details = difference::of_members(&actual, &request);
        // New constraints alone would apply only to later tasks.
        let must_move = actual["placementConstraints"] != request["placementConstraints"];
        request["forceNewDeployment"] = json!(must_move || has_failed);
        (request["cluster"], request["service"]) = (json!(session.names.cluster), json!(name));
        let updated =
            session.change(format!("~ service {name}{details}"), "ecs:UpdateService", request).await?;
        return Ok(watch(&updated["service"]));
    }
    Ok(watch(&current.service))
}

/// Deletes services, and waits until their tasks have stopped.
pub(super) async fn remove(session: &Session, services: &[&Deployed], timeout_s: u64) -> Result<(), Error> {
    let names: Vec<_> = services.iter().filter_map(|it| it.service["serviceName"].as_str()).collect();
    for name in &names {
        let input = json!({"cluster": session.names.cluster, "service": name, "force": true});
        session.change(format!("- service {name}"), "ecs:DeleteService", input).await?;
    }
    let stopped = wait::until(timeout_s, false, async || {
        let remaining: Vec<_> =
            describe(session, &names).await?.iter().map(|it| text(&it["serviceName"])).collect();
        let message = format!("waiting for the tasks of {} to stop", remaining.join(", "));
        Ok(if remaining.is_empty() { Progress::Reached(()) } else { Progress::NotYet(message) })
    });
    if session.pass == Pass::Apply && !names.is_empty() { stopped.await } else { Ok(()) }
}

/// Deregisters all revisions that the project registered.
pub(super) async fn deregister_definitions(session: &Session) -> Result<(), Error> {
    let input = json!({"familyPrefix": session.names.service(""), "status": "ACTIVE"});
    for family in
        session.invoker.list("ecs:ListTaskDefinitionFamilies", input, ("families", "nextToken")).await?
    {
        let input = json!({"familyPrefix": family});
        for arn in session
            .invoker
            .list("ecs:ListTaskDefinitions", input, ("taskDefinitionArns", "nextToken"))
            .await?
        {
            if let Some(own) = definition(session, &text(&arn)).await?.filter(|it| session.owns(&it.tags)) {
                let change = format!("- task definition {}", own.name);
                session
                    .change(change, "ecs:DeregisterTaskDefinition", json!({"taskDefinition": arn}))
                    .await?;
            }
        }
    }
    Ok(())
}
