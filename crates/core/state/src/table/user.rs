//! Users by name and by access key ID.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use barque_model::{AccessKey, User, UserName};

/// All users.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Users {
    by_name: BTreeMap<UserName, Arc<User>>,
    by_key: BTreeMap<String, UserName>,
}

impl Users {
    pub(crate) fn get(&self, name: &UserName) -> Option<&Arc<User>> {
        self.by_name.get(name)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<User>> {
        self.by_name.values()
    }

    pub(crate) fn len(&self) -> usize {
        self.by_name.len()
    }

    /// Returns an access key and its user.
    pub(crate) fn access_key(&self, id: &str) -> Option<(&Arc<User>, &AccessKey)> {
        let user = self.by_name.get(self.by_key.get(id)?)?;
        Some((user, user.access_keys.iter().find(|key| key.id == id)?))
    }

    /// Inserts a user or replaces the one with the same name.
    pub(crate) fn put(&mut self, user: Arc<User>) {
        self.remove(&user.name);
        self.by_key.extend(user.access_keys.iter().map(|key| (key.id.clone(), user.name.clone())));
        self.by_name.insert(user.name.clone(), user);
    }

    pub(crate) fn remove(&mut self, name: &UserName) {
        let removed = self.by_name.remove(name);
        for key in removed.iter().flat_map(|user| &user.access_keys) {
            self.by_key.remove(&key.id);
        }
    }
}
