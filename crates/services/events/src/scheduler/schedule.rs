//! Schedules.

use barque_aws_protocol::shape::Timestamp;
use barque_model::Scope;
use barque_service_kit::{
    Access, Action, Caller, Context, Error, Mutation, Page, Query, Resource, Transaction, View, tags,
    transact,
};
use serde_json::{Value, json};

use super::shapes::{
    self, ActionAfterCompletion, CreateScheduleInput, FlexibleTimeWindowMode, ScheduleState,
    UpdateScheduleInput, code, op,
};
use super::{SERVICE, group};
use crate::resource::{self, DEFAULT, optional};
use crate::stored::{Schedule, ScheduleGroup, Timer};
use crate::target::definition::{Definition, Owner};
use crate::timer;

pub(super) fn arn(scope: &Scope, id: &str) -> String {
    resource::arn(scope, "scheduler", &format!("schedule/{id}"))
}

fn id(group: Option<&str>, name: &str) -> String {
    format!("{}/{name}", group.unwrap_or(DEFAULT))
}

/// A schedule has the tags of its group.
fn access(view: &View<'_>, group: Option<&str>, name: &str) -> Result<Access, Error> {
    let tags = tags::of::<ScheduleGroup>(view, group.unwrap_or(DEFAULT))?;
    Ok(Access::on(arn(view.scope(), &id(group, name))).resource_tags(tags))
}

fn find(view: &View<'_>, group: Option<&str>, name: &str) -> Result<Schedule, Error> {
    let missing = || Error::new(code::RESOURCE_NOT_FOUND, format!("Schedule {name} does not exist."));
    Ok(view.get::<Schedule>(&id(group, name))?.ok_or_else(missing)?.value)
}

fn timer_of(view: &View<'_>, schedule: &Schedule) -> Result<Timer, Error> {
    Ok(view
        .get::<Timer>(&Schedule::key(&schedule.id()).to_string())?
        .map(|timer| timer.value)
        .unwrap_or_default())
}

const fn state(timer: &Timer) -> ScheduleState {
    if timer.is_enabled { ScheduleState::Enabled } else { ScheduleState::Disabled }
}

/// `CreateSchedule` and `UpdateSchedule`, which have the same input.
pub(super) struct Save;

const FIELDS: &[&str] = &[
    "Name",
    "GroupName",
    "Description",
    "ScheduleExpression",
    "ScheduleExpressionTimezone",
    "StartDate",
    "EndDate",
    "State",
    "FlexibleTimeWindow",
    "ActionAfterCompletion",
    "ClientToken",
    "Target.Arn",
    "Target.RoleArn",
    "Target.Input",
    "Target.RetryPolicy",
    "Target.EcsParameters",
    "Target.EventBridgeParameters",
];

fn access_to_save(
    view: &View<'_>,
    group: Option<&str>,
    name: &str,
    target: &Value,
) -> Result<Vec<Access>, Error> {
    let role = target["RoleArn"].as_str().unwrap_or_default();
    Ok(vec![access(view, group, name)?, Access::pass_role(view, role, SERVICE)])
}

impl Action<op::CreateSchedule> for Save {
    const FIELDS: &'static [&'static str] = FIELDS;

    fn access(view: &View<'_>, input: &CreateScheduleInput) -> Result<Vec<Access>, Error> {
        access_to_save(view, input.group_name.as_deref(), &input.name, &input.target)
    }

    async fn run(
        &self,
        context: &Context,
        input: &CreateScheduleInput,
    ) -> Result<shapes::CreateScheduleOutput, Error> {
        Ok(shapes::CreateScheduleOutput { schedule_arn: save(context, input, true).await? })
    }
}

