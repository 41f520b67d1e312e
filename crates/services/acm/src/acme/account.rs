//! The connection to the CA, and the installation's account there.

use std::time::Duration;

use barque_context::MasterContext;
use barque_outbound::{AddressPolicy, Client, Proxies, system_roots, tls_config};
use barque_routing::elb::AcmeAccount;
use barque_service_kit::Resource;
use bytes::Bytes;
use futures::future::BoxFuture;
use http_body_util::{BodyExt, Full};
use instant_acme::{Account, BodyWrapper, BytesResponse, Error, HttpClient, Key};
use rustls::pki_types::PrivatePkcs8KeyDer;

use super::{Failure, commit, root_cause};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const RESPONSE_BYTES_MAX: usize = 1 << 20;

type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Returns the account at a CA. The CA creates it for a key that it has not seen, and finds it otherwise.
pub(super) async fn connect(master: &MasterContext, directory: &str) -> Result<Account, Failure> {
    let (_, new_key) = Key::generate_pkcs8()?;
    let der = commit(master, |tx| {
        let id = AcmeAccount {}.id();
        let sealed = tx.get::<AcmeAccount>(&id)?.and_then(|account| account.secret);

        // A key that cannot be decrypted, as after the installation's CA has been replaced, is replaced too.
        if let Some(der) = sealed.and_then(|sealed| tx.open(&sealed).ok()) {
            return Ok(der);
        }
        tx.put(&AcmeAccount {})?;
        tx.set_secret::<AcmeAccount>(&id, Some(new_key.secret_pkcs8_der()))?;
        Ok(new_key.secret_pkcs8_der().to_vec())
    });
    let der = PrivatePkcs8KeyDer::from(der.await?);
    let key = Key::from_pkcs8_der(der.clone_key())?;

    let client = tokio::task::spawn_blocking(build_client).await.unwrap_or_else(|error| Err(error.into()));
    let client = client.map_err(|error| Failure::Connection(root_cause(&*error)))?;
    let builder = Account::builder_with_http(Box::new(Transport(client)));

    let (account, _) = builder.create_from_key((key, der.into()), directory.to_owned()).await?;
    Ok(account)
}

/// Reads the host's CA certificates, so it blocks.
fn build_client() -> Result<Client, BoxError> {
    let tls = tls_config(system_roots())?;

    // The operator has chosen the CA.
    let client = Client::new(AddressPolicy::Unrestricted, &Proxies::from_env(), |builder| {
        builder.tls_backend_preconfigured(tls).timeout(REQUEST_TIMEOUT)
    });
    Ok(client?.requiring_tls())
}

struct Transport(Client);

impl HttpClient for Transport {
    fn request(
        &self,
        request: http::Request<BodyWrapper<Bytes>>,
    ) -> BoxFuture<'static, Result<BytesResponse, Error>> {
        let client = self.0.clone();
        Box::pin(async move { send(&client, request).await.map_err(Error::Other) })
    }
}

async fn send(
    client: &Client,
    request: http::Request<BodyWrapper<Bytes>>,
) -> Result<BytesResponse, BoxError> {
    let (parts, body) = request.into_parts();
    let body = body.collect().await?.to_bytes();
    let request = client.request(parts.method, parts.uri.to_string().parse()?).await?;
    let received = request.headers(parts.headers).body(body).send().await?;

    // A gateway in front of the CA responds without the JSON that `instant-acme` expects.
    let status = received.status();
    if status.is_server_error() {
        return Err(format!("it responded with {status}").into());
    }

    let headers = received.headers().clone();
    let body = barque_outbound::read(received, RESPONSE_BYTES_MAX).await?;
    let mut response = http::Response::new(Full::new(Bytes::from(body)));
    *response.status_mut() = status;
    *response.headers_mut() = headers;
    Ok(response.into())
}
