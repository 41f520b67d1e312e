//! Schedule groups and their tags.

use barque_aws_protocol::shape::Timestamp;
use barque_model::Scope;
use barque_service_kit::tags::{self, Tag};
use barque_service_kit::{Access, Caller, Error, Mutation, Page, Query, Transaction, View};

use super::shapes::{self, ScheduleGroupState, code, op};
use crate::resource::{self, DEFAULT};
use crate::stored::ScheduleGroup;

pub(super) fn arn(scope: &Scope, name: &str) -> String {
    resource::arn(scope, "scheduler", &format!("schedule-group/{name}"))
}

/// Returns the name in a group's ARN. The ARN of another account or region names no group.
fn name_in<'a>(scope: &Scope, text: &'a str) -> &'a str {
    text.strip_prefix(&arn(scope, "")).unwrap_or(text)
}

pub(super) fn find(view: &View<'_>, name: &str) -> Result<ScheduleGroup, Error> {
    let default =
        || (name == DEFAULT).then(|| ScheduleGroup { name: DEFAULT.to_owned(), ..ScheduleGroup::default() });
    let found = view.get::<ScheduleGroup>(name)?.map(|group| group.value).or_else(default);
    found
        .ok_or_else(|| Error::new(code::RESOURCE_NOT_FOUND, format!("Schedule group {name} does not exist.")))
}

fn access(view: &View<'_>, name: &str) -> Result<Access, Error> {
    Ok(Access::on(arn(view.scope(), name)).resource_tags(tags::of::<ScheduleGroup>(view, name)?))
}

fn from_shapes(shapes: &[shapes::Tag]) -> Vec<Tag> {
    shapes.iter().map(|tag| Tag { key: tag.key.clone(), value: tag.value.clone() }).collect()
}

impl Mutation for op::CreateScheduleGroup {
    const FIELDS: &'static [&'static str] = &["Name", "Tags", "ClientToken"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let tags = from_shapes(input.tags.as_deref().unwrap_or_default());
        let access = access(view, &input.name)?.request_tags(&tags);
        let tagging = (!tags.is_empty()).then(|| access.clone().action("scheduler:TagResource"));
        Ok([access].into_iter().chain(tagging).collect())
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let name = &input.name;
        let client_token = input.client_token.clone().unwrap_or_default();
        let existing = tx.get::<ScheduleGroup>(name)?;
        if name != DEFAULT && existing.is_none() {
            tx.put(&ScheduleGroup { name: name.clone(), created_at_ms: tx.now().0, client_token })?;
            tags::add::<ScheduleGroup>(tx, name, from_shapes(input.tags.as_deref().unwrap_or_default()))?;
        } else if existing.is_none_or(|group| Some(&group.client_token) != input.client_token.as_ref()) {
            return Err(Error::new(code::CONFLICT, format!("Schedule group {name} already exists.")));
        }
        Ok(shapes::CreateScheduleGroupOutput { schedule_group_arn: arn(tx.scope(), name) })
    }
}

impl Mutation for op::DeleteScheduleGroup {
    const FIELDS: &'static [&'static str] = &["Name", "ClientToken"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let schedules = super::schedule::arn(view.scope(), &format!("{}/*", input.name));
        Ok(vec![access(view, &input.name)?, Access::on(schedules).action("scheduler:DeleteSchedule")])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        if find(tx, &input.name)?.name == DEFAULT {
            return Err(Error::invalid("The default schedule group cannot be deleted."));
        }
        tx.delete::<ScheduleGroup>(&input.name)?;
        Ok(shapes::DeleteScheduleGroupOutput {})
    }
}

impl Query for op::GetScheduleGroup {
    const FIELDS: &'static [&'static str] = &["Name"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.name)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let group = find(view, &input.name)?;
        Ok(shapes::GetScheduleGroupOutput {
            arn: Some(arn(view.scope(), &group.name)),
            creation_date: Some(Timestamp::from_ms(group.created_at_ms)),
            last_modification_date: Some(Timestamp::from_ms(group.created_at_ms)),
            name: Some(group.name),
            state: Some(ScheduleGroupState::Active),
        })
    }
}

impl Query for op::ListScheduleGroups {
    const FIELDS: &'static [&'static str] = &["NamePrefix", "NextToken", "MaxResults"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let page =
            Page::new("schedule-groups", input.next_token.as_deref(), input.max_results.unwrap_or(100))?;
        let mut groups = std::collections::BTreeMap::from([(DEFAULT.to_owned(), find(view, DEFAULT)?)]);
        for group in view.list::<ScheduleGroup>("", None) {
            let group = group?.value;
            groups.insert(group.name.clone(), group);
        }
        groups.retain(|name, _| name.starts_with(input.name_prefix.as_deref().unwrap_or_default()));
        let summary = |group: ScheduleGroup| shapes::ScheduleGroupSummary {
            arn: Some(arn(view.scope(), &group.name)),
            creation_date: Some(Timestamp::from_ms(group.created_at_ms)),
            last_modification_date: Some(Timestamp::from_ms(group.created_at_ms)),
            name: Some(group.name),
            state: Some(ScheduleGroupState::Active),
        };
        let (schedule_groups, next_token) =
            page.fill(groups.into_iter().map(|(name, group)| Ok((name, summary(group)))))?;
        Ok(shapes::ListScheduleGroupsOutput { schedule_groups, next_token })
    }
}

impl Mutation for op::TagResource {
    const FIELDS: &'static [&'static str] = &["ResourceArn", "Tags"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![
            access(view, name_in(view.scope(), &input.resource_arn))?.request_tags(&from_shapes(&input.tags)),
        ])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let group = find(tx, name_in(tx.scope(), &input.resource_arn))?;
        tx.put(&group)?;
        tags::add::<ScheduleGroup>(tx, &group.name, from_shapes(&input.tags))?;
        Ok(shapes::TagResourceOutput {})
    }
}

impl Mutation for op::UntagResource {
    const FIELDS: &'static [&'static str] = &["ResourceArn", "TagKeys"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, name_in(view.scope(), &input.resource_arn))?.tag_keys(input.tag_keys.clone())])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let group = find(tx, name_in(tx.scope(), &input.resource_arn))?;
        tx.put(&group)?;
        tags::remove::<ScheduleGroup>(tx, &group.name, &input.tag_keys)?;
        Ok(shapes::UntagResourceOutput {})
    }
}

impl Query for op::ListTagsForResource {
    const FIELDS: &'static [&'static str] = &["ResourceArn"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, name_in(view.scope(), &input.resource_arn))?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let group = find(view, name_in(view.scope(), &input.resource_arn))?;
        let tags = tags::of::<ScheduleGroup>(view, &group.name)?.into_iter();
        Ok(shapes::ListTagsForResourceOutput {
            tags: Some(tags.map(|Tag { key, value }| shapes::Tag { key, value }).collect()),
        })
    }
}
