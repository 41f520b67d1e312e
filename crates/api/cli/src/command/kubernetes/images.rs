//! `barque kubernetes images`, which runs the script that is part of this program.

use crate::connection::Target;
use crate::error::Error;
use clap::Args;
use std::io::Write as _;
use std::path::PathBuf;

const SCRIPT: &str = include_str!("../../../../../../deploy/kubernetes/images.sh");

/// Where the archives of the images are.
#[derive(Debug, Args)]
pub(super) struct Source {
    /// Directory of the images' archives. Building a missing one requires mmdebstrap and micromamba
    /// [default: ~/.cache/barque/kubernetes-images]
    #[arg(long, value_name = "DIR", env = "BARQUE_KUBERNETES_IMAGES")]
    archives: Option<PathBuf>,
}

/// The arguments of `images`.
#[derive(Debug, Args)]
pub struct Images {
    /// Minor versions of Kubernetes, such as 1.34 [default: all that are supported]
    #[arg(value_name = "VERSION")]
    versions: Vec<String>,
    /// Only build the archives, for example to carry them to a network without access to the packages
    #[arg(long)]
    no_push: bool,
    #[command(flatten)]
    source: Source,
    #[command(flatten)]
    target: Target,
}

impl Images {
    pub(super) async fn run(self) -> Result<(), Error> {
        self.source.build(&self.versions, (!self.no_push).then_some(&self.target)).await
    }
}

impl Source {
    /// Builds the missing archives, and pushes all of them if there is a target.
    pub(super) async fn build(&self, versions: &[String], target: Option<&Target>) -> Result<(), Error> {
        let default = || Some(std::env::home_dir()?.join(".cache/barque/kubernetes-images"));
        let directory = self.archives.clone().or_else(default);
        let directory = directory
            .ok_or_else(|| Error::Input("there is no home directory; pass --archives DIR".into()))?;

        // The script identifies its archives by its own digest, so it must be a file.
        let mut script = tempfile::NamedTempFile::new()?;
        script.write_all(SCRIPT.as_bytes())?;

        let mut command = tokio::process::Command::new("bash");
        command
            .arg(script.path())
            .arg("--output")
            .arg(&directory)
            .args(versions)
            .env("BARQUE", std::env::current_exe()?);
        match target {
            Some(target) => command.envs(target.variables()?),
            None => command.arg("--no-push"),
        };

        if command.status().await?.success() {
            return Ok(());
        }
        Err(Error::CheckFailed(
            "failed to provide the images of Kubernetes\n  Install mmdebstrap and micromamba, or run `barque kubernetes \
             images --no-push --archives DIR` on a host that has them, and pass a copy of DIR with --archives."
                .into(),
        ))
    }
}
