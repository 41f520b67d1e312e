//! File systems.

use crate::names::{PAGE_SIZE, file_system_arn, id_of, new_id};
use crate::shapes::{self, CreateFileSystemRequest, FileSystemDescription, LifeCycleState, code, op};
use crate::stored::FileSystem;
use crate::{Settings, backup, mount_target, tags};
use barque_aws_protocol::shape::{Empty, Timestamp};
use barque_service_kit::recorded::{Field, RecordedFields, RecordedKind};
use barque_service_kit::{
    Access, Action, Caller, Context, Error, IndexEntry, Mutation, Page, Query, Resource, Stored, Transaction,
    View, transact,
};
use barque_state::volume::{FILE_SYSTEM_KIND, LOCAL_STORAGE_INDEX};
use serde_json::json;

const TOKEN_INDEX: &str = "token";
pub(crate) const DELETING_INDEX: &str = "deleting";

const NOT_TUNED: &str = "The storage decides the performance.";

pub(crate) static RECORDED: RecordedFields = RecordedFields {
    kind: FileSystem::KIND,
    id: |view, members| {
        let by_token = || Some(find_by_token(view, members["CreationToken"].as_str()?).ok()??.id.clone());
        members["FileSystemId"].as_str().map(|text| id_of(text).to_owned()).or_else(by_token)
    },
    fields: &[
        Field::new("Encrypted", "Barque does not encrypt the data; the operator has waived that.")
            .immutable(),
        Field::new("KmsKeyId", "The key is not used.").immutable(),
        Field::new("AvailabilityZoneName", "The storage decides where the data is.").immutable(),
        Field::new("PerformanceMode", NOT_TUNED).default_json(r#""generalPurpose""#).immutable(),
        Field::new("ThroughputMode", NOT_TUNED).default_json(r#""bursting""#),
        Field::new("ProvisionedThroughputInMibps", NOT_TUNED),
    ],
    written_by: &["CreateFileSystem", "UpdateFileSystem"],
    returned_by: &[
        ("CreateFileSystem", ""),
        ("UpdateFileSystem", ""),
        ("DescribeFileSystems", "FileSystems"),
    ],
};

pub(crate) const LIFECYCLE: RecordedKind = RecordedKind {
    name: "elasticfilesystem:lifecycle-configuration",
    consequence: "No file changes its storage class.",
};

pub(crate) const PROTECTION: RecordedKind = RecordedKind {
    name: "elasticfilesystem:protection",
    consequence: "No replication overwrites the file system.",
};

impl Resource for FileSystem {
    const KIND: &'static str = FILE_SYSTEM_KIND;
    const QUOTA: u32 = 1000;

    fn id(&self) -> String {
        self.id.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        let local = self.is_local().then(|| IndexEntry::new(LOCAL_STORAGE_INDEX, "true"));
        let deleting = self.is_deleting.then(|| IndexEntry::new(DELETING_INDEX, "true"));
        [IndexEntry::unique(TOKEN_INDEX, &self.creation_token)]
            .into_iter()
            .chain(local)
            .chain(deleting)
            .collect()
    }

    fn read_access(&self, view: &View<'_>) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &self.id)?.action("elasticfilesystem:DescribeFileSystems")])
    }
}

impl FileSystem {
    pub(crate) fn is_local(&self) -> bool {
        self.nfs_export.is_empty()
    }
}

/// Returns the permission on a file system, which need not exist.
pub(crate) fn access(view: &View<'_>, text: &str) -> Result<Access, Error> {
    let access = Access::on(file_system_arn(view, id_of(text)));
    let Some(found) = view.get::<FileSystem>(id_of(text))? else { return Ok(access) };

    let policy = Some(found.value.policy).filter(|policy| !policy.is_empty());
    Ok(access.resource_tags(found.tags).resource_policy(policy))
}

pub(crate) fn find(view: &View<'_>, text: &str) -> Result<Stored<FileSystem>, Error> {
    let id = id_of(text);
    view.get(id)?
        .ok_or_else(|| Error::new(code::FILE_SYSTEM_NOT_FOUND, format!("File system '{id}' does not exist.")))
}

/// Returns a file system that is not being deleted.
pub(crate) fn find_available(view: &View<'_>, text: &str) -> Result<Stored<FileSystem>, Error> {
    let found = find(view, text)?;
    if found.is_deleting {
        let message = format!("File system '{}' is being deleted.", found.id);
        return Err(Error::new(code::INCORRECT_FILE_SYSTEM_LIFE_CYCLE_STATE, message));
    }
    Ok(found)
}

fn find_by_token(view: &View<'_>, token: &str) -> Result<Option<Stored<FileSystem>>, Error> {
    Ok(view.find::<FileSystem>(TOKEN_INDEX, token, None).next().transpose()?)
}

fn describe(view: &View<'_>, file_system: &Stored<FileSystem>) -> Result<FileSystemDescription, Error> {
    let id = &file_system.id;
    let mount_targets = mount_target::of(view, id)?.len();

    let protection = match PROTECTION.get(view, id)? {
        Some(_) => shapes::ReplicationOverwriteProtection::Disabled,
        None => shapes::ReplicationOverwriteProtection::Enabled,
    };

    Ok(FileSystemDescription {
        availability_zone_id: None,
        availability_zone_name: None,
        creation_time: Timestamp::from_ms(file_system.created_at_ms),
        creation_token: file_system.creation_token.clone(),
        encrypted: Some(false),
        file_system_arn: Some(file_system_arn(view, id)),
        file_system_id: id.clone(),
        file_system_protection: Some(shapes::FileSystemProtectionDescription {
            replication_overwrite_protection: Some(protection),
        }),
        kms_key_id: None,
        life_cycle_state: if file_system.is_deleting {
            LifeCycleState::Deleting
        } else {
            LifeCycleState::Available
        },
        name: tags::name(&file_system.tags),
        number_of_mount_targets: i32::try_from(mount_targets).unwrap_or(i32::MAX),
        owner_id: view.scope().account.clone(),
        performance_mode: shapes::PerformanceMode::GeneralPurpose,
        provisioned_throughput_in_mibps: None,
        // The size is not metered.
        size_in_bytes: shapes::FileSystemSize {
            timestamp: None,
            value: 0,
            value_in_archive: None,
            value_in_ia: None,
            value_in_standard: None,
        },
        tags: file_system.tags.iter().cloned().map(tags::encode).collect(),
        throughput_mode: Some(shapes::ThroughputMode::Bursting),
    })
}

/// Creates file systems with the storage that the settings name.
pub(crate) struct Creator;

impl Action<op::CreateFileSystem> for Creator {
    const FIELDS: &'static [&'static str] = &["Backup", "CreationToken", "Tags"];

    fn access(view: &View<'_>, input: &CreateFileSystemRequest) -> Result<Vec<Access>, Error> {
        let create = Access::on(file_system_arn(view, "*"));
        let create = create.key("elasticfilesystem:Encrypted", input.encrypted.unwrap_or_default());
        Ok(tags::on_create(create, "CreateFileSystem", &tags::decode(input.tags.as_deref())))
    }

    async fn run(
        &self,
        context: &Context,
        input: &CreateFileSystemRequest,
    ) -> Result<FileSystemDescription, Error> {
        let settings = context.master.local::<Settings>();
        check_settings(&settings, input)?;

        let caller = barque_context::Caller { principal: context.caller.arn.clone() };
        transact(&context.master, &caller, |tx| {
            if let Some(existing) = find_by_token(tx, &input.creation_token)? {
                let message =
                    format!("File system '{}' already exists with this creation token.", existing.id);
                return Err(Error::new(code::FILE_SYSTEM_ALREADY_EXISTS, message));
            }

            let file_system = FileSystem {
                id: new_id(tx, "fs"),
                creation_token: input.creation_token.clone(),
                created_at_ms: tx.now().0,
                nfs_export: settings.nfs_export.clone().unwrap_or_default(),
                ..FileSystem::default()
            };
            tx.put(&file_system)?;
            barque_service_kit::tags::add::<FileSystem>(
                tx,
                &file_system.id,
                tags::decode(input.tags.as_deref()),
            )?;
            context.record(tx)?;

            if input.backup == Some(true) {
                backup::enable(tx, &context.master, &file_system)?;
            }
            describe(tx, &find(tx, &file_system.id)?)
        })
        .await
    }
}

fn check_settings(settings: &Settings, input: &CreateFileSystemRequest) -> Result<(), Error> {
    if settings.nfs_export.is_none() && !settings.allows_local_volumes {
        let message = "This installation has no storage for file systems. Name an NFS export with `barque config set \
                       efs.nfs_export=HOST:/PATH`, or keep each file system on one instance's disk with `barque config \
                       set efs.local_volumes=true`.";
        return Err(Error::new(code::BAD_REQUEST, message));
    }

    if (input.encrypted == Some(true) || input.kms_key_id.is_some()) && !settings.waives_encryption {
        let message = "Encrypted and KmsKeyId are refused, because Barque does not encrypt file systems. If the disks \
                       and the network are protected otherwise, run `barque config set efs.waive_encryption=true`.";
        return Err(Error::new(code::BAD_REQUEST, message));
    }
    Ok(())
}

impl Mutation for op::UpdateFileSystem {
    const FIELDS: &'static [&'static str] = &["FileSystemId"];
    const IS_RECORDED_ONLY: bool = true;

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.file_system_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        describe(tx, &find_available(tx, &input.file_system_id)?)
    }
}

