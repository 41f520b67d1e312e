//! Trust policies. The users and roles that one names are bound by unique ID, so that a later principal of the
//! same name is not trusted.

use std::collections::BTreeMap;

use barque_aws_protocol::shape::Empty;
use barque_policy::{NamedPrincipal, PolicyKind};
use barque_service_kit::{Access, Caller, Error, Mutation, Transaction, View};
use serde_json::Value;

use crate::holder::Holder;
use crate::shapes::{code, op};
use crate::stored::{Role, User};
use crate::{document, entity};

impl Role {
    /// Validates and sets the trust policy. Every user and role of this account that it names must exist.
    pub(crate) fn trust(&mut self, view: &View<'_>, text: &str) -> Result<(), Error> {
        let document = document::parse(PolicyKind::Trust, text)?;
        let mut trusted_ids = BTreeMap::new();
        for principal in document.named_principals().filter(|each| each.account == view.scope().account) {
            let id = unique_id(view, &principal)?.ok_or_else(|| {
                let message = format!("Invalid principal in policy: \"AWS\":\"{}\"", principal.arn);
                Error::new(code::MALFORMED_POLICY_DOCUMENT, message)
            })?;
            trusted_ids.insert(principal.arn.to_owned(), id);
        }
        (self.trust_policy, self.trusted_ids) = (text.to_owned(), trusted_ids);
        Ok(())
    }

    /// Returns the trust policy with the unique ID in place of each ARN that no longer denotes the principal
    /// that was trusted. AWS does the same, and it lets Terraform detect that the policy must be written again.
    pub(super) fn displayed_trust_policy(&self, view: &View<'_>) -> Result<String, Error> {
        if self.trusted_ids.is_empty() {
            return Ok(self.trust_policy.clone());
        }
        let mut stale = BTreeMap::new();
        for principal in document::parse(PolicyKind::Trust, &self.trust_policy)?.named_principals() {
            let current = unique_id(view, &principal)?;
            if let Some(id) = self.trusted_ids.get(principal.arn).filter(|id| Some(*id) != current.as_ref()) {
                stale.insert(principal.arn.to_owned(), id.as_str());
            }
        }
        if stale.is_empty() {
            return Ok(self.trust_policy.clone());
        }
        let mut policy: Value = serde_json::from_str(&self.trust_policy).unwrap_or_default();
        for statement in elements(policy.get_mut("Statement")) {
            for principal in elements(statement.pointer_mut("/Principal/AWS")) {
                if let Some(id) = principal.as_str().and_then(|arn| stale.get(arn)) {
                    *principal = (*id).into();
                }
            }
        }
        Ok(policy.to_string())
    }
}

/// Returns the elements of a list, or a single value as a list.
fn elements(value: Option<&mut Value>) -> &mut [Value] {
    match value {
        Some(Value::Array(values)) => values,
        Some(value) => std::slice::from_mut(value),
        None => &mut [],
    }
}

/// Returns the unique ID of the user or role that now has the principal's ARN.
fn unique_id(view: &View<'_>, principal: &NamedPrincipal<'_>) -> Result<Option<String>, Error> {
    fn of<H: Holder>(view: &View<'_>, principal: &NamedPrincipal<'_>) -> Result<Option<String>, Error> {
        // The ARN of a session has no path.
        let holder = entity::get::<H>(view, principal.name)?
            .filter(|holder| principal.is_session || holder.arn(view.scope()) == principal.arn);
        Ok(holder.map(|holder| holder.unique_id().to_owned()))
    }
    if principal.is_role || principal.is_session {
        of::<Role>(view, principal)
    } else {
        of::<User>(view, principal)
    }
}

impl Mutation for op::UpdateAssumeRolePolicy {
    const FIELDS: &'static [&'static str] = &["RoleName", "PolicyDocument"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        super::access(view, &input.role_name)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let mut role = entity::find::<Role>(tx, &input.role_name)?.value;
        role.check_modifiable()?;
        role.trust(tx, &input.policy_document)?;
        tx.put(&role)?;
        Ok(Empty {})
    }
}
