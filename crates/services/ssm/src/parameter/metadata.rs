//! Labels of versions, and tags of parameters.

use barque_service_kit::tags::{self, Tag};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Transaction, View};

use super::{access, find, find_version, is_reserved, is_word, parse_name, parse_name_or_arn};
use crate::shapes::{
    self, AddTagsToResourceRequest, AddTagsToResourceResult, LabelParameterVersionRequest,
    LabelParameterVersionResult, ListTagsForResourceRequest, ListTagsForResourceResult,
    RemoveTagsFromResourceRequest, RemoveTagsFromResourceResult, UnlabelParameterVersionRequest,
    UnlabelParameterVersionResult, code, op,
};
use crate::stored::Parameter;

/// Maximum number of labels per version.
const LABELS_MAX: usize = 10;

impl Mutation for op::LabelParameterVersion {
    const FIELDS: &'static [&'static str] = &["Name", "ParameterVersion", "Labels"];

    fn access(view: &View<'_>, input: &LabelParameterVersionRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, parse_name(&input.name)?)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        caller: &Caller,
        input: &LabelParameterVersionRequest,
    ) -> Result<LabelParameterVersionResult, Error> {
        super::write::is_public_and_writable(tx, caller, parse_name(&input.name)?)?;
        let mut parameter = find(tx, parse_name(&input.name)?)?.value;
        let number =
            find_version(tx, &parameter, input.parameter_version.unwrap_or(parameter.latest_version))?.number;
        let is_valid = |label: &String| {
            is_word(label) && !is_reserved(label) && !label.starts_with(|c: char| c.is_ascii_digit())
        };
        let (valid, invalid): (Vec<String>, Vec<String>) = input.labels.iter().cloned().partition(is_valid);
        parameter.labels.extend(valid.into_iter().map(|label| (label, number)));
        if parameter.labels_of(number).len() > LABELS_MAX {
            let message = format!(
                "A parameter version can have maximum {LABELS_MAX} labels. Move one or more labels to another \
                 version and try again."
            );
            return Err(Error::new(code::PARAMETER_VERSION_LABEL_LIMIT_EXCEEDED, message));
        }
        tx.put(&parameter)?;
        Ok(LabelParameterVersionResult { invalid_labels: Some(invalid), parameter_version: Some(number) })
    }
}

impl Mutation for op::UnlabelParameterVersion {
    const FIELDS: &'static [&'static str] = &["Name", "ParameterVersion", "Labels"];

    fn access(view: &View<'_>, input: &UnlabelParameterVersionRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, parse_name(&input.name)?)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        caller: &Caller,
        input: &UnlabelParameterVersionRequest,
    ) -> Result<UnlabelParameterVersionResult, Error> {
        super::write::is_public_and_writable(tx, caller, parse_name(&input.name)?)?;
        let mut parameter = find(tx, parse_name(&input.name)?)?.value;
        let attached = parameter.labels_of(find_version(tx, &parameter, input.parameter_version)?.number);
        let (removed, invalid): (Vec<String>, Vec<String>) =
            input.labels.iter().cloned().partition(|label| attached.contains(label));
        parameter.labels.retain(|label, _| !removed.contains(label));
        tx.put(&parameter)?;
        Ok(UnlabelParameterVersionResult { removed_labels: Some(removed), invalid_labels: Some(invalid) })
    }
}

pub(super) fn to_tags(tags: &[shapes::Tag]) -> Vec<Tag> {
    tags.iter().map(|tag| Tag { key: tag.key.clone(), value: tag.value.clone() }).collect()
}

fn invalid_resource_id() -> Error {
    Error::new(
        code::INVALID_RESOURCE_ID,
        "The resource ID isn't valid. Verify that you entered the correct ID and try again.",
    )
}

/// Returns the permission on the parameter that a tagging call names.
fn tagged_access(view: &View<'_>, resource_id: &str) -> Result<Access, Error> {
    access(view, parse_name_or_arn(view, resource_id).map_err(|_| invalid_resource_id())?)
}

/// Returns the ID of the existing parameter that a tagging call names.
fn tagged_id<'t>(view: &View<'_>, resource_id: &'t str) -> Result<&'t str, Error> {
    let id = parse_name_or_arn(view, resource_id).map_err(|_| invalid_resource_id())?;
    view.get::<Parameter>(id)?.map(|_| id).ok_or_else(invalid_resource_id)
}

impl Mutation for op::AddTagsToResource {
    const FIELDS: &'static [&'static str] = &["ResourceType=Parameter", "ResourceId", "Tags"];

    fn access(view: &View<'_>, input: &AddTagsToResourceRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![tagged_access(view, &input.resource_id)?.request_tags(&to_tags(&input.tags))])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &AddTagsToResourceRequest,
    ) -> Result<AddTagsToResourceResult, Error> {
        let id = tagged_id(tx, &input.resource_id)?;
        tags::add::<Parameter>(tx, id, to_tags(&input.tags))?;
        Ok(AddTagsToResourceResult {})
    }
}

impl Mutation for op::RemoveTagsFromResource {
    const FIELDS: &'static [&'static str] = &["ResourceType=Parameter", "ResourceId", "TagKeys"];

    fn access(view: &View<'_>, input: &RemoveTagsFromResourceRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![tagged_access(view, &input.resource_id)?.tag_keys(input.tag_keys.clone())])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &RemoveTagsFromResourceRequest,
    ) -> Result<RemoveTagsFromResourceResult, Error> {
        let id = tagged_id(tx, &input.resource_id)?;
        tags::remove::<Parameter>(tx, id, &input.tag_keys)?;
        Ok(RemoveTagsFromResourceResult {})
    }
}

impl Query for op::ListTagsForResource {
    const FIELDS: &'static [&'static str] = &["ResourceType=Parameter", "ResourceId"];

    fn access(view: &View<'_>, input: &ListTagsForResourceRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![tagged_access(view, &input.resource_id)?])
    }

    fn run(view: &View<'_>, input: &ListTagsForResourceRequest) -> Result<ListTagsForResourceResult, Error> {
        let tags = tags::of::<Parameter>(view, tagged_id(view, &input.resource_id)?)?;
        let tags = tags.into_iter().map(|Tag { key, value }| shapes::Tag { key, value });
        Ok(ListTagsForResourceResult { tag_list: Some(tags.collect()) })
    }
}