impl Action<op::UpdateSchedule> for Save {
    const FIELDS: &'static [&'static str] = FIELDS;

    fn access(view: &View<'_>, input: &UpdateScheduleInput) -> Result<Vec<Access>, Error> {
        access_to_save(view, input.group_name.as_deref(), &input.name, &input.target)
    }

    async fn run(
        &self,
        context: &Context,
        input: &UpdateScheduleInput,
    ) -> Result<shapes::UpdateScheduleOutput, Error> {
        let input = CreateScheduleInput {
            action_after_completion: input.action_after_completion,
            client_token: input.client_token.clone(),
            description: input.description.clone(),
            end_date: input.end_date,
            flexible_time_window: shapes::FlexibleTimeWindow { ..input.flexible_time_window },
            group_name: input.group_name.clone(),
            kms_key_arn: input.kms_key_arn.clone(),
            name: input.name.clone(),
            schedule_expression: input.schedule_expression.clone(),
            schedule_expression_timezone: input.schedule_expression_timezone.clone(),
            start_date: input.start_date,
            state: input.state,
            target: input.target.clone(),
        };
        Ok(shapes::UpdateScheduleOutput { schedule_arn: save(context, &input, false).await? })
    }
}

/// Creates or replaces a schedule, and returns its ARN.
async fn save(context: &Context, input: &CreateScheduleInput, is_new: bool) -> Result<String, Error> {
    let master = &context.master;
    let group = input.group_name.as_deref().unwrap_or(DEFAULT);
    let mut definition = Definition(input.target.clone());
    definition.validate(master, Owner::Schedule)?;
    let retry = definition.retry();
    definition.0["RetryPolicy"] = json!({"MaximumRetryAttempts": retry.attempts_max, "MaximumEventAgeInSeconds": retry.age_ms_max / 1000});
    let window = &input.flexible_time_window;
    if (window.mode == FlexibleTimeWindowMode::Flexible) != window.maximum_window_in_minutes.is_some() {
        return Err(Error::invalid(
            "MaximumWindowInMinutes must be specified if and only if the mode is FLEXIBLE.",
        ));
    }
    let caller = barque_context::Caller { principal: context.caller.arn.clone() };
    transact(master, &caller, |tx| {
        group::find(tx, group)?;
        let mut schedule = Schedule {
            group: group.to_owned(),
            name: input.name.clone(),
            description: input.description.clone().unwrap_or_default(),
            target: definition.0.to_string(),
            window_minutes: window.maximum_window_in_minutes.map_or(0, i32::unsigned_abs),
            client_token: input.client_token.clone().unwrap_or_default(),
            created_at_ms: tx.now().0,
            modified_at_ms: tx.now().0,
        };
        let arn = arn(tx.scope(), &schedule.id());
        if !is_new {
            let old = find(tx, Some(group), &input.name)?;
            (schedule.client_token, schedule.created_at_ms) = (old.client_token, old.created_at_ms);
        } else if let Some(old) = tx.get::<Schedule>(&schedule.id())? {
            let conflict = Error::new(code::CONFLICT, format!("Schedule {} already exists.", input.name));
            return if Some(&old.client_token) == input.client_token.as_ref() {
                Ok(arn)
            } else {
                Err(conflict)
            };
        }
        master
            .assume_service_role(SERVICE, definition.text("RoleArn"), &group::arn(tx.scope(), group))
            .map_err(|_| {
                Error::invalid(
                    "The execution role you provide must allow AWS EventBridge Scheduler to assume the role.",
                )
            })?;
        tx.put(&schedule)?;
        timer::set(tx, to_timer(&schedule, input)?)?;
        Ok(arn)
    })
    .await
}

fn to_timer(schedule: &Schedule, input: &CreateScheduleInput) -> Result<Timer, Error> {
    let to_ms = |date: Option<Timestamp>| {
        date.map_or(0, |date| ((date.0 * 1000.0).round() as u64).clamp(1, 253_402_300_799_000))
    };
    let start_at_ms = to_ms(input.start_date);
    let end_at_ms = to_ms(input.end_date);
    if end_at_ms > 0 && end_at_ms <= start_at_ms {
        return Err(Error::invalid("The StartDate must be before the EndDate."));
    }
    Ok(Timer {
        owner: Schedule::key(&schedule.id()).to_string(),
        expression: input.schedule_expression.clone(),
        time_zone: input.schedule_expression_timezone.clone().unwrap_or_else(|| "UTC".to_owned()),
        start_at_ms,
        end_at_ms,
        is_enabled: input.state != Some(ScheduleState::Disabled),
        deletes_owner: input.action_after_completion == Some(ActionAfterCompletion::Delete),
        ..Timer::default()
    })
}

