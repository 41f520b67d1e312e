//! `barque events`.

use crate::connection::Target;
use crate::error::Error;
use crate::output::{self, Output};
use barque_proto::control::v1::watches_client::WatchesClient;
use barque_proto::control::v1::{ListPastEventsRequest, ListPastEventsResponse, WatchRequest};
use barque_proto::types::v1::PastEvent;
use clap::Args;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use tonic::transport::Channel;

/// Options of `barque events`.
#[derive(Debug, Args)]
pub struct Events {
    /// Only what concerns this: a service, a task, an instance or a task definition
    about: Option<String>,
    /// Go on with what happens from now on
    #[arg(long, short = 'f', conflicts_with = "format")]
    follow: bool,
    /// Everything since then: 5m, 2h, or a time such as 2026-11-23T10:00:00Z
    #[arg(long, value_parser = super::logs::since)]
    since: Option<u64>,
    /// The last so many, unless --since is given
    #[arg(long, short = 'n', default_value_t = 50, value_name = "EVENTS")]
    tail: usize,
    /// Only of this cluster
    #[arg(long)]
    cluster: Option<String>,
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    output: Output,
}

impl Events {
    pub(super) async fn run(self) -> Result<(), Error> {
        let mut client = WatchesClient::new(self.target.connect().await?);
        let request = ListPastEventsRequest {
            cluster: self.cluster.clone().unwrap_or_default(),
            about: self.about.clone().unwrap_or_default(),
            since_ms: self.since.unwrap_or_default(),
            ..ListPastEventsRequest::default()
        };
        // Before the list: nothing may happen between the two.
        let mut changes = if self.follow {
            let watch = WatchRequest { cluster: request.cluster.clone(), after_index: 0 };
            Some(client.watch(watch).await?.into_inner())
        } else {
            None
        };
        let events_max = if self.since.is_some() { usize::MAX } else { self.tail };
        let listed = list(&mut client, request.clone(), events_max).await?;
        let mut told = listed.events.last().map_or((0, request.since_ms), |event| (event.index, event.at_ms));
        self.output.print(&listed, |listed| lines(&listed.events))?;
        while let Some(changes) = &mut changes {
            let Some(change) = changes.message().await? else { return Ok(()) };
            if change.changes.is_empty() || change.index <= told.0 {
                continue;
            }
            // By time it is found, by index it is told apart.
            let newer = ListPastEventsRequest { after_index: told.0, since_ms: told.1, ..request.clone() };
            let newer = list(&mut client, newer, usize::MAX).await?;
            if let Some(last) = newer.events.last() {
                told = (last.index, last.at_ms);
                output::print(&lines(&newer.events))?;
            }
        }
        Ok(())
    }
}

/// The newest so many, the oldest of them first.
async fn list(
    client: &mut WatchesClient<Channel>,
    mut request: ListPastEventsRequest,
    events_max: usize,
) -> Result<ListPastEventsResponse, Error> {
    let mut events = Vec::new();
    loop {
        request.page_size = u32::try_from(events_max - events.len()).unwrap_or(u32::MAX).min(1000);
        let page = client.list_past_events(request.clone()).await?.into_inner();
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

/// Time, what happened, and who did it if that was no part of Barque.
fn line(event: &PastEvent, zone: &TimeZone) -> String {
    let at = i64::try_from(event.at_ms).ok().and_then(|at| Timestamp::from_millisecond(at).ok());
    let at = at.map_or_else(|| "-".into(), |at| at.to_zoned(zone.clone()).strftime("%F %T%.3f").to_string());
    let who = Some(event.principal.as_str()).filter(|who| !who.starts_with("barque:"));
    let who = who.map(|who| format!("  by {}", who.rsplit(':').next().unwrap_or(who))).unwrap_or_default();
    format!("{at}  {}{who}", event.message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_names_people_and_not_the_parts_of_barque() {
        let event = |principal: &str| PastEvent {
            at_ms: 1_796_900_000_123,
            principal: principal.into(),
            message: "cluster default was created".into(),
            ..PastEvent::default()
        };
        let by_person = line(&event("arn:aws:iam::000000000000:user/ann"), &TimeZone::UTC);
        assert_eq!(by_person, "2026-12-10 10:53:20.123  cluster default was created  by user/ann");
        let by_itself = line(&event("barque:controller"), &TimeZone::UTC);
        assert_eq!(by_itself, "2026-12-10 10:53:20.123  cluster default was created");
    }
}
