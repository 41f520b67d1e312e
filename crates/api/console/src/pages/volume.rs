//! Persistent volumes and their backups.

use axum::extract::Path;
use barque_proto::control::v1::{
    ListPersistentVolumesRequest, ListVolumeBackupsRequest, ListVolumeBackupsResponse as Backups,
    PersistentVolumeView, VolumeBackup,
};
use futures::future::join_all;

use super::action::shell_words;
use super::link;
use super::widget::{Search, chips, div, lines, page_of};
use crate::api::ApiError;
use crate::context::Context;
use crate::ui::{Badge, Card, Facts, Html, Notice, Page, Table, Tone, format};
use crate::url::Url;

/// Each row of the list costs one call to every master.
const PAGE_ROWS: usize = 10;
/// The number of a volume's tasks that are named.
const TASKS_SHOWN: usize = 5;

async fn volumes(context: &Context, cluster: &str) -> Result<Vec<PersistentVolumeView>, ApiError> {
    let request = ListPersistentVolumesRequest { cluster: cluster.into() };
    Ok(context.api.volumes().list_persistent_volumes(request).await?.into_inner().volumes)
}

async fn backups(context: &Context, cluster: &str, volume: &str) -> Result<Backups, ApiError> {
    let request = ListVolumeBackupsRequest { cluster: cluster.into(), volume: volume.into() };
    Ok(context.api.volume_backups().list_volume_backups(request).await?.into_inner())
}

fn name(view: &PersistentVolumeView) -> &str {
    view.volume.as_ref().and_then(|volume| volume.key.as_ref()).map_or("", |key| &key.name)
}

fn home(cluster: &str, view: &PersistentVolumeView) -> Html {
    let link = view.volume.as_ref().map(|volume| link::instance(cluster, &volume.home, &volume.home_name));
    let status = (view.home_status != "ACTIVE").then(|| Badge::status(&view.home_status));
    Html::element("span", "row", Html::from(link).and(status))
}

fn users(cluster: &str, view: &PersistentVolumeView) -> Html {
    if view.tasks.is_empty() {
        return Html::muted("No task");
    }

    let omitted = view.tasks.len().checked_sub(TASKS_SHOWN).filter(|count| *count > 0);
    let links: Html = view.tasks.iter().take(TASKS_SHOWN).map(|task| link::task(cluster, task)).collect();
    Html::element("span", "row", links.and(omitted.map(|count| format!("and {count} more"))))
}

fn schedule(backups: &Backups) -> Html {
    let Some(schedule) = &backups.schedule else { return Html::muted("None") };
    format!("Every {}, keeping {}", format::duration(u64::from(schedule.interval_s) * 1000), schedule.keep)
        .into()
}

fn latest(backups: &Backups) -> Html {
    match backups.backups.first() {
        Some(backup) => Html::time(backup.created_at_ms),
        None if backups.unreachable_masters.is_empty() => Badge::new(Tone::Warning, "No backup").into(),
        None => Html::muted("Unknown"),
    }
}

pub(super) async fn list(context: Context) -> Page {
    let (cluster, clusters) = context.select_cluster().await;
    let page = Page::new(&context, "Volumes");
    let mut volumes = match volumes(&context, &cluster).await {
        Ok(volumes) => volumes,
        Err(error) => return page.error(error),
    };

    let search = Search::new(context.query("q"));
    volumes.retain(|view| search.matches(&[name(view)]));
    let (shown, pager) = page_of(&context, "page", &volumes, PAGE_ROWS);
    let calls: Vec<_> = shown.iter().map(|view| backups(&context, &cluster, name(view))).collect();
    let backups = join_all(calls).await;

    let error = backups.iter().find_map(|each| each.as_ref().err().cloned());
    let rows = shown.iter().zip(&backups).map(|(view, backups)| {
        let cell =
            |render: fn(&Backups) -> Html| backups.as_ref().map_or_else(|_| Html::muted("Unknown"), render);
        [
            Html::link(&Url::new(["volumes", &cluster, name(view)]), name(view)),
            home(&cluster, view),
            users(&cluster, view),
            cell(latest),
            cell(schedule),
        ]
    });
    let hint = search.is_empty().then(|| Html::command("barque volume create --persistent INSTANCE VOLUME"));
    let table = Table::new(&context.url, &["Name", "Instance", "~Used by", "Latest backup", "~Schedule"])
        .filter(|filter| {
            let clusters = clusters.iter().map(|name| (name, name));
            filter.search("q", "Filter volumes").choice("cluster", "Cluster", &cluster, clusters)
        })
        .empty(if search.is_empty() { "No persistent volumes" } else { "No matches" }, hint);
    page.push(Card::new("", Html::from(table.rows(rows)).and(pager).and(error)))
}

