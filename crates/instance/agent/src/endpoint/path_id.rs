//! The container IDs used in endpoint paths. They are unguessable, so they authenticate a container on a
//! shared listener.

use barque_runtime::ContainerId;
use hmac::{Hmac, Mac};
use sha2::Sha256;

/// Length of the truncated MAC in a path ID, in bytes. This is long enough to prevent guessing.
const MAC_BYTES: usize = 10;

/// The secret from which path IDs are derived. It is persisted so that IDs survive an agent restart.
#[derive(Clone)]
pub(crate) struct PathSecret([u8; 64]);

impl PathSecret {
    pub(crate) fn generate() -> Self {
        Self(rand::random())
    }

    /// Parses a secret, or returns `None` if the length is wrong.
    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Self)
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Returns the container's path ID: the task ID followed by hex digits, as with Amazon's agent.
    pub(super) fn id_of(&self, container: &ContainerId) -> String {
        let tag = self.mac(container).finalize().into_bytes();
        format!("{}-{}", container.task.0, hex::encode(&tag[..MAC_BYTES]))
    }

    /// Returns whether `id` is the container's path ID. The MAC is compared in constant time.
    pub(super) fn is_id_of(&self, container: &ContainerId, id: &str) -> bool {
        let Some((task, tag)) = id.split_once('-') else { return false };
        let tag = hex::decode(tag).unwrap_or_default();
        task == container.task.0
            && tag.len() == MAC_BYTES
            && self.mac(container).verify_truncated_left(&tag).is_ok()
    }

    fn mac(&self, container: &ContainerId) -> Hmac<Sha256> {
        let mut mac = <Hmac<Sha256> as Mac>::new(&self.0.into());
        mac.update(container.to_string().as_bytes());
        mac
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_runtime::TaskKey;

    #[test]
    fn path_id_matches_only_its_container() {
        let container =
            |task: &str, name: &str| ContainerId { task: TaskKey(task.into()), name: name.into() };
        let secret = PathSecret([7; 64]);
        let other = PathSecret([8; 64]);
        let web = container("0123", "web");
        let id = secret.id_of(&web);
        assert_eq!(id.len(), "0123-".len() + 2 * MAC_BYTES);
        assert!(PathSecret::from_bytes(secret.as_bytes()).unwrap().is_id_of(&web, &id));
        assert!(!other.is_id_of(&web, &id));
        assert!(!secret.is_id_of(&container("0123", "side"), &id));
        for wrong in
            ["", "0123", "0123-", &id[..id.len() - 2], &format!("{id}00"), &id.replace("0123", "0124")]
        {
            assert!(!secret.is_id_of(&web, wrong), "{wrong}");
        }
    }
}
