//! The default network ACL of each VPC. ACLs are not enforced, so only entries that allow everything are accepted.
//!
//! Terraform adopts an ACL by deleting all entries and then creating the configured ones. The last allowing entry
//! of a direction can therefore be deleted while the VPC is unused. Until another one is created, the ACL is
//! described with a replacement, so that it never appears to block traffic.

use barque_aws_protocol::shape::Empty;
use barque_model::VpcId;
use barque_service_kit::{Access, Caller, Error, Mutation, Transaction, View};

use crate::describe::{Items, describe};
use crate::error::{association_not_found, error, invalid_value};
use crate::filter::Table;
use crate::resource::{Type, related_id};
use crate::shapes::{self, RuleAction, op};
use crate::stored::AclEntry;
use crate::{subnet, tag, vpc};

const INITIAL_NUMBER: i32 = 100;
/// The number of the final entry of every ACL, which denies what no other entry matches.
const FINAL_NUMBER: i32 = 32767;
/// Maximum entries per direction.
const ENTRIES_MAX: usize = 20;
const ASSOCIATION_PREFIX: &str = "aclassoc-";
const ALL_IPV4: &str = "0.0.0.0/0";
const ALL_IPV6: &str = "::/0";

/// Returns the VPC that has this ACL.
pub(crate) fn find(view: &View<'_>, id: &str) -> Result<VpcId, Error> {
    let vpc = vpc::find(view, &Type::Vpc.id_for(id)).ok().filter(|_| Type::NetworkAcl.id_for(id) == id);
    vpc.map(|vpc| vpc.id).ok_or_else(|| Type::NetworkAcl.not_found(id))
}

pub(crate) fn initial_entries() -> Vec<AclEntry> {
    effective(Vec::new())
}

fn allows_ipv4(entries: &[AclEntry], is_egress: bool) -> bool {
    entries.iter().any(|entry| entry.is_egress == is_egress && !entry.is_ipv6)
}

fn position(entries: &[AclEntry], is_egress: bool, number: i32) -> Option<usize> {
    entries.iter().position(|entry| (entry.is_egress, entry.number) == (is_egress, number))
}

/// Adds an allowing entry to each direction that has none.
fn effective(mut entries: Vec<AclEntry>) -> Vec<AclEntry> {
    for is_egress in [false, true] {
        let free =
            (INITIAL_NUMBER..FINAL_NUMBER).find(|number| position(&entries, is_egress, *number).is_none());
        let number = free.filter(|_| !allows_ipv4(&entries, is_egress));
        entries.extend(number.map(|number| AclEntry { is_egress, number, is_ipv6: false }));
    }
    entries
}

fn describe_one(view: &View<'_>, vpc: VpcId) -> Result<(String, shapes::NetworkAcl), Error> {
    let id = Type::NetworkAcl.id_for(&vpc.to_string());
    let mut entries = effective(vpc::settings(view, vpc)?.acl_entries);
    entries.extend([false, true].map(|is_egress| AclEntry {
        is_egress,
        number: FINAL_NUMBER,
        is_ipv6: false,
    }));
    entries.sort_by_key(|entry| (!entry.is_egress, entry.number));
    let entries = entries.iter().map(|entry| shapes::NetworkAclEntry {
        cidr_block: (!entry.is_ipv6).then(|| ALL_IPV4.to_owned()),
        egress: Some(entry.is_egress),
        ipv6_cidr_block: entry.is_ipv6.then(|| ALL_IPV6.to_owned()),
        protocol: Some("-1".to_owned()),
        rule_action: Some(if entry.number == FINAL_NUMBER { RuleAction::Deny } else { RuleAction::Allow }),
        rule_number: Some(entry.number),
        ..Default::default()
    });
    let associations = view.network().subnets_of(vpc).map(|subnet| shapes::NetworkAclAssociation {
        network_acl_association_id: Some(related_id(ASSOCIATION_PREFIX, &subnet.id.to_string())),
        network_acl_id: Some(id.clone()),
        subnet_id: Some(subnet.id.to_string()),
    });
    let acl = shapes::NetworkAcl {
        associations: Some(associations.collect()),
        entries: Some(entries.collect()),
        is_default: Some(true),
        network_acl_id: Some(id.clone()),
        owner_id: Some(view.scope().account.clone()),
        tags: Some(tag::describe(view, &id)?),
        vpc_id: Some(vpc.to_string()),
    };
    Ok((id, acl))
}

fn describe_all(view: &View<'_>) -> Result<Items<shapes::NetworkAcl>, Error> {
    view.network().vpcs().map(|vpc| describe_one(view, vpc.id)).collect()
}

