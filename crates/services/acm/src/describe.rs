//! Descriptions and lists of certificates. Their details are parsed from the stored certificate.

use barque_aws_protocol::shape::Timestamp;
use barque_routing::elb::{Arn, Certificate, CertificateRequest};
use barque_service_kit::{Access, Error, Page, Query, View};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::objects::{oid_registry, oid2sn};
use x509_parser::time::ASN1Time;

use crate::certificate::{access, find, users};
use crate::pem;
use crate::request::validation_record;
use crate::shapes::{
    CertificateDetail, CertificateOptions, CertificateStatus, CertificateSummary,
    CertificateTransparencyLoggingPreference, CertificateType, DescribeCertificateResponse, DomainStatus,
    DomainValidation, KeyAlgorithm, ListCertificatesResponse, RecordType, RenewalEligibility, RenewalStatus,
    RenewalSummary, ResourceRecord, ValidationMethod, op,
};

const PAGE_SIZE: i32 = 1000;
/// The maximum number of names that the model allows in a response.
const NAMES_MAX: usize = 100;

/// Returns the common name followed by the other DNS names.
fn names(certificate: &X509Certificate<'_>) -> Vec<String> {
    let common = certificate.subject().iter_common_name().next().and_then(|name| name.as_str().ok());
    let extension = certificate.subject_alternative_name().ok().flatten();
    let alternatives = extension.iter().flat_map(|extension| &extension.value.general_names);
    let dns = alternatives
        .filter_map(|name| if let GeneralName::DNSName(name) = name { Some(*name) } else { None });
    let all = common.into_iter().chain(dns.filter(|name| Some(*name) != common));
    all.filter(|name| (1..=253).contains(&name.len())).take(NAMES_MAX).map(str::to_owned).collect()
}

fn detail(view: &View<'_>, stored: &Certificate) -> Result<CertificateDetail, Error> {
    let imported = imported_detail(view, stored)?;
    let Some(request) = view.get::<CertificateRequest>(&stored.uuid)? else { return Ok(imported) };

    let options = CertificateOptions {
        certificate_transparency_logging_preference: Some(CertificateTransparencyLoggingPreference::Enabled),
        ..Default::default()
    };
    let own = if stored.is_pending() {
        pending_detail(&request, imported)
    } else {
        issued_detail(&request, imported)
    };
    Ok(CertificateDetail {
        domain_name: request.names.first().cloned(),
        subject_alternative_names: Some(request.names.clone()),
        key_algorithm: Some(if request.is_p384 {
            KeyAlgorithm::EcSecp384r1
        } else {
            KeyAlgorithm::EcPrime256v1
        }),
        imported_at: None,
        r#type: Some(CertificateType::AmazonIssued),
        options: Some(options),
        ..own
    })
}

/// Describes a requested certificate without the details of its placeholder.
fn pending_detail(request: &CertificateRequest, placeholder: CertificateDetail) -> CertificateDetail {
    let (status, of_names) = if request.is_timed_out {
        (CertificateStatus::ValidationTimedOut, DomainStatus::Failed)
    } else {
        (CertificateStatus::PendingValidation, DomainStatus::PendingValidation)
    };

    CertificateDetail {
        certificate_arn: placeholder.certificate_arn,
        created_at: placeholder.created_at,
        in_use_by: placeholder.in_use_by,
        renewal_eligibility: placeholder.renewal_eligibility,
        domain_validation_options: Some(validations(request, of_names)),
        status: Some(status),
        ..Default::default()
    }
}

fn issued_detail(request: &CertificateRequest, imported: CertificateDetail) -> CertificateDetail {
    let renewal_summary = (request.failure_count > 0).then(|| {
        let (renewal_status, of_names) = if request.failed_step == "check" {
            (RenewalStatus::PendingValidation, DomainStatus::PendingValidation)
        } else {
            (RenewalStatus::PendingAutoRenewal, DomainStatus::Success)
        };
        RenewalSummary {
            domain_validation_options: validations(request, of_names),
            renewal_status,
            renewal_status_reason: None,
            updated_at: Timestamp::from_ms(request.attempted_at_ms),
        }
    });

    CertificateDetail {
        issued_at: imported.imported_at,
        domain_validation_options: Some(validations(request, DomainStatus::Success)),
        renewal_eligibility: Some(RenewalEligibility::Eligible),
        renewal_summary,
        ..imported
    }
}

