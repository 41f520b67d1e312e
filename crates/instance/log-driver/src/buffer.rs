//! What waits for a destination: bounded, and counted where it is too much.

use crate::destination::{Limits, Message};
use crate::options::Buffering;
use barque_runtime::LogSource;
use parking_lot::Mutex;
use std::collections::VecDeque;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

/// Messages between one who brings them and one who takes them away.
pub(crate) struct Buffer {
    buffering: Buffering,
    state: Mutex<State>,
    has_more: Notify,
    has_room: Notify,
}

#[derive(Default)]
struct State {
    waiting: VecDeque<Message>,
    waiting_bytes: usize,
    /// Bytes that were taken and are on their way, and of how many messages.
    sent_bytes: usize,
    sent_messages: usize,
    dropped_lines: u64,
    /// Stands for what was dropped since a message told of it: so many lines, where they would have been.
    untold: Option<Message>,
    /// Nothing more comes.
    is_complete: bool,
}

impl State {
    fn push(&mut self, message: Message) {
        self.waiting_bytes += message.text.len();
        self.waiting.push_back(message);
    }

    fn lose(&mut self, message: Message) {
        self.dropped_lines += message.lines;
        let lines = self.untold.take().map_or(0, |untold| untold.lines) + message.lines;
        self.untold = Some(Message { source: LogSource::Stderr, text: String::new(), lines, ..message });
    }

    /// Says what is missing in the log, where it is missing.
    fn tell_dropped(&mut self, room: Buffering) {
        if let Some(untold) = self.untold.take() {
            let lines = untold.lines;
            let text = format!("barque: {lines} lines are missing here: more than {room} were waiting");
            self.push(Message { text, lines: 0, ..untold });
        }
    }

    fn is_batch(&self, limits: &Limits) -> bool {
        let overhead = self.waiting.len() * limits.overhead_bytes;
        self.waiting.len() >= limits.messages_max || self.waiting_bytes + overhead >= limits.batch_bytes_max
    }
}

impl Buffer {
    pub(crate) fn new(buffering: Buffering) -> Self {
        Self { buffering, state: Mutex::default(), has_more: Notify::new(), has_room: Notify::new() }
    }

    /// Takes a message in, or drops it. Waits for room only in mode `blocking`.
    pub(crate) async fn put(&self, message: Message) {
        let room = self.buffering;
        loop {
            {
                let mut state = self.state.lock();
                let held = state.waiting_bytes + state.sent_bytes;
                let fits = (held + message.text.len()) as u64 <= room.bytes_max
                    && state.waiting.len() + state.sent_messages < room.messages_max;
                // One that is larger than all the room has to go as well.
                if held == 0 || fits {
                    state.tell_dropped(room);
                    state.push(message);
                    self.has_more.notify_one();
                    return;
                }
                if !room.is_blocking {
                    state.lose(message);
                    return;
                }
            }
            self.has_room.notified().await;
        }
    }

    /// Nothing more comes.
    pub(crate) fn complete(&self) {
        let mut state = self.state.lock();
        state.is_complete = true;
        state.tell_dropped(self.buffering);
        self.has_more.notify_one();
    }

    /// How many lines found no room.
    pub(crate) fn dropped_lines(&self) -> u64 {
        self.state.lock().dropped_lines
    }

    /// Waits until there is something to send, and a moment for more of it. Empty once all has been taken and nothing more comes.
    pub(crate) async fn take(&self, limits: &Limits) -> Vec<Message> {
        loop {
            {
                let state = self.state.lock();
                if !state.waiting.is_empty() || state.is_complete {
                    break;
                }
            }
            self.has_more.notified().await;
        }
        let is_due = || {
            let state = self.state.lock();
            state.is_complete || state.is_batch(limits)
        };
        let gather = async {
            while !is_due() {
                self.has_more.notified().await;
            }
        };
        // Whether it became a full batch does not matter.
        let _ = timeout_at(Instant::now() + limits.gather, gather).await;
        self.batch(limits)
    }

    /// The first messages that go together.
    fn batch(&self, limits: &Limits) -> Vec<Message> {
        let mut state = self.state.lock();
        let mut batch: Vec<Message> = Vec::new();
        let mut bytes = 0;
        let mut span = (u64::MAX, 0);
        while let Some(next) = state.waiting.front() {
            bytes += next.text.len() + limits.overhead_bytes;
            span = (span.0.min(next.at_ms), span.1.max(next.at_ms));
            let fits = batch.len() < limits.messages_max
                && bytes <= limits.batch_bytes_max
                && span.1 - span.0 <= limits.span_ms_max;
            if !fits && !batch.is_empty() {
                break;
            }
            batch.extend(state.waiting.pop_front());
        }
        let text_bytes: usize = batch.iter().map(|message| message.text.len()).sum();
        state.waiting_bytes -= text_bytes;
        state.sent_bytes += text_bytes;
        state.sent_messages += batch.len();
        batch
    }

    /// What was taken has been delivered.
    pub(crate) fn release(&self) {
        let mut state = self.state.lock();
        (state.sent_bytes, state.sent_messages) = (0, 0);
        drop(state);
        self.has_room.notify_one();
    }
}
