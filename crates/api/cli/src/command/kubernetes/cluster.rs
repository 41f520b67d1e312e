//! Describes a cluster, and waits for its changes.

use super::POLL_INTERVAL;
use super::images::Source;
use crate::connection::Target;
use crate::error::Error;
use crate::invoke::{Invoker, optional, print_document, text, timestamp_ms};
use crate::output::{Output, age, key_values, table};
use clap::Args;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// The tag of what `create` has made. Its value is the cluster's name.
pub(super) const OWNER_TAG: &str = "barque:kubernetes-cluster";
/// What the masters say in a health issue about images that they lack.
const MISSING_IMAGES: &str = "The built-in registry lacks";

/// A cluster, which need not exist.
pub(super) struct Cluster {
    pub(super) client: Invoker,
    pub(super) name: String,
}

/// The options of the commands that wait.
#[derive(Debug, Args)]
pub(super) struct Waiting {
    /// Seconds to wait for each step; the masters continue the step afterwards
    #[arg(long, value_name = "SECONDS", default_value_t = 1800)]
    timeout: u64,
    #[command(flatten)]
    pub(super) target: Target,
}

/// Prints the steps of a command, and what each one waits for.
pub(super) struct Progress<'a> {
    options: &'a Waiting,
    /// The source and the version of the images, until they have been pushed.
    images: Option<(&'a Source, String)>,
    started_at: Instant,
}

impl Cluster {
    /// Runs an operation of EKS that names the cluster as `clusterName`.
    pub(super) async fn call(&self, operation: &str, mut input: Value) -> Result<Value, Error> {
        input["clusterName"] = self.name.as_str().into();
        self.client.call(&format!("eks:{operation}"), input).await
    }

    pub(super) async fn describe(&self) -> Result<Value, Error> {
        Ok(self.client.call("eks:DescribeCluster", json!({"name": self.name})).await?["cluster"].take())
    }

    pub(super) async fn find(&self) -> Result<Option<Value>, Error> {
        optional(self.describe().await, "ResourceNotFound")
    }

    pub(super) async fn groups(&self) -> Result<Vec<Value>, Error> {
        let names = self.client.list(
            "eks:ListNodegroups",
            json!({"clusterName": self.name}),
            ("nodegroups", "nextToken"),
        );

        let mut groups = Vec::new();
        for name in names.await? {
            let described = self.call("DescribeNodegroup", json!({"nodegroupName": name})).await;
            groups.extend(optional(described, "ResourceNotFound")?.map(|mut it| it["nodegroup"].take()));
        }
        Ok(groups)
    }

    /// Returns the name of the role that `create` makes for `purpose`.
    pub(super) fn role_name(&self, purpose: &str) -> String {
        format!("eks-{}-{purpose}", self.name)
    }

    /// Returns the ARN of that role, if `create` has made it.
    pub(super) async fn role(&self, purpose: &str) -> Result<Option<String>, Error> {
        let found = self.client.call("iam:GetRole", json!({"RoleName": self.role_name(purpose)})).await;
        let role = optional(found, "NoSuchEntity")?.map(|mut found| found["Role"].take());

        Ok(role.filter(|role| self.owns(role)).map(|role| text(&role["Arn"])))
    }

    /// Returns whether an IAM resource has the tag of this cluster.
    pub(super) fn owns(&self, resource: &Value) -> bool {
        resource["Tags"]
            .as_array()
            .into_iter()
            .flatten()
            .any(|tag| tag["Key"] == OWNER_TAG && tag["Value"] == self.name)
    }

    /// Returns what `show -o json` prints.
    pub(super) async fn document(&self) -> Result<Value, Error> {
        Ok(json!({"cluster": self.describe().await?, "nodegroups": self.groups().await?}))
    }

