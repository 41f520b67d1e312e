//! Mount targets.

use crate::names::{PAGE_SIZE, id_of, new_id};
use crate::shapes::{LifeCycleState, MountTargetDescription, code, op};
use crate::stored::{AccessPoint, FileSystem, MountTarget};
use crate::{access_point, file_system};
use barque_aws_protocol::shape::Empty;
use barque_model::security_group::groups_of;
use barque_model::{Subnet, VpcId};
use barque_service_kit::recorded::{Field, RecordedFields};
use barque_service_kit::{
    Access, Caller, Error, IndexEntry, Mutation, Page, Query, Reference, Resource, Transaction, View,
};

const FILE_SYSTEM_INDEX: &str = "file-system";

pub(crate) static RECORDED: RecordedFields = RecordedFields {
    kind: MountTarget::KIND,
    id: |view, members| {
        let targets = of(view, id_of(members["FileSystemId"].as_str()?)).ok()?;
        targets.into_iter().find(|target| members["SubnetId"] == target.subnet).map(|target| target.id)
    },
    fields: &[Field::new(
        "IpAddress",
        "Nothing listens at the address, because hosts mount file systems for tasks.",
    )],
    written_by: &["CreateMountTarget"],
    returned_by: &[("CreateMountTarget", ""), ("DescribeMountTargets", "MountTargets")],
};

impl Resource for MountTarget {
    const KIND: &'static str = "elasticfilesystem:mount-target";

    fn id(&self) -> String {
        self.id.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        vec![IndexEntry::new(FILE_SYSTEM_INDEX, &self.file_system)]
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::restrict(FileSystem::key(&self.file_system))]
    }

    fn read_access(&self, view: &View<'_>) -> Result<Vec<Access>, Error> {
        Ok(vec![
            file_system::access(view, &self.file_system)?.action("elasticfilesystem:DescribeMountTargets"),
        ])
    }
}

/// Returns the mount targets of a file system, of which each zone has at most one.
pub(crate) fn of(view: &View<'_>, file_system: &str) -> Result<Vec<MountTarget>, Error> {
    view.find::<MountTarget>(FILE_SYSTEM_INDEX, file_system, None).map(|target| Ok(target?.value)).collect()
}

/// Returns the permission on the file system of a mount target, which need not exist.
fn access(view: &View<'_>, id: &str) -> Result<Access, Error> {
    let target = view.get::<MountTarget>(id)?;
    let access = file_system::access(view, target.as_ref().map_or("*", |target| &target.file_system))?;
    Ok(access.shown_as(crate::names::file_system_arn(view, "*")))
}

fn find(view: &View<'_>, id: &str) -> Result<MountTarget, Error> {
    let missing = || Error::new(code::MOUNT_TARGET_NOT_FOUND, format!("Mount target '{id}' does not exist."));
    Ok(view.get::<MountTarget>(id)?.ok_or_else(missing)?.value)
}

fn find_subnet(view: &View<'_>, id: &str) -> Result<Subnet, Error> {
    let found = view.network().all_subnets().find(|subnet| subnet.id.to_string() == id).cloned();
    found.ok_or_else(|| Error::new(code::SUBNET_NOT_FOUND, format!("Subnet '{id}' does not exist.")))
}

/// Checks that the groups are in `vpc`. Without any, the VPC's default group applies.
fn security_groups(view: &View<'_>, vpc: VpcId, requested: Option<&[String]>) -> Result<Vec<String>, Error> {
    let Some(requested) = requested.filter(|groups| !groups.is_empty()) else {
        return Ok(groups_of(vpc, None).iter().map(ToString::to_string).collect());
    };

    let exists =
        |id: &&String| id.parse().ok().and_then(|id| view.security_group(id)).is_some_and(|it| it.vpc == vpc);
    match requested.iter().find(|id| !exists(id)) {
        Some(id) => {
            Err(Error::new(code::SECURITY_GROUP_NOT_FOUND, format!("Security group '{id}' is not in {vpc}.")))
        }
        None => Ok(requested.to_vec()),
    }
}

