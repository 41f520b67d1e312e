//! Services and where they are, and what is answered to who asks for them. Pure.
//!
//! | name, below `barque.internal` | kind | answer |
//! |---|---|---|
//! | `SERVICE.CLUSTER` | A | addresses of its tasks: at most eight, others each time |
//! | `SERVICE.CLUSTER` | SRV | the same with all ports |
//! | `_PORT._tcp.SERVICE.CLUSTER` | SRV | only the ports of the mapping with this name |
//! | `TASK.SERVICE.CLUSTER` | A | that task alone; SRV answers name tasks so |

use barque_model::limits;
use barque_proto::agent::v1::{NamedPort, NamedServices, ServiceName, TaskAddress};
use rand::Rng;
use rand::seq::IndexedRandom;
use simple_dns::rdata::{A, OPT, RData, SRV};
use simple_dns::{
    CLASS, Label, Name, OPCODE, Packet, PacketFlag, QTYPE, Question, RCODE, ResourceRecord, TYPE,
};
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

/// Where our names begin, from their end.
const ZONE: [&str; 2] = ["internal", "barque"];
/// How long anybody may rely on an answer.
const TTL_S: u32 = 1;
/// Tasks in one answer: as many as AWS Cloud Map gives, and as fit into a packet.
const TASKS_MAX: usize = 8;
/// What our own packets may have, as resolvers agree.
const PACKET_BYTES: u16 = 1232;

/// A service that nobody has asked for so long is forgotten when another one is asked for.
const KEPT_FOR: Duration = Duration::from_secs(600);

/// Cluster and service, in small letters: names are asked for in any.
pub(super) type ServiceKey = (String, String);

/// The services that are asked for here, and what is known of them.
#[derive(Debug, Default)]
pub(super) struct Table {
    services: BTreeMap<ServiceKey, Service>,
}

#[derive(Debug)]
struct Service {
    asked_at: Instant,
    known: Known,
}

#[derive(Debug)]
enum Known {
    /// No master has told of it yet.
    Nothing,
    /// There is none.
    Gone,
    /// Its tasks by their ids.
    Tasks(BTreeMap<String, TaskAddress>),
}

/// What is said to a question.
#[derive(Debug)]
pub(super) enum Reply<'a> {
    /// This.
    Answer(Packet<'a>),
    /// Nothing yet: a master has to tell of this service first.
    Unheard(ServiceKey),
    /// Nothing: it is for other names than ours.
    Foreign,
}

/// What there is for a question.
enum Found<'a> {
    /// These records, and what goes with them.
    Records(Vec<ResourceRecord<'a>>, Vec<ResourceRecord<'a>>),
    /// No such name.
    Nothing,
}

impl Found<'_> {
    /// There is such a name, but nothing of this kind.
    const NO_RECORDS: Self = Self::Records(Vec::new(), Vec::new());
}

impl Table {
    /// Somebody asks for a service. Answers whether masters have to hear of that.
    pub(super) fn ask_for(&mut self, service: &ServiceKey, now: Instant) -> bool {
        if let Some(known) = self.services.get_mut(service) {
            known.asked_at = now;
            return false;
        }
        self.services.retain(|_, known| now.saturating_duration_since(known.asked_at) < KEPT_FOR);
        // A container that asks for whatever comes to its mind takes no name from those that know what they want.
        if self.services.len() >= limits::NAMED_SERVICES_MAX
            && let Some((oldest, _)) = self.services.iter().min_by_key(|(_, known)| known.asked_at)
        {
            let oldest = oldest.clone();
            self.services.remove(&oldest);
        }
        self.services.insert(service.clone(), Service { asked_at: now, known: Known::Nothing });
        true
    }

    /// The services that masters have to tell of.
    pub(super) fn asked_for(&self) -> Vec<ServiceName> {
        let names = self.services.keys().cloned();
        names.map(|(cluster, name)| ServiceName { cluster, name }).collect()
    }

    /// Whether a master has told of a service.
    pub(super) fn knows(&self, service: &ServiceKey) -> bool {
        self.services.get(service).is_some_and(|service| !matches!(service.known, Known::Nothing))
    }

    /// Takes in what a master says.
    pub(super) fn learn(&mut self, told: NamedServices) {
        for told in told.services {
            // It may have been forgotten meanwhile.
            let Some(service) = self.services.get_mut(&(told.cluster, told.name)) else { continue };
            let tasks = told.tasks.into_iter().map(|task| (task.task.clone(), task));
            if told.is_gone {
                service.known = Known::Gone;
            } else if let (Known::Tasks(known), true) = (&mut service.known, told.is_change) {
                for id in &told.left {
                    known.remove(id);
                }
                known.extend(tasks);
            } else {
                service.known = Known::Tasks(tasks.collect());
            }
        }
    }

