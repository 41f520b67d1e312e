//! Actions. A GET request shows what an action would do, and a POST request to the same URL runs it.
//!
//! An action is one [`Call`] of the AWS API, from which the page also derives the `aws` command. The command that is
//! shown and the call that is made therefore cannot differ. Only the deletion of a published service takes further
//! calls, and shows the `barque` command that makes them.

mod call;
mod capacity;
mod service;
mod unpublish;

use askama::Template;
use axum::extract::Path;
use axum::response::{IntoResponse, Redirect, Response};

pub(super) use self::call::{Call, shell_words};
use self::unpublish::Unpublish;
use crate::api::ApiError;
use crate::context::Context;
use crate::ui::{Card, Facts, Html, Notice, Page, Tone};
use crate::url::Url;

/// What an action will do in the current state.
struct Plan {
    title: String,
    /// The page of the affected resource, and its name.
    subject: (Url, String),
    facts: Facts,
    effect: Html,
    warning: Option<String>,
    field: Option<Field>,
    call: Call,
    /// The load balancer to delete after the call.
    unpublish: Option<Unpublish>,
    button: &'static str,
    is_destructive: bool,
    /// The state that the user has confirmed. The action does not run if it has changed since.
    precondition: String,
}

/// An input of the confirmation form.
struct Field {
    name: &'static str,
    label: &'static str,
    value: String,
    /// The minimum and the maximum of a number; `None` for text.
    bounds: Option<(u64, u64)>,
}

impl Plan {
    fn new(title: String, subject: (Url, &str), button: &'static str, call: Call) -> Self {
        Self {
            title,
            subject: (subject.0, subject.1.to_owned()),
            facts: Facts::default(),
            effect: Html::default(),
            warning: None,
            field: None,
            call,
            unpublish: None,
            button,
            is_destructive: true,
            precondition: String::new(),
        }
    }

    fn command(&self) -> String {
        self.unpublish.as_ref().map_or_else(|| self.call.command(), Unpublish::command)
    }

    async fn run(&self, context: &Context) -> Result<(), ApiError> {
        self.call.run(context).await?;
        match &self.unpublish {
            Some(unpublish) => unpublish.run(context).await,
            None => Ok(()),
        }
    }
}

/// Returns an input from the posted form or, for a preview, from the URL.
fn input<'a>(context: &'a Context, name: &str) -> Option<&'a str> {
    [context.form(name), context.query(name)].into_iter().find(|value| !value.is_empty())
}

/// Returns the number in the input `count`. A confirmation page starts with `current`, but a posted form must have one.
fn count(context: &Context, current: u64) -> Result<u64, ApiError> {
    let invalid = || ApiError::invalid("The count must be a whole number that is not negative.");
    match context.form.0.is_empty() {
        true => Ok(context.query("count").parse::<u32>().map_or(current, u64::from)),
        false => context.form("count").parse::<u32>().map(u64::from).map_err(|_| invalid()),
    }
}

async fn plan(context: &Context, name: &str) -> Result<Plan, ApiError> {
    match name {
        "scale-service" => service::scale(context).await,
        "redeploy" => service::redeploy(context).await,
        "delete-service" => service::delete(context).await,
        "roll-back" => service::roll_back(context).await,
        "continue-deployment" => service::resume(context).await,
        "scale-group" => capacity::scale_group(context).await,
        "stop-task" => capacity::stop_task(context).await,
        "drain-instance" => capacity::set_instance_status(context, "DRAINING").await,
        "activate-instance" => capacity::set_instance_status(context, "ACTIVE").await,
        _ => Err(ApiError::not_found("The console has no such action.")),
    }
}

#[derive(Template)]
#[template(path = "pages/action.html")]
struct Form<'a> {
    context: &'a Context,
    plan: &'a Plan,
    facts: Html,
    warning: Html,
    command: Html,
}

fn unavailable(context: &Context, error: ApiError) -> Page {
    Page::new(context, "The action is not available").refresh_ms(0).error(error)
}

fn form(context: &Context, plan: &Plan, error: Option<ApiError>) -> Page {
    let page = Page::new(context, &plan.title).breadcrumb(&plan.subject.0, &plan.subject.1).refresh_ms(0);
    let warning = plan.warning.as_ref().map(|warning| Notice::new(Tone::Warning, "Warning.", warning)).into();
    let form = Form {
        context,
        plan,
        facts: Html::render(&plan.facts),
        warning,
        command: Html::command(&plan.command()),
    };
    let form = Html::element("div", "confirmation", Card::new("", Html::render(&form)));
    error.into_iter().fold(page, Page::error).push(form)
}

pub(super) async fn confirm(context: Context, Path(name): Path<String>) -> Page {
    match plan(&context, &name).await {
        Ok(plan) => form(&context, &plan, None),
        Err(error) => unavailable(&context, error),
    }
}

pub(super) async fn run(context: Context, Path(name): Path<String>) -> Response {
    let plan = match plan(&context, &name).await {
        Ok(plan) => plan,
        Err(error) => return unavailable(&context, error).into_response(),
    };
    let result = match context.form("precondition") == plan.precondition {
        true => plan.run(&context).await,
        false => Err(ApiError::invalid(
            "The resource changed after this form was loaded, so nothing was done. Review the action again.",
        )),
    };
    match result {
        Ok(()) => Redirect::to(&plan.subject.0.to_string()).into_response(),
        Err(error) => form(&context, &plan, Some(error)).into_response(),
    }
}
