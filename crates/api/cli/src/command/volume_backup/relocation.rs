//! `barque volume restore` and `move`, and the moves that `barque instance drain` offers.

use super::steps::follow;
use super::{Location, Selected};
use crate::error::Error;
use crate::output::{Output, age, print};
use crate::selection;
use barque_client::Channel;
use barque_model::persistent_volume::{DRIVER_LABEL, HOST_PATH_LABEL};
use barque_proto::control::v1::instance_service_client::InstanceServiceClient;
use barque_proto::control::v1::volume_backup_service_client::VolumeBackupServiceClient;
use barque_proto::control::v1::volume_service_client::VolumeServiceClient;
use barque_proto::control::v1::{
    GetInstanceRequest, ListPersistentVolumesRequest, MoveVolumeRequest, RestoreVolumeRequest,
    VolumeRelocation,
};
use barque_proto::types::v1::PersistentVolume;
use clap::Args;
use std::io::{IsTerminal, stderr, stdin};
use tonic::Code;

/// Options of `barque volume restore`.
#[derive(Debug, Args)]
pub struct Restore {
    #[command(flatten)]
    volume: Selected,
    /// Backup ID [default: the newest]
    #[arg(long, value_name = "ID")]
    backup: Option<String>,
    /// Instance that receives the data [default: the volume's home]
    #[arg(long, value_name = "INSTANCE")]
    to: Option<String>,
    /// Restore this old copy on the instance instead of a backup
    #[arg(long, value_name = "COPY", conflicts_with_all = ["backup", "new_name"])]
    from_copy: Option<String>,
    /// Restore into a new volume or another file system, and leave the original unchanged
    #[arg(long = "as", value_name = "NAME")]
    new_name: Option<String>,
    #[command(flatten)]
    output: Output,
}

/// Options of `barque volume move`.
#[derive(Debug, Args)]
pub struct Move {
    /// Volume names, or IDs of local file systems
    #[arg(required = true, value_name = "VOLUME")]
    volumes: Vec<String>,
    /// The new home: instance ID, unique ID prefix or host name
    #[arg(long, value_name = "INSTANCE")]
    to: String,
    /// Change only the home of a host directory or of a driver's volume, whose data you have copied
    #[arg(long)]
    no_copy: bool,
    #[command(flatten)]
    location: Location,
}

impl Restore {
    pub(super) async fn run(self) -> Result<(), Error> {
        let (mut client, cluster, volume) = self.volume.connect().await?;
        let name = self.new_name.clone().unwrap_or_else(|| volume.clone());
        let request = RestoreVolumeRequest {
            cluster,
            volume,
            backup: self.backup.unwrap_or_default(),
            instance: self.to.unwrap_or_default(),
            new_name: self.new_name.unwrap_or_default(),
            copy: self.from_copy.clone().unwrap_or_default(),
        };

        let messages = client.restore_volume(request).await?.into_inner();
        let restored = follow(messages, |message| message.progress.take()).await?;
        let backup = restored.backup.clone().unwrap_or_default();
        let relocation = restored.relocation.clone().unwrap_or_default();

        explain(&relocation, &[]);
        let source =
            self.from_copy.unwrap_or_else(|| format!("{} (age {})", backup.id, age(backup.created_at_ms)));
        self.output.print(&restored, |_| format!("restored {name} on {} from {source}", relocation.home))
    }
}

impl Move {
    pub(super) async fn run(self) -> Result<(), Error> {
        let channel = self.location.target.connect().await?;
        let request = MoveVolumeRequest {
            cluster: self.location.cluster,
            volume: String::new(),
            instance: self.to,
            no_copy: self.no_copy,
        };
        move_all(channel, &self.volumes, request, print).await
    }
}

