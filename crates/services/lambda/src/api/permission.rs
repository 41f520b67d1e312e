//! The resource policy of a function, a version or an alias, which consists of the statements that AddPermission generates.

use crate::function::{check_revision, invalid, qualified_access};
use crate::shapes::{
    AddPermissionRequest, AddPermissionResponse, GetPolicyRequest, GetPolicyResponse,
    RemovePermissionRequest, code, op,
};
use crate::version::Selected;
use barque_aws_protocol::shape::Empty;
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
    const FIELDS: &'static [&'static str] = &[
        "FunctionName",
        "StatementId",
        "Action",
        "Principal",
        "SourceArn",
        "SourceAccount",
        "RevisionId",
        "Qualifier",
    ];

    fn access(view: &View<'_>, input: &AddPermissionRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![
            qualified_access(view, &input.function_name, input.qualifier.as_deref())?
                .key("lambda:Principal", &input.principal),
        ])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &AddPermissionRequest,
    ) -> Result<AddPermissionResponse, Error> {
        let mut selected = Selected::find(tx, &input.function_name, input.qualifier.as_deref())?;
        let id = &input.statement_id;
        let statement = statement(input, &selected.arn);
        let own_revision =
            selected.alias.as_ref().map_or(&selected.function.revision, |alias| &alias.revision).clone();
        let (statements, revision) = selected.policy_mut();
        check_revision(
            if statements.is_empty() { &own_revision } else { revision },
            input.revision_id.as_deref(),
        )?;
        if statements.insert(id.clone(), statement.clone()).is_some() {
            let message = format!(
                "The statement id ({id}) provided already exists. Provide a new one, or remove the statement."
            );
            return Err(Error::new(code::RESOURCE_CONFLICT, message));
        }
        let policy = selected.policy().unwrap_or_default();
        if policy.len() > POLICY_BYTES_MAX {
            let message = format!(
                "The final policy size ({}) is bigger than the limit ({POLICY_BYTES_MAX}).",
                policy.len()
            );
            return Err(Error::new(code::POLICY_LENGTH_EXCEEDED, message));
        }
        Document::parse_as(PolicyKind::Resource, &policy)
            .map_err(|error| invalid(format!("Principal, Action or SourceArn is invalid. {error}")))?;
        selected.save_policy(tx)?;
        Ok(AddPermissionResponse { statement: Some(statement) })
    }
}

impl Mutation for op::RemovePermission {
    const FIELDS: &'static [&'static str] = &["FunctionName", "StatementId", "RevisionId", "Qualifier"];

    fn access(view: &View<'_>, input: &RemovePermissionRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![qualified_access(view, &input.function_name, input.qualifier.as_deref())?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &RemovePermissionRequest) -> Result<Empty, Error> {
        let mut selected = Selected::find(tx, &input.function_name, input.qualifier.as_deref())?;
        let (statements, revision) = selected.policy_mut();
        check_revision(revision, input.revision_id.as_deref())?;
        if statements.remove(&input.statement_id).is_none() {
            let message = format!("Statement {} is not found in resource policy.", input.statement_id);
            return Err(Error::new(code::RESOURCE_NOT_FOUND, message));
        }
        selected.save_policy(tx)?;
        Ok(Empty {})
    }
}

impl Query for op::GetPolicy {
    const FIELDS: &'static [&'static str] = &["FunctionName", "Qualifier"];

    fn access(view: &View<'_>, input: &GetPolicyRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![qualified_access(view, &input.function_name, input.qualifier.as_deref())?])
    }

    fn run(view: &View<'_>, input: &GetPolicyRequest) -> Result<GetPolicyResponse, Error> {
        let mut selected = Selected::find(view, &input.function_name, input.qualifier.as_deref())?;
        let missing = || Error::new(code::RESOURCE_NOT_FOUND, "The resource you requested does not exist.");
        let policy = selected.policy().ok_or_else(missing)?;
        Ok(GetPolicyResponse { policy: Some(policy), revision_id: Some(selected.policy_mut().1.clone()) })
    }
}
