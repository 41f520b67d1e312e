//! Parsing and limits of security group rules.

use barque_model::security_group::{AddressBlock, Direction, Traffic};
use barque_model::{SecurityGroup, SecurityGroupRule, Timestamp};
use expect_test::{Expect, expect};

fn rule(text: &str) -> Result<SecurityGroupRule, barque_model::Invalid> {
    let words: Vec<&str> = text.split_whitespace().collect();
    let [protocol, first, last, peer] = words[..] else { panic!("{text}") };
    Ok(SecurityGroupRule {
        direction: Direction::Ingress,
        traffic: Traffic::new(protocol, first.parse().unwrap(), last.parse().unwrap())?,
        peer: peer.parse()?,
    })
}

fn check(lines: &[&str], expected: Expect) {
    let describe =
        |line: &&str| rule(line).map_or_else(|invalid| invalid.to_string(), |rule| rule.to_string());
    expected.assert_eq(&(lines.iter().map(describe).collect::<Vec<_>>().join("\n") + "\n"));
}

#[test]
fn parses_and_formats_rules() {
    check(
        &[
            "tcp 80 80 0.0.0.0/0",
            "udp 5000 5010 10.1.2.3/8",
            "tcp 0 65535 sg-08f53d4b5c4a8cb52",
            "icmp 0 0 192.0.2.1/32",
            "all 0 0 10.0.0.0/8",
            "all 80 80 10.0.0.0/8",
            "tcp 90 80 10.0.0.0/8",
            "tcp 80 65536 10.0.0.0/8",
            "gre 0 0 10.0.0.0/8",
            "tcp 80 80 10.0.0.0",
            "tcp 80 80 10.0.0.0/33",
            "tcp 80 80 sg-web",
        ],
        expect![[r#"
            tcp 80 from 0.0.0.0/0
            udp 5000-5010 from 10.0.0.0/8
            tcp from sg-08f53d4b5c4a8cb52
            icmp from 192.0.2.1/32
            all from 10.0.0.0/8
            The protocol all has no ports.
            Invalid port range: 90 to 80
            Invalid port range: 80 to 65536
            Invalid value 'gre' for IP protocol: must be tcp, udp, icmp or all.
            CIDR block 10.0.0.0 is malformed
            CIDR block 10.0.0.0/33 is malformed
            Error retrieving security group information for [sg-web]: The security group 'sg-web' does not exist (ErrorCode: InvalidGroup.NotFound)
        "#]],
    );
}

#[test]
fn limits_rules_to_sixty_per_direction() {
    let mut group = SecurityGroup::new("web", "", Timestamp(1)).unwrap();
    let rule = |last: u8| SecurityGroupRule {
        direction: Direction::Ingress,
        traffic: Traffic::All,
        peer: barque_model::security_group::Peer::Addresses(
            AddressBlock::containing([10, 0, 0, last].into(), 32).unwrap(),
        ),
    };
    let rules: Vec<_> = (0..60).map(rule).collect();
    group.change_rules(&rules, &[]).unwrap();
    group.clone().change_rules(&[rule(60)], &[]).unwrap_err();
    group.change_rules(&[rule(60)], &[rule(0)]).unwrap();
}