/// Moves each of `volumes` as `request` says, and passes one line about each to `report`.
async fn move_all(
    channel: Channel,
    volumes: &[String],
    request: MoveVolumeRequest,
    report: fn(&str) -> Result<(), Error>,
) -> Result<(), Error> {
    let mut client = VolumeBackupServiceClient::new(channel);
    for volume in volumes {
        let messages =
            client.move_volume(MoveVolumeRequest { volume: volume.clone(), ..request.clone() }).await?;
        let moved = follow(messages.into_inner(), |message| message.progress.take()).await?;
        let relocation = moved.relocation.unwrap_or_default();

        explain(&relocation, volumes);
        report(&format!("moved {volume} to {}", relocation.home))?;
    }
    Ok(())
}

/// Prints what remains to be done, apart from moving the volumes `following`.
fn explain(relocation: &VolumeRelocation, following: &[String]) {
    let VolumeRelocation { home, previous_home, previous_copy, separated_volumes } = relocation;
    if !previous_copy.is_empty() {
        eprintln!(
            "the previous data stays on {previous_home}; delete it with `barque volume rm {previous_home} {previous_copy}`"
        );
    }
    for volume in separated_volumes.iter().filter(|volume| !following.contains(volume)) {
        eprintln!(
            "warning: its tasks also need the volume {volume}, and wait until you move or restore that to {home}"
        );
    }
}

/// Names the persistent volumes of an instance that is about to be drained, and moves them to `target`. Without a
/// target, it asks for one on a terminal.
pub(in crate::command) async fn offer_moves(
    channel: Channel,
    cluster: &str,
    instance: &str,
    target: Option<String>,
) -> Result<(), Error> {
    let find = async {
        let request =
            GetInstanceRequest { cluster: cluster.to_owned(), instance: instance.to_owned(), stale: false };
        let home =
            InstanceServiceClient::new(channel.clone()).get_instance(request).await?.into_inner().instance;
        let request = ListPersistentVolumesRequest { cluster: cluster.to_owned() };
        let listed = VolumeServiceClient::new(channel.clone()).list_persistent_volumes(request).await?;
        Ok::<_, tonic::Status>((home.unwrap_or_default(), listed.into_inner().volumes))
    };
    let (home, listed) = match find.await {
        // Draining needs neither permission.
        Err(status) if status.code() == Code::PermissionDenied && target.is_none() => return Ok(()),
        found => found?,
    };

    let records = listed
        .into_iter()
        .filter_map(|view| view.volume)
        .filter(|volume| volume.provisioned && volume.home == selection::id(&home));
    let (copyable, foreign): (Vec<_>, Vec<_>) = records.partition(is_copyable);
    let volumes: Vec<String> = copyable.into_iter().map(name).collect();
    let host = selection::name(&home);
    for volume in foreign.into_iter().map(name) {
        eprintln!(
            "the volume {volume} stays on {host}: copy its data yourself, then run `barque volume move {volume} --no-copy --to INSTANCE`"
        );
    }
    if volumes.is_empty() {
        return Ok(());
    }

    eprintln!("{host} is the home of these volumes, whose tasks run nowhere else: {}", volumes.join(" "));
    let Some(target) = target.map_or_else(ask_for_target, |target| Ok(Some(target)))? else {
        eprintln!("move them with `barque volume move {} --to INSTANCE`", volumes.join(" "));
        return Ok(());
    };

    let request =
        MoveVolumeRequest { cluster: cluster.to_owned(), instance: target, ..MoveVolumeRequest::default() };
    let report = |line: &str| {
        eprintln!("{line}");
        Ok(())
    };
    move_all(channel, &volumes, request, report).await
}

fn is_copyable(volume: &PersistentVolume) -> bool {
    !volume.labels.contains_key(HOST_PATH_LABEL) && !volume.labels.contains_key(DRIVER_LABEL)
}

fn name(volume: PersistentVolume) -> String {
    volume.key.unwrap_or_default().name
}

fn ask_for_target() -> Result<Option<String>, Error> {
    if !stdin().is_terminal() || !stderr().is_terminal() {
        return Ok(None);
    }

    eprint!("A move stops a volume's tasks. Move the volumes to which instance? [leave them] ");
    let mut line = String::new();
    stdin().read_line(&mut line)?;
    Ok(Some(line.trim().to_owned()).filter(|target| !target.is_empty()))
}
