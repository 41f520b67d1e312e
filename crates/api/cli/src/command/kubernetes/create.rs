//! `barque kubernetes create`. Each step skips what an earlier run has done.

use super::cluster::{Cluster, OWNER_TAG, Progress, Waiting, unsettled};
use super::images::Source;
use super::kubeconfig;
use crate::error::Error;
use crate::invoke::{Invoker, optional, text};
use crate::output::print;
use clap::Args;
use serde_json::{Value, json};
use std::path::PathBuf;

/// The node group of a new cluster.
const GROUP: &str = "workers";
/// Leaves room for the rest of a role's name.
const NAME_LENGTH_MAX: usize = 52;
/// The largest node group.
pub(super) const NODES_MAX: i64 = 450;
const ADMIN_POLICY: &str = "arn:aws:eks::aws:cluster-access-policy/AmazonEKSClusterAdminPolicy";
/// The members that are copied from a described cluster. The copy has roles of its own.
const CLUSTER_SETTINGS: &str = "version logging deletionProtection upgradePolicy tags accessConfig/authenticationMode \
    kubernetesNetworkConfig/serviceIpv4Cidr resourcesVpcConfig/subnetIds resourcesVpcConfig/securityGroupIds \
    resourcesVpcConfig/endpointPublicAccess resourcesVpcConfig/endpointPrivateAccess resourcesVpcConfig/publicAccessCidrs";
/// The same for a node group.
const GROUP_SETTINGS: &str = "nodegroupName subnets instanceTypes amiType capacityType diskSize scalingConfig updateConfig labels taints tags";

/// The arguments of `create`.
#[derive(Debug, Args)]
pub struct Create {
    /// Name of the EKS cluster
    name: String,
    /// Minor version of Kubernetes, such as 1.33 [default: the newest]
    #[arg(long)]
    version: Option<String>,
    /// Number of nodes
    #[arg(long, value_name = "COUNT", default_value_t = 2, value_parser = clap::value_parser!(u16).range(0..=NODES_MAX))]
    nodes: u16,
    /// EC2 instance type, which sets the CPU and memory of each node
    #[arg(long, value_name = "TYPE", default_value = "t3.small")]
    node_type: String,
    /// Subnet of the cluster; repeat it for each zone [default: those of the default VPC]
    #[arg(long = "subnet", value_name = "ID")]
    subnets: Vec<String>,
    /// Take the settings of the cluster and its node groups from the output of `show -o json`; - is standard input
    #[arg(long, conflicts_with_all = ["version", "nodes", "node_type", "subnets"])]
    file: Option<PathBuf>,
    #[command(flatten)]
    images: Source,
    #[command(flatten)]
    kubeconfig: kubeconfig::File,
    #[command(flatten)]
    waiting: Waiting,
}

impl Create {
    pub(super) async fn run(self) -> Result<(), Error> {
        if self.name.len() > NAME_LENGTH_MAX {
            return Err(Error::Input(format!(
                "the name of a cluster can have at most {NAME_LENGTH_MAX} characters"
            )));
        }
        self.kubeconfig.check()?;
        let wanted = self.document()?;

        let cluster =
            Cluster { client: Invoker::connect(&self.waiting.target).await?, name: self.name.clone() };
        let described = match cluster.find().await? {
            Some(existing) => self.check_resumable(&cluster, existing).await?,
            None => self.create_cluster(&cluster, &wanted["cluster"]).await?,
        };

        self.complete(&cluster, &described, &wanted["nodegroups"]).await.inspect_err(|_| {
            eprintln!(
                "Repeat the command to resume the creation, or undo it with `barque kubernetes rm {}`.",
                self.name
            );
        })
    }

    /// Returns the requested settings, in the form that `show -o json` prints.
    fn document(&self) -> Result<Value, Error> {
        if let Some(file) = &self.file {
            return crate::document::read_json(file, "/cluster/resourcesVpcConfig/subnetIds");
        }

        let scaling = json!({"minSize": 0, "desiredSize": self.nodes, "maxSize": self.nodes.max(1)});
        Ok(json!({
            "cluster": {"version": self.version, "resourcesVpcConfig": {"subnetIds": self.subnets}},
            "nodegroups": [{"nodegroupName": GROUP, "instanceTypes": [self.node_type], "scalingConfig": scaling}],
        }))
    }

    async fn check_resumable(&self, cluster: &Cluster, existing: Value) -> Result<Value, Error> {
        let groups = cluster.groups().await?;
        let is_unfinished = existing["tags"][OWNER_TAG] == self.name
            && existing["status"] != "DELETING"
            && groups.iter().all(|group| group["status"] == "CREATING")
            && self.version.as_ref().is_none_or(|version| existing["version"] == *version);

        let name = &self.name;
        is_unfinished.then_some(existing).ok_or_else(|| {
            Error::Input(format!(
                "the cluster {name} already exists\n  `barque kubernetes kubeconfig {name}` configures kubectl for it, and \
                 `barque kubernetes rm {name}` deletes it."
            ))
        })
    }

