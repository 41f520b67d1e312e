//! Properties that hold for every text and every expression.

use crate::fixture::Instance;
use barque_query::{
    Comparison, Date, Expr, Pattern, Test, TextField, TextTest, Version, parse, parse_canonical,
};
use proptest::prelude::*;

fn comparison() -> impl Strategy<Value = Comparison> {
    prop::sample::select(vec![
        Comparison::Equal,
        Comparison::NotEqual,
        Comparison::Greater,
        Comparison::GreaterOrEqual,
        Comparison::Less,
        Comparison::LessOrEqual,
    ])
}

/// Generates values that need quoting, bare words and keywords.
fn value() -> impl Strategy<Value = String> {
    prop_oneof!["[a-z0-9.:/-]{1,12}", "[ -~]{0,8}", "\\PC{0,6}", "and|or|not|in|exists|==|'|\"|''"]
}

fn pattern() -> impl Strategy<Value = Pattern> {
    prop_oneof!["[a-z.*+]{1,6}", "[a-z]\\.\\*", "\\(a\\|b\\)[a-z ]{0,3}", "\\[a-z\\]\\+", "[ -~]{0,8}"]
        .prop_filter_map("a pattern", |source| Pattern::new(&source).ok())
}

fn text_test() -> impl Strategy<Value = TextTest> {
    prop_oneof![
        (comparison(), value()).prop_map(|(comparison, value)| TextTest::Compare(comparison, value)),
        Just(TextTest::Exists),
        Just(TextTest::Absent),
        prop::collection::vec(value(), 1..4).prop_map(TextTest::In),
        prop::collection::vec(value(), 1..4).prop_map(TextTest::NotIn),
        pattern().prop_map(TextTest::Matches),
        pattern().prop_map(TextTest::NotMatches),
    ]
}

fn date() -> impl Strategy<Value = Date> {
    let form = prop_oneof![Just(""), Just("T22:28:28"), Just("T01:02:03.25Z"), Just("T23:59:59-11:30")];
    (2..=9998_u32, 1..=12_u32, 1..=31_u32, form).prop_filter_map("a date", |(year, month, day, form)| {
        Date::parse(&format!("{year:04}-{month:02}-{day:02}{form}"))
    })
}

fn test() -> impl Strategy<Value = Test> {
    prop_oneof![
        ("[a-zA-Z0-9_./:-]{1,12}", text_test())
            .prop_map(|(name, test)| Test::Text(TextField::Attribute(name), test)),
        pattern().prop_map(|pattern| Test::Text(TextField::Ec2InstanceId, TextTest::Matches(pattern))),
        value().prop_map(|value| Test::Text(TextField::TaskGroup, TextTest::In(vec![value]))),
        Just(Test::Text(TextField::AgentConnected, TextTest::Compare(Comparison::Equal, "true".into()))),
        (comparison(), "[0-9]{1,4}(\\.[0-9]{1,3}){0,3}(-rc\\.1)?").prop_map(|(comparison, version)| {
            Test::AgentVersion(comparison, Version::parse(&version).unwrap())
        }),
        (comparison(), date()).prop_map(|(comparison, date)| Test::RegisteredAt(comparison, date)),
        (comparison(), any::<u64>())
            .prop_map(|(comparison, count)| Test::RunningTasksCount(comparison, count)),
    ]
}

fn expression() -> impl Strategy<Value = Expr> {
    test().prop_map(Expr::Test).prop_recursive(5, 24, 4, |inner| {
        prop_oneof![
            inner.clone().prop_map(|inner| Expr::Not(Box::new(inner))),
            prop::collection::vec(inner.clone(), 2..4).prop_map(Expr::And),
            prop::collection::vec(inner, 2..4).prop_map(Expr::Or),
        ]
    })
}

/// Generates text from the query language's tokens, which exercises the parser more deeply than random
/// characters.
fn almost_valid_text() -> impl Strategy<Value = String> {
    let piece = prop_oneof![
        prop::sample::select(vec![
            "attribute:a",
            "task:group",
            "agentVersion",
            "registeredAt",
            "runningTasksCount",
            "agentConnected",
            "==",
            "!=",
            ">=",
            "<",
            "in",
            "!in",
            "exists",
            "!",
            "not",
            "and",
            "||",
            "&&",
            "or",
            "=~",
            "!~",
            "(",
            ")",
            "[",
            "]",
            ",",
            "'",
            "\"",
            "1",
            "1.2.3",
            "2018-06-18T22:28:28Z",
            "2018-02-31",
            "\\",
            "a{3}",
            ".*",
            "true",
        ])
        .prop_map(ToString::to_string),
        value(),
    ];
    (prop::collection::vec(piece, 0..20), prop::sample::select(vec![" ", ""]))
        .prop_map(|(pieces, separator)| pieces.join(separator))
}

fn instance() -> Instance {
    Instance::new(
        "connected version=1.2.3 ec2=i-1 registered=1529360908500 tasks=3 groups=service:web,job a=b stack=",
    )
}

proptest! {
    #[test]
    fn canonical_text_round_trips(expression in expression()) {
        let text = expression.to_string();
        let reparsed = parse_canonical(&text).map_err(|error| TestCaseError::fail(error.render(&text)))?;
        prop_assert_eq!(&reparsed, &expression);
        prop_assert_eq!(reparsed.to_string(), text);
    }

    #[test]
    fn parser_never_panics_and_error_spans_are_valid(text in prop_oneof![almost_valid_text(), any::<String>()]) {
        match parse(&text) {
            Ok(expression) => {
                let _total = expression.matches(&instance());
                prop_assert_eq!(parse_canonical(&expression.to_string()), Ok(expression));
            }
            Err(error) => {
                prop_assert!(text.get(error.span()).is_some(), "span {:?}", error.span());
                prop_assert_eq!(error.render(&text).lines().count(), 2);
            }
        }
    }

    #[test]
    fn logical_operators_follow_boolean_algebra(left in expression(), right in expression()) {
        let subject = instance();
        let is_left = left.matches(&subject);
        let is_right = right.matches(&subject);
        prop_assert_eq!(Expr::Not(Box::new(left.clone())).matches(&subject), !is_left);
        prop_assert_eq!(Expr::And(vec![left.clone(), right.clone()]).matches(&subject), is_left && is_right);
        prop_assert_eq!(Expr::Or(vec![left, right]).matches(&subject), is_left || is_right);
    }

    /// Covers valid calendar dates across several 400-year eras.
    #[test]
    fn dates_round_trip_and_apply_offsets(year in 2..=9998_u32, month in 1..=12_u32, day in 1..=31_u32) {
        let text = format!("{year:04}-{month:02}-{day:02}");
        if let Some(date) = Date::parse(&text) {
            prop_assert_eq!(date.to_string(), format!("{text}T00:00:00Z"));
            let one_offset = Date::parse(&format!("{text}T18:00:00+18:00")).unwrap();
            prop_assert_eq!(one_offset, date);
        }
    }

    #[test]
    fn versions_round_trip(text in "[0-9]{1,5}(\\.[0-9]{1,5}){0,4}(-[a-z0-9.-]{1,6})?") {
        if let Some(version) = Version::parse(&text) {
            prop_assert_eq!(Version::parse(&version.to_string()), Some(version.clone()));
            prop_assert!(version.compare(&version).is_eq());
        }
    }
}
