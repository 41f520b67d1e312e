//! `barque cp`.

mod destination;
mod download;
mod location;
mod upload;

use crate::connection::Target;
use crate::error::Error;
use barque_client::Channel;
use barque_files::Ownership;
use barque_proto::agent::v1::File;
use barque_proto::agent::v1::file::Kind;
use barque_proto::control::v1::GetFileRequest;
use barque_proto::control::v1::task_service_client::TaskServiceClient;
use clap::Args;
use indicatif::{ProgressBar, ProgressStyle};
use location::{ContainerPath, Location};

/// Options of `barque cp`.
#[derive(Debug, Args)]
pub struct Cp {
    /// Source: a local path, TASK:/PATH, TASK/CONTAINER:/PATH, or - for a tar archive on standard input. TASK may be
    /// a service, for its oldest task
    from: Location,
    /// Destination: a local path, TASK:/PATH, TASK/CONTAINER:/PATH, or - for a tar archive on standard output
    to: Location,
    /// If the source is a symbolic link, copy its target
    #[arg(long, short = 'L')]
    follow_link: bool,
    /// Preserve owners and all mode bits. By default, files are owned by root in a container and by you
    /// locally
    #[arg(long, short = 'a')]
    archive: bool,
    /// Cluster name
    #[arg(long, default_value = "default")]
    cluster: String,
    #[command(flatten)]
    target: Target,
}

impl Cp {
    pub(super) async fn run(self) -> Result<(), Error> {
        let Self { from, to, follow_link, archive, cluster, target } = self;
        let owners = if archive { Ownership::Kept } else { Ownership::Dropped };
        // Validate the arguments before connecting.
        let (mut container_path, direction) = match (from, to) {
            (Location::Container(from), to @ (Location::Local(_) | Location::Stream)) => {
                (from, Direction::Out(to))
            }
            (from @ (Location::Local(_) | Location::Stream), Location::Container(to)) => {
                (to, Direction::In(from))
            }
            (Location::Container(_), Location::Container(_)) => {
                let message =
                    "both paths are in containers; copy to a local path first, then into the other container";
                return Err(Error::Input(message.into()));
            }
            (Location::Local(_) | Location::Stream, Location::Local(_) | Location::Stream) => {
                return Err(Error::Input("neither path is in a container; specify one as TASK:/PATH".into()));
            }
        };

        let channel = target.connect().await?;
        container_path.name.task = super::task::resolve(&channel, &cluster, container_path.name.task).await?;

        let client = TaskServiceClient::new(channel);
        let mut remote = Remote { client, cluster, container_path, progress: progress() };
        match direction {
            Direction::Out(Location::Local(to)) => remote.download(&to, follow_link, owners).await,
            Direction::Out(_) => remote.print(follow_link).await,
            Direction::In(Location::Local(from)) => remote.upload(&from, follow_link, owners).await,
            Direction::In(_) => remote.unpack_input().await,
        }
    }
}

enum Direction {
    In(Location),
    Out(Location),
}

/// The container side of a copy.
struct Remote {
    client: TaskServiceClient<Channel>,
    cluster: String,
    container_path: ContainerPath,
    progress: ProgressBar,
}

impl Remote {
    /// Returns the metadata of a path in the container, if it exists.
    async fn stat(&mut self, path: &str) -> Result<Option<File>, Error> {
        let request = GetFileRequest {
            cluster: self.cluster.clone(),
            task: self.container_path.name.task.clone(),
            container: self.container_path.name.container.clone(),
            path: path.into(),
        };
        Ok(self.client.get_file(request).await?.into_inner().file)
    }

    /// Resolves a symbolic link, and returns the resulting path and its metadata.
    async fn stat_following_link(&mut self, path: &str) -> Result<(String, Option<File>), Error> {
        match self.stat(path).await? {
            Some(link) if link.kind() == Kind::Link => {
                let found = self.stat(&link.target).await?;
                Ok((link.target, found))
            }
            found => Ok((path.into(), found)),
        }
    }

    /// Returns the source path to copy and whether it is a directory.
    async fn source(&mut self, follow_link: bool) -> Result<(String, bool), Error> {
        let path = self.container_path.path.clone();
        let (path, found) = if follow_link {
            self.stat_following_link(&path).await?
        } else {
            (path.clone(), self.stat(&path).await?)
        };
        let found = found.ok_or_else(|| Error::Input(format!("{path} does not exist in the container")))?;
        Ok((path, found.kind() == Kind::Directory))
    }
}

/// Creates the progress indicator, which is shown only on a terminal.
fn progress() -> ProgressBar {
    let bar = ProgressBar::no_length();
    if let Ok(style) = ProgressStyle::with_template("{spinner} {bytes} ({bytes_per_sec})") {
        bar.set_style(style);
    }
    bar
}
