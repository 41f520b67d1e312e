//! Tests of the answers from zones.

use super::*;
use barque_proxy_api::dns::Zone;
use expect_test::expect;

fn set(ttls: [Option<u32>; 3], endpoints: &[(&str, [u8; 4], bool)]) -> RecordSet {
    let endpoint = |(id, address, is_healthy): &(&str, [u8; 4], bool)| {
        (
            (*id).to_owned(),
            Endpoint {
                address: u32::from_be_bytes(*address),
                port: 80,
                is_healthy: *is_healthy,
                ..Endpoint::default()
            },
        )
    };
    let [address_ttl_s, srv_ttl_s, soa_ttl_s] = ttls;
    let endpoints = endpoints.iter().map(endpoint).collect();
    RecordSet { address_ttl_s, srv_ttl_s, soa_ttl_s, endpoints, ..RecordSet::default() }
}

fn zones() -> Zones {
    let a = [Some(10), None, None];
    let srv = [None, Some(20), None];
    let apex = || set([None, None, Some(15)], &[]);
    let names = [
        ("vpc-a", "shop.internal", apex()),
        ("vpc-a", "web.shop.internal", set(a, &[("1", [10, 0, 0, 1], true), ("2", [10, 0, 0, 2], false)])),
        ("vpc-a", "sick.shop.internal", set(a, &[("3", [10, 0, 0, 3], false)])),
        ("vpc-a", "_db._tcp.shop.internal", set(srv, &[("4", [0, 0, 0, 0], true)])),
        ("vpc-a", "site.elb.example", set(a, &[("n", [10, 0, 0, 9], true)])),
        ("vpc-a", "dev.elb.example", set(a, &[("n", [10, 0, 0, 8], true)])),
        ("public", "elb.example", apex()),
        ("public", "site.elb.example", set(a, &[("n", [192, 0, 2, 1], true)])),
        ("public", "dev.elb.example", set(a, &[("n", [127, 0, 0, 1], true)])),
        ("connect", "web.shop.internal", set(a, &[("", [127, 255, 0, 1], true)])),
    ];
    let mut zones = Zones::default();
    for (zone, name, records) in names {
        zones.zones.entry(zone.to_owned()).or_default().names.insert(name.to_owned(), records);
    }
    zones
}

fn task(vpc: &str) -> Client {
    let host_address = Some(Ipv4Addr::new(10, 177, 0, 1));
    Client {
        vpc: Some(vpc.to_owned()),
        network: "10.0.0.0/16".parse().ok(),
        host_address,
        ..Client::default()
    }
}

/// Returns the response code and the records of all sections, after a round trip through the wire format.
fn ask(zones: &Zones, client: &Client, kind: TYPE, name: &str) -> Vec<String> {
    let mut packet = Packet::new_query(1);
    packet.questions.push(Question::new(Name::new_unchecked(name), kind.into(), CLASS::IN.into(), false));
    let query = Query::new(zones, client, &packet).unwrap();
    let Some(response) = query.answer(&mut rand::rng()).or_else(|| query.denial()) else {
        return vec!["out of zone".to_owned()];
    };
    let bytes = response.build_bytes_vec_compressed().unwrap();
    let response = Packet::parse(&bytes).unwrap();
    let records = response.answers.iter().chain(&response.name_servers).chain(&response.additional_records);
    let records = records.map(|record| {
        let data = if let RData::A(A { address }) = &record.rdata {
            Ipv4Addr::from_bits(*address).to_string()
        } else if let RData::SRV(SRV { port, target, .. }) = &record.rdata {
            format!("{target}:{port}")
        } else {
            format!("{:?} {}", record.rdata.type_code(), record.name)
        };
        format!("[{} {data}]", record.ttl)
    });
    std::iter::once(format!("{:?}", response.rcode())).chain(records).collect()
}

