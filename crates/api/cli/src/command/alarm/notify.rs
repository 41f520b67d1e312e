//! `barque alarm notify`: the subscriptions of the topic that receives Barque's health alarms.

use crate::error::Error;
use crate::invoke::{Invoker, print_document, text};
use crate::output::{Output, table};
use crate::wait::{self, Progress};
use serde_json::{Value, json};
use url::Url;

const TOPIC: &str = "barque-health";
/// The tag with which a topic receives the health alarms.
const TAG: &str = "barque:health-alarms";
const LAST_SUCCESS_AT: &str = "barque:LastSuccessAt";
const LAST_FAILURE_AT: &str = "barque:LastFailureAt";
const LAST_FAILURE: &str = "barque:LastFailure";
/// Longer than the masters wait for a mail relay.
const DELIVERY_TIMEOUT_S: u64 = 45;

pub(super) async fn run(
    invoker: &Invoker,
    address: Option<&str>,
    removes: bool,
    output: Output,
) -> Result<(), Error> {
    match address {
        Some(address) if removes => unsubscribe(invoker, address).await?,
        Some(address) => subscribe(invoker, address, output.is_json()).await?,
        None => {}
    }

    let subscriptions = list(invoker).await?;
    print_document(output, &json!({"subscriptions": subscriptions}), |_| {
        let rows = subscriptions.iter().map(|attributes| {
            let problem = problem(attributes).unwrap_or_default();
            vec![text(&attributes["Endpoint"]), text(&attributes[LAST_SUCCESS_AT]), problem]
        });
        table(&["address", "last delivery", "problem"], rows)
    })
}

/// Returns why the last delivery to a subscription failed, if it did.
pub(crate) fn problem(attributes: &Value) -> Option<String> {
    let has_failed = text(&attributes[LAST_FAILURE_AT]) > text(&attributes[LAST_SUCCESS_AT]);
    has_failed.then(|| text(&attributes[LAST_FAILURE]))
}

async fn attributes(invoker: &Invoker, arn: &Value) -> Result<Value, Error> {
    let mut described =
        invoker.call("sns:GetSubscriptionAttributes", json!({"SubscriptionArn": arn})).await?;
    Ok(described["Attributes"].take())
}

/// Returns the attributes of the confirmed subscriptions of all topics that receive health alarms.
pub(crate) async fn list(invoker: &Invoker) -> Result<Vec<Value>, Error> {
    let mut found = Vec::new();
    for topic in invoker.list("sns:ListTopics", json!({}), ("Topics", "NextToken")).await? {
        let tags = invoker.call("sns:ListTagsForResource", json!({"ResourceArn": topic["TopicArn"]})).await?;
        if !tags["Tags"].as_array().into_iter().flatten().any(|tag| tag["Key"] == TAG) {
            continue;
        }

        for subscription in
            invoker.list("sns:ListSubscriptionsByTopic", topic, ("Subscriptions", "NextToken")).await?
        {
            let arn = &subscription["SubscriptionArn"];
            if text(arn).starts_with("arn:") {
                found.push(attributes(invoker, arn).await?);
            }
        }
    }
    Ok(found)
}

/// Subscribes an address without a confirmation, and waits for the outcome of its first message.
async fn subscribe(invoker: &Invoker, address: &str, is_quiet: bool) -> Result<(), Error> {
    let before = list(invoker).await?;
    let topic = invoker.call("sns:CreateTopic", json!({"Name": TOPIC})).await?["TopicArn"].take();
    invoker
        .call("sns:TagResource", json!({"ResourceArn": topic, "Tags": [{"Key": TAG, "Value": "true"}]}))
        .await?;

    let protocol = address.split_once("://").map_or("email", |(scheme, _)| scheme);
    let input = json!({"TopicArn": topic, "Protocol": protocol, "Endpoint": address, "Attributes": {"barque:Confirmed": "true"}});
    let arn = invoker.call("sns:Subscribe", input).await?["SubscriptionArn"].take();
    let before = before.into_iter().find(|old| old["SubscriptionArn"] == arn).unwrap_or_default();

    wait::until(DELIVERY_TIMEOUT_S, is_quiet, async || {
        let now = attributes(invoker, &arn).await?;
        if now[LAST_SUCCESS_AT] != before[LAST_SUCCESS_AT] {
            return Ok(Progress::Reached(()));
        }
        if now[LAST_FAILURE_AT] != before[LAST_FAILURE_AT] {
            return Err(Error::NotReached(format!(
                "the address is subscribed, but the test message was not delivered: {} Correct that, and repeat this command.",
                text(&now[LAST_FAILURE])
            )));
        }
        Ok(Progress::NotYet("sending a test message".to_owned()))
    })
    .await
}

/// Normalizes a URL and masks its password, as SNS does if it has one. Any other address is returned as it is.
fn normalize(address: &str) -> String {
    let Ok(mut url) = Url::parse(address) else { return address.to_owned() };
    if url.password().is_some() {
        // This fails only for a URL without a host, which cannot have a password.
        let _ = url.set_password(Some("****"));
    }
    url.into()
}

async fn unsubscribe(invoker: &Invoker, address: &str) -> Result<(), Error> {
    let address = normalize(address);
    let subscription = list(invoker)
        .await?
        .into_iter()
        .find(|attributes| normalize(&text(&attributes["Endpoint"])) == address);
    let subscription = subscription.ok_or_else(|| {
        Error::Input(format!(
            "{address} does not receive health alarms: `barque alarm notify` lists the addresses"
        ))
    })?;

    invoker
        .call("sns:Unsubscribe", json!({"SubscriptionArn": subscription["SubscriptionArn"]}))
        .await
        .map(drop)
}
