//! Selects the resources of an experiment, as its role sees them.

use super::Calls;
use crate::action::{Effect, TASK};
use crate::definition::{Definition, Target};
use crate::stored::ResolvedTarget;
use barque_context::managed;
use barque_model::id::ServiceKey;
use barque_model::{ClusterName, DesiredStatus, InstanceStatus, Scope, Tag, Task, TaskStatus};
use barque_service_kit::Error;
use barque_service_kit::control::State;
use rand::seq::SliceRandom;
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Maximum total size of the ARNs that an experiment stores, which is about 700 tasks with one action each.
const ARN_BYTES_MAX: usize = 128 << 10;
/// Maximum number of resources that a target can match before its filters and its selection mode apply.
const CANDIDATES_MAX: usize = 5000;
/// Maximum number of resources per `DescribeTasks` or `DescribeClusters`.
const BATCH_SIZE: usize = 100;

#[derive(Default)]
pub(super) struct Resolution {
    pub(super) targets: Vec<ResolvedTarget>,
    /// The ARNs of the tasks or container instances of each action that has a target.
    pub(super) resources: BTreeMap<String, Vec<String>>,
}

pub(super) async fn targets(calls: &Calls, definition: &Definition) -> Result<Resolution, Error> {
    // An experiment that only waits must also have a usable role.
    calls.requester()?;

    let skips_empty = definition.experiment_options.empty_target_resolution_mode == "skip";
    let mut resolution = Resolution::default();

    for (name, target) in &definition.targets {
        let selected = select(calls, target).await?;
        let steps = definition.actions.iter().filter(|(_, step)| step.targets.values().any(|it| it == name));

        for (action, step) in steps {
            let resources = match step.parse()? {
                (Effect::Drain { percent }, _) => select_instances(calls, &selected, percent),
                _ => selected.clone(),
            };
            if resources.is_empty() && !skips_empty {
                return Err(Error::invalid(format!(
                    "Target {name} selects no resource for action {action}."
                )));
            }
            resolution.resources.insert(action.clone(), resources);
        }
        resolution.targets.extend(selected.into_iter().map(|arn| ResolvedTarget { name: name.clone(), arn }));
    }

    let arns =
        resolution.resources.values().flatten().chain(resolution.targets.iter().map(|target| &target.arn));
    if arns.map(String::len).sum::<usize>() > ARN_BYTES_MAX {
        return Err(Error::invalid("The targets select too many resources. Use COUNT or PERCENT."));
    }
    Ok(resolution)
}

async fn select(calls: &Calls, target: &Target) -> Result<Vec<String>, Error> {
    let scope = calls.master.scope();
    let candidates = calls.master.replica().with_state(|state| {
        if target.resource_type == TASK {
            tasks(calls, state, target)
        } else {
            Ok(clusters(scope, state, target))
        }
    })?;
    if candidates.values().map(Vec::len).sum::<usize>() > CANDIDATES_MAX {
        return Err(Error::invalid(format!("A target matches more than {CANDIDATES_MAX} resources.")));
    }

    let mut matching = Vec::new();
    for (cluster, arns) in &candidates {
        for batch in arns.chunks(BATCH_SIZE) {
            let (action, input, list, arn) = if target.resource_type == TASK {
                (
                    "ecs:DescribeTasks",
                    json!({"cluster": cluster.as_str(), "tasks": batch}),
                    "tasks",
                    "taskArn",
                )
            } else {
                ("ecs:DescribeClusters", json!({"clusters": batch}), "clusters", "clusterArn")
            };

            let output = calls.invoke(action, input).await?;
            let described = output[list].as_array().into_iter().flatten();
            let passed =
                described.filter(|resource| target.filters.iter().all(|filter| filter.matches(resource)));
            matching.extend(passed.filter_map(|resource| resource[arn].as_str()).map(str::to_owned));
        }
    }

    let count = target.selected_count(matching.len())?;
    Ok(sample(matching, count))
}

fn sample(mut arns: Vec<String>, count: usize) -> Vec<String> {
    arns.shuffle(&mut rand::rng());
    arns.truncate(count);
    arns.sort();
    arns
}

fn has_tags(target: &Target, tags: &[Tag]) -> bool {
    target
        .resource_tags
        .iter()
        .all(|(key, value)| tags.iter().any(|tag| tag.key == *key && tag.value == *value))
}

/// ARNs by cluster.
type Candidates = BTreeMap<ClusterName, Vec<String>>;

fn clusters(scope: &Scope, state: &State, target: &Target) -> Candidates {
    let tagged = state.clusters().filter(|cluster| cluster.active && has_tags(target, &cluster.tags));
    let named = tagged.map(|cluster| (&cluster.name, scope.cluster(&cluster.name)));

    let listed =
        named.filter(|(_, arn)| target.resource_arns.is_empty() || target.resource_arns.contains(arn));
    listed.map(|(name, arn)| (name.clone(), vec![arn])).collect()
}

fn tasks(calls: &Calls, state: &State, target: &Target) -> Result<Candidates, Error> {
    let scope = calls.master.scope();
    let invalid = |error: barque_model::Invalid| Error::invalid(error.to_string());
    let cluster_name = target.parameters.get("cluster").map(String::as_str);
    let cluster = scope.parse_cluster(cluster_name).map_err(invalid)?;

    let mut found: Vec<&Arc<Task>> = if let Some(service) = target.parameters.get("service") {
        let name = scope.parse_service(&cluster, service).map_err(invalid)?;
        state.live_tasks_of_service(&ServiceKey { cluster, name }).collect()
    } else if cluster_name.is_some() {
        state.tasks_of(&cluster).collect()
    } else if target.resource_arns.is_empty() {
        state.tasks().collect()
    } else {
        let task = |arn: &String| state.task(arn.rsplit('/').next()?.parse().ok()?);
        target.resource_arns.iter().filter_map(task).collect()
    };

    found.retain(|task| {
        task.desired_status == DesiredStatus::Running
            && task.last_status == TaskStatus::Running
            && has_tags(target, &task.tags)
            && managed::check_task(state, task).is_ok()
    });
    found.sort_by_key(|task| task.id);
    found.dedup_by_key(|task| task.id);

    let mut candidates = Candidates::new();
    for task in found.into_iter().take(CANDIDATES_MAX + 1) {
        candidates.entry(task.cluster.clone()).or_default().push(scope.task(&task.cluster, task.id));
    }
    Ok(candidates)
}

/// Selects `percent` of the active instances of each cluster, and at least one.
fn select_instances(calls: &Calls, clusters: &[String], percent: u32) -> Vec<String> {
    let scope = calls.master.scope();
    let of_cluster = |cluster: ClusterName| {
        let arns: Vec<String> = calls.master.replica().with_state(|state| {
            let active =
                state.instances_of(&cluster).filter(|instance| instance.status == InstanceStatus::Active);
            active.map(|instance| scope.instance(&cluster, instance.id)).collect()
        });

        let count = arns.len() * percent as usize / 100;
        sample(arns, count.max(1))
    };
    clusters.iter().filter_map(|arn| scope.parse_cluster(Some(arn)).ok()).flat_map(of_cluster).collect()
}
