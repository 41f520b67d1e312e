//! Pins a revision's images to digests, because a tag can move while its tasks are being started.

use crate::apply::change::Change;
use crate::table::service_key;
use alloc::vec::Vec;
use barque_model::{Task, TaskReport};

/// Length of the longest digest, `sha512:...`.
const DIGEST_LENGTH_MAX: usize = 135;

/// Records the registry digests reported by the first task of a revision, so that all later tasks use them.
/// Containers with `versionConsistency` disabled are skipped.
pub(in crate::apply) fn pin_image_digests(change: &mut Change<'_>, task: &Task, report: &TaskReport) {
    let (Some(key), Some((_, id))) = (service_key(task), &task.service) else { return };
    let revision = change.state.services.get(&key).and_then(|service| service.revision(*id));
    let definition = change.state.task_definition(&task.definition);
    let Some((revision, definition)) = revision.zip(definition) else { return };
    let should_pin = |name: &str| {
        let container = definition.spec.container(name);
        container.is_some_and(|container| container.version_consistency != Some(false))
    };
    let new_digests = report.containers.iter().filter(|container| {
        container.is_from_registry
            && is_digest(&container.image_digest)
            && !revision.image_digests.contains_key(&container.name)
            && should_pin(&container.name)
    });
    let new_digests: Vec<_> =
        new_digests.map(|container| (container.name.clone(), container.image_digest.clone())).collect();
    if new_digests.is_empty() {
        return;
    }
    let _changed = change.state.services.change(&key, |service| {
        if let Some(revision) = service.revisions.iter_mut().find(|revision| revision.id == *id) {
            revision.image_digests.extend(new_digests);
        }
    });
}

/// Returns whether `text` has the form `ALGORITHM:HEX`.
fn is_digest(text: &str) -> bool {
    let parts = text.split_once(':').filter(|_| text.len() <= DIGEST_LENGTH_MAX);
    parts.is_some_and(|(algorithm, hex)| {
        !algorithm.is_empty()
            && algorithm.bytes().all(|byte| byte.is_ascii_alphanumeric())
            && hex.len() >= 32
            && hex.bytes().all(|byte| byte.is_ascii_hexdigit())
    })
}
