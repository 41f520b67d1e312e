//! Amazon SNS, API version 2010-03-31: standard topics. Each subscription is a queue of the outbox.

mod attributes;
mod health;
pub(crate) mod message;
mod publish;
#[rustfmt::skip]
mod shapes;
pub(crate) mod signing;
pub(crate) mod subscription;
mod topic;

use barque_model::Scope;
use barque_service_kit::{Access, Code, Error, Kind, Reference, Resource, Service, View, code as generic};

use crate::DESCRIPTORS;
use crate::stored::{AnnouncedAlarm, SigningCertificate, Subscription, Topic};
use shapes::{code, op};

/// The service principal that invokes subscribed functions.
const SERVICE: &str = "sns.amazonaws.com";
const PAGE_SIZE: i32 = 100;

/// Returns the `sns` service. The loops of the `events` service deliver its messages.
#[must_use]
pub fn service() -> Service {
    Service::new(include_str!("../model/sns.json"))
        .with_resource_policies()
        .rename(Code::Internal, code::INTERNAL_ERROR)
        .rename(Code::Validation, code::INVALID_PARAMETER)
        .rename(generic::CONFLICT, code::CONCURRENT_ACCESS)
        .rename(generic::LIMIT_EXCEEDED, code::TOPIC_LIMIT_EXCEEDED)
        .rename(generic::TOO_MANY_TAGS, code::TAG_LIMIT_EXCEEDED)
        .rename(generic::INVALID_TOKEN, code::INVALID_PARAMETER)
        .kind(Kind::of::<Topic>(DESCRIPTORS))
        .kind(Kind::of::<Subscription>(DESCRIPTORS))
        .kind(Kind::of::<SigningCertificate>(DESCRIPTORS))
        .kind(Kind::of::<AnnouncedAlarm>(DESCRIPTORS))
        .mutation::<op::CreateTopic>()
        .mutation::<op::SetTopicAttributes>()
        .mutation::<op::DeleteTopic>()
        .mutation::<op::SetSubscriptionAttributes>()
        .mutation::<op::Unsubscribe>()
        .mutation::<op::TagResource>()
        .mutation::<op::UntagResource>()
        .query::<op::GetTopicAttributes>()
        .query::<op::ListTopics>()
        .query::<op::GetSubscriptionAttributes>()
        .query::<op::ListSubscriptions>()
        .query::<op::ListSubscriptionsByTopic>()
        .query::<op::ListTagsForResource>()
        .action::<op::Subscribe>(subscription::Subscribe)
        .action::<op::ConfirmSubscription>(subscription::Confirm)
        .action::<op::Publish>(publish::Publish)
        .recorded_settings(attributes::recorded_settings)
        .periodic(health::Announcer)
}

/// Returns the ARN of the topic or the subscription with this ID.
fn arn(scope: &Scope, id: &str) -> String {
    scope.arn("sns", id)
}

/// Returns the ID in the ARN of a topic or a subscription. The ARN of another account or region names no row.
fn id_in<'a>(scope: &Scope, text: &'a str) -> Result<&'a str, Error> {
    if !text.starts_with("arn:") {
        return Err(Error::invalid("Invalid parameter: specify the ARN of the topic or the subscription."));
    }
    Ok(text.strip_prefix(&arn(scope, "")).unwrap_or(text))
}

impl Resource for Topic {
    const KIND: &'static str = "sns:topic";
    const QUOTA: u32 = 1_000;

    fn id(&self) -> String {
        self.name.clone()
    }

    fn read_access(&self, view: &View<'_>) -> Result<Vec<Access>, Error> {
        Ok(vec![topic::access(view, &arn(view.scope(), &self.name))?.action("sns:GetTopicAttributes")])
    }
}

impl Resource for Subscription {
    const KIND: &'static str = "sns:subscription";
    const QUOTA: u32 = 5_000;

    fn id(&self) -> String {
        format!("{}:{}", self.topic, self.uuid)
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(Topic::key(&self.topic))]
    }

    fn read_access(&self, view: &View<'_>) -> Result<Vec<Access>, Error> {
        Ok(vec![
            topic::access(view, &arn(view.scope(), &self.topic))?.action("sns:GetSubscriptionAttributes"),
        ])
    }
}

impl Resource for SigningCertificate {
    const KIND: &'static str = "sns:signing-certificate";

    fn id(&self) -> String {
        crate::resource::DEFAULT.to_owned()
    }
}

impl Resource for AnnouncedAlarm {
    const KIND: &'static str = "sns:announced-alarm";

    fn id(&self) -> String {
        format!("{}:{}", self.topic, self.kind)
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(Topic::key(&self.topic))]
    }
}
