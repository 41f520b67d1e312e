//! The instances as placement sees them, kept beside the state for whoever decides on this master: `RunTask` and, on the
//! leader, plans.

use crate::replica::Replica;
use barque_model::ClusterName;
use barque_placement::{Placement, Request};
use barque_reconcile::KeptViews;
use barque_reconcile::view::Placer;
use barque_state::State;

/// Views, and how far they have followed the state.
#[derive(Debug, Default)]
pub(crate) struct Views {
    kept: KeptViews,
    after: u64,
}

impl Placer for Replica {
    /// `state` must be this replica's own, as [`Replica::with_state`] lends it: the views follow its history.
    fn place(&self, state: &State, cluster: &ClusterName, request: &Request, seed: u64) -> Placement {
        let mut views = self.shared.views.lock();
        let history = self.shared.history.read();
        match history.since(views.after) {
            Ok(changes) => views.kept.follow(state, changes.flat_map(|change| change.events.iter())),
            Err(_) => views.kept.forget(),
        }
        drop(history);
        views.after = state.last_applied();
        views.kept.place(state, cluster, request, (self.now(), seed))
    }
}
