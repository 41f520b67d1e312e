//! A token server that exchanges passwords for bearer tokens, as specified in the registry's documentation.

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD, Engine};
use rcgen::{CertificateParams, KeyPair, PKCS_ECDSA_P256_SHA256};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

use super::{PASSWORD, USER};

/// A key and its self-signed certificate.
pub(super) struct Identity {
    pub(super) der: Vec<u8>,
    pub(super) pem: String,
    pub(super) key_pem: String,
    key: Vec<u8>,
}

impl Identity {
    pub(super) fn new(name: &str) -> Self {
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).expect("generate a key");
        let params =
            CertificateParams::new([name.to_owned(), "127.0.0.1".to_owned()]).expect("the names are valid");
        let certificate = params.self_signed(&key).expect("sign the certificate");
        Self {
            der: certificate.der().to_vec(),
            pem: certificate.pem(),
            key_pem: key.serialize_pem(),
            key: key.serialize_der(),
        }
    }
}

/// A token server on this host that runs until it is dropped.
pub(super) struct TokenServer {
    pub(super) address: String,
    _server: AbortOnDropHandle<()>,
}

impl TokenServer {
    pub(super) async fn start(identity: Identity) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind a port");
        let address = listener.local_addr().expect("get the local address").to_string();
        let identity = Arc::new(identity);
        let server = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let identity = Arc::clone(&identity);
                connections.spawn(async move { respond(stream, &identity).await });
            }
        });
        Self { address, _server: AbortOnDropHandle::new(server) }
    }
}

async fn respond(mut stream: TcpStream, identity: &Identity) {
    let mut request = Vec::new();
    let mut buffer = [0; 4096];
    while !request.windows(4).any(|end| end == b"\r\n\r\n") {
        match stream.read(&mut buffer).await {
            Ok(read) if read > 0 => request.extend_from_slice(&buffer[..read]),
            _ => return,
        }
    }
    let request = String::from_utf8_lossy(&request);
    let login = BASE64_STANDARD.encode(format!("{USER}:{PASSWORD}"));
    let (status, body) = if request.contains(&format!("Basic {login}")) {
        ("200 OK", serde_json::json!({ "token": token(identity) }))
    } else {
        ("401 Unauthorized", serde_json::json!({ "details": "incorrect username or password" }))
    };
    let body = body.to_string();
    let head = format!(
        "HTTP/1.1 {status}\r\nContent-Type: application/json\r\nContent-Length: {}\r\nConnection: close\r\n\r\n",
        body.len()
    );
    // The client may have disconnected.
    let _ = stream.write_all(&[head.as_bytes(), body.as_bytes()].concat()).await;
}

/// Returns a token that allows pulling the image for five minutes.
fn token(identity: &Identity) -> String {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_secs();
    let header =
        serde_json::json!({ "typ": "JWT", "alg": "ES256", "x5c": [BASE64_STANDARD.encode(&identity.der)] });
    let claims = serde_json::json!({
        "iss": "tokens", "aud": "here", "sub": USER, "jti": now.to_string(),
        "iat": now, "nbf": now - 60, "exp": now + 300,
        "access": [{ "type": "repository", "name": "team/large", "actions": ["pull"] }],
    });
    let part = |json: serde_json::Value| BASE64_URL_SAFE_NO_PAD.encode(json.to_string());
    let signed = format!("{}.{}", part(header), part(claims));
    let random = SystemRandom::new();
    let key = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &identity.key, &random)
        .expect("parse the key");
    let signature = key.sign(&random, signed.as_bytes()).expect("sign the token");
    format!("{signed}.{}", BASE64_URL_SAFE_NO_PAD.encode(signature))
}
