//! Command line definition.

mod generate;
mod help;
#[cfg(test)]
mod reference;
mod suggestion;
mod verbs;

use barque_daemon::agent::AgentOptions;
use barque_daemon::authority::Authority;
use barque_daemon::proxy::ProxyOptions;
use barque_daemon::server::ServerOptions;
use barque_daemon::unlock::UnlockOptions;
use barque_dev::DevOptions;
use barque_doctor::DoctorOptions;
use barque_doctor::support_bundle::SupportBundleOptions;
use barque_install::recover::RecoverOptions;
use barque_install::restore::RestoreOptions;
use clap::{FromArgMatches, Parser, Subcommand};

/// A self-hosted Amazon ECS.
#[derive(Debug, Parser)]
#[command(name = "barque", version, propagate_version = true, max_term_width = 100)]
pub(crate) struct Options {
    #[command(subcommand)]
    pub(crate) command: Command,
}

impl Options {
    /// Parses the process's arguments. Exits after printing help, the version or a usage error, and if the user
    /// declines a deletion.
    pub(crate) fn from_command_line() -> Self {
        let mut root = help::command();
        let arguments = Vec::from_iter(std::env::args_os());
        let parsed = root.try_get_matches_from_mut(&arguments);
        let mut matches = parsed.unwrap_or_else(|error| suggestion::add(error, &mut root, &arguments).exit());

        if !verbs::confirm(&root, &matches) {
            eprintln!("barque: cancelled; nothing was deleted");
            std::process::exit(1);
        }
        Self::from_arg_matches_mut(&mut matches).unwrap_or_else(|error| error.exit())
    }
}

/// Top-level subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Installation commands.
    #[command(flatten)]
    Install(barque_install::Install),
    /// Run a master, one of the 3, 5 or 7 processes that replicate the state.
    Server(ServerOptions),
    /// Run an agent, which runs the containers on a host.
    Agent(AgentOptions),
    /// Start a complete installation on this host: masters, agents and a cluster.
    Dev(DevOptions),
    /// Check whether this host can run an agent or a master, and suggest remedies.
    Doctor(DoctorOptions),
    /// Collect status, configuration, metrics and logs into an archive, with secrets redacted.
    SupportBundle(SupportBundleOptions),
    /// Manage the certificate authority, join tokens and operator credentials.
    #[command(subcommand)]
    Authority(Authority),
    /// Show or change the installation's settings, on the host of a master
    #[command(subcommand)]
    Config(barque_install::settings::Config),
    /// Create a single-master cluster from a surviving master after quorum loss
    Recover(RecoverOptions),
    /// Create a single-master cluster from a backup
    Restore(RestoreOptions),
    /// Send the data directory passphrase to a master that is waiting for it
    Unlock(UnlockOptions),
    /// Print shell completions
    Completions(generate::Completions),
    /// Write the manual pages (for packaging)
    #[command(hide = true)]
    ManualPages(generate::ManualPages),
    /// Serve load balancers and Service Connect (started by the agent)
    #[command(hide = true)]
    Proxy(ProxyOptions),
    /// Answer DNS queries while the agent is down (started by the agent)
    #[command(hide = true)]
    DnsStandby(barque_daemon::dns_standby::DnsStandbyOptions),
    /// Client commands.
    #[command(flatten)]
    Client(Box<barque_cli::Command>),
}

#[cfg(test)]
mod tests {
    /// clap validates a subcommand only when it is used, so this test validates all of them.
    #[test]
    fn command_definitions_are_valid() {
        super::help::command().debug_assert();
    }
}
