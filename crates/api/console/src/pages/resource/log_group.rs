//! CloudWatch Logs groups.

use axum::extract::Path;
use serde_json::Value;

use super::Kind;
use crate::context::Context;
use crate::pages::listing::Cell::{Bytes, Custom, Link};
use crate::pages::listing::{Document as _, Listing};
use crate::pages::widget::{div, log};
use crate::ui::{Card, Html, Page, format};

pub(super) const KIND: Kind = Kind {
    segment: "log-groups",
    title: "Log groups",
    page_size: ("limit", 50),
    listing: Listing {
        noun: "log groups",
        action: "logs:DescribeLogGroups",
        items: "/logGroups",
        tokens: ("nextToken", "nextToken"),
        columns: &[
            ("Name", Link("log-groups", "/logGroupName")),
            ("#Stored", Bytes("/storedBytes")),
            ("Retention", Custom(retention)),
            ("~Created", Custom(|group| Html::time(group.number("/creationTime")))),
        ],
        hint: "aws logs create-log-group --log-group-name /ecs/web",
        ..Listing::MAIN
    },
    related: None,
};

fn retention(group: &Value) -> Html {
    group["retentionInDays"]
        .as_u64()
        .map_or_else(|| Html::muted("Never expires"), |days| format::plural(days, "day").into())
}

pub(super) async fn show(context: Context, Path(name): Path<String>) -> Page {
    let filter = log::search(&context).search("stream", "Stream name prefix");
    let page = KIND.page(&context, &name).refresh_ms(log::REFRESH_MS);
    match log::stored(&context, &name, context.query("stream")).await {
        Err(error) if error.code == tonic::Code::NotFound => page.error(error),
        lines => page.push(Card::new("", div("logs tall", [filter.into(), lines.into()]))),
    }
}
