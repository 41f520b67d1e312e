//! Decides at the start of a task whether it may mount a file system, and what it may do there.

use crate::names::{access_point_arn, id_of};
use crate::stored::{AccessPoint, FileSystem, MountTarget, PosixUser};
use crate::{Settings, file_system, mount_target};
use barque_context::access::{Authorizer, Decision, Principal, Requester};
use barque_context::volume::MountAuthorizer;
use barque_context::{MasterContext, OperationError};
use barque_model::security_group::{AddressBlock, Direction, Peer, Traffic, groups_of};
use barque_model::volume::EfsVolume;
use barque_model::{NetworkInterface, Task};
use barque_proto::agent::v1::task_volume::Storage;
use barque_proto::agent::v1::{self as wire, NfsDirectory, TaskVolume};
use barque_service_kit::{Access, Error, View};

const NFS_PORT: u16 = 2049;

pub(crate) struct Mounts;

/// The rows that decide on a mount.
struct Resources {
    file_system: FileSystem,
    access_point: Option<AccessPoint>,
    /// The permission on the file system, without an action.
    access: Access,
}

#[async_trait::async_trait]
impl MountAuthorizer for Mounts {
    async fn authorize(
        &self,
        master: &MasterContext,
        task: &Task,
        volume: &EfsVolume,
    ) -> Result<TaskVolume, OperationError> {
        let settings = master.local::<Settings>();
        let found = master.replica().with_state(|state| {
            let view = View::new(state, state.now(), master.scope(), None);
            find(&view, task, volume).map_err(|error| OperationError::client(error.message))
        });
        let Resources { file_system, access_point, access } = found?;

        // A local file system has no traffic to encrypt.
        if volume.transit_encryption == Some(true) && !file_system.is_local() && !settings.waives_encryption {
            return Err(OperationError::client(
                "Barque does not encrypt NFS traffic, which transitEncryption requires. If the network is protected \
                 otherwise, run `barque config set efs.waive_encryption=true`",
            ));
        }

        let mut mount = TaskVolume { root_directory: volume.root_directory.clone(), ..TaskVolume::default() };
        if let Some(point) = access_point {
            let user = |PosixUser { uid, gid }| wire::PosixUser { uid, gid };
            mount.root_directory = point.root_directory;
            mount.creation_owner = point.creation_owner.map(user);
            mount.creation_mode = u32::from_str_radix(&point.creation_permissions, 8).unwrap_or_default();
            mount.user = point.user.map(user);
        }

        apply_policies(master, &requester(master, task, volume)?, &access, &file_system, &mut mount).await?;

        if !file_system.is_local() {
            let options = settings.nfs_options.clone();
            let directory = NfsDirectory { export: file_system.nfs_export, options, name: file_system.id };
            mount.storage = Some(Storage::Nfs(directory));
        }
        Ok(mount)
    }
}

/// Returns the client as policies see it. Without `iam`, it is anonymous, as in EFS.
fn requester(master: &MasterContext, task: &Task, volume: &EfsVolume) -> Result<Requester, OperationError> {
    let principal = if volume.iam == Some(true) {
        let session = master.task_role_session(task).ok_or_else(|| {
            OperationError::client("IAM authorization requires a task role that ECS can assume")
        })?;
        Requester::from(session).principal
    } else {
        Principal::Anonymous(None)
    };

    Ok(Requester {
        principal,
        access_key_id: None,
        source: None,
        is_tls: volume.transit_encryption == Some(true),
    })
}

async fn apply_policies(
    master: &MasterContext,
    requester: &Requester,
    access: &Access,
    file_system: &FileSystem,
    mount: &mut TaskVolume,
) -> Result<(), OperationError> {
    let authorizer = Authorizer::local(master, requester)?;
    let is_allowed = async |action: &str| {
        let decision = authorizer.decide(vec![access.clone().into_request(action)]).await?;

        // The default policy allows every client, so only a `Deny` of the task's role refuses.
        Ok::<_, OperationError>(
            decision == Decision::Allowed || file_system.policy.is_empty() && decision != Decision::Denied,
        )
    };

    if !is_allowed("elasticfilesystem:ClientMount").await? {
        let client = Some(requester.principal.arn(master.scope())).filter(|arn| !arn.is_empty());
        return Err(OperationError::client(format!(
            "the policies do not allow elasticfilesystem:ClientMount on {} for {}",
            file_system.id,
            client.as_deref().unwrap_or("a client without IAM authorization")
        )));
    }

    mount.read_only = !is_allowed("elasticfilesystem:ClientWrite").await?;

    // An access point's user replaces every identity, including root.
    mount.denies_root = mount.user.is_none() && !is_allowed("elasticfilesystem:ClientRootAccess").await?;
    Ok(())
}

fn find(view: &View<'_>, task: &Task, volume: &EfsVolume) -> Result<Resources, Error> {
    let refusal = |message: String| Err(Error::new(crate::shapes::code::BAD_REQUEST, message));

    // The home of a local file system is recorded under the ID that the task definition has.
    let id = &volume.file_system_id;
    if id_of(id) != id {
        return refusal("fileSystemId must be an ID, not an ARN".to_owned());
    }
    let file_system = file_system::find_available(view, id)?.value;
    let mut access = file_system::access(view, id)?.key("elasticfilesystem:AccessedViaMountTarget", true);

    let point_id = Some(&volume.access_point_id).filter(|id| !id.is_empty());
    let access_point =
        point_id.map(|id| crate::access_point::find(view, id)).transpose()?.map(|point| point.value);
    if let Some(point) = &access_point {
        if point.file_system != *id {
            return refusal(format!("the access point {} belongs to another file system", point.id));
        }
        access = access.key("elasticfilesystem:AccessPointArn", access_point_arn(view, &point.id));
    }

    let targets = mount_target::of(view, id)?;
    if targets.is_empty() {
        return refusal(format!("{id} has no mount target. Create one with `aws efs create-mount-target`"));
    }

    // A task without an interface uses the network of its host, which has no VPC or security groups.
    if let Some(interface) = &task.interface
        && !targets.iter().any(|target| admits(view, target, task, interface))
    {
        return refusal(format!(
            "no mount target of {id} is in {} with a security group that admits the task to TCP port {NFS_PORT}",
            interface.vpc
        ));
    }
    Ok(Resources { file_system, access_point, access })
}

fn admits(view: &View<'_>, target: &MountTarget, task: &Task, interface: &NetworkInterface) -> bool {
    let own_groups = groups_of(interface.vpc, task.network.as_ref());
    let is_task = |peer: Peer| match peer {
        Peer::Addresses(block) => AddressBlock::containing(interface.address, block.prefix()) == Some(block),
        Peer::Group(group) => own_groups.contains(&group),
        Peer::Ipv6Addresses(_) => false,
    };
    let is_nfs = |traffic: Traffic| {
        traffic == Traffic::All
            || matches!(traffic, Traffic::Tcp(ports) if (ports.first..=ports.last).contains(&NFS_PORT))
    };

    let groups = target.security_groups.iter().filter_map(|id| view.security_group(id.parse().ok()?));
    let mut rules = groups.flat_map(|group| &group.rules);
    target.vpc == interface.vpc.to_string()
        && rules
            .any(|rule| rule.direction == Direction::Ingress && is_nfs(rule.traffic) && is_task(rule.peer))
}
