//! The agent's certificate: enrollment with a join token, and certificate rotation at half of its lifetime.

use super::AgentFile;
use crate::error::Error;
use crate::systemd;
use barque_agent::FailureLog;
use barque_identity::{Credentials, IdentityError, JoinToken, Security, enrol, is_loopback, rejoin, renew};
use std::path::PathBuf;
use std::time::{Duration, SystemTime};
use std::{fs, io};
use tokio::time::Instant;

/// Interval between checks for whether renewal is due.
const RENEWAL_CHECK_INTERVAL: Duration = Duration::from_secs(10 * 60);
/// Retry backoff after no master issued a certificate. The masters may still be starting.
const RETRY_BACKOFF: Duration = Duration::from_secs(2);

/// Returns the path of the certificate file.
pub fn file(config: &AgentFile) -> PathBuf {
    config.data_dir.join("identity.pem")
}

/// Returns the agent's transport security. On first start, enrolls with the join token, retrying until a
/// master responds.
pub(super) async fn prepare(config: &AgentFile) -> Result<Security, Error> {
    let file = file(config);
    match fs::read_to_string(&file) {
        Ok(text) => {
            let credentials =
                Credentials::from_pem(&text).map_err(|error| format!("{}: {error}", file.display()))?;
            return Ok(Security::from_credentials(&credentials)?.with_proxy(config.proxy()));
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(format!("{}: {error}", file.display()).into()),
    }
    let Some(token) = config.read_join_token()? else {
        return match config.masters.iter().find(|master| !is_loopback(master)) {
            None => Ok(Security::plain()),
            Some(master) => Err(format!(
                "master {master} is not on loopback, so the agent needs a certificate: run `barque join`, or set \
                 `join_token` to the output of `barque authority token`"
            )
            .into()),
        };
    };
    let token = JoinToken::parse(&token)?;
    fs::create_dir_all(&config.data_dir)?;
    systemd::ready("waiting for a master to issue a certificate");
    let mut failures = FailureLog::default();
    let credentials = loop {
        match enrol(&config.masters, &token, &config.proxy()).await {
            Ok(credentials) => break credentials,
            Err(error) if failures.is_due("", &error.to_string(), Instant::now()) => {
                tracing::warn!(%error, "failed to enroll; retrying");
            }
            Err(_) => {}
        }
        tokio::time::sleep(RETRY_BACKOFF).await;
    };
    credentials.write(&file)?;
    tracing::info!(identity = %credentials.identity(), "joined");
    Ok(Security::from_credentials(&credentials)?.with_proxy(config.proxy()))
}

/// Renews the certificate whenever it is due, immediately if it expired while the host was down. Never
/// returns.
pub(super) async fn run_rotation(config: &AgentFile, security: &Security) {
    if let Err(error) = rejoin_with_token(config, security).await {
        tracing::warn!(%error, "failed to present the configured join token");
    }

    let mut failures = FailureLog::default();
    while security.is_tls() {
        let delay = match renew_if_due(config, security).await {
            Ok(()) => RENEWAL_CHECK_INTERVAL,
            Err(error) => {
                if failures.is_due("", &error.to_string(), Instant::now()) {
                    tracing::warn!(%error, "failed to renew the certificate; retrying");
                }
                RETRY_BACKOFF
            }
        };
        tokio::time::sleep(delay).await;
    }
    std::future::pending().await
}

/// Presents the configured join token once more, unless it has expired. A deregistered instance returns in this way,
/// and a registered one gets the token's roles.
async fn rejoin_with_token(config: &AgentFile, security: &Security) -> Result<(), Error> {
    let token = config.read_join_token().ok().flatten().and_then(|text| JoinToken::parse(&text).ok());
    let Some(token) = token.filter(|token| security.is_tls() && token.expires_at() > SystemTime::now())
    else {
        return Ok(());
    };

    let credentials = Credentials::from_pem(&fs::read_to_string(file(config))?)?;
    let masters = crate::known_masters::read(&config.data_dir, &config.masters);
    // The current certificate stays in use, because it names the same instance.
    rejoin(&masters, &credentials, &token, &config.proxy()).await?;
    Ok(())
}

async fn renew_if_due(config: &AgentFile, security: &Security) -> Result<(), IdentityError> {
    let file = &file(config);
    let file_error = |error| IdentityError::File { path: file.display().to_string(), error };
    let credentials = Credentials::from_pem(&fs::read_to_string(file).map_err(file_error)?)?;
    if credentials.fresh_period().contains(&SystemTime::now()) {
        return Ok(());
    }
    let masters = crate::known_masters::read(&config.data_dir, &config.masters);
    let renewed = renew(&masters, &credentials, &config.proxy()).await?;
    renewed.write(file)?;
    security.replace(&renewed)
}
