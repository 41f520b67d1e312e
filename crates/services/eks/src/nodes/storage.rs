//! Provisions PersistentVolumes as directories on the disks of nodes.
//!
//! A short-lived pod creates or deletes the directory. The volume has the type `local`, so the kubelet applies `fsGroup`,
//! and refuses to start a pod whose directory is missing.

use super::observe::{HOSTNAME_LABEL, Observation, nodes_of_volume};
use crate::driver::{ClusterContext, DriverError, Progress};
use crate::kubernetes::{Client, Event, elements, text};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The provisioners of the StorageClasses that are served. The second is that of manifests that were written for AWS.
const PROVISIONERS: [&str; 2] = ["barque.dev/node-disk", "ebs.csi.aws.com"];
const PROVISIONED_BY: &str = "pv.kubernetes.io/provisioned-by";
const SELECTED_NODE: &str = "volume.kubernetes.io/selected-node";
/// The directory of the volumes on a node.
const DIRECTORY: &str = "/var/lib/barque/volumes";
const HELPERS: &str = "/api/v1/namespaces/kube-system/pods";
const HELPER_LABEL: &str = "barque.dev/volume-helper";
/// The number of helper pods at one time, which must leave the nodes room for other pods.
const HELPERS_MAX: usize = 10;

/// Why a claim gets no volume.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum Refusal {
    #[error(
        "A volume is a directory on one node. Request the access mode ReadWriteOnce or ReadWriteOncePod."
    )]
    AccessMode,
    #[error("A volume is a directory on one node. Request the volume mode Filesystem.")]
    VolumeMode,
    #[error("A claim with a {0} is not supported. Remove it.")]
    Field(&'static str),
    #[error(
        "The StorageClass needs the volumeBindingMode WaitForFirstConsumer, so that a pod selects the node."
    )]
    BindingMode,
    #[error(
        "Barque does not encrypt volumes. Encrypt the instances' disks, and remove `encrypted` from the StorageClass."
    )]
    Encryption,
}

/// A change of a directory, and the request that follows it.
struct Job {
    node: String,
    volume: String,
    /// The PersistentVolume to create, or `None` to delete it.
    object: Option<Value>,
}

pub(super) struct Provisioner<'a> {
    pub(super) context: &'a ClusterContext,
    pub(super) client: &'a Client,
    pub(super) observation: &'a Observation,
    /// The nodes that are in a group.
    pub(super) members: &'a BTreeSet<&'a str>,
}

