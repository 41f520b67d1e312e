//! Bounds the memory and the concurrency of requests.
//!
//! Until its signature is verified, a body counts against the pending bodies of its source address: once while
//! it is incomplete, and once more for each `body_bytes_max` by which it exceeds that limit. Operations with large
//! inputs therefore do not raise the memory that unauthenticated clients can occupy. Afterwards, a request
//! counts against its principal. Each pool, when it is full, evicts from its largest user.

use std::task::Poll;
use std::time::Duration;

use axum::body::Body;
use barque_aws_protocol::{Code, Error};
use barque_identity::{CallerLimiter, CallerPermit, Peer};
use barque_service_kit::OperationLimits;
use bytes::Bytes;
use http::request::Parts;

use crate::body;
use crate::limits::Limits;

/// The additional time for each MiB by which an operation's body limit exceeds the endpoint's.
const TIME_PER_MIB: Duration = Duration::from_secs(2);

pub(crate) struct Admission {
    limits: Limits,
    requests: CallerLimiter,
    long_requests: CallerLimiter,
    pending_bodies: CallerLimiter,
    /// One unit for each byte.
    large_bodies: CallerLimiter,
}

impl Admission {
    pub(crate) fn new(limits: Limits) -> Self {
        let pool = |size| CallerLimiter::new(size, size);
        Self {
            limits,
            requests: pool(limits.concurrent_requests_max),
            long_requests: pool(limits.long_requests_max),
            pending_bodies: CallerLimiter::new(limits.pending_bodies_max.0, limits.pending_bodies_max.1),
            large_bodies: pool(limits.large_bodies_bytes_max),
        }
    }

    /// Returns the timeout from the headers of a request to its response.
    pub(crate) fn timeout(&self, own: OperationLimits) -> Duration {
        own.timeout.unwrap_or(self.limits.request_timeout) + self.upload_time(own)
    }

    /// Reads the whole body. The caller holds the permits until it has verified the signature.
    pub(crate) async fn receive(
        &self,
        parts: &Parts,
        body: Body,
        own: OperationLimits,
    ) -> Result<(Bytes, Vec<CallerPermit>), Error> {
        let sender = parts.extensions.get::<Peer>().and_then(|peer| peer.address).map(|sender| sender.ip());
        let acquire = || self.pending_bodies.try_acquire(sender).ok_or_else(overloaded);
        let unit = self.limits.body_bytes_max.max(1);
        let mut permits = Vec::new();
        let reserve = |size: usize| {
            if permits.iter().any(CallerPermit::is_evicted) {
                return Err(overloaded());
            }
            while permits.len() + 1 < size.div_ceil(unit) {
                permits.push(acquire()?);
            }
            Ok(())
        };
        let bytes_max = own.body_bytes_max.unwrap_or(self.limits.body_bytes_max);
        let mut reading = Box::pin(body::read(&parts.headers, body, bytes_max, reserve));
        let body = if let Poll::Ready(body) = futures::poll!(&mut reading) {
            body
        } else {
            let permit = acquire()?;
            let timed_out =
                |_| Err(Error::new(Code::Serialization, "Timed out waiting for the request body."));
            let timeout = self.limits.body_timeout + self.upload_time(own);
            let body = permit.run(tokio::time::timeout(timeout, &mut reading)).await;
            body.ok_or_else(overloaded)?.unwrap_or_else(timed_out)
        };
        drop(reading);
        Ok((body?, permits))
    }

    /// Admits a request of `payer` for processing. A long one is an event stream, or has a timeout of its own.
    pub(crate) fn request(&self, payer: &str, is_long: bool) -> Result<CallerPermit, Error> {
        let pool = if is_long { &self.long_requests } else { &self.requests };
        pool.acquire(payer, 1).ok_or_else(overloaded)
    }

    /// Admits an authenticated body of `size` bytes for processing.
    pub(crate) fn body(&self, payer: &str, size: usize) -> Result<Option<CallerPermit>, Error> {
        let is_large = size > self.limits.body_bytes_max;
        is_large.then(|| self.large_bodies.acquire(payer, size).ok_or_else(overloaded)).transpose()
    }

    fn upload_time(&self, own: OperationLimits) -> Duration {
        let extra_mib =
            own.body_bytes_max.unwrap_or_default().saturating_sub(self.limits.body_bytes_max) >> 20;
        TIME_PER_MIB.saturating_mul(u32::try_from(extra_mib).unwrap_or(u32::MAX))
    }
}

/// Runs `call` unless one of its permits is evicted first.
pub(crate) async fn run<T>(
    (request, body): (CallerPermit, Option<CallerPermit>),
    call: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let call = request.run(call);
    let result = match &body {
        Some(body) => body.run(call).await.flatten(),
        None => call.await,
    };

    let message = "The caller has too many concurrent requests. This one may or may not have taken effect.";
    result.unwrap_or_else(|| Err(Error::new(Code::TimedOut, message)))
}

fn overloaded() -> Error {
    Error::new(Code::Overloaded, "Too many concurrent requests. Try again in a moment.")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn large_bodies_share_budget_of_pending_bodies() {
        let limits = Limits {
            body_bytes_max: 10,
            pending_bodies_max: (4, 4),
            large_bodies_bytes_max: 50,
            ..Limits::default()
        };
        let admission = Admission::new(limits);
        let (parts, ()) = http::Request::new(()).into_parts();
        let large = OperationLimits { body_bytes_max: Some(40), timeout: None };
        let receive = async |size, own| {
            admission.receive(&parts, vec![0; size].into(), own).await.map_err(|error| error.code)
        };
        assert_eq!(receive(11, OperationLimits::default()).await.err(), Some(Code::TooLarge));
        assert_eq!(receive(41, large).await.err(), Some(Code::TooLarge));
        let unverified = receive(40, large).await.unwrap();
        assert_eq!(receive(40, large).await.err(), Some(Code::Overloaded));
        assert!(receive(10, large).await.is_ok());
        drop(unverified);
        assert!(receive(40, large).await.is_ok());

        let _processed = admission.body("ann", 40).unwrap();
        assert!(admission.body("ann", 11).is_err() && admission.body("ann", 10).is_ok());
    }
}
