//! What the images of a revision stand for: a tag may come to mean something else while its tasks are started.

use crate::apply::change::Change;
use crate::table::service_key;
use alloc::vec::Vec;
use barque_model::{Task, TaskReport};

/// The longest digest that there is, `sha512:...`, and no more.
const DIGEST_LENGTH_MAX: usize = 135;

/// A task has got its images. What a registry gave to the first one of a revision, all later ones get; but for containers that want
/// their tag to be followed.
pub(in crate::apply) fn images_were_pulled(change: &mut Change<'_>, task: &Task, report: &TaskReport) {
    let (Some(key), Some((_, id))) = (service_key(task), &task.service) else { return };
    let known = change.state.services.get(&key).and_then(|service| service.revision(*id));
    let definition = change.state.task_definition(&task.definition);
    let Some((revision, definition)) = known.zip(definition) else { return };
    let is_wanted = |name: &str| {
        let container = definition.spec.container(name);
        container.is_some_and(|container| container.version_consistency != Some(false))
    };
    let news = report.containers.iter().filter(|container| {
        container.is_from_registry
            && is_digest(&container.image_digest)
            && !revision.image_digests.contains_key(&container.name)
            && is_wanted(&container.name)
    });
    let news: Vec<_> =
        news.map(|container| (container.name.clone(), container.image_digest.clone())).collect();
    if news.is_empty() {
        return;
    }
    let _changed = change.state.services.change(&key, |service| {
        if let Some(revision) = service.revisions.iter_mut().find(|revision| revision.id == *id) {
            revision.image_digests.extend(news);
        }
    });
}

/// `ALGORITHM:HEX`.
fn is_digest(text: &str) -> bool {
    let parts = text.split_once(':').filter(|_| text.len() <= DIGEST_LENGTH_MAX);
    parts.is_some_and(|(algorithm, hex)| {
        !algorithm.is_empty()
            && algorithm.bytes().all(|byte| byte.is_ascii_alphanumeric())
            && hex.len() >= 32
            && hex.bytes().all(|byte| byte.is_ascii_hexdigit())
    })
}
