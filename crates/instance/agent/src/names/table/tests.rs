//! Questions and what is answered.

use super::*;
use barque_proto::agent::v1::NamedService;
use expect_test::{Expect, expect};

/// `web` in `default` with two tasks, `Queue_1` in `Prod` with one, `idle` in `default` with none.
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
    };
    let http = [("http", 80, false), ("stats", 8125, true)];
    let web = vec![task("0a", [10, 0, 0, 1], &http), task("0b", [10, 0, 0, 2], &http)];
    // On the machine of whoever asks.
    let queue = vec![task("0c", [0, 0, 0, 0], &[("", 32768, false)])];
    let services = vec![
        service("default", "web", web),
        service("prod", "queue_1", queue),
        service("default", "idle", vec![]),
        gone("default", "nobody"),
        gone("nowhere", "web"),
    ];
    knowing(services)
}

fn service(cluster: &str, name: &str, tasks: Vec<TaskAddress>) -> NamedService {
    NamedService { cluster: cluster.to_owned(), name: name.to_owned(), tasks, ..NamedService::default() }
}

fn gone(cluster: &str, name: &str) -> NamedService {
    NamedService { is_gone: true, ..service(cluster, name, Vec::new()) }
}

/// A table that has asked for these services, and heard of them.
fn knowing(services: Vec<NamedService>) -> Table {
    let mut table = Table::default();
    for service in &services {
        assert!(table.ask_for(&(service.cluster.clone(), service.name.clone()), Instant::now()));
    }
    table.learn(NamedServices { services });
    table
}

/// The answer as it goes over the wire, or why there is none.
fn ask(table: &mut Table, name: &str, kind: TYPE) -> Result<Vec<u8>, &'static str> {
    let mut question = Packet::new_query(4711);
    question.questions.push(Question::new(Name::new_unchecked(name), kind.into(), CLASS::IN.into(), false));
    let machine = Some(Ipv4Addr::new(10, 177, 0, 1));
    match table.reply(&question, machine, Instant::now(), &mut rand::rng()) {
        Reply::Answer(answer) => {
            assert_eq!(answer.id(), 4711);
            Ok(answer.build_bytes_vec_compressed().unwrap())
        }
        Reply::Unheard(_) => Err("not heard of yet"),
        Reply::Foreign => Err("not ours"),
    }
}

fn code(table: &mut Table, name: &str) -> RCODE {
    Packet::parse(&ask(table, name, TYPE::A).unwrap()).unwrap().rcode()
}

fn shown(record: &ResourceRecord<'_>) -> String {
    let data = if let RData::A(A { address }) = &record.rdata {
        Ipv4Addr::from_bits(*address).to_string()
    } else if let RData::SRV(SRV { priority, weight, port, target }) = &record.rdata {
        format!("{priority} {weight} {port} {target}")
    } else {
        format!("{:?}", record.rdata)
    };
    format!("[{} {} {data}]", record.name, record.ttl)
}

/// Asks `KIND NAME` and prints what is answered, in order; after `+` what goes with it.
fn check(questions: &[&str], expected: Expect) {
    let (mut table, mut text) = (table(), String::new());
    for question in questions {
        let (kind, name) = question.split_once(' ').unwrap();
        let kind = match kind {
            "A" => TYPE::A,
            "AAAA" => TYPE::AAAA,
            _ => TYPE::SRV,
        };
        let said = ask(&mut table, name, kind).map_or_else(str::to_owned, |bytes| {
            let answer = Packet::parse(&bytes).unwrap();
            let mut records: Vec<String> = answer.answers.iter().map(shown).collect();
            records.sort();
            let mut more: Vec<String> = answer.additional_records.iter().map(shown).collect();
            more.sort();
            records.extend(more.into_iter().map(|record| format!("+{record}")));
            format!("{:?} {}", answer.rcode(), records.join(" ")).trim_end().to_owned()
        });
        text += &format!("{question}: {said}\n");
    }
    expected.assert_eq(&text);
}

#[test]
fn a_service_is_found_by_its_name_in_any_letters() {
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
fn ports_are_told_with_whose_they_are() {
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
fn what_is_not_there_and_what_is_not_ours_are_two_things() {
    check(
        &[
            "A nobody.default.barque.internal",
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
            A nobody.default.barque.internal: NameError
            A web.nowhere.barque.internal: NameError
            A 0c.web.default.barque.internal: NameError
            A a.b.c.web.default.barque.internal: NameError
            A unheard.default.barque.internal: not heard of yet
            A nowhere.barque.internal: NoError
            A default.barque.internal: NoError
            A barque.internal: NoError
            A example.com: not ours
            A web.default.notbarque.internal: not ours
        "#]],
    );
}

#[test]
fn changes_leave_the_others_as_they_are() {
    let mut table = table();
    let [first, second] =
        [1, 2].map(|at| TaskAddress { task: format!("0{at}"), address: at, ports: Vec::new() });
    let change = |tasks, left: &[&str]| NamedService {
        is_change: true,
        left: left.iter().map(|id| (*id).to_owned()).collect(),
        ..service("default", "web", tasks)
    };
    let mut count = |services| {
        table.learn(NamedServices { services });
        let answer = ask(&mut table, "web.default.barque.internal", TYPE::A).unwrap();
        Packet::parse(&answer).unwrap().answers.len()
    };
    assert_eq!(count(vec![change(vec![first], &["0a"])]), 2, "one came, one went");
    assert_eq!(count(vec![service("default", "web", vec![second])]), 1, "these are all");
    assert_eq!(count(vec![gone("default", "web")]), 0);
    assert_eq!(code(&mut table, "web.default.barque.internal"), RCODE::NameError);
    assert_eq!(code(&mut table, "queue_1.prod.barque.internal"), RCODE::NoError);
}

#[test]
fn what_nobody_asks_for_any_more_makes_room() {
    let (mut table, start) = (Table::default(), Instant::now());
    let named = |number: usize| ("default".to_owned(), number.to_string());
    for number in 0..limits::NAMED_SERVICES_MAX {
        assert!(table.ask_for(&named(number), start + Duration::from_millis(number as u64)));
    }
    assert!(!table.ask_for(&named(0), start + Duration::from_secs(2)), "that is known");
    assert!(table.ask_for(&named(5000), start + Duration::from_secs(3)));
    assert!(table.services.contains_key(&named(0)) && !table.services.contains_key(&named(1)));
    assert!(table.ask_for(&named(5001), start + KEPT_FOR + Duration::from_secs(2)));
    assert_eq!(table.asked_for().len(), 2, "the last two");
}

#[test]
fn of_many_tasks_eight_are_named() {
    let task = |at: u32| TaskAddress { task: format!("{at:02x}"), address: at, ports: Vec::new() };
    let mut table = knowing(vec![service("default", "web", (1..=100).map(task).collect())]);
    let answer = ask(&mut table, "web.default.barque.internal", TYPE::A).unwrap();
    assert!(answer.len() <= 512, "it fits into any packet");
    assert_eq!(Packet::parse(&answer).unwrap().answers.len(), TASKS_MAX);
}
