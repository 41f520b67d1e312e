//! The ARNs and tags of templates and experiments.

use crate::shapes::{code, op};
use crate::stored::{Experiment, Template};
use barque_aws_protocol::shape::Timestamp;
use barque_model::Scope;
use barque_service_kit::tags::{self, Tag, Tagged};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Resource, Stored, Transaction, View};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// A resource that has an ARN and tags.
pub(crate) trait Named: Resource {
    /// The resource type in ARNs.
    const TYPE: &'static str;

    fn arn(scope: &Scope, id: &str) -> String {
        scope.arn("fis", format_args!("{}/{id}", Self::TYPE))
    }

    fn access(view: &View<'_>, id: &str) -> Result<Access, Error> {
        Ok(Access::on(Self::arn(view.scope(), id)).resource_tags(tags::of::<Self>(view, id)?))
    }

    /// Returns the permissions to create a resource with `tags`.
    fn creation_access(view: &View<'_>, tags: &[Tag]) -> Vec<Access> {
        let create = Access::on(Self::arn(view.scope(), "*")).request_tags(tags);
        let tag = (!tags.is_empty()).then(|| create.clone().action("fis:TagResource"));
        [create].into_iter().chain(tag).collect()
    }

    fn find(view: &View<'_>, id: &str) -> Result<Stored<Self>, Error> {
        let missing =
            || Error::new(code::RESOURCE_NOT_FOUND, format!("The {} {id} does not exist.", Self::TYPE));
        view.get(id)?.ok_or_else(missing)
    }

    /// Returns the members that every description of a resource has.
    fn identify(view: &View<'_>, stored: &Stored<Self>, created_at_ms: u64) -> Value {
        json!({
            "id": stored.id(),
            "arn": Self::arn(view.scope(), &stored.id()),
            "tags": to_map(stored.tags.clone()),
            "creationTime": Timestamp::from_ms(created_at_ms),
        })
    }
}

impl Named for Template {
    const TYPE: &'static str = "experiment-template";
}

impl Named for Experiment {
    const TYPE: &'static str = "experiment";
}

fn to_map(tags: Vec<Tag>) -> BTreeMap<String, String> {
    tags.into_iter().map(|tag| (tag.key, tag.value)).collect()
}

/// Returns the ID in the ARN of a resource of kind `R`.
fn id_in<'a, R: Named>(view: &View<'_>, arn: &'a str) -> Option<&'a str> {
    arn.strip_prefix(&R::arn(view.scope(), ""))
}

fn invalid_arn() -> Error {
    Error::invalid("resourceArn must be the ARN of a template or an experiment in this account and region.")
}

fn access(view: &View<'_>, arn: &str) -> Result<Access, Error> {
    if let Some(id) = id_in::<Template>(view, arn) {
        return Template::access(view, id);
    }
    Experiment::access(view, id_in::<Experiment>(view, arn).ok_or_else(invalid_arn)?)
}

fn find(view: &View<'_>, arn: &str) -> Result<Tagged, Error> {
    if let Some(id) = id_in::<Template>(view, arn) {
        return Template::find(view, id).map(|_| Tagged::new::<Template>(id));
    }
    let id = id_in::<Experiment>(view, arn).ok_or_else(invalid_arn)?;
    Experiment::find(view, id).map(|_| Tagged::new::<Experiment>(id))
}

impl Mutation for op::TagResource {
    const FIELDS: &'static [&'static str] = &["resourceArn", "tags"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.resource_arn)?.request_tags(&tags::from_map(Some(&input.tags)))])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        find(tx, &input.resource_arn)?.add(tx, tags::from_map(Some(&input.tags)))?;
        Ok(Self::Output {})
    }
}

impl Mutation for op::UntagResource {
    const FIELDS: &'static [&'static str] = &["resourceArn", "tagKeys"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.resource_arn)?.tag_keys(input.tag_keys.clone().unwrap_or_default())])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        find(tx, &input.resource_arn)?.remove(tx, input.tag_keys.as_deref().unwrap_or_default())?;
        Ok(Self::Output {})
    }
}

impl Query for op::ListTagsForResource {
    const FIELDS: &'static [&'static str] = &["resourceArn"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.resource_arn)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        Ok(Self::Output { tags: Some(to_map(find(view, &input.resource_arn)?.list(view)?)) })
    }
}
