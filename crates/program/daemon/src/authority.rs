//! `barque authority`: manages the installation's certificate authority (CA). All commands work offline,
//! except revocation, which calls the masters.

use crate::error::{Error, at};
use crate::grant_options::GrantOptions;
use barque_identity::{CertificateAuthority as Issuer, Identity, JoinToken, Role, Rotation};
use clap::{Args, Subcommand};
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

const HOUR: Duration = Duration::from_secs(60 * 60);
/// Minimum interval between the steps of a CA rotation. Agents renew their certificates twice a day, and
/// distributing the file to all masters may take a day.
const ROTATION_STEP_INTERVAL: Duration = Duration::from_secs(2 * 24 * 60 * 60);

/// Commands that manage the installation's certificate authority.
#[derive(Debug, Subcommand)]
pub enum Authority {
    #[command(flatten)]
    Own(Own),
    #[command(flatten)]
    Lost(barque_cli::Revocation),
}

/// Commands that need only the CA file.
#[derive(Debug, Subcommand)]
pub enum Own {
    /// Create a certificate authority (CA); give the same file to all masters and keep it secret
    Create {
        /// File to write; it must not exist
        file: PathBuf,
    },
    /// Print a join token for new hosts (`join_token` in their configuration)
    Token {
        #[command(flatten)]
        of: File,
        /// Issue a token for masters instead of agents; a master that joins with it receives the CA key
        #[arg(long)]
        master: bool,
        #[command(flatten)]
        grant: GrantOptions,
        /// Validity period in hours
        #[arg(long, default_value_t = 1, value_name = "HOURS", value_parser = clap::value_parser!(u32).range(1..=8760))]
        hours: u32,
    },
    /// Print credentials for a user or program that calls the native API (BARQUE_IDENTITY)
    Operator {
        /// Name of the user whose policies apply; without any, the operator has no access
        name: String,
        /// Issue the certificate `root:NAME` instead, which has full access that no policy can limit
        #[arg(long)]
        root: bool,
        #[command(flatten)]
        of: File,
        /// Validity period in days
        #[arg(long, default_value_t = 365, value_name = "DAYS", value_parser = clap::value_parser!(u32).range(1..=3650))]
        days: u32,
    },
    /// Create the CA unless it exists, and write new credentials to files; for containers, which lack a shell
    Provision {
        #[command(flatten)]
        of: File,
        /// File that receives a join token for agents, valid for one hour (`join_token_file`)
        #[arg(long, value_name = "FILE")]
        token_file: PathBuf,
        /// File that receives credentials for the operator `root:admin`, valid for one year (BARQUE_IDENTITY)
        #[arg(long, value_name = "FILE")]
        operator_file: PathBuf,
    },
    /// Print the CA certificate for AWS clients to trust (AWS_CA_BUNDLE)
    Certificate {
        #[command(flatten)]
        of: File,
    },
    /// Rotate the root certificate without downtime; run this three times, following the printed instructions
    /// in between
    Rotate {
        #[command(flatten)]
        of: File,
        /// Do not wait for all hosts to renew their certificates; hosts that have not renewed lose access and
        /// must join again
        #[arg(long)]
        now: bool,
    },
}

/// Location of the CA file.
#[derive(Debug, Args)]
pub struct File {
    /// CA file
    #[arg(
        long = "authority",
        value_name = "FILE",
        env = "BARQUE_AUTHORITY",
        default_value = "authority.pem"
    )]
    file: PathBuf,
}

/// Runs an offline `barque authority` command.
pub fn run(command: Own) -> Result<(), Error> {
    let text = match command {
        Own::Create { file } => {
            write_new(&file, &Issuer::generate()?.to_pem())?;
            format!(
                "Created the CA file {}. Set `authority` to this file in the configuration of every \
                 master.\n",
                file.display()
            )
        }
        Own::Token { of, master: true, hours, .. } => {
            format!("{}\n", JoinToken::for_masters(&read(&of.file)?, HOUR * hours))
        }
        Own::Token { of, grant, hours, .. } => {
            format!("{}\n", JoinToken::for_agents(&read(&of.file)?, HOUR * hours, grant.grant()?))
        }
        Own::Operator { name, root, of, days } => {
            let identity = if root { Identity::root(&name)? } else { Identity::new(Role::Operator, &name)? };
            read(&of.file)?.issue(&identity, &[], 24 * HOUR * days)?.to_pem()
        }
        Own::Provision { of, token_file, operator_file } => provision(&of.file, &token_file, &operator_file)?,
        Own::Certificate { of } => read(&of.file)?.certificate_pem(),
        Own::Rotate { of, now } => rotate(&of.file, now)?,
    };
    io::stdout().write_all(text.as_bytes())?;
    Ok(())
}

