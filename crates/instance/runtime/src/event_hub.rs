//! Hands the events of one runtime to everybody who listens, without ever waiting for a slow listener.

use parking_lot::Mutex;
use tokio::sync::mpsc::{self, error::TrySendError};

use crate::RuntimeEvent;

/// Events that a listener may leave unread before it is told that it lags. A whole machine's worth of containers
/// ending at once fits.
const EVENTS_MAX: usize = 1024;

/// The listeners of one runtime.
///
/// The last free place of a listener's queue is kept for [`RuntimeEvent::Lagged`]: whatever is dropped after it
/// happened before the listener gets to read it, and so before the listener reads the list again.
#[derive(Debug, Default)]
pub struct EventHub {
    listeners: Mutex<Vec<mpsc::Sender<RuntimeEvent>>>,
}

impl EventHub {
    /// Adds a listener for the events from now on.
    pub fn subscribe(&self) -> mpsc::Receiver<RuntimeEvent> {
        let (sender, receiver) = mpsc::channel(EVENTS_MAX + 1);
        self.listeners.lock().push(sender);
        receiver
    }

    /// Tells every listener; those that are gone are forgotten.
    pub fn publish(&self, event: &RuntimeEvent) {
        self.listeners.lock().retain(|listener| offer(listener, event));
    }
}

/// False if the listener is gone.
fn offer(listener: &mpsc::Sender<RuntimeEvent>, event: &RuntimeEvent) -> bool {
    let sent = match listener.capacity() {
        0 => return !listener.is_closed(),
        1 => listener.try_send(RuntimeEvent::Lagged),
        _ => listener.try_send(event.clone()),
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
    fn a_listener_that_does_not_read_is_told_once_that_it_lags() {
        let hub = EventHub::default();
        let mut slow = hub.subscribe();
        for code in 0..5_000 {
            hub.publish(&exited(code));
        }
        let mut got = Vec::new();
        while let Ok(event) = slow.try_recv() {
            got.push(event);
        }
        assert_eq!(got.len(), EVENTS_MAX + 1);
        assert_eq!(got.last(), Some(&RuntimeEvent::Lagged));
        assert_eq!(got.iter().filter(|event| **event == RuntimeEvent::Lagged).count(), 1);

        hub.publish(&exited(7));
        assert_eq!(slow.try_recv().ok(), Some(exited(7)), "who has caught up gets events again");
    }

    #[test]
    fn a_listener_that_is_gone_is_forgotten() {
        let hub = EventHub::default();
        drop(hub.subscribe());
        hub.publish(&exited(1));
        assert!(hub.listeners.lock().is_empty());
    }
}