    /// What is said to a question. Who asks reaches this machine at `machine`.
    pub(super) fn reply<'a>(
        &mut self,
        packet: &Packet<'a>,
        machine: Option<Ipv4Addr>,
        now: Instant,
        rng: &mut impl Rng,
    ) -> Reply<'a> {
        let [question] = packet.questions.as_slice() else { return Reply::Foreign };
        let is_question = packet.opcode() == OPCODE::StandardQuery && !packet.has_flags(PacketFlag::RESPONSE);
        let Some(labels) = labels(&question.qname).filter(|_| is_question) else { return Reply::Foreign };
        if let [cluster, service, ..] = labels.as_slice() {
            let service = (cluster.clone(), service.clone());
            if !self.knows(&service) {
                return Reply::Unheard(service);
            }
            self.ask_for(&service, now);
        }
        let mut answer = Packet::new_reply(packet.id());
        answer.set_flags(PacketFlag::AUTHORITATIVE_ANSWER | PacketFlag::RECURSION_AVAILABLE);
        if packet.has_flags(PacketFlag::RECURSION_DESIRED) {
            answer.set_flags(PacketFlag::RECURSION_DESIRED);
        }
        if packet.opt().is_some() {
            let ours = OPT { opt_codes: Vec::new(), udp_packet_size: PACKET_BYTES, version: 0 };
            *answer.opt_mut() = Some(ours);
        }
        match self.find(question, &labels, machine, rng) {
            Found::Records(answers, more) => {
                answer.answers = answers;
                answer.additional_records = more;
            }
            Found::Nothing => *answer.rcode_mut() = RCODE::NameError,
        }
        answer.questions.push(question.clone());
        Reply::Answer(answer)
    }

    /// Looks a name up; its labels are given from the end.
    fn find<'a>(
        &self,
        question: &Question<'a>,
        labels: &[String],
        machine: Option<Ipv4Addr>,
        rng: &mut impl Rng,
    ) -> Found<'a> {
        // Names of services may be below that of any cluster.
        let [cluster, service, more @ ..] = labels else { return Found::NO_RECORDS };
        let known = self.services.get(&(cluster.clone(), service.clone())).map(|service| &service.known);
        let Some(Known::Tasks(tasks)) = known else { return Found::Nothing };
        let tasks: Vec<Reached<'_>> = tasks.values().filter_map(|task| Reached::of(task, machine)).collect();
        let some: Vec<&Reached<'_>> = tasks.choose_multiple(rng, TASKS_MAX).collect();
        let name = [service.as_str(), cluster.as_str()];
        match (more, question.qtype) {
            ([], QTYPE::TYPE(TYPE::A)) => {
                // Several tasks may share the address of their machine.
                let addresses: BTreeSet<Ipv4Addr> = some.iter().map(|task| task.address).collect();
                let records = addresses.into_iter().map(|at| address(&question.qname, at)).collect();
                Found::Records(records, Vec::new())
            }
            ([], QTYPE::TYPE(TYPE::SRV)) => ports(question, &some, name, |_| true),
            ([], _) => Found::NO_RECORDS,
            ([protocol, port], kind) if protocol == "_tcp" || protocol == "_udp" => {
                let Some(wanted) = port.strip_prefix('_') else { return Found::Nothing };
                let is_wanted = |port: &NamedPort| {
                    port.is_udp == (protocol == "_udp") && port.name.eq_ignore_ascii_case(wanted)
                };
                if kind != QTYPE::TYPE(TYPE::SRV) {
                    return Found::NO_RECORDS;
                }
                ports(question, &some, name, is_wanted)
            }
            ([task], kind) => match tasks.iter().find(|known| known.task.task == *task) {
                Some(task) if kind == QTYPE::TYPE(TYPE::A) => {
                    Found::Records(vec![address(&question.qname, task.address)], Vec::new())
                }
                Some(_) => Found::NO_RECORDS,
                None => Found::Nothing,
            },
            _ => Found::Nothing,
        }
    }
}

/// The labels of a name before our zone, in small letters and from the end; `None` if it is in another.
fn labels(name: &Name<'_>) -> Option<Vec<String>> {
    let label = |label: &[u8]| String::from_utf8_lossy(label).to_ascii_lowercase();
    let mut labels: Vec<String> = name.as_bytes().map(label).collect();
    labels.reverse();
    labels.starts_with(&ZONE.map(str::to_owned)).then(|| labels.split_off(ZONE.len()))
}

/// A task with its address as who asks has to use it.
struct Reached<'a> {
    task: &'a TaskAddress,
    address: Ipv4Addr,
}

impl<'a> Reached<'a> {
    fn of(task: &'a TaskAddress, machine: Option<Ipv4Addr>) -> Option<Self> {
        let told = Ipv4Addr::from_bits(task.address);
        let address = if told.is_unspecified() { machine? } else { told };
        Some(Self { task, address })
    }
}

fn address<'a>(name: &Name<'a>, address: Ipv4Addr) -> ResourceRecord<'a> {
    ResourceRecord::new(name.clone(), CLASS::IN, TTL_S, RData::A(A { address: address.to_bits() }))
}

/// The ports of tasks, each task by a name of its own, with its address beside.
fn ports<'a>(
    question: &Question<'a>,
    tasks: &[&Reached<'_>],
    service: [&str; 2],
    is_wanted: impl Fn(&NamedPort) -> bool,
) -> Found<'a> {
    let (mut answers, mut addresses) = (Vec::new(), Vec::new());
    for Reached { task, address: at } in tasks {
        let labels = [task.task.as_str()].into_iter().chain(service).chain(ZONE.into_iter().rev());
        // They came in a name, but for the id of the task, which is shorter than a label may be.
        let labels: Vec<Label<'a>> =
            labels.map(|label| Label::new_unchecked(label.as_bytes().to_vec())).collect();
        let name = Name::new_with_labels(&labels);
        let wanted = task.ports.iter().filter(|port| is_wanted(port));
        let numbers: Vec<u16> = wanted.filter_map(|port| u16::try_from(port.number).ok()).collect();
        addresses.extend((!numbers.is_empty()).then(|| address(&name, *at)));
        answers.extend(numbers.into_iter().map(|port| {
            let service = SRV { priority: 0, weight: 1, port, target: name.clone() };
            ResourceRecord::new(question.qname.clone(), CLASS::IN, TTL_S, RData::SRV(service))
        }));
    }
    Found::Records(answers, addresses)
}

#[cfg(test)]
mod tests;
