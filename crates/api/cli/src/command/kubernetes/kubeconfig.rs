//! The kubeconfig file, and the logins that kubectl obtains through it.

use super::cluster::Cluster;
use crate::connection::Target;
use crate::error::Error;
use crate::invoke::{Invoker, text};
use crate::output::print;
use clap::Args;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::time::Duration;

const CREDENTIAL_VERSION: &str = "client.authentication.k8s.io/v1";
/// When kubectl asks for another token. The cluster accepts one for 15 minutes.
const TOKEN_LIFETIME: Duration = Duration::from_secs(14 * 60);
const LISTS: [&str; 3] = ["clusters", "users", "contexts"];

/// A kubeconfig file.
#[derive(Debug, Args)]
pub(super) struct File {
    /// The kubeconfig file [default: the first in $KUBECONFIG, or else ~/.kube/config]
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
}

/// The arguments of `kubeconfig`.
#[derive(Debug, Args)]
pub struct Kubeconfig {
    /// Name of the EKS cluster
    name: String,
    /// ARN of a role that has an access entry [default: the role that `barque kubernetes create` made]
    #[arg(long, value_name = "ARN")]
    role: Option<String>,
    #[command(flatten)]
    file: File,
    #[command(flatten)]
    target: Target,
}

/// The arguments of `token`.
#[derive(Debug, Args)]
pub struct Token {
    /// ARN of the EKS cluster
    cluster: String,
    /// ARN of the role to log in as
    #[arg(long, value_name = "ARN")]
    role: String,
    #[command(flatten)]
    target: Target,
}

impl Kubeconfig {
    pub(super) async fn run(self) -> Result<(), Error> {
        let cluster = Cluster { client: Invoker::connect(&self.target).await?, name: self.name };
        let described = cluster.describe().await?;
        let name = &cluster.name;

        let role = if self.role.is_some() { self.role } else { cluster.role("admin").await? };
        let role = role.ok_or_else(|| {
            Error::Input(format!("pass --role, or run `aws eks update-kubeconfig --name {name}`"))
        })?;

        let path = self.file.add(&described, &role, &self.target)?;
        print(&format!("The context {name} of {} is current.", path.display()))
    }
}

impl Token {
    pub(super) async fn run(self) -> Result<(), Error> {
        let parts = barque_model::Arn::parse(&self.cluster)
            .and_then(|arn| Some((arn.region, arn.resource.strip_prefix("cluster/")?)));
        let (region, name) =
            parts.ok_or_else(|| Error::Input(format!("{} is not the ARN of a cluster", self.cluster)))?;

        let input = json!({"RoleArn": self.role, "RoleSessionName": "kubectl", "DurationSeconds": 900});
        let session = Invoker::connect(&self.target).await?.call("sts:AssumeRole", input).await?;
        let keys = ["AccessKeyId", "SecretAccessKey", "SessionToken"]
            .map(|key| session["Credentials"][key].as_str().unwrap_or_default());

        let expiration = (jiff::Timestamp::now() + TOKEN_LIFETIME).strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
        let status = json!({"token": barque_client::kubernetes_token(keys, region, name)?, "expirationTimestamp": expiration});
        print(
            &json!({"apiVersion": CREDENTIAL_VERSION, "kind": "ExecCredential", "status": status})
                .to_string(),
        )
    }
}

impl File {
    /// Fails if the file exists and cannot be parsed.
    pub(super) fn check(&self) -> Result<(), Error> {
        read(&self.path()?).map(drop)
    }

