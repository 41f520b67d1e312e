//! `barque config`: shows and changes the installation's settings.

use crate::recover::print;
use barque_daemon::error::Error;
use barque_daemon::registration::call_any;
use barque_daemon::server::settings::document;
use barque_daemon::server::{OfMaster, ServerConfig, security_of};
use barque_identity::Security;
use barque_proto::peer::v1::settings_service_client::SettingsServiceClient;
use barque_proto::peer::v1::{GetSettingsRequest, UpdateSettingsRequest};
use clap::{Args, Subcommand};
use std::path::PathBuf;
use toml::{Table, Value};

/// The keys whose values `barque config ls` hides.
const SECRET_KEYS: [&str; 6] =
    ["client_secret", "key_hex", "otlp_headers_hex", "password", "secret", "secret_access_key"];

/// What `barque config ls` prints in place of a secret.
const HIDDEN: &str = "(hidden)";

/// Subcommands of `barque config`.
#[derive(Debug, Subcommand)]
pub enum Config {
    /// List the settings that are set, without secrets
    Ls(OfMaster),
    /// Change settings on all masters
    Set {
        /// Keys of server.toml with their values, such as logs.budget_mib=8192
        #[arg(value_name = "KEY=VALUE", required_unless_present = "from")]
        assignments: Vec<String>,
        /// TOML file with further settings, such as secrets, or the output of `barque config show`
        #[arg(long, value_name = "FILE")]
        from: Option<PathBuf>,
        #[command(flatten)]
        change: Change,
    },
    /// Return settings to their defaults
    Unset {
        /// Keys or tables, such as logs.budget_mib or backup
        #[arg(value_name = "KEY", required = true)]
        keys: Vec<String>,
        #[command(flatten)]
        change: Change,
    },
}

/// Options of the subcommands that change settings.
#[derive(Debug, Args)]
pub struct Change {
    /// Change the blob store although its images and logs are not moved, or discard settings that cannot be decrypted
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    of: OfMaster,
}

pub fn run(command: Config) -> Result<(), Error> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    match command {
        Config::Ls(of) => {
            let mut settings = runtime.block_on(of_master(&of.read()?))?;
            redact(&mut settings);
            print(settings.to_string().trim_end())
        }
        Config::Set { assignments, from, change } => {
            let mut set = Table::new();
            if let Some(file) = from {
                // `--force` must work even if the settings cannot be read. The update reports other failures.
                let current = runtime.block_on(of_master(&change.of.read()?)).unwrap_or_default();
                set = barque_daemon::config::read(&file)?;
                remove_unchanged(&mut set, &current);
            }

            for assignment in &assignments {
                let (key, value) =
                    assignment.split_once('=').ok_or("a setting must have the form KEY=VALUE")?;
                document::set(&mut set, parse(key, value)?);
            }

            document::inline_files(&mut set)?;
            runtime.block_on(change.send(&set, &Table::new()))
        }
        Config::Unset { keys, change } => {
            let mut unset = Table::new();
            for key in &keys {
                document::set(&mut unset, parse(key, "")?);
            }

            runtime.block_on(change.send(&Table::new(), &unset))
        }
    }
}

impl Change {
    async fn send(&self, set: &Table, unset: &Table) -> Result<(), Error> {
        let config = self.of.read()?;
        let (security, _) = security_of(&config)?;
        let request =
            UpdateSettingsRequest { set: set.to_string(), unset: unset.to_string(), force: self.force };

        let call = async |channel| SettingsServiceClient::new(channel).update_settings(request.clone()).await;
        let response = call_any(&[config.control_addr], &security, call).await;
        response.map_err(|error| format!("failed to change the settings through {error}"))?;

        print("Changed the settings. `barque status` reports any master that cannot apply them.")
    }
}

/// Returns the settings from the master on this host.
pub(crate) async fn of_master(config: &ServerConfig) -> Result<Table, Error> {
    get(std::slice::from_ref(&config.control_addr), &security_of(config)?.0).await
}

/// Returns the settings from any of `masters`. `security` needs a master's certificate.
pub(crate) async fn get(masters: &[String], security: &Security) -> Result<Table, Error> {
    let call = async |channel| SettingsServiceClient::new(channel).get_settings(GetSettingsRequest {}).await;
    let response = call_any(masters, security, call).await;
    Ok(response.map_err(|error| format!("failed to read the settings from {error}"))?.settings.parse()?)
}

/// Returns a table with one dotted key. A value that is not TOML is a string.
fn parse(key: &str, value: &str) -> Result<Table, Error> {
    let table =
        format!("{key} = {value}").parse().or_else(|_| format!("{key} = {}", Value::from(value)).parse());
    table.map_err(|_| format!("'{key}' is not a key such as logs.budget_mib").into())
}

/// Removes hidden secrets, which keep their values, and unchanged values, some of which the masters refuse to set.
fn remove_unchanged(settings: &mut Table, current: &Table) {
    settings.retain(|key, value| {
        let old = current.get(key);
        if let Value::Table(table) = value {
            remove_unchanged(table, old.and_then(Value::as_table).unwrap_or(&Table::new()));
            return !table.is_empty() || old.is_none();
        }
        value.as_str() != Some(HIDDEN) && old != Some(value)
    });
}

fn redact(settings: &mut Table) {
    for (key, value) in settings {
        if let Value::Table(table) = value {
            redact(table);
        } else if SECRET_KEYS.contains(&key.as_str()) {
            *value = HIDDEN.into();
        }
    }
}
