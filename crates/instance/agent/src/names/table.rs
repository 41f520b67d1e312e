//! Caches service addresses and answers DNS queries from the cache. Performs no I/O.
//!
//! | name, under `barque.internal` | type | answer |
//! |---|---|---|
//! | `SERVICE.CLUSTER` | A | addresses of up to eight randomly chosen tasks |
//! | `SERVICE.CLUSTER` | SRV | all ports of up to eight randomly chosen tasks |
//! | `_PORT._tcp.SERVICE.CLUSTER` | SRV | only the ports of the mapping with this name |
//! | `TASK.SERVICE.CLUSTER` | A | the address of that task; SRV records use these names as targets |
//!
//! A client's short name is answered like `SERVICE.CLUSTER`, if that service exists.

use super::client::Client;
use barque_model::limits;
use barque_proto::agent::v1::{NamedPort, NamedService, NamedServices, ServiceName, TaskAddress};
use rand::Rng;
use rand::seq::IndexedRandom;
use simple_dns::rdata::{A, OPT, RData, SRV};
use simple_dns::{
    CLASS, Label, Name, OPCODE, Packet, PacketFlag, QTYPE, Question, RCODE, ResourceRecord, TYPE,
};
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

/// Labels of the DNS zone, in reverse order.
const ZONE: [&str; 2] = ["internal", "barque"];
/// TTL of every record, in seconds.
const TTL_S: u32 = 1;
/// Maximum number of tasks per answer. This matches AWS Cloud Map and fits in one packet.
pub(super) const TASKS_MAX: usize = 8;
/// Advertised EDNS UDP payload size, set to the value that resolvers commonly use.
const PACKET_BYTES: u16 = 1232;

/// A service that has not been queried for this long is evicted when a new service is added.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);

/// Cluster and service name, in lower case because DNS names are case-insensitive.
pub(super) type ServiceKey = (String, String);

/// The services queried on this host and their cached addresses.
#[derive(Debug, Default)]
pub(super) struct Table {
    services: BTreeMap<ServiceKey, Service>,
}

#[derive(Debug)]
struct Service {
    last_queried_at: Instant,
    state: ServiceState,
}

#[derive(Debug)]
enum ServiceState {
    /// No master has sent this service yet.
    Pending,
    /// The service does not exist.
    NotFound,
    /// The service's tasks, by task ID.
    Tasks(BTreeMap<String, TaskAddress>),
}

/// The outcome of handling a DNS query.
#[derive(Debug)]
pub(super) enum Reply<'a> {
    /// The response to send.
    Answer(Packet<'a>),
    /// Cache miss: the service must first be fetched from a master.
    CacheMiss(ServiceKey),
    /// The packet is not a query for a name in this zone.
    OutOfZone,
}

/// The result of a name lookup.
enum Lookup<'a> {
    /// Answer records and additional records.
    Records(Vec<ResourceRecord<'a>>, Vec<ResourceRecord<'a>>),
    /// The name does not exist (NXDOMAIN).
    NoSuchName,
}

impl Lookup<'_> {
    /// The name exists but has no records of the requested type.
    const NO_RECORDS: Self = Self::Records(Vec::new(), Vec::new());
}

impl Table {
    /// Records a query for a service. Returns `true` if the service is new, so the subscription on the master
    /// must be updated.
    pub(super) fn record_query(&mut self, service: &ServiceKey, now: Instant) -> bool {
        if let Some(entry) = self.services.get_mut(service) {
            entry.last_queried_at = now;
            return false;
        }
        self.services.retain(|(_, name), entry| {
            // Connections to etcd last for months, and must be reopened even while the masters are down.
            let is_managed = name.starts_with(barque_model::managed::NAME_PREFIX)
                && matches!(entry.state, ServiceState::Tasks(_));
            is_managed || now.saturating_duration_since(entry.last_queried_at) < IDLE_TIMEOUT
        });
        // Evict the least recently queried service, so that a container querying random names does not
        // displace names in active use.
        if self.services.len() >= limits::NAMED_SERVICES_MAX
            && let Some((oldest, _)) = self.services.iter().min_by_key(|(_, entry)| entry.last_queried_at)
        {
            let oldest = oldest.clone();
            self.services.remove(&oldest);
        }
        self.services.insert(service.clone(), Service { last_queried_at: now, state: ServiceState::Pending });
        true
    }

    /// Returns the services to subscribe to.
    pub(super) fn subscriptions(&self) -> Vec<ServiceName> {
        let names = self.services.keys().cloned();
        names.map(|(cluster, name)| ServiceName { cluster, name }).collect()
    }

    /// Returns whether a master has sent the state of the service.
    pub(super) fn is_cached(&self, service: &ServiceKey) -> bool {
        self.services.get(service).is_some_and(|service| !matches!(service.state, ServiceState::Pending))
    }

