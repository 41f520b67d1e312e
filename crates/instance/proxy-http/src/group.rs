//! Target groups: membership, health and draining.

mod outlier;
mod rotation;
mod target;

pub use target::Lease;
pub(crate) use target::Target;

use crate::{ConfigError, Connector, Counters};
use barque_proxy_api as api;
use parking_lot::RwLock;
use rotation::{Rotation, Slot};
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;
use tokio::time::Instant;

/// The number of other targets that a request or a connection tries after the first.
pub const RETRIES_MAX: usize = 2;

/// The targets of one group, as seen from one node.
///
/// The object outlives configurations, so that a change disturbs neither the order of selection nor the pooled
/// connections.
pub struct TargetGroup {
    state: RwLock<State>,
    /// The position of round robin.
    cursor: AtomicUsize,
    counters: Arc<Counters>,
}

/// What a request needs to know about the group of its target.
pub(crate) struct Settings {
    pub(crate) config: api::GroupSettings,
    pub(crate) kind: api::NodeKind,
    pub(crate) connector: Arc<dyn Connector>,
    pub(crate) counters: Arc<Counters>,
}

struct State {
    settings: Arc<Settings>,
    members: BTreeMap<String, Member>,
    rotation: Rotation,
}

struct Member {
    target: Arc<Target>,
    is_healthy: bool,
    /// Whether `is_healthy` comes from this node's probes, which override the configuration.
    is_probed: bool,
    slow_start_end: Option<Instant>,
}

impl TargetGroup {
    /// Creates a group without targets.
    #[must_use]
    pub fn new(kind: api::NodeKind, connector: Arc<dyn Connector>) -> Arc<Self> {
        let counters = Arc::<Counters>::default();
        let config = api::GroupSettings::default();
        let settings = Arc::new(Settings { config, kind, connector, counters: counters.clone() });
        let state = State { settings, members: BTreeMap::new(), rotation: Rotation::default() };
        // A random start keeps the nodes of a load balancer from all beginning with the same target.
        let cursor = AtomicUsize::new(usize::from(rand::random::<u16>()));
        Arc::new(Self { state: RwLock::new(state), cursor, counters })
    }

    /// Checks a group's configuration.
    ///
    /// # Errors
    ///
    /// Returns an error if a target's address or port is invalid.
    pub fn validate(config: &api::TargetGroup) -> Result<(), ConfigError> {
        config.targets.values().try_for_each(|target| parse_address(target).map(drop))
    }

    /// Replaces the settings and the targets. Targets that [`Self::validate`] rejects are left out.
    ///
    /// HTTP requests in flight to a removed target fail within a second.
    pub fn update(&self, config: &api::TargetGroup) {
        let state = &mut *self.state.write();
        state.set_settings(config.settings.clone().unwrap_or_default());
        let has_warm_target = state.rotation.has_warm_target();
        let settings = &state.settings.config;
        state.members.retain(|key, member| {
            let address = config.targets.get(key).and_then(|target| parse_address(target).ok());
            let is_kept = address == Some(member.target.address);
            if !is_kept {
                member.target.remove(settings.resets_removed_targets);
            }
            is_kept
        });
        for (key, target) in &config.targets {
            if !state.members.contains_key(key)
                && let Ok(address) = parse_address(target)
            {
                let target = Arc::new(Target::new(&settings.arn, key, address));
                let member = Member { target, is_healthy: false, is_probed: false, slow_start_end: None };
                state.members.insert(key.clone(), member);
            }
            let Some(member) = state.members.get_mut(key) else { continue };
            member.target.set_draining(target.is_draining);
            member.is_probed &= settings.health_check.is_some();
            if !member.is_probed {
                member.set_health(target.is_healthy, settings, has_warm_target);
            }
        }
        state.rebuild_rotation();
    }

    /// Records the result of this node's probes, which overrides the configured health from now on.
    pub fn set_health(&self, key: &str, is_healthy: bool) {
        let state = &mut *self.state.write();
        let Some(member) = state.members.get_mut(key) else { return };
        member.is_probed = true;
        if member.is_healthy != is_healthy {
            member.set_health(is_healthy, &state.settings.config, state.rotation.has_warm_target());
            state.rebuild_rotation();
        }
    }

    /// Selects a target whose address is not in `excluded`: by `flow_hash` if it is given, and otherwise by the
    /// group's algorithm. If no target is healthy, all that are not draining are candidates.
    ///
    /// A hash keeps its target until that target leaves or a new one takes over its share, on every node.
    #[must_use]
    pub fn select(&self, flow_hash: Option<u64>, excluded: &[SocketAddr]) -> Option<Lease> {
        // The lease is taken under the lock, so `busy_targets` cannot miss it after an update.
        let state = self.state.read();
        let target = match flow_hash {
            Some(hash) => state.rotation.select_by_hash(hash, excluded),
            None => state.rotation.select(state.settings.config.algorithm(), &self.cursor, excluded),
        };
        Some(state.lease(target?, excluded))
    }

