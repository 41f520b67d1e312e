//! What a Docker Engine answers, or whoever sits at its socket: the runtime that asks him goes all the way that it goes in reality.

use crate::corpus::found_folder;
use axum::Router;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::Uri;
use axum::response::IntoResponse;
use barque_runtime::{ContainerId, PullBehavior, Runtime as _, TaskKey};
use barque_runtime_docker::{Deadlines, DockerConfig, DockerRuntime};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};
use std::time::Duration;
use tempfile::TempDir;
use tokio::net::UnixListener;
use tokio::runtime::Runtime;

/// Enough for what is answered at all: all of it is in memory.
const PATIENCE: Duration = Duration::from_millis(500);
/// The task in the corpus.
const TASK: &str = "00000000000000000000000000000007";

static PRETENDER: LazyLock<Pretender> = LazyLock::new(Pretender::start);

/// What the next answers say.
type Said = Arc<Mutex<Bytes>>;

struct Pretender {
    runtime: Runtime,
    docker: DockerRuntime,
    said: Said,
    _dir: TempDir,
}

impl Pretender {
    fn start() -> Self {
        let runtime = Runtime::new().expect("threads can be made");
        // Nobody drops what is static: its directory is left for `cargo clean`.
        let left = found_folder();
        std::fs::create_dir_all(&left).expect("a directory can be made");
        let dir = tempfile::Builder::new().prefix("e").tempdir_in(left).expect("a directory can be made");
        let said = Said::default();
        let deadlines = Deadlines {
            inspect: PATIENCE,
            create: PATIENCE,
            start: PATIENCE,
            signal: PATIENCE,
            remove: PATIENCE,
            pull: PATIENCE,
            pull_inactivity: PATIENCE,
        };
        let config = DockerConfig {
            socket: dir.path().join("s"),
            owner: "fuzz".into(),
            log_dir: dir.path().join("logs"),
            image_dir: dir.path().join("images"),
            deadlines,
            ..DockerConfig::default()
        };
        let router = Router::new().fallback(answer).with_state(Arc::clone(&said));
        let docker = runtime.block_on(async {
            let listener = UnixListener::bind(&config.socket).expect("the directory is ours");
            tokio::spawn(async move { axum::serve(listener, router).await });
            DockerRuntime::connect(config).await.expect("it is an Engine until it is asked for more")
        });
        Self { runtime, docker, said, _dir: dir }
    }
}

/// Who it is and which containers there are is always the same: else nobody would ask for more.
async fn answer(State(said): State<Said>, uri: Uri) -> impl IntoResponse {
    let said = said.lock().unwrap_or_else(PoisonError::into_inner).clone();
    let list = |one: &[u8]| Bytes::from([b"[", one, b"]"].concat());
    let body = match uri.path().rsplit_once("/v1.").map_or(uri.path(), |(_, rest)| rest) {
        path if path.ends_with("/version") => Bytes::from_static(br#"{"ApiVersion":"1.43","Version":"24"}"#),
        path if path.ends_with("/info") => Bytes::from_static(br#"{"Name":"fuzz"}"#),
        path if path.ends_with("/containers/json") => Bytes::from_static(br#"[{"Id":"c1"}]"#),
        path if path.ends_with("/images/json") || path.ends_with("/plugins") => list(&said),
        _ => said,
    };
    ([("content-type", "application/json")], body)
}

/// Whatever it answers, the agent lives on, and learns something or an error.
pub fn engine(data: &[u8]) {
    let Pretender { runtime, docker, said, .. } = &*PRETENDER;
    *said.lock().unwrap_or_else(PoisonError::into_inner) = Bytes::copy_from_slice(data);
    let id = ContainerId { task: TaskKey(TASK.into()), name: "web".into() };
    runtime.block_on(async {
        let _ = docker.list().await;
        let _ = docker.stats(&id).await;
        let _ = docker.start_container(&id).await;
        let _ = docker.images().await;
        let _ = docker.pull("registry.example/web:1", PullBehavior::Always, None).await;
    });
}
