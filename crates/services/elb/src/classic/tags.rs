//! The tags of Classic load balancers.

use barque_routing::elb::LoadBalancer;
use barque_service_kit::tags::{self, Tag};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Transaction, View};

use super::shapes::{
    self, AddTagsOutput, DescribeTagsOutput, RemoveTagsInput, RemoveTagsOutput, TagDescription, op,
};
use super::{access_to, find};

pub(super) fn parse(tags: &[shapes::Tag]) -> Vec<Tag> {
    tags.iter()
        .map(|tag| Tag { key: tag.key.clone(), value: tag.value.clone().unwrap_or_default() })
        .collect()
}

fn only(names: &[String]) -> Result<&str, Error> {
    let [name] = names else { return Err(Error::invalid("LoadBalancerNames must have exactly one member")) };
    Ok(name)
}

fn keys(input: &RemoveTagsInput) -> Vec<String> {
    input.tags.iter().filter_map(|tag| tag.key.clone()).collect()
}

impl Mutation for op::AddTags {
    const FIELDS: &'static [&'static str] = &["LoadBalancerNames", "Tags"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access_to(view, only(&input.load_balancer_names)?)?.request_tags(&parse(&input.tags))])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let balancer = find(tx, only(&input.load_balancer_names)?)?;
        tags::add::<LoadBalancer>(tx, &balancer.name, parse(&input.tags))?;
        Ok(AddTagsOutput {})
    }
}

impl Mutation for op::RemoveTags {
    const FIELDS: &'static [&'static str] = &["LoadBalancerNames", "Tags"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access_to(view, only(&input.load_balancer_names)?)?.tag_keys(keys(input))])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let balancer = find(tx, only(&input.load_balancer_names)?)?;
        tags::remove::<LoadBalancer>(tx, &balancer.name, &keys(input))?;
        Ok(RemoveTagsOutput {})
    }
}

impl Query for op::DescribeTags {
    const FIELDS: &'static [&'static str] = &["LoadBalancerNames"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let mut descriptions = Vec::new();
        for name in &input.load_balancer_names {
            let tags = find(view, name)?
                .tags
                .into_iter()
                .map(|tag| shapes::Tag { key: tag.key, value: Some(tag.value) });
            let tags = Some(tags.collect());
            descriptions.push(TagDescription { load_balancer_name: Some(name.clone()), tags });
        }
        Ok(DescribeTagsOutput { tag_descriptions: Some(descriptions) })
    }
}
