//! The threads of a simulated machine: each has its own, as in the real world, and runs only while the world waits for it.
//!
//! So there is one order of events. And it takes a moment until a thread that is woken gets its turn, as if the disk were busy or
//! the processor: what comes meanwhile gathers, and the machine may die before. A thread may also pause in the middle of its work
//! ([`pause`]), for a disk that is slow or full: everybody else goes on.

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
    /// How a thread of a machine talks with the world.
    static LINE: RefCell<Option<Rc<Line>>> = const { RefCell::new(None) };
}

/// What a thread hears, and what it says.
struct Line {
    turns: Receiver<Waker>,
    ends: Sender<End>,
}

/// How a turn ends.
enum End {
    /// With what came of the work.
    Polled(Poll<()>),
    /// In the middle of the work, which goes on after this time.
    Paused(Duration),
}

/// Lets this thread wait while the world goes on. Says whether it could: the world itself cannot wait, and a machine that has died in
/// the meantime does not.
pub(crate) fn pause(span: Duration) -> bool {
    let line = LINE.with_borrow(Clone::clone);
    line.is_some_and(|line| line.ends.send(End::Paused(span)).is_ok() && line.turns.recv().is_ok())
}

/// Threads in lockstep with the world.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Lockstep {
    /// The longest that one waits for its turn.
    pub(crate) delay_ms_max: u64,
}

impl Lockstep {
    fn delay(self) -> Pin<Box<Sleep>> {
        // Most turns come at once.
        let delay_ms = if system::below(4) == 0 { system::below(self.delay_ms_max + 1) } else { 0 };
        Box::pin(tokio::time::sleep(Duration::from_millis(delay_ms)))
    }
}

impl Workers for Lockstep {
    fn start(&self, name: &str, work: BoxFuture<'static, ()>) -> io::Result<Option<JoinHandle<()>>> {
        let (turns, hears) = channel();
        let (says, ends) = channel();
        let runtime = Handle::current();
        let thread = Builder::new().name(name.to_owned()).spawn({
            let runtime = runtime.clone();
            move || run(&runtime, work, Line { turns: hears, ends: says })
        })?;
        let thread = Some(thread);
        let turns =
            Turns { workers: *self, turns: Some(turns), ends, thread, delay: None, has_paused: false };
        runtime.spawn(turns);
        // The runtime of the machine waits for it.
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
}

/// What a thread does in its turns.
fn run(runtime: &Handle, mut work: BoxFuture<'static, ()>, line: Line) {
    system::enter();
    let line = Rc::new(line);
    LINE.set(Some(Rc::clone(&line)));
    while let Ok(waker) = line.turns.recv() {
        let _runtime = runtime.enter();
        let polled = work.as_mut().poll(&mut Context::from_waker(&waker));
        if polled.is_ready() {
            // What it held ends within its last turn.
            work = Box::pin(std::future::ready(()));
        }
        if line.ends.send(End::Polled(polled)).is_err() || polled.is_ready() {
            return;
        }
    }
}

/// Gives a thread its turns.
struct Turns {
    workers: Lockstep,
    turns: Option<Sender<Waker>>,
    ends: Receiver<End>,
    thread: Option<JoinHandle<()>>,
    delay: Option<Pin<Box<Sleep>>>,
    /// The present turn was interrupted: whoever woke the thread then woke nobody.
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
            let is_there =
                self.turns.as_ref().is_some_and(|turns| turns.send(context.waker().clone()).is_ok());
            // One that panicked has said so.
            let end = if is_there { self.ends.recv().ok() } else { None };
            match end.unwrap_or(End::Polled(Poll::Ready(()))) {
                End::Polled(polled) => {
                    if std::mem::take(&mut self.has_paused) {
                        context.waker().wake_by_ref();
                    }
                    return polled;
                }
                End::Paused(span) => {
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
            // One that panicked has said so.
            let _ = thread.join();
        }
    }
}
