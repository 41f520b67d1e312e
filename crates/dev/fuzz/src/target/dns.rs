//! The agent's DNS server.

use barque_agent::simulation::OfflineResolver;
use barque_proto::agent::v1::{NamedPort, NamedService, NamedServices, TaskAddress};
use barque_proxy_api::dns::{Endpoint, PUBLIC_ZONE, RecordSet, Zones};
use std::sync::LazyLock;

const HEADER_BYTES: usize = 12;
/// The server does not read larger queries.
const QUERY_BYTES_MAX: usize = 4096;
/// The flag that marks a response, in the third byte of the header.
const RESPONSE: u8 = 0x80;

static RESOLVER: LazyLock<OfflineResolver> = LazyLock::new(|| {
    let endpoint = |number: u32| {
        (
            number.to_string(),
            Endpoint {
                address: 0xc000_0200 + number,
                port: 80,
                is_healthy: number > 2,
                ..Endpoint::default()
            },
        )
    };
    let address_ttl_s = Some(5);
    let srv_ttl_s = Some(5);
    let endpoints = (1..20).map(endpoint).collect();
    let mut zones = Zones::default();
    zones.zones.entry(PUBLIC_ZONE.to_owned()).or_default().names.extend([
        ("elb.example".to_owned(), RecordSet { soa_ttl_s: Some(5), ..RecordSet::default() }),
        (
            "web.elb.example".to_owned(),
            RecordSet { address_ttl_s, srv_ttl_s, endpoints, ..RecordSet::default() },
        ),
    ]);
    let ports = (1..20).map(|number| NamedPort { name: "http".into(), number, is_udp: false }).collect();
    let tasks = vec![TaskAddress { task: "0a".into(), address: 0x0a00_0002, ports, vpc: String::new() }];
    let web =
        NamedService { cluster: "default".into(), name: "web".into(), tasks, ..NamedService::default() };
    OfflineResolver::new(zones, NamedServices { services: vec![web] })
});

/// Checks that a response belongs to its query and provokes no response itself, and that the queries of outside
/// resolvers are never passed on.
pub fn query(data: &[u8]) {
    let query = &data[..data.len().min(QUERY_BYTES_MAX)];
    let external = RESOLVER.answer(query, true).expect("an outside query should not be passed on");
    for response in RESOLVER.answer(query, false).into_iter().chain([external]).filter(|it| !it.is_empty()) {
        assert!(response.len() >= HEADER_BYTES && response[..2] == query[..2], "the ID should be echoed");
        assert!(
            response[2] & RESPONSE != 0 && query[2] & RESPONSE == 0,
            "only a query should get a response"
        );
        assert_eq!(RESOLVER.answer(&response, true), Some(Vec::new()), "a response should be dropped");
    }
}