pub(super) async fn show(context: Context, Path((cluster, volume)): Path<(String, String)>) -> Page {
    let page = Page::new(&context, &volume)
        .breadcrumb(&Url::new(["volumes"]).with("cluster", &cluster), &format!("Volumes in {cluster}"));
    let (volumes, backups) = tokio::join!(volumes(&context, &cluster), backups(&context, &cluster, &volume));

    let missing =
        || ApiError::not_found(format!("The cluster {cluster} has no persistent volume '{volume}'."));
    let find = |volumes: Vec<_>| volumes.into_iter().find(|view| name(view) == volume).ok_or_else(missing);
    let view = match volumes.and_then(find) {
        Ok(view) => view,
        Err(error) => return page.error(error),
    };

    let is_lost = matches!(view.home_status.as_str(), "DISCONNECTED" | "DEREGISTERED");
    let advice =
        "Its tasks cannot start until the instance is back, or a backup is restored to another instance.";
    let labels = view.volume.iter().flat_map(|it| &it.labels).map(|(key, value)| format!("{key} = {value}"));
    let facts = Facts::default()
        .fact("Instance", home(&cluster, &view))
        .fact("Used by", users(&cluster, &view))
        .fact("Latest backup", backups.as_ref().ok().map(latest))
        .fact("Schedule", backups.as_ref().ok().map(schedule))
        .fact("Labels", chips(labels));

    let command = |verb: &str| {
        let words = ["barque", "volume", verb, "--cluster", &cluster, "--", &volume].map(str::to_owned);
        Html::command(&shell_words(&words))
    };
    let has_backup = backups.as_ref().is_ok_and(|it| !it.backups.is_empty());
    let restore = has_backup.then(|| lines(["Restore the latest backup"]).and(command("restore")));
    let commands = div("stack tight", [lines(["Back up now"]), command("backup"), restore.into()]);

    let backups = Card::new("Backups", backups.map(|backups| backup_table(&context, &backups)));
    let main = div("stack", [backups.into(), Card::new("Commands", commands).into()]);
    page.push(is_lost.then(|| Notice::new(Tone::Bad, "The volume's instance is not available.", advice)))
        .push(div("columns main-side", [main, Card::new("Details", facts).into()]))
}

fn backup_table(context: &Context, backups: &Backups) -> Html {
    let row = |backup: &VolumeBackup| {
        [
            Html::code(&backup.id),
            Html::time(backup.created_at_ms),
            format::bytes(backup.size_bytes).into(),
            if backup.is_scheduled { "Schedule" } else { "Request" }.into(),
            backup.masters.join(", ").into(),
        ]
    };
    let table = Table::new(&context.url, &["Backup", "Created", "#Size", "~Origin", "~Readable by"])
        .empty("No backups", "If the instance's disk is lost, so is the data.")
        .rows(backups.backups.iter().map(row));

    let silent = backups.unreachable_masters.join(", ");
    let notice = (!silent.is_empty()).then(|| {
        Notice::new(Tone::Warning, "The list may be incomplete.", format!("No response from {silent}."))
    });
    Html::from(table).and(notice)
}
