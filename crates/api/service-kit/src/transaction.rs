//! Optimistic, serializable transactions.

use crate::resource::{Resource, Stored};
use crate::store_error::StoreError;
use crate::view::View;
use barque_context::{ErrorKind, OperationError};
use barque_model::Tag;
use barque_state::Command;
use barque_state::command::{ChangeNetwork, CommitWith, NetworkChange};
use barque_store::{BASE_LEVEL, Commit, Key, Row, Selector, Store, StoreRejection, Write};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use std::collections::BTreeSet;
use std::ops::Deref;
use std::sync::Arc;

/// A set of reads and writes that take effect atomically.
///
/// It dereferences to a [`View`] that includes its own writes. Each write is checked at once, so the service
/// can map a violation to AWS's error at the call that caused it. A failed write has no effect.
///
/// A transaction may run several times. It must have no side effects, and must take the time from
/// [`View::now`] and IDs from [`Transaction::uuid`] or [`Transaction::random_string`].
pub struct Transaction<'a> {
    view: View<'a>,
    /// The store before the first write.
    base: Store,
    writes: Vec<Write>,
    network_changes: Vec<NetworkChange>,
    command: Option<Command>,
    /// The highest feature level that a write requires.
    level: u32,
    rng: StdRng,
    /// The caller that is charged for the rows which the transaction creates or enlarges.
    owner: Option<String>,
}

impl std::fmt::Debug for Transaction<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Transaction").field("writes", &self.writes.len()).finish_non_exhaustive()
    }
}

impl<'a> Deref for Transaction<'a> {
    type Target = View<'a>;

    fn deref(&self) -> &View<'a> {
        &self.view
    }
}

impl<'a> Transaction<'a> {
    /// Begins a transaction on a snapshot. `seed` determines the generated IDs, so it must be unpredictable
    /// outside tests.
    #[must_use]
    pub fn new(view: View<'a>, seed: [u8; 32]) -> Self {
        let base = view.store.clone();
        let writes = Vec::new();
        let network_changes = Vec::new();
        let rng = StdRng::from_seed(seed);
        Self { view, base, writes, network_changes, command: None, level: BASE_LEVEL, rng, owner: None }
    }

    /// Charges `owner` for the rows that the transaction creates or enlarges.
    #[must_use]
    pub fn charged_to(self, owner: Option<String>) -> Self {
        Self { owner, ..self }
    }

    /// Creates a resource, or replaces its message and keeps its tags and secret.
    ///
    /// # Errors
    ///
    /// - [`StoreError::Rejected`] for a duplicate unique value, a missing reference, or an exceeded quota or
    ///   size limit.
    /// - [`StoreError::FeatureLevel`] if some master may not understand the resource.
    /// - [`StoreError::Undecodable`] if the write would drop fields from a later release.
    pub fn put<R: Resource>(&mut self, resource: &R) -> Result<(), StoreError> {
        let needed = resource.feature_level();
        let level = self.view.feature_level.max(BASE_LEVEL);
        if needed > level {
            return Err(StoreError::FeatureLevel { kind: R::KIND, needed, level });
        }
        let mut row = Row::new(R::key(&resource.id()), resource.encode_to_vec());
        (row.indexes, row.references) = (resource.indexes(), resource.references());
        if let Some(old) = self.row(&row.key) {
            Stored::<R>::decode(old)?;
            (row.tags, row.secret) = (old.tags.clone(), old.secret.clone());
        }
        self.put_row(row, R::QUOTA)?;
        self.level = self.level.max(needed);
        Ok(())
    }

    /// Replaces all tags of a resource. The caller validates them.
    ///
    /// # Errors
    ///
    /// Returns [`StoreError::NotFound`], or [`StoreError::Rejected`] if the resource becomes too large.
    pub fn set_tags<R: Resource>(&mut self, id: &str, mut tags: Vec<Tag>) -> Result<(), StoreError> {
        tags.sort();
        let row = Row { tags, ..self.existing_row(R::key(id))? };
        self.put_row(row, R::QUOTA)
    }

    /// Encrypts and stores the secret value of a resource, or removes it for `None`. A resource has at most
    /// one, so each version of a secret is a resource of its own.
    ///
    /// # Errors
    ///
    /// Same as [`Transaction::set_tags`]. Also fails if this master has no encryption key.
    pub fn set_secret<R: Resource>(&mut self, id: &str, plaintext: Option<&[u8]>) -> Result<(), StoreError> {
        let row = self.existing_row(R::key(id))?;
        let secret = match plaintext {
            Some(plaintext) => self
                .sealer()?
                .seal(&crate::resource::secret_owner(&row.key), plaintext)
                .map_err(|error| OperationError::new(ErrorKind::Server, error.to_string()))?,
            None => Vec::new(),
        };
        self.put_row(Row { secret, ..row }, R::QUOTA)
    }

    /// Deletes a resource and those that the delete cascades to. Returns whether it existed.
    ///
    /// # Errors
    ///
    /// Returns [`StoreError::Rejected`] if the resource is in use or the cascade is too large.
    pub fn delete<R: Resource>(&mut self, id: &str) -> Result<bool, StoreError> {
        Ok(!self.delete_row(R::key(id))?.is_empty())
    }

    /// Deletes a row of any kind, and returns the keys of all rows that this deletes.
    pub(crate) fn delete_row(&mut self, key: Key) -> Result<BTreeSet<Key>, StoreRejection> {
        if self.row(&key).is_none() {
            return Ok(BTreeSet::new());
        }

        // Later reads depend on the path of the cascade. Rows without referrers are not part of it.
        let deleted = self.write(Write::Delete(key))?;
        for key in &deleted {
            let referrers = Selector::Referrers(key.clone());
            if self.base.select(&referrers, None).next().is_some() {
                self.record_read(referrers);
            }
        }
        Ok(deleted)
    }

