//! WebSockets after their handshake.

use crate::exchange::Exchange;
use crate::group::Target;
use crate::upstream::http1;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use std::sync::atomic::Ordering::Relaxed;
use tokio::io::{AsyncReadExt as _, copy_bidirectional, join, split};
use tokio_util::io::InspectReader;

/// An upgraded connection, which is in flight until either side closes it or its target is removed.
pub(super) struct Tunnel {
    pub(super) client: OnUpgrade,
    pub(super) target: http1::Connection,
    pub(super) exchange: Exchange,
}

impl Tunnel {
    pub(super) async fn run(self) {
        let Self { client, target, mut exchange } = self;
        let (Ok(client), Some(lease)) = (client.await, &exchange.lease) else { return };
        exchange.connection.activity.is_tunnel.store(true, Relaxed);
        let (reader, writer) = split(target.stream);
        let reader = target.unread.as_ref().chain(reader);
        let mut target =
            join(InspectReader::new(reader, |read| exchange.sent_bytes += read.len() as u64), writer);
        let mut client =
            InspectReader::new(TokioIo::new(client), |read| exchange.received_bytes += read.len() as u64);
        tokio::select! {
            _ = copy_bidirectional(&mut client, &mut target) => {}
            () = lease.target.wait_until(Target::is_removed) => {}
        }
    }
}
