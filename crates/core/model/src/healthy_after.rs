//! How long a task without a health check must have run to count as healthy.
//!
//! ECS waits 40 s. A service may say otherwise, through the native API or by a tag, which every client of ECS can set:
//! `barque:healthy-after`.

/// Key of the tag. Its value is a number of seconds.
pub const HEALTHY_AFTER_TAG: &str = "barque:healthy-after";

/// What ECS waits.
pub const HEALTHY_AFTER_S: u32 = 40;

/// The longest that makes sense.
const SECONDS_MAX: u32 = 3600;

/// Reads the value of the tag.
#[must_use]
pub fn parse(text: &str) -> Option<u32> {
    text.parse().ok().filter(|seconds| *seconds <= SECONDS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tag_is_a_number_of_seconds() {
        assert_eq!([parse("0"), parse("90"), parse("3600")], [Some(0), Some(90), Some(3600)]);
        assert_eq!([parse(""), parse("-1"), parse("1m"), parse("3601")], [None; 4]);
    }
}
