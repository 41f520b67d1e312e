//! Canonical text and parse error messages.

use std::fmt::Write as _;

use barque_query::{NESTING_MAX, ParseErrorKind, TEXT_CHARS_MAX, parse, parse_canonical};
use expect_test::{Expect, expect};

/// Prints the canonical text or the rendered error for each input line.
fn check(texts: &str, expected: Expect) {
    let mut table = String::new();
    for text in texts.lines().map(str::trim).filter(|line| !line.is_empty()) {
        match parse(text) {
            Ok(expression) => writeln!(table, "{expression}").unwrap(),
            Err(error) => writeln!(table, "{}", error.render(text)).unwrap(),
        }
    }
    expected.assert_eq(&table);
}

#[test]
fn equivalent_inputs_share_canonical_text() {
    check(
        r#"
        attribute:stack==prod&&!attribute:a exists||runningTasksCount less_than 007
        (((attribute:stack equals "prod")))
        not(not(not attribute:a not_exists))
        (agentConnected == true and attribute:a exists) and (attribute:b exists or attribute:c exists)
        registeredAt > 2018-06-18 or registeredAt > 2018-06-19T00:28:28.25+02:00
        attribute:a in['it''s',"say ""so""",'',plain,'(x)']
        attribute:a == and or attribute:b == 'or'
        agentVersion >= v1.014.5+build
        attribute:a =~ (t2|m5)\..* and attribute:b !~ "g 2"
        task:group ! in [ 'a' ] and task:group !exists
        "#,
        expect![[r#"
            attribute:stack == prod and not(attribute:a exists) or runningTasksCount < 7
            attribute:stack == prod
            not(not(not(attribute:a !exists)))
            (agentConnected == true and attribute:a exists) and (attribute:b exists or attribute:c exists)
            registeredAt > 2018-06-18T00:00:00Z or registeredAt > 2018-06-18T22:28:28.250Z
            attribute:a in ['it''s', 'say "so"', '', plain, '(x)']
            attribute:a == and or attribute:b == or
            agentVersion >= 1.14.5
            attribute:a =~ '(t2|m5)\..*' and attribute:b !~ 'g 2'
            task:group !in [a] and task:group !exists
        "#]],
    );
}

#[test]
fn reports_subject_and_operator_errors() {
    check(
        "
        attribute:stack = prod
        atribute:stack == prod
        AgentVersion < 1.2
        attribute: == prod
        attribute:st%ck == prod
        attribute:stack ist prod
        attribute:stack Equals prod
        attribute:stack
        attribute:stack ==
        agentConnected > true
        agentConnected == yes
        ec2InstanceId exists
        task:group > a
        runningTasksCount in [1, 2]
        ",
        expect![[r#"
            attribute:stack = prod
                            ^ found `=`, expected a complete operator; did you mean `==`?
            atribute:stack == prod
            ^^^^^^^^^^^^^^ found `atribute:stack`, expected a subject (agentConnected, agentVersion, attribute:NAME, ec2InstanceId, registeredAt, runningTasksCount, task:group), `not` or `(`; did you mean `attribute:stack`?
            AgentVersion < 1.2
            ^^^^^^^^^^^^ found `AgentVersion`, expected a subject (agentConnected, agentVersion, attribute:NAME, ec2InstanceId, registeredAt, runningTasksCount, task:group), `not` or `(`; did you mean `agentVersion`?
            attribute: == prod
            ^^^^^^^^^^ found `attribute:`, expected an attribute's name of 1 to 128 letters, digits and - _ . / \ : after `attribute:`
            attribute:st%ck == prod
            ^^^^^^^^^^^^^^^ found `attribute:st%ck`, expected an attribute's name of 1 to 128 letters, digits and - _ . / \ : after `attribute:`
            attribute:stack ist prod
                            ^^^ found `ist`, expected an operator (== != > >= < <= in !in =~ !~ exists !exists)
            attribute:stack Equals prod
                            ^^^^^^ found `Equals`, expected an operator (== != > >= < <= in !in =~ !~ exists !exists); did you mean `equals`?
            attribute:stack
                           ^ found the end, expected an operator (== != > >= < <= in !in =~ !~ exists !exists)
            attribute:stack ==
                              ^ found the end, expected a value
            agentConnected > true
                           ^ agentConnected does not support the operator `>`; supported operators: == != in !in =~ !~
            agentConnected == yes
                              ^^^ found `yes`, expected `true` or `false`
            ec2InstanceId exists
                          ^^^^^^ ec2InstanceId does not support the operator `exists`; supported operators: == != in !in =~ !~
            task:group > a
                       ^ task:group does not support the operator `>`; supported operators: == != in !in =~ !~ exists !exists
            runningTasksCount in [1, 2]
                              ^^ runningTasksCount does not support the operator `in`; supported operators: == != > >= < <=
        "#]],
    );
}

#[test]
fn reports_argument_errors() {
    check(
        "
        runningTasksCount == +1
        runningTasksCount == 1.5
        registeredAt < 2018-02-30
        registeredAt < yesterday
        agentVersion == latest
        attribute:a in []
        attribute:a in [a b]
        attribute:a in [a,]
        attribute:a in a
        attribute:a == 'open
        attribute:a =~ (open
        attribute:a =~ (?=look)
        attribute:a =~ (a{1000}){1000}
        attribute:a =~ (a?){99}a{99}
        attribute:a =~
        ",
        expect![[r#"
            runningTasksCount == +1
                                 ^^ found `+1`, expected a whole number
            runningTasksCount == 1.5
                                 ^^^ found `1.5`, expected a whole number
            registeredAt < 2018-02-30
                           ^^^^^^^^^^ found `2018-02-30`, expected a date such as 2018-06-18, 2018-06-18T22:28:28, 2018-06-18T22:28:28Z or 2018-06-18T22:28:28+00:00
            registeredAt < yesterday
                           ^^^^^^^^^ found `yesterday`, expected a date such as 2018-06-18, 2018-06-18T22:28:28, 2018-06-18T22:28:28Z or 2018-06-18T22:28:28+00:00
            agentVersion == latest
                            ^^^^^^ found `latest`, expected a version such as 1.14.5
            attribute:a in []
                            ^ found `]`, expected a list element
            attribute:a in [a b]
                              ^ found `b`, expected `,` or `]`
            attribute:a in [a,]
                              ^ found `]`, expected a list element
            attribute:a in a
                           ^ found `a`, expected a list such as [a, b]
            attribute:a == 'open
                           ^^^^^ the quote ' is not closed
            attribute:a =~ (open
                           ^^^^^ invalid pattern: found open group without closing ')'
            attribute:a =~ (?=look)
                           ^^^^^^^^ invalid pattern: look-around is not supported
            attribute:a =~ (a{1000}){1000}
                           ^^^^^^^^^^^^^^^ invalid pattern: compiled regex exceeded size limit
            attribute:a =~ (a?){99}a{99}
                           ^^^^^^^^^^^^^ invalid pattern: compiled regex exceeded size limit
            attribute:a =~
                          ^ found the end, expected a pattern such as g2.*
        "#]],
    );
}

#[test]
fn reports_structure_errors() {
    check(
        "
        attribute:stack == prod AND runningTasksCount > 1
        attribute:stack == prod runningTasksCount > 1
        (attribute:a exists
        attribute:a exists)
        attribute:a !matches x
        attribute:a exists & attribute:b exists
        not
        ()
        ",
        expect![[r#"
            attribute:stack == prod AND runningTasksCount > 1
                                    ^^^ found `AND`, expected `and`, `or` or the end; did you mean `and`?
            attribute:stack == prod runningTasksCount > 1
                                    ^^^^^^^^^^^^^^^^^ found `runningTasksCount`, expected `and`, `or` or the end
            (attribute:a exists
                               ^ found the end, expected `and`, `or` or `)`
            attribute:a exists)
                              ^ found `)`, expected `and`, `or` or the end
            attribute:a !matches x
                         ^^^^^^^ found `matches`, expected `exists` or `in` after `!`
            attribute:a exists & attribute:b exists
                               ^ found `&`, expected a complete operator; did you mean `&&`?
            not
               ^ found the end, expected a subject (agentConnected, agentVersion, attribute:NAME, ec2InstanceId, registeredAt, runningTasksCount, task:group), `not` or `(`
            ()
             ^ found `)`, expected a subject (agentConnected, agentVersion, attribute:NAME, ec2InstanceId, registeredAt, runningTasksCount, task:group), `not` or `(`
        "#]],
    );
}

#[test]
fn rejects_empty_text() {
    for text in ["", "  ", "\n\t"] {
        let error = parse(text).unwrap_err();
        assert!(
            matches!(error.kind(), ParseErrorKind::Unexpected { found, .. } if found == "the end"),
            "{error}"
        );
        assert_eq!(error.span(), text.len()..text.len());
    }
}

#[test]
fn truncates_long_text_around_caret() {
    let many = "attribute:a exists and ".repeat(20);
    let text = format!("{many}attribute:b = c and {many}");
    expect![[r#"
        ...  and attribute:a exists and attribute:b = c and attribute:a exists and attribute: ...
                                                    ^ found `=`, expected a complete operator; did you mean `==`?"#]]
    .assert_eq(&parse(&text).unwrap_err().render(&text));
}

#[test]
fn limits_length_in_characters() {
    let padded = |length: usize| format!("{:<length$}", "attribute:a == \u{fc}");
    assert!(parse(&padded(TEXT_CHARS_MAX)).is_ok());
    for length in [TEXT_CHARS_MAX + 1, 20 * TEXT_CHARS_MAX] {
        let error = parse(&padded(length)).unwrap_err();
        assert!(matches!(error.kind(), ParseErrorKind::TooLong { .. }), "{error}");
    }
}

#[test]
fn nesting_is_bounded() {
    let nested = |open: &str, close: &str, depth: usize| {
        format!("{}attribute:a exists{}", open.repeat(depth), close.repeat(depth))
    };
    for (open, close) in [("(", ")"), ("!", ""), ("not ", ""), ("not(", ")")] {
        let deepest = parse(&nested(open, close, NESTING_MAX)).unwrap();
        assert_eq!(parse_canonical(&deepest.to_string()).unwrap(), deepest);
        let error = parse(&nested(open, close, NESTING_MAX + 1)).unwrap_err();
        assert!(matches!(error.kind(), ParseErrorKind::TooDeep { .. }), "{error}");
    }
    assert!(parse(&"(".repeat(TEXT_CHARS_MAX)).is_err());
}

#[test]
fn longest_input_round_trips() {
    let unit = format!("{}attribute:a==b||", "!".repeat(NESTING_MAX));
    let text = unit.repeat(TEXT_CHARS_MAX / unit.len());
    let text = text.trim_end_matches('|');
    let expression = parse(text).unwrap();
    let canonical = expression.to_string();
    assert!(canonical.chars().count() > TEXT_CHARS_MAX);
    assert_eq!(parse_canonical(&canonical).unwrap(), expression);
}
