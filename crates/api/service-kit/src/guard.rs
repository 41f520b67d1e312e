//! Throttling, authorization and auditing for requests in a protocol other than AWS's, such as those of the
//! image registry.

use crate::access::{Access, requests};
use crate::code::from_operation;
use crate::runner::read;
use crate::view::View;
use barque_aws_protocol::Error;
use barque_context::access::Requester;
use barque_context::{Consistency, MasterContext};
use std::net::IpAddr;
use std::time::Duration;
use tokio::time::Instant;

/// How long a request waits for its caller's rate limit before it is rejected.
const THROTTLE_TIMEOUT: Duration = Duration::from_secs(45);

/// Upper bound of the random delay between checks of the rate limit. The bound doubles up to this value.
const BACKOFF_MS_MAX: u64 = 2000;

/// The connection on which a request arrived, for the condition keys and the audit record.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Origin {
    /// The source address, if known.
    pub source: Option<IpAddr>,
    /// Whether the connection uses TLS.
    pub is_tls: bool,
}

/// An authenticated request that does not pass through [`Service::call`](crate::Service::call).
#[derive(Debug, Clone, Copy)]
pub struct Guard<'a> {
    /// The master that serves the request.
    pub master: &'a MasterContext,
    /// The sender's credentials and connection.
    pub requester: &'a Requester,
    /// The IAM action, such as `ecr:PutImage`.
    pub action: &'a str,
    /// Whether the request is recorded in the audit trail, together with the first transaction of its work.
    pub is_audited: bool,
}

impl Guard<'_> {
    /// Runs `work` if the caller has every permission that `access` returns. A caller that exceeds its rate limit
    /// is delayed, because the clients of these protocols send bursts and do not retry reliably.
    ///
    /// # Errors
    ///
    /// Returns `ThrottlingException`, `AccessDeniedException`, or the error of `access` or `work`.
    pub async fn run<T>(
        self,
        access: impl Fn(&View<'_>) -> Result<Vec<Access>, Error>,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let Self { master, requester, action, is_audited } = self;
        let throttled = self.wait_for_rate_limit().await;
        let call = if is_audited {
            let required = read(master, Consistency::Stale, &access).await.unwrap_or_default();
            let arns = required.into_iter().filter_map(|access| access.resource).collect();
            master.begin_action(requester, action, arns)
        } else {
            master.begin_read()
        };
        let result = async {
            throttled?;
            // Loading the authorizer includes a read barrier.
            let authorizer = call.authorizer(requester).await.map_err(from_operation)?;
            let requests =
                read(master, Consistency::Stale, |view| requests(&authorizer, action, access(view))).await?;
            authorizer.check(requests).await.map_err(from_operation)?;
            call.execute(work).await
        }
        .await;
        call.end(result.as_ref().err().map(|error| error.code.json_name()));
        result
    }

    async fn wait_for_rate_limit(&self) -> Result<(), Error> {
        let deadline = Instant::now() + THROTTLE_TIMEOUT;
        let mut backoff_ms = 16;
        loop {
            let checked = self.master.check_rate_limit(&self.requester.principal, self.action);
            if checked.is_ok() || Instant::now() >= deadline {
                return checked.map_err(from_operation);
            }
            tokio::time::sleep(Duration::from_millis(rand::random_range(1..backoff_ms))).await;
            backoff_ms = BACKOFF_MS_MAX.min(backoff_ms * 2);
        }
    }
}
