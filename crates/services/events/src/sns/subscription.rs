//! Subscriptions and their confirmation.

use std::collections::BTreeMap;

use barque_aws_protocol::shape::Empty;
use barque_outbox::format_time;
use barque_service_kit::control::decodable;
use barque_service_kit::{
    Access, Action, Caller, Context, Error, Mutation, Page, Query, Resource, StoreError, Stored, Transaction,
    View, transact,
};
use percent_encoding::percent_decode_str;
use reqwest::Url;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::message::Message;
use super::shapes::{self, code, op};
use super::{PAGE_SIZE, arn, attributes, id_in, publish, topic};
use crate::stored::{Subscription, TargetStatus};
use crate::target::definition::TargetKind;

/// Maximum number of subscriptions of a topic. The deliveries of one message must fit in a log entry.
const SUBSCRIPTIONS_MAX: usize = 50;
const ENDPOINT_BYTES_MAX: usize = 2048;
/// The lifetime of a confirmation token on AWS.
const TOKEN_LIFETIME_MS: u64 = 48 * 3_600_000;
/// The least time between two requests to confirm a subscription.
const RESEND_INTERVAL_MS: u64 = 300_000;
/// The attribute of `Subscribe` that skips the confirmation. It requires `barque:ConfirmSubscription`.
const CONFIRMED: &str = "barque:Confirmed";

/// The secret value of a subscription.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Secret {
    /// The token that confirms the subscription.
    pub(crate) token: String,
    /// The password for HTTP basic authentication.
    pub(crate) password: Option<String>,
}

impl Secret {
    pub(crate) fn of(view: &View<'_>, subscription: &Stored<Subscription>) -> Result<Self, StoreError> {
        let opened = subscription.secret.as_ref().map(|sealed| view.open(sealed)).transpose()?;
        Ok(opened.and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default())
    }
}

impl Subscription {
    pub(crate) const fn is_confirmed(&self) -> bool {
        self.pending_until_ms == 0
    }

    pub(crate) fn attribute(&self, name: &str) -> &str {
        self.attributes.get(name).map_or("", String::as_str)
    }
}

/// Returns the subscriptions of a topic. One that cannot be decoded is omitted, so that it silences no other.
pub(super) fn of_topic(view: &View<'_>, name: &str) -> Vec<Stored<Subscription>> {
    view.list::<Subscription>(&format!("{name}:"), None).filter_map(decodable).collect()
}

fn find(view: &View<'_>, text: &str) -> Result<Subscription, Error> {
    let found = view.get::<Subscription>(id_in(view.scope(), text)?)?;
    found.map(|found| found.value).ok_or_else(|| Error::new(code::NOT_FOUND, "Subscription does not exist"))
}

/// Returns the endpoint as it is stored, and the password that a URL contains.
fn parse_endpoint(view: &View<'_>, protocol: &str, text: &str) -> Result<(String, Option<String>), Error> {
    let invalid =
        |expected: &str| Error::invalid(format!("Invalid parameter: the Endpoint must be {expected}."));
    let without_password = |is_valid: bool, expected| match is_valid {
        true => Ok((text.to_owned(), None)),
        false => Err(invalid(expected)),
    };
    if text.len() > ENDPOINT_BYTES_MAX {
        return Err(invalid(&format!("at most {ENDPOINT_BYTES_MAX} bytes long")));
    }

    match protocol {
        "email" | "email-json" => without_password(text.parse::<lettre::Address>().is_ok(), "a mail address"),
        "lambda" => without_password(
            TargetKind::of(view.scope(), text) == Some(TargetKind::Function),
            "the ARN of a function of this account and region",
        ),
        "http" | "https" => {
            let url = Url::parse(text).ok().filter(|url| url.scheme() == protocol);
            let mut url = url.ok_or_else(|| invalid(&format!("a URL that begins with {protocol}://")))?;
            let Some(password) = url.password() else { return Ok((text.to_owned(), None)) };
            let password = percent_decode_str(password).decode_utf8_lossy().into_owned();

            if protocol == "http" || url.set_password(Some("****")).is_err() {
                return Err(invalid("an HTTPS URL, because it contains a password"));
            }
            Ok((url.into(), Some(password)))
        }
        _ => Err(Error::invalid(
            "Invalid parameter: this server supports the protocols email, email-json, http, https and lambda.",
        )),
    }
}

fn skips_confirmation(input: &shapes::SubscribeInput) -> bool {
    input.attributes.iter().flatten().any(|(name, value)| name == CONFIRMED && value == "true")
}

pub(super) struct Subscribe;

