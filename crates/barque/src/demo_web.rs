//! Web server for `barque dev --demo`. Serves one page that shows the container's host name.

use axum::Router;
use axum::response::Html;
use axum::routing::get;
use clap::Args;
use std::net::SocketAddr;

/// Options of the demo web server.
#[derive(Debug, Args)]
pub(crate) struct DemoWebOptions {
    /// Port to listen on.
    #[arg(long, default_value_t = 8080)]
    port: u16,
}

/// Serves requests until `SIGTERM`.
pub(crate) fn run(options: DemoWebOptions) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let stop = crate::shutdown::on_signals()?;
        let address = SocketAddr::from(([0, 0, 0, 0], options.port));
        let listener = tokio::net::TcpListener::bind(address).await?;
        println!("serving on {address}");
        let page = Router::new().route("/", get(page));
        Ok(axum::serve(listener, page).with_graceful_shutdown(stop.cancelled_owned()).await?)
    })
}

async fn page() -> Html<String> {
    let host = nix::unistd::gethostname().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    Html(format!(
        "<!doctype html><title>Barque</title><h1>Hello from {host}</h1><p>A task of the service demo.</p>\n"
    ))
}
