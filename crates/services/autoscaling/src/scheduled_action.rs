//! Scheduled actions. After an outage, an action runs once for all the slots that it missed.

use barque_aws_protocol::protocol::shorten;
use barque_aws_protocol::shape::{Empty, Timestamp};
use barque_schedule::{Dialect, Schedule};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Resource, Transaction, View};

use crate::group;
use crate::request::{check_room, non_empty, page, selects, signed, time, unsigned};
use crate::shapes::{ScheduledUpdateGroupAction, op};
use crate::stored::{self, Group, ScheduledAction, child_id};

const ACTIONS_MAX: usize = 125;

fn to_ms(time: Option<Timestamp>) -> Option<u64> {
    // The cast saturates, and 0 would mean unset.
    time.map(|time| ((time.0 * 1000.0).round() as u64).max(1))
}

impl ScheduledAction {
    fn schedule(&self) -> Result<Option<Schedule>, Error> {
        let time_zone = Some(self.time_zone.as_str()).filter(|zone| !zone.is_empty());
        let parsed = (!self.recurrence.is_empty())
            .then(|| Schedule::parse(&self.recurrence, Dialect::Unix, time_zone));
        let parsed =
            parsed.transpose().map_err(|error| Error::invalid(format!("Invalid Recurrence: {error}")))?;
        Ok(parsed
            .map(|schedule| if self.end_at_ms > 0 { schedule.ending_at(self.end_at_ms) } else { schedule }))
    }
}

/// Returns the due action whose latest slot is the earliest, so that the most recent action prevails.
pub(crate) fn due(view: &View<'_>, group: &str) -> Result<Option<ScheduledAction>, Error> {
    let actions = stored::of_group::<ScheduledAction>(view, group)?;
    let now_ms = view.now().0;
    let latest_slot = |action: &ScheduledAction| {
        let slot = action.schedule().ok().flatten().and_then(|schedule| schedule.latest_at_or_before(now_ms));
        slot.unwrap_or_default().max(action.next_at_ms)
    };
    Ok(actions.into_iter().filter(|action| action.next_at_ms <= now_ms).min_by_key(latest_slot))
}

/// Runs a due action, and deletes it if it has no further slot. The caller stores the group.
pub(crate) fn run(tx: &mut Transaction<'_>, group: &mut Group, action: ScheduledAction) -> Result<(), Error> {
    let now_ms = tx.now().0;
    if !group.is_suspended("ScheduledActions") {
        let bounds = group.bounds().overwritten(action.min, action.max);
        (group.min, group.max) = (bounds.min, bounds.max);
        let actor = format!("the scheduled action {}", action.name);
        group.resize(action.desired.unwrap_or(group.desired), &actor, now_ms);
    }
    match action.schedule()?.and_then(|schedule| schedule.next_after(now_ms)) {
        Some(next_at_ms) => Ok(tx.put(&ScheduledAction { next_at_ms, ..action })?),
        None => Ok(tx.delete::<ScheduledAction>(&action.id()).map(drop)?),
    }
}

