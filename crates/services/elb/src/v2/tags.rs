//! The tags of load balancers, listeners, rules and target groups.

use barque_routing::elb::{Arn, Listener, LoadBalancer, Rule, TargetGroup};
use barque_service_kit::tags::{self, Tag};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Transaction, View};

use super::Addressed;
use super::shapes::{
    self, AddTagsInput, AddTagsOutput, DescribeTagsInput, DescribeTagsOutput, RemoveTagsInput,
    RemoveTagsOutput, TagDescription, op,
};

const RESOURCES_MAX: usize = 20;

pub(super) fn parse(tags: &[shapes::Tag]) -> Vec<Tag> {
    tags.iter()
        .map(|tag| Tag { key: tag.key.clone(), value: tag.value.clone().unwrap_or_default() })
        .collect()
}

/// Adds tags to a resource and removes others by key.
type Change = fn(&mut Transaction<'_>, &str, Vec<Tag>, &[String]) -> Result<(), Error>;

/// The tagging functions of one kind. They take an ARN.
struct Tagged {
    access: fn(&View<'_>, &str) -> Result<Access, Error>,
    get: fn(&View<'_>, &str) -> Result<Vec<Tag>, Error>,
    change: Change,
}

impl Tagged {
    fn of<R: Addressed>() -> Self {
        Self {
            access: R::access,
            get: |view, arn| Ok(R::find(view, arn)?.tags),
            change: |tx, arn, added, removed| {
                let id = R::find(tx, arn)?.id();
                tags::remove::<R>(tx, &id, removed)?;
                tags::add::<R>(tx, &id, added)
            },
        }
    }

    /// Pairs each ARN with the functions of its kind.
    fn all(arns: &[String]) -> Result<Vec<(&str, Self)>, Error> {
        if !(1..=RESOURCES_MAX).contains(&arns.len()) {
            return Err(Error::invalid(format!("ResourceArns must have 1 to {RESOURCES_MAX} members")));
        }
        let kind = |arn: &str| match arn.split('/').next().and_then(|head| head.rsplit(':').next()) {
            Some(Listener::TYPE) => Self::of::<Listener>(),
            Some(Rule::TYPE) => Self::of::<Rule>(),
            Some(TargetGroup::TYPE) => Self::of::<TargetGroup>(),
            _ => Self::of::<LoadBalancer>(),
        };
        Ok(arns.iter().map(|arn| (arn.as_str(), kind(arn))).collect())
    }
}

impl Mutation for op::AddTags {
    const FIELDS: &'static [&'static str] = &["ResourceArns", "Tags"];

    fn access(view: &View<'_>, input: &AddTagsInput) -> Result<Vec<Access>, Error> {
        let resources = Tagged::all(&input.resource_arns)?;
        let tags = parse(&input.tags);
        resources.iter().map(|(arn, kind)| Ok((kind.access)(view, arn)?.request_tags(&tags))).collect()
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &AddTagsInput) -> Result<AddTagsOutput, Error> {
        for (arn, kind) in Tagged::all(&input.resource_arns)? {
            (kind.change)(tx, arn, parse(&input.tags), &[])?;
        }
        Ok(AddTagsOutput {})
    }
}

impl Mutation for op::RemoveTags {
    const FIELDS: &'static [&'static str] = &["ResourceArns", "TagKeys"];

    fn access(view: &View<'_>, input: &RemoveTagsInput) -> Result<Vec<Access>, Error> {
        let resources = Tagged::all(&input.resource_arns)?;
        resources
            .iter()
            .map(|(arn, kind)| Ok((kind.access)(view, arn)?.tag_keys(input.tag_keys.clone())))
            .collect()
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &RemoveTagsInput) -> Result<RemoveTagsOutput, Error> {
        for (arn, kind) in Tagged::all(&input.resource_arns)? {
            (kind.change)(tx, arn, Vec::new(), &input.tag_keys)?;
        }
        Ok(RemoveTagsOutput {})
    }
}

impl Query for op::DescribeTags {
    const FIELDS: &'static [&'static str] = &["ResourceArns"];

    fn access(_: &View<'_>, _: &DescribeTagsInput) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &DescribeTagsInput) -> Result<DescribeTagsOutput, Error> {
        let mut descriptions = Vec::new();
        for (arn, kind) in Tagged::all(&input.resource_arns)? {
            let tags = (kind.get)(view, arn)?
                .into_iter()
                .map(|tag| shapes::Tag { key: tag.key, value: Some(tag.value) });
            let tags = Some(tags.collect());
            descriptions.push(TagDescription { resource_arn: Some(arn.to_owned()), tags });
        }
        Ok(DescribeTagsOutput { tag_descriptions: Some(descriptions) })
    }
}
