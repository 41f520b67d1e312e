//! The subcommands of `barque volume` that copy a volume's data.

mod relocation;
mod steps;

pub(super) use relocation::offer_moves;

use crate::connection::Target;
use crate::error::Error;
use crate::output::{Output, age, print, table};
use barque_client::Channel;
use barque_proto::control::v1::volume_backup_service_client::VolumeBackupServiceClient;
use barque_proto::control::v1::{
    CreateVolumeBackupRequest, DeleteVolumeBackupRequest, ListVolumeBackupsRequest,
    ListVolumeBackupsResponse, SetVolumeBackupScheduleRequest, VolumeBackup, VolumeBackupSchedule,
};
use clap::{Args, Subcommand};
use indicatif::HumanBytes;
use jiff::{SignedDuration, Span, SpanRelativeTo};
use relocation::{Move, Restore};
use steps::follow;

/// Back up, restore and move persistent volumes.
#[derive(Debug, Subcommand)]
pub enum Backups {
    /// Create a crash-consistent backup of a persistent volume, verify it and print its ID
    Backup {
        #[command(flatten)]
        volume: Selected,
        #[command(flatten)]
        output: Output,
    },
    /// List the backups of a volume, newest first, and show its schedule
    #[command(name = "backups")]
    List {
        #[command(flatten)]
        volume: Selected,
        #[command(flatten)]
        output: Output,
    },
    /// Set or remove the backup schedule of a volume
    Schedule {
        #[command(flatten)]
        volume: Selected,
        /// Interval between backups, such as 30m, 6h or 1d
        #[arg(long, value_name = "INTERVAL", default_value = "1d", value_parser = parse_interval_s)]
        every: u32,
        /// Number of scheduled backups to keep
        #[arg(long, value_name = "COUNT", default_value_t = 7)]
        keep: u32,
        /// Remove the schedule, and keep the existing backups
        #[arg(long, conflicts_with_all = ["every", "keep"])]
        off: bool,
    },
    /// Delete a backup of a volume from all masters
    RmBackup {
        #[command(flatten)]
        volume: Selected,
        /// Backup ID
        backup: String,
    },
    /// Replace a volume's data with a backup and restart its tasks; the previous data is kept aside
    Restore(Restore),
    /// Stop the tasks of volumes, and move their data to another instance
    Move(Move),
}

/// The cluster and the connection.
#[derive(Debug, Args)]
struct Location {
    /// Cluster name
    #[arg(long, default_value = "default")]
    cluster: String,
    #[command(flatten)]
    target: Target,
}

/// One volume.
#[derive(Debug, Args)]
pub struct Selected {
    /// Volume name, or ID of a local file system
    volume: String,
    #[command(flatten)]
    location: Location,
}

impl Selected {
    /// Returns a client, the cluster and the volume.
    async fn connect(self) -> Result<(VolumeBackupServiceClient<Channel>, String, String), Error> {
        let client = VolumeBackupServiceClient::new(self.location.target.connect().await?);
        Ok((client, self.location.cluster, self.volume))
    }
}

impl Backups {
    pub(super) async fn run(self) -> Result<(), Error> {
        match self {
            Self::Backup { volume, output } => back_up(volume, output).await,
            Self::List { volume, output } => {
                let (mut client, cluster, volume) = volume.connect().await?;
                let found = client.list_volume_backups(ListVolumeBackupsRequest { cluster, volume }).await?;

                for master in &found.get_ref().unreachable_masters {
                    eprintln!("{master} did not list its backups");
                }
                output.print(found.get_ref(), render)
            }
            Self::Schedule { volume, every, keep, off } => {
                let (mut client, cluster, volume) = volume.connect().await?;
                let schedule = (!off).then_some(VolumeBackupSchedule { interval_s: every, keep });

                client
                    .set_volume_backup_schedule(SetVolumeBackupScheduleRequest {
                        cluster,
                        volume,
                        schedule,
                        ..Default::default()
                    })
                    .await?;
                print(&describe(schedule))
            }
            Self::RmBackup { volume, backup } => {
                let (mut client, cluster, volume) = volume.connect().await?;
                let done = format!("deleted {backup}");

                client.delete_volume_backup(DeleteVolumeBackupRequest { cluster, volume, backup }).await?;
                print(&done)
            }
            Self::Restore(restore) => restore.run().await,
            Self::Move(relocation) => relocation.run().await,
        }
    }
}

async fn back_up(volume: Selected, output: Output) -> Result<(), Error> {
    let (mut client, cluster, volume) = volume.connect().await?;
    let messages = client
        .create_volume_backup(CreateVolumeBackupRequest { cluster, volume, ..Default::default() })
        .await?;
    let created = follow(messages.into_inner(), |message| message.progress.take()).await?;
    let backup = created.backup.clone().unwrap_or_default();

    eprintln!(
        "stored {} on {}; tasks were paused for {} ms",
        HumanBytes(backup.size_bytes),
        backup.masters.join(", "),
        created.paused_ms
    );
    for master in &created.lacking_masters {
        eprintln!("warning: {master} has no copy yet; check `barque status` and the log of the masters");
    }
    output.print(&created, |_| backup.id)
}

fn render(found: &ListVolumeBackupsResponse) -> String {
    let row = |backup: &VolumeBackup| {
        let size = HumanBytes(backup.size_bytes).to_string();
        vec![backup.id.clone(), age(backup.created_at_ms), size, backup.masters.join(",")]
    };
    let backups = match found.backups.as_slice() {
        [] => "there are no backups".to_owned(),
        backups => table(&["backup", "age", "size", "masters"], backups.iter().map(row)),
    };
    format!("{}\n{}", backups.trim_end(), describe(found.schedule))
}

fn describe(schedule: Option<VolumeBackupSchedule>) -> String {
    let Some(VolumeBackupSchedule { interval_s, keep }) = schedule else {
        return "schedule: none".to_owned();
    };
    format!("schedule: every {:#}, keeping {keep}", SignedDuration::from_secs(interval_s.into()))
}

fn parse_interval_s(text: &str) -> Result<u32, Error> {
    let duration = text.parse().and_then(|span: Span| span.to_duration(SpanRelativeTo::days_are_24_hours()));
    let seconds = duration.ok().and_then(|duration| u32::try_from(duration.as_secs()).ok());
    seconds.ok_or_else(|| Error::Input("use a number and a unit, such as 30m, 6h or 1d".to_owned()))
}
