//! The control loops. They keep nothing that matters outside the store, so a new leader simply starts them again.

mod dispatcher;
mod router;
mod rules;
mod sweeper;
mod timers;

use barque_context::{Caller, MasterContext};
use barque_service_kit::{Service, StoreError, Transaction, transact};

use crate::report::Reporter;

/// Adds the loops to the service.
pub(crate) fn add_to(service: Service) -> Service {
    service
        .reconciler(router::Router)
        .reconciler(rules::Rules)
        .reconciler(timers::Timers)
        .reconciler_with_services(dispatcher::Dispatcher::new)
        .periodic(sweeper::Sweeper)
        .worker(router::trim_feed)
        .worker(|master| async move { Reporter::run(&master).await })
}

/// Runs a transaction of the loops.
pub(crate) async fn commit<T>(
    master: &MasterContext,
    mutation: impl FnMut(&mut Transaction<'_>) -> Result<T, StoreError>,
) -> Result<T, StoreError> {
    transact(master, &Caller { principal: "barque:events".to_owned() }, mutation).await
}