/// Creates the CA if it is missing, and replaces the files with the credentials that it issues.
fn provision(file: &Path, token_file: &Path, operator_file: &Path) -> Result<String, Error> {
    if !file.exists() {
        write_new(file, &Issuer::generate()?.to_pem())?;
    }
    let authority = read(file)?;
    let operator = authority.issue(&Identity::root("admin")?, &[], 24 * HOUR * 365)?;
    for (path, text) in
        [(token_file, JoinToken::new(&authority, HOUR).to_string()), (operator_file, operator.to_pem())]
    {
        let written = barque_files::durable::write(path, text.as_bytes());
        written.map_err(|error| format!("{}: {error}", path.display()))?;
    }
    Ok(format!("Wrote {} and {}.\n", token_file.display(), operator_file.display()))
}

/// Performs the next step of a CA rotation and returns instructions for the operator.
fn rotate(file: &Path, now: bool) -> Result<String, Error> {
    let authority = read(file)?;
    let name = file.display();
    let step = authority.rotate()?;
    let changed_at = fs::metadata(file)?.modified()?;
    let age = SystemTime::now().duration_since(changed_at).unwrap_or_default();
    if step != Rotation::Started && !now && age < ROTATION_STEP_INTERVAL {
        let hours = (ROTATION_STEP_INTERVAL - age).as_secs().div_ceil(HOUR.as_secs());
        return Err(format!(
            "{name} was changed recently, and hosts that have not renewed their certificates since \
             then would lose access: run this again in {hours} hours, or pass --now to skip the wait"
        )
        .into());
    }
    replace_secret_file(file, &authority.to_pem()).map_err(|error| format!("{name}: {error}"))?;
    Ok(match step {
        Rotation::Started => format!(
            "{name} now has a second root, which must be trusted everywhere before it signs host certificates.\n1. Copy the file to all masters. They reload it automatically.\n2. Reissue the credentials of users and programs: the output of `barque authority operator`, `certificate` and `token`\n   is valid both before and after the switch.\n3. Run this command again in two days.\n"
        ),
        Rotation::Switched => format!(
            "The new root now signs certificates. The old root is still trusted.\n1. Copy {name} to \
             all masters. They reload it automatically.\n2. Run this command again in two days.\n"
        ),
        Rotation::Finished => format!(
            "The old root is no longer trusted. Copy {name} to all masters, which then reject the \
             certificates that it signed.\n"
        ),
    })
}

/// Atomically replaces a secret file, preserving its owner and permissions.
fn replace_secret_file(file: &Path, text: &str) -> io::Result<()> {
    let metadata = fs::metadata(file)?;
    barque_files::durable::write_with(file, text.as_bytes(), |temp_file| {
        fchown(temp_file, Some(metadata.uid()), Some(metadata.gid()))?;
        temp_file.set_permissions(metadata.permissions())
    })
}

/// Reads the CA from `file`.
///
/// # Errors
///
/// Returns an error if the file cannot be read or does not contain a CA.
pub fn read(file: &Path) -> Result<Issuer, Error> {
    let text = fs::read_to_string(file).map_err(|error| format!("{}: {error}", file.display()))?;
    Issuer::from_pem(&text).map_err(|error| format!("{}: {error}", file.display()).into())
}

/// Creates a secret file with mode 0600.
///
/// # Errors
///
/// Returns an error if the file already exists or cannot be written.
pub fn write_new(file: &Path, text: &str) -> Result<(), Error> {
    let opened = OpenOptions::new().write(true).create_new(true).mode(0o600).open(file);
    let mut opened = opened.map_err(|error| format!("{}: {error}", file.display()))?;
    Ok(opened.write_all(text.as_bytes()).and_then(|()| opened.sync_all()).map_err(at(file))?)
}
