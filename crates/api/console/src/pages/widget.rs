//! Parts that several pages share.

pub(super) mod chart;
pub(super) mod diff;
pub(super) mod log;
pub(super) mod placement;
pub(super) mod targets;
pub(super) mod timeline;
pub(super) mod usage;

use askama::Template;
use barque_proto::types::v1::Tag;

use crate::context::Context;
use crate::ui::{Html, Pager, Table};
use crate::url::Url;

pub(super) fn div<const N: usize>(class: &'static str, parts: [Html; N]) -> Html {
    Html::element("div", class, Html::from_iter(parts))
}

/// Puts `detail` in small type below `main`.
pub(super) fn two_lines(main: impl Into<Html>, detail: impl Into<Html>) -> Html {
    let detail = detail.into();
    main.into().and((!detail.is_empty()).then(|| Html::element("div", "second-line", detail)))
}

pub(super) fn lines<T: Into<Html>>(items: impl IntoIterator<Item = T>) -> Html {
    items.into_iter().map(|item| Html::element("div", "", item)).collect()
}

pub(super) fn chips(labels: impl IntoIterator<Item = String>) -> Html {
    let chips: Html = labels.into_iter().map(|label| Html::element("span", "tag", label)).collect();
    (!chips.is_empty()).then(|| div("tags", [chips])).into()
}

pub(super) fn tags(tags: &[Tag]) -> Html {
    chips(tags.iter().map(|tag| format!("{} = {}", tag.key, tag.value)))
}

/// Formats a constant such as `BLUE_GREEN` as `Blue green`.
pub(super) fn humanize(constant: &str) -> String {
    let mut characters = constant.chars().map(|each| if each == '_' { ' ' } else { each });
    let first = characters.next().map(|first| first.to_ascii_uppercase());
    first.into_iter().chain(characters.map(|each| each.to_ascii_lowercase())).collect()
}

/// Links that select one of several views.
#[derive(Template)]
#[template(path = "pages/tabs.html")]
struct Tabs<'a> {
    class: &'static str,
    label: &'static str,
    /// The URL and label of each link, and whether it is selected.
    links: Vec<(Url, &'a str, bool)>,
}

/// Returns the page's tabs for `(value, label)` pairs of the parameter `tab`. They drop all other parameters.
pub(super) fn tabs(context: &Context, base: &Url, tabs: &[(&str, &str)]) -> Html {
    let selected = Some(context.query("tab")).filter(|tab| tabs.iter().any(|(value, _)| value == tab));
    let links =
        tabs.iter().map(|(value, label)| (base.with("tab", value), *label, *value == selected.unwrap_or("")));
    Html::render(&Tabs { class: "tabs", label: "Sections", links: links.collect() })
}

/// Returns links that set the parameter `name` to each of the values. The first is the default.
pub(super) fn segments(context: &Context, name: &'static str, values: &[&str]) -> Html {
    let selected = values.iter().find(|value| **value == context.query(name)).or(values.first());
    let links = values.iter().map(|value| (context.url.with(name, value), *value, Some(value) == selected));
    Html::render(&Tabs { class: "segments", label: name, links: links.collect() })
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Progress {
    Done,
    Current,
    Failed,
    Upcoming,
}

impl Progress {
    const fn name(self) -> &'static str {
        match self {
            Self::Done => "done",
            Self::Current => "current",
            Self::Failed => "failed",
            Self::Upcoming => "upcoming",
        }
    }
}

/// A sequence of stages, each with a label and details.
#[derive(Template)]
#[template(path = "pages/steps.html")]
pub(super) struct Steps(pub(super) Vec<(Progress, &'static str, Html)>);

/// A text filter for lists that are too long to render before they are filtered.
pub(super) struct Search(Vec<String>);

impl Search {
    pub(super) fn new(query: &str) -> Self {
        Self(query.split_whitespace().take(Table::SEARCH_WORDS_MAX).map(str::to_lowercase).collect())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether each word occurs in one of the fields.
    pub(super) fn matches(&self, fields: &[&str]) -> bool {
        self.0.iter().all(|word| fields.iter().any(|field| field.to_lowercase().contains(word)))
    }
}

/// Returns the items on the page that the parameter `name` selects.
pub(super) fn page_of<'a, T>(context: &Context, name: &str, items: &'a [T], size: usize) -> (&'a [T], Pager) {
    let (pager, range) = Pager::numbered(&context.url, name, items.len(), size);
    (items.get(range).unwrap_or_default(), pager)
}
