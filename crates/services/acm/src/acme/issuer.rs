//! The leader's loop that decides when a requested certificate needs an attempt, and records the outcome.

use barque_context::{Consistency, MasterContext};
use barque_routing::elb::{Certificate, CertificateRequest, Listener, SITE_TAG};
use barque_service_kit::control::{self, Event, Leader, PassResult, Reconciler, State, Timestamp};
use barque_service_kit::{Error, Key, Resource, StoreError, StoreRejection, Stored, Transaction, View, read};
use tokio::sync::Semaphore;

use super::attempt::Attempt;
use super::{Failure, Settings, commit};
use crate::pem::{self, Bundle};

/// How long AWS waits for the validation of a new certificate.
const VALIDATION_TIMEOUT_MS: u64 = 72 * 3_600_000;
/// How long a site has to use the certificate that it has requested. A refused or deleted site never uses it.
const SITE_GRACE_MS: u64 = 60_000;
/// The longest time between passes, after which changed settings and removed listeners take effect.
const POLL_INTERVAL_MS: u64 = 60_000;
/// Maximum number of concurrent attempts for new certificates, and for renewals.
const ATTEMPTS_MAX: usize = 16;
const FINDINGS_MAX: usize = 20;
const FINDING_BYTES_MAX: usize = 1024;

pub(crate) struct Issuer {
    master: MasterContext,
    /// Renewals have slots of their own, so that requests for wrong names cannot hold them up.
    first_slots: Semaphore,
    renewal_slots: Semaphore,
}

/// What a certificate needs.
enum Need {
    Nothing,
    Wait(u64),
    Attempt(Box<(Certificate, CertificateRequest)>),
    Retirement,
}

impl Issuer {
    pub(crate) fn new(master: MasterContext) -> Self {
        Self {
            master,
            first_slots: Semaphore::new(ATTEMPTS_MAX),
            renewal_slots: Semaphore::new(ATTEMPTS_MAX),
        }
    }

    async fn attempt(
        &self,
        certificate: &Certificate,
        request: CertificateRequest,
    ) -> Result<(), StoreError> {
        let settings = self.master.local::<Settings>();
        let mut attempt = Attempt { master: &self.master, settings: &settings, request };

        let result = attempt.run().await;
        let request = attempt.request;
        let attempted_directory = settings.directory();
        match &result {
            Ok(_) => tracing::info!(
                certificate = certificate.uuid,
                name = request.names.first(),
                "issued a certificate"
            ),
            Err(Failure::Store(error)) => return Err(error.clone()),
            Err(error) => {
                tracing::warn!(certificate = certificate.uuid, %error, "failed to issue a certificate")
            }
        }

        commit(&self.master, |tx| match &result {
            Ok(bundle) => record_success(tx, certificate, &request, bundle),
            Err(failure) => {
                let failed = after_failure(certificate, &request, failure, tx.now().0);
                replace(
                    tx,
                    &request,
                    &CertificateRequest { attempted_directory: attempted_directory.to_owned(), ..failed },
                )
            }
        })
        .await
    }
}

impl Reconciler for Issuer {
    type Key = Key;
    type Memory = ();

    const CONCURRENCY_MAX: usize = Certificate::QUOTA as usize;

    fn name(&self) -> &'static str {
        "certificates"
    }

    fn all(&self, state: &State) -> Vec<Key> {
        control::keys::<CertificateRequest>(state, "")
    }

    fn affected(&self, _: &State, events: &[&Event]) -> Vec<Key> {
        control::changed(events, &[CertificateRequest::KIND]).cloned().collect()
    }

    async fn reconcile(&self, leader: &Leader, key: &Key, (): &mut ()) -> PassResult {
        let settings = self.master.local::<Settings>();
        match read(&self.master, Consistency::Stale, |view| need(view, &key.id, &settings)).await? {
            Need::Nothing => return Ok(None),
            Need::Wait(until_ms) => {
                return Ok(Some(Timestamp(until_ms.min(leader.now().0 + POLL_INTERVAL_MS))));
            }
            Need::Retirement => commit(&self.master, |tx| retire(tx, &key.id)).await?,
            Need::Attempt(rows) => {
                let (certificate, request) = *rows;
                let slots = if certificate.is_pending() { &self.first_slots } else { &self.renewal_slots };
                let _slot = slots.acquire().await?;
                Box::pin(self.attempt(&certificate, request)).await?;
            }
        }
        Ok(Some(leader.now()))
    }
}

fn need(view: &View<'_>, id: &str, settings: &Settings) -> Result<Need, Error> {
    let (Some(certificate), Some(request)) =
        (view.get::<Certificate>(id)?, view.get::<CertificateRequest>(id)?)
    else {
        return Ok(Need::Nothing);
    };
    if request.is_timed_out {
        return Ok(Need::Nothing);
    }

    let now_ms = view.now().0;
    let timeout_ms = if is_of_site(&certificate) { SITE_GRACE_MS } else { VALIDATION_TIMEOUT_MS };
    if certificate.is_pending() && now_ms >= certificate.created_at_ms + timeout_ms && !is_used(view, id) {
        return Ok(Need::Retirement);
    }

    // A certificate from a staging CA is replaced as soon as the settings name another.
    let has_other_issuer = settings.accepts_terms && request.issuer_directory != settings.directory();
    let is_due = certificate.is_pending() || has_other_issuer || !request.challenges.is_empty();
    let due_at_ms = if is_due { 0 } else { certificate.imported_at_ms + lifetime_ms(&certificate) / 3 * 2 };
    let retry_at_ms =
        if request.attempted_directory == settings.directory() { request.retry_at_ms } else { 0 };
    if now_ms < due_at_ms.max(retry_at_ms) {
        return Ok(Need::Wait(due_at_ms.max(retry_at_ms)));
    }

    if !certificate.is_pending() && is_of_site(&certificate) && !is_used(view, id) {
        return Ok(Need::Retirement);
    }
    Ok(Need::Attempt(Box::new((certificate.value, request.value))))
}

