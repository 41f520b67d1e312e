//! Answers DNS queries from the zones that masters send. Performs no I/O.
//!
//! | name | type | answer |
//! |---|---|---|
//! | `SERVICE.NAMESPACE` | A, SRV | up to eight healthy instances, or one if the service is `WEIGHTED` |
//! | `INSTANCE.SERVICE.NAMESPACE` | A | the address of that instance; SRV records use these names as targets |
//! | a load balancer's name | A, AAAA | its nodes |
//! | `HASH.acm.elb.DOMAIN` | TXT | the DNS-01 challenges of a certificate's name |
//! | a Service Connect alias | A | the loopback address at which the proxy listens in the task |

mod sync;

pub(crate) use sync::ZoneSync;

use super::client::Client;
use super::table::{TASKS_MAX, response_to};
use barque_proxy_api::dns::{Endpoint, PUBLIC_ZONE, RecordSet, Zones};
use rand::Rng;
use rand::seq::{IndexedRandom, SliceRandom};
use simple_dns::rdata::{A, AAAA, RData, SOA, SRV, TXT};
use simple_dns::{CLASS, Name, Packet, QTYPE, Question, RCODE, ResourceRecord, TYPE};
use std::collections::BTreeSet;
use std::net::Ipv4Addr;

const NAME_LENGTH_MAX: usize = 253;
/// A challenge replaces the masters' own probe within seconds.
const TXT_TTL_S: u32 = 1;

/// A query and the zones that its sender sees.
pub(super) struct Query<'a, 'p> {
    zones: &'a Zones,
    client: &'a Client,
    packet: &'a Packet<'p>,
    question: &'a Question<'p>,
    /// The queried name, in lower case.
    name: String,
}

/// An endpoint that the client can reach: its ID, its address and the endpoint.
type Reachable<'a> = (&'a str, Ipv4Addr, &'a Endpoint);

impl<'a, 'p> Query<'a, 'p> {
    /// Returns `None` unless the packet is a standard query with one question.
    pub(super) fn new(zones: &'a Zones, client: &'a Client, packet: &'a Packet<'p>) -> Option<Self> {
        let question = super::table::question_of(packet)?;
        Some(Self { zones, client, packet, question, name: super::table::name_of(question) })
    }

    /// Returns whether the name is a Service Connect alias.
    pub(super) fn is_alias(&self) -> bool {
        self.client.namespace.as_ref().is_some_and(|zone| self.records(zone, &self.name).is_some())
    }