impl Provisioner<'_> {
    pub(super) async fn run(&self) -> Result<Progress, DriverError> {
        let mut jobs = Vec::new();
        for claim in self.client.list::<Value>("/api/v1/persistentvolumeclaims").await? {
            jobs.extend(self.creation(&claim).await?);
        }
        for volume in self.observation.volumes.iter().filter(|volume| is_reclaimable(volume)) {
            jobs.extend(self.deletion(volume).await?);
        }
        jobs.retain(|job| self.observation.is_ready(&job.node));
        jobs.truncate(HELPERS_MAX);

        let mut helpers: Vec<Value> =
            self.client.list(&format!("{HELPERS}?labelSelector={HELPER_LABEL}")).await?;
        for job in &jobs {
            let is_own =
                |pod: &Value| pod["metadata"]["name"] == job.name() && pod["spec"]["nodeName"] == job.node;
            let phase =
                helpers.iter().find(|pod| is_own(pod)).map(|pod| text(&pod["status"]["phase"]).to_owned());

            match phase.as_deref() {
                None => self.client.post(HELPERS, &job.helper()).await.map(drop).or_else(ignore_conflict)?,
                Some("Succeeded") => self.finish(job).await?,
                Some("Failed") => {}
                Some(_) => helpers.retain(|pod| !is_own(pod)),
            }
        }

        for pod in &helpers {
            self.client.delete(&format!("{HELPERS}/{}", text(&pod["metadata"]["name"]))).await?;
        }
        Ok(if jobs.is_empty() { Progress::Idle } else { Progress::Busy })
    }

    /// Returns the job for a claim that waits for this provisioner, unless the claim is refused.
    async fn creation(&self, claim: &Value) -> Result<Option<Job>, DriverError> {
        let metadata = &claim["metadata"];
        let provisioner = text(&metadata["annotations"]["volume.kubernetes.io/storage-provisioner"]);
        let volume = format!("pvc-{}", text(&metadata["uid"]));

        let exists = self.observation.volumes.iter().any(|it| it["metadata"]["name"] == volume);
        let is_waiting =
            text(&claim["spec"]["volumeName"]).is_empty() && metadata["deletionTimestamp"].is_null();
        if exists || !is_waiting || !PROVISIONERS.contains(&provisioner) {
            return Ok(None);
        }

        let class =
            format!("/apis/storage.k8s.io/v1/storageclasses/{}", text(&claim["spec"]["storageClassName"]));
        let Some(class) = self.client.find(&class).await? else { return Ok(None) };
        if let Err(refusal) = check(claim, &class) {
            self.client
                .record(&reference(claim), &Event::warning("ProvisioningFailed", refusal.to_string()))
                .await;
            return Ok(None);
        }

        let node = text(&metadata["annotations"][SELECTED_NODE]);
        if !self.members.contains(node) || !self.observation.is_ready(node) {
            // The scheduler then selects another node.
            let path = format!(
                "/api/v1/namespaces/{}/persistentvolumeclaims/{}",
                text(&metadata["namespace"]),
                text(&metadata["name"])
            );
            self.client.patch(&path, &json!({"metadata": {"annotations": {SELECTED_NODE: null}}})).await?;
            return Ok(None);
        }

        let object = persistent_volume(claim, &class, (&volume, node), &self.context.resource_name(node));
        Ok(Some(Job { node: node.to_owned(), volume, object: Some(object) }))
    }

    async fn deletion(&self, volume: &Value) -> Result<Option<Job>, DriverError> {
        let Some(node) = nodes_of_volume(volume).next() else { return Ok(None) };
        let job =
            Job { node: node.to_owned(), volume: text(&volume["metadata"]["name"]).to_owned(), object: None };

        // A node without a group runs no pod, but its disk is deleted with its last volume.
        if !self.members.contains(node) && self.observation.volumes_on(node).all(is_reclaimable) {
            return self.finish(&job).await.map(|()| None);
        }
        Ok(Some(job))
    }

    async fn finish(&self, job: &Job) -> Result<(), DriverError> {
        let path = "/api/v1/persistentvolumes";
        let Some(object) = &job.object else {
            return Ok(self.client.delete(&format!("{path}/{}", job.volume)).await?);
        };

        self.client.post(path, object).await?;
        let message = format!(
            "The volume is a directory on the node {}, and can exceed its size. `barque volume backup {}` backs it up.",
            job.node,
            self.context.resource_name(&job.node)
        );
        self.client
            .record(&object["spec"]["claimRef"], &Event::normal("ProvisioningSucceeded", message))
            .await;
        Ok(())
    }
}

impl Job {
    fn name(&self) -> String {
        format!("{}-{}", if self.object.is_some() { "create" } else { "delete" }, self.volume)
    }

    /// Returns the pod that changes the directory. The name of a PersistentVolume has no slash, and is not `..`.
    fn helper(&self) -> Value {
        let command = if self.object.is_some() { "mkdir -p -m 777" } else { "rm -rf" };
        let path = format!("/volumes/{}", self.volume);

        json!({
            "metadata": {"name": self.name(), "labels": {HELPER_LABEL: "true"}},
            "spec": {
                "nodeName": self.node,
                "hostNetwork": true,
                "restartPolicy": "OnFailure",
                "automountServiceAccountToken": false,
                "priorityClassName": "system-node-critical",
                "terminationGracePeriodSeconds": 0,
                "tolerations": [{"operator": "Exists"}],
                "volumes": [{"name": "volumes", "hostPath": {"path": DIRECTORY, "type": "Directory"}}],
                "containers": [{
                    "name": "helper",
                    "image": "barque.local/busybox:1",
                    "command": Vec::from_iter(command.split(' ').chain([path.as_str()])),
                    "volumeMounts": [{"name": "volumes", "mountPath": "/volumes"}],
                }],
            },
        })
    }
}

