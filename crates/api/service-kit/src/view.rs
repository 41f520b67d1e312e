//! Typed reads of a snapshot of the store.

use crate::resource::{Resource, Sealed, Stored};
use crate::store_error::StoreError;
use barque_context::{ErrorKind, MasterContext, OperationError};
use barque_identity::Sealer;
use barque_model::{ContainerInstance, Network, Scope, SecurityGroup, SecurityGroupId, Timestamp};
use barque_state::{NetworkTables, State};
use barque_store::{Key, Row, Selector, Store, VersionedRow};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

/// A consistent snapshot of all resources.
///
/// Lists are lazy and sorted by ID. They take the last ID of the previous page as `after`.
pub struct View<'a> {
    pub(crate) store: Store,
    pub(crate) feature_level: u32,
    now: Timestamp,
    scope: &'a Scope,
    sealer: Option<&'a Sealer>,
    /// The master, from which `instances` is loaded on first use.
    pub(crate) master: Option<&'a MasterContext>,
    instances: OnceLock<Vec<Arc<ContainerInstance>>>,
    /// Everything that was read, from which a transaction derives its conditions.
    pub(crate) reads: Mutex<BTreeSet<Selector>>,
    pub(crate) network: NetworkTables,
    /// Whether `network` was read, in which case a transaction depends on its version.
    pub(crate) has_read_network: AtomicBool,
}

impl std::fmt::Debug for View<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("View").field("now", &self.now).finish_non_exhaustive()
    }
}

impl<'a> View<'a> {
    /// Takes a snapshot of `state` in constant time. Services get their views from [`read`](crate::read) and
    /// [`transact`](crate::transact); tests and simulators can create them without a replica.
    #[must_use]
    pub fn new(state: &State, now: Timestamp, scope: &'a Scope, sealer: Option<&'a Sealer>) -> Self {
        let store = state.store().clone();
        let feature_level = state.feature_level();
        let now = now.max(state.now());
        let instances = OnceLock::new();
        let reads = Mutex::default();
        let network = NetworkTables::of(state);
        let has_read_network = AtomicBool::new(false);
        Self {
            store,
            feature_level,
            now,
            scope,
            sealer,
            master: None,
            instances,
            reads,
            network,
            has_read_network,
        }
    }

    /// Returns the time at which the snapshot was taken.
    #[must_use]
    pub const fn now(&self) -> Timestamp {
        self.now
    }