    /// Changes a VPC, a subnet, a security group or an interface, atomically with the other writes.
    ///
    /// # Errors
    ///
    /// Returns [`StoreError::Network`] for an invalid change.
    pub fn change_network(&mut self, mut change: NetworkChange) -> Result<(), StoreError> {
        let now = self.view.now();
        let tables = &mut self.view.network;
        let outcome = match self.view.master {
            Some(master) => master.replica().with_state(|state| tables.apply(&change, Some(state), now)),
            None => tables.apply(&change, None, now),
        };
        // The service may handle the error and continue, which makes the cause a read.
        outcome.inspect_err(|_| *self.view.has_read_network.get_mut() = true)?;
        // The service may store the address in a row, so the state machine must not choose another.
        if let NetworkChange::CreateInterface { id, address, .. } = &mut change {
            *address = self.view.network.network().interface(*id).map(|interface| interface.address);
        }
        self.network_changes.push(change);
        Ok(())
    }

    /// Applies a command of the core, such as `UpdateService`, atomically with the writes. The state machine
    /// validates it at commit time; if it rejects the command, the transaction fails with that rejection.
    ///
    /// # Errors
    ///
    /// Returns [`StoreError::Rejected`] for a second command. The commit is rejected if the transaction also uses the
    /// network or writes IAM's rows.
    pub fn apply(&mut self, command: Command) -> Result<(), StoreError> {
        if self.command.is_some() {
            return Err(
                StoreRejection::Invalid("A transaction can apply only one command.".to_owned()).into()
            );
        }
        self.command = Some(command);
        Ok(())
    }

    /// Generates a version 4 UUID.
    pub fn uuid(&mut self) -> String {
        let bits = self.rng.random::<u128>() & !(0xf << 76 | 0b11 << 62) | 4 << 76 | 0b10 << 62;
        let hex = format!("{bits:032x}");
        [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
    }

    /// Generates `length` characters from an ASCII alphabet, with a cryptographically secure generator.
    pub fn random_string(&mut self, alphabet: &[u8], length: usize) -> String {
        (0..length).filter_map(|_| alphabet.choose(&mut self.rng).copied().map(char::from)).collect()
    }

    /// Returns the command to propose, or `None` if the transaction changed nothing.
    #[must_use]
    pub fn into_command(self) -> Option<Command> {
        let Self { view, base, writes, network_changes: changes, command, level, .. } = self;
        if writes.is_empty() && changes.is_empty() && command.is_none() {
            return None;
        }
        let version = view.has_read_network.into_inner().then_some(view.network.network().version);
        let conditions = view.reads.into_inner().into_iter().map(|read| base.condition(read)).collect();
        let commit = Commit { level, conditions, writes };
        Some(match (command, changes.is_empty() && version.is_none()) {
            (None, true) => Command::Commit(commit),
            (None, false) => Command::ChangeNetwork(ChangeNetwork { changes, version, commit }),
            (Some(command), true) => Command::CommitWith(CommitWith { commit, command: command.into() }),
            // The state machine rejects this combination.
            (Some(_), false) => {
                let network =
                    Command::ChangeNetwork(ChangeNetwork { changes, version, commit: commit.clone() });
                Command::CommitWith(CommitWith { commit, command: network.into() })
            }
        })
    }

    /// Returns the writes with their conditions, for `MasterContext::with_commit`. Returns `None` unless the
    /// transaction consists of writes to rows.
    #[must_use]
    pub fn into_commit(self) -> Option<Commit> {
        if let Command::Commit(commit) = self.into_command()? { Some(commit) } else { None }
    }

    fn existing_row(&self, key: Key) -> Result<Row, StoreError> {
        self.row(&key).cloned().ok_or(StoreError::NotFound(key))
    }

    fn put_row(&mut self, mut row: Row, quota: u32) -> Result<(), StoreError> {
        let old = self.row(&row.key);
        row.owner = old.map(|old| old.owner.clone()).unwrap_or_default();
        if let Some(owner) = &self.owner
            && old.is_none_or(|old| old.size_bytes() < row.size_bytes())
        {
            row.owner.clone_from(owner);
        }

        if self.row(&row.key) != Some(&row) {
            self.write(Write::Put { row: Arc::new(row), quota })?;
        }
        Ok(())
    }

    /// Applies a write to the snapshot with the state machine's own rules, and returns the changed keys.
    fn write(&mut self, write: Write) -> Result<BTreeSet<Key>, StoreRejection> {
        let commit = Commit { level: self.level, conditions: Vec::new(), writes: vec![write.clone()] };
        // Conditions are computed from `base`, so this version never leaves the transaction.
        let outcome = self.view.store.commit(u64::MAX, &commit);
        let changed = outcome.inspect_err(|rejection| self.record_cause(rejection))?;
        // Consecutive puts of one row, such as a message followed by its tags, are logged once.
        if let (Some(Write::Put { row: previous, .. }), Write::Put { row, .. }) = (self.writes.last(), &write)
            && previous.key == row.key
        {
            self.writes.pop();
        }
        self.writes.push(write);
        Ok(changed)
    }

    /// Records the rows behind a rejection as read, because the service may handle the error and continue.
    fn record_cause(&self, rejection: &StoreRejection) {
        match rejection {
            StoreRejection::Duplicate { existing: key, .. }
            | StoreRejection::MissingReference(key)
            | StoreRejection::InUse { referrer: key, .. } => self.record_read(Selector::Key(key.clone())),
            StoreRejection::Conflict
            | StoreRejection::QuotaExceeded { .. }
            | StoreRejection::Full
            | StoreRejection::Invalid(_) => {}
        }
    }
}
