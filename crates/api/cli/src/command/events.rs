//! `barque events`.

use crate::connection::Target;
use crate::error::Error;
use crate::output::{self, Output};
use barque_client::{Channel, Watch, WatchEvent};
use barque_proto::control::v1::{ListPastEventsRequest, ListPastEventsResponse, WatchRequest};
use barque_proto::types::v1::PastEvent;
use clap::Args;
use jiff::Timestamp;
use jiff::tz::TimeZone;

/// Options of `barque events`.
#[derive(Debug, Args)]
pub struct Events {
    /// Only events about this service, task, instance or task definition
    about: Option<String>,
    /// Keep printing new events
    #[arg(long, short = 'f', conflicts_with = "format")]
    follow: bool,
    /// Show all events since a duration ago (5m, 2h) or a time (2026-11-23T10:00:00Z)
    #[arg(long, value_parser = super::logs::since)]
    since: Option<u64>,
    /// Number of recent events to show, unless --since is set
    #[arg(long, short = 'n', default_value_t = 50, value_name = "EVENTS")]
    tail: usize,
    /// Only events of this cluster
    #[arg(long)]
    cluster: Option<String>,
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    output: Output,
}

impl Events {
    pub(super) async fn run(self) -> Result<(), Error> {
        let channel = self.target.connect().await?;
        let request = ListPastEventsRequest {
            cluster: self.cluster.clone().unwrap_or_default(),
            about: self.about.clone().unwrap_or_default(),
            since_ms: self.since.unwrap_or_default(),
            ..ListPastEventsRequest::default()
        };
        // Start the watch before listing, so that no event is missed in between.
        let watched = WatchRequest { cluster: request.cluster.clone(), ..Default::default() };
        let mut watch = Watch::new(&channel, watched.clone());
        if self.follow {
            watch.next().await?;
        }

        let events_max = if self.since.is_some() { usize::MAX } else { self.tail };
        let listed = list(&channel, request.clone(), events_max).await?;
        let mut last_printed =
            listed.events.last().map_or((0, request.since_ms), |event| (event.index, event.at_ms));
        self.output.print(&listed, |listed| lines(&listed.events))?;

        if !self.follow {
            return Ok(());
        }

        loop {
            match watch.next().await? {
                WatchEvent::Changes(changes) if changes.is_empty() || watch.index() <= last_printed.0 => {
                    continue;
                }
                WatchEvent::Changes(_) => {}
                // The archive has the events that the watch has missed.
                WatchEvent::Expired => {
                    watch = Watch::new(&channel, watched.clone());
                    watch.next().await?;
                }
            }

            // The time narrows the search, and the index excludes events that were already printed.
            let newer = ListPastEventsRequest {
                after_index: last_printed.0,
                since_ms: last_printed.1,
                ..request.clone()
            };
            let newer = list(&channel, newer, usize::MAX).await?;
            if let Some(last) = newer.events.last() {
                last_printed = (last.index, last.at_ms);
                output::print(&lines(&newer.events))?;
            }
        }
    }
}

/// Returns the newest `events_max` events, oldest first.
async fn list(
    channel: &Channel,
    mut request: ListPastEventsRequest,
    events_max: usize,
) -> Result<ListPastEventsResponse, Error> {
    let mut events = Vec::new();
    loop {
        request.page_size = u32::try_from(events_max - events.len()).unwrap_or(u32::MAX).min(1000);
        let page = channel.page(request.clone()).await?.into_inner();
        events.extend(page.events);
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() || events.len() >= events_max {
            events.reverse();
            return Ok(ListPastEventsResponse { events, next_page_token: String::new() });
        }
    }
}

fn lines(events: &[PastEvent]) -> String {
    let zone = TimeZone::system();
    events.iter().map(|event| line(event, &zone)).collect::<Vec<_>>().join("\n")
}

/// Formats an event's time and message, plus its principal unless that is an internal component.
fn line(event: &PastEvent, zone: &TimeZone) -> String {
    let at = i64::try_from(event.at_ms).ok().and_then(|at| Timestamp::from_millisecond(at).ok());
    let at = at.map_or_else(|| "-".into(), |at| at.to_zoned(zone.clone()).strftime("%F %T%.3f").to_string());
    let principal = Some(event.principal.as_str()).filter(|principal| !principal.starts_with("barque:"));
    let principal = principal
        .map(|principal| format!("  by {}", principal.rsplit(':').next().unwrap_or(principal)))
        .unwrap_or_default();
    format!("{at}  {}{principal}", event.message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_omits_internal_principals() {
        let event = |principal: &str| PastEvent {
            at_ms: 1_796_900_000_123,
            principal: principal.into(),
            message: "cluster default was created".into(),
            ..PastEvent::default()
        };
        let by_user = line(&event("arn:aws:iam::000000000000:user/ann"), &TimeZone::UTC);
        assert_eq!(by_user, "2026-12-10 10:53:20.123  cluster default was created  by user/ann");
        let by_controller = line(&event("barque:controller"), &TimeZone::UTC);
        assert_eq!(by_controller, "2026-12-10 10:53:20.123  cluster default was created");
    }
}