    /// Returns the region and account for ARNs.
    #[must_use]
    pub const fn scope(&self) -> &'a Scope {
        self.scope
    }

    /// Returns the registered container instances of all clusters, sorted by ID. They are at least as recent as
    /// the snapshot and do not change during its life, but a transaction does not conflict with changes to
    /// them. A view from [`View::new`] has none.
    #[must_use]
    pub fn instances(&self) -> &[Arc<ContainerInstance>] {
        let load = |master: &MasterContext| {
            master.replica().with_state(|state| state.instances().cloned().collect())
        };
        self.instances.get_or_init(|| self.master.map(load).unwrap_or_default())
    }

    /// Runs `query` on the current state, which is at least as recent as the snapshot. A transaction does not
    /// conflict with changes to what it reads. `query` blocks the state machine, so it must be short. A view from
    /// [`View::new`] returns `None`.
    pub fn with_state<T>(&self, query: impl FnOnce(&State) -> T) -> Option<T> {
        self.master.map(|master| master.replica().with_state(query))
    }

    /// Returns the master, whose state is at least as recent as the snapshot. A transaction does not conflict with
    /// changes to what it reads there. A view from [`View::new`] returns `None`.
    #[must_use]
    pub const fn master(&self) -> Option<&'a MasterContext> {
        self.master
    }

    /// Returns the VPCs with their subnets and the interfaces that belong to no task.
    #[must_use]
    pub fn network(&self) -> &Network {
        self.read_network().network()
    }

    /// Returns a security group.
    #[must_use]
    pub fn security_group(&self, id: SecurityGroupId) -> Option<&Arc<SecurityGroup>> {
        self.read_network().security_group(id)
    }

    /// Returns the security groups of all VPCs, sorted by ID.
    pub fn security_groups(&self) -> impl Iterator<Item = &Arc<SecurityGroup>> {
        self.read_network().security_groups()
    }

    fn read_network(&self) -> &NetworkTables {
        self.has_read_network.store(true, Ordering::Relaxed);
        &self.network
    }

    /// Returns the `HOST:PORT` of the image registry. A view from [`View::new`] returns an empty string.
    #[must_use]
    pub fn registry_address(&self) -> &'a str {
        self.master.map_or("", MasterContext::registry_address)
    }

    /// Returns the domain in which new load balancers get their DNS names.
    #[must_use]
    pub fn load_balancer_domain(&self) -> String {
        self.master.map(MasterContext::settings).unwrap_or_default().load_balancer_domain.clone()
    }

    /// Returns a resource by ID.
    ///
    /// # Errors
    ///
    /// Returns [`StoreError::Undecodable`] if the resource is from a later release. So do the items of lists.
    pub fn get<R: Resource>(&self, id: &str) -> Result<Option<Stored<R>>, StoreError> {
        self.row(&R::key(id)).map(Stored::decode).transpose()
    }

    /// Returns the log index of a resource's last change, or 0 if it does not exist.
    #[must_use]
    pub fn version<R: Resource>(&self, id: &str) -> u64 {
        let key = R::key(id);
        let version = self.store.get(&key).map_or(0, |versioned| versioned.version);
        self.record_read(Selector::Key(key));
        version
    }

    /// Lists the resources whose IDs start with `prefix`.
    ///
    /// A transaction conflicts with any change under the prefix, even if it consumes only part of the list.
    pub fn list<'v, R: Resource>(
        &'v self,
        prefix: &str,
        after: Option<&str>,
    ) -> impl Iterator<Item = Result<Stored<R>, StoreError>> + use<'v, R> {
        decode_all(self.select(Selector::Prefix(R::key(prefix)), R::KIND, after))
    }

    /// Lists the resources that have `value` in the index `name`; see [`Resource::indexes`].
    pub fn find<'v, R: Resource>(
        &'v self,
        name: &str,
        value: &str,
        after: Option<&str>,
    ) -> impl Iterator<Item = Result<Stored<R>, StoreError>> + use<'v, R> {
        let selector = Selector::Index { kind: R::KIND.into(), name: name.into(), value: value.into() };
        decode_all(self.select(selector, R::KIND, after))
    }

    /// Counts the resources that have `value` in the index `name`, up to `count_max`. A transaction does not
    /// conflict with changes to them, so a limit that is based on the count is approximate.
    #[must_use]
    pub fn count<R: Resource>(&self, name: &str, value: &str, count_max: usize) -> usize {
        let selector = Selector::Index { kind: R::KIND.into(), name: name.into(), value: value.into() };
        self.store.select(&selector, None).take(count_max).count()
    }

    /// Returns the number of resources of a kind. A transaction does not conflict with changes to it.
    #[must_use]
    pub fn total<R: Resource>(&self) -> u64 {
        self.store.count(R::KIND)
    }

    /// Lists the resources that reference `target`; see [`Resource::references`].
    pub fn referrers<'v, R: Resource>(
        &'v self,
        target: &Key,
        after: Option<&str>,
    ) -> impl Iterator<Item = Result<Stored<R>, StoreError>> + use<'v, R> {
        decode_all(self.select(Selector::Referrers(target.clone()), R::KIND, after))
    }

    /// Decrypts a secret value. The caller must have authorized access to it.
    ///
    /// # Errors
    ///
    /// Returns [`StoreError::Undecryptable`] if this master lacks the key that encrypted the value.
    pub fn open(&self, secret: &Sealed) -> Result<Vec<u8>, StoreError> {
        let plaintext = self.sealer()?.open(&crate::resource::secret_owner(&secret.key), secret.ciphertext());
        plaintext.ok_or_else(|| StoreError::Undecryptable(secret.key.clone()))
    }

    pub(crate) fn sealer(&self) -> Result<&'a Sealer, OperationError> {
        let message = "This master has no key for encrypting secrets.";
        self.sealer.ok_or_else(|| OperationError::new(ErrorKind::UnsupportedFeature, message))
    }

    pub(crate) fn row(&self, key: &Key) -> Option<&Row> {
        self.record_read(Selector::Key(key.clone()));
        self.store.get(key).map(|versioned| &*versioned.row)
    }

    pub(crate) fn record_read(&self, selector: Selector) {
        self.reads.lock().insert(selector);
    }

    /// Returns the matching rows, starting at the first ID of `kind` above `after`.
    fn select<'v>(
        &'v self,
        selector: Selector,
        kind: &str,
        after: Option<&str>,
    ) -> Box<dyn Iterator<Item = &'v VersionedRow> + 'v> {
        // Appending NUL yields the smallest string above `after`.
        let start = Key::new(kind, after.map_or_else(String::new, |id| format!("{id}\0")));
        let rows = self.store.select(&selector, Some(&start));
        self.record_read(selector);
        rows
    }
}

fn decode_all<'v, R: Resource>(
    rows: Box<dyn Iterator<Item = &'v VersionedRow> + 'v>,
) -> impl Iterator<Item = Result<Stored<R>, StoreError>> + use<'v, R> {
    rows.take_while(|each| each.row.key.kind == R::KIND).map(|each| Stored::decode(&each.row))
}
