//! Subnets of the task network and their address allocation order.

use barque_model::network::{AddressRange, attachment_id, interface_id};
use barque_model::{Network, NetworkConfiguration, SecurityGroupId, SubnetId, TaskId};
use expect_test::{Expect, expect};
use std::fmt::Write;

fn check(network: &Network, expected: Expect) {
    let mut text = format!("{}, gateway {}\n", network.range(), network.range().gateway());
    for subnet in network.subnets() {
        let addresses: Vec<_> = subnet.addresses().collect();
        let first = addresses.first().unwrap();
        let last = addresses.last().unwrap();
        let count = addresses.len();
        writeln!(text, "{} {:?} {}: {count} from {first} to {last}", subnet.id, subnet.zone, subnet.range)
            .unwrap();
    }
    expected.assert_eq(&text);
}

#[test]
fn each_zone_gets_own_subnet() {
    let mut network = Network::default();
    assert!(network.add_zone("us-east-1a") && network.add_zone("us-east-1b"));
    assert!(!network.add_zone("us-east-1a"), "the zone already has a subnet");
    check(
        &network,
        expect![[r#"
        10.178.0.0/16, gateway 10.178.0.1
        subnet-08f53d4b5c4a8cb52 "us-east-1a" 10.178.0.0/20: 4091 from 10.178.0.4 to 10.178.15.254
        subnet-08f53d3b5c4a8c99f "us-east-1b" 10.178.16.0/20: 4091 from 10.178.16.4 to 10.178.31.254
    "#]],
    );
}

#[test]
fn seventeenth_zone_gets_no_subnet() {
    let zones: Vec<String> = (0..17).map(|number| format!("z{number}")).collect();
    let network = Network::new("10.0.0.0/24".parse().unwrap(), zones.iter().map(String::as_str)).unwrap();
    assert_eq!(network.subnets().len(), 16);
    assert_eq!(network.subnets()[15].range.to_string(), "10.0.0.240/28");
    assert!(network.subnet_for_zone("z16").is_none());
}

#[test]
fn last_allocated_address_is_reused_last() {
    let mut network = Network::new("10.0.0.0/24".parse().unwrap(), ["a"]).unwrap();
    let id = SubnetId::of("a");
    network.record_allocation(id, "10.0.0.6".parse().unwrap());
    let order: Vec<String> =
        network.subnet(id).unwrap().addresses().map(|address| address.to_string()).collect();
    assert_eq!(order.join(" ").replace("10.0.0.", ""), "7 8 9 10 11 12 13 14 4 5 6");
}

#[test]
fn parses_cidr_blocks() {
    let parse = |text: &str| match text.parse::<AddressRange>() {
        Ok(range) => format!("{range} to {}\n", range.last()),
        Err(invalid) => format!("{invalid}\n"),
    };
    let lines: String =
        ["10.0.0.0/8", "10.0.0.1/8", "10.0.0.0", "10.0.0.0/33", "0.0.0.0/0"].map(parse).concat();
    expect![[r#"
        10.0.0.0/8 to 10.255.255.255
        Invalid CIDR block: 10.0.0.1/8
        Invalid CIDR block: 10.0.0.0
        Invalid CIDR block: 10.0.0.0/33
        Invalid CIDR block: 0.0.0.0/0
    "#]]
    .assert_eq(&lines);
    let sizes = ["10.0.0.0/7", "10.0.0.0/25"].map(|text| Network::new(text.parse().unwrap(), []).is_err());
    assert_eq!(sizes, [true, true]);
}

#[test]
fn ids_use_aws_formats() {
    let subnet = SubnetId::of("us-east-1a");
    assert_eq!(subnet.to_string().parse(), Ok(subnet));
    let task = TaskId(0x0123_4567_89ab_cdef_0011_2233_4455_6677);
    let lines = [
        subnet.to_string(),
        SecurityGroupId::of("default").to_string(),
        interface_id(task),
        attachment_id(task),
        "subnet-123".parse::<SubnetId>().unwrap_err().to_string(),
        "sg-123".parse::<SecurityGroupId>().unwrap_err().to_string(),
    ];
    expect![[r#"
        subnet-08f53d4b5c4a8cb52
        sg-0ebada5168620c5fe
        eni-001326754cdfeab98
        fedcba98-7654-3210-ffee-ddccbbaa9988
        Error retrieving subnet information for [subnet-123]: The subnet ID 'subnet-123' does not exist (ErrorCode: InvalidSubnetID.NotFound)
        Error retrieving security group information for [sg-123]: The security group 'sg-123' does not exist (ErrorCode: InvalidGroup.NotFound)"#]].assert_eq(&lines.join("\n"));
}

#[test]
fn empty_subnet_list_allows_all_subnets() {
    let network = Network::new("10.0.0.0/16".parse().unwrap(), ["a", "b"]).unwrap();
    let restricted =
        NetworkConfiguration { subnets: vec![SubnetId::of("b")], ..NetworkConfiguration::default() };
    assert_eq!(network.zones(Some(&NetworkConfiguration::default())), None);
    assert_eq!(network.zones(Some(&restricted)), Some(vec!["b".into()]));
    assert!(restricted.allows(SubnetId::of("b")) && !restricted.allows(SubnetId::of("a")));
}
