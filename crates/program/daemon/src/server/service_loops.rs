//! Runs the loops of the AWS services on threads of their own, so that a slow pass delays no client and no agent.

use barque_controller::{Controller, Loop};
use barque_replica::Replica;
use tokio::runtime::{Builder, Runtime};

/// With at least two threads, one slow pass does not delay the other loops either.
const THREADS_MIN: usize = 2;
const THREADS_MAX: usize = 4;
/// A pass can nest several API calls, whose frames are large in an unoptimized build.
const STACK_BYTES: usize = 8 << 20;

/// The threads. Dropping them abandons their tasks.
pub(super) struct ServiceThreads(Option<Runtime>);

impl ServiceThreads {
    pub(super) fn start() -> std::io::Result<Self> {
        let threads = super::client_threads().clamp(THREADS_MIN, THREADS_MAX);
        let mut builder = Builder::new_multi_thread();
        builder.enable_all().thread_name("services").thread_stack_size(STACK_BYTES).worker_threads(threads);

        Ok(Self(Some(builder.build()?)))
    }

    pub(super) fn spawn(&self, replica: &Replica, loops: Vec<Loop>) -> Controller {
        let _entered = self.0.as_ref().map(Runtime::enter);
        Controller::spawn(replica, loops)
    }
}

impl Drop for ServiceThreads {
    fn drop(&mut self) {
        // An ordinary drop blocks, which is not allowed inside another runtime.
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}
