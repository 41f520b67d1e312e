//! Supervises a node's tasks and halts the node if one panics. Without its heartbeat or forwarding task, a
//! node would look healthy but not work.

use barque_storage::Halt;
use futures::FutureExt as _;
use parking_lot::Mutex;
use std::panic::AssertUnwindSafe;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// Aborts its tasks when dropped. Short-lived tasks end with the runtime at the latest.
pub(crate) struct Supervisor {
    runtime: Handle,
    halt: watch::Sender<Option<Halt>>,
    tasks: Mutex<JoinSet<()>>,
}

impl Supervisor {
    pub(crate) fn new(runtime: Handle, halt: watch::Sender<Option<Halt>>) -> Self {
        Self { runtime, halt, tasks: Mutex::default() }
    }

    /// Runs `work` on the consensus runtime. `purpose` completes the phrase "the task that ...".
    pub(crate) fn spawn(&self, purpose: &'static str, work: impl Future<Output = ()> + Send + 'static) {
        self.tasks.lock().spawn_on(supervised(self.halt.clone(), purpose, work), &self.runtime);
    }

    /// Like `spawn`, for short-lived work that may start with each proposal. The task is not tracked, so
    /// callers and consensus share no lock.
    pub(crate) fn spawn_detached(
        &self,
        purpose: &'static str,
        work: impl Future<Output = ()> + Send + 'static,
    ) {
        drop(self.runtime.spawn(supervised(self.halt.clone(), purpose, work)));
    }

    pub(crate) fn abort_all(&self) {
        self.tasks.lock().abort_all();
    }
}

fn supervised(
    halt: watch::Sender<Option<Halt>>,
    purpose: &'static str,
    work: impl Future<Output = ()>,
) -> impl Future<Output = ()> {
    AssertUnwindSafe(work).catch_unwind().map(move |result| {
        if result.is_err() {
            publish_halt(&halt, Halt::new(format!("the task that {purpose} panicked")));
        }
    })
}

/// Publishes the reason for a halt. The first reason wins.
pub(crate) fn publish_halt(published: &watch::Sender<Option<Halt>>, halt: Halt) {
    published.send_if_modified(|published| {
        let first = published.is_none();
        published.get_or_insert(halt);
        first
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[tokio::test]
    async fn only_panic_halts_node() {
        let (halt, mut halted) = watch::channel(None);
        let supervisor = Supervisor::new(Handle::current(), halt);
        supervisor.spawn_detached("finishes immediately", async {});
        supervisor.spawn("sends heartbeats", async { panic!("on purpose") });
        tokio::time::timeout(Duration::from_secs(10), halted.changed()).await.unwrap().unwrap();
        assert_eq!(halted.borrow().as_ref().unwrap().reason, "the task that sends heartbeats panicked");
    }
}
