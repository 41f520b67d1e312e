//! A real registry (Debian's `docker-registry`) that serves one image.

mod image;
mod proxy;
mod tokens;

use std::path::Path;
use std::process::Stdio;

use barque_test_support::wait;
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};

pub(crate) use image::LAYER_BYTES;
pub(crate) use proxy::Proxy;
use tokens::TokenServer;

use crate::fixture::TIMEOUT;

/// Name of the registry executable.
const PROGRAM: &str = "docker-registry";
/// The user that may pull.
pub(crate) const USER: &str = "ann";
/// The characters are chosen so that standard and URL-safe base64 differ.
pub(crate) const PASSWORD: &str = "what?~>?~>?~>";
/// The `htpasswd` entry for the user and password.
const HTPASSWD: &str = "ann:$2b$04$nw6sdXoDFwMXUHzy5RJ5JOpGzbBYPrBl8WtJvwIduOJrNR3K7drES\n";

/// The registry's authentication and transport mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RegistryMode {
    /// Anonymous access over plain HTTP.
    Open,
    /// Basic authentication.
    Basic,
    /// Bearer tokens, which a token server issues for a password.
    Token,
    /// Anonymous access over TLS.
    Tls,
}

/// A registry on this host that runs until it is dropped.
pub(crate) struct DockerRegistry {
    pub(crate) address: String,
    /// The registry's self-signed certificate, in DER.
    pub(crate) certificate: Vec<u8>,
    _process: Child,
    _tokens: Option<TokenServer>,
    _files: tempfile::TempDir,
}

impl DockerRegistry {
    pub(crate) async fn start(mode: RegistryMode) -> Self {
        let files = tempfile::tempdir().expect("create a directory");
        let (mut open, address) = serve(files.path(), "", "").await;
        image::push(&address).await;
        open.kill().await.expect("stop the registry");

        let name = |name: &str| files.path().join(name).display().to_string();
        let identity = tokens::Identity::new("registry.test");
        std::fs::write(name("cert.pem"), &identity.pem).expect("write");
        std::fs::write(name("key.pem"), &identity.key_pem).expect("write");
        std::fs::write(name("htpasswd"), HTPASSWD).expect("write");
        let certificate = identity.der.clone();
        let mut auth = String::new();
        let mut tls = String::new();
        let mut tokens = None;
        match mode {
            RegistryMode::Open => {}
            RegistryMode::Basic => {
                auth = format!("auth: {{htpasswd: {{realm: here, path: {}}}}}", name("htpasswd"))
            }
            RegistryMode::Tls => {
                tls = format!(", tls: {{certificate: {}, key: {}}}", name("cert.pem"), name("key.pem"))
            }
            RegistryMode::Token => {
                let server = TokenServer::start(identity).await;
                auth = format!(
                    "auth: {{token: {{realm: 'http://{}/token', service: here, issuer: tokens, rootcertbundle: {}}}}}",
                    server.address,
                    name("cert.pem")
                );
                tokens = Some(server);
            }
        }
        let (process, address) = serve(files.path(), &auth, &tls).await;
        Self { address, certificate, _process: process, _tokens: tokens, _files: files }
    }

    /// Moves the image's tag to a new image. Requires anonymous access.
    pub(crate) async fn replace_image(&self) {
        image::push(&self.address).await;
    }

    /// Returns the image reference.
    pub(crate) fn image(&self) -> String {
        image::name(&self.address)
    }
}

/// Starts the registry on a free port and waits until it is listening.
async fn serve(files: &Path, auth: &str, tls: &str) -> (Child, String) {
    let free = TcpListener::bind("127.0.0.1:0").await.expect("bind a port");
    let address = free.local_addr().expect("get the local address").to_string();
    drop(free);
    let configuration = format!(
        "version: 0.1\nlog: {{level: error, accesslog: {{disabled: true}}}}\nstorage: {{filesystem: {{rootdirectory: {}}}}}\n\
         http: {{addr: '{address}'{tls}}}\n{auth}\n",
        files.join("images").display()
    );
    let path = files.join("config.yml");
    std::fs::write(&path, configuration).expect("write");
    let mut command = Command::new(PROGRAM);
    command.arg("serve").arg(&path).stdin(Stdio::null()).stdout(Stdio::null()).kill_on_drop(true);
    let mut process = command.spawn().unwrap_or_else(|error| panic!("{PROGRAM}: {error}"));
    let mut retries = wait::Retries::new("the registry listens", TIMEOUT);
    while let Err(error) = TcpStream::connect(&address).await {
        assert!(process.try_wait().expect("get the process status").is_none(), "{PROGRAM} exited");
        retries.pause(&error.to_string()).await;
    }
    (process, address)
}
