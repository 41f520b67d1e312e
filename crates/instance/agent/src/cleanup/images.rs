//! Which images may go, and in which order. Pure.

use barque_image::reference::normalize;
use barque_runtime::KeptImage;
use std::collections::BTreeSet;
use std::time::Duration;

/// The one form of an image's name by which two are compared; what is no name stays as it is.
pub(crate) fn full_name(image: &str) -> String {
    normalize(image).unwrap_or_else(|_| image.to_owned())
}

/// Images that no container has, that need not stay and that nobody has asked for in so long: first the one that was not asked
/// for the longest.
pub(super) fn due(
    mut images: Vec<KeptImage>,
    kept: &BTreeSet<String>,
    now_ms: u64,
    age_min: Duration,
) -> Vec<KeptImage> {
    images.retain(|image| {
        let age = Duration::from_millis(now_ms.saturating_sub(image.used_at_ms));
        !image.is_used && age >= age_min && !kept.contains(&full_name(&image.reference))
    });
    images.sort_by(|a, b| (a.used_at_ms, &a.reference).cmp(&(b.used_at_ms, &b.reference)));
    images
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::{Expect, expect};

    /// Images as `name:age in minutes`, with `*` if a container has it.
    fn check(images: &str, kept: &[&str], age_min_m: u64, expected: Expect) {
        let now_ms = 1_000 * 60_000;
        let image = |word: &str| {
            let (name, age) = word.trim_end_matches('*').split_once(':').unwrap();
            KeptImage {
                reference: name.to_owned(),
                used_at_ms: now_ms - age.parse::<u64>().unwrap() * 60_000,
                is_used: word.ends_with('*'),
                size_bytes: 1,
            }
        };
        let images = images.split_whitespace().map(image).collect();
        let kept = kept.iter().map(|name| full_name(name)).collect();
        let due = due(images, &kept, now_ms, Duration::from_secs(age_min_m * 60));
        let names: Vec<String> = due.into_iter().map(|image| image.reference).collect();
        expected.assert_eq(&names.join(" "));
    }

    #[test]
    fn the_longest_unused_go_first_and_what_is_needed_stays() {
        check("young:59 a:60 b:300 used:900* c:120", &[], 60, expect!["b c a"]);
        check("a:5 docker.io/library/base:300 b:7", &["base"], 0, expect!["b a"]);
    }
}
