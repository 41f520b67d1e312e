//! Delivers a message to the endpoint of an SNS subscription.

use barque_context::Consistency;
use barque_service_kit::{StoreError, read};
use percent_encoding::percent_decode_str;
use reqwest::header::{CONTENT_TYPE, USER_AGENT};
use reqwest::{Method, Url};
use serde_json::{Value, json};

use super::network::{self, to_failure};
use super::{Call, Failure, http, mail};
use crate::sns::message::Message;
use crate::sns::signing::sign;
use crate::sns::subscription::Secret;
use crate::stored::{Subscription, Topic};

/// AWS's timeout of a delivery over HTTP.
const TIMEOUT: std::time::Duration = std::time::Duration::from_secs(15);

pub(super) async fn deliver(call: &Call<'_>, id: &str) -> Result<(), Failure> {
    let found = read(call.master, Consistency::Stale, |view| {
        let Some(subscription) = view.get::<Subscription>(id)? else { return Ok::<_, StoreError>(None) };
        let topic = view.get::<Topic>(&subscription.topic)?.map(|topic| topic.value).unwrap_or_default();
        Ok(Some((topic, Secret::of(view, &subscription)?, subscription.value)))
    });
    let Some((topic, secret, subscription)) = found.await? else { return Ok(()) };

    let message: Message = serde_json::from_slice(&call.payload)
        .map_err(|error| Failure::permanent(format!("The message cannot be decoded: {error}.")))?;
    let envelope = message.envelope(call.master, &subscription, &secret.token);

    let text = match subscription.protocol.as_str() {
        "email" => to_text(call, &envelope),
        "email-json" => format!("{:#}", sign(call.master, envelope).await?),
        "lambda" => {
            let event = to_event(call, sign(call.master, envelope).await?);
            return call.invoke_function(&subscription.endpoint, event.to_string().into_bytes()).await;
        }
        _ => return post(call, &subscription, secret.password, &message, envelope).await,
    };
    let sender_name = topic.attributes.get("DisplayName").cloned();
    mail::send(call.master, sender_name, &subscription.endpoint, &message, text).await
}

/// Returns the body of a mail.
fn to_text(call: &Call<'_>, envelope: &Value) -> String {
    let member = |name| envelope[name].as_str().unwrap_or_default();
    let footer = if envelope.get("Token").is_some() {
        format!(
            "Within 48 hours, open this address:\n{}\n\nOr run:\naws sns confirm-subscription --topic-arn {} --token {}",
            member("SubscribeURL"),
            member("TopicArn"),
            member("Token"),
        )
    } else {
        format!(
            "-- \nTo end these messages, run:\naws sns unsubscribe --subscription-arn {}",
            call.delivery.target_arn
        )
    };
    format!("{}\n\n{footer}\n", member("Message"))
}

/// Returns the event of a function, in which AWS spells two members differently and omits none.
fn to_event(call: &Call<'_>, mut envelope: Value) -> Value {
    if let Some(members) = envelope.as_object_mut() {
        for (old, new) in [("SigningCertURL", "SigningCertUrl"), ("UnsubscribeURL", "UnsubscribeUrl")] {
            let url = members.remove(old).unwrap_or_default();
            members.insert(new.to_owned(), url);
        }
        members.entry("Subject").or_insert(Value::Null);
        members.entry("MessageAttributes").or_insert(json!({}));
    }

    let record = json!({
        "EventSource": "aws:sns",
        "EventVersion": "1.0",
        "EventSubscriptionArn": call.delivery.target_arn,
        "Sns": envelope,
    });
    json!({"Records": [record]})
}

async fn post(
    call: &Call<'_>,
    subscription: &Subscription,
    password: Option<String>,
    message: &Message,
    envelope: Value,
) -> Result<(), Failure> {
    let mut url = Url::parse(&subscription.endpoint)
        .map_err(|error| Failure::permanent(format!("The endpoint is not a URL: {error}.")))?;
    let user = percent_decode_str(url.username()).decode_utf8_lossy().into_owned();

    // An HTTP URL always has a host, so its credentials can be removed.
    let _ = url.set_password(None).and_then(|()| url.set_username(""));

    let mut request = network::routable_request(call.master, Method::POST, url)
        .await?
        .timeout(TIMEOUT)
        .header(USER_AGENT, "Amazon Simple Notification Service Agent")
        .header(CONTENT_TYPE, "text/plain; charset=UTF-8")
        .header("x-amz-sns-message-type", message.type_name())
        .header("x-amz-sns-message-id", &message.id)
        .header("x-amz-sns-topic-arn", &call.delivery.source_arn);
    if !user.is_empty() || password.is_some() {
        request = request.basic_auth(user, password);
    }
    if !message.is_confirmation {
        request = request.header("x-amz-sns-subscription-arn", &call.delivery.target_arn);
    }

    let request = if subscription.attribute("RawMessageDelivery") == "true" && !message.is_confirmation {
        request.header("x-amz-sns-rawdelivery", "true").body(message.text(&subscription.protocol).to_owned())
    } else {
        request.body(sign(call.master, envelope).await?.to_string())
    };
    http::check_status("endpoint", &request.send().await.map_err(to_failure)?)
}
