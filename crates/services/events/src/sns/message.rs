//! A message as it waits in the queues, and as an endpoint receives it.

use std::collections::BTreeMap;

use barque_aws_protocol::shape::Blob;
use barque_context::MasterContext;
use barque_outbox::format_time;
use barque_service_kit::{Resource, Transaction};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::arn;
use crate::pattern::Pattern;
use crate::stored::Subscription;

const API_VERSION: &str = "2010-03-31";
/// The key of the text for the protocols that have none of their own.
pub(super) const DEFAULT: &str = "default";

/// A message attribute, in the form of the JSON envelope.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Attribute {
    pub(super) r#type: String,
    /// The text, or the bytes in Base64.
    pub(super) value: String,
}

/// The payload of a delivery to a subscription.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Message {
    pub(crate) id: String,
    pub(crate) published_at_ms: u64,
    pub(crate) subject: Option<String>,
    /// Whether the message asks the endpoint to confirm its subscription.
    pub(crate) is_confirmation: bool,
    /// The text for each protocol, and for [`DEFAULT`].
    pub(super) texts: BTreeMap<String, String>,
    pub(super) attributes: BTreeMap<String, Attribute>,
}

impl Message {
    /// Returns the first message to a new subscription.
    pub(super) fn first(tx: &mut Transaction<'_>, subscription: &Subscription) -> Self {
        let topic_arn = arn(tx.scope(), &subscription.topic);
        let is_confirmation = !subscription.is_confirmed();
        let text = if is_confirmation {
            format!("This address is to receive the messages of the topic {topic_arn}, once you confirm it.")
        } else {
            format!("This address now receives the messages of the topic {topic_arn}.")
        };

        Self {
            id: tx.uuid(),
            published_at_ms: tx.now().0,
            subject: Some(
                if is_confirmation { "Confirm your subscription" } else { "Subscribed" }.to_owned(),
            ),
            is_confirmation,
            texts: BTreeMap::from([(DEFAULT.to_owned(), text)]),
            attributes: BTreeMap::new(),
        }
    }

    /// Returns the value of `Type` in the envelope.
    pub(crate) const fn type_name(&self) -> &'static str {
        if self.is_confirmation { "SubscriptionConfirmation" } else { "Notification" }
    }

    pub(crate) fn text(&self, protocol: &str) -> &str {
        self.texts.get(protocol).or_else(|| self.texts.get(DEFAULT)).map_or("", String::as_str)
    }

    /// Returns whether a subscription is confirmed, and its filter policy accepts the message.
    pub(super) fn is_for(&self, subscription: &Subscription) -> bool {
        let policy = subscription.attribute("FilterPolicy");
        if !subscription.is_confirmed() || policy.is_empty() {
            return subscription.is_confirmed();
        }

        let document = if subscription.attribute("FilterPolicyScope") == "MessageBody" {
            serde_json::from_str(self.text(&subscription.protocol)).unwrap_or_default()
        } else {
            let values =
                self.attributes.iter().filter_map(|(name, it)| Some((name.clone(), it.to_filtered()?)));
            Value::Object(values.collect())
        };
        Pattern::parse(policy).and_then(|pattern| pattern.matches(&document)) == Ok(true)
    }

    /// Returns the JSON envelope without its signature. `token` is the subscription's confirmation token.
    pub(crate) fn envelope(&self, master: &MasterContext, subscription: &Subscription, token: &str) -> Value {
        let topic_arn = arn(master.scope(), &subscription.topic);
        let api_url = format!("{}://{}", subscription.api_scheme, master.registry_address());
        let mut envelope = json!({
            "Type": self.type_name(),
            "MessageId": self.id,
            "TopicArn": topic_arn,
            "Message": self.text(&subscription.protocol),
            "Timestamp": format_time(self.published_at_ms),
            "SignatureVersion": "2",
            "SigningCertURL": format!("{api_url}{}", super::signing::CERTIFICATE_PATH),
        });

        if self.is_confirmation {
            envelope["Token"] = token.into();
            envelope["SubscribeURL"] =
                format!("{api_url}/?Action=ConfirmSubscription&Version={API_VERSION}&TopicArn={topic_arn}&Token={token}").into();
            return envelope;
        }

        let subscription_arn = arn(master.scope(), &subscription.id());
        envelope["UnsubscribeURL"] =
            format!("{api_url}/?Action=Unsubscribe&Version={API_VERSION}&SubscriptionArn={subscription_arn}")
                .into();
        if let Some(subject) = &self.subject {
            envelope["Subject"] = subject.as_str().into();
        }
        if !self.attributes.is_empty() {
            envelope["MessageAttributes"] = json!(self.attributes);
        }
        envelope
    }
}

impl Attribute {
    pub(super) fn binary(r#type: String, bytes: &Blob) -> Self {
        Self { r#type, value: bytes.to_base64() }
    }

    /// Returns the value that filter policies compare, or `None` if it is binary or malformed.
    pub(super) fn to_filtered(&self) -> Option<Value> {
        match self.r#type.split('.').next() {
            _ if self.r#type == "String.Array" => {
                serde_json::from_str(&self.value).ok().filter(Value::is_array)
            }
            Some("String") => Some(self.value.as_str().into()),
            Some("Number") => serde_json::Number::from_f64(self.value.parse().ok()?).map(Value::Number),
            _ => None,
        }
    }
}
