//! The context of a signed-in request.

use std::sync::Arc;

use axum::extract::FromRequestParts;
use barque_proto::control::v1::{ClusterView, GetStatusResponse, ListClustersRequest};
use http::StatusCode;
use http::request::Parts;

use crate::api::{Api, ApiError};
use crate::ui::Html;
use crate::url::{Parameters, Url};

/// The extractor of every page. The session, and the CSRF token of a POST, are already verified.
#[derive(Clone)]
pub(crate) struct Context {
    pub(crate) api: Api,
    /// The request's URL. Derive links from it with [`Url::with`] to keep the other parameters.
    pub(crate) url: Url,
    /// The value for the `stale` field of reads. It is set for live updates and without a quorum.
    pub(crate) stale: bool,
    /// Milliseconds since the Unix epoch.
    pub(crate) now_ms: u64,
    pub(crate) site: Arc<Site>,
    pub(crate) form: Parameters,
    pub(crate) csrf_token: String,
}

/// The properties of the serving master that every page shows.
pub(crate) struct Site {
    pub(crate) region: String,
    pub(crate) master: String,
    /// ARN of the session's principal.
    pub(crate) principal: String,
    /// Name and AWS address of each other master.
    pub(crate) peers: Vec<(String, String)>,
    pub(crate) has_quorum: bool,
    /// A stale read of the installation's status.
    pub(crate) status: Result<GetStatusResponse, ApiError>,
}

impl Context {
    /// Returns a query parameter, or an empty string.
    pub(crate) fn query(&self, name: &str) -> &str {
        self.url.query.get(name)
    }

    /// Returns a field of the posted form, or an empty string.
    pub(crate) fn form(&self, name: &str) -> &str {
        self.form.get(name)
    }

    /// Returns the hidden field that every POST form must contain.
    pub(crate) fn csrf_field(&self) -> Html {
        Html::hidden_field(crate::session::CSRF_FIELD, &self.csrf_token)
    }

    /// Returns the first 1,000 clusters.
    pub(crate) async fn clusters(&self) -> Result<Vec<ClusterView>, ApiError> {
        let request = ListClustersRequest { page_size: 1000, stale: self.stale, ..Default::default() };
        Ok(self.api.clusters().list_clusters(request).await?.into_inner().clusters)
    }

    /// Returns the selected cluster and the names of all clusters. Without a `cluster` parameter, the cluster with
    /// the most instances is selected. A caller that may not list clusters gets only the selected one.
    pub(crate) async fn select_cluster(&self) -> (String, Vec<String>) {
        let mut clusters = self.clusters().await.unwrap_or_default();
        let name = |view: &ClusterView| view.cluster.as_ref().map(|cluster| cluster.name.clone());
        let mut names: Vec<String> = clusters.iter().filter_map(name).collect();
        clusters.sort_by_key(|view| std::cmp::Reverse(view.instance_count));
        let selected = match self.query("cluster") {
            "" => clusters.first().and_then(name).unwrap_or_else(|| "default".to_owned()),
            selected => selected.to_owned(),
        };
        if !names.contains(&selected) {
            names.push(selected.clone());
        }
        (selected, names)
    }
}

impl<S: Sync> FromRequestParts<S> for Context {
    type Rejection = StatusCode;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, StatusCode> {
        parts.extensions.remove().ok_or(StatusCode::UNAUTHORIZED)
    }
}
