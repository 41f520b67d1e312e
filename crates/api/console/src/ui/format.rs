//! Numbers, sizes and times as text.

/// Formats `12345` as `12,345`.
pub(crate) fn count(number: impl Into<u64>) -> String {
    let number = number.into();
    if number < 1000 { number.to_string() } else { format!("{},{:03}", count(number / 1000), number % 1000) }
}

/// Formats `1 task` or `2 tasks`.
pub(crate) fn plural(number: impl Into<u64>, noun: &str) -> String {
    let number = number.into();
    format!("{} {noun}{}", count(number), if number == 1 { "" } else { "s" })
}

/// Formats `2 of 3`, or `4, 3 desired` if more tasks run than are desired.
pub(crate) fn running_of(running: u32, desired: u32) -> String {
    if running > desired {
        format!("{running}, {desired} desired")
    } else {
        format!("{running} of {desired}")
    }
}

/// Formats CPU units, of which 1024 are one vCPU.
pub(crate) fn cpu(units: impl Into<u64>) -> String {
    format!("{} vCPU", decimal(units.into(), 1024))
}

/// Formats MiB in the largest unit that fits.
pub(crate) fn memory(mib: impl Into<u64>) -> String {
    bytes(mib.into().saturating_mul(1 << 20))
}

pub(crate) fn bytes(bytes: u64) -> String {
    let units = [(1 << 40, "TiB"), (1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")];
    let (size, unit) = units.into_iter().find(|(size, _)| bytes >= *size).unwrap_or((1, "B"));
    format!("{} {unit}", decimal(bytes, size))
}

/// Formats a quotient with about three significant digits.
fn decimal(value: u64, unit: u64) -> String {
    let quotient = value as f64 / unit as f64;
    if quotient >= 100.0 {
        return count(quotient.round() as u64);
    }
    let digits = match quotient {
        10.0.. => 1,
        0.1.. => 2,
        _ => 3,
    };
    format!("{quotient:.digits$}").trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// Returns `part` as a rounded percentage of `whole`, or 0 if `whole` is 0.
pub(crate) fn percent(part: u64, whole: u64) -> u64 {
    part.saturating_mul(100).saturating_add(whole / 2).checked_div(whole).unwrap_or(0)
}

/// Formats a duration in its largest unit, such as `250 ms`, `42 s` or `3 h`.
pub(crate) fn duration(ms: u64) -> String {
    match ms / 1000 {
        0 => format!("{ms} ms"),
        seconds @ ..60 => format!("{seconds} s"),
        seconds @ ..3600 => format!("{} min", seconds / 60),
        seconds @ ..172_800 => format!("{} h", seconds / 3600),
        seconds => format!("{} days", seconds / 86_400),
    }
}

pub(crate) fn relative(at_ms: u64, now_ms: u64) -> String {
    match at_ms.abs_diff(now_ms) {
        ..2000 => "just now".to_owned(),
        distance if at_ms < now_ms => format!("{} ago", duration(distance)),
        distance => format!("in {}", duration(distance)),
    }
}

/// Formats milliseconds since the Unix epoch as `2026-01-31 12:00:00 UTC`.
pub(crate) fn timestamp(at_ms: u64) -> String {
    let time = i64::try_from(at_ms).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    time.map(|time| time.strftime("%Y-%m-%d %H:%M:%S UTC").to_string()).unwrap_or_default()
}

/// Returns the first eight characters of an ID.
pub(crate) fn short_id(id: &str) -> &str {
    id.get(..8).unwrap_or(id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_quantities() {
        assert_eq!([count(0_u32), count(1_002_030_u32)], ["0", "1,002,030"]);
        assert_eq!([cpu(0_u32), cpu(256_u32), cpu(10_240_u32)], ["0 vCPU", "0.25 vCPU", "10 vCPU"]);
        assert_eq!([memory(512_u32), memory(1536_u32)], ["512 MiB", "1.5 GiB"]);
        assert_eq!([relative(0, 90_000), relative(5000, 0)], ["1 min ago", "in 5 s"]);
    }
}
