//! Status badges. Each tone has its own shape, so colour is never the only signal.

use askama::Template;

use super::html::into_html;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tone {
    Good,
    /// In transition.
    Busy,
    Warning,
    Bad,
    Neutral,
}

impl Tone {
    /// Returns the CSS class, which sets `--tone` and `--tone-soft`.
    pub(crate) const fn class(self) -> &'static str {
        match self {
            Self::Good => "good",
            Self::Busy => "busy",
            Self::Warning => "warning",
            Self::Bad => "bad",
            Self::Neutral => "neutral",
        }
    }
}

#[derive(Debug, Clone, Template)]
#[template(ext = "html", source = r#"<span class="badge {{ tone.class() }}">{{ label }}</span>"#)]
pub(crate) struct Badge {
    pub(crate) tone: Tone,
    pub(crate) label: String,
}

into_html!(Badge);

impl Badge {
    pub(crate) fn new(tone: Tone, label: impl Into<String>) -> Self {
        Self { tone, label: label.into() }
    }

    /// Returns the badge of an AWS status in any spelling, such as `IN_PROGRESS` or `healthy`.
    pub(crate) fn status(status: &str) -> Self {
        let words = status.to_ascii_lowercase().replace(['_', '-'], " ");
        let tone = match words.replace(' ', "").as_str() {
            "active" | "running" | "healthy" | "ok" | "completed" | "successful" | "succeeded"
            | "enabled" | "inservice" | "primary" | "steadystate" | "issued" | "passed" => Tone::Good,
            "provisioning" | "pending" | "activating" | "inprogress" | "initial" | "creating"
            | "updating" | "stabilizing" | "deactivating" | "stopping" | "deprovisioning" | "deleting"
            | "terminating" | "deleteinprogress" | "pendingvalidation" | "initiating" => Tone::Busy,
            "draining" | "degraded" | "stoprequested" | "rollbackrequested" | "rollbackinprogress"
            | "rollbacksuccessful" | "activeimpaired" | "paused" | "unavailable" => Tone::Warning,
            "failed" | "unhealthy" | "alarm" | "rollbackfailed" | "disconnected" | "unreachable"
            | "expired" | "revoked" | "validationtimedout" => Tone::Bad,
            _ => Tone::Neutral,
        };
        let mut characters = words.chars();
        let label = characters.next().map(|first| first.to_uppercase().chain(characters).collect());
        Self { tone, label: if words == "ok" { "OK".to_owned() } else { label.unwrap_or_default() } }
    }
}
