//! `barque volume`.

use crate::connection::Target;
use crate::error::Error;
use crate::output::{Output, print, short, table};
use crate::selection;
use crate::{document, lookup};
use barque_model::persistent_volume::{DRIVER_LABEL, parse_copy_name};
use barque_proto::agent::v1::SharedVolume;
use barque_proto::control::v1::machine_service_client::MachineServiceClient;
use barque_proto::control::v1::volume_service_client::VolumeServiceClient;
use barque_proto::control::v1::{
    CreatePersistentVolumeRequest, CreateVolumeRequest, DeletePersistentVolumeRequest, DeleteVolumeRequest,
    ListPersistentVolumesRequest, ListVolumesRequest, PersistentVolumeView,
};
use barque_proto::types::v1::PersistentVolume;
use clap::{Args, Subcommand};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Manage shared and persistent volumes.
#[derive(Debug, Subcommand)]
pub enum Volume {
    /// List the volumes of an instance, or of all instances of the cluster
    Ls {
        /// Instance ID, unique ID prefix or host name [default: all, or with JSON output the persistent volumes]
        instance: Option<String>,
        #[command(flatten)]
        location: Location,
        #[command(flatten)]
        output: Output,
    },
    /// Show a persistent volume, or with --instance a shared volume
    Show {
        /// Volume name
        #[arg(value_name = "VOLUME")]
        name: String,
        /// The instance that has the shared volume
        #[arg(long)]
        instance: Option<String>,
        #[command(flatten)]
        location: Location,
        #[command(flatten)]
        output: Output,
    },
    /// Create empty volumes on an instance; a volume that exists keeps its data
    Create {
        /// Instance ID, unique ID prefix or host name
        instance: String,
        /// Volume names
        #[arg(required = true, value_name = "VOLUME")]
        names: Vec<String>,
        /// Make the instance the volumes' home, so that their tasks run there
        #[arg(long)]
        persistent: bool,
        /// Create persistent volumes with the labels in the output of `barque volume show -o json`; - is standard input
        #[arg(long)]
        file: Option<PathBuf>,
        #[command(flatten)]
        location: Location,
    },
    /// Delete volumes and their data; fails while a task uses one
    Rm {
        /// Instance ID, unique ID prefix or host name
        #[arg(required_unless_present = "persistent", requires = "names")]
        instance: Option<String>,
        /// Names of shared volumes or old copies on the instance
        #[arg(value_name = "VOLUME")]
        names: Vec<String>,
        /// Delete these persistent volumes, wherever their homes are
        #[arg(long, num_args = 1.., value_name = "VOLUME", conflicts_with = "instance")]
        persistent: Vec<String>,
        #[command(flatten)]
        location: Location,
    },
    #[command(flatten)]
    Backups(super::volume_backup::Backups),
}

/// The cluster and the connection.
#[derive(Debug, Args)]
pub struct Location {
    /// Cluster name
    #[arg(long, default_value = "default")]
    cluster: String,
    #[command(flatten)]
    target: Target,
}

impl Volume {
    pub(super) async fn run(self) -> Result<(), Error> {
        match self {
            Self::Ls { instance, location, output } => list(instance, location, output).await,
            Self::Show { name, instance, location, output } => show(&name, instance, location, output).await,
            Self::Create { instance, names, persistent, file, location } => {
                let persistent = match file {
                    Some(file) => Some(document::read(&file, "/volume")?),
                    None => persistent.then(PersistentVolume::default),
                };
                create(&instance, names, persistent, location).await
            }
            Self::Rm { instance: Some(instance), names, location, .. } => {
                delete(&instance, names, location).await
            }
            Self::Rm { persistent, location, .. } => delete_persistent(persistent, location).await,
            Self::Backups(command) => command.run().await,
        }
    }
}

async fn create(
    instance: &str,
    names: Vec<String>,
    persistent: Option<PersistentVolume>,
    location: Location,
) -> Result<(), Error> {
    let channel = location.target.connect().await?;

    for name in names {
        let done = format!("created {name} on {instance}");
        let cluster = location.cluster.clone();
        let instance = instance.to_owned();

        if let Some(PersistentVolume { labels, .. }) = persistent.clone() {
            let request =
                CreatePersistentVolumeRequest { cluster, instance, name, labels, ..Default::default() };
            VolumeServiceClient::new(channel.clone()).create_persistent_volume(request).await?;
        } else {
            MachineServiceClient::new(channel.clone())
                .create_volume(CreateVolumeRequest { cluster, instance, name, ..Default::default() })
                .await?;
        }
        print(&done)?;
    }
    Ok(())
}

async fn delete(instance: &str, names: Vec<String>, location: Location) -> Result<(), Error> {
    let mut client = MachineServiceClient::new(location.target.connect().await?);

    for name in names {
        let done = format!("deleted {name} on {instance}");
        client
            .delete_volume(DeleteVolumeRequest {
                cluster: location.cluster.clone(),
                instance: instance.to_owned(),
                name,
            })
            .await?;
        print(&done)?;
    }
    Ok(())
}

async fn delete_persistent(names: Vec<String>, location: Location) -> Result<(), Error> {
    let mut client = VolumeServiceClient::new(location.target.connect().await?);

    for name in names {
        let done = format!("deleted {name}");
        client
            .delete_persistent_volume(DeletePersistentVolumeRequest {
                cluster: location.cluster.clone(),
                name,
            })
            .await?;
        print(&done)?;
    }
    Ok(())
}

