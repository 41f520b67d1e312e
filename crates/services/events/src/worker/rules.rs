//! Reports the rules that cannot be read. Routing skips them, so that they do not hold up the other rules.

use barque_context::{Consistency, MasterContext};
use barque_service_kit::control::{self, Event, Leader, PassResult, Reconciler, State};
use barque_service_kit::{Key, Resource, read};

use crate::pattern::Pattern;
use crate::stored::{Rule, Target};
use crate::target;

pub(super) struct Rules(pub(super) MasterContext);

impl Reconciler for Rules {
    type Key = Key;
    type Memory = ();

    fn name(&self) -> &'static str {
        "event-rules"
    }

    fn all(&self, state: &State) -> Vec<Key> {
        control::keys::<Rule>(state, "")
    }

    fn affected(&self, _: &State, events: &[&Event]) -> Vec<Key> {
        let of_targets =
            control::changed(events, &[Target::KIND]).filter_map(|key| Some(key.id.rsplit_once('/')?.0));
        control::changed(events, &[Rule::KIND]).cloned().chain(of_targets.map(Rule::key)).collect()
    }

    async fn reconcile(&self, _: &Leader, key: &Key, (): &mut ()) -> PassResult {
        read(&self.0, Consistency::Stale, |view| {
            target::of_rule(view, &key.id)?;
            if let Some(rule) = view.get::<Rule>(&key.id)?.filter(|rule| !rule.event_pattern.is_empty()) {
                Pattern::parse(&rule.event_pattern)?;
            }
            Ok(None)
        })
        .await
    }
}
