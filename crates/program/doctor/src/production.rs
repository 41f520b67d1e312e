//! Reports the steps of the production checklist that an installation still lacks.

use super::finding::Finding;
use barque_daemon::authority;
use barque_daemon::error::Error;
use barque_daemon::registration::call_any;
use barque_daemon::server::ServerConfig;
use barque_host::network::open_to_public;
use barque_identity::{Identity, Security};
use barque_proto::control::v1::GetStatusRequest;
use barque_proto::control::v1::master_service_client::MasterServiceClient;
use barque_proto::peer::v1::GetSettingsRequest;
use barque_proto::peer::v1::settings_service_client::SettingsServiceClient;
use std::net::{Ipv4Addr, SocketAddr, TcpStream, ToSocketAddrs};
use std::time::Duration;
use tonic::transport::Channel;
use tonic::{Response, Status};

const CHECKLIST: &str = "deploy/docs/how-to/go-to-production.md";
/// Lifetime of the operator certificate, which stays in memory. The use of one that expires soon raises an alarm.
const CERTIFICATE_LIFETIME: Duration = Duration::from_secs(365 * 24 * 60 * 60);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// Checks backups, notifications and encryption through the first of `masters` that responds.
pub(super) async fn check(config: &ServerConfig, masters: &[&str], security: &Security) -> Vec<Finding> {
    let masters: Vec<String> = masters.iter().map(ToString::to_string).collect();
    let call = async |channel| SettingsServiceClient::new(channel).get_settings(GetSettingsRequest {}).await;
    let settings = call_any(&masters, security, call).await;
    let settings = settings.map(|response| response.settings.parse::<toml::Table>().unwrap_or_default());

    let operator = operator(config, security);
    let query =
        async |channel| MasterServiceClient::new(channel).get_status(GetStatusRequest::default()).await;
    let status = call_as(&masters, &operator, query).await;

    let query = async |channel| {
        let subscribers = barque_cli::health_alarm_subscribers(channel).await;
        subscribers.map(Response::new).map_err(|error| Status::unavailable(error.to_string()))
    };
    let subscribers = call_as(&masters, &operator, query).await;

    vec![
        settings.map_or_else(unchecked("backups"), |settings| backups(settings.contains_key("backup"))),
        status.map_or_else(unchecked("encryption"), |status| encryption(status.network_encrypted)),
        subscribers.map_or_else(unchecked("notifications"), |subscribers| notifications(&subscribers)),
    ]
}

async fn call_as<T>(
    masters: &[String],
    operator: &Result<Security, Error>,
    call: impl AsyncFn(Channel) -> Result<Response<T>, Status>,
) -> Result<T, Error> {
    call_any(masters, operator.as_ref().map_err(ToString::to_string)?, call).await
}

fn unchecked(check_name: &'static str) -> impl Fn(Error) -> Finding {
    move |error| {
        let advice = "repeat the check as root while the masters have a quorum";
        Finding::warning(check_name, format!("failed to query the masters: {error}"), advice.into())
    }
}

/// Returns the credentials of an operator, or `security` if the master has no CA and therefore requires none.
fn operator(config: &ServerConfig, security: &Security) -> Result<Security, Error> {
    let Some(path) = &config.authority else { return Ok(security.clone()) };

    let authority = authority::read(path)?;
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
    let listeners: Vec<SocketAddr> = resolved
        .filter(|address| {
            !address.ip().is_loopback() && TcpStream::connect_timeout(address, CONNECT_TIMEOUT).is_ok()
        })
        .flat_map(with_ipv4)
        .collect();
    if listeners.is_empty() {
        return None;
    }

    Some(match open_to_public(listeners).await {
        Ok(open) if open.is_empty() => {
            Finding::ok(check_name, "the host's firewall closes them to unknown addresses")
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

/// Returns the addresses at which a listener accepts clients. One on `::` also accepts those of IPv4.
fn with_ipv4(address: SocketAddr) -> impl Iterator<Item = SocketAddr> {
    let is_dual_stack = address.is_ipv6() && address.ip().is_unspecified();
    let ipv4 = is_dual_stack.then(|| SocketAddr::from((Ipv4Addr::UNSPECIFIED, address.port())));
    ipv4.into_iter().chain([address])
}
