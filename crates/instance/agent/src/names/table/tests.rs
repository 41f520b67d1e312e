//! Tests of DNS query handling.

use super::*;
use barque_proto::agent::v1::NamedService;
use expect_test::{Expect, expect};

/// Builds a table with `web` in `default` (two tasks), `Queue_1` in `Prod` (one task) and `idle` in `default`
/// (no tasks).
fn table() -> Table {
    let task = |task: &str, address: [u8; 4], ports: &[(&str, u32, bool)]| TaskAddress {
        task: task.to_owned(),
        address: Ipv4Addr::from(address).to_bits(),
        ports: ports
            .iter()
            .map(|(name, number, is_udp)| NamedPort {
                name: (*name).into(),
                number: *number,
                is_udp: *is_udp,
            })
            .collect(),
        vpc: String::new(),
    };
    let http = [("http", 80, false), ("stats", 8125, true)];
    let web = vec![task("0a", [10, 0, 0, 1], &http), task("0b", [10, 0, 0, 2], &http)];
    // The unspecified address means that the task runs on the client's host.
    let queue = vec![task("0c", [0, 0, 0, 0], &[("", 32768, false)])];
    let services = vec![
        service("default", "web", web),
        service("prod", "queue_1", queue),
        service("default", "idle", vec![]),
        gone("default", "missing"),
        gone("nowhere", "web"),
    ];
    table_with(services)
}

fn service(cluster: &str, name: &str, tasks: Vec<TaskAddress>) -> NamedService {
    NamedService { cluster: cluster.to_owned(), name: name.to_owned(), tasks, ..NamedService::default() }
}

fn gone(cluster: &str, name: &str) -> NamedService {
    NamedService { is_gone: true, ..service(cluster, name, Vec::new()) }
}

/// Builds a table in which these services have been queried and cached.
fn table_with(services: Vec<NamedService>) -> Table {
    let mut table = Table::default();
    for service in &services {
        assert!(table.record_query(&(service.cluster.clone(), service.name.clone()), Instant::now()));
    }
    table.apply_update(NamedServices { services });
    table
}

/// Returns the response in wire format, or the reason why there is none.
fn query(table: &mut Table, name: &str, kind: TYPE) -> Result<Vec<u8>, &'static str> {
    query_as(Client::default(), table, name, kind)
}

fn query_as(client: Client, table: &mut Table, name: &str, kind: TYPE) -> Result<Vec<u8>, &'static str> {
    let mut question = Packet::new_query(4711);
    question.questions.push(Question::new(Name::new_unchecked(name), kind.into(), CLASS::IN.into(), false));
    let host_address = Some(Ipv4Addr::new(10, 177, 0, 1));
    let client = Client { host_address, vpc: Some("vpc-a".to_owned()), ..client };
    match table.reply(&question, &client, Instant::now(), &mut rand::rng()) {
        Reply::Answer(answer) => {
            assert_eq!(answer.id(), 4711);
            Ok(answer.build_bytes_vec_compressed().unwrap())
        }
        Reply::CacheMiss(_) => Err("cache miss"),
        Reply::OutOfZone => Err("out of zone"),
    }
}

fn code(table: &mut Table, name: &str) -> RCODE {
    Packet::parse(&query(table, name, TYPE::A).unwrap()).unwrap().rcode()
}

fn format_record(record: &ResourceRecord<'_>) -> String {
    let data = if let RData::A(A { address }) = &record.rdata {
        Ipv4Addr::from_bits(*address).to_string()
    } else if let RData::SRV(SRV { priority, weight, port, target }) = &record.rdata {
        format!("{priority} {weight} {port} {target}")
    } else {
        format!("{:?}", record.rdata)
    };
    format!("[{} {} {data}]", record.name, record.ttl)
}

/// Sends each `TYPE NAME` query and compares the sorted answers. Additional records are prefixed with `+`.
fn check(questions: &[&str], expected: Expect) {
    let mut table = table();
    let mut text = String::new();
    for question in questions {
        let (kind, name) = question.split_once(' ').unwrap();
        let kind = match kind {
            "A" => TYPE::A,
            "AAAA" => TYPE::AAAA,
            _ => TYPE::SRV,
        };
        let outcome = query(&mut table, name, kind).map_or_else(str::to_owned, |bytes| {
            let answer = Packet::parse(&bytes).unwrap();
            let mut records: Vec<String> = answer.answers.iter().map(format_record).collect();
            records.sort();
            let mut additional: Vec<String> = answer.additional_records.iter().map(format_record).collect();
            additional.sort();
            records.extend(additional.into_iter().map(|record| format!("+{record}")));
            format!("{:?} {}", answer.rcode(), records.join(" ")).trim_end().to_owned()
        });
        text += &format!("{question}: {outcome}\n");
    }
    expected.assert_eq(&text);
}

