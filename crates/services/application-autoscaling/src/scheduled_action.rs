//! Scheduled actions.

use barque_aws_protocol::shape::Timestamp;
use barque_schedule::{Dialect, Schedule};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Reference, Resource, Transaction, View};

use crate::selection::{self, DIMENSION, NAMESPACE};
use crate::shapes::{self, code, op};
use crate::stored::{ScalableTarget, ScheduledAction};
use crate::target;

/// Maximum number of scheduled actions per target.
const ACTIONS_MAX: usize = 200;

impl Resource for ScheduledAction {
    const KIND: &'static str = "application-autoscaling:scheduled-action";
    const QUOTA: u32 = 20_000;

    fn id(&self) -> String {
        id(&self.resource_id, &self.name)
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(ScalableTarget::key(&self.resource_id))]
    }
}

fn id(resource_id: &str, name: &str) -> String {
    selection::prefix(Some(resource_id)) + name
}

impl ScheduledAction {
    /// Returns the actions of a target that are due, in the order of their latest slots and with their next due times
    /// already advanced.
    pub(crate) fn due(view: &View<'_>, resource_id: &str, now_ms: u64) -> Result<Vec<Self>, Error> {
        let mut due = Vec::new();
        for action in view.list::<Self>(&selection::prefix(Some(resource_id)), None) {
            let mut action = action?.value;
            let Some(next_ms) = action.next_due_at_ms.filter(|next_ms| *next_ms <= now_ms) else { continue };
            let schedule = action.parse()?;
            action.next_due_at_ms = schedule.next_after(now_ms);
            due.push((schedule.latest_at_or_before(now_ms).unwrap_or(next_ms), action));
        }
        due.sort_by_key(|(slot_ms, _)| *slot_ms);
        Ok(due.into_iter().map(|(_, action)| action).collect())
    }

    fn parse(&self) -> Result<Schedule, Error> {
        let schedule = Schedule::parse(&self.schedule, Dialect::AutoScaling, self.time_zone.as_deref())
            .map_err(|error| Error::invalid(error.to_string()))?
            .starting_at(self.start_at_ms.unwrap_or(self.configured_at_ms));
        Ok(match self.end_at_ms {
            Some(end_ms) => schedule.ending_at(end_ms),
            None => schedule,
        })
    }

    fn to_shape(&self) -> shapes::ScheduledAction {
        shapes::ScheduledAction {
            scheduled_action_name: self.name.clone(),
            scheduled_action_arn: self.arn.clone(),
            service_namespace: NAMESPACE,
            scalable_dimension: Some(DIMENSION),
            resource_id: self.resource_id.clone(),
            schedule: self.schedule.clone(),
            timezone: self.time_zone.clone(),
            start_time: self.start_at_ms.map(Timestamp::from_ms),
            end_time: self.end_at_ms.map(Timestamp::from_ms),
            scalable_target_action: Some(shapes::ScalableTargetAction {
                min_capacity: self.min_capacity.map(u32::cast_signed),
                max_capacity: self.max_capacity.map(u32::cast_signed),
            }),
            creation_time: Timestamp::from_ms(self.created_at_ms),
        }
    }
}

fn create(tx: &mut Transaction<'_>, resource_id: &str, name: &str) -> Result<ScheduledAction, Error> {
    if name.trim_matches(' ') != name || name.contains(|c: char| c.is_control() || ":/|".contains(c)) {
        return Err(Error::invalid(
            "ScheduledActionName cannot contain control characters, ':', '/' or '|', or start or end with a space.",
        ));
    }
    if tx.list::<ScheduledAction>(&selection::prefix(Some(resource_id)), None).count() >= ACTIONS_MAX {
        let message = format!("A scalable target can have at most {ACTIONS_MAX} scheduled actions.");
        return Err(Error::new(code::LIMIT_EXCEEDED, message));
    }
    let uuid = tx.uuid();
    let scope = tx.scope();
    let arn = scope.arn(
        "autoscaling",
        format_args!("scheduledAction:{uuid}:resource/ecs/{resource_id}:scheduledActionName/{name}"),
    );
    let resource_id = resource_id.to_owned();
    let name = name.to_owned();
    Ok(ScheduledAction { resource_id, name, arn, created_at_ms: tx.now().0, ..ScheduledAction::default() })
}

