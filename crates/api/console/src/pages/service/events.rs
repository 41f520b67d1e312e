//! The events of a service.

use barque_proto::types::v1::{Service, ServiceEvent};

use crate::context::Context;
use crate::pages::link;
use crate::ui::{Html, Table};

/// Identical events within this time share a row.
const REPEAT_MS: u64 = 10_000;

pub(super) fn table(context: &Context, service: &Service, count: usize) -> Table {
    let mut groups: Vec<(&ServiceEvent, u32)> = Vec::new();
    for event in &service.events {
        let is_repeat = |other: &ServiceEvent| {
            other.message == event.message && other.at_ms.abs_diff(event.at_ms) < REPEAT_MS
        };
        match groups.iter_mut().find(|(other, _)| is_repeat(other)) {
            Some((_, repeats)) => *repeats += 1,
            None => groups.push((event, 1)),
        }
    }
    let rows = groups.into_iter().take(count).map(|(event, repeats)| {
        let repeats = (repeats > 1).then(|| Html::muted(format!(" ×{repeats}")));
        [
            Html::time(event.at_ms),
            Html::element("span", "wrap", message(service, &event.message).and(repeats)),
        ]
    });
    Table::new(&context.url, &["Time", "Event"]).empty("No events", "").rows(rows)
}

/// Shortens a message in ECS's wording, and turns references such as `(task ID)` into links.
fn message(service: &Service, message: &str) -> Html {
    let mut html = Html::default();
    let mut rest = message;
    while let Some((before, (inside, after))) =
        rest.split_once('(').and_then(|(before, tail)| Some((before, tail.split_once(')')?)))
    {
        let reference = match inside.split_once(' ') {
            Some(("service", name)) if name == service.name => Html::from(name),
            Some(("task", id)) => link::task(&service.cluster, id),
            Some(("container-instance", id)) => {
                Html::text("instance ").and(link::instance(&service.cluster, id, ""))
            }
            Some(("target-group", arn)) => link::target_group_name(arn).into(),
            Some(_) | None => format!("({inside})").into(),
        };
        (html, rest) = (html.and(before).and(reference), after);
    }
    html.and(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_references_and_escapes_the_rest() {
        let service = Service { cluster: "shop".into(), name: "web".into(), ..Service::default() };
        let html = message(&service, "(service web) stopped (task 0123456789) (<b>) (");
        assert_eq!(html.without_tags(), "web stopped 01234567 (&lt;b&gt;) (");
        assert!(html.to_string().contains("href=\"/ui/tasks/shop/0123456789\""));
    }
}
