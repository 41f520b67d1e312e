//! ECR repositories.

use axum::extract::Path;
use serde_json::{Value, json};

use super::Kind;
use crate::context::Context;
use crate::pages::listing::Cell::{Bytes, Chips, Code, Custom, Link, Time};
use crate::pages::listing::{Document as _, Listing};
use crate::pages::widget::humanize;
use crate::ui::{Card, Html, Page};

const TOKENS: (&str, &str) = ("nextToken", "nextToken");

pub(super) const KIND: Kind = Kind {
    segment: "repositories",
    title: "Repositories",
    page_size: ("maxResults", 1000),
    listing: Listing {
        noun: "repositories",
        action: "ecr:DescribeRepositories",
        items: "/repositories",
        tokens: TOKENS,
        columns: &[
            ("Name", Link("repositories", "/repositoryName")),
            ("~URI", Code("/repositoryUri")),
            ("Tags", Custom(|each| humanize(each.text("/imageTagMutability")).into())),
            ("~Created", Time("/createdAt")),
        ],
        hint: "barque image push --help",
        ..Listing::MAIN
    },
    related: None,
};

const IMAGES: Listing = Listing {
    noun: "images",
    action: "ecr:DescribeImages",
    items: "/imageDetails",
    tokens: TOKENS,
    columns: &[
        ("Tags", Custom(tags)),
        ("~Digest", Code("/imageDigest")),
        ("#Size", Bytes("/imageSizeInBytes")),
        ("Pushed", Time("/imagePushedAt")),
    ],
    rank: Some(|image| (image["imagePushedAt"].as_f64().unwrap_or_default() * -1000.0) as i64),
    hint: "barque image push --help",
    ..Listing::MAIN
};

fn tags(image: &Value) -> Html {
    if image.items("/imageTags").is_empty() {
        Html::muted("Untagged")
    } else {
        Chips("/imageTags").render(image)
    }
}

pub(super) async fn show(context: Context, Path(name): Path<String>) -> Result<Page, Page> {
    let call = ("ecr:DescribeRepositories", json!({"repositoryNames": [name]}));
    let (page, repository) = KIND.open(&context, &name, call, "/repositories/0").await?;
    let images = IMAGES.show(&context, json!({"repositoryName": name, "maxResults": 1000})).await;
    Ok(page.subtitle(Code("/repositoryUri").render(&repository)).push(Card::new("Images", images)))
}