    /// Selects a target that can take another HTTP request.
    pub(crate) fn select_for_request(&self, excluded: &[SocketAddr]) -> Option<Lease> {
        let mut lease = self.select(None, excluded)?;
        let mut full = Vec::new();
        while !lease.is_within_limit() {
            full.push(lease.address());
            lease = self.select(None, &[excluded, &full].concat())?;
        }
        Some(lease)
    }

    /// Selects the target with an ID from a stickiness cookie, if it is a candidate.
    pub(crate) fn select_by_id(&self, id: u64) -> Option<Lease> {
        let state = self.state.read();
        Some(state.lease(state.rotation.find(id)?, &[]))
    }

    /// Returns the settings if the group has stickiness.
    pub(crate) fn sticky_settings(&self) -> Option<Arc<Settings>> {
        let state = self.state.read();
        state.settings.config.stickiness.is_some().then(|| state.settings.clone())
    }

    pub(crate) fn has_candidates(&self) -> bool {
        !self.state.read().rotation.is_empty()
    }

    /// Returns the keys of the draining targets that have requests or connections in flight.
    #[must_use]
    pub fn busy_targets(&self) -> Vec<String> {
        let state = self.state.read();
        let targets = state.members.values().map(|member| &member.target);
        let busy = targets.filter(|target| target.is_draining() && target.in_flight() > 0);
        busy.map(|target| target.key.clone()).collect()
    }

    /// Returns the number of requests and connections in flight to the group's targets.
    #[must_use]
    pub fn in_flight(&self) -> usize {
        self.state.read().members.values().map(|member| member.target.in_flight()).sum()
    }

    /// Closes the pooled connections that have expired or that their target has closed. Call it every few seconds.
    pub fn close_idle_connections(&self) {
        let now = Instant::now();
        self.state.read().members.values().for_each(|member| member.target.pool.close_expired(now));
    }

    /// Returns the group's counters.
    #[must_use]
    pub fn counters(&self) -> &Counters {
        &self.counters
    }
}

impl State {
    fn lease(&self, target: &Arc<Target>, excluded: &[SocketAddr]) -> Lease {
        Lease::new(target, &self.settings, self.rotation.has_alternative(target, excluded))
    }

    fn set_settings(&mut self, config: api::GroupSettings) {
        let old = &self.settings;
        if config.protocol != old.config.protocol {
            self.members.values().for_each(|member| member.target.pool.clear());
        }
        if config != old.config {
            let connector = old.connector.clone();
            let counters = old.counters.clone();
            self.settings = Arc::new(Settings { config, kind: old.kind, connector, counters });
        }
    }

    fn rebuild_rotation(&mut self) {
        let has_healthy =
            self.members.values().any(|member| member.is_healthy && !member.target.is_draining());
        let slow_start = Duration::from_secs(self.settings.config.slow_start_s.into());
        let mut slots = Vec::with_capacity(self.members.len());
        for member in self.members.values() {
            let is_candidate = !member.target.is_draining() && (member.is_healthy || !has_healthy);
            member.target.set_candidate(is_candidate);
            if is_candidate {
                let slow_start_end = member.slow_start_end.filter(|_| !slow_start.is_zero());
                slots.push(Slot { target: member.target.clone(), slow_start_end });
            }
        }
        self.rotation = Rotation { slots, slow_start, has_healthy };
    }
}

impl Member {
    fn set_health(&mut self, is_healthy: bool, settings: &api::GroupSettings, has_warm_target: bool) {
        if self.is_healthy == is_healthy {
            return;
        }
        self.is_healthy = is_healthy;
        let starts_slowly = is_healthy && has_warm_target && settings.slow_start_s > 0;
        self.slow_start_end =
            starts_slowly.then(|| Instant::now() + Duration::from_secs(settings.slow_start_s.into()));
        if !is_healthy && settings.resets_unhealthy_targets {
            self.target.reset_connections();
        }
    }
}

fn parse_address(target: &api::Target) -> Result<SocketAddr, ConfigError> {
    let ip: IpAddr =
        target.address.parse().map_err(|_| ConfigError::invalid("target address", &target.address))?;
    let port = u16::try_from(target.port).ok().filter(|port| *port != 0);
    Ok(SocketAddr::new(ip, port.ok_or_else(|| ConfigError::invalid("target port", &target.port))?))
}
