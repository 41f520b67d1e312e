//! The leader's loop that invokes the functions of ECS deployment lifecycle hooks.
//!
//! An open pause in the replicated state is the only record of a hook, so a new leader invokes its function again.

mod call;

use barque_context::MasterContext;
use barque_model::id::ServiceKey;
use barque_service_kit::Services;
use barque_service_kit::control::{Leader, PassResult, Reconciler};
use barque_state::{Event, State};
use call::Hook;

pub(crate) struct Hooks {
    pub(crate) master: MasterContext,
    pub(crate) services: Services,
}

impl Reconciler for Hooks {
    type Key = ServiceKey;
    type Memory = ();

    /// A pass lasts as long as its hook, which can be days.
    const CONCURRENCY_MAX: usize = usize::MAX;

    fn name(&self) -> &'static str {
        "deployment-hooks"
    }

    fn all(&self, state: &State) -> Vec<ServiceKey> {
        let keys = state.services().map(|service| &service.key);
        keys.filter(|key| open_hook(state, key).is_some()).cloned().collect()
    }

    fn affected(&self, state: &State, events: &[&Event]) -> Vec<ServiceKey> {
        let keys = events.iter().filter_map(|event| event.service());
        keys.filter(|key| open_hook(state, key).is_some()).cloned().collect()
    }

    async fn reconcile(&self, leader: &Leader, key: &ServiceKey, (): &mut ()) -> PassResult {
        let watched = key.clone();
        let mut changes = leader.replica.subscribe(move |_, event| event.service() == Some(&watched));
        let current = || leader.replica.with_state(|state| open_hook(state, key));
        let Some(hook) = current() else { return Ok(None) };

        // The pause also ends by its timeout, and with the deployment.
        let ended = async { while changes.changed().await.is_ok() && current().as_ref() == Some(&hook) {} };
        tokio::select! {
            () = hook.clone().decide(self.master.clone(), self.services.clone()) => {}
            () = ended => {}
        }
        Ok(None)
    }
}

fn open_hook(state: &State, key: &ServiceKey) -> Option<Hook> {
    let record = state.service(key)?.active_deployment()?;
    let progress = record.progress.as_ref()?;
    let pause = progress.open_pause()?;
    Some(Hook {
        key: key.clone(),
        deployment: record.id,
        pause: pause.id,
        stage: pause.stage,
        function: pause.function.clone()?,
        revisions: (record.target, progress.base),
        shares: (progress.test, progress.production),
    })
}
