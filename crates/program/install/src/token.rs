//! Reads and prints join tokens.

use super::admin::Admin;
use super::{master, report};
use barque_daemon::error::Error;
use barque_daemon::grant_options::GrantOptions;
use barque_daemon::server::OfMaster;
use barque_daemon::{authority, secret};
use barque_identity::{CertificateAuthority, JoinToken, Role};
use barque_model::Grant;
use clap::Args;
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

/// Default lifetime of an agent token.
const AGENT_TOKEN_HOURS: u32 = 24;
/// Default lifetime of a master token, which can be exchanged for the CA key.
const MASTER_TOKEN_HOURS: u32 = 1;

/// The source of the token for `barque join`.
#[derive(Args)]
pub(super) struct TokenSource {
    /// Join token, or - to read it from standard input
    #[arg(env = "BARQUE_JOIN_TOKEN", hide_env_values = true, required_unless_present = "token_file")]
    token: Option<String>,
    /// File that contains the join token
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
}

impl std::fmt::Debug for TokenSource {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TokenSource").field("token_file", &self.token_file).finish_non_exhaustive()
    }
}

impl TokenSource {
    /// Returns the token, which must be for `role` and name at least one master.
    pub(super) fn read(&self, role: Role) -> Result<JoinToken, Error> {
        let text = match (&self.token_file, self.token.as_deref()) {
            (Some(file), _) => {
                std::fs::read_to_string(file).map_err(super::layout::failed_to("read", file))?
            }
            (None, Some("-") | None) => secret::read("Join token")?,
            (None, Some(token)) => token.to_owned(),
        };
        parse(&text, role)
    }
}

/// Parses a token, or a whole join command.
fn parse(text: &str, role: Role) -> Result<JoinToken, Error> {
    let token = JoinToken::parse(text.split_whitespace().next_back().unwrap_or_default())?;
    if token.role() != role {
        return Err(if role == Role::Master {
            "this token admits only agents: run `barque join-token --master` on a master to get one for masters"
        } else {
            "this token admits only masters: add --master, or run `barque join-token` on a master to get one for \
             agents"
        }
        .into());
    }
    if token.masters().is_empty() {
        return Err(
            "this token has no master addresses: run `barque join-token` on a master to get one".into()
        );
    }
    Ok(token)
}

/// Rejects an expired token before any master is called.
pub(super) fn check_expiry(token: &JoinToken) -> Result<(), Error> {
    let Ok(age) = SystemTime::now().duration_since(token.expires_at()) else { return Ok(()) };
    Err(format!(
        "the join token expired {} minutes ago, according to this host's clock: run `barque join-token{}` on a \
         master to get a new one",
        age.as_secs() / 60,
        flag(token.role()),
    )
    .into())
}

/// Options of `barque join-token`.
#[derive(Debug, Args)]
pub struct JoinTokenOptions {
    /// Print the command for masters instead of agents; its token can be exchanged for the CA key
    #[arg(long)]
    master: bool,
    #[command(flatten)]
    grant: GrantOptions,
    /// Validity period in hours [default: 24 for agents, 1 for masters]
    #[arg(long, value_name = "HOURS", value_parser = clap::value_parser!(u32).range(1..=8760))]
    hours: Option<u32>,
    /// Print only the token
    #[arg(long, short)]
    quiet: bool,
    #[command(flatten)]
    of: OfMaster,
}

