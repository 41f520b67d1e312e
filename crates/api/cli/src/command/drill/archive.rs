//! Stores the report of a drill as one event in CloudWatch Logs, where the console reads it.

use super::report::Report;
use crate::connection::Target;
use crate::error::Error;
use crate::invoke::{Invoker, error_code};
use serde_json::{Value, json};
use std::time::Duration;

const LOG_GROUP: &str = "/barque/drills";
const LOG_STREAM: &str = "reports";
/// The retention that the group starts with.
const RETENTION_DAYS: u32 = 90;
const REPORT_BYTES_MAX: usize = 64 << 10;
const TEXT_CHARS_MAX: usize = 500;
/// A failed drill can leave the masters unavailable.
const TIMEOUT: Duration = Duration::from_secs(15);

pub(super) async fn store(target: &Target, report: &Report) -> Result<(), Error> {
    let message = encode(report)?;
    let timed_out = |_| Err(Error::CheckFailed("the masters did not respond in time".into()));
    tokio::time::timeout(TIMEOUT, put(target, message)).await.unwrap_or_else(timed_out)
}

async fn put(target: &Target, message: String) -> Result<(), Error> {
    let invoker = Invoker::connect(target).await?;
    let event = json!({"timestamp": jiff::Timestamp::now().as_millisecond(), "message": message});
    let input = json!({"logGroupName": LOG_GROUP, "logStreamName": LOG_STREAM, "logEvents": [event]});

    let output = match invoker.call("logs:PutLogEvents", input.clone()).await {
        Err(error) if error_code(&error) == Some("ResourceNotFoundException") => {
            create_stream(&invoker).await?;
            invoker.call("logs:PutLogEvents", input).await?
        }
        output => output?,
    };
    if output.get("rejectedLogEventsInfo").is_some() {
        return Err(Error::CheckFailed("this machine's clock is too far from that of the masters".into()));
    }
    Ok(())
}

async fn create_stream(invoker: &Invoker) -> Result<(), Error> {
    let is_new = |result: Result<Value, Error>| match result {
        Err(error) if error_code(&error) == Some("ResourceAlreadyExistsException") => Ok(false),
        result => result.map(|_| true),
    };

    if is_new(invoker.call("logs:CreateLogGroup", json!({"logGroupName": LOG_GROUP})).await)? {
        let retention = json!({"logGroupName": LOG_GROUP, "retentionInDays": RETENTION_DAYS});
        invoker.call("logs:PutRetentionPolicy", retention).await?;
    }

    let stream = json!({"logGroupName": LOG_GROUP, "logStreamName": LOG_STREAM});
    is_new(invoker.call("logs:CreateLogStream", stream).await).map(drop)
}

/// Returns the report as JSON of at most [`REPORT_BYTES_MAX`], without the credentials that a probe's URL can have.
fn encode(report: &Report) -> Result<String, Error> {
    let mut document = serde_json::to_value(report).map_err(std::io::Error::from)?;
    let urls = report.probes.iter().filter(|probe| probe.kind == "url");
    let urls: Vec<&str> = urls.map(|probe| probe.name.as_str()).collect();

    let mut items_max = usize::MAX;
    loop {
        shorten(&mut document, items_max, &urls);
        let text = document.to_string();
        if text.len() <= REPORT_BYTES_MAX || items_max == 0 {
            return Ok(text);
        }

        document["is_shortened"] = true.into();
        items_max = items_max.min(512) / 2;
    }
}

fn shorten(value: &mut Value, items_max: usize, urls: &[&str]) {
    match value {
        Value::String(text) => {
            let public =
                urls.iter().fold(text.clone(), |text, url| text.replace(url, &without_credentials(url)));
            *text = public.chars().take(TEXT_CHARS_MAX).collect();
        }
        Value::Array(items) => {
            // The start and the end of a timeline say the most.
            if items.len() > items_max {
                items.drain(items_max / 2..items.len() - items_max.div_ceil(2));
            }
            items.iter_mut().for_each(|item| shorten(item, items_max, urls));
        }
        Value::Object(members) => members.values_mut().for_each(|member| shorten(member, items_max, urls)),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Removes the user information and the query of a URL.
fn without_credentials(url: &str) -> String {
    let url = url.split('?').next().unwrap_or_default();
    let (scheme, rest) = url.split_at(url.find("://").map_or(0, |index| index + 3));
    let authority = rest.split('/').next().unwrap_or_default();
    format!("{scheme}{}", &rest[authority.rfind('@').map_or(0, |index| index + 1)..])
}

#[cfg(test)]
mod tests {
    use super::super::outage::ProbeReport;
    use super::super::timeline::Event;
    use super::*;

    #[test]
    fn stored_report_is_bounded_and_has_no_credentials() {
        let url = "https://ann:secret@example.com/health?token=secret";
        let event = |at_ms| Event { at_ms, source: "application", message: format!("{url} failed") };
        let report = Report {
            probes: vec![ProbeReport { name: url.into(), kind: "url", ..ProbeReport::default() }],
            timeline: (0..5000).map(event).collect(),
            ..Report::default()
        };

        let text = encode(&report).unwrap();
        assert!(text.len() <= REPORT_BYTES_MAX && text.contains("\"is_shortened\":true"));
        assert!(text.contains("https://example.com/health failed") && !text.contains("secret"));
        assert!(text.contains("\"at_ms\":0") && text.contains("\"at_ms\":4999"));
    }
}
