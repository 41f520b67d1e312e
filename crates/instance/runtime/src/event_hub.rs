//! Broadcasts runtime events to subscribers without blocking on slow ones.

use parking_lot::Mutex;
use tokio::sync::mpsc::{self, error::TrySendError};

use crate::RuntimeEvent;

/// Number of unread events after which a subscriber lags. It is large enough for all containers of a host to
/// exit at once.
const EVENTS_MAX: usize = 1024;

/// The event subscribers of one runtime.
///
/// The last slot of each subscriber's queue is reserved for [`RuntimeEvent::Lagged`]. Any event dropped after
/// that marker happened before the subscriber reads the marker, and therefore before it lists the containers
/// again.
#[derive(Debug, Default)]
pub struct EventHub {
    subscribers: Mutex<Vec<mpsc::Sender<RuntimeEvent>>>,
}

impl EventHub {
    /// Subscribes to future events.
    pub fn subscribe(&self) -> mpsc::Receiver<RuntimeEvent> {
        let (sender, receiver) = mpsc::channel(EVENTS_MAX + 1);
        self.subscribers.lock().push(sender);
        receiver
    }

    /// Sends an event to every subscriber and removes closed subscribers.
    pub fn publish(&self, event: &RuntimeEvent) {
        self.subscribers.lock().retain(|subscriber| offer(subscriber, event));
    }
}

/// Sends an event without blocking. Returns `false` if the subscriber is closed.
fn offer(subscriber: &mpsc::Sender<RuntimeEvent>, event: &RuntimeEvent) -> bool {
    let sent = match subscriber.capacity() {
        0 => return !subscriber.is_closed(),
        1 => subscriber.try_send(RuntimeEvent::Lagged),
        _ => subscriber.try_send(event.clone()),
    };
    !matches!(sent, Err(TrySendError::Closed(_)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ContainerId, TaskKey};

    fn exited(code: i32) -> RuntimeEvent {
        let id = ContainerId { task: TaskKey("t".into()), name: "c".into() };
        RuntimeEvent::Exited { id, exit_code: code, oom_killed: false, at_ms: 0 }
    }

    #[test]
    fn slow_subscriber_receives_one_lagged_event() {
        let hub = EventHub::default();
        let mut slow = hub.subscribe();
        for code in 0..5_000 {
            hub.publish(&exited(code));
        }
        let mut received = Vec::new();
        while let Ok(event) = slow.try_recv() {
            received.push(event);
        }
        assert_eq!(received.len(), EVENTS_MAX + 1);
        assert_eq!(received.last(), Some(&RuntimeEvent::Lagged));
        assert_eq!(received.iter().filter(|event| **event == RuntimeEvent::Lagged).count(), 1);

        hub.publish(&exited(7));
        assert_eq!(
            slow.try_recv().ok(),
            Some(exited(7)),
            "a subscriber that has caught up receives events again"
        );
    }

    #[test]
    fn closed_subscriber_is_removed() {
        let hub = EventHub::default();
        drop(hub.subscribe());
        hub.publish(&exited(1));
        assert!(hub.subscribers.lock().is_empty());
    }
}