    /// Adds a cluster, its user and its context, makes that context current, and returns the file's path.
    pub(super) fn add(&self, cluster: &Value, role: &str, target: &Target) -> Result<PathBuf, Error> {
        let name = text(&cluster["name"]);
        let server = cluster["endpoint"]
            .as_str()
            .ok_or_else(|| Error::Input(format!("the cluster {name} has no endpoint yet")))?;

        let variables =
            target.variables()?.into_iter().map(|(name, value)| json!({"name": name, "value": value}));
        let login = json!({
            "apiVersion": CREDENTIAL_VERSION,
            "command": std::env::current_exe()?.display().to_string(),
            "args": ["kubernetes", "token", cluster["arn"], "--role", role],
            "env": Value::from_iter(variables),
            "interactiveMode": "Never",
        });

        // The prefix keeps the entries apart from those of other tools, which other contexts may use.
        let entry = format!("barque:{name}");
        let authority = &cluster["certificateAuthority"]["data"];
        let entries = [
            json!({"name": entry, "cluster": {"server": server, "certificate-authority-data": authority}}),
            json!({"name": entry, "user": {"exec": login}}),
            json!({"name": name, "context": {"cluster": entry, "user": entry}}),
        ];

        let path = self.path()?;
        let mut config = read(&path)?;
        merge(&mut config, entries);
        config["current-context"] = name.into();
        write(&path, &config).map(|()| path)
    }

    /// Removes the entries of a cluster, unless they are now those of another installation's cluster.
    pub(super) fn remove(&self, cluster: &Value) -> Result<(), Error> {
        let path = self.path()?;
        let mut config = read(&path)?;
        let entry = format!("barque:{}", text(&cluster["name"]));

        let mut clusters = config["clusters"].as_array().into_iter().flatten();
        if !clusters.any(|it| {
            it["name"] == entry
                && it["cluster"]["certificate-authority-data"] == cluster["certificateAuthority"]["data"]
        }) {
            return Ok(());
        }

        for list in LISTS {
            retain(&mut config[list], |it| it["name"] != entry && it["context"]["cluster"] != entry);
        }
        if config["current-context"] == cluster["name"] {
            config["current-context"] = "".into();
        }
        write(&path, &config)
    }

    fn path(&self) -> Result<PathBuf, Error> {
        let listed = || {
            std::env::split_paths(&std::env::var_os("KUBECONFIG")?).find(|path| !path.as_os_str().is_empty())
        };
        let path = self
            .kubeconfig
            .clone()
            .or_else(listed)
            .or_else(|| Some(std::env::home_dir()?.join(".kube/config")));

        path.ok_or_else(|| Error::Input("there is no home directory; pass --kubeconfig FILE".into()))
    }
}

/// Adds one entry to each of [`LISTS`], in place of any that has its name.
fn merge(config: &mut Value, entries: [Value; 3]) {
    for (list, entry) in LISTS.into_iter().zip(entries) {
        let others =
            config[list].as_array().into_iter().flatten().filter(|other| other["name"] != entry["name"]);
        config[list] = others.chain([&entry]).cloned().collect();
    }
}

fn retain(list: &mut Value, is_kept: impl Fn(&Value) -> bool) {
    list.as_array_mut().into_iter().for_each(|entries| entries.retain(&is_kept));
}

fn read(path: &Path) -> Result<Value, Error> {
    let invalid = |cause: &dyn std::fmt::Display| {
        Error::Input(format!("failed to read the kubeconfig {}: {cause}", path.display()))
    };
    let text = match std::fs::read_to_string(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => String::new(),
        text => text.map_err(|error| invalid(&error))?,
    };

    if text.trim().is_empty() {
        return Ok(json!({"apiVersion": "v1", "kind": "Config"}));
    }
    serde_saphyr::from_str(&text).map(Value::Object).map_err(|error| invalid(&error))
}

fn write(path: &Path, config: &Value) -> Result<(), Error> {
    let text = serde_saphyr::to_string(config);
    let text = text.map_err(|error| {
        Error::Input(format!("failed to write the kubeconfig {}: {error}", path.display()))
    })?;

    // A link must keep pointing to its file, which is replaced.
    Ok(crate::context::write_private(&path.canonicalize().unwrap_or_else(|_| path.to_owned()), &text)?)
}
