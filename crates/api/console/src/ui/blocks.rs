//! Cards, lists of facts, figures, meters, and empty and error states.

use askama::Template;
use tonic::Code;

use super::html::into_html;
use super::{Html, Tone, format};
use crate::api::ApiError;

into_html!(Card, Facts, Stat, Meter, Empty, Notice);

/// A titled section. A [`Table`](super::Table) fills it to the edges; other content is padded.
#[derive(Template)]
#[template(path = "ui/card.html")]
pub(crate) struct Card {
    title: String,
    aside: Html,
    body: Html,
}

impl Card {
    /// `body` may be a `Result`, whose error then takes the place of the content.
    pub(crate) fn new(title: impl Into<String>, body: impl Into<Html>) -> Self {
        Self { title: title.into(), aside: Html::default(), body: body.into() }
    }

    /// Adds content, such as a link, to the right of the title.
    pub(crate) fn aside(self, content: impl Into<Html>) -> Self {
        Self { aside: self.aside.and(content), ..self }
    }
}

/// Names and values.
#[derive(Default, Template)]
#[template(
    ext = "html",
    source = r#"<dl class="facts">{% for (name, value) in facts %}<div><dt>{{ name }}</dt><dd>{{ value }}</dd></div>{% endfor %}</dl>"#
)]
pub(crate) struct Facts {
    facts: Vec<(String, Html)>,
}

impl Facts {
    /// Adds a fact, unless its value is empty.
    pub(crate) fn fact(mut self, name: impl Into<String>, value: impl Into<Html>) -> Self {
        self.facts.extend(Some((name.into(), value.into())).filter(|(_, value)| !value.is_empty()));
        self
    }
}

/// A key figure. Put several in `<div class="stats">`.
#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<div class="stat"><div class="label">{{ label }}</div><div class="value">{{ value }}</div><div class="detail">{{ detail }}</div></div>"#
)]
pub(crate) struct Stat {
    label: Html,
    value: Html,
    detail: Html,
}

impl Stat {
    pub(crate) fn new(label: impl Into<Html>, value: impl Into<Html>, detail: impl Into<Html>) -> Self {
        Self { label: label.into(), value: value.into(), detail: detail.into() }
    }
}

/// A horizontal bar with a label, which is the percentage by default.
#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<span class="meter"><progress max="100" value="{{ percent }}" aria-hidden="true"></progress><span>{{ label }}</span></span>"#
)]
pub(crate) struct Meter {
    percent: u64,
    label: String,
}

impl Meter {
    pub(crate) fn new(part: impl Into<u64>, whole: impl Into<u64>) -> Self {
        let percent = format::percent(part.into(), whole.into());
        Self { percent: percent.min(100), label: format!("{percent}%") }
    }

    pub(crate) fn label(self, label: impl Into<String>) -> Self {
        Self { label: label.into(), ..self }
    }
}

/// An empty state. The hint says how to create what is missing.
#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<div class="empty"><strong>{{ title }}</strong><div>{{ hint }}</div></div>"#
)]
pub(crate) struct Empty {
    title: String,
    hint: Html,
}

impl Empty {
    pub(crate) fn new(title: impl Into<String>, hint: impl Into<Html>) -> Self {
        Self { title: title.into(), hint: hint.into() }
    }
}

/// A highlighted message.
#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<div class="notice {{ tone.class() }}"><div><strong>{{ title }}</strong> <span>{{ detail }}</span></div></div>"#
)]
pub(crate) struct Notice {
    tone: Tone,
    title: String,
    detail: Html,
}

impl Notice {
    pub(crate) fn new(tone: Tone, title: impl Into<String>, detail: impl Into<Html>) -> Self {
        Self { tone, title: title.into(), detail: detail.into() }
    }
}

impl From<ApiError> for Html {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the message explains the other codes")]
    fn from(error: ApiError) -> Self {
        let (tone, title) = match error.code {
            Code::PermissionDenied | Code::Unauthenticated => (Tone::Neutral, "Access denied."),
            Code::NotFound => (Tone::Warning, "Not found."),
            Code::Unavailable | Code::DeadlineExceeded => (Tone::Warning, "Temporarily unavailable."),
            Code::Aborted => (Tone::Warning, "Conflict."),
            Code::ResourceExhausted => (Tone::Warning, "Limit exceeded."),
            _ => (Tone::Bad, "The request failed."),
        };
        Notice::new(tone, title, error.message).into()
    }
}
