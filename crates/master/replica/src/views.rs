//! Cached placement views of the instances, used by `RunTask` and by the leader's plans.

use crate::replica::Replica;
use barque_model::ClusterName;
use barque_placement::{Placement, Request};
use barque_reconcile::ViewCache;
use barque_reconcile::view::Placer;
use barque_state::State;

/// The cached views and the index that they reflect.
#[derive(Debug, Default)]
pub(crate) struct Views {
    cache: ViewCache,
    after: u64,
}

impl Placer for Replica {
    /// `state` must be this replica's own, from [`Replica::with_state`], because the views are updated from
    /// its history.
    fn place(&self, state: &State, cluster: &ClusterName, request: &Request, seed: u64) -> Placement {
        let mut views = self.shared.views.lock();
        let history = self.shared.history.read();
        match history.since(views.after) {
            Ok(changes) => views.cache.apply_events(state, changes.flat_map(|change| change.events.iter())),
            Err(_) => views.cache.clear(),
        }
        drop(history);
        views.after = state.last_applied();
        views.cache.place(state, cluster, request, (self.now(), seed))
    }
}
