//! The form that creates or edits a service.
//!
//! A posted form is answered with its differences. It is applied only if it carries the digest of exactly those
//! differences, and if the service still has the version on which the form is based.

mod apply;
mod draft;
mod image;
mod publication;

use askama::Template;
use axum::extract::Path;
use axum::response::{IntoResponse, Redirect, Response};
use barque_client::image::create_execution_role;
use barque_proto::types::v1::Service;
use tonic::{Code, Status};

use self::apply::Version;
use self::draft::{Draft, FIELDS, Problem};
use self::image::Pull;
use self::publication::Publication;
use super::service::Loaded;
use super::widget::{self, diff, div};
use crate::api::ApiError;
use crate::context::Context;
use crate::session;
use crate::ui::{Html, Notice, Page, Tone};
use crate::url::Url;

/// The field that a message of the API is about, by a word in it. The first match applies.
const SUBJECTS: [(&str, &str); 11] = [
    ("load balancer", publication::FIELD),
    ("target group", publication::FIELD),
    ("family", "name"),
    ("idempotent", "name"),
    ("draining", "name"),
    ("environment", "environment"),
    ("memory", "memory"),
    ("cpu", "cpu"),
    (" port", "ports"),
    ("image", "image"),
    ("desiredcount", "count"),
];

struct Input {
    name: &'static str,
    label: &'static str,
    hint: &'static str,
    /// `None` if the form cannot represent the value.
    text: Option<String>,
}

#[derive(Template)]
#[template(path = "pages/editor.html")]
struct Form<'a> {
    context: &'a Context,
    cluster: &'a str,
    /// The service that is edited, or `None` for a new one.
    service: Option<&'a Service>,
    base: Draft,
    inputs: Vec<Input>,
    problems: Vec<Problem>,
    /// The effect and the differences that await confirmation, and their digest.
    review: Option<(Html, String)>,
    /// Why the form was rejected.
    error: Option<ApiError>,
    /// What others have changed since the form was loaded.
    conflict: Html,
}

impl<'a> Form<'a> {
    /// Starts a form for `base`, with the changes that were typed into a form for `origin`.
    fn new(
        context: &'a Context,
        cluster: &'a str,
        service: Option<&'a Service>,
        base: Draft,
        origin: Option<&Draft>,
    ) -> Self {
        let container = context.query("container");
        let name = service.is_none().then(|| Input {
            name: "name",
            label: "Name",
            hint: "Of the service, its task definition and its container.",
            text: Some(context.form("name").to_owned()),
        });
        let fields = FIELDS.iter().map(|field| {
            let text = base.rebased(origin.unwrap_or(&base), container, field, &context.form);
            Input { name: field.name, label: field.label, hint: field.hint, text }
        });

        let listener = service.is_none().then(|| Input {
            name: publication::FIELD,
            label: "Listener port",
            hint: "Optional. Gives the service a URL: a load balancer forwards HTTP from this port to the container's \
                   first port. Add /tcp for another protocol.",
            text: Some(context.form(publication::FIELD).to_owned()),
        });

        let inputs = name.into_iter().chain(fields).chain(listener).collect();
        let conflict = Html::default();
        Self {
            context,
            cluster,
            service,
            base,
            inputs,
            problems: Vec::new(),
            review: None,
            error: None,
            conflict,
        }
    }

    fn name(&self) -> &str {
        self.service.map_or(self.context.form("name").trim(), |service| &service.name)
    }

    fn version(&self) -> String {
        self.service.map(|service| Version::of(service).encode()).unwrap_or_default()
    }

    fn problem(&self, field: &str) -> Option<&str> {
        self.problems.iter().find(|(name, _)| *name == field).map(|(_, problem)| problem.as_str())
    }

    /// Returns the page that the form was opened from.
    fn parent(&self) -> Url {
        match self.service {
            Some(service) => Url::new(["services", self.cluster, &service.name]),
            None => Url::new(["services"]).with("cluster", self.cluster),
        }
    }

    fn page(mut self) -> Page {
        let (title, parent) = match self.service {
            Some(service) => (format!("Edit {}", service.name), service.name.clone()),
            None => ("Create a service".to_owned(), format!("Services in {}", self.cluster)),
        };
        let page = Page::new(self.context, title).breadcrumb(&self.parent(), &parent).refresh_ms(0);
        let page = self.error.take().into_iter().fold(page, Page::error);

        let containers = self.base.containers();
        let tabs = (containers.len() > 1).then(|| widget::segments(self.context, "container", &containers));
        page.action(tabs).push(Html::render(&self))
    }

