//! Event patterns and input transformers.

use barque_events::{Pattern, Transformer};
use serde_json::{Value, json};

fn matches(pattern: &Value, event: &Value) -> bool {
    Pattern::parse(&pattern.to_string()).unwrap().matches(event).unwrap()
}

#[test]
fn basic_operators_agree_with_quamina() {
    let matchers = json!(["ab", "", 5, null, true, {"prefix": "a"}, {"suffix": "b"}, {"wildcard": "a*b*"},
        {"equals-ignore-case": "AB"}, {"numeric": [">", 1, "<=", 5]}, {"cidr": "10.0.0.0/24"}, {"exists": true}, {"exists": false}]);
    let values = json!(["ab", "Ab", "axbx", "", "5", 5, 5.0, 1, 6, null, true, "10.0.0.7", "10.0.1.7", ["x", "ab"], {"b": 1}]);
    for matcher in matchers.as_array().unwrap() {
        let pattern = json!({"a": [matcher]});
        let mut oracle = quamina::Quamina::<u8>::new();
        oracle.add_pattern(0, &pattern.to_string()).unwrap();
        for event in
            values.as_array().unwrap().iter().map(|value| json!({"a": value})).chain([json!({"b": 1})])
        {
            let expected = oracle.has_matches(event.to_string().as_bytes()).unwrap();
            assert_eq!(matches(&pattern, &event), expected, "{pattern} {event}");
        }
    }
}

#[test]
fn compound_operators_match() {
    let containers = json!({"c": [{"name": "a", "exit": 0}, {"name": "b", "exit": 1}]});
    let cases = [
        (json!({"a": [{"anything-but": ["x", "y"]}]}), json!({"a": "z"}), json!({})),
        (json!({"a": [{"anything-but": 0}]}), json!({"a": 1}), json!({"a": 0})),
        (json!({"a": [{"anything-but": {"prefix": ["x", "y"]}}]}), json!({"a": "zx"}), json!({"a": "yz"})),
        (
            json!({"a": [{"anything-but": {"wildcard": "*/lib/*"}}]}),
            json!({"a": "/bin/"}),
            json!({"a": "/lib/x"}),
        ),
        (
            json!({"a": [{"suffix": {"equals-ignore-case": ".PNG"}}]}),
            json!({"a": "x.Png"}),
            json!({"a": "png"}),
        ),
        (json!({"a": [1], "$or": [{"b": [1]}, {"c": [1]}]}), json!({"a": 1, "c": 1}), json!({"a": 1})),
        (json!({"a.b": [1]}), json!({"a": {"b": 1}}), json!({"a": 1})),
        (json!({"a": [{"numeric": [">", 0]}]}), json!({"a": 0.5}), json!({"a": 0})),
        (json!({"c": {"name": ["b"], "exit": [1]}}), containers, json!({"c": [{"name": "b"}, {"exit": 1}]})),
    ];
    for (pattern, matching, other) in cases {
        assert!(matches(&pattern, &matching) && !matches(&pattern, &other), "{pattern}");
    }
    let invalid = json!([{}, [], {"a": 1}, {"a": []}, {"a": [{"regex": "x"}]}, {"a": [{"wildcard": "**"}]},
        {"a": [{"numeric": [">", 5, "<", 1]}]}, {"a": [{"cidr": "10.0.0.1"}]}, {"$or": [{"a": [1]}]}]);
    for pattern in invalid.as_array().unwrap() {
        assert!(Pattern::parse(&pattern.to_string()).is_err(), "{pattern}");
    }
}

#[test]
fn transformer_quotes_values_outside_strings() {
    let paths = json!({"s": "$.d.s", "n": "$.d.list[1]", "gone": "$.x"});
    let parse =
        |template: &str| Transformer::parse(&json!({"InputPathsMap": paths, "InputTemplate": template}));
    let transformer = parse(r#"{"s":<s>,"n":<n>,"t":"<s> <n><gone> <b c> <aws.events.rule-name>"}"#).unwrap();
    let output = transformer.render(&json!({"d": {"s": "\"x", "list": [1, 2]}}), "rule/r", 0).unwrap();
    assert_eq!(output.parse::<Value>().unwrap(), json!({"s": "\"x", "n": 2, "t": "\"x 2 <b c> r"}));
    assert!(parse(r#"{"a":<undefined>}"#).is_err());
}