impl Action<op::Subscribe> for Subscribe {
    const FIELDS: &'static [&'static str] =
        &["TopicArn", "Protocol", "Endpoint", "Attributes", "ReturnSubscriptionArn"];

    fn access(view: &View<'_>, input: &shapes::SubscribeInput) -> Result<Vec<Access>, Error> {
        let access = topic::access(view, &input.topic_arn)?
            .key("sns:Protocol", &input.protocol)
            .key("sns:Endpoint", input.endpoint.as_deref().unwrap_or_default());
        let confirmation =
            skips_confirmation(input).then(|| Access::default().action("barque:ConfirmSubscription"));

        Ok([access].into_iter().chain(confirmation).collect())
    }

    async fn run(
        &self,
        context: &Context,
        input: &shapes::SubscribeInput,
    ) -> Result<shapes::SubscribeResponse, Error> {
        let api_scheme = if context.requester.is_tls { "https" } else { "http" };
        let caller = barque_context::Caller { principal: context.caller.arn.clone() };
        let subscription = transact(&context.master, &caller, |tx| subscribe(tx, input, api_scheme)).await?;

        let subscription_arn = if subscription.is_confirmed() || input.return_subscription_arn == Some(true) {
            arn(context.master.scope(), &subscription.id())
        } else {
            "pending confirmation".to_owned()
        };
        Ok(shapes::SubscribeResponse { subscription_arn: Some(subscription_arn) })
    }
}

/// Creates a subscription, or renews the token of a pending one, and queues the first message to its endpoint.
fn subscribe(
    tx: &mut Transaction<'_>,
    input: &shapes::SubscribeInput,
    api_scheme: &str,
) -> Result<Subscription, Error> {
    let topic = topic::find(tx, &input.topic_arn)?;
    let (endpoint, password) =
        parse_endpoint(tx, &input.protocol, input.endpoint.as_deref().unwrap_or_default())?;
    let now_ms = tx.now().0;

    let is_confirmed = input.protocol == "lambda" || skips_confirmation(input);
    let mut subscription = Subscription {
        topic: topic.name,
        uuid: tx.uuid(),
        protocol: input.protocol.clone(),
        endpoint,
        attributes: BTreeMap::new(),
        pending_until_ms: if is_confirmed { 0 } else { now_ms + TOKEN_LIFETIME_MS },
        api_scheme: api_scheme.to_owned(),
    };
    for (name, value) in input.attributes.iter().flatten().filter(|(name, _)| *name != CONFIRMED) {
        attributes::set_on_subscription(&mut subscription, name, value)?;
    }

    let mut secret = Secret { token: tx.random_string(b"0123456789abcdef", 64), password };
    if let Some(existing) = make_room(tx, &subscription)? {
        let old = Secret::of(tx, &existing)?;
        let has_attribute = |(name, value): (&String, &String)| existing.attribute(name) == value;
        if !subscription.attributes.iter().all(has_attribute) || old.password != secret.password {
            return Err(Error::invalid(
                "Invalid parameter: the subscription already exists with different attributes.",
            ));
        }
        let was_sent_recently =
            subscription.pending_until_ms < existing.pending_until_ms + RESEND_INTERVAL_MS;
        if (existing.is_confirmed() || was_sent_recently) && !skips_confirmation(input) {
            return Ok(existing.value);
        }

        subscription = Subscription { pending_until_ms: subscription.pending_until_ms, ..existing.value };
        secret = old;
    }

    tx.put(&subscription)?;
    tx.set_secret::<Subscription>(&subscription.id(), serde_json::to_vec(&secret).ok().as_deref())?;
    if subscription.protocol != "lambda" {
        let message = Message::first(tx, &subscription);
        publish::queue_inline(tx, [&subscription], &message)?;
    }
    Ok(subscription)
}

/// Deletes the topic's expired subscriptions. Returns the one that `new` duplicates, or fails if there is no room.
fn make_room(tx: &mut Transaction<'_>, new: &Subscription) -> Result<Option<Stored<Subscription>>, Error> {
    let mut count = 0;
    for other in of_topic(tx, &new.topic) {
        if !other.is_confirmed() && other.pending_until_ms <= tx.now().0 {
            tx.delete::<Subscription>(&other.id())?;
        } else if other.protocol == new.protocol && other.endpoint == new.endpoint {
            return Ok(Some(other));
        } else {
            count += 1;
        }
    }

    if count >= SUBSCRIPTIONS_MAX {
        let message = format!("A topic can have at most {SUBSCRIPTIONS_MAX} subscriptions.");
        return Err(Error::new(code::SUBSCRIPTION_LIMIT_EXCEEDED, message));
    }
    Ok(None)
}

/// `ConfirmSubscription`. The token is the credential, as in the URL that an endpoint receives.
pub(super) struct Confirm;

