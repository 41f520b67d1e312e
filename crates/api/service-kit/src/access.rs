//! The permissions that a call requires.

use barque_aws_protocol::Error;
use barque_context::access::{AccessRequest, Authorizer, ConditionValue};
use barque_model::Tag;
use std::collections::BTreeMap;

/// One permission: an action on a resource, with the condition keys that policies may test.
///
/// The action is that of the operation, such as `ssm:PutParameter`, unless [`Access::action`] replaces it.
/// Global keys such as `aws:SourceIp` are added by the pipeline. A policy may name a service's own keys only if
/// `barque-policy` lists them.
#[derive(Debug, Clone, Default)]
pub struct Access {
    action: Option<&'static str>,
    pub(crate) resource: Option<String>,
    alias: Option<String>,
    resource_policy: Option<String>,
    keys: BTreeMap<String, ConditionValue>,
    shown_as: Option<String>,
    resource_tags: Vec<Tag>,
}

impl Access {
    /// Requires the permission on the resource with this ARN, which need not exist.
    #[must_use]
    pub fn on(arn: String) -> Self {
        Self { resource: Some(arn), ..Self::default() }
    }

    /// Requires `iam:PassRole` for handing `role`, a name or an ARN, to the service principal `service`.
    #[must_use]
    pub fn pass_role(view: &crate::View<'_>, role: &str, service: &str) -> Self {
        // A role is looked up by its path and name, whichever account the reference has.
        let path = role.split_once(":role/").map_or(role, |(_, path)| path);
        let found = view
            .master
            .and_then(|master| master.replica().with_state(|state| master.find_role(state, role)).ok()?);
        Self::on(view.scope().global_arn("iam", format_args!("role/{path}")))
            .action("iam:PassRole")
            .key("iam:PassedToService", service)
            .resource_tags(found.map(|role| role.identity.tags).unwrap_or_default())
    }

    /// Adds another ARN of the same resource. A policy may allow either ARN, and must deny neither.
    #[must_use]
    pub fn alias(self, arn: String) -> Self {
        Self { alias: Some(arn), ..self }
    }

    /// Adds the resource's own policy, as JSON. Its `Allow` can replace that of an identity-based policy, and its
    /// `Deny` overrides any `Allow`.
    #[must_use]
    pub fn resource_policy(self, resource_policy: Option<String>) -> Self {
        Self { resource_policy, ..self }
    }

    /// Requires another action than the operation's, such as `iam:PassRole`.
    #[must_use]
    pub fn action(self, action: &'static str) -> Self {
        Self { action: Some(action), ..self }
    }

    /// Sets the ARN for denials and audit records, where the real ARN would reveal that the resource exists.
    #[must_use]
    pub fn shown_as(self, arn: String) -> Self {
        Self { shown_as: Some(arn), ..self }
    }

    /// Returns the ARN for denials and audit records.
    pub(crate) fn shown(&self) -> Option<String> {
        self.shown_as.clone().or_else(|| self.resource.clone())
    }

    /// Adds a single-valued condition key.
    #[must_use]
    pub fn key(mut self, key: &str, value: impl ToString) -> Self {
        self.keys.insert(key.to_owned(), ConditionValue::One(value.to_string()));
        self
    }

    /// Adds a multivalued condition key, unless it has no values.
    #[must_use]
    pub fn key_values(mut self, key: &str, values: Vec<String>) -> Self {
        if !values.is_empty() {
            self.keys.insert(key.to_owned(), ConditionValue::Many(values));
        }
        self
    }

    /// Adds the current tags of the resource, as `aws:ResourceTag/KEY` and `SERVICE:ResourceTag/KEY`.
    #[must_use]
    pub fn resource_tags(self, resource_tags: Vec<Tag>) -> Self {
        Self { resource_tags, ..self }
    }

    /// Adds the tags that the call sets, as `aws:RequestTag/KEY` and `aws:TagKeys`.
    #[must_use]
    pub fn request_tags(self, tags: &[Tag]) -> Self {
        let access = tags
            .iter()
            .fold(self, |access, tag| access.key(&format!("aws:RequestTag/{}", tag.key), &tag.value));
        access.tag_keys(tags.iter().map(|tag| tag.key.clone()).collect())
    }

    /// Adds the keys of the tags that the call removes, as `aws:TagKeys`.
    #[must_use]
    pub fn tag_keys(self, keys: Vec<String>) -> Self {
        self.key_values("aws:TagKeys", keys)
    }

    /// Returns the question to the policies. `action` is that of the operation.
    #[must_use]
    pub fn into_request(self, action: &str) -> AccessRequest {
        let Self { action: other, resource, alias, mut keys, resource_tags, resource_policy, shown_as } =
            self;
        let action = other.unwrap_or(action);

        for prefix in ["aws", action.split(':').next().unwrap_or_default()] {
            let key = |tag: &Tag| {
                (format!("{prefix}:ResourceTag/{}", tag.key), ConditionValue::One(tag.value.clone()))
            };
            keys.extend(resource_tags.iter().map(key));
        }
        AccessRequest { alias, shown_as, keys, resource_policy, ..AccessRequest::new(action, resource) }
    }
}

/// Returns the questions for a call's permissions. A call that names none requires `action` on `*`, so nothing is
/// allowed by omission.
pub(crate) fn requests(
    authorizer: &Authorizer<'_>,
    action: &str,
    required: Result<Vec<Access>, Error>,
) -> Result<Vec<AccessRequest>, Error> {
    // For an unrestricted caller, the operation itself reports invalid input.
    let mut required = if authorizer.is_restricted() { required? } else { required.unwrap_or_default() };
    if required.is_empty() {
        required.push(Access::default());
    }
    Ok(required.into_iter().map(|access| access.into_request(action)).collect())
}
