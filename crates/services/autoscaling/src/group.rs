//! Auto Scaling groups: their identity, permissions and desired capacity.

mod describe;
mod settings;
mod tag;

use barque_aws_protocol::protocol::shorten;
use barque_aws_protocol::shape::Empty;
use barque_model::CapacityProvider;
use barque_scaling::Bounds;
use barque_service_kit::{Access, Caller, Error, Mutation, Transaction, View};
use std::sync::Arc;

use crate::request::{one_of, time_text, unsigned};
use crate::shapes::{ScalingProcessQuery, code, op};
use crate::stored::{self, Group, Policy};
use crate::{instance, policy};

/// The largest `MaxSize`. Every decision reads all instances of the group in one transaction.
const SIZE_MAX: u32 = 2000;

const PROCESSES: [&str; 9] = [
    "AZRebalance",
    "AddToLoadBalancer",
    "AlarmNotification",
    "HealthCheck",
    "InstanceRefresh",
    "Launch",
    "ReplaceUnhealthy",
    "ScheduledActions",
    "Terminate",
];

fn arn(view: &View<'_>, uuid: &str, name: &str) -> String {
    crate::arn(view, &format!("autoScalingGroup:{uuid}:autoScalingGroupName/{name}"))
}

/// Returns the permission on a group, which need not exist.
pub(crate) fn permission(view: &View<'_>, name: &str) -> Result<Access, Error> {
    let (uuid, tags) = view.get::<Group>(name)?.map(|group| (group.value.uuid, group.tags)).unzip();
    let access = Access::on(arn(view, uuid.as_deref().unwrap_or("*"), name));
    Ok(access.shown_as(arn(view, "*", name)).resource_tags(tags.unwrap_or_default()))
}

/// Returns the permissions of an operation that needs only that on its group.
pub(crate) fn access(view: &View<'_>, name: &str) -> Result<Vec<Access>, Error> {
    Ok(vec![permission(view, name)?])
}

/// Like [`permission`], for a group that the request names indirectly. Denials do not reveal its name.
pub(crate) fn indirect_permission(view: &View<'_>, name: Option<&str>) -> Result<Access, Error> {
    Ok(permission(view, name.unwrap_or("*"))?.shown_as(arn(view, "*", "*")))
}

pub(crate) fn find(view: &View<'_>, name: &str) -> Result<Group, Error> {
    let message = || format!("AutoScalingGroup name not found - {}", shorten(name));
    stored::get(view, name)?.ok_or_else(|| Error::invalid(message()))
}

/// Returns a group that is not being deleted.
pub(crate) fn find_active(view: &View<'_>, name: &str) -> Result<Group, Error> {
    let group = find(view, name)?;
    if group.is_deleting {
        return Err(Error::invalid(format!("AutoScalingGroup {name} is pending delete.")));
    }
    Ok(group)
}

/// Returns the capacity provider that manages the size of a group in some cluster.
fn managing_provider(view: &View<'_>, name: &str) -> Option<Arc<CapacityProvider>> {
    view.with_state(|state| {
        let provider = state.capacity_providers().find(|provider| provider.group_name() == name)?;
        let is_used = state.clusters().any(|cluster| cluster.has_provider(provider));
        (is_used && provider.settings.scaling.enabled).then(|| Arc::clone(provider))
    })?
}

/// Checks the sizes that a request specifies.
pub(crate) fn check_sizes(min: Option<u32>, max: Option<u32>, desired: Option<u32>) -> Result<(), Error> {
    if [min, max, desired].into_iter().flatten().any(|size| size > SIZE_MAX) {
        return Err(Error::new(
            code::LIMIT_EXCEEDED_FAULT,
            format!("A group can have at most {SIZE_MAX} instances."),
        ));
    }
    let min = min.unwrap_or(0);
    let max = max.unwrap_or(SIZE_MAX);
    if max < min {
        return Err(Error::invalid(format!(
            "Max bound, {max}, must be greater than or equal to min bound, {min}"
        )));
    }
    match desired.filter(|desired| !(min..=max).contains(desired)) {
        Some(desired) => Err(Error::invalid(format!(
            "Desired capacity:{desired} must be between the specified min size:{min} and max size:{max}"
        ))),
        None => Ok(()),
    }
}

impl Group {
    pub(crate) fn arn(&self, view: &View<'_>) -> String {
        arn(view, &self.uuid, &self.name)
    }

