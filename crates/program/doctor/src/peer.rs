//! Checks the reachability and the clocks of masters.

use super::clock;
use super::finding::Finding;
use barque_identity::{Security, root_cause};
use futures::future::join_all;
use std::time::{Duration, Instant, SystemTime};
use tonic::transport::Endpoint;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

/// The health check of a master failed.
#[derive(Debug, thiserror::Error)]
enum ProbeError {
    #[error("invalid address: {0}")]
    Address(tonic::transport::Error),
    #[error("{}", root_cause(.0))]
    Connect(tonic::transport::Error),
    #[error("{}", .0.message())]
    Rpc(#[from] tonic::Status),
    #[error("the health check timed out")]
    Timeout,
}

/// Timeout for all health checks of one master, once connected.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Number of health checks per master.
const PROBE_COUNT: u32 = 5;

/// Result of probing a master.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Probe {
    /// Whether the master knows a leader and can therefore serve requests.
    pub(super) has_leader: bool,
    /// Shortest round trip, which reflects network distance rather than load.
    pub(super) round_trip: Duration,
    /// Seconds by which the master's clock is ahead of the local one.
    pub(super) clock_ahead_s: Option<i64>,
}

/// Probes the masters at `addresses` (`host:port`) concurrently and returns a finding for each. Unreachable
/// masters are failures if fewer than `needed` respond, and warnings otherwise.
pub(super) async fn check(
    addresses: &[&str],
    security: &Security,
    key: &str,
    needed: usize,
) -> (Vec<Finding>, Vec<Probe>) {
    let results = join_all(addresses.iter().map(|address| probe_master(address, security))).await;
    let has_enough = results.iter().filter(|result| result.is_ok()).count() >= needed;
    let mut findings: Vec<Finding> = addresses
        .iter()
        .zip(&results)
        .map(|(address, result)| to_finding(address, result, key, has_enough))
        .collect();
    let reachable =
        addresses.iter().zip(results).filter_map(|(address, result)| Some((*address, result.ok()?)));
    let reachable: Vec<(&str, Probe)> = reachable.collect();
    let clocks =
        reachable.iter().filter_map(|(address, result)| Some(((*address).to_owned(), result.clock_ahead_s?)));
    findings.extend(clock::check_skew(&clocks.collect::<Vec<_>>()));
    (findings, reachable.into_iter().map(|(_, result)| result).collect())
}

fn to_finding(address: &str, result: &Result<Probe, ProbeError>, key: &str, has_enough: bool) -> Finding {
    let check_name = "master";
    match result {
        Ok(Probe { has_leader: true, round_trip, .. }) => Finding::ok(
            check_name,
            format!("{address} responds in {:.1} ms", round_trip.as_secs_f64() * 1000.0),
        ),
        Ok(Probe { has_leader: false, .. }) => {
            let advice =
                "make sure that a quorum of masters is running and that they can reach each other".into();
            Finding::warning(check_name, format!("{address} responds but has no leader"), advice)
        }
        Err(reason) => {
            let found = format!("{address}: {reason}");
            let advice = advice(address, &reason.to_string(), key);
            if has_enough {
                Finding::warning(check_name, found, advice)
            } else {
                Finding::failure(check_name, found, advice)
            }
        }
    }
}

fn advice(address: &str, reason: &str, key: &str) -> String {
    let port = address.rsplit(':').next().unwrap_or_default();
    let reason = reason.to_ascii_lowercase();
    if reason.contains("proxy authorization") {
        "put the proxy's credentials in its URL: http://USER:PASSWORD@HOST:PORT".into()
    } else if reason.starts_with("proxy ") || reason.contains("proxy url") {
        format!("correct HTTPS_PROXY and allow CONNECT to port {port} there, or list the master in NO_PROXY")
    } else if reason.contains("refused") {
        format!("start the master there (systemctl start barque-server), or correct {key}")
    } else if reason.contains("resolve") || reason.contains("lookup") {
        format!("correct {key} or this host's DNS configuration")
    } else if reason.contains("not valid yet") || reason.contains("certificate expired") {
        format!("this host's clock is probably wrong; {}", clock::ADVICE)
    } else if reason.contains("certificate") || reason.contains("tls") {
        "this host and the master use different certificate authorities: see `barque authority`".into()
    } else {
        format!("allow TCP port {port} through the firewalls between this host and the master")
    }
}

async fn probe_master(address: &str, security: &Security) -> Result<Probe, ProbeError> {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).map_err(ProbeError::Address)?;
    let channel = security.connect(&endpoint).await.map_err(ProbeError::Connect)?;
    let probe = async {
        let mut client = HealthClient::new(channel);

        let mut round_trip = Duration::MAX;
        for _ in 1..PROBE_COUNT {
            let started = Instant::now();
            client.check(HealthCheckRequest::default()).await?;
            round_trip = round_trip.min(started.elapsed());
        }
        let response = client.check(HealthCheckRequest::default()).await?;
        let date = response.metadata().get("date").and_then(|date| date.to_str().ok());
        Ok(Probe {
            has_leader: response.get_ref().status() == ServingStatus::Serving,
            round_trip,
            clock_ahead_s: date.and_then(ahead_s),
        })
    };
    tokio::time::timeout(TIMEOUT, probe).await.unwrap_or(Err(ProbeError::Timeout))
}

/// Returns the seconds by which an HTTP date is ahead of the local clock.
fn ahead_s(date: &str) -> Option<i64> {
    let remote_s = jiff::fmt::rfc2822::parse(date).ok()?.timestamp().as_second();
    let local_s = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).ok()?.as_secs();
    Some(remote_s - i64::try_from(local_s).ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_matches_error() {
        for (reason, expected) in [
            ("Connection refused (os error 111)", "start the master there"),
            ("failed to lookup address information: Name or service not known", "correct masters"),
            ("invalid peer certificate: UnknownIssuer", "different certificate authorities"),
            ("proxy 10.0.0.1:3128: Connection refused (os error 111)", "allow CONNECT to port 7010"),
            ("the health check timed out", "allow TCP port 7010 through"),
        ] {
            let advice = advice("10.0.1.10:7010", reason, "masters");
            assert!(advice.contains(expected), "{reason}: {advice}");
        }
    }

    #[test]
    fn compares_http_date_with_local_clock() {
        let ahead_s = ahead_s("Thu, 01 Jan 1970 00:01:00 GMT").unwrap();
        assert!(ahead_s < -1_000_000_000, "{ahead_s}");
        assert_eq!(super::ahead_s("yesterday"), None);
    }
}
