//! The names and versions of secrets. The console never requests a value.

use axum::extract::Path;
use serde_json::{Value, json};

use super::Kind;
use crate::context::Context;
use crate::pages::listing::Cell::{Chips, Code, Custom, Link, Time};
use crate::pages::listing::{Document as _, Listing};
use crate::ui::{Card, Html, Page};

pub(super) const KIND: Kind = Kind {
    segment: "secrets",
    title: "Secrets",
    page_size: ("MaxResults", 100),
    listing: Listing {
        noun: "secrets",
        action: "secretsmanager:ListSecrets",
        items: "/SecretList",
        columns: &[
            ("Name", Link("secrets", "/Name")),
            ("~Current version", Custom(current_version)),
            ("Changed", Time("/LastChangedDate")),
            ("~Created", Time("/CreatedDate")),
        ],
        hint: "aws secretsmanager create-secret help",
        ..Listing::MAIN
    },
    related: None,
};

const VERSIONS: Listing = Listing {
    noun: "versions",
    action: "secretsmanager:ListSecretVersionIds",
    items: "/Versions",
    columns: &[
        ("Version", Code("/VersionId")),
        ("Staging labels", Chips("/VersionStages")),
        ("Created", Time("/CreatedDate")),
    ],
    rank: Some(|version| (version["CreatedDate"].as_f64().unwrap_or_default() * -1000.0) as i64),
    ..Listing::MAIN
};

fn current_version(secret: &Value) -> Html {
    let mut versions = secret["SecretVersionsToStages"].as_object().into_iter().flatten();
    let current = versions.find(|(_, stages)| stages.items("").iter().any(|stage| stage == "AWSCURRENT"));
    current.map(|(id, _)| Html::code(id)).into()
}

pub(super) async fn show(context: Context, Path(name): Path<String>) -> Page {
    let page = KIND.page(&context, &name).subtitle("The console does not read or show secret values.");
    let input = json!({"SecretId": name, "IncludeDeprecated": true, "MaxResults": 100});
    match VERSIONS.fetch(&context, &input).await {
        Ok(batch) => page.push(Card::new("Versions", VERSIONS.render(&context, &input, batch).await)),
        Err(error) => page.error(error),
    }
}