impl Mutation for op::DeleteSchedule {
    const FIELDS: &'static [&'static str] = &["Name", "GroupName", "ClientToken"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, input.group_name.as_deref(), &input.name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let schedule = find(tx, input.group_name.as_deref(), &input.name)?;
        tx.delete::<Schedule>(&schedule.id())?;
        Ok(shapes::DeleteScheduleOutput {})
    }
}

impl Query for op::GetSchedule {
    const FIELDS: &'static [&'static str] = &["Name", "GroupName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, input.group_name.as_deref(), &input.name)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let schedule = find(view, input.group_name.as_deref(), &input.name)?;
        let timer = timer_of(view, &schedule)?;
        let date = |at_ms| (at_ms > 0).then(|| Timestamp::from_ms(at_ms));
        let minutes = i32::try_from(schedule.window_minutes).ok().filter(|minutes| *minutes > 0);
        let mode = minutes.map_or(FlexibleTimeWindowMode::Off, |_| FlexibleTimeWindowMode::Flexible);
        let action =
            if timer.deletes_owner { ActionAfterCompletion::Delete } else { ActionAfterCompletion::None };
        Ok(shapes::GetScheduleOutput {
            arn: Some(arn(view.scope(), &schedule.id())),
            name: Some(schedule.name.clone()),
            group_name: Some(schedule.group.clone()),
            state: Some(state(&timer)),
            creation_date: Some(Timestamp::from_ms(schedule.created_at_ms)),
            last_modification_date: Some(Timestamp::from_ms(schedule.modified_at_ms)),
            description: optional(&schedule.description),
            action_after_completion: Some(action),
            start_date: date(timer.start_at_ms),
            end_date: date(timer.end_at_ms),
            flexible_time_window: Some(shapes::FlexibleTimeWindow {
                mode,
                maximum_window_in_minutes: minutes,
            }),
            schedule_expression: Some(timer.expression),
            schedule_expression_timezone: Some(timer.time_zone),
            target: Some(Definition::parse(&schedule.target).0),
            kms_key_arn: None,
        })
    }
}

impl Query for op::ListSchedules {
    const FIELDS: &'static [&'static str] = &["GroupName", "NamePrefix", "State", "NextToken", "MaxResults"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let group = input.group_name.as_deref().map(|name| group::find(view, name)).transpose()?;
        let prefix = group.map(|group| format!("{}/", group.name)).unwrap_or_default();
        let page = Page::new("schedules", input.next_token.as_deref(), input.max_results.unwrap_or(100))?;
        let (schedules, next_token) =
            page.collect(view.list::<Schedule>(&prefix, page.after()), |schedule| {
                let timer = timer_of(view, schedule)?;
                let is_listed = schedule.name.starts_with(input.name_prefix.as_deref().unwrap_or_default())
                    && input.state.is_none_or(|wanted| wanted == state(&timer));
                Ok(is_listed.then(|| shapes::ScheduleSummary {
                    arn: Some(arn(view.scope(), &schedule.id())),
                    name: Some(schedule.name.clone()),
                    group_name: Some(schedule.group.clone()),
                    state: Some(state(&timer)),
                    creation_date: Some(Timestamp::from_ms(schedule.created_at_ms)),
                    last_modification_date: Some(Timestamp::from_ms(schedule.modified_at_ms)),
                    target: Some(shapes::TargetSummary {
                        arn: Definition::parse(&schedule.target).text("Arn").to_owned(),
                    }),
                }))
            })?;
        Ok(shapes::ListSchedulesOutput { schedules, next_token })
    }
}