    /// Returns the response if a zone has the name.
    pub(super) fn answer(&self, rng: &mut impl Rng) -> Option<Packet<'p>> {
        let mut found = None;
        for zone in self.client.zones() {
            let Some(records) = self.records(zone, &self.name) else { continue };
            let endpoints = self.reachable(zone, records);
            let is_final = !endpoints.is_empty();
            found = Some((records, endpoints));
            if is_final {
                break;
            }
        }
        let mut response = response_to(self.packet, self.question);
        match found {
            Some((records, endpoints)) => {
                self.fill(&mut response, records, &select(records, endpoints, self.client, rng))
            }
            None => {
                let (address, ttl_s) = self.instance()?;
                response
                    .answers
                    .extend(self.asks(TYPE::A).then(|| a(self.question.qname.clone(), ttl_s, address)));
            }
        }
        if response.answers.is_empty() {
            response.name_servers.extend(self.authority());
        }
        Some(response)
    }

    /// Returns the negative response if the name is in the domain of a namespace or of the load balancers.
    pub(super) fn denial(&self) -> Option<Packet<'p>> {
        let mut response = response_to(self.packet, self.question);
        response.name_servers.push(self.authority()?);
        // A name with descendants exists. Resolvers that minimize their queries rely on this.
        let suffix = format!(".{}", self.name);
        let mut names =
            self.client.zones().filter_map(|id| self.zones.zones.get(id)).flat_map(|it| it.names.keys());
        if !names.any(|name| name.ends_with(&suffix)) {
            *response.rcode_mut() = RCODE::NameError;
        }
        Some(response)
    }

    fn asks(&self, kind: TYPE) -> bool {
        self.question.qtype == QTYPE::TYPE(kind)
    }

    fn records(&self, zone: &str, name: &str) -> Option<&'a RecordSet> {
        self.zones.zones.get(zone)?.names.get(name)
    }

    /// Returns each way to split the name at a dot.
    fn splits(&self) -> impl Iterator<Item = (&str, &str)> {
        self.name.match_indices('.').map(|(at, _)| (&self.name[..at], &self.name[at + 1..]))
    }

    fn reachable(&self, zone: &str, records: &'a RecordSet) -> Vec<Reachable<'a>> {
        // A container's loopback is not that of the host, on which `barque dev` runs load balancers.
        let excludes_loopback = zone == PUBLIC_ZONE && !self.client.is_external;
        let reach = |(id, endpoint): (&'a String, &'a Endpoint)| {
            let address =
                self.client.address(endpoint.address).filter(|it| !(excludes_loopback && it.is_loopback()));
            Some((id.as_str(), address?, endpoint))
        };
        // Tasks have no IPv6 addresses, so only outside resolvers get any.
        let has_type = |(_, it): &(_, &Endpoint)| {
            !self.asks(TYPE::AAAA) || self.client.is_external && ipv6_address(it).is_some()
        };
        records.endpoints.iter().filter(has_type).filter_map(reach).collect()
    }

    fn fill(&self, response: &mut Packet<'p>, records: &RecordSet, selected: &[Reachable<'_>]) {
        let owner = || self.question.qname.clone();
        if let Some(ttl_s) = records.address_ttl_s.filter(|_| self.asks(TYPE::A)) {
            let mut seen = BTreeSet::new();
            let addresses =
                selected.iter().map(|(_, address, _)| *address).filter(|address| seen.insert(*address));
            response.answers.extend(addresses.map(|address| a(owner(), ttl_s, address)));
        } else if let Some(ttl_s) = records.address_ttl_s.filter(|_| self.asks(TYPE::AAAA)) {
            let addresses: BTreeSet<_> =
                selected.iter().filter_map(|(.., endpoint)| ipv6_address(endpoint)).collect();
            let data = addresses.into_iter().map(|address| RData::AAAA(AAAA { address }));
            response.answers.extend(data.map(|data| ResourceRecord::new(owner(), CLASS::IN, ttl_s, data)));
        } else if let Some(ttl_s) = records.srv_ttl_s.filter(|_| self.asks(TYPE::SRV)) {
            for (id, address, endpoint) in selected {
                let target = Some(format!("{id}.{}", self.name)).filter(|name| name.len() <= NAME_LENGTH_MAX);
                let Some((target, port)) = target.zip(u16::try_from(endpoint.port).ok()) else { continue };
                let target = Name::new_unchecked(&target).into_owned();
                response.additional_records.push(a(target.clone(), ttl_s, *address));
                let data = RData::SRV(SRV { priority: 1, weight: 1, port, target });
                response.answers.push(ResourceRecord::new(owner(), CLASS::IN, ttl_s, data));
            }
        } else if self.asks(TYPE::TXT) {
            let texts = records.texts.iter().filter_map(|text| TXT::new().with_string(text).ok());
            let data = texts.map(|text| RData::TXT(text.into_owned()));
            response
                .answers
                .extend(data.map(|data| ResourceRecord::new(owner(), CLASS::IN, TXT_TTL_S, data)));
        } else if records.soa_ttl_s.is_some() && self.asks(TYPE::SOA) {
            response.answers.extend(self.authority());
        }
    }

    /// Returns the address and the TTL if the name is the target of an SRV record.
    fn instance(&self) -> Option<(Ipv4Addr, u32)> {
        let zone = self.client.vpc.as_ref()?;
        self.splits().find_map(|(id, service)| {
            let records = self.records(zone, service)?;
            self.client.address(records.endpoints.get(id)?.address).zip(records.srv_ttl_s)
        })
    }

    /// Returns the SOA record of the closest domain that contains the name.
    fn authority(&self) -> Option<ResourceRecord<'p>> {
        let mut domains = std::iter::once(self.name.as_str()).chain(self.splits().map(|(_, domain)| domain));
        let (domain, ttl_s) = domains.find_map(|domain| {
            Some((domain, self.client.zones().find_map(|zone| self.records(zone, domain)?.soa_ttl_s)?))
        })?;
        let name = Name::new_unchecked(domain).into_owned();
        // The zone has no secondary servers, which are the only users of the other fields.
        let mname = name.clone();
        let rname = name.clone();
        let soa =
            SOA { mname, rname, serial: 1, refresh: 7200, retry: 900, expire: 1_209_600, minimum: ttl_s };
        Some(ResourceRecord::new(name, CLASS::IN, ttl_s, RData::SOA(soa)))
    }
}

/// Chooses the endpoints of an answer, in random order: reachable and healthy ones or, if there are none, any.
fn select<'a>(
    records: &RecordSet,
    mut endpoints: Vec<Reachable<'a>>,
    client: &Client,
    rng: &mut impl Rng,
) -> Vec<Reachable<'a>> {
    let responds = |it: &Endpoint| {
        super::probe::address(it).is_none_or(|address| !client.unreachable.contains(&address))
    };
    for is_preferred in [&responds as &dyn Fn(&Endpoint) -> bool, &|it| it.is_healthy] {
        if endpoints.iter().any(|(_, _, endpoint)| is_preferred(endpoint)) {
            endpoints.retain(|(_, _, endpoint)| is_preferred(endpoint));
        }
    }

    let count = if records.is_weighted { 1 } else { TASKS_MAX };
    let mut selected: Vec<_> = endpoints.choose_multiple(rng, count).copied().collect();
    selected.shuffle(rng);
    selected
}

fn ipv6_address(endpoint: &Endpoint) -> Option<u128> {
    endpoint.ipv6_address.as_slice().try_into().ok().map(u128::from_be_bytes)
}

fn a(name: Name<'_>, ttl_s: u32, address: Ipv4Addr) -> ResourceRecord<'_> {
    ResourceRecord::new(name, CLASS::IN, ttl_s, RData::A(A { address: address.to_bits() }))
}

#[cfg(test)]
mod tests;
