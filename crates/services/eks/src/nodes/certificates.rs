//! Approves the certificate requests with which a running node names only itself, and denies its others. The requests of
//! other users stay pending.

use super::identity::{GROUP, USER_PREFIX};
use crate::driver::DriverError;
use crate::kubernetes::Client;
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use x509_parser::oid_registry::{OID_X509_COMMON_NAME, OID_X509_ORGANIZATION_NAME};
use x509_parser::prelude::{FromDer, GeneralName, ParsedExtension, X509CertificationRequest, parse_x509_pem};

const REQUESTS: &str = "/apis/certificates.k8s.io/v1/certificatesigningrequests";
const SERVING_SIGNER: &str = "kubernetes.io/kubelet-serving";
const CLIENT_SIGNER: &str = "kubernetes.io/kube-apiserver-client-kubelet";

/// Decides the pending requests of the nodes in `addresses`, which is keyed by name.
pub(super) async fn approve(
    client: &Client,
    addresses: &BTreeMap<String, Ipv4Addr>,
) -> Result<(), DriverError> {
    let list = client.get(REQUESTS).await?;
    for request in list["items"].as_array().into_iter().flatten() {
        let (decision, message) = match is_genuine(&request["spec"], addresses) {
            _ if !request["status"]["conditions"].is_null() => continue,
            None => continue,
            Some(true) => ("Approved", "The request names only the running node that sent it."),
            // A kubelet that has restarted can ask for its previous address, and would wait 15 minutes for a response.
            Some(false) => {
                ("Denied", "The request names more than the node that sent it and its current address.")
            }
        };

        // The resource version makes the approval fail if the request has been replaced.
        let approval = json!({
            "metadata": {"resourceVersion": request["metadata"]["resourceVersion"]},
            "status": {"conditions": [{"type": decision, "status": "True", "reason": "NodegroupMember", "message": message}]},
        });
        // A name may contain characters that end a path.
        let name = request["metadata"]["name"].as_str().unwrap_or_default();
        if name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte)) {
            client.patch(&format!("{REQUESTS}/{name}/approval"), &approval).await?;
        }
    }
    Ok(())
}

/// Checks the `spec` of a request. The API server has authenticated its `username`, and the signer checks the usages.
/// Anything that the signer's parser could read differently, such as a second name or request, is rejected.
fn is_genuine(spec: &Value, addresses: &BTreeMap<String, Ipv4Addr>) -> Option<bool> {
    let user = spec["username"].as_str()?;
    let (node, address) = addresses.get_key_value(user.strip_prefix(USER_PREFIX)?)?;
    let is_serving = match spec["signerName"].as_str()? {
        SERVING_SIGNER => true,
        CLIENT_SIGNER => false,
        _ => return None,
    };
    let text = String::from_utf8(BASE64_STANDARD.decode(spec["request"].as_str()?).ok()?).ok()?;
    let (_, pem) = parse_x509_pem(text.as_bytes()).ok()?;
    let (_, request) = X509CertificationRequest::from_der(&pem.contents).ok()?;
    let info = &request.certification_request_info;
    let subject =
        Vec::from_iter(info.subject.iter_attributes().map(|part| (part.attr_type(), part.as_str().ok())));
    let is_own_subject = subject.len() == 2
        && subject.contains(&(&OID_X509_COMMON_NAME, Some(user)))
        && subject.contains(&(&OID_X509_ORGANIZATION_NAME, Some(GROUP)));
    let own_names = [GeneralName::DNSName(node), GeneralName::IPAddress(&address.octets())];
    let has_own_names = request.requested_extensions().into_iter().flatten().all(|extension| {
        matches!(extension, ParsedExtension::SubjectAlternativeName(names)
            if names.general_names.iter().all(|name| own_names.contains(name)))
    });
    Some(
        text.matches("-----BEGIN").count() == 1
            && spec["groups"].as_array()?.contains(&json!(GROUP))
            && is_own_subject
            && info.attributes().len() == usize::from(is_serving)
            && request.requested_extensions().is_some() == is_serving
            && has_own_names,
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{CertificateParams, DnType, KeyPair};

    fn pem(node: &str, group: &str, names: &[&str]) -> String {
        let mut params =
            CertificateParams::new(Vec::from_iter(names.iter().map(|name| (*name).to_owned()))).unwrap();
        params.distinguished_name.push(DnType::CommonName, format!("{USER_PREFIX}{node}"));
        params.distinguished_name.push(DnType::OrganizationName, group);
        params.serialize_request(&KeyPair::generate().unwrap()).unwrap().pem().unwrap()
    }

    fn approves(sender: &str, signer: &str, pem: &str) -> bool {
        let addresses =
            BTreeMap::from([("a".into(), [10, 0, 0, 1].into()), ("b".into(), [10, 0, 0, 2].into())]);
        let spec = json!({"username": format!("{USER_PREFIX}{sender}"), "groups": [GROUP], "signerName": signer,
            "request": BASE64_STANDARD.encode(pem)});
        is_genuine(&spec, &addresses) == Some(true)
    }

    #[test]
    fn approves_requests_of_a_node_for_itself() {
        assert!(approves("a", SERVING_SIGNER, &pem("a", GROUP, &["a", "10.0.0.1"])));
        assert!(approves("a", CLIENT_SIGNER, &pem("a", GROUP, &[])));
    }

    #[test]
    fn rejects_requests_for_other_identities() {
        for name in ["b", "10.0.0.2", "kubernetes.default"] {
            assert!(!approves("a", SERVING_SIGNER, &pem("a", GROUP, &["a", name])), "{name}");
        }
        assert!(!approves("a", CLIENT_SIGNER, &pem("b", GROUP, &[])));
        assert!(!approves("a", CLIENT_SIGNER, &pem("a", "system:masters", &[])));
        assert!(!approves("a", CLIENT_SIGNER, &pem("a", GROUP, &["a"])));
        assert!(!approves("a", CLIENT_SIGNER, &(pem("a", GROUP, &[]) + &pem("b", GROUP, &[]))));
        assert!(!approves("a", "kubernetes.io/kube-apiserver-client", &pem("a", GROUP, &[])));
        assert!(!approves("stopped", CLIENT_SIGNER, &pem("stopped", GROUP, &[])));
        assert!(!approves("a", CLIENT_SIGNER, "not PEM"));
    }
}
