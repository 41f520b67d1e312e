//! The resource policy of a function, which consists of the statements that AddPermission generates.

use crate::function::{access, check_revision, find, invalid};
use crate::shapes::{
    AddPermissionRequest, AddPermissionResponse, GetPolicyRequest, GetPolicyResponse,
    RemovePermissionRequest, code, op,
};
use barque_aws_protocol::shape::Empty;
use barque_context::function::arn;
use barque_policy::{Document, PolicyKind};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Transaction, View};
use serde_json::{Value, json};

/// Lambda's limit on the size of a policy.
const POLICY_BYTES_MAX: usize = 20_480;

fn principal(text: &str) -> Value {
    if text == "*" {
        json!("*")
    } else if text.bytes().all(|byte| byte.is_ascii_digit()) {
        json!({"AWS": format!("arn:aws:iam::{text}:root")})
    } else if text.starts_with("arn:") {
        json!({"AWS": text})
    } else {
        json!({"Service": text})
    }
}

fn statement(input: &AddPermissionRequest, function_arn: &str) -> String {
    let mut statement = json!({
        "Sid": input.statement_id,
        "Effect": "Allow",
        "Principal": principal(&input.principal),
        "Action": input.action,
        "Resource": function_arn,
    });
    if let Some(account) = &input.source_account {
        statement["Condition"]["StringEquals"] = json!({"AWS:SourceAccount": account});
    }
    if let Some(source) = &input.source_arn {
        statement["Condition"]["ArnLike"] = json!({"AWS:SourceArn": source});
    }
    statement.to_string()
}

impl Mutation for op::AddPermission {
    const FIELDS: &'static [&'static str] =
        &["FunctionName", "StatementId", "Action", "Principal", "SourceArn", "SourceAccount", "RevisionId"];

    fn access(view: &View<'_>, input: &AddPermissionRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.function_name)?.key("lambda:Principal", &input.principal)])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &AddPermissionRequest,
    ) -> Result<AddPermissionResponse, Error> {
        let mut function = find(tx, &input.function_name, None)?.value;
        let id = &input.statement_id;
        let current =
            if function.statements.is_empty() { &function.revision } else { &function.policy_revision };
        check_revision(current, input.revision_id.as_deref())?;
        let statement = statement(input, &arn(tx.scope(), &function.name));
        if function.statements.insert(id.clone(), statement.clone()).is_some() {
            let message = format!(
                "The statement id ({id}) provided already exists. Provide a new one, or remove the statement."
            );
            return Err(Error::new(code::RESOURCE_CONFLICT, message));
        }
        let policy = function.policy().unwrap_or_default();
        if policy.len() > POLICY_BYTES_MAX {
            let message = format!(
                "The final policy size ({}) is bigger than the limit ({POLICY_BYTES_MAX}).",
                policy.len()
            );
            return Err(Error::new(code::POLICY_LENGTH_EXCEEDED, message));
        }
        Document::parse_as(PolicyKind::Resource, &policy)
            .map_err(|error| invalid(format!("Principal, Action or SourceArn is invalid. {error}")))?;
        function.policy_revision = tx.uuid();
        tx.put(&function)?;
        Ok(AddPermissionResponse { statement: Some(statement) })
    }
}

impl Mutation for op::RemovePermission {
    const FIELDS: &'static [&'static str] = &["FunctionName", "StatementId", "RevisionId"];

    fn access(view: &View<'_>, input: &RemovePermissionRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.function_name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &RemovePermissionRequest) -> Result<Empty, Error> {
        let mut function = find(tx, &input.function_name, None)?.value;
        check_revision(&function.policy_revision, input.revision_id.as_deref())?;
        if function.statements.remove(&input.statement_id).is_none() {
            let message = format!("Statement {} is not found in resource policy.", input.statement_id);
            return Err(Error::new(code::RESOURCE_NOT_FOUND, message));
        }
        function.policy_revision = tx.uuid();
        tx.put(&function)?;
        Ok(Empty {})
    }
}

impl Query for op::GetPolicy {
    const FIELDS: &'static [&'static str] = &["FunctionName", "Qualifier"];

    fn access(view: &View<'_>, input: &GetPolicyRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.function_name)?])
    }

    fn run(view: &View<'_>, input: &GetPolicyRequest) -> Result<GetPolicyResponse, Error> {
        let function = find(view, &input.function_name, input.qualifier.as_deref())?.value;
        let missing = || Error::new(code::RESOURCE_NOT_FOUND, "The resource you requested does not exist.");
        let policy = function.policy().ok_or_else(missing)?;
        Ok(GetPolicyResponse { policy: Some(policy), revision_id: Some(function.policy_revision) })
    }
}
