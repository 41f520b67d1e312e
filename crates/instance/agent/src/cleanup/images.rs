//! Selects and orders the candidates for image garbage collection. This module is pure.

use barque_image::reference::normalize;
use barque_runtime::PulledImage;
use std::collections::BTreeSet;
use std::time::Duration;

/// Normalizes an image reference for comparison. An invalid reference is returned unchanged.
pub(crate) fn full_name(image: &str) -> String {
    normalize(image).unwrap_or_else(|_| image.to_owned())
}

/// Returns the images that no container uses, that are not excluded and that have been unused for at least
/// `age_min`, least recently used first.
pub(super) fn candidates(
    mut images: Vec<PulledImage>,
    excluded: &BTreeSet<String>,
    now_ms: u64,
    age_min: Duration,
) -> Vec<PulledImage> {
    images.retain(|image| {
        let age = Duration::from_millis(now_ms.saturating_sub(image.used_at_ms));
        !image.is_used && age >= age_min && !excluded.contains(&full_name(&image.reference))
    });
    images.sort_by(|a, b| (a.used_at_ms, &a.reference).cmp(&(b.used_at_ms, &b.reference)));
    images
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::{Expect, expect};

    /// Checks images given as `name:age in minutes`, with `*` if a container uses the image.
    fn check(images: &str, excluded: &[&str], age_min_m: u64, expected: Expect) {
        let now_ms = 1_000 * 60_000;
        let image = |word: &str| {
            let (name, age) = word.trim_end_matches('*').split_once(':').unwrap();
            PulledImage {
                reference: name.to_owned(),
                used_at_ms: now_ms - age.parse::<u64>().unwrap() * 60_000,
                is_used: word.ends_with('*'),
                size_bytes: 1,
            }
        };
        let images = images.split_whitespace().map(image).collect();
        let excluded = excluded.iter().map(|name| full_name(name)).collect();
        let due = candidates(images, &excluded, now_ms, Duration::from_secs(age_min_m * 60));
        let names: Vec<String> = due.into_iter().map(|image| image.reference).collect();
        expected.assert_eq(&names.join(" "));
    }

    #[test]
    fn selects_least_recently_used_unneeded_images() {
        check("young:59 a:60 b:300 used:900* c:120", &[], 60, expect!["b c a"]);
        check("a:5 docker.io/library/base:300 b:7", &["base"], 0, expect!["b a"]);
    }
}