async fn show(name: &str, instance: Option<String>, location: Location, output: Output) -> Result<(), Error> {
    let channel = location.target.connect().await?;
    let cluster = location.cluster;

    if let Some(instance) = instance {
        let request = ListVolumesRequest { cluster, instance: instance.clone() };
        let all = MachineServiceClient::new(channel).list_volumes(request).await?.into_inner().volumes;
        let found = lookup::find("volume", name, all, |volume| volume.name.clone())?;
        return output.print(&found, |found| render(rows(&instance, std::slice::from_ref(found), &[], &[])));
    }

    let request = ListPersistentVolumesRequest { cluster };
    let all = VolumeServiceClient::new(channel).list_persistent_volumes(request).await?.into_inner().volumes;
    let found = lookup::find("volume", name, all, |view| name_of(view).to_owned());
    let found =
        found.map_err(|error| Error::Input(format!("{error} For a shared volume, pass --instance.")))?;
    output.print(&found, |found| render(vec![persistent_row(found)]))
}

async fn list(instance: Option<String>, location: Location, output: Output) -> Result<(), Error> {
    let channel = location.target.connect().await?;
    let cluster = location.cluster;
    let mut machines = MachineServiceClient::new(channel.clone());

    let request = ListPersistentVolumesRequest { cluster: cluster.clone() };
    let listed =
        VolumeServiceClient::new(channel.clone()).list_persistent_volumes(request).await?.into_inner();

    if let Some(instance) = instance {
        let found = machines.list_volumes(ListVolumesRequest { cluster, instance: instance.clone() }).await?;
        let is_here = |home: &&PersistentVolumeView| {
            home.volume.as_ref().is_some_and(|it| it.home_name == instance || it.home.starts_with(&instance))
        };
        let homes: Vec<_> = listed.volumes.iter().filter(is_here).collect();
        return output.print(found.get_ref(), |found| {
            render(rows(&instance, &found.volumes, &homes, &listed.volumes))
        });
    }
    if output.is_json() {
        return output.print(&listed, |_| String::new());
    }

    let mut homes = BTreeMap::<_, Vec<_>>::new();
    for view in &listed.volumes {
        homes.entry(view.volume.as_ref().map_or("", |volume| &volume.home)).or_default().push(view);
    }

    let mut all = Vec::new();
    for view in selection::all(channel, &cluster, "").await? {
        let name = selection::name(&view);
        if !selection::is_connected(&view) {
            eprintln!("{name} is disconnected, so only its persistent volumes are listed");
            continue;
        }

        let id = selection::id(&view);
        match machines
            .list_volumes(ListVolumesRequest { cluster: cluster.clone(), instance: id.clone() })
            .await
        {
            Ok(found) => {
                let homes = homes.remove(id.as_str()).unwrap_or_default();
                all.extend(rows(&name, &found.into_inner().volumes, &homes, &listed.volumes));
            }
            Err(status) if status.code() == tonic::Code::PermissionDenied => return Err(status.into()),
            Err(status) => eprintln!("failed to list the volumes of {name}: {}", status.message()),
        }
    }

    all.extend(homes.into_values().flatten().map(persistent_row));
    all.sort_unstable();
    print(&render(all))
}

/// Returns the rows of an instance that is the home of `homes`. `persistent` are the volumes of all instances.
fn rows(
    instance: &str,
    volumes: &[SharedVolume],
    homes: &[&PersistentVolumeView],
    persistent: &[PersistentVolumeView],
) -> Vec<Vec<String>> {
    let row = |volume: &SharedVolume| {
        let (name, generation) = parse_copy_name(&volume.name);
        let record =
            persistent.iter().find(|view| name_of(view) == name).and_then(|view| view.volume.as_ref());

        let kind = match record {
            None => "shared",
            Some(record) if record.hold.is_some_and(|hold| hold.id == generation) => "incoming copy",
            Some(record) if record.generation < generation => "newer copy",
            Some(_) => "old copy",
        };
        vec![
            instance.to_owned(),
            volume.name.clone(),
            kind.to_owned(),
            volume.driver.clone(),
            users(&volume.tasks),
        ]
    };

    let others = volumes.iter().filter(|volume| !homes.iter().any(|home| home.copy_name == volume.name));
    homes.iter().copied().map(persistent_row).chain(others.map(row)).collect()
}

fn persistent_row(view: &PersistentVolumeView) -> Vec<String> {
    let volume = view.volume.clone().unwrap_or_default();
    let driver = volume.labels.get(DRIVER_LABEL).map_or("local", String::as_str);

    let kind = match view.home_status.as_str() {
        "ACTIVE" => "persistent".to_owned(),
        status => format!("persistent (home {status})"),
    };
    vec![volume.home_name.clone(), name_of(view).to_owned(), kind, driver.to_owned(), users(&view.tasks)]
}

fn name_of(view: &PersistentVolumeView) -> &str {
    view.volume.as_ref().and_then(|volume| volume.key.as_ref()).map_or("", |key| &key.name)
}

fn users(tasks: &[String]) -> String {
    let tasks: Vec<String> = tasks.iter().map(|task| short(task)).collect();
    if tasks.is_empty() { "-".to_owned() } else { tasks.join(",") }
}

fn render(rows: Vec<Vec<String>>) -> String {
    table(&["instance", "volume", "kind", "driver", "used by"], rows)
}
