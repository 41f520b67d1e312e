//! The resources of the AWS services other than ECS.

mod alarm;
mod auto_scaling_group;
mod certificate;
mod eks_cluster;
mod experiment;
mod load_balancer;
mod log_group;
mod repository;
mod role;
mod schedule;
mod secret;

use axum::Router;
use axum::routing::get;
use serde_json::{Value, json};

use super::listing::Listing;
use crate::api::ApiError;
use crate::context::Context;
use crate::ui::{Card, Page};
use crate::url::Url;

/// A kind of resource, whose list is at `/ui/SEGMENT`.
struct Kind {
    segment: &'static str,
    title: &'static str,
    /// The member of the list operation that sets its page size, and its maximum.
    page_size: (&'static str, u32),
    listing: Listing,
    related: Option<Related>,
}

/// A second table, which is shown only if it has rows.
struct Related {
    title: &'static str,
    listing: Listing,
    input: fn() -> Value,
}

const KINDS: [&Kind; 10] = [
    &alarm::KIND,
    &auto_scaling_group::KIND,
    &eks_cluster::KIND,
    &experiment::KIND,
    &load_balancer::KIND,
    &log_group::KIND,
    &repository::KIND,
    &role::KIND,
    &schedule::KIND,
    &secret::KIND,
];

pub(super) fn routes() -> Router {
    let details = Router::new()
        .route("/ui/alarms/{name}", get(alarm::show))
        .route("/ui/auto-scaling-groups/{name}", get(auto_scaling_group::show))
        .route("/ui/certificates", get(certificate::list))
        .route("/ui/certificates/{id}", get(certificate::show))
        .route("/ui/eks-clusters/{name}", get(eks_cluster::show))
        .route("/ui/experiments/{id}", get(experiment::show))
        .route("/ui/load-balancers/{name}", get(load_balancer::show))
        .route("/ui/load-balancers/classic/{name}", get(load_balancer::show_classic))
        .route("/ui/log-groups/{name}", get(log_group::show))
        .route("/ui/repositories/{name}", get(repository::show))
        .route("/ui/roles/{name}", get(role::show))
        .route("/ui/schedules/{group}/{name}", get(schedule::show))
        .route("/ui/secrets/{name}", get(secret::show));
    KINDS.into_iter().fold(details, |router, kind| {
        router.route(&format!("/ui/{}", kind.segment), get(move |context: Context| kind.list(context)))
    })
}

impl Kind {
    async fn list(&self, context: Context) -> Page {
        let table = self.listing.show(&context, json!({self.page_size.0: self.page_size.1})).await;
        let page = Page::new(&context, self.title).push(Card::new("", table));
        let Some(Related { title, listing, input }) = &self.related else { return page };
        let input = input();
        match listing.fetch(&context, &input).await {
            Ok(batch) if batch.items.is_empty() => page,
            Ok(batch) => page.push(Card::new(*title, listing.render(&context, &input, batch).await)),
            Err(error) => page.push(Card::new(*title, error)),
        }
    }

    /// Starts the page of one resource.
    fn page(&self, context: &Context, name: &str) -> Page {
        Page::new(context, name).breadcrumb(&Url::new([self.segment]), self.title)
    }

    /// Starts the page of one resource, and fetches its document, which is at `pointer` in the output of `action`.
    /// The error is the finished page.
    async fn open(
        &self,
        context: &Context,
        name: &str,
        (action, input): (&str, Value),
        pointer: &str,
    ) -> Result<(Page, Value), Page> {
        let missing = || ApiError::not_found(format!("'{name}' is not among the {}.", self.listing.noun));
        let output = context.api.invoke(action, input).await;
        match output.and_then(|mut output| output.pointer_mut(pointer).map(Value::take).ok_or_else(missing)) {
            Ok(document) => Ok((self.page(context, name), document)),
            Err(error) => Err(self.page(context, name).error(error)),
        }
    }
}
