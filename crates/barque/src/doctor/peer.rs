//! Whether masters can be reached, and what their clocks say.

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

/// How long a connected master may take for all its answers.
const TIMEOUT: Duration = Duration::from_secs(5);

/// How often it is asked.
const ASKED: u32 = 5;

/// What a master answered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Answer {
    /// It knows a leader, so that it can serve.
    pub(super) is_led: bool,
    /// How long the fastest answer took: how far away it is, and not how busy.
    pub(super) took: Duration,
    /// How far its clock is ahead of this one, in seconds.
    pub(super) clock_ahead_s: Option<i64>,
}

/// Asks masters at these addresses (`host:port`), all at once, and says of each how it is. If fewer than `needed` answer, that is
/// in the way.
pub(super) async fn examine(
    addresses: &[&str],
    security: &Security,
    key: &str,
    needed: usize,
) -> (Vec<Finding>, Vec<Answer>) {
    let answers = join_all(addresses.iter().map(|address| ask(address, security))).await;
    let is_enough = answers.iter().filter(|answer| answer.is_ok()).count() >= needed;
    let mut findings: Vec<Finding> = addresses
        .iter()
        .zip(&answers)
        .map(|(address, answer)| told(address, answer, key, is_enough))
        .collect();
    let answered =
        addresses.iter().zip(answers).filter_map(|(address, answer)| Some((*address, answer.ok()?)));
    let answered: Vec<(&str, Answer)> = answered.collect();
    let clocks = answered.iter().filter_map(|(at, answer)| Some(((*at).to_owned(), answer.clock_ahead_s?)));
    findings.extend(clock::beside(&clocks.collect::<Vec<_>>()));
    (findings, answered.into_iter().map(|(_, answer)| answer).collect())
}

fn told(address: &str, answer: &Result<Answer, ProbeError>, key: &str, is_enough: bool) -> Finding {
    let about = "master";
    match answer {
        Ok(Answer { is_led: true, took, .. }) => {
            Finding::ok(about, format!("{address} answers after {:.1} ms", took.as_secs_f64() * 1000.0))
        }
        Ok(Answer { is_led: false, .. }) => {
            let advice = "see to it that a majority of the masters runs and reaches each other".into();
            Finding::warning(about, format!("{address} answers, but knows no leader"), advice)
        }
        Err(why) => {
            let (found, advice) = (format!("{address}: {why}"), advice(address, &why.to_string(), key));
            if is_enough {
                Finding::warning(about, found, advice)
            } else {
                Finding::failure(about, found, advice)
            }
        }
    }
}

fn advice(address: &str, why: &str, key: &str) -> String {
    let port = address.rsplit(':').next().unwrap_or_default();
    let why = why.to_ascii_lowercase();
    if why.contains("refused") {
        format!("start the master there (systemctl start barque-server), or correct {key}")
    } else if why.contains("resolve") || why.contains("lookup") {
        format!("correct {key}, or the DNS of this machine")
    } else if why.contains("certificate") || why.contains("tls") {
        "this machine and that master have keys of different authorities: see `barque authority`".into()
    } else {
        format!("let TCP port {port} through the firewalls between this machine and that one")
    }
}

async fn ask(address: &str, security: &Security) -> Result<Answer, ProbeError> {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).map_err(ProbeError::Address)?;
    let channel = security.connect(&endpoint).await.map_err(ProbeError::Connect)?;
    let asked = async {
        let mut client = HealthClient::new(channel);

        let mut took = Duration::MAX;
        for _ in 1..ASKED {
            let begun = Instant::now();
            client.check(HealthCheckRequest::default()).await?;
            took = took.min(begun.elapsed());
        }
        let answer = client.check(HealthCheckRequest::default()).await?;
        let date = answer.metadata().get("date").and_then(|date| date.to_str().ok());
        Ok(Answer {
            is_led: answer.get_ref().status() == ServingStatus::Serving,
            took,
            clock_ahead_s: date.and_then(ahead_s),
        })
    };
    tokio::time::timeout(TIMEOUT, asked).await.unwrap_or(Err(ProbeError::Timeout))
}

/// How far a date of HTTP is ahead of this clock.
fn ahead_s(date: &str) -> Option<i64> {
    let there = jiff::fmt::rfc2822::parse(date).ok()?.timestamp().as_second();
    let here = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).ok()?.as_secs();
    Some(there - i64::try_from(here).ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advice_follows_the_reason() {
        for (why, expected) in [
            ("Connection refused (os error 111)", "start the master there"),
            ("failed to lookup address information: Name or service not known", "correct masters"),
            ("invalid peer certificate: UnknownIssuer", "different authorities"),
            ("the health check timed out", "let TCP port 7010 through"),
        ] {
            let advice = advice("10.0.1.10:7010", why, "masters");
            assert!(advice.contains(expected), "{why}: {advice}");
        }
    }

    #[test]
    fn a_date_of_http_is_compared_with_this_clock() {
        let ahead_s = ahead_s("Thu, 01 Jan 1970 00:01:00 GMT").unwrap();
        assert!(ahead_s < -1_000_000_000, "{ahead_s}");
        assert_eq!(super::ahead_s("yesterday"), None);
    }
}
