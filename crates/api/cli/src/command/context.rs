//! `barque context`.

mod bundle;

use crate::connection::Target;
use crate::context::{Context, ContextError, Contexts, SYSTEM_FILE, parse, user_file};
use crate::document;
use crate::error::Error;
use crate::invoke::text;
use crate::output::{Output, print, table};
use barque_proto::control::v1::GetStatusRequest;
use barque_proto::control::v1::master_service_client::MasterServiceClient;
use bundle::Bundle;
use clap::Subcommand;
use std::path::{Path, PathBuf};

/// Manage contexts.
#[derive(Debug, Subcommand)]
pub enum ContextCommand {
    /// List contexts
    Ls {
        #[command(flatten)]
        output: Output,
    },
    /// Show a context, without its credentials
    Show {
        /// Context name [default: the current one]
        name: Option<String>,
        #[command(flatten)]
        output: Output,
    },
    /// Select the context that commands use by default
    Use {
        /// Context name
        name: String,
    },
    /// Create or change a context
    Set {
        /// Context name
        #[arg(value_parser = parse_name)]
        name: String,
        /// gRPC addresses of the masters, separated by commas; required for a new context
        #[arg(long, value_name = "URL", value_delimiter = ',')]
        endpoint: Vec<String>,
        /// Operator certificate file
        #[arg(long, value_name = "FILE")]
        identity: Option<PathBuf>,
        /// Take the settings from the output of `barque context show -o json`; - is standard input
        #[arg(long, conflicts_with = "endpoint")]
        file: Option<PathBuf>,
    },
    /// Print a context with its private key and access key, for `barque context import` on another host
    Export {
        #[command(flatten)]
        target: Target,
    },
    /// Create or replace a context from the output of `barque context export`
    Import {
        /// Context name
        #[arg(value_parser = parse_name)]
        name: String,
        /// Exported context, or - for standard input
        #[arg(default_value = "-")]
        file: PathBuf,
    },
    /// Delete a context and the credentials that were imported with it
    #[command(name = "rm")]
    Delete {
        /// Context name
        #[arg(value_parser = parse_name)]
        name: String,
    },
}

impl ContextCommand {
    pub(super) async fn run(self) -> Result<(), Error> {
        match self {
            Self::Ls { output } => list(&Contexts::visible()?, output),
            Self::Show { name, output } => show(Contexts::visible()?, name, output),
            Self::Use { name } => {
                // A context of the system file can be selected too.
                Contexts::visible()?.select(Some(&name))?;
                update(|contexts, _| {
                    contexts.current = Some(name.clone());
                    Ok(format!("the current context is {name}"))
                })
            }
            Self::Set { name, endpoint, identity, file: None } => set(name, endpoint, identity.as_deref()),
            Self::Set { name, identity, file: Some(file), .. } => {
                let shown = document::read_json(&file, "/endpoints/0")?;
                let endpoints = shown["endpoints"].as_array().into_iter().flatten().map(text).collect();
                set(name, endpoints, identity.as_deref().or(shown["identity"].as_str().map(Path::new)))
            }
            Self::Export { target } => {
                let mut context = target.resolve()?;
                if let Err(error) = add_masters(&target, &mut context).await {
                    eprintln!("barque: exporting only the configured addresses: {error}");
                }
                print(&Bundle::from_context(context)?.to_toml()?)
            }
            Self::Import { name, file } => {
                let bundle: Bundle = parse(&file, &crate::file::text(&file)?)?;
                update(|contexts, path| {
                    let context = bundle.unpack(&credentials_directory(path, &name))?;
                    Ok(insert(contexts, name, context))
                })
            }
            Self::Delete { name } => update(|contexts, path| delete(contexts, path, &name)),
        }
    }
}

/// Accepts names that are safe as file names.
fn parse_name(name: &str) -> Result<String, Error> {
    let is_valid = name.len() <= 64
        && name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.chars().all(|character| character.is_ascii_alphanumeric() || "-_.".contains(character));
    let rule = "use up to 64 letters, digits and -_., starting with a letter or digit";
    is_valid.then(|| name.to_owned()).ok_or_else(|| Error::Input(rule.into()))
}

