//! `barque image`.

mod certificate;
mod inventory;
pub(super) mod push;
pub(crate) mod registry;

pub(super) use inventory::resolve;

use crate::connection::Target;
use crate::error::Error;
use crate::output::{print, short, table};
use crate::selection::{self, Selection};
use crate::upload;
use barque_client::Channel;
use barque_proto::agent::v1::ImageLoaded;
use barque_proto::control::v1::instance_service_client::InstanceServiceClient;
use barque_proto::control::v1::{InstanceView, LoadImageRequest, PullImageRequest};
use clap::Subcommand;
use futures::{StreamExt, stream};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// Manage images in the registry and on instances.
#[derive(Debug, Subcommand)]
pub enum Image {
    /// List the images in the installation's registry and on the instances
    Ls(inventory::List),
    /// Show the size of an image and the places that have it
    Show {
        /// Image name, such as web:1.0
        image: String,
        #[command(flatten)]
        list: inventory::List,
    },
    /// Delete images from the installation's registry and from the instances
    Rm(inventory::Remove),
    /// Push an image to the installation's registry, creating its repository if necessary, and print its name
    Push(push::Push),
    /// Print the CA certificate that clients such as Docker need to trust the registry
    Certificate(certificate::Certificate),
    /// Load an image archive (`docker save` or OCI layout) onto instances, without a registry
    Load {
        /// Tar archive, optionally compressed
        file: PathBuf,
        /// Load only onto this instance; defaults to all connected instances of the cluster
        #[arg(long)]
        instance: Option<String>,
        /// Cluster name
        #[arg(long, default_value = "default")]
        cluster: String,
        #[command(flatten)]
        target: Target,
    },
    /// Pull an image onto instances before tasks need it
    Pull {
        /// Image reference, such as docker.io/library/nginx:1.27
        image: String,
        #[command(flatten)]
        selection: Selection,
        /// Number of instances that pull concurrently; limits the load on the registry
        #[arg(long, value_name = "COUNT", default_value_t = 8, value_parser = clap::value_parser!(u16).range(1..=256))]
        parallel: u16,
        #[command(flatten)]
        target: Target,
    },
}

impl Image {
    /// Runs the command. The exit code is 0 if it succeeded on all instances.
    pub(super) async fn run(self) -> Result<ExitCode, Error> {
        match self {
            Self::Ls(list) => list.run(None).await.map(|()| ExitCode::SUCCESS),
            Self::Show { image, list } => list.run(Some(&image)).await.map(|()| ExitCode::SUCCESS),
            Self::Rm(remove) => remove.run().await.map(|()| ExitCode::SUCCESS),
            Self::Push(push) => push.run().await.map(|()| ExitCode::SUCCESS),
            Self::Certificate(certificate) => certificate.run().await.map(|()| ExitCode::SUCCESS),
            Self::Load { file, instance, cluster, target } => {
                let channel = target.connect().await?;
                let instances = match instance {
                    Some(instance) => vec![instance],
                    None => connected(channel.clone(), &cluster).await?,
                };
                let mut rows = Vec::new();
                for instance in instances {
                    let loaded = load(channel.clone(), &cluster, &instance, &file).await?;
                    rows.extend(loaded.into_iter().map(|image| row(&short(&instance), &image)));
                }
                print(&table(&["instance", "image", "id"], rows))?;
                Ok(ExitCode::SUCCESS)
            }
            Self::Pull { image, selection, parallel, target } => {
                let channel = target.connect().await?;
                let instances = selection.find(channel.clone()).await?;
                let pulls = instances.iter().map(async |view| {
                    (selection::name(view), pull(channel.clone(), &selection.cluster, view, &image).await)
                });
                let pulled: Vec<_> = stream::iter(pulls).buffered(parallel.into()).collect().await;
                let rows = pulled.iter().filter_map(|(name, image)| Some(row(name, image.as_ref().ok()?)));
                let rows: Vec<Vec<String>> = rows.collect();
                if !rows.is_empty() {
                    print(&table(&["instance", "image", "id"], rows))?;
                }
                let failures = pulled.iter().filter_map(|(name, image)| Some((name, image.as_ref().err()?)));
                let count = failures.map(|(name, error)| eprintln!("barque: {name}: {error}")).count();
                Ok(if count == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
            }
        }
    }
}

fn row(instance: &str, image: &ImageLoaded) -> Vec<String> {
    vec![instance.to_owned(), image.reference.clone(), image.image_id.clone()]
}

async fn connected(channel: Channel, cluster: &str) -> Result<Vec<String>, Error> {
    let mut instances = selection::all(channel, cluster, "").await?;
    instances.retain(selection::is_connected);
    if instances.is_empty() {
        return Err(Error::Input(format!("cluster {cluster} has no connected instances")));
    }
    Ok(instances.iter().map(selection::id).collect())
}

async fn load(
    channel: Channel,
    cluster: &str,
    instance: &str,
    file: &Path,
) -> Result<Vec<ImageLoaded>, Error> {
    let first = LoadImageRequest {
        cluster: cluster.into(),
        instance: instance.into(),
        ..LoadImageRequest::default()
    };
    let chunk = |chunk| LoadImageRequest { chunk, ..LoadImageRequest::default() };
    let requests = upload::requests(file, first, chunk).await?;
    Ok(InstanceServiceClient::new(channel).load_image(requests).await?.into_inner().images)
}

pub(super) async fn pull(
    channel: Channel,
    cluster: &str,
    view: &InstanceView,
    image: &str,
) -> Result<ImageLoaded, Error> {
    let request =
        PullImageRequest { cluster: cluster.into(), instance: selection::id(view), reference: image.into() };
    let mut responses = InstanceServiceClient::new(channel).pull_image(request).await?.into_inner();
    let pulled = responses.message().await?.and_then(|response| response.image);
    pulled.ok_or_else(|| Error::NotReached("the connection was closed before the pull finished".into()))
}
