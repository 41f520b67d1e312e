//! `barque image`.

use crate::connection::Target;
use crate::error::Error;
use crate::output::{print, short, table};
use crate::selection::{self, Selection};
use crate::upload;
use barque_proto::agent::v1::ImageLoaded;
use barque_proto::control::v1::instances_client::InstancesClient;
use barque_proto::control::v1::{InstanceView, LoadImageRequest, PullImageRequest};
use clap::Subcommand;
use futures::{StreamExt, stream};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use tonic::transport::Channel;

/// What to do with images.
#[derive(Debug, Subcommand)]
pub enum Image {
    /// Load an archive (`docker save` or OCI layout) onto instances; no registry is needed
    Load {
        /// The archive: a tar, compressed or not
        file: PathBuf,
        /// Only onto this instance; onto all of the cluster if unset
        #[arg(long)]
        instance: Option<String>,
        /// The cluster
        #[arg(long, default_value = "default")]
        cluster: String,
        #[command(flatten)]
        target: Target,
    },
    /// Let instances pull an image before tasks need it
    Pull {
        /// The image, such as docker.io/library/nginx:1.27
        image: String,
        #[command(flatten)]
        selection: Selection,
        /// On how many instances at a time: a registry has to bear it
        #[arg(long, value_name = "COUNT", default_value_t = 8, value_parser = clap::value_parser!(u16).range(1..=256))]
        parallel: u16,
        #[command(flatten)]
        target: Target,
    },
}

impl Image {
    /// Does it; the exit code is 0 if it is done on all instances.
    pub(super) async fn run(self) -> Result<ExitCode, Error> {
        match self {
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
    Ok(InstancesClient::new(channel).load_image(requests).await?.into_inner().images)
}

async fn pull(
    channel: Channel,
    cluster: &str,
    view: &InstanceView,
    image: &str,
) -> Result<ImageLoaded, Error> {
    let request =
        PullImageRequest { cluster: cluster.into(), instance: selection::id(view), reference: image.into() };
    let mut answers = InstancesClient::new(channel).pull_image(request).await?.into_inner();
    let pulled = answers.message().await?.and_then(|answer| answer.image);
    pulled.ok_or_else(|| Error::NotReached("the connection ended before the image was there".into()))
}
