//! Combines the nodes' probes into the health of each target and task, and deletes the rows of departed targets.

use std::collections::BTreeMap;
use std::sync::Arc;

use barque_model::routing::{TargetFailure, TargetHealth as TaskHealth};
use barque_model::{Task, TaskId};
use barque_proxy_api as api;
use barque_routing::elb::{Target, TargetGroup, TargetHealth};
use barque_service_kit::{Resource, StoreError, Transaction};
use barque_state::Command;
use barque_state::command::SetTargetHealth;

use super::nodes::MESSAGE_LENGTH_MAX;
use super::{BATCH_MAX, Pass};
use crate::model::{Group, GroupMember, Model};
use crate::reports::REPORT_TTL;

enum Write<'a> {
    Health(TargetHealth),
    DeleteHealth(&'a str),
    DeleteTarget(&'a Target),
}

/// Tasks follow the committed rows, one pass later. Every proxy therefore learns that a new task is healthy before
/// it learns that the task it replaces is draining.
pub(super) async fn record(pass: Pass) -> Result<(), StoreError> {
    let replica = pass.traffic.master.replica();
    let tasks: Vec<Arc<Task>> = replica.with_state(|state| state.routed_tasks().cloned().collect());
    for batch in changed_tasks(&pass.model, &tasks).chunks(BATCH_MAX) {
        pass.propose(Command::SetTargetHealth(SetTargetHealth { tasks: batch.to_vec() })).await?;
    }
    let now = replica.now();
    let mut writes = Vec::new();
    for group in pass.model.groups.values() {
        writes.extend(changed_targets(&pass, group).into_iter().map(Write::Health));
        writes.extend(group.obsolete_health.iter().map(|id| Write::DeleteHealth(id)));
        writes.extend(
            group.draining_rows.iter().filter(|row| row.drain_ends_at_ms <= now.0).map(Write::DeleteTarget),
        );
    }
    for batch in writes.chunks(BATCH_MAX) {
        pass.traffic.transact(|tx| batch.iter().try_for_each(|write| apply(tx, write))).await?;
    }
    Ok(())
}

fn apply(tx: &mut Transaction<'_>, write: &Write<'_>) -> Result<(), StoreError> {
    match write {
        Write::Health(health) if tx.get::<TargetGroup>(&health.target_group)?.is_some() => tx.put(health),
        Write::DeleteHealth(id) => tx.delete::<TargetHealth>(id).map(drop),
        Write::DeleteTarget(target)
            if tx.get::<Target>(&target.id())?.is_some_and(|it| it.is_expired(tx)) =>
        {
            tx.delete::<Target>(&target.id()).map(drop)
        }
        Write::Health(_) | Write::DeleteTarget(_) => Ok(()),
    }
}

fn changed_targets(pass: &Pass, group: &Group) -> Vec<TargetHealth> {
    let (Some(balancer), id) = (pass.model.balancer_of(group), group.row.id()) else { return Vec::new() };
    // A new leader may not have heard from a node yet, so it must not decide with a minority.
    let counts_silent_nodes = u128::from(pass.leader_age_ms) < REPORT_TTL.as_millis();
    let connected = balancer.nodes.iter().filter(|(instance, _)| pass.model.is_connected(**instance));
    let voters = connected.filter_map(|(instance, node)| {
        let status = pass.statuses.get(instance).and_then(|status| status.nodes.get(&node.load_balancer));
        let status = status.filter(|status| status.errors.iter().all(|error| !error.listener.is_empty()));
        let results = status.and_then(|status| status.target_groups.get(&id));
        (status.is_some() || counts_silent_nodes)
            .then(|| (pass.model.zone_filter(balancer, node, group), results))
    });
    let voters: Vec<_> = voters.collect();
    let changed = group.members.iter().filter(|it| !it.member.is_draining).filter_map(|it| {
        let votes = voters.iter().filter(|(serves, _)| serves(&it.member));
        let votes: Vec<_> =
            votes.map(|(_, results)| results.and_then(|all| all.health.get(&it.member.key))).collect();
        let mut row =
            TargetHealth { target_group: id.clone(), key: it.member.key.clone(), ..TargetHealth::default() };
        (row.is_healthy, row.reason, row.description) = match it.exclusion {
            _ if it.is_simulated => (true, String::new(), String::new()),
            Some(description) => (false, "Target.FailedHealthChecks".to_owned(), description.to_owned()),
            None => {
                let verdict = verdict(&votes)?;
                let shorten = |text: &str| text.chars().take(MESSAGE_LENGTH_MAX).collect();
                (verdict.is_healthy, shorten(&verdict.reason), shorten(&verdict.description))
            }
        };
        (it.health.as_ref() != Some(&row)).then_some(row)
    });
    changed.collect()
}

/// Returns the result that the nodes agree on. `None` stands for a node without a result, and for no decision.
fn verdict<'a>(votes: &[Option<&'a api::TargetHealth>]) -> Option<&'a api::TargetHealth> {
    let (healthy, unhealthy): (Vec<_>, Vec<_>) =
        votes.iter().flatten().copied().partition(|vote| vote.is_healthy);
    if 2 * unhealthy.len() > votes.len() {
        unhealthy.first().copied()
    } else {
        healthy.first().copied().filter(|_| healthy.len() >= unhealthy.len())
    }
}

fn changed_tasks(model: &Model, tasks: &[Arc<Task>]) -> Vec<(TaskId, TaskHealth)> {
    let groups = model.groups_in_use();
    let mut members = BTreeMap::<TaskId, Vec<(&Group, &GroupMember)>>::new();
    for group in groups.values().flatten() {
        for it in &group.members {
            if let Some(task) = &it.member.task {
                members.entry(task.id).or_default().push((group, it));
            }
        }
    }
    let changed = tasks.iter().filter(|task| task.has_targets() && task.is_registered()).filter_map(|task| {
        let health = match members.get(&task.id) {
            Some(members) => task_health(members)?,
            // The task began to run after the model was compiled.
            None if task.targets().any(|target| groups.contains_key(&target.group)) => return None,
            // Nothing checks a group without a load balancer, and the service must still be able to deploy.
            None => TaskHealth::Healthy,
        };
        (health != task.target_health).then_some((task.id, health))
    });
    changed.collect()
}

fn task_health(members: &[(&Group, &GroupMember)]) -> Option<TaskHealth> {
    let failure = members.iter().find_map(|(group, it)| {
        let health = it.health.as_ref().filter(|health| !health.is_healthy)?;
        Some(TargetFailure {
            group: group.ecs_name.clone(),
            port: it.member.port,
            reason: health.description.clone(),
        })
    });
    match failure {
        Some(failure) => Some(TaskHealth::Unhealthy(Box::new(failure))),
        None => members.iter().all(|(_, it)| it.health.is_some()).then_some(TaskHealth::Healthy),
    }
}
