//! `barque compose down`, and the deletion of resources that a project no longer uses.

use super::session::Session;
use super::{balancer, groups, jobs, secrets, services, volumes};
use crate::connection::Target;
use crate::error::Error;
use barque_compose::{Options, Reference};
use clap::Args;

/// Options of `barque compose down`.
#[derive(Debug, Args)]
pub(super) struct Down {
    /// Also delete the project's named and anonymous volumes, and their data
    #[arg(long, short = 'v')]
    volumes: bool,
    /// Accepted for scripts that were written for Docker Compose; this is the default
    #[arg(long, hide = true)]
    remove_orphans: bool,
    /// How long to wait for the tasks to stop
    #[arg(long, default_value_t = 300, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(..=86_400))]
    timeout: u64,
    #[command(flatten)]
    pub(super) target: Target,
}

impl Down {
    pub(super) async fn run(&self, session: &Session, options: &Options) -> Result<(), Error> {
        let (project, diagnostics) = barque_compose::load(options);
        if self.volumes && project.is_none() && barque_compose::has_files(options) {
            diagnostics.iter().for_each(|diagnostic| eprintln!("{diagnostic}"));
            let message = "failed to determine which volumes to delete; correct the files, or omit --volumes";
            return Err(Error::Input(message.into()));
        }

        let deployed = services::list(session).await?;
        jobs::remove(session, self.timeout).await?;
        // Services without volumes are usually the clients of the others, so they stop first.
        let (stateful, stateless): (Vec<_>, Vec<_>) = deployed.values().partition(|it| it.has_volumes());
        services::remove(session, &stateless, self.timeout).await?;
        services::remove(session, &stateful, self.timeout).await?;
        services::deregister_definitions(session).await?;
        prune(session, &[]).await?;
        secrets::delete_role(session).await?;

        // A volume keeps its labels when it becomes `external`.
        let external: Vec<_> =
            deployed.values().flat_map(|service| volumes::external(&service.definition)).collect();
        volumes::release(session, self.volumes, project.as_ref(), &external).await?;
        if !session.has_changes() {
            eprintln!("The project {} has nothing to delete.", session.names.project);
        }
        Ok(())
    }
}

/// Deletes the project's load balancer, target groups, security groups and secrets, except those that are `used`.
pub(super) async fn prune(session: &Session, used: &[Reference]) -> Result<(), Error> {
    balancer::prune(session, used).await?;
    groups::Groups::read(session).await?.prune(used).await?;
    secrets::prune(session, used).await
}
