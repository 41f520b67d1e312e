use barque_rng::Random;

use crate::{Dialect, Schedule};

const NEW_YORK: Option<&str> = Some("America/New_York");

fn ms(time: &str) -> u64 {
    time.parse::<jiff::Timestamp>().unwrap().as_millisecond().try_into().unwrap()
}

#[test]
fn finds_next_slot() {
    let cases = [
        ("cron(0 8 ? * 1 *)", None, "2027-01-01T00:00Z", Some("2027-01-03T08:00Z")),
        ("cron(0 8 ? * MON-FRI *)", None, "2027-01-01T08:00Z", Some("2027-01-04T08:00Z")),
        ("cron(0/10 20-2 * * ? *)", None, "2027-01-01T02:50Z", Some("2027-01-01T20:00Z")),
        ("cron(0 0 L * ? *)", None, "2028-02-01T00:00Z", Some("2028-02-29T00:00Z")),
        ("cron(0 0 ? * 6L *)", None, "2027-01-01T00:00Z", Some("2027-01-29T00:00Z")),
        ("cron(0 0 ? * 3#2 *)", None, "2027-01-01T00:00Z", Some("2027-01-12T00:00Z")),
        ("cron(0 0 3W * ? *)", None, "2027-01-01T00:00Z", Some("2027-01-04T00:00Z")),
        ("cron(0 0 30 2 ? *)", None, "2027-01-01T00:00Z", None),
        ("cron(0 0 1 1 ? 2026)", None, "2027-01-01T00:00Z", None),
        // 02:30 is skipped on March 14, and 01:30 occurs twice on November 7.
        ("cron(30 2 * * ? *)", NEW_YORK, "2027-03-13T12:00Z", Some("2027-03-15T06:30Z")),
        ("cron(30 1 * * ? *)", NEW_YORK, "2027-11-07T00:00Z", Some("2027-11-07T05:30Z")),
        ("cron(30 1 * * ? *)", NEW_YORK, "2027-11-07T05:30Z", Some("2027-11-08T06:30Z")),
        ("at(2027-06-01T09:00:30)", NEW_YORK, "2027-01-01T00:00Z", Some("2027-06-01T13:00:30Z")),
    ];
    for (expression, zone, after, expected) in cases {
        let schedule = Schedule::parse(expression, Dialect::Scheduler, zone).unwrap();
        assert_eq!(schedule.next_after(ms(after)), expected.map(ms), "{expression} after {after}");
    }
    let sunday = Schedule::parse("0 8 * * 0", Dialect::Unix, None).unwrap();
    assert_eq!(sunday.next_after(ms("2027-01-01T00:00Z")), Some(ms("2027-01-03T08:00Z")));
}

#[test]
fn rejects_invalid_expressions() {
    let rates =
        ["rate(1 hours)", "rate(5 hour)", "rate(0 minutes)", "rate(5 seconds)", "at(2027-01-01T00:00:00)"];
    let crons = [
        "cron(0 0 * * * *)",
        "cron(0 0 ? * ? *)",
        "cron(0 0 * * ?)",
        "cron(60 0 * * ? *)",
        "cron(0 0 ? * 0 *)",
    ];
    for expression in rates.into_iter().chain(crons) {
        assert!(Schedule::parse(expression, Dialect::Rule, None).is_err(), "{expression}");
    }
    assert!(Schedule::parse("rate(1 day)", Dialect::Scheduler, Some("Mars/Olympus")).is_err());
}

/// Leaders with skewed clocks and stale reads commit conditionally, with outages in between.
#[test]
fn simulated_leaders_run_each_slot_at_most_once_and_miss_none_while_up() {
    let expressions = ["rate(1 minute)", "rate(7 minutes)", "cron(0/15 * * * ? *)", "cron(30 0-3 * * ? *)"];
    for seed in 0..24 {
        let mut random = Random::new(seed);
        let mut now = ms(random.pick(&["2027-03-14T04:00Z", "2027-11-07T03:00Z"]).unwrap());
        let expression = random.pick(&expressions).unwrap();
        let schedule = Schedule::parse(expression, Dialect::Scheduler, NEW_YORK).unwrap().starting_at(now);
        let mut stored = vec![schedule.next_after(now).unwrap()];
        let mut last_run = 0;
        for _ in 0..300 {
            now += if random.chance(5) { 3 * 3_600_000 } else { random.below(90_000) };
            let current = stored[stored.len() - 1];
            let read = if random.chance(200) { random.pick(&stored).unwrap() } else { current };
            let clock = now - random.below(5_000);
            let Some(due) = schedule.due(read, clock) else {
                assert!(
                    schedule.latest_at_or_before(clock) < Some(current),
                    "seed {seed}: a slot is overdue"
                );
                continue;
            };
            if read == current {
                let slots = std::iter::successors(Some(current), |slot| schedule.next_after(*slot));
                let latest = slots.take_while(|slot| *slot <= clock).last();
                assert_eq!(Some(due.slot_ms), latest, "seed {seed}");
                assert_eq!(due.next_ms, schedule.next_after(due.slot_ms), "seed {seed}");
                assert!(due.slot_ms > last_run, "seed {seed}: a slot ran twice");
                last_run = due.slot_ms;
                stored.extend(due.next_ms);
            }
        }
        assert!(last_run > 0, "seed {seed}");
    }
}
