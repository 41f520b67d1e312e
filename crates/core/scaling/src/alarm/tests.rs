use super::*;
use alloc::string::String;

const TREATMENTS: [MissingData; 4] =
    [MissingData::Missing, MissingData::Ignore, MissingData::Breaching, MissingData::NotBreaching];

/// Evaluates `M` of 3 under each treatment. In `points`, the newest is last, `x` breaches, `0` does not, `-` is
/// missing and `?` is unknown. In the result, `A` is ALARM, `O` is OK, `I` is INSUFFICIENT_DATA and `k` keeps the
/// state.
fn outcomes(points: &str, datapoints_to_alarm: usize) -> String {
    let sample = |point| match point {
        'x' => Sample::Value(2.0),
        '0' => Sample::Value(1.0),
        '-' => Sample::Missing,
        _ => Sample::Unknown,
    };
    let samples: Vec<_> = points.chars().map(sample).collect();
    let outcome = |missing_data| {
        let comparison = Comparison::Greater;
        let threshold = 1.0;
        let evaluation_periods = 3;
        let condition =
            Condition { comparison, threshold, evaluation_periods, datapoints_to_alarm, missing_data };
        match condition.evaluate(&samples).state {
            Some(State::Alarm) => 'A',
            Some(State::Ok) => 'O',
            Some(State::InsufficientData) => 'I',
            None => 'k',
        }
    };
    TREATMENTS.into_iter().map(outcome).collect()
}

#[test]
fn matches_the_examples_of_aws() {
    for (points, needed, expected) in [
        ("0-x-x", 3, "OOOO"),
        ("0----", 3, "OOOO"),
        ("-----", 3, "IkAO"),
        ("0xx-x", 3, "AAAA"),
        ("--x--", 3, "AkAO"),
        ("0-x-x", 2, "AAAA"),
        ("00x0x", 2, "AAAA"),
        ("0-x--", 2, "OOAO"),
        ("----0", 2, "OOAO"),
        ("---x-", 2, "AkAO"),
    ] {
        assert_eq!(outcomes(points, needed), expected, "{points}, {needed} of 3");
    }
}

#[test]
fn first_breaches_do_not_raise_the_alarm_early() {
    assert_eq!(outcomes("----x", 3), "kkAO");
    assert_eq!(outcomes("---xx", 3), "kkAO");
    assert_eq!(outcomes("--xxx", 3), "AAAA");
}

#[test]
fn unknown_periods_keep_the_state_unless_the_others_decide() {
    for (points, needed, expected) in [
        ("?????", 3, "kkkk"),
        ("xxx??", 3, "kkkk"),
        ("000??", 2, "kkkk"),
        ("????x", 3, "kkkk"),
        ("????0", 3, "OOOO"),
        ("???xx", 2, "AAAA"),
        ("??---", 3, "IkAO"),
    ] {
        assert_eq!(outcomes(points, needed), expected, "{points}, {needed} of 3");
    }
}

#[test]
fn rules_follow_precedence() {
    let state_of = |name: &str| match name {
        "a" | "with space" => State::Alarm,
        "o" => State::Ok,
        _ => State::InsufficientData,
    };
    for (text, expected) in [
        ("ALARM(a)", true),
        ("ALARM(o) OR OK(o) AND INSUFFICIENT_DATA(i)", true),
        ("TRUE OR TRUE AND FALSE", true),
        ("(TRUE OR TRUE) AND FALSE", false),
        ("NOT ALARM(a) OR ALARM(\"with space\")", true),
        ("NOT (ALARM(a) OR FALSE)", false),
        ("ALARM ( 'a' )\nAND NOT NOT OK( o )", true),
    ] {
        assert_eq!(Rule::parse(text).unwrap().evaluate(&state_of), expected, "{text}");
    }
    let rule = Rule::parse("OK(b) AND ALARM(a) OR OK(a)").unwrap();
    assert_eq!(Vec::from_iter(rule.alarms()), ["a", "b"]);
}

#[test]
fn malformed_rules_are_rejected() {
    let nested = "(".repeat(5000);
    let negated = "NOT ".repeat(2500);
    for text in [
        "",
        "ALARM",
        "ALARM()",
        "ALARM(a",
        "ALARM(\"a)",
        "TRUE AND",
        "TRUE FALSE",
        "TRUEOR TRUE",
        &nested,
        &negated,
    ] {
        assert!(Rule::parse(text).is_err(), "{text:.20}");
    }
}
