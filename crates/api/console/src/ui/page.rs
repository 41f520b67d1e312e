//! The layout around every page.

use askama::Template;
use axum::response::{IntoResponse, Response};
use http::StatusCode;

use super::Html;
use crate::api::ApiError;
use crate::context::Context;
use crate::url::Url;

/// A navigation entry: the first path segment, the label, and the key that opens it after `g`.
type Entry = (&'static str, &'static str, &'static str);

const NAVIGATION: &[(&str, &[Entry])] = &[
    ("", &[("", "Overview", "o"), ("topology", "Topology", "m")]),
    (
        "Compute",
        &[
            ("clusters", "Clusters", "c"),
            ("services", "Services", "s"),
            ("tasks", "Tasks", "t"),
            ("instances", "Instances", "i"),
            ("task-definitions", "Task definitions", "d"),
            ("volumes", "Volumes", "v"),
            ("auto-scaling-groups", "Auto Scaling groups", ""),
            ("eks-clusters", "EKS clusters", ""),
        ],
    ),
    (
        "Delivery",
        &[
            ("load-balancers", "Load balancers", "b"),
            ("certificates", "Certificates", ""),
            ("repositories", "Repositories", ""),
            ("schedules", "Schedules", ""),
        ],
    ),
    (
        "Monitoring",
        &[
            ("alarms", "Alarms", "a"),
            ("log-groups", "Log groups", "l"),
            ("drills", "Drills", ""),
            ("experiments", "Experiments", ""),
        ],
    ),
    ("Security", &[("roles", "Roles", ""), ("secrets", "Secrets", ""), ("audit", "Audit trail", "")]),
];

/// The maximum age of a live page, which also covers data that changes outside the replicated state.
const REFRESH_MS: u32 = 5000;

/// A page. It is live by default: the browser fetches it again after each change, and patches the differences in.
#[derive(Template)]
#[template(path = "ui/layout.html")]
pub(crate) struct Page {
    context: Context,
    title: String,
    subtitle: Html,
    breadcrumbs: Vec<Html>,
    badges: Html,
    actions: Html,
    body: Html,
    refresh_ms: u32,
    status: StatusCode,
}

impl Page {
    pub(crate) fn new(context: &Context, title: impl Into<String>) -> Self {
        Self {
            context: context.clone(),
            title: title.into(),
            subtitle: Html::default(),
            breadcrumbs: Vec::new(),
            badges: Html::default(),
            actions: Html::default(),
            body: Html::default(),
            refresh_ms: REFRESH_MS,
            status: StatusCode::OK,
        }
    }

    pub(crate) fn subtitle(self, subtitle: impl Into<Html>) -> Self {
        Self { subtitle: subtitle.into(), ..self }
    }

    pub(crate) fn breadcrumb(mut self, url: &Url, label: &str) -> Self {
        self.breadcrumbs.push(Html::link(url, label));
        self
    }

    /// Adds a badge after the title.
    pub(crate) fn badge(self, badge: impl Into<Html>) -> Self {
        Self { badges: self.badges.and(badge), ..self }
    }

    /// Adds a button to the header; see [`Html::button`].
    pub(crate) fn action(self, button: impl Into<Html>) -> Self {
        Self { actions: self.actions.and(button), ..self }
    }

    /// Appends a block to the body.
    pub(crate) fn push(self, content: impl Into<Html>) -> Self {
        Self { body: self.body.and(content), ..self }
    }

    /// Sets the maximum age of the page. 0 disables live updates, as a form requires.
    pub(crate) fn refresh_ms(self, refresh_ms: u32) -> Self {
        Self { refresh_ms, ..self }
    }

    /// Appends an error, and responds with its HTTP status.
    pub(crate) fn error(self, error: ApiError) -> Self {
        Self { status: error.http_status(), ..self }.push(error)
    }

    fn is_current(&self, segment: &str) -> bool {
        self.context.url.path().split('/').nth(2) == Some(segment)
    }

    fn user(&self) -> &str {
        let arn = &self.context.site.principal;
        let name = arn.rsplit(':').next().unwrap_or(arn);
        name.split_once('/').map_or(name, |(_, name)| name)
    }
}

impl IntoResponse for Page {
    fn into_response(self) -> Response {
        (self.status, axum::response::Html(Html::render(&self).to_string())).into_response()
    }
}
