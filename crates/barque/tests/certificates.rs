//! Tests that a running master reloads its certificates and trusted roots without a restart.
#![expect(clippy::unwrap_used, reason = "a panic fails the test")]

use barque_identity::{CertificateAuthority, Credentials, Identity, Role, Security, root_cause};
use barque_test_support::wait;
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use std::fs;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use tonic::client::GrpcService as _;
use tonic::transport::Endpoint;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;

const HOST: &str = "ecs.example.com";
const HOUR: Duration = Duration::from_secs(60 * 60);

fn barque(dir: &Path, arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_barque")).args(arguments).current_dir(dir).output().unwrap()
}

fn stdout_of(output: &Output) -> String {
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout.clone()).unwrap()
}

/// A master process that is killed on drop.
struct Master {
    process: Child,
    host: Ipv4Addr,
    dir: TempDir,
}

impl Drop for Master {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Master {
    /// Starts a master with a CA and with `aws` as the certificate for AWS clients.
    fn start(aws: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        stdout_of(&barque(dir.path(), &["authority", "create", "authority.pem"]));
        fs::write(dir.path().join("aws.pem"), aws).unwrap();
        // Each test process uses its own loopback address, derived from its PID.
        let host = Ipv4Addr::from_bits(0x7f40_0000 + (std::process::id() & 0x3f_ffff));
        let addresses = format!(
            "name = \"m-1\"\nzone = \"z\"\nraft_addr = \"{host}:7020\"\ncontrol_addr = \"{host}:7010\"\n\
             aws_addr = \"{host}:7030\"\n"
        );
        let files = "data_dir = \"data\"\nauthority = \"authority.pem\"\naws_certificate = \"aws.pem\"\n";
        fs::write(dir.path().join("server.toml"), format!("{addresses}{files}[[masters]]\n{addresses}"))
            .unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_barque"));
        command.args(["server", "--stop-with-stdin", "--config", "server.toml"]).current_dir(dir.path());
        let process =
            command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        Self { process, host, dir }
    }

    /// Returns the status line from the AWS port, as seen by a client that trusts only `authority`.
    fn status_line(&self, authority: &CertificateDer<'static>) -> io::Result<String> {
        let mut roots = RootCertStore::empty();
        roots.add(authority.clone()).unwrap();
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let config = Arc::new(config.unwrap().with_root_certificates(roots).with_no_client_auth());
        let connection = ClientConnection::new(config, ServerName::try_from(HOST).unwrap()).unwrap();
        let mut stream = StreamOwned::new(connection, TcpStream::connect((self.host, 7030))?);
        write!(stream, "GET /livez HTTP/1.1\r\nhost: {HOST}\r\n\r\n")?;
        let mut line = String::new();
        BufReader::new(stream).read_line(&mut line)?;
        Ok(line)
    }

    /// Returns the AWS port's response to `request` (method and path) over plain HTTP.
    fn plain_response(&self, request: &str) -> String {
        let mut stream = TcpStream::connect((self.host, 7030)).unwrap();
        stream.write_all(format!("{request} HTTP/1.0\r\n\r\n").as_bytes()).unwrap();
        io::read_to_string(stream).unwrap()
    }

    /// Returns the HTTP status of a GET request on the gRPC port.
    async fn grpc_port_status(&self, credentials: &Credentials, path: &str) -> u16 {
        let endpoint = Endpoint::from_shared(format!("http://{}:7010", self.host)).unwrap();
        let mut channel = Security::from_credentials(credentials).unwrap().connect(&endpoint).await.unwrap();
        std::future::poll_fn(|context| channel.poll_ready(context)).await.unwrap();
        let request = axum::http::Request::get(path).body(tonic::body::Body::empty()).unwrap();
        channel.call(request).await.unwrap().status().as_u16()
    }

