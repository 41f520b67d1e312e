//! Finds the resources that an input refers to, so that a `Deny` on one of them refuses the call.

use crate::runner::snapshot;
use crate::services::Services;
use barque_context::MasterContext;
use barque_context::access::{AccessRequest, ReferenceResolver};
use barque_model::Scope;
use serde_json::Value;
use std::collections::BTreeSet;

/// The endings, in lower case, of the names of members that identify resources. Other members, such as the value of
/// a parameter, may hold an ARN as mere text.
const MEMBER_SUFFIXES: [&str; 9] =
    ["arn", "arns", "actions", "id", "ids", "identifier", "name", "subnets", "groups"];

/// Maximum number of references that are checked for one call.
pub(crate) const REFERENCES_MAX: usize = 1000;

/// The prefixes of the IDs of EC2 resources, with their types in ARNs.
const EC2_TYPES: [(&str, &str); 3] = [("sg-", "security-group"), ("subnet-", "subnet"), ("vpc-", "vpc")];

/// Returns the ARNs of the resources that `input` names by their ARNs or EC2 IDs.
pub(crate) fn find(scope: &Scope, input: &Value) -> BTreeSet<String> {
    let mut arns = BTreeSet::new();
    collect(scope, "", input, &mut arns);
    arns
}

/// Returns the ARNs and EC2 IDs, as ARNs, that an element of a list has for itself and for its parents.
pub(crate) fn identities(scope: &Scope, element: &Value) -> BTreeSet<String> {
    let members = element.as_object().into_iter().flatten().filter(|(_, value)| value.is_string());

    let mut arns = BTreeSet::new();
    members.for_each(|(name, value)| collect(scope, name, value, &mut arns));
    arns
}

fn collect(scope: &Scope, member: &str, value: &Value, arns: &mut BTreeSet<String>) {
    match value {
        Value::Object(members) => members.iter().for_each(|(name, value)| collect(scope, name, value, arns)),
        Value::Array(elements) => elements.iter().for_each(|element| collect(scope, member, element, arns)),
        Value::String(text) if text.starts_with("arn:") && identifies_resource(member) => {
            _ = arns.insert(text.clone())
        }
        Value::String(text)
            if EC2_TYPES.iter().any(|(prefix, _)| text.starts_with(prefix))
                && identifies_resource(member) =>
        {
            // An Auto Scaling group lists its subnets in one string.
            let arn = |id: &str| {
                let (_, kind) = EC2_TYPES.iter().find(|(prefix, _)| id.starts_with(prefix))?;
                Some(scope.arn("ec2", format_args!("{kind}/{id}")))
            };
            arns.extend(text.split(',').map(str::trim).take(REFERENCES_MAX + 1).filter_map(arn));
        }
        Value::String(name) if member == "EventBusName" => {
            arns.insert(scope.arn("events", format_args!("event-bus/{name}")));
        }
        Value::String(path) if member == "ResourceId" && path.starts_with("service/") => {
            arns.insert(scope.arn("ecs", format_args!("{path}")));
        }
        Value::String(_) | Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

fn identifies_resource(member: &str) -> bool {
    let member = member.to_ascii_lowercase();
    MEMBER_SUFFIXES.iter().any(|suffix| member.ends_with(suffix))
}

impl ReferenceResolver for Services {
    fn first_request(&self, master: &MasterContext, action: &str, input: Value) -> Option<AccessRequest> {
        let (name, operation) = action.split_once(':')?;
        let service = self.iter().find(|service| service.implements(name, operation))?;
        let bound = (service.handlers.get(operation)?.bind)(input).ok()?;

        let required = (bound.access)(&snapshot(master)).ok()?;
        Some(required.into_iter().next()?.into_request(action))
    }
}
