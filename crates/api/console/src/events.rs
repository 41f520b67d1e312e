//! The table of recent events.

use barque_proto::control::v1::ListPastEventsRequest;
use barque_proto::types::v1::PastEvent;

use crate::api::ApiError;
use crate::context::Context;
use crate::ui::{Card, Html, Table, format};
use crate::url::Url;

const PAGE_EVENTS: u32 = 10;
const ID_LENGTH: usize = 32;

/// Returns the events of a cluster, or of all clusters if `cluster` is empty.
pub(crate) async fn card(context: &Context, cluster: &str) -> Card {
    let request = ListPastEventsRequest {
        cluster: cluster.to_owned(),
        about: context.query("about").trim().to_owned(),
        page_size: PAGE_EVENTS,
        page_token: context.query("token").to_owned(),
        ..Default::default()
    };
    let table = Table::new(&context.url, &["When", "Event", "~Cluster"])
        .filter(|filter| filter.search("about", "Service, task or instance"))
        .empty("No events", "");
    let body = match context.api.watches().list_past_events(request).await {
        Ok(page) => {
            let page = page.into_inner();
            table.rows(page.events.iter().map(row)).next_token(page.next_page_token).into()
        }
        Err(error) if context.query("about").is_empty() => ApiError::from(error).into(),
        // The filter may be the cause, so it stays editable.
        Err(error) => Html::from(table).and(ApiError::from(error)),
    };
    Card::new("Recent events", body)
}

fn row(event: &PastEvent) -> [Html; 3] {
    let message = shorten_ids(&event.message);
    let kinds =
        [("TaskDefinition", ""), ("Task", "tasks"), ("Service", "services"), ("Instance", "instances")];
    let list = kinds.into_iter().find(|(kind, _)| event.kind.starts_with(kind)).map_or("", |(_, list)| list);
    // A service is named as `CLUSTER/NAME`.
    let subject = event.concerns.first().and_then(|subject| subject.rsplit('/').next());
    let message = match subject.filter(|_| !list.is_empty() && !event.cluster.is_empty()) {
        Some(subject) => {
            Html::element("span", "event", Html::link(&Url::new([list, &event.cluster, subject]), message))
        }
        None => message.into(),
    };
    let user = event.principal.strip_prefix("arn:").and_then(|arn| arn.rsplit(':').next());
    let user = user.map(|user| Html::muted(format!(" · by {user}")));
    [Html::time(event.at_ms), message.and(user), Html::muted(&event.cluster)]
}

fn shorten_ids(message: &str) -> String {
    let words = message.split_inclusive(|character: char| !character.is_ascii_hexdigit());
    let shorten = |word| match str::split_at_checked(word, ID_LENGTH) {
        Some((id, rest)) if rest.len() <= 1 && id.bytes().all(|byte| byte.is_ascii_hexdigit()) => {
            [format::short_id(id), rest]
        }
        Some(_) | None => [word, ""],
    };
    words.flat_map(shorten).collect()
}
