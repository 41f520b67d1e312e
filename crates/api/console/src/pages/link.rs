//! Links to resources.

use crate::ui::{Html, format};
use crate::url::Url;

pub(super) fn service(cluster: &str, name: &str) -> Html {
    (!name.is_empty()).then(|| Html::link(&Url::new(["services", cluster, name]), name)).into()
}

pub(super) fn task(cluster: &str, id: &str) -> Html {
    Html::link(&Url::new(["tasks", cluster, id]), Html::element("span", "mono", format::short_id(id)))
}

/// Links to an instance by its name, or by its short ID if the name is empty.
pub(super) fn instance(cluster: &str, id: &str, name: &str) -> Html {
    let label = if name.is_empty() { format::short_id(id) } else { name };
    (!id.is_empty()).then(|| Html::link(&Url::new(["instances", cluster, id]), label)).into()
}

pub(super) fn definition(family: &str, revision: u32) -> Html {
    let url = Url::new(["task-definitions", family, &revision.to_string()]);
    (!family.is_empty()).then(|| Html::link(&url, format!("{family}:{revision}"))).into()
}

pub(super) fn role(arn: &str) -> Html {
    let name = arn.rsplit('/').next().unwrap_or(arn);
    (!arn.is_empty()).then(|| Html::link(&Url::new(["roles", name]), name)).into()
}

/// Returns the URL of an action's confirmation page.
pub(super) fn action(name: &str, parameters: &[(&str, &str)]) -> Url {
    parameters.iter().fold(Url::new(["actions", name]), |url, (name, value)| url.with(name, value))
}

/// Returns the resource part of an ARN, or all of `text` if it is not one.
pub(super) fn resource_of(text: &str) -> &str {
    text.strip_prefix("arn:").and_then(|rest| rest.splitn(5, ':').nth(4)).unwrap_or(text)
}

/// Returns `NAME` from `...:targetgroup/NAME/ID`.
pub(super) fn target_group_name(arn: &str) -> &str {
    arn.split('/').nth(1).unwrap_or(arn)
}
