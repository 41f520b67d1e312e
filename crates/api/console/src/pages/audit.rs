//! The audit trail, newest first.

use barque_proto::control::v1::ListCallsRequest;
use barque_proto::types::v1::AuditRecord;

use super::link;
use super::widget::{Search, lines, two_lines};
use crate::api::ApiError;
use crate::context::Context;
use crate::ui::{Badge, Card, Html, Page, Table, Tone, format};

const PAGE_ROWS: usize = 50;
/// The API cannot filter, so a filtered page reads up to this many API pages of this size.
const SCAN_CALLS: usize = 5;
const SCAN_RECORDS: u32 = 1000;

pub(super) async fn list(context: Context) -> Page {
    let table = table(&context).await;
    let subtitle = "Every call that changes something, including those that were rejected.";
    Page::new(&context, "Audit trail").subtitle(subtitle).push(Card::new("", table))
}

/// Returns the matching records up to the number in `token`, and the highest number that has not been read.
async fn scan(context: &Context) -> Result<(Vec<(u64, AuditRecord)>, u64), ApiError> {
    let search = Search::new(context.query("q"));
    let only_failed = context.query("outcome") == "failed";
    let request = |after_number, page_size| ListCallsRequest {
        after_number,
        page_size,
        stale: context.stale,
        read_mask: None,
    };
    let mut unread = match context.query("token").parse() {
        Ok(number) => number,
        Err(_) => context
            .api
            .audit()
            .list_calls(request(0, 1))
            .await?
            .into_inner()
            .head
            .map_or(0, |head| head.count),
    };
    let size = if search.is_empty() && !only_failed { PAGE_ROWS as u32 } else { SCAN_RECORDS };
    let mut found = Vec::new();
    for _ in 0..SCAN_CALLS {
        let mut calls = context
            .api
            .audit()
            .list_calls(request(unread.saturating_sub(size.into()), size))
            .await?
            .into_inner()
            .calls;
        calls.retain(|call| call.number <= unread);
        if calls.is_empty() {
            return Ok((found, 0));
        }
        for call in calls.into_iter().rev() {
            unread = call.number.saturating_sub(1);
            let record = call.record.unwrap_or_default();
            let fields =
                [&record.action, &record.principal, &record.resources, &record.outcome, &record.source];
            if (!only_failed || record.outcome != "OK") && search.matches(&fields.map(String::as_str)) {
                found.push((call.number, record));
            }
            if found.len() == PAGE_ROWS {
                return Ok((found, unread));
            }
        }
    }
    Ok((found, unread))
}

async fn table(context: &Context) -> Result<Table, ApiError> {
    let (records, unread) = scan(context).await?;
    let row = |(number, record): &(u64, AuditRecord)| {
        let repeats = (record.count > 1).then(|| Html::muted(format!(" ×{}", format::count(record.count))));
        let resources = lines(record.resources.split_whitespace().map(link::resource_of));
        [
            Html::muted(*number),
            Html::time(record.at_ms),
            two_lines(Html::code(&record.action).and(repeats), resources),
            caller(record),
            Badge::new(if record.outcome == "OK" { Tone::Good } else { Tone::Bad }, &record.outcome).into(),
        ]
    };
    let outcomes = [("", "All"), ("failed", "Failed")];
    Ok(Table::new(&context.url, &["#~No.", "Time", "Action", "~Caller", "Outcome"])
        .filter(|filter| {
            filter.search("q", "Filter by action, caller or resource").choice(
                "outcome",
                "Outcome",
                context.query("outcome"),
                outcomes,
            )
        })
        .empty("No matching calls", if unread > 0 { "The next page searches earlier calls." } else { "" })
        .next_token(if unread > 0 { unread.to_string() } else { String::new() })
        .rows(records.iter().map(row)))
}

/// Shows a role's session name, which is often a long ID, below the role.
fn caller(record: &AuditRecord) -> Html {
    let principal = link::resource_of(&record.principal);
    match principal.strip_prefix("assumed-role/").and_then(|rest| rest.split_once('/')) {
        Some((role, session)) => two_lines(format!("role/{role}"), format!("{session} · {}", record.source)),
        None => two_lines(if principal.is_empty() { "Unauthenticated" } else { principal }, &record.source),
    }
}
