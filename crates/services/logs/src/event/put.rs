//! `PutLogEvents`.

use barque_service_kit::{Access, Action, Context, Error, View};
use parking_lot::Mutex;

use super::{EventId, Input};
use crate::access::to_write;
use crate::append::{Destination, check_size};
use crate::shapes::{PutLogEventsRequest, PutLogEventsResponse, RejectedLogEventsInfo, op};
use crate::{Api, DAY_MS};

/// The source of this master's last request. Sources increase with the ingestion time, so events with equal
/// timestamps keep the order of their requests.
#[derive(Default)]
struct LastSource(Mutex<u64>);

impl LastSource {
    fn next(&self, now_ms: u64) -> u64 {
        let mut last = self.0.lock();
        *last = (*last + 1).max(now_ms << 16);
        *last
    }
}

impl Action<op::PutLogEvents> for Api {
    // AWS ignores sequence tokens too.
    const FIELDS: &'static [&'static str] = &["logGroupName", "logStreamName", "logEvents", "sequenceToken"];
    const IS_AUDITED: bool = false;

    fn access(view: &View<'_>, input: &PutLogEventsRequest) -> Result<Vec<Access>, Error> {
        to_write(view, &input.log_group_name, &input.log_stream_name)
    }

    async fn run(
        &self,
        context: &Context,
        input: &PutLogEventsRequest,
    ) -> Result<PutLogEventsResponse, Error> {
        // The random part keeps IDs unique if two masters choose the same source.
        let positions = rand::random::<u64>() << 14..=u64::MAX;
        let events = input.log_events.iter().zip(positions);
        let inputs: Vec<_> = events
            .map(|(event, position)| Input {
                timestamp_ms: event.timestamp.unsigned_abs(),
                position,
                message: &event.message,
            })
            .collect();
        check_size(&inputs)?;
        if !inputs.is_sorted_by_key(|input| input.timestamp_ms) {
            return Err(Error::invalid(
                "Log events in a single PutLogEvents request must be in chronological order.",
            ));
        }
        let destination =
            Destination::find(&context.master, &input.log_group_name, &input.log_stream_name).await?;
        let too_old = inputs.partition_point(|input| destination.is_too_old(input));
        let expired = inputs.partition_point(|input| destination.is_expired(input));
        let too_new = inputs.partition_point(|input| !destination.is_too_new(input));
        if let [first, .., last] = &inputs[too_old.max(expired)..too_new]
            && last.timestamp_ms - first.timestamp_ms > DAY_MS
        {
            return Err(Error::invalid(
                "The batch of log events in a single PutLogEvents request cannot span more than 24 hours.",
            ));
        }
        let index = |index: usize, unset: usize| i32::try_from(index).ok().filter(|_| index != unset);
        let rejected = RejectedLogEventsInfo {
            expired_log_event_end_index: index(expired, 0),
            too_new_log_event_start_index: index(too_new, inputs.len()),
            too_old_log_event_end_index: index(too_old, 0),
        };
        let has_rejected = too_old > 0 || expired > 0 || too_new < inputs.len();
        let source = context.master.local::<LastSource>().next(destination.now_ms);
        destination.append(&context.master, source, inputs).await?;
        Ok(PutLogEventsResponse {
            // Older clients require a token, and send it back.
            next_sequence_token: Some(EventId { source, ..EventId::default() }.to_string()),
            rejected_entity_info: None,
            rejected_log_events_info: has_rejected.then_some(rejected),
        })
    }
}