fn validations(request: &CertificateRequest, status: DomainStatus) -> Vec<DomainValidation> {
    let method =
        if request.validation_method == "HTTP" { ValidationMethod::Http } else { ValidationMethod::Dns };
    let validation = |name: &String| {
        let (owner, target) = validation_record(request, name);
        let record = ResourceRecord {
            name: format!("{owner}."),
            r#type: RecordType::Cname,
            value: format!("{target}."),
        };

        DomainValidation {
            domain_name: name.clone(),
            resource_record: Some(record),
            validation_domain: Some(name.clone()),
            validation_method: Some(method),
            validation_status: Some(status),
            ..Default::default()
        }
    };
    request.names.iter().map(validation).collect()
}

fn imported_detail(view: &View<'_>, stored: &Certificate) -> Result<CertificateDetail, Error> {
    let der = pem::certificates("Certificate", stored.certificate_pem.as_bytes())?.swap_remove(0);
    let certificate = pem::parse(&der)?;
    let names = names(&certificate);
    let validity = certificate.validity();
    let issuer = certificate.issuer();
    let time = |time: ASN1Time| Some(Timestamp(time.timestamp() as f64));
    let is_expired = validity.not_after.timestamp() < (view.now().0 / 1000).cast_signed();
    let issuer_name = issuer.iter_organization().chain(issuer.iter_common_name()).next();
    Ok(CertificateDetail {
        certificate_arn: Some(stored.arn(view.scope())),
        created_at: Some(Timestamp::from_ms(stored.created_at_ms)),
        imported_at: Some(Timestamp::from_ms(stored.imported_at_ms)),
        domain_name: names.first().cloned(),
        subject_alternative_names: Some(names).filter(|names| !names.is_empty()),
        subject: Some(certificate.subject().to_string()),
        issuer: issuer_name.and_then(|name| name.as_str().ok()).map(str::to_owned),
        serial: Some(certificate.raw_serial_as_string()),
        signature_algorithm: oid2sn(&certificate.signature_algorithm.algorithm, oid_registry())
            .ok()
            .map(str::to_owned),
        key_algorithm: pem::key_algorithm(&certificate),
        not_before: time(validity.not_before),
        not_after: time(validity.not_after),
        in_use_by: Some(users(view, stored)?),
        status: Some(if is_expired { CertificateStatus::Expired } else { CertificateStatus::Issued }),
        r#type: Some(CertificateType::Imported),
        renewal_eligibility: Some(RenewalEligibility::Ineligible),
        options: Some(CertificateOptions {
            certificate_transparency_logging_preference: Some(
                CertificateTransparencyLoggingPreference::Disabled,
            ),
            ..Default::default()
        }),
        ..Default::default()
    })
}

fn summary(detail: CertificateDetail) -> CertificateSummary {
    CertificateSummary {
        certificate_arn: detail.certificate_arn,
        created_at: detail.created_at,
        domain_name: detail.domain_name,
        imported_at: detail.imported_at,
        issued_at: detail.issued_at,
        in_use: detail.in_use_by.map(|users| !users.is_empty()),
        key_algorithm: detail.key_algorithm,
        not_after: detail.not_after,
        not_before: detail.not_before,
        renewal_eligibility: detail.renewal_eligibility,
        status: detail.status,
        subject_alternative_name_summaries: detail.subject_alternative_names,
        r#type: detail.r#type,
        ..Default::default()
    }
}

impl Query for op::DescribeCertificate {
    const FIELDS: &'static [&'static str] = &["CertificateArn"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.certificate_arn)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let certificate = find(view, &input.certificate_arn)?;
        Ok(DescribeCertificateResponse { certificate: Some(detail(view, &certificate)?) })
    }
}

/// Returns whether a filter is absent or lists `value`.
fn admits<T: PartialEq>(filter: Option<&[T]>, value: Option<T>) -> bool {
    filter.is_none_or(|filter| filter.is_empty() || value.is_some_and(|value| filter.contains(&value)))
}

impl Query for op::ListCertificates {
    const FIELDS: &'static [&'static str] =
        &["CertificateStatuses", "Includes.keyTypes", "MaxItems", "NextToken"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let page =
            Page::new("certificates", input.next_token.as_deref(), input.max_items.unwrap_or(PAGE_SIZE))?;
        let key_types = input.includes.as_ref().and_then(|filters| filters.key_types.as_deref());
        let (summaries, next_token) =
            page.collect(view.list::<Certificate>("", page.after()), |certificate| {
                let detail = detail(view, certificate)?;
                let is_selected = admits(input.certificate_statuses.as_deref(), detail.status)
                    && admits(key_types, detail.key_algorithm);
                Ok(is_selected.then(|| summary(detail)))
            })?;
        Ok(ListCertificatesResponse { certificate_summary_list: Some(summaries), next_token })
    }
}
