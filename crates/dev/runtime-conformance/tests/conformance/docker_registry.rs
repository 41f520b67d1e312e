//! A registry that people run: Debian's `docker-registry`, with one image.

mod image;
mod tokens;
mod way;

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};

pub(crate) use image::LAYER_BYTES;
use tokens::TokenServer;
pub(crate) use way::Way;

use crate::bench::PATIENCE;

/// What is installed where there is one.
const PROGRAM: &str = "docker-registry";
/// Who may pull.
pub(crate) const USER: &str = "ann";
/// Its letters show whether base64 is written as its reader expects it.
pub(crate) const PASSWORD: &str = "what?~>?~>?~>";
/// The password as the registry knows it.
const HTPASSWD: &str = "ann:$2b$04$nw6sdXoDFwMXUHzy5RJ5JOpGzbBYPrBl8WtJvwIduOJrNR3K7drES\n";
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// Whom it lets in, and how it is spoken to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Manner {
    /// Everybody.
    Open,
    /// Who shows a password.
    Basic,
    /// Who brings a token, which a server gives for a password.
    Token,
    /// Everybody, with TLS.
    Tls,
}

/// Answers on this machine until it is dropped.
pub(crate) struct DockerRegistry {
    pub(crate) address: String,
    /// The certificate that it shows, in DER: its own authority.
    pub(crate) certificate: Vec<u8>,
    _process: Child,
    _tokens: Option<TokenServer>,
    _files: tempfile::TempDir,
}

/// Why there can be none here, unless `BARQUE_REQUIRE` names `registry`: then its absence fails the cases.
pub(crate) fn absence() -> Option<&'static str> {
    let required = std::env::var("BARQUE_REQUIRE").unwrap_or_default();
    let paths = std::env::var_os("PATH").unwrap_or_default();
    let is_here = std::env::split_paths(&paths).any(|directory| directory.join(PROGRAM).is_file());
    let is_required = required.split(',').any(|need| need.trim() == "registry");
    (!is_here && !is_required).then_some("docker-registry is not installed")
}

impl DockerRegistry {
    pub(crate) async fn start(manner: Manner) -> Self {
        let files = tempfile::tempdir().expect("a directory");
        let (mut open, address) = serve(files.path(), "", "").await;
        image::push(&address).await;
        open.kill().await.expect("end it");

        let name = |name: &str| files.path().join(name).display().to_string();
        let identity = tokens::Identity::new("registry.test");
        std::fs::write(name("cert.pem"), &identity.pem).expect("write");
        std::fs::write(name("key.pem"), &identity.key_pem).expect("write");
        std::fs::write(name("htpasswd"), HTPASSWD).expect("write");
        let certificate = identity.der.clone();
        let (mut auth, mut tls, mut tokens) = (String::new(), String::new(), None);
        match manner {
            Manner::Open => {}
            Manner::Basic => {
                auth = format!("auth: {{htpasswd: {{realm: here, path: {}}}}}", name("htpasswd"))
            }
            Manner::Tls => {
                tls = format!(", tls: {{certificate: {}, key: {}}}", name("cert.pem"), name("key.pem"))
            }
            Manner::Token => {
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

    /// Lets the name of its image stand for another one. Only where everybody is let in.
    pub(crate) async fn replace_image(&self) {
        image::push(&self.address).await;
    }

    /// The name of its image.
    pub(crate) fn image(&self) -> String {
        image::name(&self.address)
    }
}

/// Starts the program on a free port; answers when it listens.
async fn serve(files: &Path, auth: &str, tls: &str) -> (Child, String) {
    let free = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = free.local_addr().expect("an address").to_string();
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
    let listens = async {
        while TcpStream::connect(&address).await.is_err() {
            assert!(process.try_wait().expect("its state").is_none(), "{PROGRAM} ended");
            // polls: whether it accepts connections.
            tokio::time::sleep(LOOK_EVERY).await;
        }
    };
    tokio::time::timeout(PATIENCE, listens).await.expect("it listens");
    (process, address)
}