/// Runs `barque join-token`.
pub(super) async fn print(options: &JoinTokenOptions) -> Result<(), Error> {
    let config =
        options.of.read().map_err(|error| format!("{error}; run this command as root on a master"))?;
    let ca =
        authority::read(config.authority.as_deref().ok_or("this master has no CA, so it needs no tokens")?)?;
    let known = master::known_masters(&config);
    // Without a quorum, the token still works once the masters are back.
    let cluster_id =
        barque_storage::Owner::from_data_dir(&config.data_dir).ok().flatten().map(|owner| owner.cluster_id);
    let status = Admin::new(&ca, &config.name)?.status_preferring(&known, cluster_id.as_deref()).await;
    let masters =
        status.map_or(known, |status| status.masters.into_iter().map(|master| master.grpc).collect());
    let role = if options.master { Role::Master } else { Role::Agent };
    let token = issue(&ca, role, options.grant.grant()?, options.hours, &masters);
    let line = if options.quiet { token.to_string() } else { command(&token) };
    Ok(writeln!(std::io::stdout(), "{line}")?)
}

/// Prints the join commands for both roles, unless the output goes to the journal.
pub(super) fn print_join_commands(ca: &CertificateAuthority, masters: &[String]) -> Result<(), Error> {
    if is_output_journaled() {
        report("Run `barque join-token` for a join command. None is printed, because this output is logged.");
        return Ok(());
    }
    let [agent, master] =
        [Role::Agent, Role::Master].map(|role| command(&issue(ca, role, Grant::default(), None, masters)));
    Ok(writeln!(
        std::io::stdout(),
        "\nTo add an agent, run this command on its host within {AGENT_TOKEN_HOURS} hours:\n\n{agent}\n\n\
         To add a master, run this command on its host within {MASTER_TOKEN_HOURS} hour. Add --agent if the host \
         should also\nrun containers. The token gives full control of the installation.\n\n{master}\n\n\
         For new tokens, run `barque join-token`. For the settings of AWS clients, run `barque env`."
    )?)
}

/// Issues a token that is valid for `hours`, or for the role's default period. Only agents need `grant`.
pub(super) fn issue(
    ca: &CertificateAuthority,
    role: Role,
    grant: Grant,
    hours: Option<u32>,
    masters: &[String],
) -> JoinToken {
    let lifetime = |default| Duration::from_secs(u64::from(hours.unwrap_or(default)) * 60 * 60);
    let token = if role == Role::Master {
        JoinToken::for_masters(ca, lifetime(MASTER_TOKEN_HOURS))
    } else {
        JoinToken::for_agents(ca, lifetime(AGENT_TOKEN_HOURS), grant)
    };
    token.with_masters(masters.to_vec())
}

fn command(token: &JoinToken) -> String {
    format!("barque join{} {token}", flag(token.role()))
}

fn flag(role: Role) -> &'static str {
    if role == Role::Master { " --master" } else { "" }
}

/// Returns whether standard output is the stream that systemd connects to the journal.
fn is_output_journaled() -> bool {
    let output = std::fs::metadata("/proc/self/fd/1").map(|file| format!("{}:{}", file.dev(), file.ino()));
    output.is_ok_and(|output| std::env::var("JOURNAL_STREAM").is_ok_and(|journal| journal == output))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_tokens_of_the_requested_role_with_addresses() {
        let ca = CertificateAuthority::generate().unwrap();
        let masters = ["10.0.1.10:7010".to_owned()];
        let [agent, master] =
            [Role::Agent, Role::Master].map(|role| issue(&ca, role, Grant::default(), None, &masters));
        assert_eq!(parse(&format!("{}\n", command(&master)), Role::Master).unwrap(), master);
        assert_eq!(parse(&agent.to_string(), Role::Agent).unwrap().masters(), masters);
        for (text, role, expected) in [
            (agent.to_string(), Role::Master, "admits only agents"),
            (master.to_string(), Role::Agent, "add --master"),
            (agent.to_proof(), Role::Agent, "no master addresses"),
            (" ".to_owned(), Role::Agent, "malformed"),
        ] {
            let error = parse(&text, role).unwrap_err().to_string();
            assert!(error.contains(expected) && !error.contains("barque-join-"), "{error}");
        }
        assert!(check_expiry(&agent).is_ok());
        assert!(check_expiry(&JoinToken::new(&ca, Duration::ZERO)).is_err());
    }
}
