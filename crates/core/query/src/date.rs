//! Dates of `registeredAt`, without a clock or a calendar library.

use core::cmp::Ordering;
use core::fmt::{self, Display, Formatter};

const MS_PER_SECOND: i64 = 1_000;
const SECONDS_PER_DAY: i64 = 86_400;
/// The largest UTC offset that Java's `ZoneOffset` accepts, well beyond any zone in use.
const OFFSET_SECONDS_MAX: i64 = 18 * 3_600;

/// An instant between the years 1 and 9999, with second precision or, if a fraction was written, millisecond
/// precision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Date {
    at_ms: i64,
    has_fraction: bool,
}

impl Date {
    /// Parses one of the query language's date formats. Returns `None` for other text or a date that does not
    /// exist, such as 30 February.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let mut reader = Reader { rest: text };
        let (year, month, day) = reader.date()?;
        let mut date = Self {
            at_ms: days_from_civil(year, month, day) * SECONDS_PER_DAY * MS_PER_SECOND,
            has_fraction: false,
        };
        if !reader.rest.is_empty() {
            reader.literal('T')?;
            date.at_ms += reader.time_of_day_seconds()? * MS_PER_SECOND;
            if let Some(fraction_ms) = reader.fraction_ms()? {
                date.at_ms += fraction_ms;
                date.has_fraction = true;
            }
            date.at_ms -= reader.offset_seconds()? * MS_PER_SECOND;
        }
        let (year, _, _) = civil_from_days(date.at_ms.div_euclid(SECONDS_PER_DAY * MS_PER_SECOND));
        (reader.rest.is_empty() && (1..=9999).contains(&year)).then_some(date)
    }

    /// Compares this date, at its own precision, with a time in milliseconds since the Unix epoch.
    #[must_use]
    pub fn compare_ms(self, other_ms: u64) -> Ordering {
        let other_ms = i64::try_from(other_ms).unwrap_or(i64::MAX);
        if self.has_fraction {
            self.at_ms.cmp(&other_ms)
        } else {
            self.at_ms.div_euclid(MS_PER_SECOND).cmp(&other_ms.div_euclid(MS_PER_SECOND))
        }
    }
}

impl Display for Date {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let seconds = self.at_ms.div_euclid(MS_PER_SECOND);
        let (year, month, day) = civil_from_days(seconds.div_euclid(SECONDS_PER_DAY));
        let second = seconds.rem_euclid(SECONDS_PER_DAY);
        let hour = second / 3_600;
        let minute = second / 60 % 60;
        let second = second % 60;
        write!(f, "{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}")?;
        if self.has_fraction {
            write!(f, ".{:03}", self.at_ms.rem_euclid(MS_PER_SECOND))?;
        }
        f.write_str("Z")
    }
}

/// Consumes fixed-width fields from the front of a string.
struct Reader<'a> {
    rest: &'a str,
}

impl Reader<'_> {
    fn date(&mut self) -> Option<(i64, i64, i64)> {
        let year = self.digits(4)?;
        self.literal('-')?;
        let month = self.digits(2)?;
        self.literal('-')?;
        let day = self.digits(2)?;
        ((1..=12).contains(&month) && (1..=days_in_month(year, month)).contains(&day))
            .then_some((year, month, day))
    }

    fn time_of_day_seconds(&mut self) -> Option<i64> {
        let hour = self.digits(2)?;
        self.literal(':')?;
        let minute = self.digits(2)?;
        self.literal(':')?;
        let second = self.digits(2)?;
        (hour < 24 && minute < 60 && second < 60).then_some((hour * 60 + minute) * 60 + second)
    }

    /// Parses an optional fraction of one to nine digits, truncated to milliseconds. Returns `Some(None)` if
    /// there is none.
    fn fraction_ms(&mut self) -> Option<Option<i64>> {
        if self.literal('.').is_none() {
            return Some(None);
        }
        let count = self.rest.bytes().take_while(u8::is_ascii_digit).count();
        if !(1..=9).contains(&count) {
            return None;
        }
        let digits = self.digits(count)?;
        let ms = (0..3_usize.saturating_sub(count)).fold(digits, |value, _| value * 10);
        Some(Some((3..count).fold(ms, |value, _| value / 10)))
    }

    /// Parses the UTC offset. `Z`, `+00:00` and no offset all mean UTC.
    fn offset_seconds(&mut self) -> Option<i64> {
        if self.rest.is_empty() || self.literal('Z').is_some() {
            return Some(0);
        }
        let sign = if self.literal('+').is_some() { 1 } else { self.literal('-').map(|()| -1)? };
        let hours = self.digits(2)?;
        self.literal(':')?;
        let minutes = self.digits(2)?;
        let seconds = (hours * 60 + minutes) * 60;
        (minutes < 60 && seconds <= OFFSET_SECONDS_MAX).then_some(sign * seconds)
    }

    fn literal(&mut self, expected: char) -> Option<()> {
        self.rest = self.rest.strip_prefix(expected)?;
        Some(())
    }

    fn digits(&mut self, count: usize) -> Option<i64> {
        let (digits, rest) = self.rest.split_at_checked(count)?;
        if !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        self.rest = rest;
        digits.parse().ok()
    }
}

fn days_in_month(year: i64, month: i64) -> i64 {
    let is_leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    match month {
        4 | 6 | 9 | 11 => 30,
        2 if is_leap => 29,
        2 => 28,
        _ => 31,
    }
}

/// Returns the days since 1970-01-01. Years start in March, so that the leap day is the last day of its year.
fn days_from_civil(year: i64, month: i64, day: i64) -> i64 {
    let year = if month <= 2 { year - 1 } else { year };
    let day_of_year = (153 * ((month + 9) % 12) + 2) / 5 + day - 1;
    365 * year + year.div_euclid(4) - year.div_euclid(100) + year.div_euclid(400) + day_of_year - 719_468
}

/// The inverse of [`days_from_civil`], by eras of 400 years (146 097 days).
fn civil_from_days(days: i64) -> (i64, i64, i64) {
    let days = days + 719_468;
    let era = days.div_euclid(146_097);
    let day_of_era = days.rem_euclid(146_097);
    let year_of_era = (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let month_from_march = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * month_from_march + 2) / 5 + 1;
    let month = if month_from_march < 10 { month_from_march + 3 } else { month_from_march - 9 };
    let year = era * 400 + year_of_era + i64::from(month <= 2);
    (year, month, day)
}
