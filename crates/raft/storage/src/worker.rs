//! Where work runs that would hold up others.

use barque_buggify::buggify;
use futures::future::BoxFuture;
use std::fmt::Debug;
use std::io;
use std::thread::JoinHandle;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::mpsc::{self, Receiver, Sender};
use tokio::sync::oneshot;

/// The `nice` value of work that nobody waits for: a tenth of what a busy thread beside it gets.
const BEHIND: i32 = 10;

/// Runs what would hold up others: on [`Threads`], as a rule. A simulation has one order of events, and brings its own.
pub trait Workers: Debug + Send + Sync {
    /// Runs `work` beside everything else. Answers with its thread, if that can be waited for.
    ///
    /// # Errors
    /// If there is no thread to be had.
    fn start(&self, name: &str, work: BoxFuture<'static, ()>) -> io::Result<Option<JoinHandle<()>>>;

    /// Runs work that blocks, once.
    fn block(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()>;

    /// The same for long work that nobody waits for: whatever else there is to do goes before it.
    fn block_behind(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        self.block(work)
    }

    /// What runs timers and connections that must wait for nothing else, and with it what ends it, if it is to be ended.
    ///
    /// # Errors
    /// If there are no threads to be had.
    fn runtime(&self, name: &str, threads: usize) -> io::Result<(Handle, Option<Runtime>)>;
}

impl dyn Workers {
    /// Runs work that blocks, and answers with what came of it.
    ///
    /// # Errors
    /// If the work panicked, or the runtime has ended.
    pub async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        let (work, outcome) = answering(work);
        self.block(work).await;
        outcome.await.map_err(|_| no_end())
    }

    /// The same for long work that nobody waits for.
    ///
    /// # Errors
    /// If the work panicked, or there is no thread to be had.
    pub async fn blocking_behind<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        let (work, outcome) = answering(work);
        self.block_behind(work).await;
        outcome.await.map_err(|_| no_end())
    }
}

/// Work that says what came of it.
fn answering<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> (Box<dyn FnOnce() + Send>, oneshot::Receiver<T>) {
    let (done, outcome) = oneshot::channel();
    // Who asked may have gone away.
    (Box::new(move || drop(done.send(work()))), outcome)
}

fn no_end() -> io::Error {
    io::Error::other("work on another thread came to no end")
}

/// Threads of the operating system.
#[derive(Debug, Clone, Copy)]
pub struct Threads;

impl Workers for Threads {
    fn start(&self, name: &str, work: BoxFuture<'static, ()>) -> io::Result<Option<JoinHandle<()>>> {
        let runtime = Builder::new_current_thread().enable_time().build()?;
        std::thread::Builder::new().name(name.to_owned()).spawn(move || runtime.block_on(work)).map(Some)
    }

    fn block(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        // What became of the work, it tells by itself.
        Box::pin(async { drop(tokio::task::spawn_blocking(work).await) })
    }

    fn block_behind(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        let (done, ended) = oneshot::channel::<()>();
        // A thread of its own: without privileges none gets its old priority back.
        let started = std::thread::Builder::new().name("behind".to_owned()).spawn(move || {
            // Where it may not be lowered, it works as others do. Linux keeps a priority for each thread.
            let _ = rustix::process::setpriority_process(None, BEHIND);
            work();
            drop(done);
        });
        Box::pin(async move {
            if started.is_ok() {
                let _ = ended.await;
            }
        })
    }

    fn runtime(&self, name: &str, threads: usize) -> io::Result<(Handle, Option<Runtime>)> {
        let runtime =
            Builder::new_multi_thread().worker_threads(threads).thread_name(name).enable_all().build()?;
        Ok((runtime.handle().clone(), Some(runtime)))
    }
}

/// Told what came of a job.
pub(crate) type Done<T> = oneshot::Sender<io::Result<T>>;

/// Does one job after the other. Dropping it ends it, and waits for that.
pub(crate) struct Worker<J> {
    name: &'static str,
    jobs: Option<Sender<J>>,
    thread: Option<JoinHandle<()>>,
}

impl<J> Worker<J> {
    /// Starts `work`, which ends when there are no more jobs. At most `waiting_max` of them wait.
    pub(crate) fn start<W: Future<Output = ()> + Send + 'static>(
        workers: &dyn Workers,
        name: &'static str,
        waiting_max: usize,
        work: impl FnOnce(Receiver<J>) -> W,
    ) -> io::Result<Self> {
        let (jobs, receiver) = mpsc::channel(if buggify!(NarrowQueue) { 1 } else { waiting_max });
        let thread = workers.start(name, Box::pin(work(receiver)))?;
        Ok(Self { name, jobs: Some(jobs), thread })
    }

    /// Hands a job over, once there is room for it.
    pub(crate) async fn send(&self, job: J) -> io::Result<()> {
        let jobs = self.jobs.as_ref().ok_or_else(|| self.ended())?;
        jobs.send(job).await.map_err(|_| self.ended())
    }

    /// Hands a job over and waits for what comes of it.
    pub(crate) async fn call<T>(&self, job: impl FnOnce(Done<T>) -> J) -> io::Result<T> {
        let (done, outcome) = oneshot::channel();
        self.send(job(done)).await?;
        outcome.await.unwrap_or_else(|_| Err(self.ended()))
    }

    fn ended(&self) -> io::Error {
        io::Error::other(format!("the {} of this node has ended", self.name))
    }
}

impl<J> Drop for Worker<J> {
    fn drop(&mut self) {
        self.jobs = None;
        // It ends within one job: nobody can ask for more.
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            tracing::error!(name = self.name, "a worker panicked");
        }
    }
}
