//! `PutEvents`. The receiving master matches the events, and responds once their deliveries are committed.

use barque_context::Consistency;
use barque_outbox::Event;
use barque_service_kit::{Access, Action, Context, Error, StoreError, View, read, transact};
use serde_json::Value;

use crate::bus;
use crate::route::Batch;
use crate::shapes::{PutEventsRequest, PutEventsRequestEntry, PutEventsResponse, PutEventsResultEntry, op};

/// Maximum total size of the entries of a request.
const REQUEST_BYTES_MAX: usize = 256 << 10;

pub(crate) struct PutEvents;

impl Action<op::PutEvents> for PutEvents {
    // AWS does not show the trace header to targets either.
    const FIELDS: &'static [&'static str] = &["Entries"];
    const IS_AUDITED: bool = false;

    fn access(view: &View<'_>, input: &PutEventsRequest) -> Result<Vec<Access>, Error> {
        let access = |entry: &PutEventsRequestEntry| {
            Ok(bus::access(view, entry.event_bus_name.as_deref())?
                .key("events:source", entry.source.as_deref().unwrap_or_default())
                .key("events:detail-type", entry.detail_type.as_deref().unwrap_or_default())
                .key("events:eventBusInvocation", false))
        };
        input.entries.iter().map(access).collect()
    }

    async fn run(&self, context: &Context, input: &PutEventsRequest) -> Result<PutEventsResponse, Error> {
        if input.entries.iter().map(size_bytes).sum::<usize>() > REQUEST_BYTES_MAX {
            return Err(Error::invalid("Total size of the entries in the request is over the limit."));
        }
        let master = &context.master;
        let events: Vec<_> = read(master, Consistency::Linearizable, |view| {
            Ok::<_, Error>(input.entries.iter().map(|entry| parse(view, entry)).collect())
        })
        .await?;
        let result = |event: &Parsed<'_>| match event {
            Ok((_, event)) => PutEventsResultEntry {
                event_id: event["id"].as_str().map(str::to_owned),
                ..Default::default()
            },
            Err((code, message)) => failure(code, message),
        };
        let mut entries: Vec<_> = events.iter().map(result).collect();
        let mut committed = 0;
        while committed < events.len() {
            match commit_batch(context, &events[committed..], &mut entries[committed..]).await {
                Ok(count) => committed += count,
                Err(error) if committed == 0 => return Err(error.into()),
                Err(error) => {
                    let accepted = entries[committed..].iter_mut().filter(|entry| entry.event_id.is_some());
                    accepted.for_each(|entry| *entry = failure("InternalFailure", &error.to_string()));
                    break;
                }
            }
        }
        let failed = entries.iter().filter(|entry| entry.event_id.is_none()).count();
        Ok(PutEventsResponse { failed_entry_count: failed.try_into().ok(), entries: Some(entries) })
    }
}

/// An event with its bus, or the code and message of an entry's failure.
type Parsed<'a> = Result<(&'a str, Value), (&'static str, String)>;

fn failure(code: &str, message: &str) -> PutEventsResultEntry {
    PutEventsResultEntry {
        error_code: Some(code.to_owned()),
        error_message: Some(message.to_owned()),
        event_id: None,
    }
}

/// Commits the deliveries of as many events as fit in a transaction, and returns their number. Marks the
/// `entries` of the events that a target had no room for.
async fn commit_batch(
    context: &Context,
    events: &[Parsed<'_>],
    entries: &mut [PutEventsResultEntry],
) -> Result<usize, StoreError> {
    let mut batch = Batch::new(&context.master);
    let mut count = 0;
    while let Some(event) = events.get(count).filter(|_| !batch.is_full()) {
        if let Ok((bus, event)) = event {
            batch.add_event(bus, event).await?;
        }
        count += 1;
    }
    let caller = barque_context::Caller { principal: context.caller.arn.clone() };
    let full = if batch.is_empty() {
        Vec::new()
    } else {
        transact(&context.master, &caller, |tx| batch.write(tx)).await?
    };
    batch.report(&full);

    let valid = entries.iter_mut().filter(|entry| entry.event_id.is_some());
    for (entry, _) in valid.zip(batch.refusals(&full)).filter(|(_, is_refused)| *is_refused) {
        *entry =
            failure("ThrottlingException", "A target's queue is full. Any other targets receive the event.");
    }
    Ok(count)
}

fn size_bytes(entry: &PutEventsRequestEntry) -> usize {
    let texts = [&entry.source, &entry.detail_type, &entry.detail].into_iter().flatten();
    texts.chain(entry.resources.iter().flatten()).map(String::len).sum()
}

fn parse<'a>(view: &View<'_>, entry: &'a PutEventsRequestEntry) -> Parsed<'a> {
    let required = |name: &str, member: &'a Option<String>| {
        let message = || format!("Parameter {name} is not valid. Reason: {name} is a required argument.");
        member.as_deref().filter(|text| !text.is_empty()).ok_or_else(|| ("InvalidArgument", message()))
    };
    let source = required("Source", &entry.source)?;
    let detail_type = required("DetailType", &entry.detail_type)?;
    let detail = serde_json::from_str(required("Detail", &entry.detail)?).ok().filter(Value::is_object);
    let detail = detail.ok_or_else(|| ("MalformedDetail", "Detail is malformed.".to_owned()))?;
    // Patterns can ignore case.
    if source.to_lowercase().starts_with("aws.") {
        return Err(("NotAuthorizedForSourceException", "Not authorized for the source.".to_owned()));
    }
    let bus = bus::name(view.scope(), entry.event_bus_name.as_deref());
    bus::find(view, bus).map_err(|error| (error.code.json_name(), error.message))?;
    let time = entry.time.map_or(view.now(), |time| barque_model::Timestamp((time.0 * 1000.0) as u64));
    let event = Event { source, detail_type, resources: entry.resources.clone().unwrap_or_default(), detail };
    Ok((bus, event.into_document(view.scope(), &crate::resource::uuid(), time)))
}
