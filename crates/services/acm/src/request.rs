//! `RequestCertificate`, and the DNS records that delegate a name's validation to the installation.

use barque_routing::elb::{Arn, Certificate, CertificateRequest};
use barque_service_kit::{Access, Caller, Error, Mutation, Transaction, View, tags};
use sha2::{Digest, Sha256};

use crate::acme::Settings;
use crate::certificate::parse_tags;
use crate::shapes::{
    KeyAlgorithm, RequestCertificateRequest, RequestCertificateResponse, ValidationMethod, code, op,
};

/// The maximum number of names in a certificate of Let's Encrypt.
const NAMES_MAX: usize = 100;
/// How long AWS remembers an idempotency token.
const TOKEN_LIFETIME_MS: u64 = 3_600_000;
/// The label that precedes a name in its validation record.
const CHALLENGE_LABEL: &str = "_acme-challenge.";

/// Returns the name and the value of the CNAME record with which DNS-01 validates `name`. A wildcard shares the record
/// of its domain.
pub(crate) fn validation_record(request: &CertificateRequest, name: &str) -> (String, String) {
    let domain = name.trim_start_matches("*.");
    let hash: String = Sha256::digest(domain)[..16].iter().map(|byte| format!("{byte:02x}")).collect();
    (format!("{CHALLENGE_LABEL}{domain}"), format!("{hash}.acm.{}", request.dns_zone))
}

/// Returns the distinct names of a request in lower case, starting with its domain name.
fn names(input: &RequestCertificateRequest) -> Vec<String> {
    let mut names = Vec::new();
    for name in [&input.domain_name].into_iter().chain(input.subject_alternative_names.iter().flatten()) {
        let name = name.to_ascii_lowercase();
        if !names.contains(&name) {
            names.push(name);
        }
    }
    names
}

fn is_valid_name(name: &str) -> bool {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
            && label.trim_matches('-') == label
    };
    let domain = name.strip_prefix("*.").unwrap_or(name);
    let has_top_level =
        domain.rsplit_once('.').is_some_and(|(_, top)| top.starts_with(|it: char| it.is_ascii_alphabetic()));

    has_top_level && domain.split('.').all(is_label) && CHALLENGE_LABEL.len() + domain.len() <= 253
}

fn parse(view: &View<'_>, input: &RequestCertificateRequest) -> Result<CertificateRequest, Error> {
    let invalid = |message: &str| Err(Error::new(code::INVALID_PARAMETER, message));
    let names = names(input);
    if let Some(name) = names.iter().find(|name| !is_valid_name(name)) {
        return invalid(&format!("'{name}' is not a domain name such as example.com or *.example.com."));
    }
    if names.len() > NAMES_MAX {
        return invalid(&format!("A certificate can have at most {NAMES_MAX} names."));
    }
    if !matches!(input.key_algorithm, None | Some(KeyAlgorithm::EcPrime256v1 | KeyAlgorithm::EcSecp384r1)) {
        return invalid(
            "This server issues only EC_prime256v1 and EC_secp384r1 keys. Import an RSA certificate.",
        );
    }
    if input.validation_method == Some(ValidationMethod::Email) {
        return invalid("An ACME CA does not validate by mail. Use the ValidationMethod DNS.");
    }

    Ok(CertificateRequest {
        names,
        is_p384: input.key_algorithm == Some(KeyAlgorithm::EcSecp384r1),
        validation_method: input.validation_method.unwrap_or(ValidationMethod::Dns).as_str().to_owned(),
        idempotency_token: input.idempotency_token.clone().unwrap_or_default(),
        dns_zone: format!("elb.{}", view.load_balancer_domain()).to_ascii_lowercase(),
        ..CertificateRequest::default()
    })
}

/// Returns the certificate of a recent request that `new` repeats.
fn find_repeated(view: &View<'_>, new: &CertificateRequest) -> Result<Option<Certificate>, Error> {
    if new.idempotency_token.is_empty() {
        return Ok(None);
    }

    for old in view.list::<CertificateRequest>("", None).flatten() {
        if old.idempotency_token == new.idempotency_token
            && old.names == new.names
            && let Some(certificate) = view.get::<Certificate>(&old.certificate)?
            && view.now().0 < certificate.created_at_ms + TOKEN_LIFETIME_MS
        {
            return Ok(Some(certificate.value));
        }
    }
    Ok(None)
}

/// Stores the placeholder with which a listener starts, and checks its targets, before the certificate is issued.
fn put_placeholder(tx: &mut Transaction<'_>) -> Result<Certificate, Error> {
    let uuid = tx.uuid();
    let generated = rcgen::generate_simple_self_signed([format!("{uuid}.invalid")]).map_err(|error| {
        Error::new(barque_service_kit::Code::Internal, format!("Failed to generate a key: {error}."))
    })?;

    let certificate_pem = generated.cert.pem();
    let certificate =
        Certificate { uuid, certificate_pem, created_at_ms: tx.now().0, ..Certificate::default() };
    tx.put(&certificate)?;
    tx.set_secret::<Certificate>(&certificate.uuid, Some(generated.signing_key.serialize_pem().as_bytes()))?;
    Ok(certificate)
}

impl Mutation for op::RequestCertificate {
    const FIELDS: &'static [&'static str] = &[
        "DomainName",
        "IdempotencyToken",
        "KeyAlgorithm",
        "Options.CertificateTransparencyLoggingPreference=ENABLED",
        "Options.Export=DISABLED",
        "SubjectAlternativeNames",
        "Tags",
        "ValidationMethod",
    ];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let tags = parse_tags(input.tags.as_deref().unwrap_or_default());
        let request = Access::on(Certificate::arn_of(view.scope(), "*"))
            .request_tags(&tags)
            .key_values("acm:DomainNames", names(input))
            .key("acm:KeyAlgorithm", input.key_algorithm.unwrap_or(KeyAlgorithm::EcPrime256v1).as_str())
            .key("acm:ValidationMethod", input.validation_method.unwrap_or(ValidationMethod::Dns).as_str());

        let tagging = (!tags.is_empty()).then(|| request.clone().action("acm:AddTagsToCertificate"));
        Ok([request].into_iter().chain(tagging).collect())
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let request = parse(tx, input)?;
        let settings = tx.master().map(|master| master.local::<Settings>()).unwrap_or_default();
        if !settings.accepts_terms {
            return Err(Error::new(code::INVALID_PARAMETER, settings.unaccepted_terms()));
        }

        let certificate = match find_repeated(tx, &request)? {
            Some(certificate) => certificate,
            None => {
                let certificate = put_placeholder(tx)?;
                tags::add::<Certificate>(
                    tx,
                    &certificate.uuid,
                    parse_tags(input.tags.as_deref().unwrap_or_default()),
                )?;
                tx.put(&CertificateRequest { certificate: certificate.uuid.clone(), ..request })?;
                certificate
            }
        };
        Ok(RequestCertificateResponse { certificate_arn: Some(certificate.arn(tx.scope())) })
    }
}
