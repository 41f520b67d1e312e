//! The transitions of an instance, with their activities, lifecycle actions and events. The caller stores the group.

use barque_compute::{Instance, Phase, user_data};
use barque_outbox::Event;
use barque_service_kit::tags::{self, Tag};
use barque_service_kit::{Error, Resource, Transaction};
use serde_json::{Value, json};
use std::collections::BTreeMap;

use crate::request::time_text;
use crate::shapes::ScalingActivityStatusCode as Status;
use crate::source::Resolved;
use crate::stored::{Activity, Group};
use crate::{activity, hook};

/// Adds an instance for the driver to launch.
pub(crate) fn launch(
    tx: &mut Transaction<'_>,
    group: &mut Group,
    resolved: &Resolved,
    (zone, subnet): (String, String),
    cause: String,
) -> Result<Instance, Error> {
    let id = format!("i-0{}", tx.random_string(b"0123456789abcdef", 16));
    let activity = activity::begin(tx, group, format!("Launching a new EC2 instance: {id}"), cause)?;
    let instance = Instance {
        id,
        group: group.name.clone(),
        zone,
        subnet,
        source: Some(resolved.source.clone()),
        spec: Some(resolved.spec.clone()),
        launched_at_ms: tx.now().0,
        phase: Phase::Pending.into(),
        phase_at_ms: tx.now().0,
        is_protected: group.protects_new_instances,
        activity: activity.id(),
        ..Instance::default()
    };
    let user_data = user_data(tx, resolved.user_data.as_ref())?;
    let tags = instance_tags(tx, group, resolved)?;
    tx.put(&instance)?;
    tx.set_tags::<Instance>(&instance.id, tags)?;
    tx.set_secret::<Instance>(&instance.id, user_data.as_deref().map(str::as_bytes))?;
    Ok(instance)
}

/// Returns the tags of a new instance. The group's tags override those of the template.
fn instance_tags(tx: &Transaction<'_>, group: &Group, resolved: &Resolved) -> Result<Vec<Tag>, Error> {
    let settings = resolved.spec.to_json();
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let specifications = settings["TagSpecifications"].as_array().into_iter().flatten();
    let of_template = specifications.filter(|each| each["ResourceType"] == "instance");
    let of_template = of_template.filter_map(|each| each["Tags"].as_array()).flatten();
    let mut all: BTreeMap<String, String> =
        of_template.map(|tag| (text(&tag["Key"]), text(&tag["Value"]))).collect();
    let of_group = tags::of::<Group>(tx, &group.name)?.into_iter();
    all.extend(
        of_group.filter(|tag| !group.unpropagated_tags.contains(&tag.key)).map(|tag| (tag.key, tag.value)),
    );
    all.insert("aws:autoscaling:groupName".to_owned(), group.name.clone());
    Ok(all.into_iter().map(|(key, value)| Tag { key, value }).collect())
}

fn enter(tx: &mut Transaction<'_>, instance: &mut Instance, phase: Phase) -> Result<(), Error> {
    (instance.phase, instance.phase_at_ms) = (phase.into(), tx.now().0);
    tx.put(instance)?;
    Ok(tx.set_secret::<Instance>(&instance.id, None)?)
}

/// Records that the driver has accepted a launch, and starts the launch hooks.
pub(crate) fn accept(
    tx: &mut Transaction<'_>,
    group: &Group,
    mut instance: Instance,
    notice: &str,
) -> Result<(), Error> {
    instance.actions = hook::start(tx, group, &instance, false)?;
    let (phase, status) = if instance.actions.is_empty() {
        (Phase::PendingProceed, Status::PreInService)
    } else {
        (Phase::PendingWait, Status::MidLifecycleAction)
    };
    activity::update(tx, &instance.activity, status, Some(notice))?;
    enter(tx, &mut instance, phase)
}

/// Ends the lifecycle actions of an instance and moves it to `phase`.
pub(crate) fn advance(
    tx: &mut Transaction<'_>,
    group: &Group,
    mut instance: Instance,
    phase: Phase,
) -> Result<(), Error> {
    instance.actions.clear();
    enter(tx, &mut instance, phase)?;
    if phase == Phase::InService {
        return end(tx, group, &instance, (Status::Successful, None), "EC2 Instance Launch Successful");
    }
    let status = if phase == Phase::PendingProceed { Status::PreInService } else { Status::InProgress };
    activity::update(tx, &instance.activity, status, None).map(drop)
}

/// Begins to drain an instance and starts the termination hooks. `reason` follows "because". If the instance has not
/// entered service, its launch ends with the status `unfinished`.
pub(crate) fn terminate(
    tx: &mut Transaction<'_>,
    group: &mut Group,
    mut instance: Instance,
    (reason, unfinished): (&str, Status),
    earlier_cause: &str,
) -> Result<Activity, Error> {
    if instance.phase() != Phase::InService {
        let message = format!("The instance did not enter service because {reason}.");
        end(tx, group, &instance, (unfinished, Some(&message)), "EC2 Instance Launch Unsuccessful")?;
    }
    let id = &instance.id;
    let now = time_text(tx.now().0);
    let cause = format!("{earlier_cause} At {now} instance {id} was taken out of service because {reason}.");
    let cause = cause.trim_start().to_owned();
    let activity = activity::begin(tx, group, format!("Terminating EC2 instance: {id}"), cause.clone())?;
    if earlier_cause.is_empty() {
        group.cause = cause;
    }
    let runs_hooks = instance.phase() != Phase::Pending && !group.is_deleting;
    instance.actions = if runs_hooks { hook::start(tx, group, &instance, true)? } else { Vec::new() };
    instance.activity = activity.id();
    enter(tx, &mut instance, Phase::TerminatingWait)?;
    let status = if instance.actions.is_empty() { Status::InProgress } else { Status::MidLifecycleAction };
    Ok(activity::update(tx, &instance.activity, status, None)?.unwrap_or(activity))
}

/// Removes an instance whose machine the driver has terminated.
pub(crate) fn remove(tx: &mut Transaction<'_>, group: &Group, instance: &Instance) -> Result<(), Error> {
    tx.delete::<Instance>(&instance.id)?;
    end(tx, group, instance, (Status::Successful, Some("")), "EC2 Instance Terminate Successful")
}

/// Ends the activity of an instance and publishes its event.
fn end(
    tx: &mut Transaction<'_>,
    group: &Group,
    instance: &Instance,
    (status, message): (Status, Option<&str>),
    detail_type: &str,
) -> Result<(), Error> {
    let activity = activity::update(tx, &instance.activity, status, message)?.unwrap_or_default();
    let detail = json!({
        "ActivityId": activity.uuid,
        "AutoScalingGroupName": group.name,
        "Cause": activity.cause,
        "Description": activity.description,
        "Details": {"Availability Zone": instance.zone, "Subnet ID": instance.subnet},
        "EC2InstanceId": instance.id,
        "EndTime": time_text(tx.now().0),
        "RequestId": activity.uuid,
        "StartTime": time_text(activity.started_at_ms),
        "StatusCode": status.as_str(),
        "StatusMessage": activity.status_message,
    });
    let scope = tx.scope();
    let instance_arn = scope.arn("ec2", format_args!("instance/{}", instance.id));
    let resources = vec![group.arn(tx), instance_arn];
    Ok(barque_outbox::publish(tx, Event { source: crate::EVENT_SOURCE, detail_type, resources, detail })?)
}
