//! Tests of the EKS API and its webhooks. Most do not run the leader's loop; [`settle`] records its results.

mod access;
mod addons;
mod clusters;
mod control_plane;
mod logins;
mod nodegroups;

use barque_eks::stored::{Cluster, ControlPlane, Nodegroup, Snapshot, Status};
use barque_model::vpc::Egress;
use barque_model::{SubnetId, VpcId};
use barque_service_kit::{Resource, StoreError, Transaction, transact};
use barque_state::command::NetworkChange;
use serde_json::{Value, json};

use crate::master::Master;

/// The subnets of [`create_network`], each in another zone.
const SUBNETS: [&str; 3] =
    ["subnet-0000000000000e001", "subnet-0000000000000e002", "subnet-0000000000000e003"];
/// A role that EKS and EC2 can assume.
const ROLE: &str = "arn:aws:iam::000000000000:role/kubernetes";
const CLUSTER_ARN: &str = "arn:aws:eks:us-east-1:000000000000:cluster/shop";

async fn write(master: &Master, change: impl FnMut(&mut Transaction<'_>) -> Result<(), StoreError>) {
    let caller = barque_operations::Caller { principal: "test".to_owned() };
    transact(&master.operations, &caller, change).await.unwrap();
}

/// Creates the VPC 10.90.0.0/16 with [`SUBNETS`].
pub(crate) async fn create_network(master: &Master) {
    write(master, |tx| {
        let vpc = VpcId(0xe000);
        tx.change_network(NetworkChange::CreateVpc { id: vpc, range: "10.90.0.0/16".parse().unwrap() })?;
        for (number, zone) in (1..).zip(["us-east-1a", "us-east-1b", "us-east-1c"]) {
            let id = SubnetId(0xe000 + number);
            let range = format!("10.90.{number}.0/24").parse().unwrap();
            let zone = zone.to_owned();
            let egress = Egress::None;
            tx.change_network(NetworkChange::CreateSubnet { id, vpc, zone, range, egress })?;
        }
        Ok(())
    })
    .await;
}

/// Completes every creation, update and deletion.
pub(crate) async fn settle(master: &Master) {
    write(master, |tx| {
        for group in tx.list::<Nodegroup>("", None).collect::<Vec<_>>() {
            let mut group = group?.value;
            if group.status() == Status::Deleting {
                tx.delete::<Nodegroup>(&group.id())?;
            } else {
                group.finish_update(tx, Vec::new())?;
                tx.put(&Nodegroup { status: Status::Active.into(), ..group })?;
            }
        }
        for cluster in tx.list::<Cluster>("", None).collect::<Vec<_>>() {
            let mut cluster = cluster?.value;
            if cluster.status() == Status::Deleting {
                tx.delete::<Cluster>(&cluster.id())?;
            } else {
                if tx.get::<ControlPlane>(&cluster.name)?.is_none() {
                    let name = cluster.name.clone();
                    let port = tx.random_string(b"123456789", 9).parse().unwrap();
                    let snapshots = vec![Snapshot { id: "first".to_owned(), ..Snapshot::default() }];
                    tx.put(&ControlPlane {
                        resource_id: name.clone(),
                        cluster: name,
                        port,
                        snapshots,
                        ..Default::default()
                    })?;
                }
                cluster.finish_update(tx, Vec::new())?;
                tx.put(&Cluster { status: Status::Active.into(), ..cluster })?;
            }
        }
        Ok(())
    })
    .await;
}

async fn create_role(master: &Master, name: &str, principal: Value) {
    let statement = json!({"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": principal});
    let trust = json!({"Version": "2012-10-17", "Statement": statement}).to_string();
    master.ok("iam:CreateRole", json!({"RoleName": name, "AssumeRolePolicyDocument": trust})).await;
}

/// Starts a master with the network and the role that a cluster needs.
async fn start() -> Master {
    let master = Master::start().await;
    create_network(&master).await;
    create_role(&master, "kubernetes", json!({"Service": ["eks.amazonaws.com", "ec2.amazonaws.com"]})).await;
    master
}

/// Starts a master with the active cluster `shop` of version 1.33.
async fn start_with_cluster() -> Master {
    let master = start().await;
    master.ok("eks:CreateCluster", cluster(json!({}))).await;
    settle(&master).await;
    master
}

fn merge(mut input: Value, overrides: Value) -> Value {
    let Value::Object(overrides) = overrides else { panic!("{overrides} is not an object") };
    input.as_object_mut().unwrap().extend(overrides);
    input
}

/// Returns an input of `CreateCluster`.
fn cluster(overrides: Value) -> Value {
    let network = json!({"subnetIds": SUBNETS});
    merge(
        json!({"name": "shop", "version": "1.33", "roleArn": ROLE, "resourcesVpcConfig": network}),
        overrides,
    )
}

/// Checks that a call fails with this error and a message that contains `reason`, and changes nothing.
async fn assert_refused(master: &Master, operation: &str, input: Value, code: &str, reason: &str) {
    let error = master.rejected(&format!("eks:{operation}"), input.clone()).await;
    assert!(error.code.json_name() == code && error.message.contains(reason), "{operation} {input}: {error}");
}
