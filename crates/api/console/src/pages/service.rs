//! The list of services, and the page of a service.

mod deployment;
mod events;
mod overview;
mod scaling;
mod traffic;

use axum::extract::Path;
use barque_proto::control::v1::{
    GetServiceRequest, ListServiceDeploymentsRequest, ListServiceDeploymentsResponse,
    ListServiceSummariesRequest, PlanTasksRequest, ServiceSummary, ServiceView,
};
use barque_proto::types::v1::{Deployment, Service};

use super::task::{self, Scope};
use super::widget::{self, div, humanize, log, placement};
use super::{link, task_definition};
use crate::api::ApiError;
use crate::context::Context;
use crate::ui::{Badge, Card, Empty, Html, Meter, Page, Table, Tone};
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
fn condition(status: &str, counts: [u32; 3], primary: Option<&Deployment>) -> Badge {
    match (primary.map_or("", |primary| &primary.rollout_state), counts) {
        _ if status != "ACTIVE" => Badge::status(status),
        ("FAILED", _) => Badge::new(Tone::Bad, "Deployment failed"),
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
    let row = |each: &ServiceSummary| {
        let primary = each.primary.as_ref();
        let running = each.running_count;
        let desired = each.desired_count;
        [
            link::service(&cluster, &each.name),
            condition(&each.status, [desired, running, each.pending_count], primary).into(),
            Meter::new(running, desired)
                .label(if running > desired {
                    format!("{running}, {desired} desired")
                } else {
                    format!("{running} of {desired}")
                })
                .into(),
            primary.map(|primary| link::definition(&primary.family, primary.revision)).into(),
            humanize(&each.scheduling_strategy).into(),
            primary.map(|primary| Html::time(primary.created_at_ms)).into(),
        ]
    };
    let table = summaries(&context, &cluster).await.map(|services| {
        Table::new(&context.url, &["Name", "Status", "Running tasks", "~Definition", "~Type", "~Deployed"])
            .searchable("Filter services")
            .filter(|filter| {
                filter.choice("cluster", "Cluster", &cluster, clusters.iter().map(|name| (name, name)))
            })
            .empty(
                "No services in this cluster",
                Html::command("barque service create web --taskdef web --count 3"),
            )
            .rows(services.iter().map(row))
    });
    Page::new(&context, "Services").push(Card::new("", table))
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
        page = page
            .action(is_deployable.then(|| Html::button(&loaded.action("roll-back"), "Roll back", "")))
            .action(is_deployable.then(|| Html::button(&loaded.action("redeploy"), "Redeploy", "")))
            .action(
                (service.scheduling_strategy != "DAEMON")
                    .then(|| Html::button(&loaded.action("scale-service"), "Scale", "primary")),
            );
    }
    let page = page
        .badge(condition(
            &service.status,
            [service.desired_count, view.running_count, view.pending_count],
            loaded.primary(),
        ))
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
        "logs" => page.refresh_ms(log::REFRESH_MS).push(Card::new("", logs(&context, service).await)),
        _ => page.push(overview::body(&context, &loaded).await),
    }
}

/// Shows the stored log of one container of the service's task definition.
async fn logs(context: &Context, service: &Service) -> Result<Html, ApiError> {
    let definition =
        task_definition::get(context, &format!("{}:{}", service.family, service.revision)).await?;
    let containers = definition.spec.unwrap_or_default().containers;
    let logged: Vec<_> =
        containers.iter().filter_map(|each| Some((each.name.as_str(), log::destination(each)?))).collect();
    let Some((name, (group, prefix))) =
        logged.iter().find(|(name, _)| *name == context.query("container")).or(logged.first())
    else {
        return Ok(Empty::new(
            "No stored logs",
            "No container uses the awslogs log driver. Each task's page shows its own log.",
        )
        .into());
    };
    let filter = log::search(context).choice(
        "container",
        "Container",
        name,
        logged.iter().map(|(name, _)| (*name, *name)),
    );
    let filter = Html::from(filter);
    let group_link = Html::link(&Url::new(["log-groups", group]), group);
    let lines = log::stored(context, group, prefix).await;
    let scope = Html::text(format!("All streams that start with '{prefix}' in ")).and(group_link);
    Ok(div("logs tall", [filter, lines.into(), Html::muted(scope)]))
}
