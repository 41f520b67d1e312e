//! The tasks of a node. One that panics halts it: a node without its heartbeats, or without who forwards its proposals, looks well and is not.

use barque_storage::Halt;
use futures::FutureExt as _;
use parking_lot::Mutex;
use std::panic::AssertUnwindSafe;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// Its tasks end with it; brief ones with the runtime at the latest.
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
        self.tasks.lock().spawn_on(supervised(self.halt.clone(), purpose, work), &self.runtime);
    }

    /// The same for work that ends by itself, and may come with each proposal: it is in no list, so that callers and consensus share no lock.
    pub(crate) fn spawn_brief(&self, purpose: &'static str, work: impl Future<Output = ()> + Send + 'static) {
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
    AssertUnwindSafe(work).catch_unwind().map(move |ended| {
        if ended.is_err() {
            publish_halt(&halt, Halt::new(format!("its task that {purpose} panicked")));
        }
    })
}

/// Publishes why the node stops. The first reason stands.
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
    async fn a_panic_halts_the_node_and_an_end_does_not() {
        let (halt, mut halted) = watch::channel(None);
        let supervisor = Supervisor::new(Handle::current(), halt);
        supervisor.spawn_brief("is soon done", async {});
        supervisor.spawn("keeps time", async { panic!("on purpose") });
        tokio::time::timeout(Duration::from_secs(10), halted.changed()).await.unwrap().unwrap();
        assert_eq!(halted.borrow().as_ref().unwrap().reason, "its task that keeps time panicked");
    }
}