fn time_ms(member: &str, time: Option<&Timestamp>) -> Result<Option<u64>, Error> {
    /// The start of the year 10000.
    const SECONDS_MAX: f64 = 253_402_300_800.0;
    match time {
        Some(Timestamp(seconds)) if !(0.0..SECONDS_MAX).contains(seconds) => {
            Err(Error::invalid(format!("{member} must be in the years 1970 to 9999.")))
        }
        time => Ok(time.map(|time| (time.0 * 1000.0).round() as u64)),
    }
}

impl Mutation for op::PutScheduledAction {
    const FIELDS: &'static [&'static str] = &[
        "ServiceNamespace=ecs",
        "ScalableDimension=ecs:service:DesiredCount",
        "ResourceId",
        "ScheduledActionName",
        "Schedule",
        "Timezone",
        "StartTime",
        "EndTime",
        "ScalableTargetAction",
    ];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![
            target::access(view, &input.resource_id)?,
            target::update_service_access(view, &input.resource_id)?,
        ])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let resource_id = &input.resource_id;
        let name = &input.scheduled_action_name;
        target::find(tx, resource_id)?;
        let mut action = match tx.get::<ScheduledAction>(&id(resource_id, name))? {
            Some(action) => action.value,
            None => create(tx, resource_id, name)?,
        };
        if let Some(schedule) = &input.schedule {
            action.schedule.clone_from(schedule);
        }
        action.time_zone = input.timezone.clone().or(action.time_zone);
        if let Some(bounds) = &input.scalable_target_action {
            action.min_capacity = target::capacity("MinCapacity", bounds.min_capacity)?;
            action.max_capacity = target::capacity("MaxCapacity", bounds.max_capacity)?;
        }
        if action.schedule.is_empty() || action.min_capacity.or(action.max_capacity).is_none() {
            return Err(Error::invalid(
                "A scheduled action needs a Schedule, and a MinCapacity or MaxCapacity.",
            ));
        }
        target::check_order(action.min_capacity.unwrap_or(0), action.max_capacity.unwrap_or(u32::MAX))?;
        action.start_at_ms = time_ms("StartTime", input.start_time.as_ref())?;
        action.end_at_ms = time_ms("EndTime", input.end_time.as_ref())?;
        if action.start_at_ms.zip(action.end_at_ms).is_some_and(|(start_ms, end_ms)| end_ms < start_ms) {
            return Err(Error::invalid("EndTime cannot be before StartTime."));
        }
        action.configured_at_ms = tx.now().0;
        action.next_due_at_ms = action.parse()?.next_after(action.configured_at_ms.saturating_sub(1));
        tx.put(&action)?;
        Ok(Self::Output {})
    }
}

impl Mutation for op::DeleteScheduledAction {
    const FIELDS: &'static [&'static str] = &[
        "ServiceNamespace=ecs",
        "ScalableDimension=ecs:service:DesiredCount",
        "ResourceId",
        "ScheduledActionName",
    ];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![target::access(view, &input.resource_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let resource_id = &input.resource_id;
        let name = &input.scheduled_action_name;
        if !tx.delete::<ScheduledAction>(&id(resource_id, name))? {
            let message =
                format!("No scheduled action named {name} was found for the resource ID {resource_id}.");
            return Err(Error::new(code::OBJECT_NOT_FOUND, message));
        }
        Ok(Self::Output {})
    }
}

impl Query for op::DescribeScheduledActions {
    const FIELDS: &'static [&'static str] = &[
        "ServiceNamespace=ecs",
        "ScalableDimension=ecs:service:DesiredCount",
        "ResourceId",
        "ScheduledActionNames",
        "MaxResults",
        "NextToken",
    ];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let page = selection::page("scheduled-actions", input.next_token.as_deref(), input.max_results)?;
        let rows =
            view.list::<ScheduledAction>(&selection::prefix(input.resource_id.as_deref()), page.after());
        let (actions, next_token) = page.collect(rows, |action| {
            let is_selected = selection::is_selected(input.scheduled_action_names.as_deref(), &action.name);
            Ok(is_selected.then(|| action.to_shape()))
        })?;
        Ok(Self::Output { scheduled_actions: Some(actions), next_token })
    }
}
