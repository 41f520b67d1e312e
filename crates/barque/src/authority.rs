//! `barque authority`: the keys of an installation, made and used beside it. Only to revoke them the masters are asked.

use crate::error::Error;
use barque_identity::{Authority as Issuer, Identity, JoinToken, Role, Rotation};
use clap::{Args, Subcommand};
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

const HOUR: Duration = Duration::from_secs(60 * 60);
/// How far apart the steps of a rotation are. Agents renew their certificates twice a day, and a day may go by until all masters
/// have the file.
const BETWEEN_STEPS: Duration = Duration::from_secs(2 * 24 * 60 * 60);

/// What to do with the keys of an installation.
#[derive(Debug, Subcommand)]
pub(crate) enum Authority {
    #[command(flatten)]
    Own(Own),
    #[command(flatten)]
    Lost(barque_cli::Revocation),
}

/// What the authority does by itself.
#[derive(Debug, Subcommand)]
pub(crate) enum Own {
    /// Make an authority: give the same file to all masters, and keep it secret
    Create {
        /// The file to write; it must not be there yet
        file: PathBuf,
    },
    /// Print a token with which new machines join (`join_token` in their configuration)
    Token {
        #[command(flatten)]
        of: File,
        /// They join as masters, and get the authority itself for it; else as agents
        #[arg(long)]
        master: bool,
        /// How many hours it is good for
        #[arg(long, default_value_t = 1, value_name = "HOURS", value_parser = clap::value_parser!(u32).range(1..=8760))]
        hours: u32,
    },
    /// Print the identity of a person or program that uses the native API (BARQUE_IDENTITY)
    Operator {
        /// Who it is for: letters, digits and .-_@
        name: String,
        #[command(flatten)]
        of: File,
        /// How many days it lasts
        #[arg(long, default_value_t = 365, value_name = "DAYS", value_parser = clap::value_parser!(u32).range(1..=3650))]
        days: u32,
    },
    /// Print the certificate to trust, for AWS clients (AWS_CA_BUNDLE)
    Certificate {
        #[command(flatten)]
        of: File,
    },
    /// Let another root take the place of the authority's while everybody works on: call this three times, and it says what to do between
    Rotate {
        #[command(flatten)]
        of: File,
        /// Do not wait until all machines have new certificates: those that have none yet are shut out, and have to join anew
        #[arg(long)]
        now: bool,
    },
}

/// Which authority.
#[derive(Debug, Args)]
pub(crate) struct File {
    /// Its file
    #[arg(
        long = "authority",
        value_name = "FILE",
        env = "BARQUE_AUTHORITY",
        default_value = "authority.pem"
    )]
    file: PathBuf,
}

/// Does it.
pub(crate) fn run(command: Own) -> Result<(), Error> {
    let text = match command {
        Own::Create { file } => {
            write_new(&file, &Issuer::generate()?.to_pem())?;
            format!(
                "{} is the authority: set `authority` in the configuration of every master to it.\n",
                file.display()
            )
        }
        Own::Token { of, master, hours } => {
            let make = if master { JoinToken::for_masters } else { JoinToken::new };
            format!("{}\n", make(&read(&of.file)?, HOUR * hours))
        }
        Own::Operator { name, of, days } => {
            read(&of.file)?.identify(&Identity::new(Role::Operator, &name)?, &[], 24 * HOUR * days)?.to_pem()
        }
        Own::Certificate { of } => read(&of.file)?.certificate_pem(),
        Own::Rotate { of, now } => rotate(&of.file, now)?,
    };
    io::stdout().write_all(text.as_bytes())?;
    Ok(())
}

/// Does the next step, and says what comes after it.
fn rotate(file: &Path, now: bool) -> Result<String, Error> {
    let (authority, name) = (read(file)?, file.display());
    let step = authority.rotate()?;
    let changed_at = fs::metadata(file)?.modified()?;
    let age = SystemTime::now().duration_since(changed_at).unwrap_or_default();
    if step != Rotation::Begun && !now && age < BETWEEN_STEPS {
        let hours = (BETWEEN_STEPS - age).as_secs().div_ceil(HOUR.as_secs());
        return Err(format!(
            "{name} was changed a short while ago, and machines that have no new certificates since would be shut out: call this \
             again in {hours} hours, or with --now if you cannot wait for them"
        )
        .into());
    }
    rewrite(file, &authority.to_pem()).map_err(|error| format!("{name}: {error}"))?;
    Ok(match step {
        Rotation::Begun => format!(
            "{name} has a second root now, which everybody is to trust before it signs anything for machines.\n\
             1. Copy the file to all masters. They read it by themselves.\n\
             2. Replace what people and programs were given: `barque authority operator`, `certificate` and `token` print what is good\n   \
                before and after the change.\n\
             3. In two days, call this again.\n"
        ),
        Rotation::Switched => format!(
            "The new root signs from now on, and the old one is trusted on.\n\
             1. Copy {name} to all masters. They read it by themselves.\n\
             2. In two days, call this again.\n"
        ),
        Rotation::Finished => format!(
            "The old root is trusted no more. Copy {name} to all masters: then nobody comes in with what it signed.\n"
        ),
    })
}

/// Replaces a secret file as a whole. Who could read it before can read it after.
fn rewrite(file: &Path, text: &str) -> io::Result<()> {
    let before = fs::metadata(file)?;
    barque_files::durable::write_with(file, text.as_bytes(), |draft| {
        fchown(draft, Some(before.uid()), Some(before.gid()))?;
        draft.set_permissions(before.permissions())
    })
}

/// The authority in a file.
///
/// # Errors
/// If it cannot be read, or is none.
pub(crate) fn read(file: &Path) -> Result<Issuer, Error> {
    let text = fs::read_to_string(file).map_err(|error| format!("{}: {error}", file.display()))?;
    Issuer::read(&text).map_err(|error| format!("{}: {error}", file.display()).into())
}

/// Writes a secret file that is not there yet.
///
/// # Errors
/// If it is there, or the disk refuses.
pub(crate) fn write_new(file: &Path, text: &str) -> Result<(), Error> {
    let opened = OpenOptions::new().write(true).create_new(true).mode(0o600).open(file);
    let mut opened = opened.map_err(|error| format!("{}: {error}", file.display()))?;
    opened.write_all(text.as_bytes())?;
    Ok(opened.sync_all()?)
}
