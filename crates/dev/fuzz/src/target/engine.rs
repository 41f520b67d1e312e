//! Target for Docker Engine responses, served by a fake daemon to the real Docker runtime.

use crate::corpus::artifact_dir;
use axum::Router;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::Uri;
use axum::response::IntoResponse;
use barque_runtime::{ContainerId, PullBehavior, Runtime as _, TaskKey};
use barque_runtime_docker::{DockerConfig, DockerRuntime, Timeouts};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};
use std::time::Duration;
use tempfile::TempDir;
use tokio::net::UnixListener;
use tokio::runtime::Runtime;

/// Timeout of each call. The fake daemon responds from memory.
const TIMEOUT: Duration = Duration::from_millis(500);
/// The task ID that the corpus uses.
const TASK: &str = "00000000000000000000000000000007";

static FAKE_DAEMON: LazyLock<FakeDaemon> = LazyLock::new(FakeDaemon::start);

/// Body of the next responses.
type ResponseBody = Arc<Mutex<Bytes>>;

struct FakeDaemon {
    runtime: Runtime,
    docker: DockerRuntime,
    response: ResponseBody,
    _dir: TempDir,
}

impl FakeDaemon {
    fn start() -> Self {
        let runtime = Runtime::new().expect("the runtime should start");
        // Statics are never dropped, so the directory is left for `cargo clean`.
        let parent_dir = artifact_dir();
        std::fs::create_dir_all(&parent_dir).expect("the artifact directory should be created");
        let dir = tempfile::Builder::new()
            .prefix("e")
            .tempdir_in(parent_dir)
            .expect("a temporary directory should be created");
        let response = ResponseBody::default();
        let deadlines = Timeouts {
            inspect: TIMEOUT,
            create: TIMEOUT,
            start: TIMEOUT,
            signal: TIMEOUT,
            remove: TIMEOUT,
            pull: TIMEOUT,
            pull_inactivity: TIMEOUT,
        };
        let config = DockerConfig {
            socket: dir.path().join("s"),
            owner: "fuzz".into(),
            log_dir: dir.path().join("logs"),
            image_dir: dir.path().join("images"),
            timeouts: deadlines,
            ..DockerConfig::default()
        };
        let router = Router::new().fallback(respond).with_state(Arc::clone(&response));
        let docker = runtime.block_on(async {
            let listener = UnixListener::bind(&config.socket).expect("the socket should bind");
            tokio::spawn(async move { axum::serve(listener, router).await });
            DockerRuntime::connect(config).await.expect("the handshake with the fake daemon should succeed")
        });
        Self { runtime, docker, response, _dir: dir }
    }
}

/// Returns fixed version, info and container list responses, so that the runtime goes on to make the other
/// requests.
async fn respond(State(response): State<ResponseBody>, uri: Uri) -> impl IntoResponse {
    let response = response.lock().unwrap_or_else(PoisonError::into_inner).clone();
    let list = |element: &[u8]| Bytes::from([b"[", element, b"]"].concat());
    let body = match uri.path().rsplit_once("/v1.").map_or(uri.path(), |(_, rest)| rest) {
        path if path.ends_with("/version") => Bytes::from_static(br#"{"ApiVersion":"1.43","Version":"24"}"#),
        path if path.ends_with("/info") => Bytes::from_static(br#"{"Name":"fuzz"}"#),
        path if path.ends_with("/containers/json") => Bytes::from_static(br#"[{"Id":"c1"}]"#),
        path if path.ends_with("/images/json") || path.ends_with("/plugins") => list(&response),
        _ => response,
    };
    ([("content-type", "application/json")], body)
}

/// Checks that the runtime returns a result or an error for any response.
pub fn engine(data: &[u8]) {
    let FakeDaemon { runtime, docker, response, .. } = &*FAKE_DAEMON;
    *response.lock().unwrap_or_else(PoisonError::into_inner) = Bytes::copy_from_slice(data);
    let id = ContainerId { task: TaskKey(TASK.into()), name: "web".into() };
    runtime.block_on(async {
        let _ = docker.list().await;
        let _ = docker.stats(&id).await;
        let _ = docker.start_container(&id).await;
        let _ = docker.images().await;
        let _ = docker.pull("registry.example/web:1", PullBehavior::Always, None).await;
    });
}