fn describe(view: &View<'_>, target: MountTarget) -> MountTargetDescription {
    MountTargetDescription {
        availability_zone_id: None,
        availability_zone_name: Some(target.zone),
        file_system_id: target.file_system,
        ip_address: None,
        ipv6_address: None,
        life_cycle_state: LifeCycleState::Available,
        mount_target_id: target.id,
        network_interface_id: None,
        owner_id: Some(view.scope().account.clone()),
        status_message: None,
        subnet_id: target.subnet,
        vpc_id: Some(target.vpc),
    }
}

impl Mutation for op::CreateMountTarget {
    const FIELDS: &'static [&'static str] =
        &["FileSystemId", "IpAddressType=IPV4_ONLY", "SecurityGroups", "SubnetId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![file_system::access(view, &input.file_system_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let file_system = file_system::find_available(tx, &input.file_system_id)?.value.id;
        let subnet = find_subnet(tx, &input.subnet_id)?;
        let vpc = subnet.vpc.to_string();

        if let Some(other) =
            of(tx, &file_system)?.iter().find(|other| other.vpc != vpc || other.zone == subnet.zone)
        {
            let message = format!(
                "The mount targets of a file system must be in one VPC and in different zones, but {} is in {} and {}.",
                other.id, other.vpc, other.zone
            );
            return Err(Error::new(code::MOUNT_TARGET_CONFLICT, message));
        }

        let target = MountTarget {
            id: new_id(tx, "fsmt"),
            security_groups: security_groups(tx, subnet.vpc, input.security_groups.as_deref())?,
            subnet: subnet.id.to_string(),
            zone: subnet.zone,
            file_system,
            vpc,
        };
        tx.put(&target)?;
        Ok(describe(tx, target))
    }
}

impl Mutation for op::ModifyMountTargetSecurityGroups {
    const FIELDS: &'static [&'static str] = &["MountTargetId", "SecurityGroups"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.mount_target_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let target = find(tx, &input.mount_target_id)?;
        let vpc = find_subnet(tx, &target.subnet)?.vpc;

        let security_groups = security_groups(tx, vpc, input.security_groups.as_deref())?;
        tx.put(&MountTarget { security_groups, ..target })?;
        Ok(Empty {})
    }
}

impl Mutation for op::DeleteMountTarget {
    const FIELDS: &'static [&'static str] = &["MountTargetId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.mount_target_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let target = find(tx, &input.mount_target_id)?;

        tx.delete::<MountTarget>(&target.id)?;
        Ok(Empty {})
    }
}

impl Query for op::DescribeMountTargets {
    const FIELDS: &'static [&'static str] =
        &["AccessPointId", "FileSystemId", "Marker", "MaxItems", "MountTargetId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![match (&input.file_system_id, &input.mount_target_id, &input.access_point_id) {
            (Some(id), None, None) => file_system::access(view, id)?,
            (None, Some(id), None) => access(view, id)?,
            (None, None, Some(id)) => {
                let point = view.get::<AccessPoint>(id_of(id))?;
                let access =
                    file_system::access(view, point.as_ref().map_or("*", |point| &point.file_system))?;
                access.shown_as(crate::names::access_point_arn(view, id_of(id)))
            }
            _ => {
                let message = "Specify exactly one of FileSystemId, MountTargetId and AccessPointId.";
                return Err(Error::new(code::BAD_REQUEST, message));
            }
        }])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let targets = match (&input.mount_target_id, &input.access_point_id) {
            (Some(id), _) => vec![find(view, id)?],
            (None, Some(id)) => of(view, &access_point::find(view, id)?.file_system)?,
            (None, None) => {
                of(view, &file_system::find(view, input.file_system_id.as_deref().unwrap_or_default())?.id)?
            }
        };

        let page = Page::new("mount-targets", input.marker.as_deref(), input.max_items.unwrap_or(PAGE_SIZE))?;
        let (found, next_marker) =
            page.fill(targets.into_iter().map(|it| Ok((it.id.clone(), describe(view, it)))))?;
        Ok(Self::Output { mount_targets: Some(found), marker: input.marker.clone(), next_marker })
    }
}

impl Query for op::DescribeMountTargetSecurityGroups {
    const FIELDS: &'static [&'static str] = &["MountTargetId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.mount_target_id)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        Ok(Self::Output { security_groups: find(view, &input.mount_target_id)?.security_groups })
    }
}