    async fn create_cluster(&self, cluster: &Cluster, wanted: &Value) -> Result<Value, Error> {
        let mut input = select(wanted, CLUSTER_SETTINGS);
        let subnets = &mut input["resourcesVpcConfig"]["subnetIds"];
        if *subnets == json!([]) {
            let all = cluster.client.list("ec2:DescribeSubnets", json!({}), ("Subnets", "NextToken")).await?;
            *subnets =
                all.iter().filter(|it| it["DefaultForAz"] == true).map(|it| text(&it["SubnetId"])).collect();
        }

        let role = ensure_role(
            cluster,
            "cluster",
            json!({"Service": "eks.amazonaws.com"}),
            Some("AmazonEKSClusterPolicy"),
        )
        .await?;
        let mut tags = input["tags"].as_object().cloned().unwrap_or_default();
        tags.insert(OWNER_TAG.to_owned(), self.name.as_str().into());
        input["tags"] = tags.into();
        input["name"] = self.name.as_str().into();
        input["roleArn"] = role.into();

        let created = cluster.client.call("eks:CreateCluster", input).await;
        if created.is_err() && cluster.find().await?.is_none() {
            crate::command::role::delete(&cluster.client, &cluster.role_name("cluster")).await?;
        }
        Ok(created?["cluster"].take())
    }

    async fn complete(&self, cluster: &Cluster, described: &Value, groups: &Value) -> Result<(), Error> {
        let admin = grant_access(cluster, described).await?;
        let policy = Some("AmazonEC2ContainerRegistryReadOnly");
        let node_role =
            ensure_role(cluster, "nodes", json!({"Service": "ec2.amazonaws.com"}), policy).await?;

        let mut progress = Progress::new(&self.waiting, Some((&self.images, text(&described["version"]))));
        progress
            .wait("Starting the control plane", async || Ok(unsettled(vec![cluster.describe().await?])))
            .await?;
        let path = self.kubeconfig.add(&cluster.describe().await?, &admin, &self.waiting.target)?;

        for group in groups.as_array().into_iter().flatten() {
            let mut input = select(group, GROUP_SETTINGS);
            input["nodeRole"] = node_role.as_str().into();
            if input["subnets"].is_null() {
                input["subnets"] = described["resourcesVpcConfig"]["subnetIds"].clone();
            }
            optional(cluster.call("CreateNodegroup", input).await, "ResourceInUse")?;
        }
        progress.wait("Starting the nodes", async || Ok(unsettled(cluster.groups().await?))).await?;

        progress.report("The cluster is ready");
        print(&format!(
            "The context {} of {} is current. Try `kubectl get nodes`.",
            self.name,
            path.display()
        ))
    }
}

/// Returns an object with those of `paths` that `source` has. The paths, such as `a/b`, are separated by spaces.
fn select(source: &Value, paths: &str) -> Value {
    let mut selected = json!({});

    for path in paths.split_whitespace() {
        let Some(value) = source.pointer(&format!("/{path}")).filter(|it| !it.is_null()) else { continue };
        *path.split('/').fold(&mut selected, |parent, name| &mut parent[name]) = value.clone();
    }
    selected
}

/// Creates the administrators' role and the OpenID Connect provider, and returns the role's ARN.
///
/// An operator who has only a certificate has no IAM user, but can assume a role.
async fn grant_access(cluster: &Cluster, described: &Value) -> Result<String, Error> {
    let account = text(&described["arn"]).split(':').nth(4).unwrap_or_default().to_owned();
    let admin =
        ensure_role(cluster, "admin", json!({"AWS": format!("arn:aws:iam::{account}:root")}), None).await?;

    optional(cluster.call("CreateAccessEntry", json!({"principalArn": admin})).await, "ResourceInUse")?;
    let input = json!({"principalArn": admin, "policyArn": ADMIN_POLICY, "accessScope": {"type": "cluster"}});
    cluster.call("AssociateAccessPolicy", input).await?;

    let input = json!({"Url": described["identity"]["oidc"]["issuer"], "ClientIDList": ["sts.amazonaws.com"], "Tags": tags(cluster)});
    optional(cluster.client.call("iam:CreateOpenIDConnectProvider", input).await, "EntityAlreadyExists")?;
    Ok(admin)
}

/// Returns the ARN of a role that `principal` may assume, with an AWS managed policy. It fails if a role of that name
/// belongs to someone else.
async fn ensure_role(
    cluster: &Cluster,
    purpose: &str,
    principal: Value,
    policy: Option<&str>,
) -> Result<String, Error> {
    let name = cluster.role_name(purpose);
    let statement = json!({"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": principal});
    let trust = json!({"Version": "2012-10-17", "Statement": [statement]}).to_string();

    let arn = match cluster.role(purpose).await? {
        Some(arn) => arn,
        None => {
            let input = json!({"RoleName": name, "AssumeRolePolicyDocument": trust, "Tags": tags(cluster)});
            text(&cluster.client.call("iam:CreateRole", input).await?["Role"]["Arn"])
        }
    };

    if let Some(policy) = policy {
        let input = json!({"RoleName": name, "PolicyArn": format!("arn:aws:iam::aws:policy/{policy}")});
        cluster.client.call("iam:AttachRolePolicy", input).await?;
    }
    Ok(arn)
}

fn tags(cluster: &Cluster) -> Value {
    json!([{"Key": OWNER_TAG, "Value": cluster.name}])
}