/// A helper of the same name on another node is deleted in this round.
fn ignore_conflict(error: crate::kubernetes::Error) -> Result<(), crate::kubernetes::Error> {
    if error.status() == Some(409) { Ok(()) } else { Err(error) }
}

fn check(claim: &Value, class: &Value) -> Result<(), Refusal> {
    let spec = &claim["spec"];

    if elements(&spec["accessModes"]).any(|mode| !text(mode).starts_with("ReadWriteOnce")) {
        return Err(Refusal::AccessMode);
    }
    if spec["volumeMode"] == "Block" {
        return Err(Refusal::VolumeMode);
    }
    if let Some(field) =
        ["dataSource", "dataSourceRef", "selector"].into_iter().find(|field| !spec[field].is_null())
    {
        return Err(Refusal::Field(field));
    }

    if class["volumeBindingMode"] != "WaitForFirstConsumer" {
        return Err(Refusal::BindingMode);
    }
    if text(&class["parameters"]["encrypted"]).eq_ignore_ascii_case("true") {
        return Err(Refusal::Encryption);
    }
    Ok(())
}

fn reference(claim: &Value) -> Value {
    let metadata = &claim["metadata"];
    json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim",
        "namespace": metadata["namespace"], "name": metadata["name"], "uid": metadata["uid"]})
}

fn persistent_volume(claim: &Value, class: &Value, (name, node): (&str, &str), disk: &str) -> Value {
    let spec = &claim["spec"];
    let on_node = json!({"key": HOSTNAME_LABEL, "operator": "In", "values": [node]});

    json!({
        "metadata": {"name": name, "annotations": {PROVISIONED_BY: class["provisioner"], "barque.dev/volume": disk}},
        "spec": {
            "accessModes": spec["accessModes"],
            "capacity": {"storage": spec["resources"]["requests"]["storage"]},
            "claimRef": reference(claim),
            "local": {"path": format!("{DIRECTORY}/{name}")},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [on_node]}]}},
            "persistentVolumeReclaimPolicy": class["reclaimPolicy"],
            "storageClassName": spec["storageClassName"],
        },
    })
}

/// Returns whether a volume of this provisioner has lost its claim, and is to be deleted.
fn is_reclaimable(volume: &Value) -> bool {
    PROVISIONERS.contains(&text(&volume["metadata"]["annotations"][PROVISIONED_BY]))
        && volume["spec"]["persistentVolumeReclaimPolicy"] == "Delete"
        && volume["status"]["phase"] == "Released"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refuses_what_a_directory_cannot_provide() {
        let class = json!({"volumeBindingMode": "WaitForFirstConsumer"});
        let claim = |spec: Value| check(&json!({"spec": spec}), &class);

        assert_eq!(claim(json!({"accessModes": ["ReadWriteOnce"], "volumeMode": "Filesystem"})), Ok(()));
        assert_eq!(claim(json!({"accessModes": ["ReadWriteMany"]})), Err(Refusal::AccessMode));
        assert_eq!(claim(json!({"volumeMode": "Block"})), Err(Refusal::VolumeMode));
        assert_eq!(claim(json!({"dataSource": {}})), Err(Refusal::Field("dataSource")));

        let encrypted =
            json!({"volumeBindingMode": "WaitForFirstConsumer", "parameters": {"encrypted": "true"}});
        assert_eq!(check(&json!({}), &encrypted), Err(Refusal::Encryption));
        assert_eq!(check(&json!({}), &json!({"volumeBindingMode": "Immediate"})), Err(Refusal::BindingMode));
    }
}