    /// Returns the cached services.
    pub(super) fn snapshot(&self) -> NamedServices {
        let services = self.services.iter().filter_map(|((cluster, name), service)| {
            let named =
                NamedService { cluster: cluster.clone(), name: name.clone(), ..NamedService::default() };
            match &service.state {
                ServiceState::Pending => None,
                ServiceState::NotFound => Some(NamedService { is_gone: true, ..named }),
                ServiceState::Tasks(tasks) => {
                    Some(NamedService { tasks: tasks.values().cloned().collect(), ..named })
                }
            }
        });
        NamedServices { services: services.collect() }
    }

    /// Returns a table with the services of a [snapshot](Self::snapshot).
    pub(super) fn restore(snapshot: NamedServices, now: Instant) -> Self {
        let mut table = Self::default();
        for service in &snapshot.services {
            table.record_query(&(service.cluster.clone(), service.name.clone()), now);
        }

        table.apply_update(snapshot);
        table
    }

    /// Applies an update from a master.
    pub(super) fn apply_update(&mut self, update: NamedServices) {
        for update in update.services {
            // The service may have been evicted in the meantime.
            let Some(service) = self.services.get_mut(&(update.cluster, update.name)) else { continue };
            let tasks = update.tasks.into_iter().map(|task| (task.task.clone(), task));
            if update.is_gone {
                service.state = ServiceState::NotFound;
            } else if let (ServiceState::Tasks(cached), true) = (&mut service.state, update.is_delta) {
                for id in &update.left {
                    cached.remove(id);
                }
                cached.extend(tasks);
            } else {
                service.state = ServiceState::Tasks(tasks.collect());
            }
        }
    }

    /// Handles a DNS query.
    pub(super) fn reply<'a>(
        &mut self,
        packet: &Packet<'a>,
        client: &Client,
        now: Instant,
        rng: &mut impl Rng,
    ) -> Reply<'a> {
        let Some(question) = question_of(packet) else { return Reply::OutOfZone };
        let short = client.service_named(&name_of(question)).map(|(cluster, service)| vec![cluster, service]);
        let in_zone = labels(&question.qname);
        let is_in_zone = in_zone.is_some();
        let Some(labels) = short.or(in_zone) else { return Reply::OutOfZone };
        if let [cluster, service, ..] = labels.as_slice() {
            let service = (cluster.clone(), service.clone());
            if !self.is_cached(&service) {
                return Reply::CacheMiss(service);
            }
            self.record_query(&service, now);
        }
        let mut answer = response_to(packet, question);
        match self.find(question, &labels, client, rng) {
            Lookup::Records(answers, additional) => {
                answer.answers = answers;
                answer.additional_records = additional;
            }
            Lookup::NoSuchName if !is_in_zone => return Reply::OutOfZone,
            Lookup::NoSuchName => *answer.rcode_mut() = RCODE::NameError,
        }
        Reply::Answer(answer)
    }

    /// Looks up a name whose labels are given in reverse order.
    fn find<'a>(
        &self,
        question: &Question<'a>,
        labels: &[String],
        client: &Client,
        rng: &mut impl Rng,
    ) -> Lookup<'a> {
        // The zone and every cluster name exist, because service names may exist under them.
        let [cluster, service, subdomain @ ..] = labels else { return Lookup::NO_RECORDS };
        let state = self.services.get(&(cluster.clone(), service.clone())).map(|service| &service.state);
        let Some(ServiceState::Tasks(tasks)) = state else { return Lookup::NoSuchName };
        let tasks: Vec<ReachableTask<'_>> =
            tasks.values().filter_map(|task| ReachableTask::new(task, client)).collect();
        let selected: Vec<&ReachableTask<'_>> = tasks.choose_multiple(rng, TASKS_MAX).collect();
        let name = [service.as_str(), cluster.as_str()];
        match (subdomain, question.qtype) {
            ([], QTYPE::TYPE(TYPE::A)) => {
                // Several tasks may share their host's address.
                let addresses: BTreeSet<Ipv4Addr> = selected.iter().map(|task| task.address).collect();
                let records = addresses.into_iter().map(|ip| address(&question.qname, ip)).collect();
                Lookup::Records(records, Vec::new())
            }
            ([], QTYPE::TYPE(TYPE::SRV)) => ports(question, &selected, name, |_| true),
            ([], _) => Lookup::NO_RECORDS,
            ([protocol, port], kind) if protocol == "_tcp" || protocol == "_udp" => {
                let Some(port_name) = port.strip_prefix('_') else { return Lookup::NoSuchName };
                let port_filter = |port: &NamedPort| {
                    port.is_udp == (protocol == "_udp") && port.name.eq_ignore_ascii_case(port_name)
                };
                if kind != QTYPE::TYPE(TYPE::SRV) {
                    return Lookup::NO_RECORDS;
                }
                ports(question, &selected, name, port_filter)
            }
            ([task], kind) => match tasks.iter().find(|state| state.task.task == *task) {
                Some(task) if kind == QTYPE::TYPE(TYPE::A) => {
                    Lookup::Records(vec![address(&question.qname, task.address)], Vec::new())
                }
                Some(_) => Lookup::NO_RECORDS,
                None => Lookup::NoSuchName,
            },
            _ => Lookup::NoSuchName,
        }
    }
}

