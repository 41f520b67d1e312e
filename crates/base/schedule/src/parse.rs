//! The syntax of expressions.

use croner::parser::{CronParser, Seconds, Year};
use jiff::civil::DateTime;
use jiff::tz::TimeZone;

use crate::{Dialect, ScheduleError, Slots};

/// The years that AWS allows. They also end the search for a slot that never comes, such as February 30.
const YEARS: std::ops::RangeInclusive<u32> = 1970..=2199;
const EXPRESSION_BYTES_MAX: usize = 1600;

fn invalid(reason: impl Into<String>) -> ScheduleError {
    ScheduleError::Expression(reason.into())
}

pub(crate) fn slots(expression: &str, dialect: Dialect, zone: TimeZone) -> Result<Slots, ScheduleError> {
    if expression.len() > EXPRESSION_BYTES_MAX || !expression.is_ascii() {
        return Err(invalid(format!("it must consist of at most {EXPRESSION_BYTES_MAX} ASCII characters")));
    }
    if dialect == Dialect::Unix {
        return cron(expression, dialect, zone);
    }
    match expression.strip_suffix(')').and_then(|call| call.split_once('(')) {
        Some(("cron", fields)) => cron(fields, dialect, zone),
        Some(("rate", arguments)) => rate(arguments, dialect),
        Some(("at", time)) if dialect != Dialect::Rule => at(time, &zone),
        _ if dialect == Dialect::Rule => Err(invalid("expected cron(FIELDS) or rate(VALUE UNIT)")),
        _ => Err(invalid("expected cron(FIELDS), rate(VALUE UNIT) or at(yyyy-mm-ddThh:mm:ss)")),
    }
}

fn at(time: &str, zone: &TimeZone) -> Result<Slots, ScheduleError> {
    let instant = DateTime::strptime("%Y-%m-%dT%H:%M:%S", time).and_then(|local| zone.to_timestamp(local));
    let at_ms = instant.ok().and_then(|instant| u64::try_from(instant.as_millisecond()).ok());
    Ok(Slots::Once { at_ms: at_ms.ok_or_else(|| invalid("expected at(yyyy-mm-ddThh:mm:ss), after 1970"))? })
}

fn rate(arguments: &str, dialect: Dialect) -> Result<Slots, ScheduleError> {
    let (value, unit) =
        arguments.trim().split_once(' ').ok_or_else(|| invalid("expected rate(VALUE UNIT)"))?;
    let value = value.parse::<u32>().ok().filter(|number| *number > 0 && !value.starts_with('+'));
    let value = value.ok_or_else(|| invalid("the value of a rate must be a positive integer"))?;
    let singular = unit.strip_suffix('s');
    let unit_ms = match singular.unwrap_or(unit) {
        "minute" => 60_000,
        "hour" => 3_600_000,
        "day" => 86_400_000,
        _ => return Err(invalid("the unit of a rate must be minutes, hours or days")),
    };
    if dialect == Dialect::Rule && singular.is_some() == (value == 1) {
        return Err(invalid("the unit of a rate must be singular for the value 1, and plural otherwise"));
    }
    Ok(Slots::Rate { period_ms: u64::from(value) * unit_ms })
}

fn cron(text: &str, dialect: Dialect, zone: TimeZone) -> Result<Slots, ScheduleError> {
    let is_aws = dialect != Dialect::Unix;
    let (minute, hour, day, month, weekday, year) =
        match (dialect, &*text.split_whitespace().collect::<Vec<_>>()) {
            (Dialect::Unix | Dialect::AutoScaling, &[minute, hour, day, month, weekday]) => {
                (minute, hour, day, month, weekday, "*")
            }
            (Dialect::Unix, _) => {
                return Err(invalid("expected the fields minute, hour, day, month and weekday"));
            }
            (_, &[minute, hour, day, month, weekday, year]) => (minute, hour, day, month, weekday, year),
            _ => return Err(invalid("expected the fields minute, hour, day, month, weekday and year")),
        };
    if is_aws && (day == "?") == (weekday == "?") {
        return Err(invalid("exactly one of the day and the weekday must be '?'"));
    }
    if text.contains(['@', '+']) || text.matches('?').count() != usize::from(is_aws) {
        return Err(invalid("it contains a misplaced '?', '@' or '+'"));
    }
    // On its own, `L` is the last day of the week.
    let weekday = if is_aws && weekday == "L" { "7" } else { weekday };
    let minute = unwrap_ranges(minute, 59);
    let hour = unwrap_ranges(hour, 23);
    let year = years(year)?;
    let parser = CronParser::builder().seconds(Seconds::Required).year(Year::Required).sloppy_ranges(true);
    let pattern = format!("0 {minute} {hour} {day} {month} {weekday} {year}");
    let parsed = parser.alternative_weekdays(is_aws).build().parse(&pattern);
    Ok(Slots::Cron(parsed.map_err(|error| invalid(error.to_string()))?.into(), zone))
}

/// Splits ranges that wrap around, such as the hours `20-2`.
fn unwrap_ranges(field: &str, max: u8) -> String {
    let unwrap = |item: &str| {
        let (first, last) = item.split_once('-')?;
        let first = first.parse::<u8>().ok()?;
        let last = last.parse::<u8>().ok()?;
        (first > last).then(|| format!("{first}-{max},0-{last}"))
    };
    field.split(',').map(|item| unwrap(item).unwrap_or_else(|| item.to_owned())).collect::<Vec<_>>().join(",")
}

fn years(field: &str) -> Result<String, ScheduleError> {
    let is_valid = |item: &str| {
        let mut bounds = item.split('/').next().unwrap_or_default().split('-');
        bounds.all(|year| year == "*" || year.parse().is_ok_and(|year| YEARS.contains(&year)))
    };
    if !field.split(',').all(is_valid) {
        return Err(invalid(format!("the year must be from {} to {}", YEARS.start(), YEARS.end())));
    }
    Ok(field.replace('*', &format!("{}-{}", YEARS.start(), YEARS.end())))
}