impl Mutation for op::PutScheduledUpdateGroupAction {
    const FIELDS: &'static [&'static str] = &[
        "AutoScalingGroupName",
        "DesiredCapacity",
        "EndTime",
        "MaxSize",
        "MinSize",
        "Recurrence",
        "ScheduledActionName",
        "StartTime",
        "Time",
        "TimeZone",
    ];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let mut access = group::permission(view, &input.auto_scaling_group_name)?;
        for (key, size) in [("autoscaling:MinSize", input.min_size), ("autoscaling:MaxSize", input.max_size)]
        {
            access = size.into_iter().fold(access, |access, size| access.key(key, size));
        }
        Ok(vec![access])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let group = group::find_active(tx, &input.auto_scaling_group_name)?.name;
        let name = &input.scheduled_action_name;
        check_room::<ScheduledAction>(tx, (&group, name), (ACTIONS_MAX, "scheduled actions"))?;
        let old = stored::get::<ScheduledAction>(tx, &child_id(&group, name))?;
        let now_ms = tx.now().0;
        let mut action = ScheduledAction {
            group,
            name: name.clone(),
            uuid: old.map_or_else(|| tx.uuid(), |old| old.uuid),
            start_at_ms: to_ms(input.start_time.or(input.time)).unwrap_or_default(),
            end_at_ms: to_ms(input.end_time).unwrap_or_default(),
            recurrence: input.recurrence.clone().unwrap_or_default(),
            time_zone: input.time_zone.clone().unwrap_or_default(),
            min: unsigned("MinSize", input.min_size)?,
            max: unsigned("MaxSize", input.max_size)?,
            desired: unsigned("DesiredCapacity", input.desired_capacity)?,
            next_at_ms: 0,
        };
        group::check_sizes(action.min, action.max, action.desired)?;
        if action.min.or(action.max).or(action.desired).is_none() {
            return Err(Error::invalid("Specify at least one of MinSize, MaxSize and DesiredCapacity."));
        }
        if action.end_at_ms > 0 && action.end_at_ms <= action.start_at_ms {
            return Err(Error::invalid("EndTime must be after StartTime."));
        }
        let slot = action.schedule()?.and_then(|schedule| schedule.next_after(now_ms));
        action.next_at_ms =
            Some(action.start_at_ms).filter(|start| *start > now_ms).or(slot).ok_or_else(|| {
                Error::invalid(
                    "The action would never run. Specify a StartTime or a Recurrence in the future.",
                )
            })?;
        tx.put(&action)?;
        Ok(Empty {})
    }
}

impl Mutation for op::DeleteScheduledAction {
    const FIELDS: &'static [&'static str] = &["AutoScalingGroupName", "ScheduledActionName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        group::access(view, &input.auto_scaling_group_name)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let group = group::find(tx, &input.auto_scaling_group_name)?.name;
        let name = &input.scheduled_action_name;
        let existed = tx.delete::<ScheduledAction>(&child_id(&group, name))?;
        let message = || format!("Scheduled Update Group Action name not found - {}", shorten(name));
        existed.then_some(Empty {}).ok_or_else(|| Error::invalid(message()))
    }
}

fn describe(view: &View<'_>, action: &ScheduledAction) -> ScheduledUpdateGroupAction {
    let ScheduledAction { group, name, uuid, .. } = action;
    let resource =
        format!("scheduledUpdateGroupAction:{uuid}:autoScalingGroupName/{group}:scheduledActionName/{name}");
    ScheduledUpdateGroupAction {
        auto_scaling_group_name: Some(group.clone()),
        desired_capacity: action.desired.map(signed),
        end_time: time(action.end_at_ms),
        max_size: action.max.map(signed),
        min_size: action.min.map(signed),
        recurrence: non_empty(&action.recurrence),
        scheduled_action_arn: Some(crate::arn(view, &resource)),
        scheduled_action_name: Some(name.clone()),
        start_time: time(action.start_at_ms).or(time(action.next_at_ms)),
        time: time(action.next_at_ms),
        time_zone: non_empty(&action.time_zone),
    }
}

impl Query for op::DescribeScheduledActions {
    const FIELDS: &'static [&'static str] =
        &["AutoScalingGroupName", "EndTime", "MaxRecords", "NextToken", "ScheduledActionNames", "StartTime"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let page = page("scheduled actions", input.next_token.as_ref(), input.max_records)?;
        let range = to_ms(input.start_time).unwrap_or(0)..=to_ms(input.end_time).unwrap_or(u64::MAX);
        let prefix = stored::prefix(input.auto_scaling_group_name.as_deref());
        let (actions, next_token) =
            page.collect(view.list::<ScheduledAction>(&prefix, page.after()), |action| {
                let is_selected =
                    match input.scheduled_action_names.as_ref().filter(|names| !names.is_empty()) {
                        Some(names) => selects(Some(names), &action.name),
                        None => range.contains(&action.next_at_ms),
                    };
                Ok(is_selected.then(|| describe(view, action)))
            })?;
        Ok(Self::Output { scheduled_update_group_actions: Some(actions), next_token })
    }
}
