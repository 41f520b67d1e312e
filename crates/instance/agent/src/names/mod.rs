//! Names of services for the containers of this machine: `SERVICE.CLUSTER.barque.internal`.
//!
//! ```text
//! a master --services that are asked for--> watch --> table <--asks-- server <--its door-- a container
//!                                                               '--all other names--> relay --> the machine's resolvers
//! ```
//!
//! Containers ask at their doors (`barque_runtime::NameSockets`). The first question for a service waits for a master's word; from then
//! on its changes are told. What a master has said stays true while none is heard: such names go on to be answered.

mod relay;
mod server;
mod table;
mod watch;

pub(crate) use server::open;
pub(crate) use watch::Watch;

use parking_lot::Mutex;
use std::time::{Duration, Instant};
use table::{ServiceKey, Table};
use tokio::sync::watch as signal;

/// How long the first question for a service waits. Programs give up after five seconds, as a rule.
const HEAR_MAX: Duration = Duration::from_secs(2);

/// What is known of services.
#[derive(Debug, Default)]
pub(crate) struct Names {
    table: Mutex<Table>,
    /// Another service is asked for.
    asked: signal::Sender<()>,
    /// A master has told something.
    told: signal::Sender<()>,
}

impl Names {
    /// Waits until a master has told where a service is. After [`HEAR_MAX`] it is as unknown as before.
    async fn hear_of(&self, service: &ServiceKey) {
        let mut told = self.told.subscribe();
        if self.table.lock().ask_for(service, Instant::now()) {
            self.asked.send_replace(());
        }
        let is_known = async { while !self.table.lock().knows(service) && told.changed().await.is_ok() {} };
        let _ = tokio::time::timeout(HEAR_MAX, is_known).await;
    }
}
