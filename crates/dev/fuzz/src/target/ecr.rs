//! Targets for the documents that ECR parses.

use barque_ecr::{LifecycleRules, Manifest};
use bytes::Bytes;

/// Checks that an accepted manifest is JSON, and that no client can read it as both an image and an index.
pub fn manifest(data: &[u8]) {
    let is_accepted = |media_type| Manifest::parse(Bytes::copy_from_slice(data), media_type).is_ok();
    let as_image = is_accepted(Some("application/vnd.oci.image.manifest.v1+json"));
    let as_index = is_accepted(Some("application/vnd.oci.image.index.v1+json"));
    assert!(!(as_image && as_index));
    if is_accepted(None) {
        assert!(std::str::from_utf8(data).is_ok_and(|text| text.trim_start().starts_with('{')));
    } else {
        assert!(!as_image && !as_index);
    }
}

/// Checks that no lifecycle policy expires the newest image at once, or depends on older images for newer ones.
pub fn lifecycle(data: &[u8]) {
    let Ok(rules) = LifecycleRules::parse(&String::from_utf8_lossy(data)) else { return };
    let tags = ["v1.1".to_owned(), "latest".to_owned()];
    let images = [(0, &tags[..]), (1, &[]), (u64::MAX / 2, &tags[..1]), (u64::MAX, &[])];
    let selected = rules.select(&images);
    assert_eq!(selected[0], None);
    assert_eq!(rules.select(&images[..3]), selected[..3]);
}
