//! Log streams.

pub(crate) mod activity;
pub(crate) mod upkeep;

use barque_aws_protocol::shape::Empty;
use barque_context::Consistency;
use barque_service_kit::{
    Access, Action, Caller, Context, Error, Mutation, Page, Resource, Transaction, View, read,
};

use crate::access::{on_group, on_stream, requested, stream_arn, to_write};
use crate::shapes::{
    CreateLogStreamRequest, DeleteLogStreamRequest, DescribeLogStreamsRequest, DescribeLogStreamsResponse,
    LogStream, OrderBy, code, op,
};
use crate::stored::{Group, Stream};
use crate::{Api, group, long};
use activity::Unsaved;

/// A stream does not reference its group, because one delete cannot cascade to that many rows. [`upkeep`] removes the
/// streams of deleted groups.
impl Resource for Stream {
    const KIND: &'static str = "logs:stream";
    const QUOTA: u32 = 250_000;

    fn id(&self) -> String {
        format!("{}/{}", self.group_uid, self.name)
    }
}

impl Stream {
    pub(crate) fn get(view: &View<'_>, group: &Group, name: &str) -> Result<Option<Self>, Error> {
        Ok(view.get::<Self>(&group.child_id(name))?.map(|stream| stream.value))
    }

    pub(crate) fn find(view: &View<'_>, group: &Group, name: &str) -> Result<Self, Error> {
        let missing = || Error::new(code::RESOURCE_NOT_FOUND, "The specified log stream does not exist.");
        Self::get(view, group, name)?.ok_or_else(missing)
    }

    /// Returns the latest stored time at which the stream was created or written to.
    pub(crate) fn active_at_ms(&self) -> u64 {
        let activity = self.activity.unwrap_or_default();
        self.created_at_ms.max(activity.last_event_at_ms).max(activity.last_ingested_at_ms)
    }

    /// Creates a stream that does not exist.
    pub(crate) fn create(
        tx: &mut Transaction<'_>,
        group: &Group,
        name: &str,
        is_automatic: bool,
    ) -> Result<Self, Error> {
        if !(1..=512).contains(&name.chars().count()) || name.contains([':', '*']) {
            return Err(Error::invalid("A logStreamName has 1 to 512 characters other than ':' and '*'."));
        }
        let uid = u64::from_str_radix(&tx.random_string(b"0123456789abcdef", 16), 16).unwrap_or_default();
        let group_uid = group.uid.clone();
        let name = name.to_owned();
        let created_at_ms = tx.now().0;
        let stream = Self { group_uid, name, uid, created_at_ms, is_automatic, activity: None };
        tx.put(&stream)?;
        Ok(stream)
    }
}

impl Mutation for op::CreateLogStream {
    const FIELDS: &'static [&'static str] = &["logGroupName", "logStreamName"];

    fn access(view: &View<'_>, input: &CreateLogStreamRequest) -> Result<Vec<Access>, Error> {
        to_write(view, &input.log_group_name, &input.log_stream_name)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &CreateLogStreamRequest) -> Result<Empty, Error> {
        let group = Group::find(tx, &input.log_group_name)?;
        if Stream::get(tx, &group, &input.log_stream_name)?.is_some() {
            return Err(Error::new(code::RESOURCE_ALREADY_EXISTS, "The specified log stream already exists"));
        }
        Stream::create(tx, &group, &input.log_stream_name, false).map(|_| Empty {})
    }
}

impl Mutation for op::DeleteLogStream {
    const FIELDS: &'static [&'static str] = &["logGroupName", "logStreamName"];

    fn access(view: &View<'_>, input: &DeleteLogStreamRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![on_stream(view, &input.log_group_name, &input.log_stream_name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &DeleteLogStreamRequest) -> Result<Empty, Error> {
        let group = group::find_unprotected(tx, &input.log_group_name)?;
        let stream = Stream::find(tx, &group, &input.log_stream_name)?;
        tx.delete::<Stream>(&stream.id())?;
        Ok(Empty {})
    }
}

impl Action<op::DescribeLogStreams> for Api {
    const FIELDS: &'static [&'static str] = &[
        "logGroupName",
        "logGroupIdentifier",
        "logStreamNamePrefix",
        "orderBy",
        "descending",
        "limit",
        "nextToken",
    ];
    const IS_AUDITED: bool = false;

    fn access(view: &View<'_>, input: &DescribeLogStreamsRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![on_group(
            view,
            requested(view, input.log_group_name.as_ref(), input.log_group_identifier.as_ref())?,
        )?])
    }

    async fn run(
        &self,
        context: &Context,
        input: &DescribeLogStreamsRequest,
    ) -> Result<DescribeLogStreamsResponse, Error> {
        let unsaved = context.master.local::<Unsaved>();
        read(&context.master, Consistency::Linearizable, |view| list(view, &unsaved, input)).await
    }
}

fn list(
    view: &View<'_>,
    unsaved: &Unsaved,
    input: &DescribeLogStreamsRequest,
) -> Result<DescribeLogStreamsResponse, Error> {
    let is_by_time = input.order_by == Some(OrderBy::LastEventTime);
    let is_descending = input.descending == Some(true);
    if is_by_time && input.log_stream_name_prefix.is_some() {
        return Err(Error::invalid("Cannot order by LastEventTime with a logStreamNamePrefix."));
    }
    let group = Group::find(
        view,
        requested(view, input.log_group_name.as_ref(), input.log_group_identifier.as_ref())?,
    )?;
    let list = format!("streams {} {is_by_time} {is_descending}", group.uid);
    let page = Page::new(&list, input.next_token.as_deref(), input.limit.unwrap_or(50))?;
    let prefix = group.child_id(input.log_stream_name_prefix.as_deref().unwrap_or_default());
    let is_stored_order = !is_by_time && !is_descending;
    let entries = view.list::<Stream>(&prefix, page.after().filter(|_| is_stored_order)).map(|stream| {
        let stream = unsaved.complete(stream?.value);
        let time_ms = stream.activity.filter(|_| is_by_time).unwrap_or_default().last_event_at_ms;
        let key = if is_stored_order { stream.id() } else { format!("{time_ms:020}{}", stream.name) };
        Ok((if is_descending { reversed(&key) } else { key }, stream))
    });
    let (streams, next_token) = if is_stored_order {
        page.fill(entries)?
    } else {
        let mut entries = entries.collect::<Result<Vec<_>, Error>>()?;
        entries.sort_unstable_by(|(a, _), (b, _)| a.cmp(b));
        page.fill(entries.into_iter().map(Ok))?
    };
    let describe = |Stream { name, created_at_ms, activity, .. }| LogStream {
        arn: Some(stream_arn(view, &group.name, &name)),
        creation_time: long(created_at_ms),
        first_event_timestamp: activity.and_then(|activity| long(activity.first_event_at_ms)),
        last_event_timestamp: activity.and_then(|activity| long(activity.last_event_at_ms)),
        last_ingestion_time: activity.and_then(|activity| long(activity.last_ingested_at_ms)),
        log_stream_name: Some(name),
        // AWS has reported 0 since 2019.
        stored_bytes: Some(0),
        upload_sequence_token: None,
    };
    Ok(DescribeLogStreamsResponse {
        log_streams: Some(streams.into_iter().map(describe).collect()),
        next_token,
    })
}

/// Maps strings to strings in the opposite order.
fn reversed(key: &str) -> String {
    key.bytes().map(|byte| char::from(!byte)).chain([char::MAX]).collect()
}
