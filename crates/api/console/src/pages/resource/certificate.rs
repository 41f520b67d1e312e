//! ACM certificates.

use axum::extract::Path;
use barque_proto::control::v1::GetResourceRequest;
use serde_json::{Value, json};

use super::Kind;
use crate::api::ApiError;
use crate::context::Context;
use crate::pages::listing::Cell::{Chips, Code, Custom, Status, Text, Time};
use crate::pages::listing::{Column, Document as _, Listing, facts};
use crate::pages::widget::lines;
use crate::ui::{Badge, Card, Html, Notice, Page, Tone};
use crate::url::Url;

pub(super) const KIND: Kind = Kind {
    segment: "certificates",
    title: "Certificates",
    page_size: ("MaxItems", 1000),
    listing: Listing {
        noun: "certificates",
        action: "acm:ListCertificates",
        items: "/CertificateSummaryList",
        columns: &[
            ("Domain", Custom(domain_link)),
            ("Status", Status("/Status")),
            ("Expires", Time("/NotAfter")),
            ("~Renewal", Custom(renewal)),
            ("~In use", Text("/InUse")),
        ],
        // A certificate that is not issued has no expiry, and so comes first.
        rank: Some(|certificate| certificate.number("/NotAfter").cast_signed()),
        hint: "barque service create web --image nginx --publish 80 --domain example.com",
        ..Listing::MAIN
    },
    related: None,
};

const FACTS: &[Column] = &[
    ("Issuer", Text("/Issuer")),
    ("Valid from", Time("/NotBefore")),
    ("Expires", Time("/NotAfter")),
    ("Renewal", Custom(renewal)),
    ("Key", Text("/KeyAlgorithm")),
    ("Used by", Custom(users)),
    ("Names", Chips("/SubjectAlternativeNames")),
    ("DNS-01 records", Custom(records)),
    ("ARN", Code("/CertificateArn")),
];

fn domain_link(certificate: &Value) -> Html {
    let id = certificate.text("/CertificateArn").rsplit('/').next().unwrap_or_default();
    let domain = Some(certificate.text("/DomainName")).filter(|domain| !domain.is_empty());
    Html::link(&Url::new(["certificates", id]), domain.unwrap_or(id))
}

fn renewal(certificate: &Value) -> Html {
    if certificate["Type"] == "IMPORTED" { "Manual (imported)" } else { "Automatic" }.into()
}

fn users(certificate: &Value) -> Html {
    // The ARNs end with `loadbalancer/TYPE/NAME/ID` or, for a Classic Load Balancer, `loadbalancer/NAME`.
    lines(certificate.items("/InUseBy").iter().map(|arn| {
        match arn.text("").split('/').collect::<Vec<_>>()[..] {
            [_, _, name, _] => Html::link(&Url::new(["load-balancers", name]), name),
            [_, name] => Html::link(&Url::new(["load-balancers", "classic", name]), name),
            _ => arn.text("").into(),
        }
    }))
}

fn records(certificate: &Value) -> Html {
    let records =
        certificate.items("/DomainValidationOptions").iter().filter_map(|it| it.get("ResourceRecord"));
    lines(
        records.map(|record| Html::code(format!("{} CNAME {}", record.text("/Name"), record.text("/Value")))),
    )
}

/// Returns why the latest issuance or renewal has failed, which ACM's API has no members for.
async fn findings(context: &Context, id: &str) -> Result<Option<Notice>, ApiError> {
    let request =
        GetResourceRequest { kind: "acm:certificate-request".into(), id: id.into(), stale: context.stale };
    let resource = match context.api.resources().get_resource(request).await {
        Err(status) if status.code() == tonic::Code::NotFound => return Ok(None),
        found => found?.into_inner().resource.unwrap_or_default(),
    };
    let request: Value = serde_json::from_str(&resource.json).unwrap_or_default();

    // Protobuf's JSON has 64-bit numbers as strings.
    let retry_at_ms = request.text("/retryAtMs").parse().unwrap_or(request.number("/retryAtMs"));
    let retry = (retry_at_ms > 0).then(|| Html::text("Next attempt: ").and(Html::time(retry_at_ms)));
    let findings = lines(request.items("/findings").iter().map(|finding| finding.text("")));
    Ok((!findings.is_empty())
        .then(|| Notice::new(Tone::Bad, "The latest attempt failed.", findings.and(retry))))
}

pub(super) async fn show(context: Context, Path(id): Path<String>) -> Result<Page, Page> {
    let [_, partition, _, _, account] = context.site.principal.split(':').take(5).collect::<Vec<_>>()[..]
    else {
        return Err(KIND.page(&context, &id).error(ApiError::not_found("The session has no account.")));
    };
    let arn = format!("arn:{partition}:acm:{}:{account}:certificate/{id}", context.site.region);
    let call = ("acm:DescribeCertificate", json!({"CertificateArn": arn}));
    let (_, certificate) = KIND.open(&context, &id, call, "/Certificate").await?;

    let findings = if certificate["Type"] == "IMPORTED" { Ok(None) } else { findings(&context, &id).await };
    Ok(KIND
        .page(&context, certificate["DomainName"].as_str().unwrap_or(&id))
        .badge(Badge::status(certificate.text("/Status")))
        .push(findings)
        .push(Card::new("Details", facts(&certificate, FACTS))))
}