    pub(crate) const fn bounds(&self) -> Bounds {
        Bounds { min: self.min, max: self.max }
    }

    pub(crate) fn is_suspended(&self, process: &str) -> bool {
        self.suspended.iter().any(|each| each == process)
    }

    /// Moves the desired capacity to `desired`, within the bounds. `actor` is the subject of the recorded cause.
    pub(crate) fn resize(&mut self, desired: u32, actor: &str, now_ms: u64) {
        let from = self.desired;
        let to = self.bounds().clamp(desired);
        if from != to {
            self.cause =
                format!("At {} {actor} changed the desired capacity from {from} to {to}.", time_text(now_ms));
            (self.desired, self.scaled_at_ms) = (to, now_ms);
        }
    }

    /// Rejects a request that honors the cooldown while it lasts.
    pub(crate) fn check_cooldown(&self, honors_cooldown: Option<bool>, now_ms: u64) -> Result<(), Error> {
        if honors_cooldown == Some(true) && now_ms < self.cooldown_until_ms {
            let message =
                format!("The group is in its cooldown until {}.", time_text(self.cooldown_until_ms));
            return Err(Error::new(code::SCALING_ACTIVITY_IN_PROGRESS_FAULT, message));
        }
        Ok(())
    }
}

impl Mutation for op::SetDesiredCapacity {
    const FIELDS: &'static [&'static str] = &["AutoScalingGroupName", "DesiredCapacity", "HonorCooldown"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.auto_scaling_group_name)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let mut group = find_active(tx, &input.auto_scaling_group_name)?;
        let desired = unsigned("DesiredCapacity", Some(input.desired_capacity))?;
        check_sizes(Some(group.min), Some(group.max), desired)?;
        group.check_cooldown(input.honor_cooldown, tx.now().0)?;
        group.resize(desired.unwrap_or_default(), "a user request", tx.now().0);
        tx.put(&group)?;
        Ok(Empty {})
    }
}

impl Mutation for op::DeleteAutoScalingGroup {
    const FIELDS: &'static [&'static str] = &["AutoScalingGroupName", "ForceDelete"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.auto_scaling_group_name)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let mut group = find(tx, &input.auto_scaling_group_name)?;
        // Without the group, the provider would order machines from the driver itself, with no maximum.
        if let Some(provider) = managing_provider(tx, &group.name) {
            let message = format!(
                "The capacity provider {} manages the group. Remove the provider from its cluster first.",
                provider.name
            );
            return Err(Error::new(code::RESOURCE_IN_USE_FAULT, message));
        }
        let has_instances = !instance::of_group(tx, &group.name)?.is_empty();
        if has_instances && input.force_delete != Some(true) {
            let message =
                "You cannot delete an AutoScalingGroup while there are instances still in the group.";
            return Err(Error::new(code::RESOURCE_IN_USE_FAULT, message));
        }
        for policy in stored::of_group::<Policy>(tx, &group.name)? {
            policy::delete(tx, &policy)?;
        }
        if has_instances {
            (group.min, group.max, group.is_deleting) = (0, 0, true);
            group.resize(0, "a user request to delete the group", tx.now().0);
            tx.put(&group)?;
        } else {
            tx.delete::<Group>(&group.name)?;
        }
        Ok(Empty {})
    }
}

fn set_suspended(
    tx: &mut Transaction<'_>,
    input: &ScalingProcessQuery,
    is_suspended: bool,
) -> Result<Empty, Error> {
    let mut group = find_active(tx, &input.auto_scaling_group_name)?;
    let named = input.scaling_processes.as_ref();
    named.into_iter().flatten().try_for_each(|process| one_of("ScalingProcesses", process, &PROCESSES))?;
    let suspended = PROCESSES.into_iter().filter(|process| {
        if crate::request::selects(named, process) { is_suspended } else { group.is_suspended(process) }
    });
    group.suspended = suspended.map(str::to_owned).collect();
    tx.put(&group)?;
    Ok(Empty {})
}

impl Mutation for op::SuspendProcesses {
    const FIELDS: &'static [&'static str] = &["AutoScalingGroupName", "ScalingProcesses"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.auto_scaling_group_name)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        set_suspended(tx, input, true)
    }
}

impl Mutation for op::ResumeProcesses {
    const FIELDS: &'static [&'static str] = &["AutoScalingGroupName", "ScalingProcesses"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.auto_scaling_group_name)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        set_suspended(tx, input, false)
    }
}
