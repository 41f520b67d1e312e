//! Answers queries for the private DNS names of the addresses in a client's VPC. Performs no I/O.
//!
//! | name | type | answer |
//! |---|---|---|
//! | `4.0.178.10.in-addr.arpa` | PTR | `ip-10-178-0-4.ec2.internal` |
//! | `ip-10-178-0-4.ec2.internal` | A | `10.178.0.4` |
//!
//! The host's resolvers do not know these addresses, and servers that look up their clients would wait for them.

use super::table::{name_of, question_of, response_to};
use barque_model::network::AddressRange;
use barque_model::{NetworkInterface, SubnetId, VpcId};
use simple_dns::rdata::{A, PTR, RData};
use simple_dns::{CLASS, Name, Packet, QTYPE, ResourceRecord};
use std::net::Ipv4Addr;

/// TTL of the records, which never change.
const TTL_S: u32 = 60;

/// Returns the response if the query is about an address in `network`.
pub(super) fn answer<'p>(packet: &Packet<'p>, network: AddressRange, region: &str) -> Option<Packet<'p>> {
    let question = question_of(packet)?;
    let name = name_of(question);
    let private_name = |address| {
        let interface = NetworkInterface {
            vpc: VpcId::DEFAULT,
            subnet: SubnetId(0),
            address,
            network,
            is_released: false,
        };
        network.contains(address).then(|| interface.private_dns_name(region))
    };
    let data = if let Some(reversed) = name.strip_suffix(".in-addr.arpa") {
        let address = Ipv4Addr::from_bits(reversed.parse::<Ipv4Addr>().ok()?.to_bits().swap_bytes());
        RData::PTR(PTR(Name::new_unchecked(&private_name(address)?).into_owned()))
    } else {
        let address: Ipv4Addr =
            name.strip_prefix("ip-")?.split_once('.')?.0.replace('-', ".").parse().ok()?;
        (private_name(address)? == name).then(|| RData::A(A { address: address.to_bits() }))?
    };
    let mut response = response_to(packet, question);
    if question.qtype == QTYPE::TYPE(data.type_code()) {
        response.answers.push(ResourceRecord::new(question.qname.clone(), CLASS::IN, TTL_S, data));
    }
    Some(response)
}

#[cfg(test)]
mod tests {
    use super::*;
    use simple_dns::{Question, TYPE};

    /// Returns the data of the answers, or `None` if the query is left to other sources.
    fn ask(kind: TYPE, name: &str) -> Option<Vec<RData<'static>>> {
        let mut query = Packet::new_query(1);
        query.questions.push(Question::new(Name::new_unchecked(name), kind.into(), CLASS::IN.into(), false));
        let response = answer(&query, "10.178.0.0/16".parse().unwrap(), "us-east-1")?;
        Some(response.answers.into_iter().map(|record| record.rdata.into_owned()).collect())
    }

    #[test]
    fn resolves_addresses_of_the_vpc_in_both_directions() {
        let name = "ip-10-178-1-4.ec2.internal";
        let pointer = RData::PTR(PTR(Name::new_unchecked(name)));
        assert_eq!(ask(TYPE::PTR, "4.1.178.10.IN-ADDR.ARPA"), Some(vec![pointer]));
        assert_eq!(ask(TYPE::A, name), Some(vec![RData::A(A { address: 0x0ab2_0104 })]));
        assert_eq!(ask(TYPE::AAAA, name), Some(Vec::new()));
    }

    #[test]
    fn leaves_other_names_to_the_resolvers_of_the_host() {
        assert_eq!(ask(TYPE::PTR, "4.1.179.10.in-addr.arpa"), None);
        assert_eq!(ask(TYPE::PTR, "178.10.in-addr.arpa"), None);
        assert_eq!(ask(TYPE::A, "ip-10-179-1-4.ec2.internal"), None);
        assert_eq!(ask(TYPE::A, "ip-10-178-1-4.example.com"), None);
    }
}
