//! The list of clusters.

use barque_proto::control::v1::ClusterView;

use crate::context::Context;
use crate::ui::{Card, Html, Meter, Page, Table};
use crate::url::Url;

pub(super) async fn list(context: Context) -> Page {
    let row = |view: &ClusterView| {
        let name = view.cluster.as_ref().map_or("", |cluster| &cluster.name);
        let link = |list: &str, label: Html| Html::link(&Url::new([list]).with("cluster", name), label);
        [
            link("topology", name.into()),
            link("services", view.active_service_count.into()),
            link("tasks", view.running_task_count.into()),
            view.pending_task_count.into(),
            link("instances", view.instance_count.into()),
            Meter::new(view.cpu_reservation_percent, 100_u32).into(),
            Meter::new(view.memory_reservation_percent, 100_u32).into(),
        ]
    };
    let columns = [
        "Name",
        "#Services",
        "#Running tasks",
        "#~Pending",
        "#Instances",
        "~CPU reserved",
        "~Memory reserved",
    ];
    let table = context.clusters().await.map(|clusters| {
        Table::new(&context.url, &columns)
            .searchable("Filter clusters")
            .empty("No clusters", Html::command("aws ecs create-cluster --cluster-name default"))
            .rows(clusters.iter().map(row))
    });
    Page::new(&context, "Clusters").push(Card::new("", table))
}
