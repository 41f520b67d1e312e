//! Loads a master's TLS configuration and reloads it when the certificate files change.

use super::ServerConfig;
use crate::authority;
use crate::error::Error;
use axum::http::uri::Authority;
use barque_identity::{
    Acceptor, Caller, CertificateAuthority, Clients, Identity, Peer, Role, Security, ServerCertificate,
    is_loopback,
};
use barque_replica::{AlarmKind, Alarms, Replica};
use barque_state::clock::SKEW_MS_MAX;
use std::convert::Infallible;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tonic::service::Interceptor;
use tonic::{Request, Status};

/// Interval between reloads of the certificate files.
const RELOAD_INTERVAL: Duration = Duration::from_secs(2);
/// Warning threshold for CA expiry. A rotation is started manually and takes several days.
pub const CA_EXPIRY_WARNING: Duration = Duration::from_secs(90 * 24 * 60 * 60);
/// Warning threshold for the AWS endpoint's certificate. Automated renewal normally happens earlier.
pub const AWS_CERTIFICATE_EXPIRY_WARNING: Duration = Duration::from_secs(14 * 24 * 60 * 60);
/// Warning threshold for an operator's certificate, which lasts a year by default.
const OPERATOR_CERTIFICATE_EXPIRY_WARNING: Duration = Duration::from_secs(14 * 24 * 60 * 60);

/// Returns the master's transport security and the CA with which it issues certificates.
///
/// # Errors
///
/// Returns an error if the CA cannot be loaded, or if no CA is configured and an address is not on loopback.
pub fn load(config: &ServerConfig) -> Result<(Security, Option<Arc<CertificateAuthority>>), Error> {
    let addresses = [&config.raft_addr, &config.control_addr, &config.aws_addr];
    let Some(file) = &config.authority else {
        let bound = config.bound_addresses();
        return match addresses.into_iter().chain(&bound).find(|address| !is_loopback(address)) {
            None => Ok((Security::plain(), None)),
            Some(address) => Err(format!(
                "{address} is not a loopback address, and without a CA connections are neither \
                 encrypted nor authenticated: create one with `barque authority create FILE` and set \
                 `authority` to it on all masters"
            )
            .into()),
        };
    };
    let authority = Arc::new(authority::read(file)?);
    let host =
        |address: &String| address.rsplit_once(':').map(|(host, _)| host.trim_matches(['[', ']']).to_owned());
    let mut hosts: Vec<String> = addresses.into_iter().filter_map(host).collect();
    let registry = config.registry_address.as_deref().and_then(|address| address.parse::<Authority>().ok());
    hosts.extend(registry.map(|registry| registry.host().trim_matches(['[', ']']).to_owned()));
    hosts.sort_unstable();
    hosts.dedup();
    Ok((Security::for_master(Arc::clone(&authority), &config.name, hosts)?, Some(authority)))
}

/// Loads the certificate for AWS clients, if one is configured instead of the installation's own.
///
/// # Errors
///
/// Returns an error if the files cannot be loaded or only the key is configured.
pub fn aws_certificate(config: &ServerConfig) -> Result<Option<Arc<ServerCertificate>>, Error> {
    match (&config.aws_certificate, &config.aws_certificate_key) {
        (None, None) => Ok(None),
        (None, Some(_)) => Err("aws_certificate_key is set but aws_certificate is not: set both".into()),
        (Some(certificate), key) => {
            Ok(Some(Arc::new(ServerCertificate::read(certificate, key.as_ref().unwrap_or(certificate))?)))
        }
    }
}

/// Returns the TLS acceptor for the AWS port.
pub(super) fn aws_acceptor(
    security: &Security,
    certificate: Option<&Arc<ServerCertificate>>,
) -> Result<Acceptor, Error> {
    Ok(match certificate {
        Some(certificate) => Acceptor::with_server_certificate(Arc::clone(certificate))?
            .with_isolation(security.isolation().clone()),
        None => security.acceptor(Clients::Web)?,
    })
}

