//! Evaluation of expressions: AWS's documented examples, every operator, and cases that the documentation
//! leaves unspecified.

use std::fmt::Write as _;

use crate::fixture::Instance;
use barque_query::parse;
use expect_test::{Expect, expect};

/// Five instances that differ in every queryable property.
const FLEET: &str = "
    i1 connected version=1.14.4 ec2=i-abcd1234 registered=1518393600000 tasks=1 groups=service:production ecs.availability-zone=us-east-1a ecs.instance-type=t2.small stack=prod cores=8
    i2 connected version=1.14.5 ec2=i-wxyx7890 registered=1518480000000 tasks=0 ecs.availability-zone=us-east-1b ecs.instance-type=g2.2xlarge stack=test cores=16
    i3 version=1.100.0 ec2=i-3 registered=1529360908500 tasks=4 groups=database,family:job ecs.availability-zone=us-east-1d ecs.instance-type=g2.8xlarge stack=
    i4 connected tasks=2 groups=database,service:production ecs.availability-zone=us-east-1c ecs.instance-type=m5g2.large cores=many
    i5 connected version=latest registered=1529360908999 tasks=9 groups=service:web";

/// Prints the matching instances for each expression.
fn check(expressions: &str, expected: Expect) {
    let fleet: Vec<(&str, Instance)> = FLEET
        .lines()
        .filter_map(|line| line.trim().split_once(' '))
        .map(|(name, fixture)| (name, Instance::new(fixture)))
        .collect();
    let mut table = String::new();
    for text in expressions.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let expression = parse(text).unwrap_or_else(|error| panic!("{}", error.render(text)));
        let names: Vec<&str> = fleet
            .iter()
            .filter(|(_, instance)| expression.matches(instance))
            .map(|(name, _)| *name)
            .collect();
        writeln!(table, "{text} -> {}", if names.is_empty() { "none".into() } else { names.join(" ") })
            .unwrap();
    }
    expected.assert_eq(&table);
}

