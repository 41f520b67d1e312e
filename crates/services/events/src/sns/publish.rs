//! `Publish`. The receiving master responds once a delivery for each subscription is committed.

use std::collections::BTreeMap;

use barque_aws_protocol::protocol::shorten;
use barque_context::{Consistency, MasterContext};
use barque_outbox::{Authority, Payload, Retry, Target, admit, deliver};
use barque_service_kit::{
    Access, Action, Context, Error, Resource, StoreError, Transaction, View, read, transact,
};
use serde_json::{Map, Value};

use super::message::{Attribute, DEFAULT, Message};
use super::shapes::{MessageAttributeValue, PublishInput, PublishResponse, op};
use super::{SERVICE, arn, subscription, topic};
use crate::report::{Outcome, Reporter};
use crate::resource::uuid;
use crate::stored::Subscription;

/// Maximum size of a message with its attributes.
const MESSAGE_BYTES_MAX: usize = 256 << 10;
const ATTRIBUTES_MAX: usize = 100;
const SUBJECT_LENGTH_MAX: usize = 100;
/// Retries last for a day, at the dispatcher's longest backoff.
const RETRY: Retry = Retry { attempts_max: 600, age_ms_max: 24 * 3_600_000, function_errors_max: 2 };

/// The names of the queues that had no room for a message.
pub(super) type FullQueues = Vec<String>;

pub(super) struct Publish;

fn topic_arn(input: &PublishInput) -> Result<&str, Error> {
    match (&input.topic_arn, &input.target_arn) {
        (Some(arn), None) | (None, Some(arn)) => Ok(arn),
        _ => Err(Error::invalid("Invalid parameter: specify either TopicArn or TargetArn.")),
    }
}

impl Action<op::Publish> for Publish {
    const FIELDS: &'static [&'static str] =
        &["TopicArn", "TargetArn", "Subject", "Message", "MessageStructure=json", "MessageAttributes"];
    const IS_AUDITED: bool = false;

    fn access(view: &View<'_>, input: &PublishInput) -> Result<Vec<Access>, Error> {
        Ok(vec![topic::access(view, topic_arn(input)?)?])
    }

    async fn run(&self, context: &Context, input: &PublishInput) -> Result<PublishResponse, Error> {
        let master = &context.master;
        let message = parse(input, master.replica().now().0)?;
        let subscriptions = read(master, Consistency::Linearizable, |view| {
            Ok::<_, Error>(subscription::of_topic(view, &topic::find(view, topic_arn(input)?)?.name))
        })
        .await?;

        let bytes = serde_json::to_vec(&message).unwrap_or_default();
        let mut recipients = Vec::new();
        for subscription in subscriptions.iter().filter(|subscription| message.is_for(subscription)) {
            if admit(master, &queue_name(subscription), bytes.len()).await? {
                recipients.push(&subscription.value);
            } else {
                report_dropped(master, &[queue_name(subscription)]);
            }
            tokio::task::coop::consume_budget().await;
        }

        if !recipients.is_empty() {
            let payload = Payload::store(master, bytes).await?;
            let caller = barque_context::Caller { principal: context.caller.arn.clone() };
            let full_queues =
                transact(master, &caller, |tx| queue(tx, recipients.iter().copied(), &payload)).await?;
            report_dropped(master, &full_queues);
        }
        Ok(PublishResponse { message_id: Some(message.id), sequence_number: None })
    }
}

fn queue_name(subscription: &Subscription) -> String {
    Subscription::key(&subscription.id()).to_string()
}

/// Records a failure for each subscription that has lost a message.
pub(super) fn report_dropped(master: &MasterContext, full_queues: &[String]) {
    let cause = "The message was dropped, because the subscription's queue is full.";
    full_queues.iter().for_each(|queue| Reporter::record(master, queue, Outcome::Failed(cause)));
}

