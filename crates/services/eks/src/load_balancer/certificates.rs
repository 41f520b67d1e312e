//! Selects certificates of ACM for listeners, by ARN or by host name.

use super::annotations::Annotations;
use super::spec::Refusal;
use barque_routing::elb::ssl_policy::{DEFAULT_POLICY, POLICIES};
use barque_routing::elb::{Arn, Certificate, Listener};
use barque_service_kit::{StoreError, View};
use x509_parser::prelude::{GeneralName, parse_x509_pem};

/// The issued certificates with their ARNs.
#[derive(Debug, Default)]
pub(super) struct Certificates(pub(super) Vec<(String, Certificate)>);

impl Certificates {
    pub(super) fn load(view: &View<'_>) -> Result<Self, StoreError> {
        let all = view.list::<Certificate>("", None).collect::<Result<Vec<_>, _>>()?;
        let issued = all.into_iter().map(|stored| stored.value).filter(|it| !it.is_pending());

        Ok(Self(issued.map(|certificate| (certificate.arn(view.scope()), certificate)).collect()))
    }

    /// Returns the IDs for a list of ARNs, which are separated by commas.
    pub(super) fn named(&self, arns: Option<&str>) -> Result<Vec<String>, Refusal> {
        let find = |arn: &str| {
            let found = self.0.iter().find(|(own, _)| own == arn.trim());
            found.map(|(_, it)| it.uuid.clone()).ok_or_else(|| Refusal::Certificate(format!("{arn:.200}")))
        };
        arns.iter().flat_map(|list| list.split(',')).map(find).collect()
    }

    /// Returns the ID of the certificate for `host` that expires last.
    pub(super) fn discover(&self, host: &str) -> Result<String, Refusal> {
        let candidates =
            self.0.iter().filter_map(|(_, it)| Some((expiry_for(&it.certificate_pem, host)?, &it.uuid)));
        candidates.max().map(|(_, id)| id.clone()).ok_or_else(|| Refusal::Certificate(host.to_owned()))
    }
}

/// Returns when a certificate expires, if it covers `host`.
fn expiry_for(pem: &str, host: &str) -> Option<i64> {
    let (_, pem) = parse_x509_pem(pem.as_bytes()).ok()?;
    let certificate = pem.parse_x509().ok()?;
    let names = &certificate.subject_alternative_name().ok()??.value.general_names;

    let wildcard = format!("*.{}", host.split_once('.').map_or("", |(_, parent)| parent));
    let covers = |name: &GeneralName<'_>| matches!(name, GeneralName::DNSName(name) if name.eq_ignore_ascii_case(host) || name.eq_ignore_ascii_case(&wildcard));
    names.iter().any(covers).then(|| certificate.validity().not_after.timestamp())
}

/// Returns the security policy that the annotation `key` names, or the default.
pub(super) fn ssl_policy(annotations: &mut Annotations<'_>, key: &str) -> Result<&'static str, Refusal> {
    let named = annotations.parse(key, |name| POLICIES.iter().copied().find(|policy| *policy == name))?;
    Ok(named.unwrap_or(DEFAULT_POLICY))
}

/// Adds certificates to an encrypted listener. Its first one is the default.
pub(super) fn attach(listener: &mut Listener, ids: &[String], policy: &str) {
    policy.clone_into(&mut listener.ssl_policy);

    for id in ids {
        if listener.default_certificate.is_empty() {
            listener.default_certificate.clone_from(id);
        } else if listener.all_certificates().all(|own| own != id) {
            listener.certificates.push(id.clone());
        }
    }
}
