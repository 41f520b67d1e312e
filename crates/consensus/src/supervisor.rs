//! The tasks of a node. One that panics halts it: a node without its heartbeats, or without who forwards its proposals, looks well and is not.

use crate::core::publish_halt;
use barque_storage::Halt;
use futures::FutureExt as _;
use parking_lot::Mutex;
use std::panic::AssertUnwindSafe;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// Its tasks end with it.
pub(crate) struct Supervisor {
    runtime: Handle,
    halt: watch::Sender<Option<Halt>>,
    tasks: Mutex<JoinSet<()>>,
}

impl Supervisor {
    pub(crate) fn new(runtime: Handle, halt: watch::Sender<Option<Halt>>) -> Self {
        Self { runtime, halt, tasks: Mutex::default() }
    }

    /// Runs `work` on the thread of consensus. `purpose` completes "its task that".
    pub(crate) fn spawn(&self, purpose: &'static str, work: impl Future<Output = ()> + Send + 'static) {
        let halt = self.halt.clone();
        let supervised = AssertUnwindSafe(work).catch_unwind().map(move |ended| {
            if ended.is_err() {
                publish_halt(&halt, Halt::new(format!("its task that {purpose} panicked")));
            }
        });
        let mut tasks = self.tasks.lock();
        while tasks.try_join_next().is_some() {}
        tasks.spawn_on(supervised, &self.runtime);
    }

    pub(crate) fn abort_all(&self) {
        self.tasks.lock().abort_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[tokio::test]
    async fn a_panic_halts_the_node_and_an_end_does_not() {
        let (halt, mut halted) = watch::channel(None);
        let supervisor = Supervisor::new(Handle::current(), halt);
        supervisor.spawn("is soon done", async {});
        supervisor.spawn("keeps time", async { panic!("on purpose") });
        tokio::time::timeout(Duration::from_secs(10), halted.changed()).await.unwrap().unwrap();
        assert_eq!(halted.borrow().as_ref().unwrap().reason, "its task that keeps time panicked");
    }
}
