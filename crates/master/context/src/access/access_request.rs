//! One question to the policies, and the condition keys that every call has.

use super::Requester;
use crate::error::OperationError;
use barque_model::{Scope, Timestamp};
use barque_policy::{ConditionValue, RequestContext};
use std::sync::Arc;

/// Maximum size of the resource and the condition keys of one access request; larger than any valid input.
const REQUEST_BYTES_MAX: usize = 128 << 10;

/// The condition keys that hold the ID of an EC2 resource, by the resource type in its ARN.
const EC2_ID_KEYS: [(&str, &str); 3] =
    [(":security-group/", "ec2:SecurityGroupID"), (":subnet/", "ec2:SubnetID"), (":vpc/", "ec2:VpcID")];

/// One action on one resource, to be evaluated against policies.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct AccessRequest {
    /// The action, such as `ecs:RunTask`.
    pub action: String,
    /// The resource ARN, or `None` if the action has no resource.
    pub resource: Option<String>,
    /// An alternative ARN of the same resource. A deny for either ARN denies the request; otherwise an allow
    /// for either is sufficient.
    pub alias: Option<String>,
    /// The ARN that a denial names, where the real one would reveal that the resource exists.
    pub shown_as: Option<String>,
    /// The condition keys other than those that every call has.
    pub keys: RequestContext,
    /// The JSON document of the resource's own policy.
    pub resource_policy: Option<String>,
    /// What the policies must say.
    pub requirement: Requirement,
}

/// What an [`AccessRequest`] requires of the policies.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Requirement {
    /// An `Allow`, and no `Deny`.
    #[default]
    Allow,
    /// No `Deny`. This applies to a resource that a call only refers to, for which AWS requires no permission.
    NoDeny,
    /// No `Deny` that lists the resource. A statement with `NotResource`, or one that also covers the call's own
    /// resource, which is the field, does not count: it is meant for the objects of the action.
    NoNamedDeny(Arc<str>),
}

impl AccessRequest {
    /// Requires an `Allow` for `action` on `resource`.
    #[must_use]
    pub fn new(action: &str, resource: Option<String>) -> Self {
        Self { action: action.to_owned(), resource, ..Self::default() }
    }

    /// Adds the condition keys `facts`, and those that follow from the action and the resource.
    pub(super) fn complete(&mut self, facts: &RequestContext) -> Result<(), OperationError> {
        let length = |(key, value): (&String, &ConditionValue)| {
            key.len() + value.texts().iter().map(String::len).sum::<usize>()
        };
        let arn_bytes: usize = self.resource.iter().chain(&self.alias).map(String::len).sum();
        check_size(arn_bytes + self.keys.iter().map(length).sum::<usize>())?;

        self.keys.extend(facts.clone());
        if self.action.starts_with("ec2:") {
            let arn = self.resource.as_deref().unwrap_or_default();
            let id = |(kind, key): (&str, &str)| {
                let (_, id) = arn.split_once(kind).filter(|(_, id)| *id != "*")?;
                Some((key.to_owned(), ConditionValue::One(id.to_owned())))
            };
            let region =
                facts.get("aws:RequestedRegion").map(|region| ("ec2:Region".to_owned(), region.clone()));
            self.keys.extend(EC2_ID_KEYS.into_iter().filter_map(id).chain(region));
        }
        Ok(())
    }
}

/// Rejects names or condition keys that are larger than those of any valid input.
pub(super) fn check_size(size_bytes: usize) -> Result<(), OperationError> {
    if size_bytes <= REQUEST_BYTES_MAX {
        return Ok(());
    }
    Err(OperationError::invalid("The request is larger than any operation accepts."))
}

/// Returns the condition keys that every call has.
pub(crate) fn global_facts(scope: &Scope, requester: &Requester, now: Timestamp) -> RequestContext {
    let mut facts = RequestContext::new();
    let mut insert = |key: &str, value: String| facts.insert(key.to_owned(), ConditionValue::One(value));
    insert("aws:RequestedRegion", scope.region.clone());
    insert("aws:ResourceAccount", scope.account.clone());
    // A request over loopback crosses no network, and `barque dev` has no TLS by default.
    let is_secure = requester.is_tls || requester.source.is_some_and(|source| source.is_loopback());
    insert("aws:SecureTransport", is_secure.to_string());
    insert("aws:ViaAWSService", false.to_string());
    insert("aws:EpochTime", (now.0 / 1000).to_string());
    if let Ok(now) = jiff::Timestamp::from_second(i64::try_from(now.0 / 1000).unwrap_or(i64::MAX)) {
        insert("aws:CurrentTime", now.to_string());
    }
    if let Some(source) = requester.source {
        insert("aws:SourceIp", source.to_canonical().to_string());
    }
    if let super::Principal::Service { source_arn, .. } = &requester.principal {
        insert("aws:SourceAccount", scope.account.clone());
        insert("aws:SourceOwner", scope.account.clone());
        insert("aws:SourceArn", source_arn.to_string());
    }
    if let Some(session) = requester.principal.session() {
        session.add_facts(&mut facts);
    }
    facts
}