    /// Checks whether the gRPC port accepts `credentials`.
    async fn serves(&self, credentials: &Credentials) -> Result<(), String> {
        let endpoint = Endpoint::from_shared(format!("http://{}:7010", self.host)).unwrap();
        let channel = Security::from_credentials(credentials).unwrap().connect(&endpoint).await;
        let mut client = HealthClient::new(channel.map_err(|error| root_cause(&error))?);
        let response = client.check(HealthCheckRequest::default()).await;
        response.map(drop).map_err(|status| root_cause(&status))
    }

    fn rotate(&self, arguments: &[&str]) -> Output {
        barque(self.dir.path(), &[&["authority", "rotate"], arguments].concat())
    }

    fn authority(&self) -> CertificateAuthority {
        CertificateAuthority::from_pem(&fs::read_to_string(self.dir.path().join("authority.pem")).unwrap())
            .unwrap()
    }
}

/// Returns the certificate of an external CA, and a PEM file with a certificate and key for [`HOST`] that it
/// issued.
fn external_certificate() -> (CertificateDer<'static>, String) {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = KeyPair::generate().unwrap();
    let root = params.self_signed(&key).unwrap().der().clone();
    let issuer = Issuer::from_ca_cert_der(&root, key).unwrap();
    let key = KeyPair::generate().unwrap();
    let leaf = CertificateParams::new(vec![HOST.to_owned()]).unwrap().signed_by(&key, &issuer).unwrap();
    (root, leaf.pem() + &key.serialize_pem())
}

#[tokio::test]
async fn master_reloads_certificate_files() {
    let (first, file) = external_certificate();
    let (second, renewed) = external_certificate();
    let master = Master::start(&file);
    wait::until_true("AWS clients get a response", async || master.status_line(&first).is_ok()).await;
    assert!(master.status_line(&first).unwrap().starts_with("HTTP/1.1 200"));
    assert!(master.plain_response("GET /livez").starts_with("HTTP/1.0 200"));
    assert!(master.plain_response("POST /").contains("requires TLS"), "the API is not served without TLS");
    let installation_ca = stdout_of(&barque(master.dir.path(), &["authority", "certificate"]));
    let rejection =
        master.status_line(&CertificateDer::from_pem_slice(installation_ca.as_bytes()).unwrap()).unwrap_err();
    assert!(rejection.to_string().contains("UnknownIssuer"), "{rejection}");
    fs::write(master.dir.path().join("aws.pem"), renewed).unwrap();
    wait::until_true("the renewed certificate is served", async || master.status_line(&second).is_ok()).await;

    let print_ann = || stdout_of(&barque(master.dir.path(), &["authority", "operator", "ann"]));
    let old_credentials = Credentials::from_pem(&print_ann()).unwrap();
    master.serves(&old_credentials).await.unwrap();
    assert_eq!(master.grpc_port_status(&old_credentials, "/healthz").await, 415);
    assert!(stdout_of(&master.rotate(&[])).contains("Copy the file to all masters"));
    let ann = Credentials::from_pem(&print_ann()).unwrap();
    wait::until_true("the new root is trusted", async || master.serves(&ann).await.is_ok()).await;
    let agent = Identity::new(Role::Agent, "i-1").unwrap();
    let agent = master.authority().issue(&agent, &[], HOUR).unwrap();

    let too_early = master.rotate(&[]);
    let stderr = String::from_utf8_lossy(&too_early.stderr).into_owned();
    assert!(!too_early.status.success() && stderr.contains("again in 48 hours"), "{stderr}");
    assert!(stdout_of(&master.rotate(&["--now"])).contains("The new root now signs certificates"));
    // These credentials trust only the old root.
    wait::until_true("the new root signs", async || master.serves(&old_credentials).await.is_err()).await;
    master.serves(&ann).await.unwrap();
    master.serves(&agent).await.unwrap();

    assert!(stdout_of(&master.rotate(&["--now"])).contains("no longer trusted"));
    wait::until_true("the old root's certificates are rejected", async || {
        master.serves(&agent).await.is_err()
    })
    .await;
    master.serves(&ann).await.unwrap();
}
