//! Calls the masters on behalf of a host: for `barque join`, `barque uninstall` and `barque doctor`.

use crate::agent::AgentFile;
use crate::error::Error;
use barque_identity::{JoinToken, Security, root_cause};
use barque_proto::agent::v1::registration_service_client::RegistrationServiceClient;
use barque_proto::agent::v1::{DeregisterRequest, GetRegistrationRequest, GetRegistrationResponse};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::time::Duration;
use tonic::transport::{Channel, Endpoint};
use tonic::{Response, Status};

/// Timeout of a call to one master, once connected. It exceeds the time after which a master reports that it
/// has no leader.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(12);

/// A master has refused the host, as any other would.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Refused(String);

/// Makes an idempotent call to all `masters` (`host:port`) concurrently and returns the first success.
///
/// # Errors
///
/// Returns [`Refused`], or the cause for each master if none succeeds.
pub async fn call_any<T>(
    masters: &[String],
    security: &Security,
    call: impl AsyncFn(Channel) -> Result<Response<T>, Status>,
) -> Result<T, Error> {
    let call_one = async |address: &str| -> Result<T, Error> {
        let endpoint = Endpoint::from_shared(format!("http://{address}"))?;
        let channel = security.connect(&endpoint).await.map_err(|error| root_cause(&error))?;
        let response = tokio::time::timeout(RESPONSE_TIMEOUT, call(channel)).await;
        let response = response.map_err(|_elapsed| "the request timed out")?;
        response.map(Response::into_inner).map_err(|status| {
            let message = status.message().to_owned();
            if status.code() == tonic::Code::PermissionDenied {
                Refused(message).into()
            } else {
                message.into()
            }
        })
    };
    let call_one = &call_one;
    let mut calls: FuturesUnordered<_> =
        masters.iter().map(|address| async move { (address, call_one(address).await) }).collect();
    let mut failures = Vec::new();
    while let Some((address, result)) = calls.next().await {
        match result {
            Ok(response) => return Ok(response),
            Err(cause) if cause.is::<Refused>() => return Err(cause),
            Err(cause) => failures.push(format!("{address}: {cause}")),
        }
    }
    Err(failures.join("; ").into())
}

/// Returns the registration of the agent that `config` describes. `token` is required unless `security` has
/// the agent's certificate.
///
/// # Errors
///
/// See [`call_any`].
pub async fn get(
    masters: &[String],
    security: &Security,
    token: Option<&JoinToken>,
    config: &AgentFile,
) -> Result<GetRegistrationResponse, Error> {
    let request = GetRegistrationRequest {
        join_token: token.map(JoinToken::to_proof).unwrap_or_default(),
        cluster: config.cluster.clone(),
        name: config.agent_config()?.name,
    };
    let call =
        async |channel| RegistrationServiceClient::new(channel).get_registration(request.clone()).await;
    call_any(masters, security, call).await
}

/// Deregisters the instance whose certificate `security` has.
///
/// # Errors
///
/// See [`call_any`].
pub async fn deregister(masters: &[String], security: &Security) -> Result<(), Error> {
    let call = async |channel| RegistrationServiceClient::new(channel).deregister(DeregisterRequest {}).await;
    call_any(masters, security, call).await.map(drop)
}