/// Returns the question of a standard query, or `None` for any other packet.
pub(super) fn question_of<'a, 'p>(packet: &'a Packet<'p>) -> Option<&'a Question<'p>> {
    let [question] = packet.questions.as_slice() else { return None };
    (packet.opcode() == OPCODE::StandardQuery && !packet.has_flags(PacketFlag::RESPONSE)).then_some(question)
}

/// Returns the queried name, in lower case.
pub(super) fn name_of(question: &Question<'_>) -> String {
    let labels: Vec<_> = question.qname.as_bytes().map(String::from_utf8_lossy).collect();
    labels.join(".").to_ascii_lowercase()
}

/// Returns an authoritative response without records.
pub(super) fn response_to<'a>(packet: &Packet<'a>, question: &Question<'a>) -> Packet<'a> {
    let mut answer = Packet::new_reply(packet.id());
    answer.set_flags(PacketFlag::AUTHORITATIVE_ANSWER | PacketFlag::RECURSION_AVAILABLE);
    if packet.has_flags(PacketFlag::RECURSION_DESIRED) {
        answer.set_flags(PacketFlag::RECURSION_DESIRED);
    }
    if packet.opt().is_some() {
        let edns = OPT { opt_codes: Vec::new(), udp_packet_size: PACKET_BYTES, version: 0 };
        *answer.opt_mut() = Some(edns);
    }
    answer.questions.push(question.clone());
    answer
}

/// Returns the labels that precede the zone, in lower case and reverse order, or `None` if the name is
/// outside the zone.
fn labels(name: &Name<'_>) -> Option<Vec<String>> {
    let label = |label: &[u8]| String::from_utf8_lossy(label).to_ascii_lowercase();
    let mut labels: Vec<String> = name.as_bytes().map(label).collect();
    labels.reverse();
    labels.starts_with(&ZONE.map(str::to_owned)).then(|| labels.split_off(ZONE.len()))
}

/// A task and the address at which the client can reach it.
struct ReachableTask<'a> {
    task: &'a TaskAddress,
    address: Ipv4Addr,
}

impl<'a> ReachableTask<'a> {
    /// Returns `None` for a task in another VPC, whose address would denote a different task in the client's.
    fn new(task: &'a TaskAddress, client: &Client) -> Option<Self> {
        let is_visible = task.vpc.is_empty() || client.vpc.as_ref() == Some(&task.vpc);
        let address = client.address(task.address).filter(|_| is_visible)?;
        Some(Self { task, address })
    }
}

fn address<'a>(name: &Name<'a>, address: Ipv4Addr) -> ResourceRecord<'a> {
    ResourceRecord::new(name.clone(), CLASS::IN, TTL_S, RData::A(A { address: address.to_bits() }))
}

/// Builds SRV records for the tasks' ports. Each task has its own target name, with an additional A record.
fn ports<'a>(
    question: &Question<'a>,
    tasks: &[&ReachableTask<'_>],
    service: [&str; 2],
    port_filter: impl Fn(&NamedPort) -> bool,
) -> Lookup<'a> {
    let mut answers = Vec::new();
    let mut addresses = Vec::new();
    for ReachableTask { task, address: ip } in tasks {
        let labels = [task.task.as_str()].into_iter().chain(service).chain(ZONE.into_iter().rev());
        // The labels come from a valid query name, except for the task ID, which is shorter than the label
        // limit.
        let labels: Vec<Label<'a>> =
            labels.map(|label| Label::new_unchecked(label.as_bytes().to_vec())).collect();
        let name = Name::new_with_labels(&labels);
        let matching_ports = task.ports.iter().filter(|port| port_filter(port));
        let numbers: Vec<u16> = matching_ports.filter_map(|port| u16::try_from(port.number).ok()).collect();
        addresses.extend((!numbers.is_empty()).then(|| address(&name, *ip)));
        answers.extend(numbers.into_iter().map(|port| {
            let service = SRV { priority: 0, weight: 1, port, target: name.clone() };
            ResourceRecord::new(question.qname.clone(), CLASS::IN, TTL_S, RData::SRV(service))
        }));
    }
    Lookup::Records(answers, addresses)
}

#[cfg(test)]
mod tests;
