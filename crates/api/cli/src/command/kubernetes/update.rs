//! `barque kubernetes update`.

use super::cluster::{Cluster, Progress, Waiting, unsettled};
use super::create::NODES_MAX;
use super::images::Source;
use crate::document::{self, changed};
use crate::error::Error;
use crate::invoke::{Invoker, text};
use crate::output::Output;
use clap::{ArgGroup, Args};
use serde_json::{Value, json};
use std::path::PathBuf;

/// The new version, and the node groups with their new sizes.
type Changes = (Option<String>, Vec<(Value, u64)>);

/// The arguments of `update`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("change").required(true).multiple(true))]
pub struct Update {
    /// Name of the EKS cluster
    name: String,
    /// Upgrade the control plane and then all node groups to this minor version, which must be the next one
    #[arg(long, group = "change")]
    version: Option<String>,
    /// Number of nodes, if the cluster has one node group
    #[arg(long, value_name = "COUNT", group = "change", value_parser = clap::value_parser!(u16).range(0..=NODES_MAX))]
    nodes: Option<u16>,
    /// The output of `show -o json` with another version or desiredSize, or - for standard input; refused if the
    /// cluster has changed since
    #[arg(long, group = "change", conflicts_with_all = ["version", "nodes"])]
    file: Option<PathBuf>,
    #[command(flatten)]
    images: Source,
    #[command(flatten)]
    waiting: Waiting,
    #[command(flatten)]
    output: Output,
}

impl Update {
    pub(super) async fn run(self) -> Result<(), Error> {
        let cluster =
            Cluster { client: Invoker::connect(&self.waiting.target).await?, name: self.name.clone() };
        let (version, sizes) = self.changes(&cluster.document().await?)?;
        let mut progress =
            Progress::new(&self.waiting, version.clone().map(|version| (&self.images, version)));

        for (group, count) in &sizes {
            resize(&cluster, group, *count, &mut progress).await?;
        }
        if let Some(version) = &version {
            upgrade(&cluster, version, &mut progress).await?;
        }

        progress.report("The cluster is updated");
        cluster.show(self.output).await
    }

    fn changes(&self, current: &Value) -> Result<Changes, Error> {
        let groups = current["nodegroups"].as_array().map_or(&[][..], Vec::as_slice);
        let Some(file) = &self.file else {
            if self.nodes.is_some() && groups.len() != 1 {
                return Err(Error::Input("--nodes needs a cluster with one node group; use --file".into()));
            }
            let sizes = groups.iter().cloned().zip(self.nodes.map(u64::from));
            return Ok((self.version.clone(), sizes.collect()));
        };

        let edited = document::read_json(file, "/cluster/version")?;
        let paths = Vec::from_iter(
            (0..groups.len()).map(|index| format!("nodegroups/{index}/scalingConfig/desiredSize")),
        );
        let editable = Vec::from_iter(paths.iter().map(String::as_str).chain(["cluster/version"]));
        document::check_edit(file, &edited, current, &editable)?;

        let mut sizes = Vec::new();
        for (group, path) in groups.iter().zip(&paths) {
            let count = edited.pointer(&format!("/{path}")).and_then(Value::as_u64);
            let count = count.ok_or_else(|| document::invalid(file, format!("{path} must be a number")))?;
            sizes.extend((group["scalingConfig"]["desiredSize"] != count).then(|| (group.clone(), count)));
        }
        Ok((changed(text(&edited["cluster"]["version"]), &text(&current["cluster"]["version"])), sizes))
    }
}

async fn resize(
    cluster: &Cluster,
    group: &Value,
    count: u64,
    progress: &mut Progress<'_>,
) -> Result<(), Error> {
    let bound = |member: &str| group["scalingConfig"][member].as_u64().unwrap_or_default();
    let scaling = json!({"minSize": bound("minSize").min(count), "desiredSize": count, "maxSize": bound("maxSize").max(count)});
    if group["status"] != "UPDATING" || bound("desiredSize") != count {
        cluster
            .call(
                "UpdateNodegroupConfig",
                json!({"nodegroupName": group["nodegroupName"], "scalingConfig": scaling}),
            )
            .await?;
    }
    progress.wait("Resizing the node group", async || Ok(unsettled(cluster.groups().await?))).await
}

async fn upgrade(cluster: &Cluster, version: &str, progress: &mut Progress<'_>) -> Result<(), Error> {
    let needs_request = |resource: &Value| resource["version"] != version && resource["status"] != "UPDATING";

    let mut update = Value::Null;
    if needs_request(&cluster.describe().await?) {
        update = cluster
            .client
            .call("eks:UpdateClusterVersion", json!({"name": cluster.name, "version": version}))
            .await?;
    }
    progress
        .wait("Upgrading the control plane", async || Ok(unsettled(vec![cluster.describe().await?])))
        .await?;
    check_version(cluster, &cluster.describe().await?, version, &update).await?;

    for group in cluster.groups().await? {
        let input = json!({"nodegroupName": group["nodegroupName"]});
        let describe = async || {
            Ok::<_, Error>(cluster.call("DescribeNodegroup", input.clone()).await?["nodegroup"].take())
        };

        let update = if needs_request(&group) {
            cluster.call("UpdateNodegroupVersion", input.clone()).await?
        } else {
            Value::Null
        };
        let step = format!("Upgrading the node group {}", text(&group["nodegroupName"]));
        progress.wait(&step, async || Ok(unsettled(vec![describe().await?]))).await?;
        check_version(cluster, &describe().await?, version, &update).await?;
    }
    Ok(())
}

/// Fails with the errors of `started`, which is null for an update of an earlier run, unless `resource` has `version`.
async fn check_version(
    cluster: &Cluster,
    resource: &Value,
    version: &str,
    started: &Value,
) -> Result<(), Error> {
    if resource["version"] == version {
        return Ok(());
    }

    let input = json!({"name": cluster.name, "nodegroupName": resource["nodegroupName"], "updateId": started["update"]["id"]});
    let described = cluster.client.call("eks:DescribeUpdate", input).await.unwrap_or_default();
    let errors = described["update"]["errors"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|error| text(&error["errorMessage"]));

    let cause = Vec::from_iter(errors).join(" ");
    Err(Error::CheckFailed(format!(
        "failed to upgrade to {version}; repeat the command to try again. {cause}"
    )))
}
