//! Operations on the instances of groups.

use barque_aws_protocol::protocol::shorten;
use barque_aws_protocol::shape::Empty;
use barque_compute::{BY_GROUP, Instance, Phase};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Transaction, View};

use crate::request::{non_empty, one_of, page, selects};
use crate::shapes::{self, LifecycleState, ScalingActivityStatusCode, op};
use crate::{activity, group, lifecycle, source, stored};

/// Returns the instances of a group, sorted by ID.
pub(crate) fn of_group(view: &View<'_>, group: &str) -> Result<Vec<Instance>, Error> {
    view.find::<Instance>(BY_GROUP, group, None).map(|stored| Ok(stored?.value)).collect()
}

/// Returns whether an instance counts towards the desired capacity.
pub(crate) fn is_live(instance: &Instance) -> bool {
    !matches!(instance.phase(), Phase::TerminatingWait | Phase::TerminatingProceed)
}

/// Returns an instance, which must be in `group` if that is given.
fn find(view: &View<'_>, id: &str, group: Option<&String>) -> Result<Instance, Error> {
    let found =
        stored::get::<Instance>(view, id)?.filter(|found| group.is_none_or(|group| *group == found.group));
    let message =
        || format!("Instance Id not found - No managed instance found for instance ID: {}", shorten(id));
    found.ok_or_else(|| Error::invalid(message()))
}

fn access(view: &View<'_>, id: &str) -> Result<Vec<Access>, Error> {
    let group = stored::get::<Instance>(view, id)?.map(|instance| instance.group);
    Ok(vec![group::indirect_permission(view, group.as_deref())?])
}

pub(crate) fn describe(instance: &Instance) -> shapes::Instance {
    let (launch_template, launch_configuration_name) = source::describe(instance.source.as_ref());
    let spec = instance.spec.as_ref();
    shapes::Instance {
        availability_zone: instance.zone.clone(),
        availability_zone_id: None,
        health_status: if instance.is_unhealthy { "Unhealthy" } else { "Healthy" }.to_owned(),
        image_id: spec.and_then(|spec| non_empty(&spec.image_id)),
        instance_id: instance.id.clone(),
        instance_type: spec.and_then(|spec| non_empty(&spec.instance_type)),
        launch_configuration_name,
        launch_template,
        lifecycle_state: match instance.phase() {
            Phase::Unspecified | Phase::Pending => LifecycleState::Pending,
            Phase::PendingWait => LifecycleState::PendingWait,
            Phase::PendingProceed => LifecycleState::PendingProceed,
            Phase::InService => LifecycleState::InService,
            Phase::TerminatingWait => LifecycleState::TerminatingWait,
            Phase::TerminatingProceed => LifecycleState::TerminatingProceed,
        },
        protected_from_scale_in: instance.is_protected,
        weighted_capacity: None,
    }
}

impl Query for op::DescribeAutoScalingInstances {
    const FIELDS: &'static [&'static str] = &["InstanceIds", "MaxRecords", "NextToken"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let page = page("instances", input.next_token.as_ref(), input.max_records)?;
        let (instances, next_token) = page.collect(view.list::<Instance>("", page.after()), |instance| {
            let described = selects(input.instance_ids.as_ref(), &instance.id).then(|| describe(instance));
            Ok(described.map(|each| shapes::AutoScalingInstanceDetails {
                auto_scaling_group_name: instance.group.clone(),
                availability_zone: each.availability_zone,
                health_status: each.health_status.to_ascii_uppercase(),
                image_id: each.image_id,
                instance_id: each.instance_id,
                instance_type: each.instance_type,
                launch_configuration_name: each.launch_configuration_name,
                launch_template: each.launch_template,
                lifecycle_state: each.lifecycle_state.as_str().to_owned(),
                protected_from_scale_in: each.protected_from_scale_in,
                ..Default::default()
            }))
        })?;
        Ok(Self::Output { auto_scaling_instances: Some(instances), next_token })
    }
}

impl Mutation for op::TerminateInstanceInAutoScalingGroup {
    const FIELDS: &'static [&'static str] =
        &["AutoScalingGroupName", "InstanceId", "ShouldDecrementDesiredCapacity"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, input.instance_id.as_deref().unwrap_or_default())
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let id = input.instance_id.as_deref().ok_or_else(|| Error::invalid("Specify an InstanceId."))?;
        let instance = find(tx, id, input.auto_scaling_group_name.as_ref())?;
        if !is_live(&instance) {
            return Err(Error::invalid(format!("The instance {id} is already terminating.")));
        }
        let mut group = group::find(tx, &instance.group)?;
        let mut earlier_cause = String::new();
        if input.should_decrement_desired_capacity {
            if group.desired <= group.min {
                return Err(Error::invalid(format!(
                    "The desired capacity equals the minimum size ({}). Lower the minimum, or set \
                     ShouldDecrementDesiredCapacity to false.",
                    group.min
                )));
            }
            group.resize(group.desired - 1, "a user request", tx.now().0);
            earlier_cause.clone_from(&group.cause);
        }
        let reason = ("a user requested its termination", ScalingActivityStatusCode::Cancelled);
        let activity = lifecycle::terminate(tx, &mut group, instance, reason, &earlier_cause)?;
        tx.put(&group)?;
        Ok(Self::Output { activity: Some(activity::describe(tx, &activity)?), activities: None })
    }
}

impl Mutation for op::SetInstanceHealth {
    const FIELDS: &'static [&'static str] = &["HealthStatus", "InstanceId", "ShouldRespectGracePeriod"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.instance_id)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        one_of("HealthStatus", &input.health_status, &["Healthy", "Unhealthy"])?;
        let instance = find(tx, &input.instance_id, None)?;
        if !is_live(&instance) {
            return Err(Error::invalid(format!("The instance {} is already terminating.", instance.id)));
        }
        let grace_period_ms = u64::from(group::find(tx, &instance.group)?.grace_period_s) * 1000;
        let in_service_ms = if instance.phase() == Phase::InService {
            tx.now().0.saturating_sub(instance.phase_at_ms)
        } else {
            0
        };
        let is_unhealthy = input.health_status == "Unhealthy";
        let is_spared = input.should_respect_grace_period != Some(false) && in_service_ms < grace_period_ms;
        if !(is_unhealthy && is_spared) {
            tx.put(&Instance { is_unhealthy, ..instance })?;
        }
        Ok(Empty {})
    }
}

impl Mutation for op::SetInstanceProtection {
    const FIELDS: &'static [&'static str] = &["AutoScalingGroupName", "InstanceIds", "ProtectedFromScaleIn"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        group::access(view, &input.auto_scaling_group_name)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let group = group::find(tx, &input.auto_scaling_group_name)?.name;
        for id in &input.instance_ids {
            // Terraform tolerates this message for an instance that has terminated since it was listed.
            let message =
                || format!("The instance {} is not part of Auto Scaling group {group}.", shorten(id));
            let instance = stored::get::<Instance>(tx, id)?.filter(|instance| instance.group == group);
            let instance = instance.ok_or_else(|| Error::invalid(message()))?;
            tx.put(&Instance { is_protected: input.protected_from_scale_in, ..instance })?;
        }
        Ok(Self::Output {})
    }
}