/// Queues a delivery for each subscription whose queue has room.
fn queue<'a>(
    tx: &mut Transaction<'_>,
    subscriptions: impl IntoIterator<Item = &'a Subscription>,
    payload: &Payload,
) -> Result<FullQueues, StoreError> {
    let mut full_queues = Vec::new();
    for subscription in subscriptions {
        let target = Target {
            arn: arn(tx.scope(), &subscription.id()),
            queue: queue_name(subscription),
            authority: Authority::Service { name: SERVICE, source_arn: arn(tx.scope(), &subscription.topic) },
            retry: RETRY,
            parameters: String::new(),
            delay_ms: 0,
        };
        if !deliver(tx, &target, payload)? {
            full_queues.push(target.queue);
        }
    }
    Ok(full_queues)
}

/// Like [`queue`], for a message that Barque has written, which is always small enough for the log.
pub(super) fn queue_inline<'a>(
    tx: &mut Transaction<'_>,
    subscriptions: impl IntoIterator<Item = &'a Subscription>,
    message: &Message,
) -> Result<FullQueues, StoreError> {
    let payload = serde_json::to_vec(message).ok().and_then(Payload::inline);
    payload.map_or(Ok(Vec::new()), |payload| queue(tx, subscriptions, &payload))
}

fn parse(input: &PublishInput, now_ms: u64) -> Result<Message, Error> {
    let invalid = |problem: &str| Error::invalid(format!("Invalid parameter: {problem}."));
    let attributes = input.message_attributes.iter().flatten();
    let attributes = attributes.map(|(name, value)| Ok((name.clone(), parse_attribute(name, value)?)));
    let attributes: BTreeMap<_, _> = attributes.collect::<Result<_, Error>>()?;

    let attribute_bytes = attributes.iter().map(|(name, it)| name.len() + it.r#type.len() + it.value.len());
    if input.message.is_empty() || input.message.len() + attribute_bytes.sum::<usize>() > MESSAGE_BYTES_MAX {
        return Err(invalid("a message with its attributes must have 1 to 262,144 bytes"));
    }
    if attributes.len() > ATTRIBUTES_MAX {
        return Err(invalid("a message can have at most 100 attributes"));
    }

    let is_line = |text: &str| {
        (1..=SUBJECT_LENGTH_MAX).contains(&text.chars().count()) && !text.contains(char::is_control)
    };
    if !input.subject.as_deref().is_none_or(is_line) {
        return Err(invalid("the Subject must have 1 to 100 characters, and no control characters"));
    }

    let mut texts = BTreeMap::from([(DEFAULT.to_owned(), input.message.clone())]);
    if input.message_structure.is_some() {
        let members: Map<String, Value> = serde_json::from_str(&input.message).unwrap_or_default();
        texts =
            members.into_iter().filter_map(|(key, text)| Some((key, text.as_str()?.to_owned()))).collect();
    }
    if !texts.contains_key(DEFAULT) {
        return Err(invalid(
            "with MessageStructure, the Message must be a JSON object with the string \"default\"",
        ));
    }

    let subject = input.subject.clone();
    Ok(Message { id: uuid(), published_at_ms: now_ms, subject, is_confirmation: false, texts, attributes })
}

fn parse_attribute(name: &str, given: &MessageAttributeValue) -> Result<Attribute, Error> {
    let r#type = given.data_type.clone();
    let attribute = match (&given.string_value, &given.binary_value) {
        (None, Some(bytes)) => r#type.starts_with("Binary").then(|| Attribute::binary(r#type, bytes)),
        (Some(text), None) => {
            Some(Attribute { r#type, value: text.clone() }).filter(|it| it.to_filtered().is_some())
        }
        _ => None,
    };

    attribute.ok_or_else(|| {
        Error::invalid(format!(
            "Invalid parameter: the message attribute {} needs a value of its type, which is String, String.Array, \
             Number or Binary.",
            shorten(name)
        ))
    })
}