impl Mutation for op::UpdateFileSystemProtection {
    const FIELDS: &'static [&'static str] = &["FileSystemId", "ReplicationOverwriteProtection"];
    const IS_RECORDED_ONLY: bool = true;

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.file_system_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        use shapes::ReplicationOverwriteProtection::{Disabled, Enabled, Replicating};
        let id = find_available(tx, &input.file_system_id)?.value.id;

        let protection = input.replication_overwrite_protection.unwrap_or(Enabled);
        match protection {
            Enabled => drop(PROTECTION.delete(tx, &id)?),
            Disabled => PROTECTION.put(tx, &id, &json!(Disabled), Some(FileSystem::key(&id)))?,
            Replicating => {
                return Err(Error::new(
                    code::BAD_REQUEST,
                    "ReplicationOverwriteProtection must be ENABLED or DISABLED.",
                ));
            }
        }
        Ok(Self::Output { replication_overwrite_protection: Some(protection) })
    }
}

impl Mutation for op::DeleteFileSystem {
    const FIELDS: &'static [&'static str] = &["FileSystemId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.file_system_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let file_system = find(tx, &input.file_system_id)?.value;
        if !mount_target::of(tx, &file_system.id)?.is_empty() {
            let message = format!("File system '{}' has mount targets. Delete them first.", file_system.id);
            return Err(Error::new(code::FILE_SYSTEM_IN_USE, message));
        }

        backup::disable(tx, &file_system)?;
        tx.put(&FileSystem { is_deleting: true, ..file_system })?;
        Ok(Empty {})
    }
}

