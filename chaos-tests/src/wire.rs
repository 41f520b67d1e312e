//! A raw AWS protocol client, for signed requests that no AWS SDK would send.

use crate::installation::DevFile;
use jiff::Timestamp;
use serde_json::Value;
use sha2::{Digest, Sha256};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Timeout, longer than any request takes.
const TIMEOUT: Duration = Duration::from_secs(60);
/// SHA-256 block size in bytes.
const BLOCK_BYTES: usize = 64;

/// Client for the AWS endpoint of one master.
#[derive(Debug, Clone)]
pub struct Wire {
    /// Address such as `127.0.0.1:7030`.
    address: String,
    access_key_id: String,
    secret: String,
    region: String,
    signing_name: String,
    target_prefix: String,
}

/// An HTTP response.
#[derive(Debug, Clone, PartialEq)]
pub struct HttpResponse {
    /// The HTTP status.
    pub status: u16,
    /// The parsed body, or `Null` if it is not JSON.
    pub body: Value,
}

impl HttpResponse {
    /// Returns the `__type` of an error, without its namespace.
    #[must_use]
    pub fn error_type(&self) -> &str {
        let kind = self.body["__type"].as_str().unwrap_or_default();
        kind.rsplit('#').next().unwrap_or(kind)
    }
}

impl Wire {
    /// Creates a client for `url` with the installation's access key.
    #[must_use]
    pub fn new(file: &DevFile, url: &str) -> Self {
        let address = url.trim_start_matches("http://");
        Self::from_parts(address, &file.access_key_id, &file.secret_access_key, &file.region)
    }

    /// Creates a client for `address` with the given access key.
    #[must_use]
    pub fn from_parts(address: &str, access_key_id: &str, secret: &str, region: &str) -> Self {
        Self {
            address: address.to_owned(),
            access_key_id: access_key_id.to_owned(),
            secret: secret.to_owned(),
            region: region.to_owned(),
            signing_name: "ecs".to_owned(),
            target_prefix: "AmazonEC2ContainerServiceV20141113".to_owned(),
        }
    }

    /// Replaces the access key.
    #[must_use]
    pub fn with_key(self, access_key_id: &str, secret: &str) -> Self {
        Self { access_key_id: access_key_id.to_owned(), secret: secret.to_owned(), ..self }
    }

    /// Directs calls to another JSON service than ECS.
    #[must_use]
    pub fn with_service(self, signing_name: &str, target_prefix: &str) -> Self {
        Self { signing_name: signing_name.to_owned(), target_prefix: target_prefix.to_owned(), ..self }
    }

    /// Calls an operation with a verbatim body.
    ///
    /// # Panics
    ///
    /// Panics if there is no response.
    pub async fn call(&self, operation: &str, body: &[u8]) -> HttpResponse {
        let head = self.head(operation, body, &format!("Content-Length: {}\r\n", body.len()));
        self.exchange(&[head.as_bytes(), body].concat()).await
    }

    /// Returns a request head signed for `body`. `length` is the header line that frames the body.
    #[must_use]
    pub fn head(&self, operation: &str, body: &[u8], length: &str) -> String {
        let timestamp = Timestamp::now().strftime("%Y%m%dT%H%M%SZ").to_string();
        let target = format!("{}.{operation}", self.target_prefix);
        let authorization = self.sign(&timestamp, &target, body);
        format!(
            "POST / HTTP/1.1\r\nHost: {}\r\nConnection: close\r\nContent-Type: application/x-amz-json-1.1\r\n\
             X-Amz-Date: {timestamp}\r\nX-Amz-Target: {target}\r\nAuthorization: {authorization}\r\n{length}\r\n",
            self.address
        )
    }

    /// Sends raw bytes and reads the response until the connection closes.
    ///
    /// # Panics
    ///
    /// Panics if there is no response.
    pub async fn exchange(&self, request: &[u8]) -> HttpResponse {
        let exchange = async {
            let mut stream =
                TcpStream::connect(&self.address).await.expect("the master should accept connections");
            // The master may respond and close before the whole request is written.
            let _ = stream.write_all(request).await;
            read_response(&mut stream).await
        };
        tokio::time::timeout(TIMEOUT, exchange).await.expect("the master should respond")
    }

    /// Opens a raw connection.
    ///
    /// # Panics
    ///
    /// Panics if the master is not listening.
    pub async fn connect(&self) -> TcpStream {
        TcpStream::connect(&self.address).await.expect("the master should accept connections")
    }

    /// Returns the Signature Version 4 `Authorization` value for a POST to `/`.
    fn sign(&self, timestamp: &str, target: &str, body: &[u8]) -> String {
        let day = &timestamp[..8];
        let region = &self.region;
        let canonical = format!(
            "POST\n/\n\ncontent-type:application/x-amz-json-1.1\nhost:{}\nx-amz-date:{timestamp}\nx-amz-target:{target}\n\n\
             content-type;host;x-amz-date;x-amz-target\n{}",
            self.address,
            hex::encode(Sha256::digest(body))
        );
        let scope = format!("{day}/{region}/{}/aws4_request", self.signing_name);
        let text =
            format!("AWS4-HMAC-SHA256\n{timestamp}\n{scope}\n{}", hex::encode(Sha256::digest(canonical)));
        let secret = format!("AWS4{}", self.secret);
        let steps = [day, region, &self.signing_name, "aws4_request", &text];
        let signature = steps.iter().fold(secret.into_bytes(), |key, step| hmac(&key, step.as_bytes()));
        format!(
            "AWS4-HMAC-SHA256 Credential={}/{scope}, SignedHeaders=content-type;host;x-amz-date;x-amz-target, \
             Signature={}",
            self.access_key_id,
            hex::encode(signature)
        )
    }
}

/// Reads a response until the connection closes.
///
/// # Panics
///
/// Panics if the response is not HTTP.
pub async fn read_response(stream: &mut TcpStream) -> HttpResponse {
    let mut bytes = Vec::new();
    // A reset after the response counts as a close.
    let _ = stream.read_to_end(&mut bytes).await;
    let text = String::from_utf8_lossy(&bytes);
    let (head, body) = text.split_once("\r\n\r\n").unwrap_or((&text, ""));
    let status = head.split(' ').nth(1).and_then(|status| status.parse().ok());
    let status = status.unwrap_or_else(|| panic!("not an HTTP response: {head:?}"));
    HttpResponse { status, body: serde_json::from_str(body).unwrap_or_default() }
}

fn hmac(key: &[u8], message: &[u8]) -> Vec<u8> {
    let hashed = Sha256::digest(key).to_vec();
    let mut block = if key.len() > BLOCK_BYTES { hashed } else { key.to_vec() };
    block.resize(BLOCK_BYTES, 0);
    let pad = |pad_byte: u8| block.iter().map(|byte| byte ^ pad_byte).collect::<Vec<u8>>();
    let inner = Sha256::digest([pad(0x36).as_slice(), message].concat());
    Sha256::digest([pad(0x5c).as_slice(), inner.as_slice()].concat()).to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hmac_matches_rfc_4231() {
        let tag = hmac(b"Jefe", b"what do ya want for nothing?");
        assert_eq!(hex::encode(tag), "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843");
    }
}
