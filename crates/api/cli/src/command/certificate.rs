//! `barque certificate`, and the certificates of sites.

use super::lb::items;
use super::scope::CommonArgs;
use crate::error::Error;
use crate::invoke::{Invoker, print_document, text, timestamp_ms};
use crate::output::{key_values, table, time, time_left};
use crate::wait::{self, Progress};
use clap::Subcommand;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The tag of a site's certificate and listeners. The masters delete the certificate instead of renewing it once no
/// listener uses it, and keep the listeners at the hosts' shared addresses.
pub(super) const SITE_TAG: &str = "barque:site";
/// The time for which a command waits for a CA that has not failed.
const ISSUANCE_TIMEOUT_S: u64 = 90;
const PENDING: &str = "PENDING_VALIDATION";

/// Show the certificates of load balancers.
#[derive(Debug, Subcommand)]
pub enum Certificate {
    /// List certificates with their states and expiry
    Ls {
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Show a certificate, its validation records, and why its issuance or renewal has failed
    Show {
        /// Domain name, ID or ARN
        name: String,
        #[command(flatten)]
        scope: CommonArgs,
    },
}

impl Certificate {
    pub(super) async fn run(self) -> Result<(), Error> {
        let (Self::Ls { scope } | Self::Show { scope, .. }) = &self;
        let invoker = Invoker::connect(&scope.target).await?;
        let summaries = list(&invoker).await?;
        let Self::Show { name, .. } = &self else {
            return print_document(scope.output, &json!({"certificates": summaries}), |_| {
                render_table(&summaries)
            });
        };

        let mut found = Vec::new();
        for summary in summaries.iter().filter(|summary| is_named(summary, name)) {
            let arn = &summary["CertificateArn"];
            let mut described =
                invoker.call("acm:DescribeCertificate", json!({"CertificateArn": arn})).await?;
            found.push(json!({"certificate": described["Certificate"].take(), "request": request_of(&invoker, summary).await?}));
        }
        if found.is_empty() {
            return Err(Error::Input(format!(
                "there is no certificate for {name}: see `barque certificate ls`"
            )));
        }
        print_document(scope.output, &json!({"certificates": found}), |_| {
            Vec::from_iter(found.iter().map(render)).join("\n")
        })
    }
}

async fn list(invoker: &Invoker) -> Result<Vec<Value>, Error> {
    invoker.list("acm:ListCertificates", json!({}), ("CertificateSummaryList", "NextToken")).await
}

fn id(certificate: &Value) -> &str {
    certificate["CertificateArn"].as_str().and_then(|arn| arn.rsplit('/').next()).unwrap_or_default()
}

fn is_named(summary: &Value, name: &str) -> bool {
    let mut names = items(&summary["SubjectAlternativeNameSummaries"]);
    summary["CertificateArn"] == name
        || id(summary) == name
        || names.any(|it| text(it).eq_ignore_ascii_case(name))
}

/// Returns the progress of a certificate's issuance, which ACM's API has no members for. It is null for an imported one.
async fn request_of(invoker: &Invoker, summary: &Value) -> Result<Value, Error> {
    if summary["Type"] == "IMPORTED" {
        return Ok(Value::Null);
    }
    invoker.row("acm:certificate-request", id(summary)).await
}

fn render_table(summaries: &[Value]) -> String {
    let rows = summaries.iter().map(|summary| {
        let origin = if summary["Type"] == "IMPORTED" { "imported" } else { "acme" };
        vec![
            text(&summary["DomainName"]),
            text(&summary["Status"]),
            origin.to_owned(),
            time_left(timestamp_ms(&summary["NotAfter"])),
            if summary["InUse"] == true { "yes" } else { "no" }.to_owned(),
            id(summary).to_owned(),
        ]
    });
    table(&["domain", "status", "origin", "expires in", "in use", "id"], rows)
}

fn render(found: &Value) -> String {
    let certificate = &found["certificate"];
    let request = &found["request"];
    // Protobuf's JSON has 64-bit numbers as strings.
    let at_ms =
        |member| request[member].as_u64().or_else(|| request[member].as_str()?.parse().ok()).unwrap_or(0);

    let mut facts = vec![
        ("arn", text(&certificate["CertificateArn"])),
        ("names", Vec::from_iter(items(&certificate["SubjectAlternativeNames"]).map(text)).join(", ")),
        ("status", text(&certificate["Status"])),
        ("issuer", text(&certificate["Issuer"])),
        ("expires in", time_left(timestamp_ms(&certificate["NotAfter"]))),
    ];
    facts.extend(items(&certificate["InUseBy"]).map(|arn| ("used by", text(arn))));

    let records = items(&certificate["DomainValidationOptions"]).map(|option| &option["ResourceRecord"]);
    let records: BTreeSet<_> =
        records.map(|it| format!("{} CNAME {}", text(&it["Name"]), text(&it["Value"]))).collect();
    facts.extend(records.into_iter().map(|record| ("DNS-01 record", record)));

    facts.push(("last attempt", time(at_ms("attemptedAtMs"))));
    facts.extend(items(&request["findings"]).map(|finding| ("problem", text(finding))));
    facts.push(("next attempt in", time_left(at_ms("retryAtMs"))));

    facts.retain(|(_, value)| !value.is_empty() && value != "-");
    key_values(&facts)
}

/// Returns the summaries of the certificates that sites have requested for `domains`, the issued ones first.
async fn of_sites(invoker: &Invoker, domains: &BTreeSet<&String>) -> Result<Vec<Value>, Error> {
    let mut found: Vec<Value> = Vec::new();
    let mut summaries = if domains.is_empty() { Vec::new() } else { list(invoker).await? };
    // Any user who may tag a certificate could otherwise supply the key of a site, or add a name that is never validated.
    summaries.retain(|summary| {
        summary["Type"] != "IMPORTED" && items(&summary["SubjectAlternativeNameSummaries"]).count() == 1
    });
    summaries.sort_by_key(|summary| summary["Status"] != "ISSUED");

    for summary in summaries.into_iter().filter(|summary| domains.contains(&text(&summary["DomainName"]))) {
        let is_repeated = found.iter().any(|other| other["DomainName"] == summary["DomainName"]);

        if !is_repeated && has_site_tag(invoker, &text(&summary["CertificateArn"])).await? {
            found.push(summary);
        }
    }
    Ok(found)
}

/// Returns whether a certificate has [`SITE_TAG`].
pub(super) async fn has_site_tag(invoker: &Invoker, arn: &str) -> Result<bool, Error> {
    let tags = invoker.call("acm:ListTagsForCertificate", json!({"CertificateArn": arn})).await?;
    Ok(items(&tags["Tags"]).any(|tag| tag["Key"] == SITE_TAG))
}

/// The certificates of the domains of a load balancer.
pub(super) struct SiteCertificates {
    /// One ARN for each domain, the issued ones first.
    pub(super) arns: Vec<String>,
    pub(super) has_issued: bool,
}

/// Returns a certificate for each domain, and requests those that are missing. A domain keeps its certificate when its
/// service is created again, because CAs limit how often they issue one.
pub(super) async fn ensure_for_sites(
    invoker: &Invoker,
    domains: &BTreeSet<&String>,
    change: &impl AsyncFn(String, &str, Value) -> Result<Value, Error>,
) -> Result<SiteCertificates, Error> {
    let existing = of_sites(invoker, domains).await?;
    let mut arns: Vec<String> = existing.iter().map(|summary| text(&summary["CertificateArn"])).collect();

    for domain in domains.iter().filter(|domain| !existing.iter().any(|it| it["DomainName"] == ***domain)) {
        let input = json!({"DomainName": domain, "ValidationMethod": "DNS", "Tags": [{"Key": SITE_TAG, "Value": "true"}]});
        let requested = change(format!("+ certificate {domain}"), "acm:RequestCertificate", input).await?;
        arns.push(text(&requested["CertificateArn"]));
    }
    let has_issued = existing.iter().any(|summary| summary["Status"] == "ISSUED");
    Ok(SiteCertificates { arns, has_issued })
}

/// Waits until the certificate of each domain is issued or has failed once. Returns what is wrong, if anything is.
pub(super) async fn wait_for_sites(
    invoker: &Invoker,
    domains: &BTreeSet<&String>,
    is_quiet: bool,
) -> Result<Option<String>, Error> {
    let settled = wait::until(ISSUANCE_TIMEOUT_S, is_quiet, async || {
        let mut problems = Vec::new();
        for summary in of_sites(invoker, domains).await?.iter().filter(|summary| summary["Status"] == PENDING)
        {
            let request = request_of(invoker, summary).await?;
            if items(&request["findings"]).next().is_none() {
                return Ok(Progress::NotYet(format!(
                    "waiting for the certificate of {}",
                    text(&summary["DomainName"])
                )));
            }
            problems.extend(items(&request["findings"]).map(text));
        }
        Ok(Progress::Reached(problems))
    });

    let problems = match settled.await {
        Err(Error::NotReached(message)) => vec![format!("{message}.")],
        settled => settled?,
    };
    let advice = "Barque keeps trying; `barque certificate show DOMAIN` shows the progress.";
    Ok((!problems.is_empty())
        .then(|| format!("a certificate is not issued yet: {} {advice}", problems.join(" "))))
}
