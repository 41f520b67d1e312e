//! Topics, their policies and their tags.

use std::collections::BTreeMap;

use barque_aws_protocol::shape::Empty;
use barque_model::Scope;
use barque_service_kit::tags::{self, Tag};
use barque_service_kit::{Access, Caller, Error, Mutation, Page, Query, Transaction, View};
use serde_json::json;

use super::shapes::{self, code, op};
use super::{PAGE_SIZE, arn, attributes, health, id_in, subscription};
use crate::stored::Topic;

const NAME_BYTES_MAX: usize = 256;

/// Returns the permission on the topic with this ARN, or on the topic of the subscription with this ARN.
pub(super) fn access(view: &View<'_>, text: &str) -> Result<Access, Error> {
    let scope = view.scope();
    let id = id_in(scope, text)?;
    if id == text {
        return Ok(Access::on(text.to_owned()));
    }

    let name = id.split(':').next().unwrap_or_default();
    let found = view.get::<Topic>(name)?;
    let own_policy = found.as_ref().and_then(|topic| topic.attributes.get("Policy").cloned());
    let tags = found.map(|topic| topic.tags).unwrap_or_default();

    // A missing topic has the default policy, so that a service that publishes to it learns that it is missing.
    let policy = own_policy.unwrap_or_else(|| default_policy(scope, name));
    Ok(Access::on(arn(scope, name)).resource_policy(Some(policy)).resource_tags(tags))
}

/// Returns the policy that lets the account's services publish.
fn default_policy(scope: &Scope, name: &str) -> String {
    let statement = json!({
        "Sid": "__default_statement_ID",
        "Effect": "Allow",
        "Principal": {"AWS": "*"},
        "Action": "SNS:Publish",
        "Resource": if is_valid_name(name) { arn(scope, name) } else { "*".to_owned() },
        "Condition": {"StringEquals": {"AWS:SourceOwner": scope.account}},
    });
    json!({"Version": "2008-10-17", "Id": "__default_policy_ID", "Statement": [statement]}).to_string()
}

fn is_valid_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    (1..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_allowed)
}

pub(super) fn find(view: &View<'_>, text: &str) -> Result<Topic, Error> {
    let found = view.get::<Topic>(id_in(view.scope(), text)?)?;
    found.map(|topic| topic.value).ok_or_else(|| Error::new(code::NOT_FOUND, "Topic does not exist"))
}

/// Like [`find`], with the error of the tagging operations.
fn find_tagged(view: &View<'_>, text: &str) -> Result<Topic, Error> {
    find(view, text).map_err(|error| match error.code == code::NOT_FOUND {
        true => Error::new(code::RESOURCE_NOT_FOUND, error.message),
        false => error,
    })
}

fn from_shapes(shapes: &[shapes::Tag]) -> Vec<Tag> {
    shapes.iter().map(|tag| Tag { key: tag.key.clone(), value: tag.value.clone() }).collect()
}

/// Returns `access` with the request's tags, and the permission that the tag for health alarms requires.
fn with_tags(access: Access, tags: &[Tag]) -> Vec<Access> {
    let reads_health = tags.iter().any(|tag| tag.key == health::TAG);
    let status = reads_health.then(|| Access::default().action("barque:GetStatus"));
    [access.request_tags(tags)].into_iter().chain(status).collect()
}

impl Mutation for op::CreateTopic {
    const FIELDS: &'static [&'static str] = &["Name", "Attributes", "Tags"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let tags = from_shapes(input.tags.as_deref().unwrap_or_default());
        let access = access(view, &arn(view.scope(), &input.name))?;
        let tagging =
            (!tags.is_empty()).then(|| access.clone().request_tags(&tags).action("sns:TagResource"));

        Ok(with_tags(access, &tags).into_iter().chain(tagging).collect())
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let name = &input.name;
        if !is_valid_name(name) {
            return Err(Error::invalid(
                "Invalid parameter: a topic's name must have 1 to 256 letters, digits, hyphens and underscores. FIFO \
                 topics are not supported.",
            ));
        }

        let existing = tx.get::<Topic>(name)?;
        let tags = from_shapes(input.tags.as_deref().unwrap_or_default());
        let mut topic = Topic { name: name.clone(), ..Topic::default() };
        for (name, value) in input.attributes.iter().flatten() {
            attributes::set_on_topic(&mut topic, name, value)?;
        }

        if let Some(existing) = existing {
            let is_same =
                topic.attributes.iter().all(|(name, value)| existing.attributes.get(name) == Some(value))
                    && tags.iter().all(|tag| existing.tags.contains(tag));
            if !is_same {
                return Err(Error::invalid(format!(
                    "Invalid parameter: the topic {name} already exists with different attributes or tags."
                )));
            }
        } else {
            tx.put(&topic)?;
            tags::add::<Topic>(tx, name, tags)?;
        }
        Ok(shapes::CreateTopicResponse { topic_arn: Some(arn(tx.scope(), name)) })
    }
}

