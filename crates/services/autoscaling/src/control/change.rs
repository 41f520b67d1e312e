//! Finds and applies the next change to the rows of a group.

use barque_compute::{Instance, Phase};
use barque_scaling::group::{self as decision, LAUNCH_TIMEOUT_MS, Reason, Step};
use barque_service_kit::{Error, Resource, Transaction, View};

use super::snapshot::{PHASES, Snapshot};
use crate::instance::is_live;
use crate::policy::evaluate::{Inputs, Resize};
use crate::request::time_text;
use crate::shapes::{InstanceRefreshStatus, ScalingActivityStatusCode as Status};
use crate::stored::{Group, Policy, ScheduledAction};
use crate::{activity, lifecycle, scheduled_action, source};

/// Maximum number of instances in one [`Change::Instances`].
const UPDATES_MAX: usize = 100;

pub(super) enum Change {
    /// Removes a group that is being deleted and has no instances left.
    Delete,
    /// Updates instances from their container instances.
    Instances(Vec<Instance>),
    /// Runs a scheduled action.
    Schedule(ScheduledAction),
    /// Consumes the triggers of alarms.
    Triggers(Vec<Policy>, Option<Resize>),
    /// Sets the desired capacity for managed scaling.
    Managed(u32, String),
    /// Applies a plan.
    Steps(Vec<Step>),
}

pub(super) fn next(
    view: &View<'_>,
    snapshot: &Snapshot,
    leader_since_ms: u64,
) -> Result<Option<Change>, Error> {
    let Snapshot { group, instances, .. } = snapshot;
    let now_ms = view.now().0;
    if group.is_deleting && instances.is_empty() {
        return Ok(Some(Change::Delete));
    }
    let updated = updated_instances(snapshot);
    if !updated.is_empty() {
        return Ok(Some(Change::Instances(updated)));
    }
    if !group.is_deleting {
        if let Some(action) = scheduled_action::due(view, &group.name)? {
            return Ok(Some(Change::Schedule(action)));
        }
        let (policies, resize) = Inputs { group, instances, now_ms }.consume(view)?;
        if !policies.is_empty() {
            return Ok(Some(Change::Triggers(policies, resize)));
        }
        // The replacements of a refresh are idle at first, and must not be scaled in.
        let applies = |size: &u32| *size > group.desired || snapshot.refresh.is_none();
        let managed = snapshot.provider.as_ref().filter(|_| !group.is_suspended("AlarmNotification"));
        let size = managed.and_then(|each| each.size).map(|size| size.max(managed_minimum(snapshot)));
        let size = size.filter(|size| *size != group.desired).filter(applies);
        if let Some((size, managed)) = size.zip(managed) {
            let actor = format!("managed scaling of the capacity provider {}", managed.provider.name);
            return Ok(Some(Change::Managed(size, actor)));
        }
    }
    let steps = decision::plan(&snapshot.settings(now_ms), &snapshot.members(leader_since_ms), now_ms);
    Ok((!steps.is_empty()).then_some(Change::Steps(steps)))
}

/// Returns the smallest size that the group reaches by terminating only idle, unprotected instances. Managed scaling
/// can ask for less, because it counts active container instances, which need not be the group's instances.
fn managed_minimum(snapshot: &Snapshot) -> u32 {
    let kept = snapshot.pairs().filter(|(instance, container)| {
        let is_protected = instance.is_protected && instance.phase() != Phase::Pending;
        is_live(instance) && (is_protected || container.is_some_and(|container| !container.is_idle))
    });
    u32::try_from(kept.count()).unwrap_or(u32::MAX).min(snapshot.group.desired)
}

/// Returns the instances whose agent has registered, or whose managed termination protection has changed.
fn updated_instances(snapshot: &Snapshot) -> Vec<Instance> {
    let is_managed =
        snapshot.provider.as_ref().is_some_and(|each| each.provider.settings.termination_protection);
    let updated = snapshot.pairs().filter_map(|(instance, container)| {
        let is_new = container.is_some() && instance.container_instance.is_empty();
        let is_busy = container.is_some_and(|container| !container.is_idle);
        let is_protected = if is_managed && is_live(instance) { is_busy } else { instance.is_protected };
        (is_new || is_protected != instance.is_protected).then(|| Instance {
            is_protected,
            container_instance: container.map_or_else(
                || instance.container_instance.clone(),
                |container| container.instance.id.to_string(),
            ),
            ..instance.clone()
        })
    });
    updated.take(UPDATES_MAX).collect()
}

