//! Removes from a list the resources that a `Deny` hides from the caller.
//!
//! AWS lists every resource of the account, often with its values. Barque has one account for all teams, so a `Deny` on
//! a resource also applies to lists. No further `Allow` is needed.

use crate::code::from_operation;
use crate::references;
use barque_aws_protocol::Error;
use barque_context::access::{AccessRequest, Authorizer, Decision};
use barque_model::Scope;
use serde_json::Value;

/// Returns whether a query with these permissions returns resources other than those that it names.
pub(crate) fn is_list(requests: &[AccessRequest]) -> bool {
    requests.iter().any(|AccessRequest { action, resource, .. }| {
        resource.as_ref().is_none_or(|arn| arn.ends_with('*')) || action == "ssm:GetParametersByPath"
    })
}

/// Removes the denied elements from the lists in the output of `action`.
pub(crate) async fn remove_denied(
    authorizer: &Authorizer<'_>,
    scope: &Scope,
    action: &str,
    output: &mut Value,
) -> Result<(), Error> {
    let lists = output.as_object_mut().into_iter().flat_map(|members| members.values_mut());
    for elements in lists.filter_map(Value::as_array_mut) {
        for element in std::mem::take(elements) {
            let arns = references::identities(scope, &element);
            let requests = arns.iter().flat_map(|arn| authorizer.listing_requests(action, arn)).collect();

            if authorizer.decide(requests).await.map_err(from_operation)? == Decision::Allowed {
                elements.push(element);
            }
        }
    }
    Ok(())
}
