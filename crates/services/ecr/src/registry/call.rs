//! Authenticates and authorizes a request.

use axum::extract::Query;
use axum::http::request::Parts;
use axum::http::{HeaderName, StatusCode, header};
use barque_context::access::Requester;
use barque_context::{Caller, Consistency, MasterContext};
use barque_identity::ConnectionSlot;
use barque_service_kit::{Access, Error, Guard, Origin, View, read};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures::TryFutureExt;
use serde::Deserialize;

use super::Registry;
use super::failure::Failure;
use super::route::{Operation, Route};
use crate::error::EcrError;
use crate::name::{self, Digest};
use crate::stored::Repository;
use crate::{repository, token};

/// The actions that are recorded in the audit trail, because they change which images exist.
const AUDITED_ACTIONS: [&str; 3] = ["ecr:PutImage", "ecr:BatchDeleteImage", "ecr:BatchImportUpstreamImage"];

/// The query parameters of all operations.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Parameters {
    pub(super) digest: Option<String>,
    pub(super) mount: Option<String>,
    pub(super) from: Option<String>,
    pub(super) n: Option<usize>,
    pub(super) last: Option<String>,
    pub(super) artifact_type: Option<String>,
    /// The credential in a URL from `GetDownloadUrlForLayer`.
    pub(super) token: Option<String>,
}

/// An authenticated request, without its body.
pub(super) struct Call<'a> {
    pub(super) registry: &'a Registry,
    pub(super) master: &'a MasterContext,
    pub(super) requester: Requester,
    pub(super) caller: Caller,
    pub(super) route: Route,
    pub(super) parameters: Parameters,
    pub(super) parts: Parts,
}

impl<'a> Call<'a> {
    pub(super) fn authenticate(registry: &'a Registry, route: Route, parts: Parts) -> Result<Self, Failure> {
        let malformed = |_| Failure::new(StatusCode::BAD_REQUEST, "UNSUPPORTED", "The query is malformed.");
        let Query::<Parameters>(parameters) = Query::try_from_uri(&parts.uri).map_err(malformed)?;
        let master = &registry.master;
        let requester = match &parameters.token {
            Some(token) if matches!(route.operation, Operation::GetBlob | Operation::HeadBlob) => {
                let audience = token::download_audience(&route.name, &Digest::parse(&route.reference)?);
                master.verify_bearer_token(token, &audience)
            }
            Some(_) | None => {
                password(&parts).and_then(|token| master.verify_bearer_token(&token, token::LOGIN_AUDIENCE))
            }
        };
        let mut requester = requester.ok_or_else(|| unauthenticated(master))?;
        let origin = parts.extensions.get::<Origin>().copied().unwrap_or_default();
        (requester.source, requester.is_tls) = (origin.source, origin.is_tls);
        if let Some(slot) = parts.extensions.get::<ConnectionSlot>() {
            slot.mark_authenticated();
        }
        // The name becomes part of an ARN, in which a wildcard has a meaning.
        if !matches!(route.operation, Operation::Ping | Operation::ListRepositories) {
            name::check_repository(&route.name)?;
        }
        let caller = Caller { principal: requester.principal.arn(master.scope()) };
        Ok(Self { registry, master, requester, caller, route, parameters, parts })
    }

    /// Runs `work` if the caller may perform all `actions` on the repository `name`. The first action is the one
    /// that is throttled and audited.
    pub(super) async fn authorize<T>(
        &self,
        actions: &[&'static str],
        name: &str,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let action = actions.first().copied().unwrap_or_default();
        let is_audited = AUDITED_ACTIONS.contains(&action);
        let access = |view: &View<'_>| -> Result<Vec<Access>, Error> {
            let access = repository::access(view, name)?;
            Ok(actions.iter().map(|action| access.clone().action(action)).collect())
        };
        let guard = Guard { master: self.master, requester: &self.requester, action, is_audited };
        guard.run(access, work.map_err(|failure| failure.0)).await.map_err(Failure)
    }

    /// Runs `query` on a linearizable snapshot, with the repository that the path names.
    pub(super) async fn read<T>(
        &self,
        query: impl FnOnce(&View<'_>, Repository) -> Result<T, EcrError>,
    ) -> Result<T, EcrError> {
        let query = |view: &View<'_>| query(view, repository::find(view, &self.route.name)?);
        read(self.master, Consistency::Linearizable, query).await
    }

    pub(super) async fn repository(&self) -> Result<Repository, EcrError> {
        self.read(|_, repository| Ok(repository)).await
    }

    pub(super) fn header(&self, name: HeaderName) -> Option<&str> {
        self.parts.headers.get(name)?.to_str().ok()
    }
}

fn password(parts: &Parts) -> Option<String> {
    let (scheme, encoded) = parts.headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    let decoded = STANDARD.decode(encoded.trim()).ok().filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
    String::from_utf8(decoded.strip_prefix(b"AWS:")?.to_vec()).ok()
}

fn unauthenticated(master: &MasterContext) -> Failure {
    let address = master.registry_address();
    let message = format!(
        "The authorization token is missing, invalid or expired. Run `aws ecr get-login-password | docker login \
         --username AWS --password-stdin {address}`."
    );
    Failure::new(StatusCode::UNAUTHORIZED, "UNAUTHORIZED", message)
        .with_header("www-authenticate", format!(r#"Basic realm="{address}",service="ecr.amazonaws.com""#))
}