/// Returns the time from the issuance to the expiry. `NotBefore` does not count, because CAs backdate it.
fn lifetime_ms(certificate: &Certificate) -> u64 {
    let expiry_ms = pem::validity_ms(&certificate.certificate_pem).map_or(0, |validity| validity.end);
    expiry_ms.saturating_sub(certificate.imported_at_ms)
}

fn is_of_site(certificate: &Stored<Certificate>) -> bool {
    certificate.tags.iter().any(|tag| tag.key == SITE_TAG)
}

fn is_used(view: &View<'_>, id: &str) -> bool {
    view.referrers::<Listener>(&Certificate::key(id), None).next().is_some()
}

/// Ends the attempts for a certificate that no listener uses.
fn retire(tx: &mut Transaction<'_>, id: &str) -> Result<(), StoreError> {
    let rows = tx.get::<Certificate>(id)?.zip(tx.get::<CertificateRequest>(id)?);
    let Some((certificate, request)) = rows.filter(|_| !is_used(tx, id)) else { return Ok(()) };

    if is_of_site(&certificate) {
        return tx.delete::<Certificate>(id).map(drop);
    }
    tx.put(&CertificateRequest {
        is_timed_out: certificate.is_pending(),
        challenges: Vec::new(),
        ..request.value
    })
}

/// Replaces a request, unless it has been changed or deleted since it was `old`.
pub(super) fn replace(
    tx: &mut Transaction<'_>,
    old: &CertificateRequest,
    new: &CertificateRequest,
) -> Result<(), StoreError> {
    if tx.get::<CertificateRequest>(&old.certificate)?.as_deref() != Some(old) {
        return Err(StoreRejection::Conflict.into());
    }
    tx.put(new)
}

fn record_success(
    tx: &mut Transaction<'_>,
    old: &Certificate,
    request: &CertificateRequest,
    bundle: &Bundle,
) -> Result<(), StoreError> {
    let now_ms = tx.now().0;
    let settled = CertificateRequest {
        issuer_directory: request.order_directory.clone(),
        order_url: String::new(),
        order_directory: String::new(),
        challenges: Vec::new(),
        findings: Vec::new(),
        failed_step: String::new(),
        failure_count: 0,
        attempted_at_ms: now_ms,
        retry_at_ms: 0,
        ..request.clone()
    };
    replace(tx, request, &settled)?;
    tx.set_secret::<CertificateRequest>(&old.uuid, None)?;

    tx.put(&Certificate {
        certificate_pem: bundle.certificate.clone(),
        chain_pem: bundle.chain.clone(),
        imported_at_ms: now_ms,
        ..old.clone()
    })?;
    tx.set_secret::<Certificate>(&old.uuid, Some(bundle.private_key.as_bytes()))
}

/// Returns the request with the findings of a failed attempt and the time of the next one.
fn after_failure(
    certificate: &Certificate,
    request: &CertificateRequest,
    failure: &Failure,
    now_ms: u64,
) -> CertificateRequest {
    // A failed check costs the CA nothing. Let's Encrypt allows five failed validations of a name in an hour.
    let (step, first_ms, longest_ms) = match failure {
        Failure::Check(_) => ("check", 2_000, 120_000),
        Failure::Connection(_) | Failure::Store(_) => ("connection", 2_000, 3_600_000),
        Failure::Order(_) => ("order", 120_000, 3_600_000),
    };
    let failure_count = if request.failed_step == step { request.failure_count.saturating_add(1) } else { 1 };

    // A short-lived certificate still gets several attempts before it expires.
    let expires_soon =
        !certificate.is_pending() && now_ms < certificate.imported_at_ms + lifetime_ms(certificate);
    let longest_ms =
        if expires_soon { (lifetime_ms(certificate) / 20).clamp(2_000, longest_ms) } else { longest_ms };
    let backoff_ms = longest_ms.min(first_ms << (failure_count - 1).min(20));

    let mut findings =
        if let Failure::Check(findings) = failure { findings.clone() } else { vec![failure.to_string()] };
    findings.truncate(FINDINGS_MAX);
    findings.iter_mut().for_each(|text| text.truncate(text.floor_char_boundary(FINDING_BYTES_MAX)));

    CertificateRequest {
        order_url: if step == "connection" { request.order_url.clone() } else { String::new() },
        challenges: Vec::new(),
        findings,
        failed_step: step.to_owned(),
        failure_count,
        attempted_at_ms: now_ms,
        retry_at_ms: now_ms + rand::random_range(backoff_ms * 3 / 4..=backoff_ms),
        ..request.clone()
    }
}
