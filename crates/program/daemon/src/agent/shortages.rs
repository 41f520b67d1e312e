//! Reports the resources that an agent's host has nearly exhausted.

use crate::resources;
use barque_identity::Security;
use std::convert::Infallible;
use std::path::Path;
use std::time::{Duration, SystemTime};
use tokio::sync::watch;

/// A certificate with less time left should long have been renewed.
const VALIDITY_MIN: Duration = Duration::from_secs(6 * 60 * 60);

pub(super) async fn run(
    data_dir: &Path,
    security: &Security,
    reported: watch::Sender<Vec<&'static str>>,
) -> Infallible {
    loop {
        tokio::time::sleep(resources::CHECK_INTERVAL).await;

        let previous = reported.borrow().clone();
        let mut low = resources::low(resources::of_host(data_dir).await, &previous);
        if security.certificate_expires_at().is_some_and(|at| at < SystemTime::now() + VALIDITY_MIN) {
            low.push("certificate-validity");
        }

        if low != previous {
            reported.send_replace(low);
        }
    }
}
