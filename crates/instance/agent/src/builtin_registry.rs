//! Pulls from the masters' registry with a task's execution role, or else with its instance's role.
//!
//! The runtime pulls from a [relay](relay) on loopback, so it needs neither the cluster's CA nor a route to the AWS
//! port. It therefore knows these images only by the relay's address.
//!
//! **Invariants**
//! - A login is requested only for an image whose host is exactly one of the registry's, and is sent only to
//!   the relay.
//! - The registry authorizes every task's use of an image, whether or not the image is cached.

pub(crate) mod relay;

use crate::task_client::{InitializationError, TaskClient};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use barque_image::reference::normalize;
use barque_model::TaskId;
use barque_runtime::{RegistryCredentials, RuntimeError, RuntimeErrorKind};
use base64::prelude::{BASE64_STANDARD, Engine};
use parking_lot::Mutex;
use relay::{Relay, Upstream};
use std::collections::BTreeMap;
use tokio::sync::OnceCell;
use tokio_util::sync::CancellationToken;

const MANIFEST_TYPES: &str = "application/vnd.oci.image.index.v1+json, application/vnd.oci.image.manifest.v1+json, \
    application/vnd.docker.distribution.manifest.list.v2+json, application/vnd.docker.distribution.manifest.v2+json";
/// Maximum size of an error response that is read for its message.
const ERROR_BYTES_MAX: usize = 16 * 1024;

/// An image in the built-in registry.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Image<'a> {
    /// The reference as the task has it.
    pub(crate) reference: &'a str,
    /// The normalized reference without its host, such as `team/web:1`.
    path: String,
}

/// An agent's access to the built-in registry.
pub(crate) struct BuiltinRegistry {
    masters: TaskClient,
    stop: CancellationToken,
    /// Started by the first pull.
    relay: OnceCell<Relay>,
    /// For each task, the runtime's names of the images that this process has pulled for it, by path.
    pulled: Mutex<BTreeMap<TaskId, BTreeMap<String, String>>>,
}

impl BuiltinRegistry {
    pub(crate) fn new(masters: TaskClient, stop: CancellationToken) -> Self {
        Self { masters, stop, relay: OnceCell::new(), pulled: Mutex::default() }
    }

    /// Returns the image if `reference` names the built-in registry.
    pub(crate) fn find<'a>(&self, reference: &'a str) -> Option<Image<'a>> {
        let normalized = normalize(reference).ok()?;
        let (host, path) = normalized.split_once('/')?;
        // A task that names a relay must not get a cached image without authorization.
        let is_builtin = relay::is_relay(host)
            || self.masters.registry_hosts().iter().any(|own| own.eq_ignore_ascii_case(host));
        is_builtin.then(|| Image { reference, path: path.to_owned() })
    }

    /// Returns the references by which tasks can name the runtime's image `local`, starting with `local` itself.
    pub(crate) fn aliases(&self, local: &str) -> Vec<String> {
        let path = local.split_once('/').filter(|(host, _)| relay::is_relay(host)).map(|(_, path)| path);
        let others = path.into_iter().flat_map(|path| {
            self.masters.registry_hosts().into_iter().map(move |host| format!("{host}/{path}"))
        });
        [local.to_owned()].into_iter().chain(others).collect()
    }

    /// Returns the task's login.
    pub(crate) async fn login(&self, task: TaskId) -> Result<RegistryCredentials, InitializationError> {
        self.masters.registry_login(task).await
    }

    /// Checks that `login` may pull the image and that it exists. Returns the reference for the runtime.
    pub(crate) async fn authorize(
        &self,
        image: &Image<'_>,
        login: &RegistryCredentials,
    ) -> Result<String, RuntimeError> {
        let failed = |cause: &dyn std::fmt::Display| {
            let message = format!(
                "pull image manifest has been retried 1 time(s): failed to resolve ref {}: {cause}",
                image.reference
            );
            RuntimeError::new(RuntimeErrorKind::CannotPullContainer, message)
        };
        let basic = format!("Basic {}", BASE64_STANDARD.encode(format!("{}:{}", login.user, login.password)));
        let headers = HeaderMap::from_iter([
            (header::AUTHORIZATION, HeaderValue::try_from(basic).map_err(|error| failed(&error))?),
            (header::ACCEPT, HeaderValue::from_static(MANIFEST_TYPES)),
        ]);
        let upstream = Upstream(self.masters.connections.clone());
        // Unlike HEAD, GET returns the reason for a denial.
        let response = upstream.send(&Method::GET, &image.manifest_path(), &headers).await;
        let response = response.map_err(|error| failed(&error))?;
        let status = response.status();
        if status != StatusCode::OK {
            let body = axum::body::to_bytes(response.into_body(), ERROR_BYTES_MAX).await.unwrap_or_default();
            let body: serde_json::Value = serde_json::from_slice(&body).unwrap_or_default();
            let message = body["errors"][0]["message"].as_str().unwrap_or("the registry gave no reason");
            return Err(failed(&format_args!("{status}: {message}")));
        }
        let relay = self.relay.get_or_try_init(|| Relay::start(upstream, self.stop.clone())).await;
        Ok(format!("{}/{}", relay.map_err(|error| failed(&error))?.address, image.path))
    }

    /// Records that the runtime has the image under the name `local`.
    pub(crate) fn record_pull(&self, task: TaskId, image: &Image<'_>, local: String) {
        self.pulled.lock().entry(task).or_default().insert(image.path.clone(), local);
    }

    /// Returns the runtime's name of the image, or `None` if the agent has restarted since the task pulled it.
    pub(crate) fn local_name(&self, task: TaskId, image: &Image<'_>) -> Option<String> {
        self.pulled.lock().get(&task)?.get(&image.path).cloned()
    }

    /// Discards the records of a task that has been cleaned up.
    pub(crate) fn remove_task(&self, task: TaskId) {
        self.pulled.lock().remove(&task);
    }
}

impl Image<'_> {
    /// Returns whether the reference has the address of a relay, under which the runtime caches images.
    pub(crate) fn names_relay(&self) -> bool {
        self.reference.split_once('/').is_some_and(|(host, _)| relay::is_relay(host))
    }

    fn manifest_path(&self) -> String {
        let repository = self.path.split([':', '@']).next().unwrap_or_default();
        let (_, version) =
            self.path.split_once('@').or_else(|| self.path.split_once(':')).unwrap_or_default();
        format!("/v2/{repository}/manifests/{version}")
    }
}
