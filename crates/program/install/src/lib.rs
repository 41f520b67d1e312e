//! `barque init`, `barque join`, `barque join-token` and `barque uninstall`: manage the systemd services of
//! one host. `barque config`, `barque recover` and `barque restore` maintain an installed master, and
//! `barque keepalived` configures floating addresses.
//!
//! **Invariants**
//! - Planning an installation reads the host, queries the masters and runs the preflight checks, and changes nothing.
//! - Applying a plan consists of idempotent steps, so repeating a command completes an interrupted run.
//! - No step deletes data, except `barque uninstall --purge`.
//!
//! **Not here**: the preflight checks (`barque-doctor`), and the configuration formats (`barque-daemon`).

pub mod recover;
pub mod restore;
pub mod settings;

mod admin;
mod agent;
mod credentials;
mod host;
mod keepalived;
mod layout;
mod master;
mod membership;
mod owner;
mod scope;
mod service;
mod token;
mod uninstall;

pub(crate) use host::HostOptions;
pub use keepalived::Keepalived;
pub(crate) use layout::PREVIOUS_PREFIX;
pub(crate) use master::recovery::MasterService;
pub use token::JoinTokenOptions;
pub use uninstall::{UninstallOptions, remove_dev_network};

use agent::AgentPlan;
use barque_daemon::error::Error;
use barque_doctor::Preflight;
use barque_identity::Role;
use clap::{Args, Subcommand};
use master::MasterPlan;
use std::io::Write;
use token::TokenSource;

/// The installation commands.
#[derive(Debug, Subcommand)]
pub enum Install {
    /// Install the first master of a new installation on this host, and print the join commands
    Init(InitOptions),
    /// Add this host to an installation as an agent, a master or both
    Join(JoinOptions),
    /// Print a join command with a new token; run this on a master
    JoinToken(JoinTokenOptions),
    /// Remove this host from its installation, along with its services and containers
    Uninstall(UninstallOptions),
    /// Let addresses of load balancers and masters float between hosts
    #[command(subcommand)]
    Keepalived(Keepalived),
}

/// Options of `barque init`.
#[derive(Debug, Args)]
pub struct InitOptions {
    /// Also install an agent, so that this host runs containers
    #[arg(long)]
    agent: bool,
    #[command(flatten)]
    host: HostOptions,
    #[command(flatten)]
    scope: scope::ScopeOptions,
}

/// Options of `barque join`.
#[derive(Debug, Args)]
pub struct JoinOptions {
    #[command(flatten)]
    token: TokenSource,
    /// Install a master instead of an agent; requires a master token
    #[arg(long)]
    master: bool,
    /// With --master, also install an agent
    #[arg(long)]
    agent: bool,
    /// Cluster of the agent on a master's host; any other agent joins the cluster of its token [default: default]
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    #[command(flatten)]
    host: HostOptions,
}

/// Runs an installation command.
pub fn run(command: Install) -> Result<(), Error> {
    // Fails only if a provider is already installed.
    let _ = rustls::crypto::ring::default_provider().install_default();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    match command {
        Install::Init(options) => runtime.block_on(init(options)),
        Install::Join(options) => runtime.block_on(join(options)),
        Install::JoinToken(options) => runtime.block_on(token::print(&options)),
        Install::Uninstall(options) => runtime.block_on(uninstall::run(&options)),
        Install::Keepalived(command) => runtime.block_on(keepalived::run(command)),
    }
}

async fn init(options: InitOptions) -> Result<(), Error> {
    let _lock = service::lock_host().map_err(unchanged)?;
    let plan = async {
        let mut checks = Preflight::default();
        let master = MasterPlan::first(&options.host, &options.scope, &mut checks)?;
        let token = master.agent_token(None)?;
        agent::check_same_installation(&token)?;
        let mut agent = None;
        if options.agent {
            agent = Some(AgentPlan::new(&master.host(), None, true, token, &mut checks).await?);
        }
        checks.finish()?;
        Ok((master, agent))
    };
    let (master, agent) = plan.await.map_err(unchanged)?;
    let masters = master.apply().await?;
    if let Some(agent) = agent {
        agent.apply().await?;
    }
    token::print_join_commands(&master.ca, &masters)
}

async fn join(options: JoinOptions) -> Result<(), Error> {
    let _lock = service::lock_host().map_err(unchanged)?;
    let (master, agent) = plan_join(&options).await.map_err(unchanged)?;
    if let Some(master) = master {
        master.apply().await?;
    }
    if let Some(agent) = agent {
        agent.apply().await?;
    }
    Ok(())
}

async fn plan_join(options: &JoinOptions) -> Result<(Option<MasterPlan>, Option<AgentPlan>), Error> {
    let has_agent = options.agent || !options.master;
    if options.cluster.is_some() && !has_agent {
        return Err("--cluster applies only to an agent: add --agent".into());
    }
    let mut token = options.token.read(if options.master { Role::Master } else { Role::Agent })?;
    master::check_same_installation(&token)?;
    agent::check_same_installation(&token)?;
    let mut checks = Preflight::default();
    let mut host = options.host.clone();
    let mut master = None;
    let mut agent = None;
    if options.master {
        let plan = MasterPlan::joining(&host, &token, &mut checks).await?;
        (host, token) = (plan.host(), plan.agent_token(options.cluster.as_deref())?);
        master = Some(plan);
    }
    if has_agent {
        let mut plan =
            AgentPlan::new(&host, options.cluster.as_deref(), options.master, token, &mut checks).await?;
        plan.check_masters(&mut checks).await?;
        agent = Some(plan);
    }
    checks.finish()?;
    Ok((master, agent))
}

/// Marks an error of the planning phase.
fn unchanged(error: Error) -> Error {
    format!("{error}\nNothing was changed.").into()
}

/// Prints a line of progress. A closed output does not interrupt the installation.
fn report(line: &str) {
    let _ = writeln!(std::io::stdout(), "{line}");
}

fn warn(line: &str) {
    let _ = writeln!(std::io::stderr(), "warning: {line}");
}