impl Action<op::ConfirmSubscription> for Confirm {
    // Unsubscribing always requires a signature.
    const FIELDS: &'static [&'static str] = &["TopicArn", "Token", "AuthenticateOnUnsubscribe"];
    const REQUIRES_PERMISSION: bool = false;
    const REQUIRES_SIGNATURE: bool = false;

    async fn run(
        &self,
        context: &Context,
        input: &shapes::ConfirmSubscriptionInput,
    ) -> Result<shapes::ConfirmSubscriptionResponse, Error> {
        let caller = barque_context::Caller { principal: context.caller.arn.clone() };
        transact(&context.master, &caller, |tx| {
            for stored in of_topic(tx, id_in(tx.scope(), &input.topic_arn)?) {
                // Comparing digests reveals nothing about the token through timing.
                let has_token =
                    Sha256::digest(Secret::of(tx, &stored)?.token) == Sha256::digest(&input.token);
                if has_token && (stored.is_confirmed() || tx.now().0 < stored.pending_until_ms) {
                    let subscription_arn = Some(arn(tx.scope(), &stored.id()));
                    tx.put(&Subscription { pending_until_ms: 0, ..stored.value })?;
                    return Ok(shapes::ConfirmSubscriptionResponse { subscription_arn });
                }
            }
            Err(Error::invalid(
                "Invalid parameter: the token is unknown or has expired. Subscribe again for a new one.",
            ))
        })
        .await
    }
}

impl Mutation for op::SetSubscriptionAttributes {
    const FIELDS: &'static [&'static str] = &["SubscriptionArn", "AttributeName", "AttributeValue"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![topic::access(view, &input.subscription_arn)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let mut subscription = find(tx, &input.subscription_arn)?;
        let value = input.attribute_value.as_deref().unwrap_or_default();

        attributes::set_on_subscription(&mut subscription, &input.attribute_name, value)?;
        tx.put(&subscription)?;
        Ok(Empty {})
    }
}

impl Mutation for op::Unsubscribe {
    const FIELDS: &'static [&'static str] = &["SubscriptionArn"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![topic::access(view, &input.subscription_arn)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        tx.delete::<Subscription>(id_in(tx.scope(), &input.subscription_arn)?)?;
        Ok(Empty {})
    }
}

impl Query for op::GetSubscriptionAttributes {
    const FIELDS: &'static [&'static str] = &["SubscriptionArn"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![topic::access(view, &input.subscription_arn)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let subscription = find(view, &input.subscription_arn)?;
        let status = view.get::<TargetStatus>(&Subscription::key(&subscription.id()).to_string())?;
        let status = status.map(|status| status.value).unwrap_or_default();
        let time = |at_ms| if at_ms == 0 { String::new() } else { format_time(at_ms) };
        let has_filter = !subscription.attribute("FilterPolicy").is_empty();

        let defaults = [
            ("ConfirmationWasAuthenticated", subscription.is_confirmed().to_string()),
            ("Endpoint", subscription.endpoint.clone()),
            ("FilterPolicyScope", if has_filter { "MessageAttributes" } else { "" }.to_owned()),
            ("Owner", view.scope().account.clone()),
            ("PendingConfirmation", (!subscription.is_confirmed()).to_string()),
            ("Protocol", subscription.protocol.clone()),
            ("RawMessageDelivery", false.to_string()),
            ("SubscriptionArn", input.subscription_arn.clone()),
            ("TopicArn", arn(view.scope(), &subscription.topic)),
            ("barque:LastFailure", status.last_failure),
            ("barque:LastFailureAt", time(status.last_failure_at_ms)),
            ("barque:LastSuccessAt", time(status.last_success_at_ms)),
        ];
        let defaults = defaults.into_iter().filter(|(_, value)| !value.is_empty());
        let attributes =
            defaults.map(|(name, value)| (name.to_owned(), value)).chain(subscription.attributes);
        Ok(shapes::GetSubscriptionAttributesResponse { attributes: Some(attributes.collect()) })
    }
}

/// Returns a page of the subscriptions whose IDs start with `prefix`.
fn list(
    view: &View<'_>,
    prefix: &str,
    token: Option<&str>,
) -> Result<(Vec<shapes::Subscription>, Option<String>), Error> {
    let scope = view.scope();
    let page = Page::new("subscriptions", token, PAGE_SIZE)?;

    page.collect(view.list::<Subscription>(prefix, page.after()), |subscription| {
        let subscription_arn = if subscription.is_confirmed() {
            arn(scope, &subscription.id())
        } else {
            "PendingConfirmation".to_owned()
        };
        Ok(Some(shapes::Subscription {
            endpoint: Some(subscription.endpoint.clone()),
            owner: Some(scope.account.clone()),
            protocol: Some(subscription.protocol.clone()),
            subscription_arn: Some(subscription_arn),
            topic_arn: Some(arn(scope, &subscription.topic)),
        }))
    })
}

impl Query for op::ListSubscriptions {
    const FIELDS: &'static [&'static str] = &["NextToken"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let (subscriptions, next_token) = list(view, "", input.next_token.as_deref())?;
        Ok(shapes::ListSubscriptionsResponse { subscriptions: Some(subscriptions), next_token })
    }
}

impl Query for op::ListSubscriptionsByTopic {
    const FIELDS: &'static [&'static str] = &["TopicArn", "NextToken"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![topic::access(view, &input.topic_arn)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let prefix = format!("{}:", topic::find(view, &input.topic_arn)?.name);
        let (subscriptions, next_token) = list(view, &prefix, input.next_token.as_deref())?;
        Ok(shapes::ListSubscriptionsByTopicResponse { subscriptions: Some(subscriptions), next_token })
    }
}
