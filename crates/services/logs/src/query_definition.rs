//! The saved queries of Logs Insights, which are only recorded.

use crate::shapes::{code, op};
use barque_service_kit::recorded::RecordedKind;
use barque_service_kit::{Access, Caller, Error, Mutation, Page, Query, Transaction, View};
use serde_json::Value;

pub(crate) const QUERY_DEFINITION: RecordedKind =
    RecordedKind { name: "logs:query-definition", consequence: "The query cannot be run." };

fn not_found() -> Error {
    Error::new(code::RESOURCE_NOT_FOUND, "The specified query definition does not exist.")
}

impl Mutation for op::PutQueryDefinition {
    const FIELDS: &'static [&'static str] = &[
        "clientToken",
        "logGroupNames",
        "name",
        "parameters",
        "queryDefinitionId",
        "queryLanguage",
        "queryString",
    ];
    const IS_RECORDED_ONLY: bool = true;

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let id = match input["queryDefinitionId"].as_str() {
            Some(id) => QUERY_DEFINITION.get(tx, id)?.map(|_| id.to_owned()).ok_or_else(not_found)?,
            None => tx.uuid(),
        };

        let mut definition = input.clone();
        definition["clientToken"] = Value::Null;
        definition["lastModified"] = tx.now().0.into();
        definition["queryDefinitionId"] = id.as_str().into();
        QUERY_DEFINITION.put(tx, &id, &definition, None)?;
        Ok(Self::Output { query_definition_id: Some(id) })
    }
}

impl Mutation for op::DeleteQueryDefinition {
    const FIELDS: &'static [&'static str] = &["queryDefinitionId"];
    const IS_RECORDED_ONLY: bool = true;

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let existed = QUERY_DEFINITION.delete(tx, &input.query_definition_id)?;
        existed.then_some(Self::Output { success: Some(true) }).ok_or_else(not_found)
    }
}

impl Query for op::DescribeQueryDefinitions {
    const FIELDS: &'static [&'static str] = &["maxResults", "nextToken", "queryDefinitionNamePrefix"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let prefix = input.query_definition_name_prefix.as_deref().unwrap_or_default();
        let mut definitions = QUERY_DEFINITION.list(view, "")?;
        definitions.retain(|(_, definition)| {
            definition["name"].as_str().is_some_and(|name| name.starts_with(prefix))
        });

        let page =
            Page::new("query definitions", input.next_token.as_deref(), input.max_results.unwrap_or(1000))?;
        let (definitions, next_token) = page.fill(definitions.into_iter().map(Ok))?;
        Ok(Self::Output { query_definitions: Some(definitions), next_token })
    }
}