    pub(super) async fn show(&self, output: Output) -> Result<(), Error> {
        let document = self.document().await?;
        let cluster = &document["cluster"];
        let groups = document["nodegroups"].as_array().map_or(&[][..], Vec::as_slice);

        print_document(output, &document, |_| {
            let header = key_values(&[
                ("name", self.name.clone()),
                ("status", text(&cluster["status"])),
                ("version", text(&cluster["version"])),
                ("endpoint", text(&cluster["endpoint"])),
                ("issuer", text(&cluster["identity"]["oidc"]["issuer"])),
            ]);
            let rows = groups.iter().map(|group| {
                let mut row =
                    Vec::from(["nodegroupName", "status", "version"].map(|member| text(&group[member])));
                row.extend([
                    text(&group["instanceTypes"][0]),
                    group["scalingConfig"]["desiredSize"].to_string(),
                ]);
                row
            });

            let problems = Vec::from_iter([cluster].into_iter().chain(groups).flat_map(issues));
            format!(
                "{header}\n{}\n{}",
                table(&["node group", "status", "version", "type", "nodes"], rows),
                problems.join("\n")
            )
        })
    }
}

pub(super) async fn list(client: &Invoker, output: Output) -> Result<(), Error> {
    let mut clusters = Vec::new();
    for name in client.list("eks:ListClusters", json!({}), ("clusters", "nextToken")).await? {
        clusters.extend(Cluster { client: client.clone(), name: text(&name) }.find().await?);
    }

    let row = |cluster: &Value| {
        let mut row =
            Vec::from(["name", "status", "version", "endpoint"].map(|member| text(&cluster[member])));
        row.extend([issues(cluster).count().to_string(), age(timestamp_ms(&cluster["createdAt"]))]);
        row
    };
    print_document(output, &json!({"clusters": clusters}), |_| {
        table(&["cluster", "status", "version", "endpoint", "problems", "age"], clusters.iter().map(row))
    })
}

fn issues(resource: &Value) -> impl Iterator<Item = String> {
    resource["health"]["issues"].as_array().into_iter().flatten().map(|issue| text(&issue["message"]))
}

impl<'a> Progress<'a> {
    pub(super) fn new(options: &'a Waiting, images: Option<(&'a Source, String)>) -> Self {
        Self { options, images, started_at: Instant::now() }
    }

    pub(super) fn report(&self, message: &str) {
        eprintln!("{:>4}s  {message}", self.started_at.elapsed().as_secs());
    }

    /// Waits until `pending` returns no cluster or node group. Meanwhile, it prints their issues, and provides the images
    /// that they lack.
    pub(super) async fn wait(
        &mut self,
        step: &str,
        pending: impl AsyncFn() -> Result<Vec<Value>, Error>,
    ) -> Result<(), Error> {
        self.report(step);
        let mut started_at = Instant::now();
        let mut reported = BTreeSet::new();

        loop {
            let resources = pending().await?;
            if resources.is_empty() {
                return Ok(());
            }

            let current = Vec::from_iter(resources.iter().flat_map(issues));
            if let Some((source, version)) =
                self.images.take_if(|_| current.iter().any(|it| it.starts_with(MISSING_IMAGES)))
            {
                self.report(&format!("Providing the images of Kubernetes {version}"));
                source.build(&[version], Some(&self.options.target)).await?;

                reported.extend(current.iter().cloned());
                started_at = Instant::now();
            }
            for issue in current.iter().filter(|issue| reported.insert((*issue).clone())) {
                self.report(&format!("  {issue}"));
            }

            if resources.iter().any(|resource| text(&resource["status"]).ends_with("FAILED")) {
                return Err(Error::CheckFailed(format!("{step} failed: {}", current.join(" "))));
            }
            if started_at.elapsed() > Duration::from_secs(self.options.timeout) {
                let message = format!(
                    "{step} has not finished in time; repeat the command to keep waiting. {}",
                    current.join(" ")
                );
                return Err(Error::NotReached(message));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Keeps the clusters and node groups that are being created, updated or deleted, or have failed.
pub(super) fn unsettled(mut resources: Vec<Value>) -> Vec<Value> {
    resources.retain(|resource| resource["status"] != "ACTIVE" && resource["status"] != "DEGRADED");
    resources
}
