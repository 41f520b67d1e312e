//! `barque kubernetes rm`. A repeated command deletes what an interrupted one has left.

use super::cluster::{Cluster, Progress, Waiting};
use super::kubeconfig;
use crate::error::Error;
use crate::invoke::{Invoker, optional, text};
use crate::output::print;
use clap::Args;
use serde_json::{Value, json};

/// The arguments of `rm`.
#[derive(Debug, Args)]
pub struct Delete {
    /// Name of the EKS cluster
    name: String,
    #[command(flatten)]
    kubeconfig: kubeconfig::File,
    #[command(flatten)]
    waiting: Waiting,
}

impl Delete {
    pub(super) async fn run(self) -> Result<(), Error> {
        let name = &self.name;
        let cluster = Cluster { client: Invoker::connect(&self.waiting.target).await?, name: name.clone() };
        let described = cluster.find().await?;

        let mut roles = Vec::new();
        for purpose in ["admin", "nodes", "cluster"] {
            roles.extend(cluster.role(purpose).await?.map(|_| cluster.role_name(purpose)));
        }
        if described.is_none() && roles.is_empty() {
            return Err(Error::Input(format!(
                "there is no cluster '{name}'\n  `barque kubernetes ls` lists them."
            )));
        }

        if let Some(described) = &described {
            self.delete_cluster(&cluster, described).await?;
        }
        for role in &roles {
            crate::command::role::delete(&cluster.client, role).await?;
        }
        print(&format!("Deleted the cluster {name}."))
    }

    async fn delete_cluster(&self, cluster: &Cluster, described: &Value) -> Result<(), Error> {
        let name = &self.name;
        // The protection does not cover the node groups, which go first.
        if described["deletionProtection"] == true {
            return Err(Error::Input(format!(
                "the cluster {name} is protected; run `aws eks update-cluster-config --name {name} --no-deletion-protection`"
            )));
        }

        let mut progress = Progress::new(&self.waiting, None);
        for group in cluster.groups().await? {
            cluster.call("DeleteNodegroup", json!({"nodegroupName": group["nodegroupName"]})).await?;
        }
        progress.wait("Deleting the nodes", async || cluster.groups().await).await?;

        delete_provider(cluster, described).await?;
        cluster.client.call("eks:DeleteCluster", json!({"name": name})).await?;
        self.kubeconfig.remove(described)?;
        progress.wait("Deleting the control plane", async || Ok(Vec::from_iter(cluster.find().await?))).await
    }
}

/// Deletes the OpenID Connect provider of the cluster's issuer, if `create` has made it.
async fn delete_provider(cluster: &Cluster, described: &Value) -> Result<(), Error> {
    let account = text(&described["arn"]).split(':').nth(4).unwrap_or_default().to_owned();
    let issuer = text(&described["identity"]["oidc"]["issuer"]).replace("https://", "");
    let input = json!({"OpenIDConnectProviderArn": format!("arn:aws:iam::{account}:oidc-provider/{issuer}")});

    let found =
        optional(cluster.client.call("iam:GetOpenIDConnectProvider", input.clone()).await, "NoSuchEntity")?;
    if found.is_some_and(|provider| cluster.owns(&provider)) {
        cluster.client.call("iam:DeleteOpenIDConnectProvider", input).await?;
    }
    Ok(())
}
