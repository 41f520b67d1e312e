//! IAM roles.

use axum::extract::Path;
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};

use super::Kind;
use crate::context::Context;
use crate::pages::link;
use crate::pages::listing::Cell::{Code, Custom, Link, Resource, Text, Time};
use crate::pages::listing::{Column, Describe, Document as _, Listing, facts};
use crate::pages::widget::{chips, div};
use crate::ui::{Card, Html, Page, format};

const TOKENS: (&str, &str) = ("Marker", "Marker");

pub(super) const KIND: Kind = Kind {
    segment: "roles",
    title: "Roles",
    page_size: ("MaxItems", 1000),
    listing: Listing {
        noun: "roles",
        action: "iam:ListRoles",
        items: "/Roles",
        tokens: TOKENS,
        columns: &[
            ("Name", Link("roles", "/RoleName")),
            ("Named in trust policy", Custom(principals)),
            ("~Description", Text("/Description")),
            ("~Created", Time("/CreateDate")),
        ],
        hint: "aws iam create-role help",
        ..Listing::MAIN
    },
    related: None,
};

const FACTS: &[Column] = &[
    ("Path", Code("/Path")),
    ("Maximum session", Custom(|role| format::duration(role.number("/MaxSessionDuration") * 1000).into())),
    ("Permissions boundary", Resource("/PermissionsBoundary/PermissionsBoundaryArn")),
    (
        "Tags",
        Custom(|role| {
            chips(
                role.items("/Tags")
                    .iter()
                    .map(|tag| format!("{} = {}", tag.text("/Key"), tag.text("/Value"))),
            )
        }),
    ),
    ("Created", Time("/CreateDate")),
    ("ARN", Code("/Arn")),
];

const INLINE: Listing = Listing {
    noun: "inline policies",
    action: "iam:ListRolePolicies",
    items: "/PolicyNames",
    tokens: TOKENS,
    describe: Some(Describe {
        action: "iam:GetRolePolicy",
        input: |list, name| json!({"RoleName": list["RoleName"], "PolicyName": name}),
    }),
    columns: &[
        ("Name", Text("/item")),
        ("Document", Custom(|each| show_policy(each.text("/detail/PolicyDocument")))),
    ],
    prefix: "inline-",
    ..Listing::SECTION
};

const ATTACHED: Listing = Listing {
    noun: "attached policies",
    action: "iam:ListAttachedRolePolicies",
    items: "/AttachedPolicies",
    tokens: TOKENS,
    columns: &[("Name", Text("/PolicyName")), ("~ARN", Code("/PolicyArn"))],
    prefix: "attached-",
    ..Listing::SECTION
};

/// Parses a policy document, which IAM returns percent-encoded.
fn policy(encoded: &str) -> Option<Value> {
    serde_json::from_str(&percent_decode_str(encoded).decode_utf8_lossy()).ok()
}

fn show_policy(encoded: &str) -> Html {
    policy(encoded).map(|policy| Html::element("pre", "document", format!("{policy:#}"))).into()
}

/// Returns the elements of a policy member that may be a single value or a list.
fn one_or_many(value: &Value) -> &[Value] {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}

fn principals(role: &Value) -> Html {
    let policy = policy(role.text("/AssumeRolePolicyDocument")).unwrap_or_default();
    let mut names = Vec::new();
    for statement in one_or_many(&policy["Statement"]).iter().filter(|each| each["Effect"] == "Allow") {
        let principal = &statement["Principal"];
        let groups: Vec<&Value> =
            principal.as_object().map_or(vec![principal], |kinds| kinds.values().collect());
        names.extend(
            groups.into_iter().flat_map(one_or_many).map(|name| link::resource_of(name.text("")).to_owned()),
        );
    }
    chips(names)
}

pub(super) async fn show(context: Context, Path(name): Path<String>) -> Result<Page, Page> {
    let input = json!({"RoleName": name});
    let (page, role) = KIND.open(&context, &name, ("iam:GetRole", input.clone()), "/Role").await?;
    let (inline, attached) =
        tokio::join!(INLINE.show(&context, input.clone()), ATTACHED.show(&context, input));
    let main = [Card::new("Inline policies", inline), Card::new("Attached policies", attached)];
    let side = [
        Card::new("Details", facts(&role, FACTS)),
        Card::new("Trust policy", show_policy(role.text("/AssumeRolePolicyDocument"))),
    ];
    Ok(page
        .subtitle(role.text("/Description"))
        .push(div("columns", [main, side].map(|cards| div("stack", cards.map(Html::from))))))
}