pub(super) fn apply(tx: &mut Transaction<'_>, mut snapshot: Snapshot, change: Change) -> Result<(), Error> {
    let now_ms = tx.now().0;
    match change {
        Change::Delete => return Ok(tx.delete::<Group>(&snapshot.group.name).map(drop)?),
        Change::Instances(instances) => instances.iter().try_for_each(|instance| tx.put(instance))?,
        Change::Schedule(action) => scheduled_action::run(tx, &mut snapshot.group, action)?,
        Change::Triggers(policies, resize) => {
            policies.iter().try_for_each(|policy| tx.put(policy))?;
            resize.inspect(|resize| resize.apply(&mut snapshot.group, now_ms));
        }
        Change::Managed(size, actor) => snapshot.group.resize(size, &actor, now_ms),
        Change::Steps(steps) => steps.into_iter().try_for_each(|step| apply_step(tx, &mut snapshot, step))?,
    }
    snapshot.refresh.iter().try_for_each(|refresh| tx.put(refresh))?;
    Ok(tx.put(&snapshot.group)?)
}

fn apply_step(tx: &mut Transaction<'_>, snapshot: &mut Snapshot, step: Step) -> Result<(), Error> {
    let now_ms = tx.now().0;
    match (step, &mut snapshot.refresh) {
        (Step::Launch(zone), _) => launch(tx, snapshot, zone)?,
        (Step::Terminate(index, reason), _) => terminate(tx, snapshot, index, reason)?,
        (Step::Advance(index, phase), _) => {
            let phase = PHASES.iter().find(|(_, each)| *each == phase).map(|pair| pair.0).unwrap_or_default();
            lifecycle::advance(tx, &snapshot.group, snapshot.instances[index].clone(), phase)?;
        }
        (Step::MarkUnhealthy(index), _) => {
            tx.put(&Instance { is_unhealthy: true, ..snapshot.instances[index].clone() })?;
        }
        (Step::CompleteRefresh, Some(refresh)) => {
            refresh.end(InstanceRefreshStatus::Successful, "", now_ms);
            snapshot.group.source = Some(snapshot.source.clone());
        }
        (Step::FailRefresh, Some(refresh)) => {
            let reason = "The refresh made no progress for an hour. Instances are protected from scale-in, or their \
                          replacements do not enter service.";
            refresh.end(InstanceRefreshStatus::Failed, reason, now_ms);
        }
        (Step::CompleteRefresh | Step::FailRefresh, None) => {}
    }
    Ok(())
}

fn launch(tx: &mut Transaction<'_>, snapshot: &mut Snapshot, zone: String) -> Result<(), Error> {
    let Snapshot { group, instances, source, resolved, .. } = snapshot;
    let now_ms = tx.now().0;
    let live = instances.iter().filter(|instance| is_live(instance)).count();
    let desired = group.desired;
    let now = time_text(now_ms);
    let cause = if live < desired as usize {
        format!("{} At {now} an instance was started because the group had {live} of {desired}.", group.cause)
    } else {
        format!("At {now} an instance was started for an instance refresh.")
    };
    let Some(resolved) = resolved else {
        if group.launch_failed_at_ms != now_ms {
            group.launch_failed_at_ms = now_ms;
            let failed = activity::begin(tx, group, "Launching a new EC2 instance".to_owned(), cause)?;
            activity::update(tx, &failed.id(), Status::Failed, Some(&source::not_found(source)))?;
        }
        return Ok(());
    };
    let subnets = group.subnets.iter().filter(|(_, each)| **each == zone).map(|(id, _)| id);
    let subnet = subnets.min_by_key(|id| instances.iter().filter(|instance| instance.subnet == **id).count());
    let place = (zone.clone(), subnet.cloned().unwrap_or_default());
    instances.push(lifecycle::launch(tx, group, resolved, place, cause)?);
    Ok(())
}

fn terminate(
    tx: &mut Transaction<'_>,
    snapshot: &mut Snapshot,
    index: usize,
    reason: Reason,
) -> Result<(), Error> {
    let timeout = format!("its agent did not register within {} minutes", LAUNCH_TIMEOUT_MS / 60_000);
    let (described, follows_resize) = match reason {
        Reason::ScaleIn => (("the group had more instances than desired", Status::Cancelled), true),
        Reason::GroupDeleted => (("the group is being deleted", Status::Cancelled), true),
        Reason::Unhealthy => (("it was unhealthy", Status::Failed), false),
        Reason::LaunchTimeout => ((timeout.as_str(), Status::Failed), false),
        Reason::Abandoned => (("a lifecycle hook abandoned its launch", Status::Cancelled), false),
        Reason::Refresh => (("an instance refresh replaces it", Status::Cancelled), false),
    };
    if let Some(refresh) = snapshot.refresh.as_mut().filter(|_| reason == Reason::Refresh) {
        (refresh.replaced, refresh.progress_at_ms) = (refresh.replaced + 1, tx.now().0);
    }
    let earlier_cause = if follows_resize { snapshot.group.cause.clone() } else { String::new() };
    lifecycle::terminate(
        tx,
        &mut snapshot.group,
        snapshot.instances[index].clone(),
        described,
        &earlier_cause,
    )
    .map(drop)
}
