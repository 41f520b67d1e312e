//! Backup policies, which set the backup schedule of a local file system's volume.

use crate::Settings;
use crate::file_system::{access, find, find_available};
use crate::shapes::{BackupPolicy, BackupPolicyDescription, PutBackupPolicyRequest, Status, code, op};
use crate::stored::FileSystem;
use barque_context::MasterContext;
use barque_model::VolumeKey;
use barque_service_kit::recorded::RecordedKind;
use barque_service_kit::{Access, Action, Context, Error, Query, Resource, Transaction, View, transact};
use barque_volumes::BackupSchedule;
use serde_json::json;

pub(crate) const WAIVED: RecordedKind = RecordedKind {
    name: "elasticfilesystem:backup-policy",
    consequence: "Barque does not back up the NFS export; the operator has waived that.",
};

fn schedule_id(file_system: &FileSystem) -> String {
    VolumeKey::FileSystem(file_system.id.clone()).to_string()
}

/// Schedules daily backups, unless the file system has a schedule.
pub(crate) fn enable(
    tx: &mut Transaction<'_>,
    master: &MasterContext,
    file_system: &FileSystem,
) -> Result<(), Error> {
    let id = &file_system.id;

    if !file_system.is_local() {
        if !master.local::<Settings>().waives_backups {
            let message = "Barque does not back up a file system on an NFS export. If the server is backed up \
                           otherwise, run `barque config set efs.waive_backups=true`.";
            return Err(Error::new(code::BAD_REQUEST, message));
        }
        return WAIVED.put(tx, id, &json!(Status::Enabled), Some(FileSystem::key(id)));
    }

    if tx.get::<BackupSchedule>(&schedule_id(file_system))?.is_none() {
        tx.put(&BackupSchedule::daily(&VolumeKey::FileSystem(id.clone())))?;
    }
    Ok(())
}

/// Removes the schedule. Existing backups remain.
pub(crate) fn disable(tx: &mut Transaction<'_>, file_system: &FileSystem) -> Result<(), Error> {
    WAIVED.delete(tx, &file_system.id)?;
    tx.delete::<BackupSchedule>(&schedule_id(file_system))?;
    Ok(())
}

fn describe(view: &View<'_>, file_system: &FileSystem) -> Result<BackupPolicyDescription, Error> {
    let is_enabled = view.get::<BackupSchedule>(&schedule_id(file_system))?.is_some()
        || WAIVED.get(view, &file_system.id)?.is_some();

    let status = if is_enabled { Status::Enabled } else { Status::Disabled };
    Ok(BackupPolicyDescription { backup_policy: Some(BackupPolicy { status }) })
}

/// Sets backup policies, as far as the settings allow.
pub(crate) struct Scheduler;

impl Action<op::PutBackupPolicy> for Scheduler {
    const FIELDS: &'static [&'static str] = &["BackupPolicy", "FileSystemId"];

    fn access(view: &View<'_>, input: &PutBackupPolicyRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.file_system_id)?])
    }

    async fn run(
        &self,
        context: &Context,
        input: &PutBackupPolicyRequest,
    ) -> Result<BackupPolicyDescription, Error> {
        let caller = barque_context::Caller { principal: context.caller.arn.clone() };

        transact(&context.master, &caller, |tx| {
            let file_system = find_available(tx, &input.file_system_id)?.value;
            match input.backup_policy.status {
                Status::Enabled => enable(tx, &context.master, &file_system)?,
                Status::Disabled => disable(tx, &file_system)?,
                Status::Enabling | Status::Disabling => {
                    return Err(Error::new(code::VALIDATION, "Status must be ENABLED or DISABLED."));
                }
            }
            describe(tx, &file_system)
        })
        .await
    }
}

impl Query for op::DescribeBackupPolicy {
    const FIELDS: &'static [&'static str] = &["FileSystemId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.file_system_id)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        describe(view, &find(view, &input.file_system_id)?.value)
    }
}
