//! The attributes of topics and subscriptions that a caller can set.

use std::collections::BTreeMap;

use barque_aws_protocol::protocol::shorten;
use barque_policy::Document;
use barque_service_kit::recorded::Setting;
use barque_service_kit::{Error, Resource, View};
use serde_json::{Map, Value};

use crate::pattern::Pattern;
use crate::stored::{Subscription, Topic};

/// Maximum size of a value. It is AWS's limit for a topic's policy.
const VALUE_BYTES_MAX: usize = 30 << 10;
const FEEDBACK_PROTOCOLS: [&str; 5] = ["Application", "Firehose", "HTTP", "Lambda", "SQS"];
const FEEDBACK_SETTINGS: [&str; 3] =
    ["FailureFeedbackRoleArn", "SuccessFeedbackRoleArn", "SuccessFeedbackSampleRate"];
/// The other attributes that are only recorded, with what Barque does instead.
const RECORDED: [(&str, &str); 3] = [
    ("DeliveryPolicy", "Failed deliveries are retried with backoff for up to a day."),
    ("SignatureVersion", "Messages are signed with SHA-256, as in signature version 2."),
    ("TracingConfig", "Messages are not traced."),
];

type Attributes = BTreeMap<String, String>;

/// Sets an attribute of a topic. An empty value restores the default.
pub(super) fn set_on_topic(topic: &mut Topic, name: &str, value: &str) -> Result<(), Error> {
    check_size(name, value)?;

    let is_default = value.is_empty();
    let problem = match name {
        "DisplayName" => (value.chars().count() > 100 || value.contains(char::is_control))
            .then(|| "it must have at most 100 characters, and no control characters".to_owned()),
        "Policy" if is_default => None,
        "Policy" => Document::parse_resource_policy(value).err().map(|malformed| malformed.to_string()),
        "FifoTopic" | "ContentBasedDeduplication" => {
            (!is_default && value != "false").then(|| "FIFO topics are not supported".to_owned())
        }
        "KmsMasterKeyId" => (!is_default && value != "alias/aws/sns").then(|| {
            "there is no KMS, so use alias/aws/sns, which stands for the masters' own keys".to_owned()
        }),
        _ if recorded(name).is_some() => None,
        _ => Some("topics of this server do not support it".to_owned()),
    };
    store(&mut topic.attributes, name, value, problem)
}

/// Sets an attribute of a subscription. An empty value restores the default.
pub(super) fn set_on_subscription(
    subscription: &mut Subscription,
    name: &str,
    value: &str,
) -> Result<(), Error> {
    check_size(name, value)?;

    let is_empty_object = serde_json::from_str::<Map<String, Value>>(value).is_ok_and(|map| map.is_empty());
    let value = if is_empty_object { "" } else { value };
    let one_of = |allowed: [&str; 2]| {
        (!value.is_empty() && !allowed.contains(&value))
            .then(|| format!("it must be {}", allowed.join(" or ")))
    };

    let problem = match name {
        "RawMessageDelivery" if value == "true" && !subscription.protocol.starts_with("http") => {
            Some("only http and https subscriptions support it".to_owned())
        }
        "RawMessageDelivery" => one_of(["true", "false"]),
        "FilterPolicyScope" => one_of(["MessageAttributes", "MessageBody"]),
        "FilterPolicy" | "RedrivePolicy" | "SubscriptionRoleArn" if value.is_empty() => None,
        "FilterPolicy" => Pattern::parse(value).err().map(|error| error.to_string()),
        "RedrivePolicy" => Some("there is no SQS to hold dead letters".to_owned()),
        "DeliveryPolicy" => None,
        _ => Some("subscriptions of this server do not support it".to_owned()),
    };
    store(&mut subscription.attributes, name, value, problem)
}

fn check_size(name: &str, value: &str) -> Result<(), Error> {
    if value.len() <= VALUE_BYTES_MAX {
        return Ok(());
    }
    Err(invalid(name, &format!("it exceeds {VALUE_BYTES_MAX} bytes")))
}

fn store(attributes: &mut Attributes, name: &str, value: &str, problem: Option<String>) -> Result<(), Error> {
    if let Some(problem) = problem {
        return Err(invalid(name, &problem));
    }

    if value.is_empty() {
        attributes.remove(name);
    } else {
        attributes.insert(name.to_owned(), value.to_owned());
    }
    Ok(())
}

fn invalid(name: &str, problem: &str) -> Error {
    let problem = problem.trim_end_matches('.');
    Error::invalid(format!("Invalid parameter: the attribute {} cannot be set: {problem}.", shorten(name)))
}

/// Returns the name under which an attribute that is only recorded is listed, and what Barque does instead.
fn recorded(name: &str) -> Option<(&'static str, &'static str)> {
    let feedback = FEEDBACK_PROTOCOLS.into_iter().find_map(|protocol| name.strip_prefix(protocol));
    if feedback.is_some_and(|setting| FEEDBACK_SETTINGS.contains(&setting)) {
        return Some((
            "Feedback",
            "Deliveries are not logged. A subscription's attributes show its latest outcomes.",
        ));
    }

    RECORDED.into_iter().find(|(known, _)| *known == name)
}

/// Lists the attributes that are only recorded.
pub(super) fn recorded_settings(view: &View<'_>) -> Result<Vec<Setting>, Error> {
    let mut settings = Vec::new();
    let mut add = |kind, id: String, attributes: &Attributes| {
        // Terraform sets every sample rate, to 0 by default.
        for (name, _) in attributes.iter().filter(|(_, value)| *value != "0") {
            let setting = |(name, consequence)| Setting { kind, id: id.clone(), name, consequence };
            settings.extend(recorded(name).map(setting));
        }
    };

    for topic in view.list::<Topic>("", None) {
        let topic = topic?;
        add(Topic::KIND, topic.id(), &topic.attributes);
    }
    for subscription in view.list::<Subscription>("", None) {
        let subscription = subscription?;
        add(Subscription::KIND, subscription.id(), &subscription.attributes);
    }
    Ok(settings)
}
