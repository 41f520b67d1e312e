//! `barque cp`.

mod aim;
mod download;
mod place;
mod upload;

use crate::connection::Target;
use crate::error::Error;
use barque_files::Owners;
use barque_proto::agent::v1::File;
use barque_proto::agent::v1::file::Kind;
use barque_proto::control::v1::GetFileRequest;
use barque_proto::control::v1::tasks_client::TasksClient;
use clap::Args;
use indicatif::{ProgressBar, ProgressStyle};
use place::{Inside, Place};
use tonic::transport::Channel;

/// Options of `barque cp`.
#[derive(Debug, Args)]
pub struct Cp {
    /// A path here, TASK:/PATH or TASK/CONTAINER:/PATH, or - for a tar on standard input
    from: Place,
    /// A path here, TASK:/PATH or TASK/CONTAINER:/PATH, or - for a tar on standard output
    to: Place,
    /// Copy what a link at the end of the source leads to, not the link
    #[arg(long, short = 'L')]
    follow_link: bool,
    /// Keep owners and all bits of modes; without, files belong to root in a container, and to you here
    #[arg(long, short = 'a')]
    archive: bool,
    /// The cluster
    #[arg(long, default_value = "default")]
    cluster: String,
    #[command(flatten)]
    target: Target,
}

impl Cp {
    pub(super) async fn run(self) -> Result<(), Error> {
        let Self { from, to, follow_link, archive, cluster, target } = self;
        let owners = if archive { Owners::Kept } else { Owners::Dropped };
        // Wrong ends are known before anybody is asked.
        let (inside, way) = match (from, to) {
            (Place::Inside(from), to @ (Place::Here(_) | Place::Stream)) => (from, Way::Out(to)),
            (from @ (Place::Here(_) | Place::Stream), Place::Inside(to)) => (to, Way::In(from)),
            (Place::Inside(_), Place::Inside(_)) => {
                let message = "both ends are in containers: copy to here first, and from here then";
                return Err(Error::Input(message.into()));
            }
            (Place::Here(_) | Place::Stream, Place::Here(_) | Place::Stream) => {
                return Err(Error::Input("neither end is in a container: say TASK:/PATH for one".into()));
            }
        };
        let client = TasksClient::new(target.connect().await?);
        let mut remote = Remote { client, cluster, inside, progress: progress() };
        match way {
            Way::Out(Place::Here(to)) => remote.download(&to, follow_link, owners).await,
            Way::Out(_) => remote.print(follow_link).await,
            Way::In(Place::Here(from)) => remote.upload(&from, follow_link, owners).await,
            Way::In(_) => remote.unpack_input().await,
        }
    }
}

enum Way {
    In(Place),
    Out(Place),
}

/// The end that is in a container.
struct Remote {
    client: TasksClient<Channel>,
    cluster: String,
    inside: Inside,
    progress: ProgressBar,
}

impl Remote {
    /// What stands at a path there.
    async fn look(&mut self, path: &str) -> Result<Option<File>, Error> {
        let request = GetFileRequest {
            cluster: self.cluster.clone(),
            task: self.inside.name.task.clone(),
            container: self.inside.name.container.clone(),
            path: path.into(),
        };
        Ok(self.client.get_file(request).await?.into_inner().file)
    }

    /// What stands where a path leads, and where that is.
    async fn follow(&mut self, path: &str) -> Result<(String, Option<File>), Error> {
        match self.look(path).await? {
            Some(link) if link.kind() == Kind::Link => {
                let found = self.look(&link.target).await?;
                Ok((link.target, found))
            }
            found => Ok((path.into(), found)),
        }
    }

    /// The source, as it is to be copied, and whether it is a directory.
    async fn source(&mut self, follow_link: bool) -> Result<(String, bool), Error> {
        let path = self.inside.path.clone();
        let (path, found) =
            if follow_link { self.follow(&path).await? } else { (path.clone(), self.look(&path).await?) };
        let found = found.ok_or_else(|| Error::Input(format!("{path} is not there in the container")))?;
        Ok((path, found.kind() == Kind::Directory))
    }
}

/// Says how much there was, to people only.
fn progress() -> ProgressBar {
    let bar = ProgressBar::no_length();
    if let Ok(style) = ProgressStyle::with_template("{spinner} {bytes} ({bytes_per_sec})") {
        bar.set_style(style);
    }
    bar
}
