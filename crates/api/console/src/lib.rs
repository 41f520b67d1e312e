//! The web console, which every master serves at `/ui/` on its AWS port.
//!
//! ```text
//! request > security headers > origin > session > CSRF token > page > Api > the guard of `barque-control`
//! ```
//!
//! Pages are rendered on the server. `/ui/changes` notifies a browser that something has changed, and its script
//! then fetches the page again and patches the differences in.
//!
//! **Invariants**
//! - Pages obtain their data only from the public API, as the session's principal.
//! - A GET request changes nothing, except that the return from an identity provider starts a session. A POST request
//!   needs the console's own origin and the session's CSRF token.
//! - Text becomes markup only through `ui::Html` or a template, which both escape it.
//! - The state of a view is in its URL.
//! - Concurrent requests and event streams are limited. This crate spawns no tasks, and does no work while no
//!   browser is connected.
//!
//! **Not here**: the storage of sessions (`barque-control`), and the listener (`barque-gateway`).

mod api;
mod assets;
mod changes;
mod context;
mod events;
mod overview;
mod pages;
mod security;
mod session;
mod sign_in;
mod single_sign_on;
mod topology;
mod ui;
mod url;

pub use single_sign_on::{Attempt, Identity, IdentityProvider};

use std::sync::Arc;

use axum::response::Redirect;
use axum::routing::{get, post};
use axum::{Router, middleware};
use barque_identity::CallerLimiter;
use barque_operations::Operations;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;

use crate::api::ApiError;
use crate::context::Context;
use crate::ui::Page;

/// Maximum number of pages that are rendered concurrently. Further requests wait.
const RENDERS_MAX: usize = 32;
/// Maximum number of requests in progress from one address, and in total. Further requests are rejected.
const ADDRESS_REQUESTS_MAX: usize = 128;
const REQUESTS_MAX: usize = 512;

/// The console of one master. Cheap to clone.
#[derive(Clone)]
pub struct Console {
    operations: Operations,
    api: Routes,
    cookie_name: Arc<str>,
    provider: Arc<dyn IdentityProvider>,
    /// The requests with a known session.
    signed_in: CallerLimiter,
    /// The requests without one. They have their own limit, so that they cannot lock users out of their sessions.
    anonymous: CallerLimiter,
    renders: Arc<Semaphore>,
    streams: changes::Streams,
    shutdown: CancellationToken,
}

impl Console {
    /// Creates a console that calls `api`, the routes of `barque-control`. `shutdown` ends its event streams.
    #[must_use]
    pub fn new(
        operations: Operations,
        api: Routes,
        cluster_id: &str,
        provider: Arc<dyn IdentityProvider>,
        shutdown: CancellationToken,
    ) -> Self {
        Self {
            operations,
            api,
            // Browsers share cookies between ports, on which other installations may listen.
            cookie_name: format!("barque-{}", &session::digest("cookie", cluster_id)[..8]).into(),
            provider,
            signed_in: CallerLimiter::new(ADDRESS_REQUESTS_MAX, REQUESTS_MAX),
            anonymous: CallerLimiter::new(ADDRESS_REQUESTS_MAX, REQUESTS_MAX),
            renders: Arc::new(Semaphore::new(RENDERS_MAX)),
            streams: changes::Streams::default(),
            shutdown,
        }
    }

    /// Returns the routes for browsers, for [`barque_gateway::Gateway::with_routes`].
    pub fn routes(&self) -> Router {
        let pages = Router::new()
            .route("/ui/", get(overview::page))
            .route("/ui/topology", get(topology::page))
            .route("/ui/sign-out", post(sign_in::sign_out).with_state(self.clone()))
            .merge(pages::routes())
            .route("/ui/{*unknown}", get(not_found))
            .route_layer(middleware::from_fn_with_state(self.clone(), session::require));
        Router::new()
            .route("/ui", get(async || Redirect::to("/ui/")))
            .route("/ui/assets/{name}", get(assets::serve))
            .route("/ui/changes", get(changes::stream))
            .route("/ui/sign-in", get(sign_in::form).post(sign_in::sign_in))
            .route(single_sign_on::START_PATH, get(single_sign_on::start))
            .route(single_sign_on::CALLBACK_PATH, get(single_sign_on::finish))
            .with_state(self.clone())
            .merge(pages)
            .route_layer(middleware::from_fn(security::protect))
    }

    /// Returns the route that gives the holder of an access key a sign-in link, for
    /// [`barque_gateway::Gateway::with_signed_routes`].
    pub fn signed_routes(&self) -> Router {
        Router::new().route("/ui/link", post(sign_in::create_link)).with_state(self.clone())
    }
}

async fn not_found(context: Context) -> Page {
    Page::new(&context, "Page not found")
        .refresh_ms(0)
        .error(ApiError::not_found("The console has no such page."))
}
