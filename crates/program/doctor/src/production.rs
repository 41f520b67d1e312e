//! Reports the steps of the production checklist that an installation still lacks.

use super::finding::Finding;
use barque_daemon::authority;
use barque_daemon::error::Error;
use barque_daemon::registration::call_any;
use barque_daemon::server::ServerConfig;
use barque_host::network::open_to_public;
use barque_identity::{Identity, Security};
use barque_proto::control::v1::GetStatusRequest;
use barque_proto::control::v1::masters_client::MastersClient;
use barque_proto::peer::v1::GetSettingsRequest;
use barque_proto::peer::v1::settings_service_client::SettingsServiceClient;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, TcpStream, ToSocketAddrs};
use std::time::Duration;
use tonic::{Response, Status};

const CHECKLIST: &str = "deploy/docs/how-to/go-to-production.md";
/// Lifetime of the operator certificate, which stays in memory. The use of one that expires soon raises an alarm.
const CERTIFICATE_LIFETIME: Duration = Duration::from_secs(365 * 24 * 60 * 60);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// Checks backups, notifications and encryption through the first of `masters` that responds. Returns nothing if none
/// does, which is normal before the first start and is reported by other checks after it.
pub(super) async fn check(config: &ServerConfig, masters: &[&str], security: &Security) -> Vec<Finding> {
    let masters: Vec<String> = masters.iter().map(ToString::to_string).collect();
    let call = async |channel| SettingsServiceClient::new(channel).get_settings(GetSettingsRequest {}).await;
    let Ok(response) = call_any(&masters, security, call).await else { return Vec::new() };
    let settings: toml::Table = response.settings.parse().unwrap_or_default();
    let mut findings = vec![backups(settings.contains_key("backup"))];

    let Ok(operator) = operator(config) else { return findings };
    let call = async |channel| MastersClient::new(channel).get_status(GetStatusRequest::default()).await;
    findings
        .extend(call_any(&masters, &operator, call).await.map(|status| encryption(status.network_encrypted)));

    let call = async |channel| {
        let subscribers = barque_cli::health_alarm_subscribers(channel).await;
        subscribers.map(Response::new).map_err(|error| Status::unavailable(error.to_string()))
    };
    findings.extend(call_any(&masters, &operator, call).await.map(|subscribers| notifications(&subscribers)));
    findings
}

fn operator(config: &ServerConfig) -> Result<Security, Error> {
    let authority = authority::read(config.authority.as_deref().ok_or("the master has no CA")?)?;
    let credentials = authority.issue(&Identity::root("doctor")?, &[], CERTIFICATE_LIFETIME)?;
    Ok(Security::from_credentials(&credentials)?)
}

fn backups(is_configured: bool) -> Finding {
    if is_configured {
        return Finding::ok("backups", "the masters have a backup destination");
    }
    let advice = "set a destination outside the masters; see deploy/docs/how-to/back-up.md";
    Finding::warning("backups", "the state of the installation is not backed up", advice.into())
}

fn encryption(is_encrypted: bool) -> Finding {
    if is_encrypted {
        return Finding::ok("encryption", "task traffic between hosts is encrypted");
    }
    let advice = "run `barque network encrypt`, unless the network between the hosts is private";
    Finding::warning("encryption", "task traffic between hosts is not encrypted", advice.into())
}

/// `subscribers` are addresses, each with the reason why its last delivery failed.
fn notifications(subscribers: &[(String, Option<String>)]) -> Finding {
    let check_name = "notifications";
    if let Some((address, problem)) =
        subscribers.iter().find_map(|(address, problem)| Some((address, problem.as_ref()?)))
    {
        let advice = "correct that, and repeat `barque alarm notify ADDRESS` to send a test message";
        return Finding::warning(
            check_name,
            format!("the last message to {address} was not delivered: {problem}"),
            advice.into(),
        );
    }

    if subscribers.is_empty() {
        return Finding::warning(
            check_name,
            "health alarms reach no one",
            "run `barque alarm notify ADDRESS`".into(),
        );
    }
    let addresses: Vec<&str> = subscribers.iter().map(|(address, _)| address.as_str()).collect();
    Finding::ok(check_name, format!("health alarms are sent to {}", addresses.join(", ")))
}

/// Checks that the host's firewall keeps unknown addresses from the control ports at `addresses`. Ports that are
/// closed or on loopback are skipped.
pub(super) async fn check_firewall(addresses: &[String]) -> Option<Finding> {
    let check_name = "control ports";
    let resolved = addresses.iter().filter_map(|address| address.to_socket_addrs().ok()).flatten();
    let listeners: Vec<SocketAddrV4> = resolved
        .filter(|address| {
            !address.ip().is_loopback() && TcpStream::connect_timeout(address, CONNECT_TIMEOUT).is_ok()
        })
        .filter_map(to_ipv4)
        .collect();
    if listeners.is_empty() {
        return None;
    }

    Some(match open_to_public(listeners).await {
        Ok(open) if open.is_empty() => {
            Finding::ok(check_name, "the host's firewall closes them to unknown IPv4 addresses")
        }
        Ok(open) => {
            let open: Vec<String> = open.iter().map(ToString::to_string).collect();
            let advice =
                format!("unless a firewall in front of this host does so, restrict them as in {CHECKLIST}");
            Finding::warning(check_name, format!("open to all addresses: {}", open.join(", ")), advice)
        }
        Err(error) => Finding::warning(
            check_name,
            format!("failed to test the firewall: {error}"),
            "run the check as root on the host".into(),
        ),
    })
}

/// Returns the address at which a listener accepts IPv4 clients, if it does.
fn to_ipv4(address: SocketAddr) -> Option<SocketAddrV4> {
    match address {
        SocketAddr::V4(address) => Some(address),
        SocketAddr::V6(_) => {
            address.ip().is_unspecified().then(|| SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, address.port()))
        }
    }
}
