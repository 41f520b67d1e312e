//! Raises the alarm for a row that cannot be decoded. Every master compiles the DNS zones outside the leader's loops,
//! and omits such a row without reporting it.

use barque_context::{Consistency, MasterContext};
use barque_routing::cloud_map::{Instance, Namespace, Service};
use barque_service_kit::control::{self, Event, Leader, PassResult, Reconciler, State, skip_undecodable};
use barque_service_kit::{Key, Resource, View, read};

const KINDS: [&str; 3] = [Namespace::KIND, Service::KIND, Instance::KIND];

pub(crate) struct IntegrityCheck(pub(crate) MasterContext);

impl Reconciler for IntegrityCheck {
    type Key = Key;
    type Memory = ();

    fn name(&self) -> &'static str {
        "service-discovery"
    }

    fn all(&self, state: &State) -> Vec<Key> {
        let namespaces = control::keys::<Namespace>(state, "");
        let services = control::keys::<Service>(state, "");
        let instances = control::keys::<Instance>(state, "");

        [namespaces, services, instances].concat()
    }

    fn affected(&self, _: &State, events: &[&Event]) -> Vec<Key> {
        control::changed(events, &KINDS).cloned().collect()
    }

    async fn reconcile(&self, _: &Leader, key: &Key, (): &mut ()) -> PassResult {
        let decode = |view: &View<'_>| match key.kind.as_str() {
            Namespace::KIND => view.get::<Namespace>(&key.id).map(drop),
            Service::KIND => view.get::<Service>(&key.id).map(drop),
            _ => view.get::<Instance>(&key.id).map(drop),
        };

        skip_undecodable(read(&self.0, Consistency::Stale, decode).await)?;
        Ok(None)
    }
}