impl Mutation for op::SetTopicAttributes {
    const FIELDS: &'static [&'static str] = &["TopicArn", "AttributeName", "AttributeValue"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.topic_arn)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let mut topic = find(tx, &input.topic_arn)?;
        let value = input.attribute_value.as_deref().unwrap_or_default();

        attributes::set_on_topic(&mut topic, &input.attribute_name, value)?;
        tx.put(&topic)?;
        Ok(Empty {})
    }
}

impl Mutation for op::DeleteTopic {
    const FIELDS: &'static [&'static str] = &["TopicArn"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.topic_arn)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        // As on AWS, deleting a topic that does not exist succeeds.
        tx.delete::<Topic>(id_in(tx.scope(), &input.topic_arn)?)?;
        Ok(Empty {})
    }
}

impl Query for op::GetTopicAttributes {
    const FIELDS: &'static [&'static str] = &["TopicArn"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.topic_arn)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let topic = find(view, &input.topic_arn)?;
        let subscriptions = subscription::of_topic(view, &topic.name);
        let confirmed_count = subscriptions.iter().filter(|subscription| subscription.is_confirmed()).count();

        let defaults = [
            ("DisplayName", String::new()),
            ("Owner", view.scope().account.clone()),
            ("Policy", default_policy(view.scope(), &topic.name)),
            ("SubscriptionsConfirmed", confirmed_count.to_string()),
            ("SubscriptionsDeleted", 0.to_string()),
            ("SubscriptionsPending", (subscriptions.len() - confirmed_count).to_string()),
            ("TopicArn", input.topic_arn.clone()),
        ];
        let mut attributes = BTreeMap::from(defaults.map(|(name, value)| (name.to_owned(), value)));
        attributes.extend(topic.attributes);
        Ok(shapes::GetTopicAttributesResponse { attributes: Some(attributes) })
    }
}

impl Query for op::ListTopics {
    const FIELDS: &'static [&'static str] = &["NextToken"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let page = Page::new("topics", input.next_token.as_deref(), PAGE_SIZE)?;
        let (topics, next_token) = page.collect(view.list::<Topic>("", page.after()), |topic| {
            Ok(Some(shapes::Topic { topic_arn: Some(arn(view.scope(), &topic.name)) }))
        })?;
        Ok(shapes::ListTopicsResponse { topics: Some(topics), next_token })
    }
}

impl Mutation for op::TagResource {
    const FIELDS: &'static [&'static str] = &["ResourceArn", "Tags"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(with_tags(access(view, &input.resource_arn)?, &from_shapes(&input.tags)))
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let topic = find_tagged(tx, &input.resource_arn)?;
        tags::add::<Topic>(tx, &topic.name, from_shapes(&input.tags))?;
        Ok(shapes::TagResourceResponse {})
    }
}

impl Mutation for op::UntagResource {
    const FIELDS: &'static [&'static str] = &["ResourceArn", "TagKeys"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.resource_arn)?.tag_keys(input.tag_keys.clone())])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let topic = find_tagged(tx, &input.resource_arn)?;
        tags::remove::<Topic>(tx, &topic.name, &input.tag_keys)?;
        Ok(shapes::UntagResourceResponse {})
    }
}

impl Query for op::ListTagsForResource {
    const FIELDS: &'static [&'static str] = &["ResourceArn"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.resource_arn)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let topic = find_tagged(view, &input.resource_arn)?;
        let tags = tags::of::<Topic>(view, &topic.name)?.into_iter();
        let tags = tags.map(|Tag { key, value }| shapes::Tag { key, value });
        Ok(shapes::ListTagsForResourceResponse { tags: Some(tags.collect()) })
    }
}