const FILTERS: Table = &[
    ("association.association-id", "Associations.NetworkAclAssociationId"),
    ("association.network-acl-id", "Associations.NetworkAclId"),
    ("association.subnet-id", "Associations.SubnetId"),
    ("default", "IsDefault"),
    ("entry.cidr", "Entries.CidrBlock"),
    ("entry.egress", "Entries.Egress"),
    ("entry.ipv6-cidr", "Entries.Ipv6CidrBlock"),
    ("entry.protocol", "Entries.Protocol"),
    ("entry.rule-action", "Entries.RuleAction"),
    ("entry.rule-number", "Entries.RuleNumber"),
    ("network-acl-id", "NetworkAclId"),
    ("owner-id", "OwnerId"),
    ("tag", "Tags"),
    ("vpc-id", "VpcId"),
];

describe!(
    DescribeNetworkAcls, Type::NetworkAcl, FILTERS, |view, _| describe_all(view),
    ids: network_acl_ids = "NetworkAclIds", filters: filters = "Filters",
    output: DescribeNetworkAclsResult.network_acls
);

impl Mutation for op::CreateNetworkAclEntry {
    // As in EC2, `PortRange` has no meaning for the protocol -1.
    const FIELDS: &'static [&'static str] = &[
        "CidrBlock=0.0.0.0/0",
        "DryRun",
        "Egress",
        "Ipv6CidrBlock=::/0",
        "NetworkAclId",
        "PortRange",
        "Protocol=-1",
        "RuleAction=allow",
        "RuleNumber",
    ];
    const IS_RECORDED_ONLY: bool = true;

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![Type::NetworkAcl.access(view, &input.network_acl_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let mut settings = vpc::settings(tx, find(tx, &input.network_acl_id)?)?;
        let is_egress = input.egress;
        let number = input.rule_number;
        let is_ipv6 = input.ipv6_cidr_block.is_some();
        if input.cidr_block.is_some() == is_ipv6 {
            let message = "The request must contain exactly one of cidrBlock and ipv6CidrBlock.";
            return Err(error("InvalidParameterCombination", message));
        }
        if !(1..FINAL_NUMBER).contains(&number) {
            return Err(invalid_value("ruleNumber", &number.to_string(), "It must be from 1 to 32766."));
        }
        if position(&settings.acl_entries, is_egress, number).is_some() {
            let message = format!("The network acl entry identified by {number} already exists.");
            return Err(error("NetworkAclEntryAlreadyExists", message));
        }
        if settings.acl_entries.iter().filter(|entry| entry.is_egress == is_egress).count() >= ENTRIES_MAX {
            return Err(error(
                "NetworkAclEntryLimitExceeded",
                "The maximum number of entries has been reached.",
            ));
        }
        settings.acl_entries.push(AclEntry { is_egress, number, is_ipv6 });
        tx.put(&settings)?;
        Ok(Empty {})
    }
}

fn has_interfaces(view: &View<'_>, vpc: VpcId) -> bool {
    let is_used = |state: &barque_state::State| {
        state.network().subnets_of(vpc).any(|subnet| state.allocated_address_count(subnet) > 0)
    };
    view.with_state(is_used).unwrap_or_default()
}

impl Mutation for op::DeleteNetworkAclEntry {
    const FIELDS: &'static [&'static str] = &["DryRun", "Egress", "NetworkAclId", "RuleNumber"];
    const IS_RECORDED_ONLY: bool = true;

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![Type::NetworkAcl.access(view, &input.network_acl_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let vpc = find(tx, &input.network_acl_id)?;
        let is_egress = input.egress;
        let number = input.rule_number;
        let mut settings = vpc::settings(tx, vpc)?;
        let mut remaining = effective(settings.acl_entries.clone());
        let not_found =
            || error("InvalidNetworkAclEntry.NotFound", format!("The entry {number} does not exist."));
        let deleted = remaining.remove(position(&remaining, is_egress, number).ok_or_else(not_found)?);
        if !allows_ipv4(&remaining, is_egress) && has_interfaces(tx, vpc) {
            let message = "Network ACLs that restrict traffic are not supported by this server, and this is the last \
                           entry that allows it. Use security groups instead.";
            return Err(error("UnsupportedOperation", message));
        }
        settings.acl_entries.retain(|entry| *entry != deleted);
        tx.put(&settings)?;
        Ok(Empty {})
    }
}

/// A VPC has one ACL, so this can only confirm the existing association.
impl Mutation for op::ReplaceNetworkAclAssociation {
    const FIELDS: &'static [&'static str] = &["AssociationId", "DryRun", "NetworkAclId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![Type::NetworkAcl.access(view, &input.network_acl_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let id = &input.association_id;
        let subnet = subnet::find(tx, &Type::Subnet.id_for(id)).ok();
        let subnet = subnet.filter(|_| related_id(ASSOCIATION_PREFIX, id) == *id);
        if subnet.ok_or_else(|| association_not_found(id))?.vpc != find(tx, &input.network_acl_id)? {
            return Err(Error::invalid("The network ACL and the subnet belong to different networks."));
        }
        Ok(shapes::ReplaceNetworkAclAssociationResult { new_association_id: Some(id.clone()) })
    }
}