/// Changes the user's file, and prints the message that `change` returns.
fn update(change: impl FnOnce(&mut Contexts, &Path) -> Result<String, Error>) -> Result<(), Error> {
    let path = std::path::absolute(user_file()?)?;
    let mut contexts = Contexts::load(&path)?;
    let message = change(&mut contexts, &path)?;
    contexts.save(&path)?;
    print(&message)
}

fn credentials_directory(file: &Path, name: &str) -> PathBuf {
    file.with_extension("d").join(name)
}

/// Stores a context. It becomes the current one only if there is none, so that later commands do not
/// unexpectedly reach another installation.
fn insert(contexts: &mut Contexts, name: String, context: Context) -> String {
    contexts.contexts.insert(name.clone(), context);
    match Contexts::visible().ok().and_then(|visible| visible.current) {
        Some(current) if current != name => {
            format!("context {name} is saved; `barque context use {name}` selects it")
        }
        Some(_) | None => {
            let message = format!("context {name} is saved and current");
            contexts.current = Some(name);
            message
        }
    }
}

fn set(name: String, endpoints: Vec<String>, identity: Option<&Path>) -> Result<(), Error> {
    let mut context = Contexts::visible()?.contexts.remove(&name).unwrap_or_default();
    if !endpoints.is_empty() {
        context.endpoints = endpoints;
    }
    if let Some(identity) = identity {
        context.identity = Some(std::path::absolute(identity)?);
    }
    if context.endpoints.is_empty() {
        return Err(Error::Input(format!("context '{name}' has no address: pass --endpoint")));
    }
    crate::connection::validate(&context)?;
    update(|contexts, _| Ok(insert(contexts, name, context)))
}

fn delete(contexts: &mut Contexts, path: &Path, name: &str) -> Result<String, Error> {
    if contexts.contexts.remove(name).is_none() {
        Contexts::visible()?.select(Some(name))?;
        let remedy = "`barque uninstall` removes it";
        return Err(Error::Input(format!("context '{name}' belongs to {SYSTEM_FILE}; {remedy}")));
    }
    contexts.current.take_if(|current| current == name);
    let path = credentials_directory(path, name);
    match std::fs::remove_dir_all(&path) {
        Err(cause) if cause.kind() != std::io::ErrorKind::NotFound => {
            Err(ContextError::Write { path, cause }.into())
        }
        Ok(()) | Err(_) => Ok(format!("context {name} is deleted")),
    }
}

/// Appends the addresses of the masters that the context does not list yet.
async fn add_masters(target: &Target, context: &mut Context) -> Result<(), Error> {
    let mut client = MasterServiceClient::new(target.connect_any().await?);
    let status = client.get_status(GetStatusRequest { stale: true }).await?.into_inner();
    crate::discovery::add_endpoints(context, status.masters.iter().map(|master| master.grpc.as_str()));
    Ok(())
}

fn show(mut all: Contexts, name: Option<String>, output: Output) -> Result<(), Error> {
    let no_name = || Error::Input("there is no current context; `barque context ls` lists them".into());
    let name = name.or_else(|| all.current.clone()).ok_or_else(no_name)?;
    let context = all.select(Some(&name))?.cloned().unwrap_or_default();

    if output.is_json() {
        let is_current = all.current.as_ref() == Some(&name);
        let identity = context.identity.as_deref().map(Path::to_string_lossy);
        let shown = serde_json::json!({"name": name, "current": is_current, "endpoints": context.endpoints, "identity": identity});
        return print(&format!("{shown:#}"));
    }
    all.contexts.retain(|other, _| *other == name);
    list(&all, output)
}

fn list(all: &Contexts, output: Output) -> Result<(), Error> {
    let contexts = all
        .contexts
        .iter()
        .map(|(name, context)| (name, all.current.as_ref() == Some(name), &context.endpoints));
    if output.is_json() {
        let contexts = contexts.map(|(name, is_current, endpoints)| {
            serde_json::json!({ "name": name, "current": is_current, "endpoints": endpoints })
        });
        return print(&format!("{:#}", serde_json::json!({ "contexts": contexts.collect::<Vec<_>>() })));
    }
    let rows = contexts.map(|(name, is_current, endpoints)| {
        vec![name.clone(), if is_current { "*" } else { "" }.to_owned(), endpoints.join(",")]
    });
    print(&table(&["context", "current", "endpoints"], rows))
}
