//! Describes the actions and the resource types of targets.

use crate::PAGE_SIZE;
use crate::action::{ACTIONS, Action, CLUSTER, TASK};
use crate::shapes::{code, op};
use barque_service_kit::{Access, Error, Page, Query, View};
use serde_json::{Map, Value, json};

/// Each resource type with its description and its parameters, sorted.
pub(crate) const RESOURCE_TYPES: [(&str, &str, &[&str]); 2] =
    [(CLUSTER, "An ECS cluster.", &[]), (TASK, "A running ECS task.", &["cluster", "service"])];

pub(crate) fn action_arn(view: &View<'_>, id: &str) -> String {
    view.scope().arn("fis", format_args!("action/{id}"))
}

fn summarize(view: &View<'_>, action: &Action) -> Value {
    let targets = action.target.map(|(key, kind)| (key.to_owned(), json!({"resourceType": kind})));
    json!({
        "id": action.id,
        "arn": action_arn(view, action.id),
        "description": action.description,
        "targets": Map::from_iter(targets),
        "tags": {},
    })
}

fn not_found(noun: &str, name: &str, operation: &str) -> Error {
    Error::new(
        code::RESOURCE_NOT_FOUND,
        format!("There is no {noun} {name}. {operation} lists those that exist."),
    )
}

impl Query for op::GetAction {
    const FIELDS: &'static [&'static str] = &["id"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![Access::on(action_arn(view, &input.id))])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let action = Action::find(&input.id).ok_or_else(|| not_found("action", &input.id, "ListActions"))?;
        let parameters =
            action.parameters.iter().map(|(name, default)| (*name, json!({"required": default.is_none()})));

        let mut described = summarize(view, action);
        described["parameters"] = parameters.collect();
        Ok(Self::Output { action: Some(described) })
    }
}

impl Query for op::ListActions {
    const FIELDS: &'static [&'static str] = &["maxResults", "nextToken"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let page = Page::new("actions", input.next_token.as_deref(), input.max_results.unwrap_or(PAGE_SIZE))?;
        let entries = ACTIONS.iter().map(|action| Ok((action.id.to_owned(), summarize(view, action))));

        let (actions, next_token) = page.fill(entries)?;
        Ok(Self::Output { actions: Some(actions), next_token })
    }
}

impl Query for op::GetTargetResourceType {
    const FIELDS: &'static [&'static str] = &["resourceType"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(_: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let found = RESOURCE_TYPES.iter().find(|(kind, ..)| *kind == input.resource_type);
        let missing = || not_found("resource type", &input.resource_type, "ListTargetResourceTypes");
        let (kind, description, parameters) = found.ok_or_else(missing)?;

        let parameters: Value = parameters.iter().map(|name| (*name, json!({"required": false}))).collect();
        let described = json!({"resourceType": kind, "description": description, "parameters": parameters});
        Ok(Self::Output { target_resource_type: Some(described) })
    }
}

impl Query for op::ListTargetResourceTypes {
    const FIELDS: &'static [&'static str] = &["maxResults", "nextToken"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(_: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let page = Page::new("types", input.next_token.as_deref(), input.max_results.unwrap_or(PAGE_SIZE))?;
        let entries = RESOURCE_TYPES.map(|(kind, description, _)| {
            Ok((kind.to_owned(), json!({"resourceType": kind, "description": description})))
        });

        let (types, next_token) = page.fill(entries)?;
        Ok(Self::Output { target_resource_types: Some(types), next_token })
    }
}
