//! The alarm and the metric about certificates that expire.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use barque_context::{Consistency, MasterContext};
use barque_monitoring::{Metric, Point};
use barque_routing::elb::{Arn, Certificate, CertificateRequest, Listener};
use barque_service_kit::control::{Leader, Periodic, ProviderError};
use barque_service_kit::{Resource, StoreError, View, read};

use crate::pem;

const DAY_MS: u64 = 86_400_000;
/// How long before its expiry an imported certificate raises the alarm.
const IMPORTED_WARNING_MS: u64 = 14 * DAY_MS;

/// A certificate that expires soon, or has expired.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ExpiringCertificate {
    /// Whether no listener uses it.
    pub is_unused: bool,
    /// The end of its validity.
    pub expires_at: SystemTime,
    /// Its ID.
    pub id: String,
    /// What the operator can do.
    pub advice: String,
}

/// Returns the issued and imported certificates, each with its expiry in milliseconds since the Unix epoch.
fn expiries<'a>(view: &'a View<'_>) -> impl Iterator<Item = (Certificate, u64)> + 'a {
    let certificates = view.list::<Certificate>("", None).flatten().filter(|it| !it.is_pending());
    certificates.filter_map(|certificate| {
        let validity = pem::validity_ms(&certificate.certificate_pem).ok()?;
        Some((certificate.value, validity.end))
    })
}

/// Returns the imported certificates that expire within two weeks, and the issued ones whose renewal has failed for
/// half of the time that it had. Those in use come first, in the order of their expiry.
#[must_use]
pub fn expiring_certificates(view: &View<'_>) -> BTreeSet<ExpiringCertificate> {
    let expiring = expiries(view).filter_map(|(certificate, expiry_ms)| {
        let id = certificate.uuid;
        let (warning_ms, advice) = match view.get::<CertificateRequest>(&id).ok()? {
            Some(request) => (
                expiry_ms.saturating_sub(certificate.imported_at_ms) / 6,
                format!("it has not been renewed; see `barque certificate show {}`", request.names.first()?),
            ),
            None => (IMPORTED_WARNING_MS, "import a new one under its ARN".to_owned()),
        };

        let expires_at = UNIX_EPOCH + Duration::from_millis(expiry_ms);
        let is_unused = view.referrers::<Listener>(&Certificate::key(&id), None).next().is_none();
        (view.now().0 + warning_ms > expiry_ms).then_some(ExpiringCertificate {
            is_unused,
            expires_at,
            id,
            advice,
        })
    });
    expiring.collect()
}

/// Publishes `DaysToExpiry` for CloudWatch alarms.
pub(crate) struct Publisher(pub(crate) MasterContext);

impl Periodic for Publisher {
    type Memory = ();

    const INTERVAL_MS: u64 = 60_000;
    const KINDS: &'static [&'static str] = &[Certificate::KIND];

    fn name(&self) -> &'static str {
        "certificate-metrics"
    }

    async fn run(&self, leader: &Leader, (): &mut ()) -> Result<(), ProviderError> {
        let now_ms = leader.now().0;
        let point = |(certificate, expiry_ms): (Certificate, u64)| {
            let arn = certificate.arn(self.0.scope());
            let metric =
                Metric::new("AWS/CertificateManager", "DaysToExpiry", [("CertificateArn", arn.as_str())]);
            Point::new(metric, now_ms, (expiry_ms.saturating_sub(now_ms) / DAY_MS) as f64).unit("Count")
        };

        let points = read(&self.0, Consistency::Stale, |view| {
            Ok::<Vec<_>, StoreError>(expiries(view).map(point).collect())
        });
        barque_monitoring::put(&self.0, points.await?).await?;
        Ok(())
    }
}
