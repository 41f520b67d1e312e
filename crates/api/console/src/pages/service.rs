//! The list of services, and the page of a service.

mod deployment;
mod endpoint;
mod events;
mod failure;
mod logs;
mod overview;
mod scaling;
mod traffic;

use axum::extract::Path;
use barque_proto::control::v1::{
    GetServiceRequest, ListServiceDeploymentsRequest, ListServiceDeploymentsResponse,
    ListServiceSummariesRequest, PlanTasksRequest, ServiceSummary, ServiceView,
};
use barque_proto::types::v1::{Deployment, Service};

pub(crate) use self::failure::Failures;
use super::link;
use super::task::{self, Scope};
use super::widget::{self, div, humanize, log, placement, two_lines};
use crate::api::ApiError;
use crate::context::Context;
use crate::ui::{Badge, Card, Html, Meter, Page, Table, Tone, format};
use crate::url::Url;

const TABS: [(&str, &str); 7] = [
    ("", "Overview"),
    ("tasks", "Tasks"),
    ("deployments", "Deployments"),
    ("scaling", "Scaling"),
    ("placement", "Placement"),
    ("events", "Events"),
    ("logs", "Logs"),
];

/// A service with its counts.
pub(super) struct Loaded {
    pub(super) service: Service,
    pub(super) view: ServiceView,
}

impl Loaded {
    pub(super) async fn get(context: &Context, cluster: &str, name: &str) -> Result<Self, ApiError> {
        let request =
            GetServiceRequest { cluster: cluster.into(), service: name.into(), stale: context.stale };
        let mut view =
            context.api.services().get_service(request).await?.into_inner().service.unwrap_or_default();
        Ok(Self { service: view.service.take().unwrap_or_default(), view })
    }

    /// Returns the deployments, newest first, and their revisions.
    pub(super) async fn history(
        &self,
        context: &Context,
    ) -> Result<ListServiceDeploymentsResponse, ApiError> {
        let cluster = self.service.cluster.clone();
        let service = self.service.name.clone();
        let request =
            ListServiceDeploymentsRequest { cluster, service, stale: context.stale, ..Default::default() };
        Ok(context.api.services().list_service_deployments(request).await?.into_inner())
    }

    pub(super) fn url(&self) -> Url {
        Url::new(["services", &self.service.cluster, &self.service.name])
    }

    pub(super) fn primary(&self) -> Option<&Deployment> {
        self.service.deployments.iter().find(|deployment| deployment.status == "PRIMARY")
    }

    /// Returns the service's resource ID in Application Auto Scaling.
    pub(super) fn scaling_id(&self) -> String {
        format!("service/{}/{}", self.service.cluster, self.service.name)
    }

    fn action(&self, name: &str) -> Url {
        link::action(name, &[("cluster", &self.service.cluster), ("service", &self.service.name)])
    }

    /// Returns the numbers of running and of pending tasks of a deployment.
    fn counts(&self, deployment: u64) -> (u32, u32) {
        let counts = self.view.deployments.iter().find(|counts| counts.id == deployment);
        counts.map_or((0, 0), |counts| (counts.running_count, counts.pending_count))
    }

    async fn placement(&self, context: &Context) -> Html {
        let cluster = self.service.cluster.clone();
        let service = self.service.name.clone();
        placement::explain(context, PlanTasksRequest { cluster, service, ..Default::default() }).await
    }
}

/// Summarizes a service's condition. `counts` are those of the desired, running and pending tasks.
fn condition(
    status: &str,
    counts: [u32; 3],
    primary: Option<&Deployment>,
    failures: Option<&Failures>,
) -> Badge {
    match (primary.map_or("", |primary| &primary.rollout_state), counts) {
        _ if status != "ACTIVE" => Badge::status(status),
        ("FAILED", _) => Badge::new(Tone::Bad, "Deployment failed"),
        _ if let Some(failures) = failures => failures.badge(),
        (_, [1..=u32::MAX, 0, 0]) => Badge::new(Tone::Bad, "No tasks running"),
        ("IN_PROGRESS", _) => Badge::new(Tone::Busy, "Deploying"),
        (_, [desired, running, _]) if running < desired => Badge::new(Tone::Warning, "Below desired count"),
        (_, [0, 0, _]) => Badge::new(Tone::Neutral, "Scaled to zero"),
        _ => Badge::new(Tone::Good, "Steady"),
    }
}

