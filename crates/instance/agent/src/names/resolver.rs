//! Decides which source answers a query.

use super::client::Client;
use super::relay::{self, Transport};
use super::table::{Reply, ServiceKey};
use super::zones::Query;
use super::{LOOKUP_TIMEOUT, Names, addresses};
use barque_model::TaskId;
use futures::future::OptionFuture;
use simple_dns::{Packet, PacketFlag, RCODE};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

/// The UDP payload size that every DNS client accepts, in bytes.
const PACKET_BYTES: u16 = 512;

/// The state needed to answer queries on one set of sockets.
#[derive(Clone)]
pub(super) struct Resolver {
    pub(super) names: Arc<Names>,
    pub(super) origin: Origin,
}

/// Where the queries on a set of sockets come from.
#[derive(Clone, Copy)]
pub(super) enum Origin {
    /// A container, which reaches the host at `host_address`.
    Container { task: Option<TaskId>, host_address: Option<Ipv4Addr> },
    /// Anyone who can reach the host.
    External,
}

/// The result of looking up a query without waiting.
pub(super) enum Lookup {
    /// The response. It is empty if the query gets none.
    Answer(Vec<u8>),
    /// The task has just started, and its zones or its Service Connect listeners are not ready.
    Early,
    /// The service must first be fetched from a master.
    Unresolved(ServiceKey),
    /// The query must be forwarded to the host's resolvers.
    Forward,
}

impl Resolver {
    /// Resolves a query, consulting a master or the host's resolvers if needed.
    pub(super) async fn answer(&self, question: &[u8], transport: Transport) -> Option<Vec<u8>> {
        let ready = tokio::time::timeout(LOOKUP_TIMEOUT, self.lookup_when_ready(question, transport)).await;
        let mut outcome = ready.unwrap_or_else(|_| self.lookup(question, transport, false));
        if let Lookup::Unresolved(service) = &outcome {
            self.names.wait_for_service(service).await;
            outcome = self.lookup(question, transport, false);
        }
        let failure = || error_response(&Packet::parse(question).ok()?, RCODE::ServerFailure);
        match outcome {
            Lookup::Answer(answer) => Some(answer).filter(|answer| !answer.is_empty()),
            Lookup::Early | Lookup::Unresolved(_) => failure(),
            Lookup::Forward => relay::forward(question, transport).await.or_else(failure),
        }
    }

    async fn lookup_when_ready(&self, question: &[u8], transport: Transport) -> Lookup {
        let mut updates = self.names.updates.subscribe();
        let mut tasks = self.names.views.subscribe();
        let mut proxy = self.names.proxy.clone();
        loop {
            let outcome = self.lookup(question, transport, true);
            if !matches!(outcome, Lookup::Early) {
                return outcome;
            }
            tokio::select! {
                _ = updates.changed() => {}
                _ = tasks.changed() => {}
                Some(Ok(())) = OptionFuture::from(proxy.as_mut().map(|status| status.changed())) => {}
            }
        }
    }

    /// Looks up a query. Only if `may_wait` is set, the result can be [`Lookup::Early`].
    pub(super) fn lookup(&self, question: &[u8], transport: Transport, may_wait: bool) -> Lookup {
        let packet = Packet::parse(question).ok();
        let Origin::Container { task, host_address } = self.origin else {
            return Lookup::Answer(
                packet.and_then(|it| self.answer_external(&it, transport)).unwrap_or_default(),
            );
        };
        let Some(packet) = packet else { return Lookup::Forward };
        let known = task.and_then(|task| self.names.client(task));
        let is_known = known.is_some();
        let client = Client { host_address, ..known.unwrap_or_default() };
        let zones = self.names.zones.read();
        let Some(query) = Query::new(&zones, &client, &packet) else { return Lookup::Forward };
        let lacks_zone = self.names.expects_zones.load(Ordering::Relaxed)
            && client.zones().any(|id| !zones.zones.contains_key(id));
        let is_early = |task| !is_known || lacks_zone || (query.is_alias() && !self.has_listeners(task));
        if may_wait && task.is_some_and(is_early) {
            return Lookup::Early;
        }
        let built_in = || self.names.table.lock().reply(&packet, &client, Instant::now(), &mut rand::rng());
        let of_address = || addresses::answer(&packet, client.network?, &self.names.region());
        let answer = match query.answer(&mut rand::rng()).map_or_else(built_in, Reply::Answer) {
            Reply::Answer(answer) => Some(answer),
            Reply::CacheMiss(service) => return Lookup::Unresolved(service),
            Reply::OutOfZone => of_address().or_else(|| query.denial()),
        };
        answer
            .and_then(|answer| encode_response(&packet, answer, transport))
            .map_or(Lookup::Forward, Lookup::Answer)
    }

    /// Returns whether the proxy accepts a task's Service Connect traffic, or never will.
    fn has_listeners(&self, task: TaskId) -> bool {
        self.names.proxy.as_ref().is_none_or(|status| {
            status.borrow().nodes.get(&format!("task/{task}")).is_some_and(|node| node.errors.is_empty())
        })
    }

    /// Answers authoritatively for load balancers, and refuses all other names. Anything but a query is dropped,
    /// so that two servers cannot be made to respond to each other.
    fn answer_external(&self, packet: &Packet<'_>, transport: Transport) -> Option<Vec<u8>> {
        let zones = self.names.zones.read();
        let client = Client {
            is_external: true,
            unreachable: Arc::clone(&self.names.unreachable.read()),
            ..Client::default()
        };
        let query = Query::new(&zones, &client, packet)?;
        let Some(mut answer) = query.answer(&mut rand::rng()).or_else(|| query.denial()) else {
            return error_response(packet, RCODE::Refused);
        };
        answer.remove_flags(PacketFlag::RECURSION_AVAILABLE);
        encode_response(packet, answer, transport)
    }
}

/// Encodes a response. One that is too large for UDP is marked as truncated, so that the client retries over
/// TCP.
fn encode_response(question: &Packet<'_>, mut answer: Packet<'_>, transport: Transport) -> Option<Vec<u8>> {
    let bytes = answer.build_bytes_vec_compressed().ok()?;
    let size_max = question.opt().map_or(PACKET_BYTES, |opt| opt.udp_packet_size.max(PACKET_BYTES));
    if matches!(transport, Transport::Tcp) || bytes.len() <= size_max.into() {
        return Some(bytes);
    }
    answer.answers.clear();
    answer.additional_records.clear();
    answer.set_flags(PacketFlag::TRUNCATION);
    answer.build_bytes_vec_compressed().ok()
}

/// Builds a response without records, so that the client can try another server immediately.
fn error_response(question: &Packet<'_>, code: RCODE) -> Option<Vec<u8>> {
    let mut answer = Packet::new_reply(question.id());
    *answer.rcode_mut() = code;
    answer.questions.clone_from(&question.questions);
    answer.build_bytes_vec_compressed().ok()
}
