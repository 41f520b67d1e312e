//! Lifecycle policies, which select the images that expire.

mod in_use;
mod rules;

use barque_service_kit::{Reference, Resource, StoreError, View};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::error::EcrError;
use crate::image;
use crate::name::Digest;
use crate::stored::{Image, LifecyclePolicy, LifecyclePreview, Repository};
pub(crate) use in_use::images_in_use;
pub use rules::{LifecycleError, LifecycleRules};

impl Resource for LifecyclePolicy {
    const KIND: &'static str = "ecr:lifecycle-policy";

    fn id(&self) -> String {
        self.repository.clone()
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(Repository::key(&self.repository))]
    }
}

impl Resource for LifecyclePreview {
    const KIND: &'static str = "ecr:lifecycle-preview";

    fn id(&self) -> String {
        self.repository.clone()
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(Repository::key(&self.repository))]
    }
}

/// An image that a rule expires, as it was during the evaluation.
#[derive(Debug)]
pub(crate) struct Expiry {
    pub(crate) image: Image,
    pub(crate) tags: Vec<String>,
    pub(crate) rule_priority: i32,
}

/// Returns whether ECS or an index needs an image. `in_use` is from [`images_in_use`].
pub(crate) fn is_needed(view: &View<'_>, image: &Image, in_use: &BTreeSet<String>) -> bool {
    in_use.contains(&image.digest) || image::is_listed(view, &image.id())
}

/// Returns whether an untagged image belongs to another: as the child of an index, which may still be on its way, or
/// as an artifact such as a signature. Counting these would make rules keep fewer images than they state.
fn is_dependent(view: &View<'_>, repository: &Repository, image: &Image) -> Result<bool, StoreError> {
    Ok(image.leased_until_ms > view.now().0
        || image::is_listed(view, &image.id())
        || view.get::<Image>(&repository.content_id(&image.subject))?.is_some())
}

impl LifecycleRules {
    /// Returns the images that expire now, by digest. `in_use` is from [`images_in_use`].
    pub(crate) fn evaluate(
        &self,
        view: &View<'_>,
        repository: &Repository,
        in_use: &BTreeSet<String>,
    ) -> Result<BTreeMap<String, Expiry>, EcrError> {
        let mut images = Vec::new();
        for image in view.list::<Image>(&repository.content_id(""), None) {
            let image = image?.value;
            let tags = image.tags(view)?;
            if !tags.is_empty() || !is_dependent(view, repository, &image)? {
                images.push((image, tags));
            }
        }
        images.sort_by_key(|(image, _)| Reverse(image.pushed_at_ms));
        let now_ms = view.now().0;
        let ages: Vec<_> = images
            .iter()
            .map(|(image, tags)| (now_ms.saturating_sub(image.pushed_at_ms), tags.as_slice()))
            .collect();
        let priorities = self.select(&ages);
        let mut expiries = BTreeMap::new();
        for ((image, tags), priority) in images.into_iter().zip(priorities) {
            let is_kept = || image.leased_until_ms > now_ms || is_needed(view, &image, in_use);
            let Some(rule_priority) = priority.filter(|_| !is_kept()) else { continue };
            for artifact in image::list_referrers(view, repository, &Digest::parse(&image.digest)?, None) {
                let image = artifact?.value;
                if image.tags(view)?.is_empty() && !is_needed(view, &image, in_use) {
                    expiries.insert(image.digest.clone(), Expiry { image, tags: Vec::new(), rule_priority });
                }
            }
            expiries.insert(image.digest.clone(), Expiry { image, tags, rule_priority });
        }
        Ok(expiries)
    }
}