#[test]
fn evaluates_documented_examples() {
    check(
        "
        attribute:ecs.instance-type == t2.small
        attribute:ecs.availability-zone in [us-east-1a, us-east-1b]
        attribute:ecs.instance-type =~ g2.* and attribute:ecs.availability-zone != us-east-1d
        task:group == service:production
        not(task:group == database)
        runningTasksCount == 1
        agentVersion < 1.14.5
        registeredAt < 2018-02-13
        ec2InstanceId in ['i-abcd1234', 'i-wxyx7890']
        attribute:stack != prod
        (agentConnected == false or runningTasksCount > 1) and attribute:stack exists
        ",
        expect![[r#"
            attribute:ecs.instance-type == t2.small -> i1
            attribute:ecs.availability-zone in [us-east-1a, us-east-1b] -> i1 i2
            attribute:ecs.instance-type =~ g2.* and attribute:ecs.availability-zone != us-east-1d -> i2
            task:group == service:production -> i1 i4
            not(task:group == database) -> i1 i2 i5
            runningTasksCount == 1 -> i1
            agentVersion < 1.14.5 -> i1
            registeredAt < 2018-02-13 -> i1 i4
            ec2InstanceId in ['i-abcd1234', 'i-wxyx7890'] -> i1 i2
            attribute:stack != prod -> i2 i3
            (agentConnected == false or runningTasksCount > 1) and attribute:stack exists -> i3
        "#]],
    );
}

#[test]
fn operators_have_keyword_forms() {
    check(
        "
        attribute:stack == prod
        attribute:stack equals prod
        attribute:stack != prod
        attribute:stack not_equals prod
        runningTasksCount > 2
        runningTasksCount greater_than 2
        runningTasksCount >= 2
        runningTasksCount greater_than_equal 2
        runningTasksCount < 2
        runningTasksCount less_than 2
        runningTasksCount <= 2
        runningTasksCount less_than_equal 2
        attribute:cores exists
        attribute:cores !exists
        attribute:cores not_exists
        attribute:stack in [prod, test]
        attribute:stack !in [prod, test]
        attribute:stack not_in [prod, test]
        attribute:stack =~ (prod|test)
        attribute:stack matches (prod|test)
        attribute:stack !~ (prod|test)
        attribute:stack not_matches (prod|test)
        ",
        expect![[r#"
            attribute:stack == prod -> i1
            attribute:stack equals prod -> i1
            attribute:stack != prod -> i2 i3
            attribute:stack not_equals prod -> i2 i3
            runningTasksCount > 2 -> i3 i5
            runningTasksCount greater_than 2 -> i3 i5
            runningTasksCount >= 2 -> i3 i4 i5
            runningTasksCount greater_than_equal 2 -> i3 i4 i5
            runningTasksCount < 2 -> i1 i2
            runningTasksCount less_than 2 -> i1 i2
            runningTasksCount <= 2 -> i1 i2 i4
            runningTasksCount less_than_equal 2 -> i1 i2 i4
            attribute:cores exists -> i1 i2 i4
            attribute:cores !exists -> i3 i5
            attribute:cores not_exists -> i3 i5
            attribute:stack in [prod, test] -> i1 i2
            attribute:stack !in [prod, test] -> i3
            attribute:stack not_in [prod, test] -> i3
            attribute:stack =~ (prod|test) -> i1 i2
            attribute:stack matches (prod|test) -> i1 i2
            attribute:stack !~ (prod|test) -> i3
            attribute:stack not_matches (prod|test) -> i3
        "#]],
    );
}

#[test]
fn absent_value_matches_only_not_exists() {
    check(
        "
        attribute:nothing == x
        attribute:nothing != x
        attribute:nothing < x
        attribute:nothing in [x]
        attribute:nothing !in [x]
        attribute:nothing =~ .*
        attribute:nothing !~ x
        attribute:nothing exists
        attribute:nothing !exists
        not attribute:nothing == x
        ec2InstanceId != i-3
        agentVersion != 1.0
        ",
        expect![[r#"
            attribute:nothing == x -> none
            attribute:nothing != x -> none
            attribute:nothing < x -> none
            attribute:nothing in [x] -> none
            attribute:nothing !in [x] -> none
            attribute:nothing =~ .* -> none
            attribute:nothing !~ x -> none
            attribute:nothing exists -> none
            attribute:nothing !exists -> i1 i2 i3 i4 i5
            not attribute:nothing == x -> i1 i2 i3 i4 i5
            ec2InstanceId != i-3 -> i1 i2
            agentVersion != 1.0 -> i1 i2 i3
        "#]],
    );
}

#[test]
fn empty_value_counts_as_present() {
    check(
        "
        attribute:stack == ''
        attribute:stack != ''
        attribute:stack exists
        attribute:stack =~ ''
        ",
        expect![[r#"
            attribute:stack == '' -> i3
            attribute:stack != '' -> i1 i2
            attribute:stack exists -> i1 i2 i3
            attribute:stack =~ '' -> i3
        "#]],
    );
}

#[test]
fn negative_group_test_requires_no_matching_task() {
    check(
        "
        task:group == database
        task:group != database
        task:group in [database, service:web]
        task:group !in [database, service:web]
        task:group =~ service:.*
        task:group !~ service:.*
        task:group exists
        task:group !exists
        ",
        expect![[r#"
            task:group == database -> i3 i4
            task:group != database -> i1 i2 i5
            task:group in [database, service:web] -> i3 i4 i5
            task:group !in [database, service:web] -> i1 i2
            task:group =~ service:.* -> i1 i4 i5
            task:group !~ service:.* -> i2 i3
            task:group exists -> i1 i3 i4 i5
            task:group !exists -> i2
        "#]],
    );
}

#[test]
fn pattern_must_match_whole_value() {
    check(
        r"
        attribute:ecs.instance-type =~ g2
        attribute:ecs.instance-type =~ .*g2.*
        attribute:ecs.instance-type =~ g2\.(2|8)xlarge
        attribute:ecs.instance-type =~ 't2|g2\..*'
        attribute:ecs.instance-type =~ [mt][25].* && agentConnected == true
        (attribute:ecs.instance-type =~ (t|m).*) and agentConnected =~ t.*
        attribute:ecs.instance-type =~ t2.*||attribute:ecs.instance-type =~ m5.*
        ",
        expect![[r#"
            attribute:ecs.instance-type =~ g2 -> none
            attribute:ecs.instance-type =~ .*g2.* -> i2 i3 i4
            attribute:ecs.instance-type =~ g2\.(2|8)xlarge -> i2 i3
            attribute:ecs.instance-type =~ 't2|g2\..*' -> i2 i3
            attribute:ecs.instance-type =~ [mt][25].* && agentConnected == true -> i1 i4
            (attribute:ecs.instance-type =~ (t|m).*) and agentConnected =~ t.* -> i1 i4
            attribute:ecs.instance-type =~ t2.*||attribute:ecs.instance-type =~ m5.* -> i1 i4
        "#]],
    );
}

#[test]
fn versions_compare_by_number() {
    check(
        "
        agentVersion > 1.14.5
        agentVersion >= 1.14.5
        agentVersion == v1.14.5
        agentVersion == 1.100
        agentVersion < 1.100.0-rc.1
        agentVersion != 1.14.5
        agentVersion <= 1.14.5+build.7
        ",
        expect![[r#"
            agentVersion > 1.14.5 -> i3
            agentVersion >= 1.14.5 -> i2 i3
            agentVersion == v1.14.5 -> i2
            agentVersion == 1.100 -> i3
            agentVersion < 1.100.0-rc.1 -> i1 i2
            agentVersion != 1.14.5 -> i1 i3
            agentVersion <= 1.14.5+build.7 -> i1 i2
        "#]],
    );
}

#[test]
fn dates_compare_at_written_precision() {
    check(
        "
        registeredAt == 2018-06-18T22:28:28+00:00
        registeredAt == 2018-06-18T22:28:28Z
        registeredAt == 2018-06-18T22:28:28
        registeredAt == 2018-06-19T00:28:28+02:00
        registeredAt == 2018-06-18T22:28:28.5Z
        registeredAt > 2018-06-18T22:28:28
        registeredAt > 2018-06-18T22:28:28.500
        registeredAt >= 2018-06-18T22:28:28
        registeredAt > 2018-02-12
        registeredAt <= 2018-02-13
        ",
        expect![[r#"
            registeredAt == 2018-06-18T22:28:28+00:00 -> i3 i5
            registeredAt == 2018-06-18T22:28:28Z -> i3 i5
            registeredAt == 2018-06-18T22:28:28 -> i3 i5
            registeredAt == 2018-06-19T00:28:28+02:00 -> i3 i5
            registeredAt == 2018-06-18T22:28:28.5Z -> i3
            registeredAt > 2018-06-18T22:28:28 -> none
            registeredAt > 2018-06-18T22:28:28.500 -> i5
            registeredAt >= 2018-06-18T22:28:28 -> i3 i5
            registeredAt > 2018-02-12 -> i2 i3 i5
            registeredAt <= 2018-02-13 -> i1 i2 i4
        "#]],
    );
}

#[test]
fn attribute_ordering_is_numeric_for_integers() {
    check(
        "
        attribute:cores > 9
        attribute:cores >= 16
        attribute:cores < 9
        attribute:cores > l
        attribute:cores == 08
        ",
        expect![[r#"
            attribute:cores > 9 -> i2 i4
            attribute:cores >= 16 -> i2 i4
            attribute:cores < 9 -> i1
            attribute:cores > l -> i4
            attribute:cores == 08 -> none
        "#]],
    );
}

#[test]
fn precedence_is_not_then_and_then_or() {
    check(
        "
        not agentConnected == true or runningTasksCount == 0
        not (agentConnected == true or runningTasksCount == 0)
        !agentConnected == true and runningTasksCount == 4
        task:group == database or task:group == service:web and runningTasksCount == 1
        (task:group == database or task:group == service:web) and runningTasksCount == 9
        !!agentConnected == false
        ",
        expect![[r#"
            not agentConnected == true or runningTasksCount == 0 -> i2 i3
            not (agentConnected == true or runningTasksCount == 0) -> i3
            !agentConnected == true and runningTasksCount == 4 -> i3
            task:group == database or task:group == service:web and runningTasksCount == 1 -> i3 i4
            (task:group == database or task:group == service:web) and runningTasksCount == 9 -> i5
            !!agentConnected == false -> i3
        "#]],
    );
}
