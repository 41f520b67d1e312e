//! How long a task without a health check must run to count as healthy.
//!
//! ECS waits 40 s. A service can override that through the native API or with the tag `barque:healthy-after`,
//! which any ECS client can set.

/// Key of the tag. Its value is a number of seconds.
pub const HEALTHY_AFTER_TAG: &str = "barque:healthy-after";

/// ECS's wait time, in seconds.
pub const HEALTHY_AFTER_S: u32 = 40;

/// Maximum value of the tag.
const SECONDS_MAX: u32 = 3600;

/// Parses the value of the tag.
#[must_use]
pub fn parse(text: &str) -> Option<u32> {
    text.parse().ok().filter(|seconds| *seconds <= SECONDS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_seconds_within_bounds() {
        assert_eq!([parse("0"), parse("90"), parse("3600")], [Some(0), Some(90), Some(3600)]);
        assert_eq!([parse(""), parse("-1"), parse("1m"), parse("3601")], [None; 4]);
    }
}