#[test]
fn resolves_service_case_insensitively() {
    check(
        &[
            "A web.default.barque.internal",
            "A WEB.Default.BARQUE.internal",
            "A queue_1.prod.barque.internal",
            "A idle.default.barque.internal",
            "AAAA web.default.barque.internal",
            "A 0b.web.default.barque.internal",
        ],
        expect![[r#"
            A web.default.barque.internal: NoError [web.default.barque.internal 1 10.0.0.1] [web.default.barque.internal 1 10.0.0.2]
            A WEB.Default.BARQUE.internal: NoError [WEB.Default.BARQUE.internal 1 10.0.0.1] [WEB.Default.BARQUE.internal 1 10.0.0.2]
            A queue_1.prod.barque.internal: NoError [queue_1.prod.barque.internal 1 10.177.0.1]
            A idle.default.barque.internal: NoError
            AAAA web.default.barque.internal: NoError
            A 0b.web.default.barque.internal: NoError [0b.web.default.barque.internal 1 10.0.0.2]
        "#]],
    );
}

#[test]
fn srv_records_name_ports_and_tasks() {
    check(
        &[
            "SRV web.default.barque.internal",
            "SRV _http._tcp.web.default.barque.internal",
            "SRV _http._udp.web.default.barque.internal",
            "SRV queue_1.prod.barque.internal",
        ],
        expect![[r#"
            SRV web.default.barque.internal: NoError [web.default.barque.internal 1 0 1 80 0a.web.default.barque.internal] [web.default.barque.internal 1 0 1 80 0b.web.default.barque.internal] [web.default.barque.internal 1 0 1 8125 0a.web.default.barque.internal] [web.default.barque.internal 1 0 1 8125 0b.web.default.barque.internal] +[0a.web.default.barque.internal 1 10.0.0.1] +[0b.web.default.barque.internal 1 10.0.0.2]
            SRV _http._tcp.web.default.barque.internal: NoError [_http._tcp.web.default.barque.internal 1 0 1 80 0a.web.default.barque.internal] [_http._tcp.web.default.barque.internal 1 0 1 80 0b.web.default.barque.internal] +[0a.web.default.barque.internal 1 10.0.0.1] +[0b.web.default.barque.internal 1 10.0.0.2]
            SRV _http._udp.web.default.barque.internal: NoError
            SRV queue_1.prod.barque.internal: NoError [queue_1.prod.barque.internal 1 0 1 32768 0c.queue_1.prod.barque.internal] +[0c.queue_1.prod.barque.internal 1 10.177.0.1]
        "#]],
    );
}

#[test]
fn distinguishes_missing_from_out_of_zone_names() {
    check(
        &[
            "A missing.default.barque.internal",
            "A web.nowhere.barque.internal",
            "A 0c.web.default.barque.internal",
            "A a.b.c.web.default.barque.internal",
            "A unheard.default.barque.internal",
            "A nowhere.barque.internal",
            "A default.barque.internal",
            "A barque.internal",
            "A example.com",
            "A web.default.notbarque.internal",
        ],
        expect![[r#"
            A missing.default.barque.internal: NameError
            A web.nowhere.barque.internal: NameError
            A 0c.web.default.barque.internal: NameError
            A a.b.c.web.default.barque.internal: NameError
            A unheard.default.barque.internal: cache miss
            A nowhere.barque.internal: NoError
            A default.barque.internal: NoError
            A barque.internal: NoError
            A example.com: out of zone
            A web.default.notbarque.internal: out of zone
        "#]],
    );
}

#[test]
fn delta_preserves_other_entries() {
    let mut table = table();
    let [first, second] = [1, 2].map(|number| TaskAddress {
        task: format!("0{number}"),
        address: number,
        ..TaskAddress::default()
    });
    let change = |tasks, left: &[&str]| NamedService {
        is_delta: true,
        left: left.iter().map(|id| (*id).to_owned()).collect(),
        ..service("default", "web", tasks)
    };
    let mut count = |services| {
        table.apply_update(NamedServices { services });
        let answer = query(&mut table, "web.default.barque.internal", TYPE::A).unwrap();
        Packet::parse(&answer).unwrap().answers.len()
    };
    assert_eq!(count(vec![change(vec![first], &["0a"])]), 2, "one task was added and one removed");
    assert_eq!(count(vec![service("default", "web", vec![second])]), 1, "a full update replaces all tasks");
    assert_eq!(count(vec![gone("default", "web")]), 0);
    assert_eq!(code(&mut table, "web.default.barque.internal"), RCODE::NameError);
    assert_eq!(code(&mut table, "queue_1.prod.barque.internal"), RCODE::NoError);
}

#[test]
fn evicts_idle_services() {
    let mut table = Table::default();
    let start = Instant::now();
    let named = |number: usize| ("default".to_owned(), number.to_string());
    for number in 0..limits::NAMED_SERVICES_MAX {
        assert!(table.record_query(&named(number), start + Duration::from_millis(number as u64)));
    }
    assert!(!table.record_query(&named(0), start + Duration::from_secs(2)), "the service is already tracked");
    assert!(table.record_query(&named(5000), start + Duration::from_secs(3)));
    assert!(table.services.contains_key(&named(0)) && !table.services.contains_key(&named(1)));
    assert!(table.record_query(&named(5001), start + IDLE_TIMEOUT + Duration::from_secs(2)));
    assert_eq!(table.subscriptions().len(), 2, "only the last two services remain");
}

#[test]
fn limits_answer_to_eight_tasks() {
    let task = |number: u32| TaskAddress {
        task: format!("{number:02x}"),
        address: number,
        ..TaskAddress::default()
    };
    let mut table = table_with(vec![service("default", "web", (1..=100).map(task).collect())]);
    let answer = query(&mut table, "web.default.barque.internal", TYPE::A).unwrap();
    assert!(answer.len() <= 512, "the response should fit in a 512-byte packet");
    assert_eq!(Packet::parse(&answer).unwrap().answers.len(), TASKS_MAX);
}

#[test]
fn omits_tasks_of_other_vpcs() {
    let task = |(address, vpc): (u32, &str)| TaskAddress {
        task: vpc.into(),
        address,
        ports: Vec::new(),
        vpc: vpc.into(),
    };
    let tasks = [(1, "vpc-a"), (2, "vpc-b"), (3, "")].map(task).to_vec();
    let mut table = table_with(vec![service("default", "web", tasks)]);
    let answer = query(&mut table, "web.default.barque.internal", TYPE::A).unwrap();
    let records: Vec<String> = Packet::parse(&answer).unwrap().answers.iter().map(format_record).collect();
    assert_eq!(
        records,
        ["0.0.0.1", "0.0.0.3"].map(|address| format!("[web.default.barque.internal 1 {address}]"))
    );
}

#[test]
fn short_names_denote_services_of_the_same_cluster() {
    use barque_model::short_names::{ALIASES_LABEL, PREFIX_LABEL};
    use barque_model::task_definition::TaskDefinitionSpec;
    use barque_model::{
        ContainerDefinition, Family, TaskDefinition, TaskDefinitionId, TaskDefinitionStatus, Timestamp,
    };

    let labels = [(PREFIX_LABEL, "Que"), (ALIASES_LABEL, "jobs.local=Queue_1, ue_2=Queue_1")];
    let container = ContainerDefinition {
        docker_labels: labels.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        ..ContainerDefinition::default()
    };
    let family = Family::new("web").unwrap();
    let definition = TaskDefinition {
        id: TaskDefinitionId { family: family.clone(), revision: 1 },
        spec: TaskDefinitionSpec::new(family, vec![container]),
        status: TaskDefinitionStatus::Active,
        registered_at: Timestamp(0),
        registered_by: String::new(),
        deregistered_at: None,
        delete_requested_at: None,
        requires_attributes: Vec::new(),
        compatibilities: Vec::new(),
    };
    let short_names =
        barque_model::short_names::ShortNames::of(&definition.spec).map(|names| ("Prod".to_owned(), names));
    let mut table = table();
    table.record_query(&("prod".into(), "quest".into()), Instant::now());
    table.apply_update(NamedServices { services: vec![gone("prod", "quest")] });
    let names = "UE_1 ue_1.barque.internal jobs.local ue_2 st st.barque.internal ue_3 ue_1.example.com \
                 web.nowhere.barque.internal";
    let mut text = String::new();
    for name in names.split(' ') {
        let client = Client { short_names: short_names.clone(), ..Client::default() };
        let outcome = query_as(client, &mut table, name, TYPE::A).map_or_else(str::to_owned, |bytes| {
            let answer = Packet::parse(&bytes).unwrap();
            answer.answers.first().map_or_else(|| format!("{:?}", answer.rcode()), format_record)
        });
        text += &format!("{name}: {outcome}\n");
    }
    expect![[r#"
        UE_1: [UE_1 1 10.177.0.1]
        ue_1.barque.internal: [ue_1.barque.internal 1 10.177.0.1]
        jobs.local: [jobs.local 1 10.177.0.1]
        ue_2: [ue_2 1 10.177.0.1]
        st: out of zone
        st.barque.internal: NameError
        ue_3: cache miss
        ue_1.example.com: out of zone
        web.nowhere.barque.internal: NameError
    "#]]
    .assert_eq(&text);
    assert_eq!(query(&mut table, "ue_1", TYPE::A), Err("out of zone"));
}