#[test]
fn answers_depend_on_client() {
    let clients = [
        ("inside", task("vpc-a")),
        ("other VPC", task("vpc-b")),
        ("bridge", Client { network: None, ..task("vpc-a") }),
        ("connected", Client { namespace: Some("connect".to_owned()), ..task("vpc-a") }),
        ("external", Client { is_external: true, ..Client::default() }),
    ];
    let mut text = String::new();
    for name in ["WEB.shop.internal", "site.elb.example", "dev.elb.example"] {
        for (label, client) in &clients {
            text += &format!("{name} {label}: {}\n", ask(&zones(), client, TYPE::A, name).join(" "));
        }
    }
    expect![[r"
        WEB.shop.internal inside: NoError [10 10.0.0.1]
        WEB.shop.internal other VPC: out of zone
        WEB.shop.internal bridge: NoError [10 10.0.0.1]
        WEB.shop.internal connected: NoError [10 127.255.0.1]
        WEB.shop.internal external: out of zone
        site.elb.example inside: NoError [10 10.0.0.9]
        site.elb.example other VPC: NoError [10 192.0.2.1]
        site.elb.example bridge: NoError [10 192.0.2.1]
        site.elb.example connected: NoError [10 10.0.0.9]
        site.elb.example external: NoError [10 192.0.2.1]
        dev.elb.example inside: NoError [10 10.0.0.8]
        dev.elb.example other VPC: NoError [15 SOA elb.example]
        dev.elb.example bridge: NoError [10 10.0.0.8]
        dev.elb.example connected: NoError [10 10.0.0.8]
        dev.elb.example external: NoError [10 127.0.0.1]
    "]]
    .assert_eq(&text);
}

#[test]
fn answers_each_record_type() {
    let questions = [
        (TYPE::A, "sick.shop.internal"),
        (TYPE::AAAA, "web.shop.internal"),
        (TYPE::SRV, "web.shop.internal"),
        (TYPE::SRV, "_db._tcp.shop.internal"),
        (TYPE::A, "4._db._tcp.shop.internal"),
        (TYPE::A, "_tcp.shop.internal"),
        (TYPE::A, "1.web.shop.internal"),
        (TYPE::A, "missing.shop.internal"),
        (TYPE::SOA, "shop.internal"),
        (TYPE::A, "myshop.internal"),
    ];
    let line =
        |(kind, name)| format!("{kind:?} {name}: {}\n", ask(&zones(), &task("vpc-a"), kind, name).join(" "));
    expect![[r"
        A sick.shop.internal: NoError [10 10.0.0.3]
        AAAA web.shop.internal: NoError [15 SOA shop.internal]
        SRV web.shop.internal: NoError [15 SOA shop.internal]
        SRV _db._tcp.shop.internal: NoError [20 4._db._tcp.shop.internal:80] [20 10.177.0.1]
        A 4._db._tcp.shop.internal: NoError [20 10.177.0.1]
        A _tcp.shop.internal: NoError [15 SOA shop.internal]
        A 1.web.shop.internal: NameError [15 SOA shop.internal]
        A missing.shop.internal: NameError [15 SOA shop.internal]
        SOA shop.internal: NoError [15 SOA shop.internal]
        A myshop.internal: out of zone
    "]]
    .assert_eq(&questions.map(line).concat());
}

#[test]
fn routing_policy_limits_answer() {
    let endpoint =
        |address: u32| (address.to_string(), Endpoint { address, is_healthy: true, ..Endpoint::default() });
    for (is_weighted, count) in [(false, 8), (true, 1)] {
        let endpoints = (1..=20).map(endpoint).collect();
        let records = RecordSet { address_ttl_s: Some(1), is_weighted, endpoints, ..RecordSet::default() };
        let zone = Zone { names: [("web".to_owned(), records)].into(), ..Zone::default() };
        let zones = Zones { zones: [("vpc-a".to_owned(), zone)].into() };
        let answers: BTreeSet<_> = (0..50).map(|_| ask(&zones, &task("vpc-a"), TYPE::A, "web")).collect();
        assert!(answers.iter().all(|answer| answer.len() == 1 + count), "{answers:?}");
        assert!(answers.len() > 1, "the choice is random");
    }
}
