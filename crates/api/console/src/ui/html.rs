//! Markup that is safe to embed.

use std::fmt;

use askama::Template;

use super::format;
use crate::url::Url;

/// A fragment of HTML. It comes only from escaped text and from templates, which embed it without `|safe`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Html(String);

impl askama::filters::HtmlSafe for Html {}

impl Html {
    /// Escapes text. Characters that override the direction of text are replaced, because they can disguise a name.
    pub(crate) fn text(text: impl fmt::Display) -> Self {
        let text = text.to_string();
        let mut escaped = String::with_capacity(text.len());
        for character in text.chars() {
            match character {
                '&' => escaped.push_str("&amp;"),
                '<' => escaped.push_str("&lt;"),
                '>' => escaped.push_str("&gt;"),
                '"' => escaped.push_str("&quot;"),
                '\'' => escaped.push_str("&#39;"),
                '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => {
                    escaped.push(char::REPLACEMENT_CHARACTER)
                }
                _ => escaped.push(character),
            }
        }
        Self(escaped)
    }

    pub(crate) fn render(template: &impl Template) -> Self {
        template.render().map_or_else(|error| Self::text(format!("failed to render: {error}")), Self)
    }

    /// Wraps content in `<TAG class="CLASS">`.
    pub(crate) fn element(tag: &'static str, class: &'static str, content: impl Into<Self>) -> Self {
        Self(format!("<{tag} class=\"{class}\">{}</{tag}>", content.into()))
    }

    pub(crate) fn link(url: &Url, content: impl Into<Self>) -> Self {
        Self(format!("<a href=\"{}\">{}</a>", Self::text(url), content.into()))
    }

    /// Links to an application by its HTTP or HTTPS URL. Any other URL is shown as text.
    pub(crate) fn external_link(url: &str) -> Self {
        if !(url.starts_with("http://") || url.starts_with("https://")) || url.contains('*') {
            return Self::code(url);
        }
        Self(format!("<a href=\"{0}\" target=\"_blank\" rel=\"noreferrer\">{0}</a>", Self::text(url)))
    }

    /// Returns a link that looks like a button. `class` is empty, `primary` or `danger`, optionally with `small`.
    pub(crate) fn button(url: &Url, label: &str, class: &'static str) -> Self {
        Self(format!("<a class=\"button {class}\" href=\"{}\">{}</a>", Self::text(url), Self::text(label)))
    }

    pub(crate) fn code(text: impl fmt::Display) -> Self {
        Self::element("code", "", Self::text(text))
    }

    pub(crate) fn muted(content: impl Into<Self>) -> Self {
        Self::element("span", "muted", content)
    }

    /// Returns a shell command with a button that copies it.
    pub(crate) fn command(text: &str) -> Self {
        let button = "<button type=\"button\" class=\"button small\" data-copy>Copy</button>";
        Self(format!("<div class=\"command\"><pre tabindex=\"0\">{}</pre>{button}</div>", Self::text(text)))
    }

    pub(crate) fn hidden_field(name: &str, value: &str) -> Self {
        Self(format!("<input type=\"hidden\" name=\"{}\" value=\"{}\">", Self::text(name), Self::text(value)))
    }

    /// Returns a relative time such as "3 min ago", with the exact time as its tooltip. 0 yields a dash.
    pub(crate) fn time(at_ms: u64) -> Self {
        if at_ms == 0 {
            return Self::muted("–");
        }
        let exact = format::timestamp(at_ms);
        let relative = format::relative(at_ms, barque_replica::wall_clock().0);
        Self(format!("<time title=\"{exact}\">{relative}</time>"))
    }

    /// Appends content.
    pub(crate) fn and(mut self, content: impl Into<Self>) -> Self {
        self.0.push_str(&content.into().0);
        self
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the text between the tags, still escaped.
    pub(crate) fn without_tags(&self) -> String {
        self.0.split('<').map(|part| part.split_once('>').map_or(part, |(_, text)| text)).collect()
    }
}

impl fmt::Display for Html {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

macro_rules! from_text {
    ($($source:ty),*) => {$(
        impl From<$source> for Html {
            fn from(text: $source) -> Self {
                Self::text(text)
            }
        }
    )*};
}
from_text!(&str, String, &String);

impl From<u32> for Html {
    fn from(number: u32) -> Self {
        Self(format::count(number))
    }
}

impl From<u64> for Html {
    fn from(number: u64) -> Self {
        Self(format::count(number))
    }
}

impl<T: Into<Self>> From<Option<T>> for Html {
    fn from(content: Option<T>) -> Self {
        content.map(Into::into).unwrap_or_default()
    }
}

/// An error takes the place of the content that failed to load.
impl<T: Into<Self>, E: Into<Self>> From<Result<T, E>> for Html {
    fn from(content: Result<T, E>) -> Self {
        content.map_or_else(Into::into, Into::into)
    }
}

impl<T: Into<Self>> FromIterator<T> for Html {
    fn from_iter<I: IntoIterator<Item = T>>(parts: I) -> Self {
        parts.into_iter().fold(Self::default(), Self::and)
    }
}

/// Implements `Into<Html>` for templates.
macro_rules! into_html {
    ($($template:ty),*) => {$(
        impl From<$template> for $crate::ui::Html {
            fn from(template: $template) -> Self {
                Self::render(&template)
            }
        }
    )*};
}
pub(super) use into_html;
