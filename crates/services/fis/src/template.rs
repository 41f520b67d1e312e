//! Experiment templates.

use crate::catalog::action_arn;
use crate::definition::Definition;
use crate::shapes::{code, op};
use crate::stored::Template;
use crate::tags::Named;
use crate::{PAGE_SIZE, SERVICE, TOKEN_INDEX};
use barque_aws_protocol::shape::Timestamp;
use barque_service_kit::recorded::Setting;
use barque_service_kit::tags::{self, Tag};
use barque_service_kit::{
    Access, Caller, Error, IndexEntry, Mutation, Page, Query, Resource, Stored, Transaction, View,
};
use serde_json::{Value, json};

pub(crate) const ID_ALPHABET: &[u8] = b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

impl Resource for Template {
    const KIND: &'static str = "fis:experiment-template";
    const QUOTA: u32 = 500;

    fn id(&self) -> String {
        self.id.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        vec![IndexEntry::unique(TOKEN_INDEX, &self.client_token)]
    }

    fn read_access(&self, view: &View<'_>) -> Result<Vec<Access>, Error> {
        Ok(vec![Self::access(view, &self.id)?.action("fis:GetExperimentTemplate")])
    }
}

/// Adds the members of `from` to the object `to`, in place of those with the same names.
pub(crate) fn merge(mut to: Value, from: &Value) -> Value {
    for (name, value) in from.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null()) {
        to[name] = value.clone();
    }
    to
}

/// Returns the value of a caller's client token in [`TOKEN_INDEX`].
pub(crate) fn token_of(caller: &Caller, token: &str) -> String {
    format!("{} {token}", caller.arn)
}

pub(crate) fn token_conflict() -> Error {
    Error::new(code::CONFLICT, "The client token has already been used for a different request.")
}

fn text<'a>(input: &'a Value, member: &str) -> &'a str {
    input[member].as_str().unwrap_or_default()
}

fn tags_of(input: &Value) -> Vec<Tag> {
    tags::from_map(serde_json::from_value(input["tags"].clone()).ok().as_ref())
}

fn summarize(view: &View<'_>, template: &Stored<Template>) -> Result<Value, Error> {
    let description = Definition::from_json(&template.definition_json)?.description;
    let members =
        json!({"description": description, "lastUpdateTime": Timestamp::from_ms(template.updated_at_ms)});
    Ok(merge(Template::identify(view, template, template.created_at_ms), &members))
}

fn describe(view: &View<'_>, id: &str) -> Result<Option<Value>, Error> {
    let template = Template::find(view, id)?;
    Ok(Some(merge(summarize(view, &template)?, &Definition::members(&template.definition_json)?)))
}

/// Returns the permissions for the role and the actions of a template's members.
fn content_access(view: &View<'_>, members: &Value) -> Vec<Access> {
    let steps = members["actions"].as_object().into_iter().flat_map(|actions| actions.values());
    let actions = steps.map(|step| Access::on(action_arn(view, text(step, "actionId"))));

    let role = members["roleArn"].as_str().map(|role| Access::pass_role(view, role, SERVICE));
    actions.chain(role).collect()
}

/// Lists the templates whose log configuration has no effect.
pub(crate) fn recorded_settings(view: &View<'_>) -> Result<Vec<Setting>, Error> {
    let mut settings = Vec::new();

    for template in view.list::<Template>("", None) {
        let Template { id, definition_json, .. } = template?.value;
        if !Definition::from_json(&definition_json)?.log_configuration.is_null() {
            let consequence = "Experiments write no logs. GetExperiment returns the times of their actions.";
            settings.push(Setting { kind: Template::KIND, id, name: "logConfiguration", consequence });
        }
    }
    Ok(settings)
}

impl Mutation for op::CreateExperimentTemplate {
    const FIELDS: &'static [&'static str] = &[
        "actions",
        "clientToken",
        "description",
        "experimentOptions.accountTargeting=single-account",
        "experimentOptions.emptyTargetResolutionMode",
        "logConfiguration",
        "roleArn",
        "stopConditions",
        "tags",
        "targets",
    ];

    fn access(view: &View<'_>, input: &Value) -> Result<Vec<Access>, Error> {
        let tags = tags_of(input);
        let content = content_access(view, input).into_iter().map(|access| access.request_tags(&tags));
        Ok(Template::creation_access(view, &tags).into_iter().chain(content).collect())
    }

    fn run(tx: &mut Transaction<'_>, caller: &Caller, input: &Value) -> Result<Self::Output, Error> {
        let definition_json = Definition::accept(tx.scope(), input)?;
        let client_token = token_of(caller, text(input, "clientToken"));

        if let Some(earlier) = tx.find::<Template>(TOKEN_INDEX, &client_token, None).next().transpose()? {
            if earlier.definition_json != definition_json {
                return Err(token_conflict());
            }
            return Ok(Self::Output { experiment_template: describe(tx, &earlier.id)? });
        }

        let id = format!("EXT{}", tx.random_string(ID_ALPHABET, 14));
        let now_ms = tx.now().0;
        tx.put(&Template {
            id: id.clone(),
            definition_json,
            client_token,
            created_at_ms: now_ms,
            updated_at_ms: now_ms,
        })?;
        tags::add::<Template>(tx, &id, tags_of(input))?;
        Ok(Self::Output { experiment_template: describe(tx, &id)? })
    }
}

impl Mutation for op::UpdateExperimentTemplate {
    const FIELDS: &'static [&'static str] = &[
        "actions",
        "description",
        "experimentOptions",
        "id",
        "logConfiguration",
        "roleArn",
        "stopConditions",
        "targets",
    ];

    /// Requires `iam:PassRole` even if the role is kept, because the caller decides what the role will do.
    fn access(view: &View<'_>, input: &Value) -> Result<Vec<Access>, Error> {
        let id = text(input, "id");
        let stored =
            view.get::<Template>(id)?.map(|it| Definition::members(&it.definition_json)).transpose()?;

        let members = merge(stored.unwrap_or_default(), input);
        Ok([Template::access(view, id)?].into_iter().chain(content_access(view, &members)).collect())
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Value) -> Result<Self::Output, Error> {
        let template = Template::find(tx, text(input, "id"))?.value;
        let mut members = merge(Definition::members(&template.definition_json)?, input);
        if members["logConfiguration"] == json!({}) {
            members["logConfiguration"] = Value::Null;
        }

        let definition_json = Definition::accept(tx.scope(), &members)?;
        tx.put(&Template { definition_json, updated_at_ms: tx.now().0, ..template })?;
        Ok(Self::Output { experiment_template: describe(tx, text(input, "id"))? })
    }
}

impl Mutation for op::DeleteExperimentTemplate {
    const FIELDS: &'static [&'static str] = &["id"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![Template::access(view, &input.id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let experiment_template = describe(tx, &input.id)?;
        tx.delete::<Template>(&input.id)?;
        Ok(Self::Output { experiment_template })
    }
}

impl Query for op::GetExperimentTemplate {
    const FIELDS: &'static [&'static str] = &["id"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![Template::access(view, &input.id)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        Ok(Self::Output { experiment_template: describe(view, &input.id)? })
    }
}

impl Query for op::ListExperimentTemplates {
    const FIELDS: &'static [&'static str] = &["maxResults", "nextToken"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let page =
            Page::new("templates", input.next_token.as_deref(), input.max_results.unwrap_or(PAGE_SIZE))?;
        let (templates, next_token) = page.collect(view.list::<Template>("", page.after()), |template| {
            summarize(view, template).map(Some)
        })?;
        Ok(Self::Output { experiment_templates: Some(templates), next_token })
    }
}