/// Periodically reloads the CA and the AWS certificate. An invalid file leaves the previous contents in
/// effect. Raises an alarm for each that is about to expire. Never returns.
pub(super) async fn reload_files(
    config: &ServerConfig,
    security: &Security,
    certificate: Option<&ServerCertificate>,
    alarms: &Alarms,
) -> Infallible {
    let mut ca_log = ReloadLog::default();
    let mut certificate_log = ReloadLog::default();
    loop {
        if let Some(file) = &config.authority {
            let result = authority::read(file).and_then(|new| {
                let expires_at = new.expires_at()?;
                let is_new = security.replace_ca(new)?;
                let subject = format!("the CA certificate of master {}", config.name);
                alarms.set(AlarmKind::CaExpiring, expiry_alarm(&subject, expires_at, CA_EXPIRY_WARNING));
                Ok(is_new)
            });
            ca_log.record(file, result);
        }
        if let (Some(file), Some(certificate)) = (&config.aws_certificate, certificate) {
            certificate_log.record(file, reload_certificate(certificate));
            let subject = format!("the AWS endpoint certificate of master {}", config.name);
            let alarm = |expires_at| expiry_alarm(&subject, expires_at, AWS_CERTIFICATE_EXPIRY_WARNING);
            alarms.set(AlarmKind::CertificateExpiring, certificate.expires_at().ok().and_then(alarm));
        }
        tokio::time::sleep(RELOAD_INTERVAL).await;
    }
}

/// Returns an interceptor that sends callers to another master while this host's clock differs from the majority's.
/// Join tokens and certificates are checked and dated with the host's clock.
pub(super) fn require_synchronized_clock(replica: &Replica) -> impl Interceptor + Clone + use<> {
    let replica = replica.clone();
    move |request| {
        let skew_ms = replica.wall_clock().0.abs_diff(barque_replica::wall_clock().0);
        if skew_ms > SKEW_MS_MAX {
            return Err(Status::unavailable(
                "this master's clock differs from the other masters': synchronize it, or use another master",
            ));
        }
        Ok(request)
    }
}

/// Returns an interceptor that raises an alarm when an operator uses a certificate that expires soon. Operators'
/// certificates are issued offline, so a master learns of one only from its use.
pub(super) fn watch_operator_certificates(replica: &Replica) -> impl Interceptor + Clone + use<> {
    let replica = replica.clone();
    move |request: Request<()>| {
        if let Some(message) = request.extensions().get().and_then(operator_certificate_alarm) {
            replica.alarms().record_incident(AlarmKind::OperatorCertificateExpiring, message);
        }
        Ok(request)
    }
}

fn operator_certificate_alarm(peer: &Peer) -> Option<String> {
    let Caller::Authenticated(identity) = &peer.caller else { return None };
    let expires_at = peer.expires_at.filter(|_| identity.role() == Role::Operator)?;

    // A certificate that was issued for a few days is meant to expire.
    let lifetime = expires_at.duration_since(peer.issued_at?).ok()?;
    if lifetime < 2 * OPERATOR_CERTIFICATE_EXPIRY_WARNING {
        return None;
    }

    let name = identity.name();
    let alarm = expiry_alarm("the certificate", expires_at, OPERATOR_CERTIFICATE_EXPIRY_WARNING)?;
    let arguments = Identity::root_holder(name).map_or(name.to_owned(), |holder| format!("{holder} --root"));

    Some(format!(
        "operator {name} needs a new certificate from `barque authority operator {arguments}`: {alarm}"
    ))
}

/// Returns an alarm message if less than `threshold` remains until `expires_at`.
pub(super) fn expiry_alarm(subject: &str, expires_at: SystemTime, threshold: Duration) -> Option<String> {
    let at = jiff::Timestamp::try_from(expires_at).ok()?;
    match expires_at.duration_since(SystemTime::now()) {
        Ok(remaining) => (remaining < threshold).then(|| format!("{subject} expires at {at}")),
        Err(_) => Some(format!("{subject} expired at {at}")),
    }
}

fn reload_certificate(certificate: &ServerCertificate) -> Result<bool, Error> {
    let is_new = certificate.reload()?;
    if certificate.expires_at()? <= SystemTime::now() {
        return Err("the certificate has expired and AWS clients reject it: renew it".into());
    }
    Ok(is_new)
}

/// Logs reload results for one file, suppressing repeats of the same error.
#[derive(Default)]
struct ReloadLog(Option<String>);

impl ReloadLog {
    fn record(&mut self, file: &Path, result: Result<bool, Error>) {
        let file = file.display();
        match result {
            Ok(is_new) => {
                self.0 = None;
                if is_new {
                    tracing::info!(%file, "reloaded changed file");
                }
            }
            Err(error) => {
                let reason = error.to_string();
                if self.0.as_ref() != Some(&reason) {
                    tracing::error!(%file, reason, "failed to reload file; its previous contents remain in effect");
                    self.0 = Some(reason);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expiry_alarm_starts_at_the_threshold() {
        let now = SystemTime::now();
        let day = Duration::from_secs(24 * 60 * 60);
        let alarm = |expires_at| expiry_alarm("it", expires_at, 2 * day).unwrap_or_default();
        assert_eq!(alarm(now + 3 * day), "");
        assert!(alarm(now + day).starts_with("it expires at"));
        assert!(alarm(now - day).starts_with("it expired at"));
    }
}