async fn summaries(context: &Context, cluster: &str) -> Result<Vec<ServiceSummary>, ApiError> {
    let mut request =
        ListServiceSummariesRequest { cluster: cluster.into(), stale: context.stale, ..Default::default() };
    let mut services = Vec::new();
    loop {
        let page = context.api.summaries().list_service_summaries(request.clone()).await?.into_inner();
        services.extend(page.services);
        if page.next_page_token.is_empty() {
            return Ok(services);
        }
        request.page_token = page.next_page_token;
    }
}

pub(super) async fn list(context: Context) -> Page {
    let (cluster, clusters) = context.select_cluster().await;
    let services = summaries(&context, &cluster).await;
    let failures = Failures::of_services(&context, &cluster, services.as_deref().unwrap_or_default()).await;

    let row = |each: &ServiceSummary| {
        let failures = failures.get(&each.name);
        let primary = each.primary.as_ref();
        let running = each.running_count;
        let desired = each.desired_count;
        [
            link::service(&cluster, &each.name),
            two_lines(
                condition(&each.status, [desired, running, each.pending_count], primary, failures),
                failures.map(Failures::summary),
            ),
            Meter::new(running, desired).label(format::running_of(running, desired)).into(),
            primary.map(|primary| link::definition(&primary.family, primary.revision)).into(),
            humanize(&each.scheduling_strategy).into(),
            primary.map(|primary| Html::time(primary.created_at_ms)).into(),
        ]
    };
    let table = services.map(|services| {
        Table::new(&context.url, &["Name", "Status", "Running tasks", "~Definition", "~Type", "~Deployed"])
            .searchable("Filter services")
            .filter(|filter| {
                filter.choice("cluster", "Cluster", &cluster, clusters.iter().map(|name| (name, name)))
            })
            .empty(
                "No services in this cluster",
                Html::command("barque service create web --image nginx --publish 8080:80"),
            )
            .rows(services.iter().map(row))
    });
    let create = Url::new(["services", "create"]).with("cluster", &cluster);
    Page::new(&context, "Services")
        .action(Html::button(&create, "Create service", "primary"))
        .push(Card::new("", table))
}

pub(super) async fn show(context: Context, Path((cluster, name)): Path<(String, String)>) -> Page {
    let mut page = Page::new(&context, &name)
        .breadcrumb(&Url::new(["services"]).with("cluster", &cluster), &format!("Services in {cluster}"));
    let loaded = match Loaded::get(&context, &cluster, &name).await {
        Ok(loaded) => loaded,
        Err(error) => return page.error(error),
    };
    let Loaded { service, view } = &loaded;
    if service.status == "ACTIVE" {
        let is_deployable = service.controller != "EXTERNAL";
        let edit = Url::new(["services", &cluster, &name, "edit"]);
        page = page
            .action(Html::button(&loaded.action("delete-service"), "Delete", "danger"))
            .action(is_deployable.then(|| Html::button(&loaded.action("roll-back"), "Roll back", "")))
            .action(is_deployable.then(|| Html::button(&loaded.action("redeploy"), "Redeploy", "")))
            .action(
                (service.scheduling_strategy != "DAEMON")
                    .then(|| Html::button(&loaded.action("scale-service"), "Scale", "")),
            )
            .action(is_deployable.then(|| Html::button(&edit, "Edit", "primary")));
    }

    let (failures, history, (urls, inactive)) = tokio::join!(
        Failures::of(&context, service),
        loaded.history(&context),
        endpoint::urls(&context, service),
    );
    let history = history.ok();
    let mut notices = deployment::outcome(&loaded, history.as_ref());
    if let Some(failures) = &failures {
        notices = notices.and(failures.notice(&context, &loaded).await);
    }

    let page = page
        .subtitle(urls)
        .badge(condition(
            &service.status,
            [service.desired_count, view.running_count, view.pending_count],
            loaded.primary(),
            failures.as_ref(),
        ))
        .push(div("slot", [notices, inactive]))
        .push(widget::tabs(&context, &loaded.url(), &TABS));
    match context.query("tab") {
        "tasks" => page.push(Card::new(
            "",
            task::table(&context, &Scope { cluster: &cluster, service: &name, ..Scope::default() }, &[])
                .await,
        )),
        "deployments" => page.push(deployment::history(&context, &loaded).await),
        "scaling" => page.push(scaling::tab(&context, &loaded).await),
        "placement" => page.push(loaded.placement(&context).await),
        "events" => {
            page.push(Card::new("", events::table(&context, service, usize::MAX).searchable("Filter events")))
        }
        "logs" => page.refresh_ms(log::REFRESH_MS).push(Card::new("", logs::tab(&context, service).await)),
        _ => page.push(overview::body(&context, &loaded, history.as_ref(), failures.as_ref()).await),
    }
}
