//! The `/metrics` endpoint of masters and agents.
//!
//! A response has two parts: the counters and histograms that components record as they work
//! (`barque-telemetry`), and gauges that are read from memory for the scrape. Neither needs a quorum.

pub(crate) mod process;
pub(crate) mod proxy;
#[cfg(test)]
mod reference;

use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use axum::routing::{MethodRouter, get};
use barque_telemetry::metrics::Catalog;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use tokio::sync::Mutex;

/// The gauges are reused for this multiple of the time that reading them took. The endpoint is unauthenticated
/// and reading blocks the state machine, so a flood of scrapes must cost only a small share of its time.
const REUSE_FACTOR: u32 = 20;
/// Maximum age of the gauges, in case the host stalled while they were read.
const REUSE_MAX: Duration = Duration::from_secs(1);

/// Builds responses, one at a time.
struct Scraper<R> {
    recorded: &'static Catalog,
    read: R,
    gauges: Catalog,
    reuse_until: Instant,
}

impl<R: Fn() -> Catalog> Scraper<R> {
    fn scrape(&mut self) -> Result<String, std::fmt::Error> {
        let started = Instant::now();
        if started >= self.reuse_until {
            self.gauges = (self.read)();
            self.reuse_until = started + (started.elapsed() * REUSE_FACTOR).min(REUSE_MAX);
        }
        Catalog::encode(&[self.recorded, &self.gauges])
    }
}

/// Returns the handler of `/metrics`. `read` runs on a blocking thread.
pub(crate) fn route(recorded: &'static Catalog, read: impl Fn() -> Catalog + Send + 'static) -> MethodRouter {
    let scraper = Scraper { recorded, read, gauges: Catalog::default(), reuse_until: Instant::now() };
    let scraper = Arc::new(Mutex::new(scraper));
    get(move || async move {
        let mut scraper = scraper.lock_owned().await;
        match tokio::task::spawn_blocking(move || scraper.scrape()).await {
            Ok(Ok(text)) => ([(CONTENT_TYPE, Catalog::CONTENT_TYPE)], text).into_response(),
            Ok(Err(_)) | Err(_) => {
                (StatusCode::INTERNAL_SERVER_ERROR, "failed to collect the metrics\n").into_response()
            }
        }
    })
}

/// Adds the expiry of each certificate that is in use.
pub(crate) fn add_certificates(catalog: &mut Catalog, certificates: &[(&str, Option<SystemTime>)]) {
    let seconds = |at: SystemTime| at.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64();
    catalog.gauges(
        "barque_certificate_expiry_timestamp_seconds",
        "Expiry of a certificate. `certificate` is `ca`, `master` or `aws` (`aws_certificate`) on masters, and \
         `agent` on agents. Absent without TLS",
        ["certificate"],
        certificates.iter().filter_map(|(name, at)| Some(([*name], seconds((*at)?)))),
    );
}
