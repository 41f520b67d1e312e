//! Runs the worker threads of simulated machines in lockstep: each is a real thread that runs only while the
//! simulation waits for it.
//!
//! This yields a single order of events. A woken thread may wait briefly for its turn, as on a busy disk or
//! CPU, so work accumulates and the machine may die first. A thread can also [`pause`] mid-work, for a slow
//! or full disk, while the rest of the simulation continues.

use std::cell::RefCell;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::task::{Context, Poll, Waker};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use barque_storage::Workers;
use futures::future::BoxFuture;
use tokio::runtime::{Handle, Runtime};
use tokio::time::Sleep;

use crate::system;

thread_local! {
    /// The current worker thread's channels to the simulation.
    static CHANNELS: RefCell<Option<Rc<Channels>>> = const { RefCell::new(None) };
}

/// Channels on which a worker receives turns and reports their end.
struct Channels {
    turns: Receiver<Waker>,
    ends: Sender<TurnEnd>,
}

/// How a turn ends.
enum TurnEnd {
    /// The work was polled with this result.
    Polled(Poll<()>),
    /// The work paused and continues after this duration.
    Paused(Duration),
}

/// Suspends the current worker while the simulation continues. Returns `false` if the caller is not a worker
/// or its machine has died.
pub(crate) fn pause(span: Duration) -> bool {
    let channels = CHANNELS.with_borrow(Clone::clone);
    channels.is_some_and(|channels| {
        channels.ends.send(TurnEnd::Paused(span)).is_ok() && channels.turns.recv().is_ok()
    })
}

/// Workers that run in lockstep with the simulation.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Lockstep {
    /// Maximum delay before a turn.
    pub(crate) delay_ms_max: u64,
    /// Rate of the lease clock relative to virtual time.
    pub(crate) clock_percent: u64,
}

impl Lockstep {
    fn delay(self) -> Pin<Box<Sleep>> {
        // Most turns start immediately.
        let delay_ms = if system::below(4) == 0 { system::below(self.delay_ms_max + 1) } else { 0 };
        Box::pin(tokio::time::sleep(Duration::from_millis(delay_ms)))
    }
}

impl Workers for Lockstep {
    fn start(&self, name: &str, work: BoxFuture<'static, ()>) -> io::Result<Option<JoinHandle<()>>> {
        let (turns, turn_receiver) = channel();
        let (end_sender, ends) = channel();
        let runtime = Handle::current();
        let thread = Builder::new().name(name.to_owned()).spawn({
            let runtime = runtime.clone();
            move || run(&runtime, work, Channels { turns: turn_receiver, ends: end_sender })
        })?;
        let thread = Some(thread);
        let turns =
            Turns { workers: *self, turns: Some(turns), ends, thread, delay: None, has_paused: false };
        runtime.spawn(turns);
        // The machine's runtime joins the thread.
        Ok(None)
    }

    fn block(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        let delay = self.delay();
        Box::pin(async {
            delay.await;
            work();
        })
    }

    fn runtime(&self, _name: &str, _threads: usize) -> io::Result<(Handle, Option<Runtime>)> {
        Ok((Handle::current(), None))
    }

    fn uptime(&self) -> Duration {
        system::time() * u32::try_from(self.clock_percent).unwrap_or(u32::MAX) / 100
    }
}

/// Main loop of a worker thread.
fn run(runtime: &Handle, mut work: BoxFuture<'static, ()>, channels: Channels) {
    system::enter();
    let channels = Rc::new(channels);
    CHANNELS.set(Some(Rc::clone(&channels)));
    while let Ok(waker) = channels.turns.recv() {
        let _runtime = runtime.enter();
        let polled = work.as_mut().poll(&mut Context::from_waker(&waker));
        if polled.is_ready() {
            // Drop the work's resources within its last turn.
            work = Box::pin(std::future::ready(()));
        }
        if channels.ends.send(TurnEnd::Polled(polled)).is_err() || polled.is_ready() {
            return;
        }
    }
}

/// Future that schedules the turns of one worker.
struct Turns {
    workers: Lockstep,
    turns: Option<Sender<Waker>>,
    ends: Receiver<TurnEnd>,
    thread: Option<JoinHandle<()>>,
    delay: Option<Pin<Box<Sleep>>>,
    /// Whether the current turn was paused. Wake-ups during the pause were lost, so another poll is needed.
    has_paused: bool,
}

impl Future for Turns {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        loop {
            let workers = self.workers;
            let delay = self.delay.get_or_insert_with(|| workers.delay());
            if delay.as_mut().poll(context).is_pending() {
                return Poll::Pending;
            }
            self.delay = None;
            let is_alive =
                self.turns.as_ref().is_some_and(|turns| turns.send(context.waker().clone()).is_ok());
            // A panic has already been reported by the panic hook.
            let end = if is_alive { self.ends.recv().ok() } else { None };
            match end.unwrap_or(TurnEnd::Polled(Poll::Ready(()))) {
                TurnEnd::Polled(polled) => {
                    if std::mem::take(&mut self.has_paused) {
                        context.waker().wake_by_ref();
                    }
                    return polled;
                }
                TurnEnd::Paused(span) => {
                    self.delay = Some(Box::pin(tokio::time::sleep(span)));
                    self.has_paused = true;
                }
            }
        }
    }
}

impl Drop for Turns {
    fn drop(&mut self) {
        self.turns = None;
        if let Some(thread) = self.thread.take() {
            // A panic has already been reported by the panic hook.
            let _ = thread.join();
        }
    }
}
