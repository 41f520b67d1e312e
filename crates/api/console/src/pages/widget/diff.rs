//! The difference between two task definition revisions, or two texts.

use std::time::Duration;

use askama::Template;
use serde_json::{Value, json};
use similar::{ChangeTag, TextDiff};

use crate::api::ApiError;
use crate::context::Context;
use crate::ui::{Empty, Html};

/// The members that ECS sets, which would differ between any two revisions or follow from the other members.
const DERIVED_MEMBERS: [&str; 9] = [
    "taskDefinitionArn",
    "revision",
    "status",
    "registeredAt",
    "registeredBy",
    "deregisteredAt",
    "deleteRequestedAt",
    "requiresAttributes",
    "compatibilities",
];
const CONTEXT_LINES: usize = 3;
/// After this time, the algorithm returns a correct but longer difference.
const TIMEOUT: Duration = Duration::from_millis(100);

/// Returns a revision as the JSON that `RegisterTaskDefinition` accepts.
pub(crate) async fn definition(context: &Context, name: &str) -> Result<Value, ApiError> {
    let mut output =
        context.api.invoke("ecs:DescribeTaskDefinition", json!({"taskDefinition": name})).await?;
    let mut definition = output.get_mut("taskDefinition").map(Value::take).unwrap_or_default();
    if let Some(members) = definition.as_object_mut() {
        members.retain(|name, _| !DERIVED_MEMBERS.contains(&name.as_str()));
    }
    Ok(definition)
}

/// Compares two revisions, each named as `FAMILY:REVISION`.
pub(crate) async fn definitions(context: &Context, old: &str, new: &str) -> Result<Html, ApiError> {
    let (old, new) = tokio::try_join!(definition(context, old), definition(context, new))?;
    Ok(texts(&format!("{old:#}"), &format!("{new:#}")))
}

pub(crate) fn texts(old: &str, new: &str) -> Html {
    let hunks = hunks(old, new);
    if hunks.is_empty() {
        return Empty::new("No differences", "The two revisions have the same settings.").into();
    }
    Html::render(&Diff { hunks })
}

#[derive(Template)]
#[template(path = "pages/diff.html")]
struct Diff {
    hunks: Vec<Vec<Line>>,
}

struct Line {
    class: &'static str,
    sign: &'static str,
    /// The line numbers in the old and the new text; empty if the line is not part of it.
    numbers: [String; 2],
    text: Html,
}

fn hunks(old: &str, new: &str) -> Vec<Vec<Line>> {
    let diff = TextDiff::configure().timeout(TIMEOUT).diff_lines(old, new);
    let line = |change: similar::Change<&str>| {
        let (class, sign) = match change.tag() {
            ChangeTag::Equal => ("", ""),
            ChangeTag::Delete => ("removed", "−"),
            ChangeTag::Insert => ("added", "+"),
        };
        let number = |index: Option<usize>| index.map(|index| (index + 1).to_string()).unwrap_or_default();
        let numbers = [change.old_index(), change.new_index()].map(number);
        Line { class, sign, numbers, text: change.value().trim_end().into() }
    };
    let groups = diff.grouped_ops(CONTEXT_LINES);
    groups.iter().map(|group| group.iter().flat_map(|op| diff.iter_changes(op)).map(line).collect()).collect()
}
