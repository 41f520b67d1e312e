//! `barque volume`.

use crate::connection::Target;
use crate::error::Error;
use crate::output::{Output, print, short, table};
use crate::selection;
use barque_proto::agent::v1::SharedVolume;
use barque_proto::control::v1::machines_client::MachinesClient;
use barque_proto::control::v1::{CreateVolumeRequest, DeleteVolumeRequest, ListVolumesRequest};
use clap::{Args, Subcommand};

/// Manage shared volumes.
#[derive(Debug, Subcommand)]
pub enum Volume {
    /// List the shared volumes of an instance, or of all instances of the cluster
    Ls {
        /// Instance ID, unique ID prefix or host name; required for JSON output [default: all]
        instance: Option<String>,
        #[command(flatten)]
        location: Location,
        #[command(flatten)]
        output: Output,
    },
    /// Create empty volumes on an instance, for task definitions without `autoprovision`
    Create(Change),
    /// Delete volumes and their data from an instance; fails while a task uses one
    Rm(Change),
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

/// The volumes to create or delete.
#[derive(Debug, Args)]
pub struct Change {
    /// Instance ID, unique ID prefix or host name
    instance: String,
    /// Volume names
    #[arg(required = true, value_name = "VOLUME")]
    names: Vec<String>,
    #[command(flatten)]
    location: Location,
}

impl Volume {
    pub(super) async fn run(self) -> Result<(), Error> {
        let (is_creation, Change { instance, names, location }) = match self {
            Self::Ls { instance, location, output } => return list(instance, location, output).await,
            Self::Create(change) => (true, change),
            Self::Rm(change) => (false, change),
        };
        let mut client = MachinesClient::new(location.target.connect().await?);
        for name in names {
            let done = format!("{} {name} on {instance}", if is_creation { "created" } else { "deleted" });
            let cluster = location.cluster.clone();
            let instance = instance.clone();
            if is_creation {
                client.create_volume(CreateVolumeRequest { cluster, instance, name }).await?;
            } else {
                client.delete_volume(DeleteVolumeRequest { cluster, instance, name }).await?;
            }
            print(&done)?;
        }
        Ok(())
    }
}

async fn list(instance: Option<String>, location: Location, output: Output) -> Result<(), Error> {
    let channel = location.target.connect().await?;
    let cluster = location.cluster;
    let mut client = MachinesClient::new(channel.clone());
    if let Some(instance) = instance {
        let found = client.list_volumes(ListVolumesRequest { cluster, instance: instance.clone() }).await?;
        return output.print(found.get_ref(), |found| render(rows(&instance, &found.volumes)));
    }
    if output.is_json() {
        return Err(Error::Input("JSON output requires an instance".to_owned()));
    }
    let mut all = Vec::new();
    for view in selection::all(channel, &cluster, "").await? {
        let name = selection::name(&view);
        if !selection::is_connected(&view) {
            eprintln!("{name} is disconnected, so its volumes are not listed");
            continue;
        }
        let request = ListVolumesRequest { cluster: cluster.clone(), instance: selection::id(&view) };
        match client.list_volumes(request).await {
            Ok(found) => all.extend(rows(&name, &found.into_inner().volumes)),
            Err(status) if status.code() == tonic::Code::PermissionDenied => return Err(status.into()),
            Err(status) => eprintln!("failed to list the volumes of {name}: {}", status.message()),
        }
    }
    all.sort_unstable();
    print(&render(all))
}

fn rows(instance: &str, volumes: &[SharedVolume]) -> Vec<Vec<String>> {
    let row = |volume: &SharedVolume| {
        let tasks: Vec<String> = volume.tasks.iter().map(|task| short(task)).collect();
        let tasks = if tasks.is_empty() { "-".to_owned() } else { tasks.join(",") };
        vec![instance.to_owned(), volume.name.clone(), volume.driver.clone(), tasks]
    };
    volumes.iter().map(row).collect()
}

fn render(rows: Vec<Vec<String>>) -> String {
    table(&["instance", "volume", "driver", "used by"], rows)
}
