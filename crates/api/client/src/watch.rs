//! A watch that survives failovers.

use crate::channel::{Channel, is_transient};
use crate::control::watch_service_client::WatchServiceClient;
use crate::control::{Change, WatchRequest, WatchResponse};
use crate::masters::Connection;
use std::time::Duration;
use tonic::{Status, Streaming};

/// Masters send a message every five seconds, so a longer silence means that the connection is dead.
const SILENCE_MAX: Duration = Duration::from_secs(20);
/// Delay before a broken stream is opened again.
const REOPEN_DELAY: Duration = Duration::from_millis(100);

/// What a [`Watch`] yields.
#[derive(Debug, Clone, PartialEq)]
pub enum WatchEvent {
    /// The next changes, in order. There are none if the watch has only started or advanced. After a failover, changes
    /// can be repeated.
    Changes(Vec<Change>),
    /// The masters no longer have the next changes. List the resources again, and start a new watch.
    Expired,
}

/// A stream of changes that resumes on another master after a failure.
#[derive(Debug)]
pub struct Watch {
    channel: Channel,
    /// `after_index` advances with each message.
    request: WatchRequest,
    stream: Option<(Streaming<WatchResponse>, Option<Connection>)>,
}

impl Watch {
    /// Creates a watch, which starts with the first call of [`Self::next`].
    #[must_use]
    pub fn new(channel: &Channel, request: WatchRequest) -> Self {
        Self { channel: channel.clone(), request, stream: None }
    }

    /// Returns the log index up to which all changes have been yielded.
    #[must_use]
    pub const fn index(&self) -> u64 {
        self.request.after_index
    }

    /// Waits for the next event. The future can be dropped without losing a change.
    ///
    /// # Errors
    ///
    /// Returns the status if a master refuses the watch, or if none serves it within the retry timeout. The watch can
    /// be continued afterwards.
    pub async fn next(&mut self) -> Result<WatchEvent, Status> {
        loop {
            let (stream, connection) = match &mut self.stream {
                Some(open) => open,
                None => {
                    let response =
                        WatchServiceClient::new(self.channel.clone()).watch(self.request.clone()).await?;
                    let connection = response.extensions().get().cloned();
                    self.stream.insert((response.into_inner(), connection))
                }
            };

            match tokio::time::timeout(SILENCE_MAX, stream.message()).await {
                Ok(Ok(Some(WatchResponse { index, changes, expired: None }))) => {
                    self.request.after_index = index;
                    return Ok(WatchEvent::Changes(changes));
                }
                Ok(Ok(Some(_))) => {
                    self.stream = None;
                    return Ok(WatchEvent::Expired);
                }
                Ok(Err(status)) if crate::error_type(&status).is_some() && !is_transient(&status) => {
                    self.stream = None;
                    return Err(status);
                }
                // Opening the stream again reports a cause that lasts.
                Ok(Ok(None) | Err(_)) | Err(_) => connection.iter().for_each(Connection::mark_failed),
            }

            self.stream = None;
            tokio::time::sleep(REOPEN_DELAY).await;
        }
    }
}
