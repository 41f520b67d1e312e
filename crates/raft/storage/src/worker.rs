//! Threads and runtimes for work that must not delay other tasks.

use barque_buggify::buggify;
use futures::future::BoxFuture;
use rustix::time::{ClockId, clock_gettime};
use std::fmt::Debug;
use std::io;
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::mpsc::{self, Receiver, Sender};
use tokio::sync::oneshot;

/// The `nice` value of background work, which gets about a tenth of the CPU of a competing thread.
const BACKGROUND_NICE: i32 = 10;

/// The `nice` value of heartbeats and their timers, which get as much CPU as nine competing threads. At the normal
/// priority, a busy host delays them until the leader appears to have slow links and is replaced. A much
/// higher priority would starve the API of a master that has only a small share of a processor.
const URGENT_NICE: i32 = -10;

/// Provides threads, runtimes and the lease clock. Production uses [`Threads`]; simulations supply a
/// deterministic implementation.
pub trait Workers: Debug + Send + Sync {
    /// Starts a long-running task. Returns its thread, if it has one that can be joined.
    ///
    /// # Errors
    ///
    /// Returns an error if the thread cannot be created.
    fn start(&self, name: &str, work: BoxFuture<'static, ()>) -> io::Result<Option<JoinHandle<()>>>;

    /// Runs blocking work.
    fn block(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()>;

    /// Runs long blocking work at a lower priority.
    fn block_in_background(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        self.block(work)
    }

    /// Creates a runtime for timers and connections that must not be delayed. Also returns the owned runtime
    /// if the caller has to shut it down.
    ///
    /// # Errors
    ///
    /// Returns an error if its threads cannot be created.
    fn runtime(&self, name: &str, threads: usize) -> io::Result<(Handle, Option<Runtime>)>;

    /// Returns the time since the host booted. Unlike `Instant`, it advances while the host is suspended.
    fn uptime(&self) -> Duration {
        let uptime = clock_gettime(ClockId::Boottime);
        Duration::new(uptime.tv_sec.unsigned_abs(), u32::try_from(uptime.tv_nsec).unwrap_or_default())
    }
}

impl dyn Workers {
    /// Runs blocking work and returns its result.
    ///
    /// # Errors
    ///
    /// Returns an error if the work panicked or the runtime has shut down.
    pub async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        let (work, outcome) = with_result_channel(work);
        self.block(work).await;
        outcome.await.map_err(|_| incomplete_error())
    }

    /// Runs long blocking work at a lower priority and returns its result.
    ///
    /// # Errors
    ///
    /// Returns an error if the work panicked or its thread cannot be created.
    pub async fn blocking_in_background<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        let (work, outcome) = with_result_channel(work);
        self.block_in_background(work).await;
        outcome.await.map_err(|_| incomplete_error())
    }
}

/// Wraps `work` so that it sends its result to the returned receiver.
fn with_result_channel<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> (Box<dyn FnOnce() + Send>, oneshot::Receiver<T>) {
    let (done, outcome) = oneshot::channel();
    // The caller may have been dropped.
    (Box::new(move || drop(done.send(work()))), outcome)
}

fn incomplete_error() -> io::Error {
    io::Error::other("blocking work did not complete")
}

/// Workers backed by operating system threads.
#[derive(Debug, Clone, Copy)]
pub struct Threads;

impl Workers for Threads {
    fn start(&self, name: &str, work: BoxFuture<'static, ()>) -> io::Result<Option<JoinHandle<()>>> {
        let runtime = Builder::new_current_thread().enable_time().build()?;
        std::thread::Builder::new().name(name.to_owned()).spawn(move || runtime.block_on(work)).map(Some)
    }

    fn block(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        // The work reports its own result.
        Box::pin(async { drop(tokio::task::spawn_blocking(work).await) })
    }

    fn block_in_background(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        let (done, finished) = oneshot::channel::<()>();
        // Use a dedicated thread, because an unprivileged thread cannot raise its priority again.
        let started = std::thread::Builder::new().name("background".to_owned()).spawn(move || {
            // Linux priorities are per thread. If the priority cannot be lowered, run at the normal one.
            let _ = rustix::process::setpriority_process(None, BACKGROUND_NICE);
            work();
            drop(done);
        });
        Box::pin(async move {
            if started.is_ok() {
                let _ = finished.await;
            }
        })
    }

    fn runtime(&self, name: &str, threads: usize) -> io::Result<(Handle, Option<Runtime>)> {
        let runtime = Builder::new_multi_thread()
            .worker_threads(threads)
            .thread_name(name)
            .on_thread_start(|| {
                // This needs root or `LimitNICE`. Without either, the thread runs at the normal priority.
                let _ = rustix::process::setpriority_process(None, URGENT_NICE);
            })
            .enable_all()
            .build()?;

        Ok((runtime.handle().clone(), Some(runtime)))
    }
}

/// The channel that receives a job's result.
pub(crate) type Done<T> = oneshot::Sender<io::Result<T>>;

/// Runs jobs sequentially. Dropping it stops the worker and waits for its thread.
pub(crate) struct Worker<J> {
    name: &'static str,
    jobs: Option<Sender<J>>,
    thread: Option<JoinHandle<()>>,
}

impl<J> Worker<J> {
    /// Starts `work`, which must return when the job channel closes. At most `queue_capacity` jobs are
    /// queued.
    pub(crate) fn start<W: Future<Output = ()> + Send + 'static>(
        workers: &dyn Workers,
        name: &'static str,
        queue_capacity: usize,
        work: impl FnOnce(Receiver<J>) -> W,
    ) -> io::Result<Self> {
        let (jobs, receiver) = mpsc::channel(if buggify!(ShrinksWorkerQueue) { 1 } else { queue_capacity });
        let thread = workers.start(name, Box::pin(work(receiver)))?;
        Ok(Self { name, jobs: Some(jobs), thread })
    }

    /// Queues a job, waiting for capacity.
    pub(crate) async fn send(&self, job: J) -> io::Result<()> {
        let jobs = self.jobs.as_ref().ok_or_else(|| self.stopped_error())?;
        jobs.send(job).await.map_err(|_| self.stopped_error())
    }

    /// Queues a job and waits for its result.
    pub(crate) async fn call<T>(&self, job: impl FnOnce(Done<T>) -> J) -> io::Result<T> {
        let (done, outcome) = oneshot::channel();
        self.send(job(done)).await?;
        outcome.await.unwrap_or_else(|_| Err(self.stopped_error()))
    }

    fn stopped_error(&self) -> io::Error {
        io::Error::other(format!("the {} worker of this node has stopped", self.name))
    }
}

impl<J> Drop for Worker<J> {
    fn drop(&mut self) {
        self.jobs = None;
        // The channel is closed, so the worker exits after its remaining jobs.
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            tracing::error!(name = self.name, "a worker panicked");
        }
    }
}
