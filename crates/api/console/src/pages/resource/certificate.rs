//! ACM certificates.

use std::collections::BTreeSet;

use axum::extract::Path;
use barque_proto::control::v1::{GetResourceRequest, ListResourcesRequest};
use serde_json::{Value, json};

use super::Kind;
use crate::api::ApiError;
use crate::context::Context;
use crate::pages::listing::Cell::{Chips, Code, Custom, Text, Time};
use crate::pages::listing::{Column, Document as _, Listing, facts};
use crate::pages::widget::lines;
use crate::ui::{Badge, Card, Html, Notice, Page, Tone};
use crate::url::Url;

/// The kind of the rows that record an issuance or renewal in progress, whose IDs are those of the certificates.
const REQUEST_KIND: &str = "acm:certificate-request";

const KIND: Kind = Kind {
    segment: "certificates",
    title: "Certificates",
    page_size: ("MaxItems", 1000),
    listing: Listing {
        noun: "certificates",
        action: "acm:ListCertificates",
        items: "/CertificateSummaryList",
        columns: &[
            ("Domain", Custom(domain_link)),
            ("Status", Custom(status)),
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

fn id_of(certificate: &Value) -> &str {
    certificate.text("/CertificateArn").rsplit('/').next().unwrap_or_default()
}

fn badge(status: &str, is_failing: bool) -> Badge {
    match status {
        "PENDING_VALIDATION" if is_failing => Badge::new(Tone::Bad, "Issuance failing"),
        "ISSUED" if is_failing => Badge::new(Tone::Bad, "Renewal failing"),
        _ => Badge::status(status),
    }
}

fn status(certificate: &Value) -> Html {
    badge(certificate.text("/Status"), certificate["IsFailing"] == true).into()
}

fn domain_link(certificate: &Value) -> Html {
    let id = id_of(certificate);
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
    let request = GetResourceRequest { kind: REQUEST_KIND.into(), id: id.into(), stale: context.stale };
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

/// Returns the IDs of the certificates whose latest issuance or renewal has failed.
async fn failing(context: &Context) -> Result<BTreeSet<String>, ApiError> {
    let mut request =
        ListResourcesRequest { kind: REQUEST_KIND.into(), stale: context.stale, ..Default::default() };
    let mut ids = BTreeSet::new();

    loop {
        let page = context.api.resources().list_resources(request.clone()).await?.into_inner();
        let has_findings =
            |json: &str| serde_json::from_str(json).is_ok_and(|it: Value| !it.items("/findings").is_empty());
        ids.extend(page.resources.into_iter().filter(|it| has_findings(&it.json)).map(|it| it.id));

        if page.next_page_token.is_empty() {
            return Ok(ids);
        }
        request.page_token = page.next_page_token;
    }
}

pub(super) async fn list(context: Context) -> Page {
    let page = Page::new(&context, KIND.title);
    let input = json!({KIND.page_size.0: KIND.page_size.1});
    let mut batch = match KIND.listing.fetch(&context, &input).await {
        Ok(batch) => batch,
        Err(error) => return page.push(Card::new("", error)),
    };

    let failing = failing(&context).await;
    for certificate in &mut batch.items {
        certificate["IsFailing"] = failing.as_ref().is_ok_and(|ids| ids.contains(id_of(certificate))).into();
    }

    let table = KIND.listing.render(&context, &input, batch).await;
    page.push(Card::new("", table.and(failing.err())))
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
        .badge(badge(certificate.text("/Status"), matches!(findings, Ok(Some(_)))))
        .push(findings)
        .push(Card::new("Details", facts(&certificate, FACTS))))
}
