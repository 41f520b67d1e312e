//! The signatures of messages, and the certificate that verifies them.

use axum::http::StatusCode;
use axum::routing::get;
use barque_aws_protocol::shape::Blob;
use barque_context::{Consistency, MasterContext};
use barque_service_kit::{StoreError, View, read};
use rcgen::{CertificateParams, KeyPair, PKCS_ECDSA_P256_SHA256, SigningKey as _};
use serde_json::Value;

use crate::call::Failure;
use crate::resource::DEFAULT;
use crate::stored::SigningCertificate;
use crate::worker::commit;

/// The path of the certificate on the AWS endpoint.
pub(super) const CERTIFICATE_PATH: &str = "/sns/signing-certificate.pem";
/// The members of an envelope that are signed if it has them, in AWS's order.
const SIGNED_MEMBERS: [&str; 8] =
    ["Message", "MessageId", "Subject", "SubscribeURL", "Timestamp", "Token", "TopicArn", "Type"];

/// Returns the route that serves the certificate of `SigningCertURL` to anyone.
pub fn routes(master: MasterContext) -> axum::Router {
    let serve = async move || {
        let found = read(&master, Consistency::Linearizable, |view| view.get::<SigningCertificate>(DEFAULT));
        let found = found.await.map_err(|_| StatusCode::SERVICE_UNAVAILABLE)?;
        found.map(|certificate| certificate.value.pem).ok_or(StatusCode::NOT_FOUND)
    };
    axum::Router::new().route(CERTIFICATE_PATH, get(serve))
}

/// Adds an ECDSA signature with SHA-256 to an envelope.
pub(crate) async fn sign(master: &MasterContext, mut envelope: Value) -> Result<Value, Failure> {
    let line = |name| Some(format!("{name}\n{}\n", envelope[name].as_str()?));
    let text: String = SIGNED_MEMBERS.into_iter().filter_map(line).collect();

    let key = KeyPair::from_pem(&private_key(master).await?).map_err(failed)?;
    envelope["Signature"] = Blob(key.sign(text.as_bytes()).map_err(failed)?).to_base64().into();
    Ok(envelope)
}

/// Returns the private key in PEM. The first call creates it.
async fn private_key(master: &MasterContext) -> Result<String, Failure> {
    if let Some(key) = read(master, Consistency::Stale, stored_key).await? {
        return Ok(key);
    }

    let pair = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(failed)?;
    let subject = CertificateParams::new(["sns.barque.internal".to_owned()]).map_err(failed)?;
    let certificate = subject.self_signed(&pair).map_err(failed)?;
    let new_key = pair.serialize_pem();

    let key = commit(master, |tx| {
        if let Some(key) = stored_key(tx)? {
            return Ok(key);
        }
        tx.put(&SigningCertificate { pem: certificate.pem() })?;
        tx.set_secret::<SigningCertificate>(DEFAULT, Some(new_key.as_bytes()))?;
        Ok(new_key.clone())
    });
    Ok(key.await?)
}

/// A key that cannot be decrypted, as after the CA has been replaced, counts as missing.
fn stored_key(view: &View<'_>) -> Result<Option<String>, StoreError> {
    let sealed = view.get::<SigningCertificate>(DEFAULT)?.and_then(|certificate| certificate.secret);
    Ok(sealed.and_then(|sealed| String::from_utf8(view.open(&sealed).ok()?).ok()))
}

fn failed(error: rcgen::Error) -> Failure {
    Failure::transient(format!("Failed to sign the message: {error}."))
}
