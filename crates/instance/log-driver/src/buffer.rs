//! A bounded buffer of messages awaiting delivery.

use crate::destination::{Limits, Message};
use crate::options::Buffering;
use parking_lot::Mutex;
use std::collections::VecDeque;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

/// A message buffer between one producer and one consumer.
pub(crate) struct Buffer {
    buffering: Buffering,
    state: Mutex<State>,
    has_more: Notify,
    has_capacity: Notify,
}

#[derive(Default)]
struct State {
    waiting: VecDeque<Message>,
    waiting_bytes: usize,
    /// Size and count of the messages that are in flight.
    in_flight_bytes: usize,
    in_flight_messages: usize,
    /// Whether the producer has finished.
    is_complete: bool,
}

impl State {
    fn push(&mut self, message: Message) {
        self.waiting_bytes += message.text.len();
        self.waiting.push_back(message);
    }

    fn has_full_batch(&self, limits: &Limits) -> bool {
        let overhead = self.waiting.len() * limits.overhead_bytes;
        self.waiting.len() >= limits.messages_max || self.waiting_bytes + overhead >= limits.batch_bytes_max
    }
}

impl Buffer {
    pub(crate) fn new(buffering: Buffering) -> Self {
        Self { buffering, state: Mutex::default(), has_more: Notify::new(), has_capacity: Notify::new() }
    }

    /// Adds a message. Waits while the buffer is full.
    pub(crate) async fn put(&self, message: Message) {
        let capacity = self.buffering;
        loop {
            {
                let mut state = self.state.lock();
                let used_bytes = state.waiting_bytes + state.in_flight_bytes;
                let fits = (used_bytes + message.text.len()) as u64 <= capacity.bytes_max
                    && state.waiting.len() + state.in_flight_messages < capacity.messages_max;
                // An empty buffer accepts any message, even one that exceeds the limit.
                if used_bytes == 0 || fits {
                    state.push(message);
                    self.has_more.notify_one();
                    return;
                }
            }
            self.has_capacity.notified().await;
        }
    }

    /// Marks the end of the input.
    pub(crate) fn complete(&self) {
        let mut state = self.state.lock();
        state.is_complete = true;
        self.has_more.notify_one();
    }

    /// Waits for a message, then briefly for more, and returns a batch. The batch is empty once the input has
    /// ended and the buffer is drained.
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
            state.is_complete || state.has_full_batch(limits)
        };
        let gather = async {
            while !is_due() {
                self.has_more.notified().await;
            }
        };
        // The batch is sent after the delay even if it is not full.
        let _ = timeout_at(Instant::now() + limits.batch_delay, gather).await;
        self.batch(limits)
    }

    /// Removes the longest prefix of messages that fits in one batch.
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
        state.in_flight_bytes += text_bytes;
        state.in_flight_messages += batch.len();
        batch
    }

    /// Releases the capacity of the in-flight batch after it has been delivered.
    pub(crate) fn release(&self) {
        let mut state = self.state.lock();
        (state.in_flight_bytes, state.in_flight_messages) = (0, 0);
        drop(state);
        self.has_capacity.notify_one();
    }
}
