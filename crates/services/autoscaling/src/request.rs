//! Conversions and checks that many operations share.

use barque_aws_protocol::protocol::shorten;
use barque_aws_protocol::shape::Timestamp;
use barque_service_kit::{Error, Page, Resource, Transaction};

use crate::shapes::code;
use crate::stored::{child_id, of_group};

const PAGE_SIZE_DEFAULT: i32 = 50;
const PAGE_SIZE_MAX: i32 = 100;

/// Converts a member that must not be negative.
pub(crate) fn unsigned(member: &str, value: Option<i32>) -> Result<Option<u32>, Error> {
    let convert =
        |value| u32::try_from(value).map_err(|_| Error::invalid(format!("{member} cannot be negative.")));
    value.map(convert).transpose()
}

pub(crate) fn signed(value: u32) -> i32 {
    i32::try_from(value).unwrap_or(i32::MAX)
}

pub(crate) fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

/// Converts a stored time, of which 0 means unset.
pub(crate) fn time(at_ms: u64) -> Option<Timestamp> {
    (at_ms > 0).then(|| Timestamp::from_ms(at_ms))
}

/// Formats a time as in the causes of AWS's activities.
pub(crate) fn time_text(at_ms: u64) -> String {
    let seconds = i64::try_from(at_ms / 1000).unwrap_or_default();
    jiff::Timestamp::from_second(seconds).unwrap_or_default().to_string()
}

/// Returns the error for a member whose value is not one of the supported ones.
pub(crate) fn one_of(member: &str, value: &str, supported: &[&str]) -> Result<(), Error> {
    if supported.contains(&value) {
        return Ok(());
    }
    let value = shorten(value);
    let supported = supported.join(", ");
    Err(Error::invalid(format!(
        "The value '{value}' of {member} is not supported. Specify one of: {supported}."
    )))
}

pub(crate) fn page(list: &str, token: Option<&String>, max_records: Option<i32>) -> Result<Page, Error> {
    let size = max_records.unwrap_or(PAGE_SIZE_DEFAULT);
    if !(1..=PAGE_SIZE_MAX).contains(&size) {
        return Err(Error::invalid(format!("MaxRecords must be between 1 and {PAGE_SIZE_MAX}.")));
    }
    Page::new(list, token.map(String::as_str), size)
}

/// Returns whether a list of a `Describe` request selects `name`. An empty list selects everything.
pub(crate) fn selects(names: Option<&Vec<String>>, name: &str) -> bool {
    names.is_none_or(|names| names.is_empty() || names.iter().any(|each| each == name))
}

/// Checks that a group has, or has room for, the named resource.
pub(crate) fn check_room<R: Resource>(
    tx: &Transaction<'_>,
    (group, name): (&str, &str),
    (count_max, noun): (usize, &str),
) -> Result<(), Error> {
    if tx.get::<R>(&child_id(group, name))?.is_none() && of_group::<R>(tx, group)?.len() >= count_max {
        return Err(Error::new(
            code::LIMIT_EXCEEDED_FAULT,
            format!("A group can have at most {count_max} {noun}."),
        ));
    }
    Ok(())
}
