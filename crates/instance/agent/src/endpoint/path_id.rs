//! What paths call a container. Where many come through one door, nobody but the container itself knows it.

use barque_runtime::ContainerId;
use hmac::{Hmac, Mac};
use sha2::Sha256;

/// Bytes of a name that say whose it is. As many again would not be harder to guess.
const MARK_BYTES: usize = 10;

/// What the names of containers follow from: they must be the same after a restart of the agent.
#[derive(Clone)]
pub(crate) struct PathSecret([u8; 64]);

impl PathSecret {
    pub(crate) fn draw() -> Self {
        Self(rand::random())
    }

    /// `None` if it cannot be one.
    pub(crate) fn read(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Self)
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// The container's name: the id of its task and some digits, as with Amazon's agent.
    pub(super) fn id_of(&self, container: &ContainerId) -> String {
        let mark = self.mark(container).finalize().into_bytes();
        format!("{}-{}", container.task.0, hex::encode(&mark[..MARK_BYTES]))
    }

    /// Whether this is the container's name. How long that takes does not tell how much of it is right.
    pub(super) fn is_id_of(&self, container: &ContainerId, id: &str) -> bool {
        let Some((task, mark)) = id.split_once('-') else { return false };
        let mark = hex::decode(mark).unwrap_or_default();
        task == container.task.0
            && mark.len() == MARK_BYTES
            && self.mark(container).verify_truncated_left(&mark).is_ok()
    }

    fn mark(&self, container: &ContainerId) -> Hmac<Sha256> {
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
    fn a_name_is_one_containers_alone() {
        let container =
            |task: &str, name: &str| ContainerId { task: TaskKey(task.into()), name: name.into() };
        let (secret, other) = (PathSecret([7; 64]), PathSecret([8; 64]));
        let web = container("0123", "web");
        let id = secret.id_of(&web);
        assert_eq!(id.len(), "0123-".len() + 2 * MARK_BYTES);
        assert!(PathSecret::read(secret.as_bytes()).unwrap().is_id_of(&web, &id));
        assert!(!other.is_id_of(&web, &id));
        assert!(!secret.is_id_of(&container("0123", "side"), &id));
        for wrong in
            ["", "0123", "0123-", &id[..id.len() - 2], &format!("{id}00"), &id.replace("0123", "0124")]
        {
            assert!(!secret.is_id_of(&web, wrong), "{wrong}");
        }
    }
}