impl Query for op::DescribeFileSystems {
    const FIELDS: &'static [&'static str] = &["CreationToken", "FileSystemId", "Marker", "MaxItems"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, input.file_system_id.as_deref().unwrap_or("*"))?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let only = input.file_system_id.as_deref().map(|id| find(view, id)).transpose()?;
        let is_selected = |each: &Stored<FileSystem>| {
            only.as_ref().is_none_or(|only| only.id == each.id)
                && input.creation_token.as_ref().is_none_or(|token| *token == each.creation_token)
        };

        let page = Page::new("file-systems", input.marker.as_deref(), input.max_items.unwrap_or(PAGE_SIZE))?;
        let prefix = only.as_ref().map_or("", |only| &only.id);
        let all = view.list::<FileSystem>(prefix, page.after());
        let (found, next_marker) =
            page.collect(all, |each| is_selected(each).then(|| describe(view, each)).transpose())?;

        Ok(Self::Output { file_systems: Some(found), marker: input.marker.clone(), next_marker })
    }
}

impl Mutation for op::PutLifecycleConfiguration {
    const FIELDS: &'static [&'static str] = &["FileSystemId", "LifecyclePolicies"];
    const IS_RECORDED_ONLY: bool = true;

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.file_system_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let id = find_available(tx, &input.file_system_id)?.value.id;

        let policies = json!(input.lifecycle_policies);
        if input.lifecycle_policies.is_empty() {
            LIFECYCLE.delete(tx, &id)?;
        } else {
            LIFECYCLE.put(tx, &id, &policies, Some(FileSystem::key(&id)))?;
        }
        Ok(Self::Output { lifecycle_policies: serde_json::from_value(policies).ok() })
    }
}

impl Query for op::DescribeLifecycleConfiguration {
    const FIELDS: &'static [&'static str] = &["FileSystemId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.file_system_id)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let recorded = LIFECYCLE.get(view, &find(view, &input.file_system_id)?.id)?;
        let policies = recorded.and_then(|policies| serde_json::from_value(policies).ok());
        Ok(Self::Output { lifecycle_policies: Some(policies.unwrap_or_default()) })
    }
}
