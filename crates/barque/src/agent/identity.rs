//! The certificate of this agent: got once with a join token, renewed when half of its time is over.

use super::AgentFile;
use crate::error::Error;
use barque_identity::{Credentials, IdentityError, JoinToken, Security, enrol, is_loopback, renew};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use std::{fs, io};

/// How often to look whether it is time.
const LOOK: Duration = Duration::from_secs(10 * 60);
/// Pause between two rounds over masters of which none gives a certificate: they may be starting.
const RETRY: Duration = Duration::from_secs(2);

/// The file of the certificate.
pub(crate) fn file(config: &AgentFile) -> PathBuf {
    config.data_dir.join("identity.pem")
}

/// How this agent connects. At its first start it joins, which waits for a master.
pub(super) async fn prepare(config: &AgentFile) -> Result<Security, Error> {
    let file = file(config);
    match fs::read_to_string(&file) {
        Ok(text) => {
            let own = Credentials::read(&text).map_err(|error| format!("{}: {error}", file.display()))?;
            return Ok(Security::of(&own)?);
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(format!("{}: {error}", file.display()).into()),
    }
    let Some(token) = &config.join_token else {
        return match config.masters.iter().find(|master| !is_loopback(master)) {
            None => Ok(Security::plain()),
            Some(master) => Err(format!(
                "{master} is another machine, and without a certificate nobody there would know who this agent is: set \
                 `join_token` to what `barque authority token` prints"
            )
            .into()),
        };
    };
    let token = JoinToken::read(token)?;
    fs::create_dir_all(&config.data_dir)?;
    let own = loop {
        match enrol(&config.masters, &token).await {
            Ok(own) => break own,
            Err(error) => tracing::warn!(%error, "trying again"),
        }
        tokio::time::sleep(RETRY).await;
    };
    own.write(&file)?;
    tracing::info!(identity = %own.identity(), "joined");
    Ok(Security::of(&own)?)
}

/// Renews the certificate in time, for as long as the agent runs; at once if it has expired while the machine was off.
pub(super) async fn keep(file: &Path, masters: &[String], security: &Security) {
    while security.is_tls() {
        let pause = match renew_if_due(file, masters, security).await {
            Ok(()) => LOOK,
            Err(error) => {
                tracing::warn!(%error, "the certificate is not renewed; trying again");
                RETRY
            }
        };
        tokio::time::sleep(pause).await;
    }
    std::future::pending().await
}

async fn renew_if_due(file: &Path, masters: &[String], security: &Security) -> Result<(), IdentityError> {
    let failed = |error| IdentityError::File { path: file.display().to_string(), error };
    let own = Credentials::read(&fs::read_to_string(file).map_err(failed)?)?;
    if own.fresh().contains(&SystemTime::now()) {
        return Ok(());
    }
    let new = renew(masters, &own).await?;
    new.write(file)?;
    security.replace(&new)
}
