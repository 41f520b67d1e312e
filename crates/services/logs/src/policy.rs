//! The account's resource policies, which let services such as EventBridge write log events.
//!
//! A policy can name only service principals, so the permission to put one grants nothing to a user or role.

use barque_aws_protocol::shape::Empty;
use barque_policy::Document;
use barque_service_kit::{Access, Caller, Error, Mutation, Page, Query, Resource, Transaction, View};
use serde_json::{Value, json};

use crate::long;
use crate::shapes::{
    DeleteResourcePolicyRequest, DescribeResourcePoliciesRequest, DescribeResourcePoliciesResponse,
    PolicyScope, PutResourcePolicyRequest, PutResourcePolicyResponse, ResourcePolicy, code, op,
};
use crate::stored::Policy;

impl Resource for Policy {
    const KIND: &'static str = "logs:resource-policy";
    const QUOTA: u32 = 10;

    fn id(&self) -> String {
        self.name.clone()
    }
}

/// Returns the statements of a valid policy without their IDs, which need not be unique across policies.
fn statements(document: &str) -> Vec<Value> {
    let statement = serde_json::from_str::<Value>(document).unwrap_or_default()["Statement"].clone();
    let mut statements = if let Value::Array(statements) = statement { statements } else { vec![statement] };
    for statement in statements.iter_mut().filter_map(Value::as_object_mut) {
        statement.remove("Sid");
    }
    statements
}

/// Returns one policy with the statements of all, or `None` if there are none.
pub(crate) fn combined(view: &View<'_>) -> Result<Option<String>, Error> {
    let mut all = Vec::new();
    for policy in view.list::<Policy>("", None) {
        all.extend(statements(&policy?.document));
    }
    Ok((!all.is_empty()).then(|| json!({"Version": "2012-10-17", "Statement": all}).to_string()))
}

fn required<'a>(member: &str, value: Option<&'a String>) -> Result<&'a str, Error> {
    let value = value.map(String::as_str).filter(|value| !value.is_empty());
    value.ok_or_else(|| Error::invalid(format!("{member} is required.")))
}

fn describe(policy: &Policy) -> ResourcePolicy {
    ResourcePolicy {
        last_updated_time: long(policy.updated_at_ms),
        policy_document: Some(policy.document.clone()),
        policy_name: Some(policy.name.clone()),
        policy_scope: Some(PolicyScope::Account),
        ..ResourcePolicy::default()
    }
}

impl Mutation for op::PutResourcePolicy {
    const FIELDS: &'static [&'static str] = &["policyName", "policyDocument"];

    fn access(_: &View<'_>, _: &PutResourcePolicyRequest) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &PutResourcePolicyRequest,
    ) -> Result<PutResourcePolicyResponse, Error> {
        let name = required("policyName", input.policy_name.as_ref())?.to_owned();
        let document = required("policyDocument", input.policy_document.as_ref())?.to_owned();
        Document::parse_resource_policy(&document)
            .map_err(|malformed| Error::invalid(format!("Invalid policyDocument: {malformed}")))?;
        let names_services = |statement: &Value| {
            statement["Principal"].as_object().is_some_and(|principal| principal.keys().eq(["Service"]))
        };
        if !statements(&document).iter().all(names_services) {
            return Err(Error::invalid("Invalid policyDocument: each Principal must name only services."));
        }
        let policy = Policy { name, document, updated_at_ms: tx.now().0 };
        tx.put(&policy)?;
        Document::parse_resource_policy(&combined(tx)?.unwrap_or_default()).map_err(|malformed| {
            Error::new(
                code::LIMIT_EXCEEDED,
                format!("The resource policies are too large together: {malformed}"),
            )
        })?;
        Ok(PutResourcePolicyResponse { resource_policy: Some(describe(&policy)), revision_id: None })
    }
}

impl Mutation for op::DeleteResourcePolicy {
    const FIELDS: &'static [&'static str] = &["policyName"];

    fn access(_: &View<'_>, _: &DeleteResourcePolicyRequest) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &DeleteResourcePolicyRequest,
    ) -> Result<Empty, Error> {
        if tx.delete::<Policy>(required("policyName", input.policy_name.as_ref())?)? {
            return Ok(Empty {});
        }
        Err(Error::new(code::RESOURCE_NOT_FOUND, "The specified resource policy does not exist."))
    }
}

impl Query for op::DescribeResourcePolicies {
    const FIELDS: &'static [&'static str] = &["limit", "nextToken", "policyScope=ACCOUNT"];

    fn access(_: &View<'_>, _: &DescribeResourcePoliciesRequest) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(
        view: &View<'_>,
        input: &DescribeResourcePoliciesRequest,
    ) -> Result<DescribeResourcePoliciesResponse, Error> {
        let page = Page::new("policies", input.next_token.as_deref(), input.limit.unwrap_or(50))?;
        let (policies, next_token) =
            page.collect(view.list::<Policy>("", page.after()), |policy| Ok(Some(describe(policy))))?;
        Ok(DescribeResourcePoliciesResponse { next_token, resource_policies: Some(policies) })
    }
}
