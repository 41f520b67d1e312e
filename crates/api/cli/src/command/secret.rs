//! `barque secret`.

use super::scope::CommonArgs;
use crate::error::Error;
use crate::invoke::{Invoker, error_code, print_document, text, timestamp_ms};
use crate::output::{age, key_values, table, time};
use base64::prelude::{BASE64_STANDARD, Engine};
use clap::Subcommand;
use serde_json::{Value, json};
use std::io::{IsTerminal, Read, Write};
use std::path::PathBuf;

/// Manage the secrets of Secrets Manager.
#[derive(Debug, Subcommand)]
pub enum Secret {
    /// Create a secret or give it a new value, and print its ARN. Tasks read the value when they start
    Put {
        /// Secret name
        name: String,
        /// File with the exact value, or - for standard input; omit it to type or pipe the value
        #[arg(conflicts_with = "generate")]
        file: Option<PathBuf>,
        /// Generate a value of 32 random letters and digits
        #[arg(long)]
        generate: bool,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// List secrets
    Ls {
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Show a secret and its versions, without values
    Show {
        /// Secret name or ARN
        name: String,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Print the value of a secret
    Get {
        /// Secret name or ARN
        name: String,
        /// Staging label of the version, such as AWSPREVIOUS
        #[arg(long, default_value = "AWSCURRENT")]
        stage: String,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Schedule a secret for deletion in 30 days. Tasks that use it can no longer start
    #[command(name = "rm")]
    Delete {
        /// Secret name or ARN
        name: String,
        /// Delete the secret now; it cannot be restored
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Cancel the scheduled deletion of a secret
    Restore {
        /// Secret name or ARN
        name: String,
        #[command(flatten)]
        scope: CommonArgs,
    },
}

impl Secret {
    pub(super) async fn run(self) -> Result<(), Error> {
        let (Self::Put { scope, .. }
        | Self::Ls { scope }
        | Self::Show { scope, .. }
        | Self::Get { scope, .. }
        | Self::Delete { scope, .. }
        | Self::Restore { scope, .. }) = &self;
        let client = Invoker::connect(&scope.target).await?;
        let output = scope.output;
        match self {
            Self::Put { name, file, generate, .. } => {
                let value = if generate { generate_value(&client).await? } else { read_value(file)? };
                print_document(output, &put(&client, &name, value).await?, |put| text(&put["ARN"]))
            }
            Self::Ls { .. } => {
                let input = json!({"IncludePlannedDeletion": true});
                let secrets =
                    client.list("secretsmanager:ListSecrets", input, ("SecretList", "NextToken")).await?;
                print_document(output, &json!({"SecretList": secrets}), |_| render_list(&secrets))
            }
            Self::Show { name, .. } => {
                let secret = client.call("secretsmanager:DescribeSecret", json!({"SecretId": name})).await?;
                print_document(output, &secret, render_details)
            }
            Self::Get { name, stage, .. } => {
                let input = json!({"SecretId": name, "VersionStage": stage});
                let version = client.call("secretsmanager:GetSecretValue", input).await?;
                if output.is_json() { print_document(output, &version, text) } else { print_value(&version) }
            }
            Self::Delete { name, force, .. } => {
                // A forced delete succeeds for any name, which would hide a typing error.
                client.call("secretsmanager:DescribeSecret", json!({"SecretId": name})).await?;
                let input = json!({"SecretId": name, "ForceDeleteWithoutRecovery": force});
                print_document(output, &client.call("secretsmanager:DeleteSecret", input).await?, |_| {
                    let undo =
                        format!("will be deleted in 30 days; `barque secret restore {name}` cancels this");
                    format!("secret {name} {}", if force { "is deleted" } else { &undo })
                })
            }
            Self::Restore { name, .. } => {
                let restored = client.call("secretsmanager:RestoreSecret", json!({"SecretId": name})).await?;
                print_document(output, &restored, |_| format!("secret {name} is restored"))
            }
        }
    }
}

async fn generate_value(client: &Invoker) -> Result<Vec<u8>, Error> {
    let generated =
        client.call("secretsmanager:GetRandomPassword", json!({"ExcludePunctuation": true})).await?;
    Ok(text(&generated["RandomPassword"]).into_bytes())
}

/// Reads the value. It is never an argument, because other users of the host can see arguments.
fn read_value(file: Option<PathBuf>) -> Result<Vec<u8>, Error> {
    if let Some(file) = file.as_ref().filter(|file| file.as_os_str() != "-") {
        return std::fs::read(file)
            .map_err(|error| Error::Input(format!("failed to read {}: {error}", file.display())));
    }
    if file.is_none() && std::io::stdin().is_terminal() {
        eprint!("Value (not shown): ");
        return Ok(console::Term::stderr().read_secure_line()?.into_bytes());
    }
    let mut value = Vec::new();
    std::io::stdin().read_to_end(&mut value)?;
    Ok(value)
}

async fn put(client: &Invoker, name: &str, value: Vec<u8>) -> Result<Value, Error> {
    if value.is_empty() {
        return Err(Error::Input("the value is empty; pass a file, pipe the value or use --generate".into()));
    }
    let (member, value) = match String::from_utf8(value) {
        Ok(value) => ("SecretString", value),
        Err(binary) => ("SecretBinary", BASE64_STANDARD.encode(binary.as_bytes())),
    };
    match client.call("secretsmanager:PutSecretValue", json!({"SecretId": name, member: value})).await {
        Err(error) if error_code(&error) == Some("ResourceNotFoundException") => {
            client.call("secretsmanager:CreateSecret", json!({"Name": name, member: value})).await
        }
        result => result,
    }
}

/// Prints the exact bytes, followed by a newline only on a terminal.
fn print_value(version: &Value) -> Result<(), Error> {
    let binary = version["SecretBinary"].as_str().and_then(|encoded| BASE64_STANDARD.decode(encoded).ok());
    let mut value = binary.unwrap_or_else(|| text(&version["SecretString"]).into_bytes());
    let mut stdout = std::io::stdout();
    if stdout.is_terminal() && !value.ends_with(b"\n") {
        value.push(b'\n');
    }
    stdout.write_all(&value)?;
    Ok(stdout.flush()?)
}

fn status(secret: &Value) -> String {
    if secret["DeletedDate"].is_null() { "active" } else { "scheduled for deletion" }.to_owned()
}

fn render_list(secrets: &[Value]) -> String {
    let row = |secret: &Value| {
        let changed = age(timestamp_ms(&secret["LastChangedDate"]));
        vec![text(&secret["Name"]), status(secret), changed, text(&secret["ARN"])]
    };
    table(&["secret", "status", "changed", "arn"], secrets.iter().map(row))
}

fn render_details(secret: &Value) -> String {
    let header = key_values(&[
        ("name", text(&secret["Name"])),
        ("arn", text(&secret["ARN"])),
        ("status", status(secret)),
        ("description", text(&secret["Description"])),
        ("created", time(timestamp_ms(&secret["CreatedDate"]))),
        ("changed", time(timestamp_ms(&secret["LastChangedDate"]))),
    ]);
    let versions = secret["VersionIdsToStages"].as_object().into_iter().flatten().map(|(id, stages)| {
        let stages: Vec<String> = stages.as_array().into_iter().flatten().map(text).collect();
        vec![id.clone(), stages.join(", ")]
    });
    format!("{header}\n{}", table(&["version", "stages"], versions))
}