    /// Shows the differences, or applies them if they are the ones that the user has confirmed.
    async fn submit(mut self) -> Response {
        let context = self.context;
        let (mut draft, problems) = self.base.apply(context.query("container"), &context.form);
        self.problems.extend(problems);
        if self.service.is_none() {
            match Publication::parse(context.form(publication::FIELD), self.cluster, &draft.definition) {
                Ok(publication) => draft.publication = publication,
                Err(problem) => self.problems.push(problem),
            }
        }
        if !self.problems.is_empty() {
            self.error = Some(ApiError::invalid("Correct the marked fields. Nothing was changed."));
            return self.page().into_response();
        }

        let pull = match self.resolve_image(&mut draft).await {
            Ok(pull) => pull,
            Err(error) => return Self { error: Some(error), ..self }.page().into_response(),
        };
        if draft == self.base {
            self.error = Some(ApiError::invalid("The form has no changes."));
            return self.page().into_response();
        }

        let document = draft.document();
        let digest = session::digest(&self.version(), &document);
        if context.form("confirmed") != digest {
            let old = self.service.map(|_| self.base.document()).unwrap_or_default();
            let balancer = draft.publication.as_ref().map(Publication::note);
            let notes = [Some(self.effect(&draft).to_owned()), balancer, pull.note()];
            let effect: Html = notes.into_iter().flatten().map(|note| Html::element("p", "", note)).collect();
            self.review = Some((effect.and(div("comparison", [diff::texts(&old, &document)])), digest));
            return self.page().into_response();
        }

        if pull == Pull::RoleMissing
            && let Err(status) = create_execution_role(&context.api).await
        {
            return Self { error: Some(status.into()), ..self }.page().into_response();
        }

        let result = match self.service {
            Some(service) => apply::update(context, service, &self.base, &draft).await,
            None => apply::create(context, self.cluster, self.name(), &draft).await,
        };
        let Err(error) = result else {
            return Redirect::to(&Url::new(["services", self.cluster, self.name()]).to_string())
                .into_response();
        };

        let message = error.message.to_lowercase();
        let subject = SUBJECTS.iter().find(|(word, _)| message.contains(word));
        let subject = subject.filter(|_| error.code != Code::PermissionDenied);
        self.problems.extend(subject.map(|(_, field)| (*field, error.message.clone())));
        self.error = Some(error);
        self.page().into_response()
    }

    /// Resolves the image if it was edited, so that pushing an image never changes an unrelated edit.
    async fn resolve_image(&self, draft: &mut Draft) -> Result<Pull, ApiError> {
        let pointer = draft.image_pointer(self.context.query("container"));
        if draft.definition.pointer(&pointer) == self.base.definition.pointer(&pointer) {
            return Ok(Pull::Ready);
        }
        image::resolve(&self.context.api, &mut draft.definition, &pointer).await
    }

    fn effect(&self, draft: &Draft) -> &'static str {
        match self.service {
            None => "Barque registers this task definition and starts its tasks.",
            Some(_) if draft.definition == self.base.definition => "Only the number of tasks changes.",
            Some(_) => {
                "Barque registers a new revision of the task definition, and a deployment replaces every task."
            }
        }
    }
}

pub(super) async fn open_new(context: Context) -> Page {
    let (cluster, _) = context.select_cluster().await;
    let context = Context { url: context.url.with("cluster", &cluster), ..context };
    Form::new(&context, &cluster, None, Draft::new(""), None).page()
}

pub(super) async fn submit_new(context: Context) -> Response {
    let (cluster, _) = context.select_cluster().await;
    let name = context.form("name").trim();
    let mut form = Form::new(&context, &cluster, None, Draft::new(name), None);

    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    if !(1..=255).contains(&name.len()) || !name.bytes().all(is_allowed) {
        form.problems.push(("name", "Enter up to 255 letters, digits, hyphens and underscores.".to_owned()));
    } else if Loaded::get(&context, &cluster, name).await.is_ok_and(|it| it.service.status != "INACTIVE") {
        form.problems.push(("name", format!("The cluster {cluster} already has a service of this name.")));
    }
    form.submit().await
}

/// Returns a service and its settings. The error is the finished page.
async fn load(context: &Context, cluster: &str, name: &str) -> Result<(Service, Draft), Page> {
    let failed = |error| Page::new(context, format!("Edit {name}")).refresh_ms(0).error(error);
    let service = Loaded::get(context, cluster, name).await.map_err(failed)?.service;
    if service.status != "ACTIVE" || service.controller == "EXTERNAL" {
        return Err(failed(ApiError::invalid(
            "The service is deleted, or has an external deployment controller.",
        )));
    }

    let draft = Version::of(&service).load(context).await.map_err(failed)?;
    Ok((service, draft))
}

pub(super) async fn open(
    context: Context,
    Path((cluster, name)): Path<(String, String)>,
) -> Result<Page, Page> {
    let (service, base) = load(&context, &cluster, &name).await?;
    Ok(Form::new(&context, &cluster, Some(&service), base, None).page())
}

pub(super) async fn submit(
    context: Context,
    Path((cluster, name)): Path<(String, String)>,
) -> Result<Response, Page> {
    let (service, current) = load(&context, &cluster, &name).await?;
    let version = Version::decode(context.form("version"));
    if version == Some(Version::of(&service)) {
        return Ok(Form::new(&context, &cluster, Some(&service), current, None).submit().await);
    }

    // The typed changes move onto the current settings, so that a second attempt does not undo the other change.
    let origin = match version {
        Some(version) => version.load(&context).await.ok(),
        None => None,
    };
    let conflict = match &origin {
        Some(origin) => div("comparison", [diff::texts(&origin.document(), &current.document())]),
        None => Notice::new(Tone::Neutral, "", "The earlier version is no longer available.").into(),
    };
    let message = "The service changed after this form was loaded, so nothing was done. The form now has the \
                   current settings with your changes. Review them again.";

    let form = Form::new(&context, &cluster, Some(&service), current, origin.as_ref());
    Ok(Form { conflict, error: Some(Status::aborted(message).into()), ..form }.page().into_response())
}
