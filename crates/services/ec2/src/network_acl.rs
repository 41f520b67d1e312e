//! Network ACLs. They are not enforced, so only entries that allow everything are accepted.
//!
//! Terraform adopts an ACL by deleting all entries and then creating the configured ones. The last allowing entry
//! of a direction can therefore be deleted from a default ACL while the VPC is unused. It can always be deleted from
//! another ACL, because Terraform destroys entries before it stops tasks. Until another one is created, the ACL is
//! described with a replacement, so that it never appears to block traffic.

use crate::resource::client_token;
use crate::stored::{SubnetSettings, VpcSettings};
use barque_aws_protocol::shape::Empty;
use barque_model::VpcId;
use barque_service_kit::recorded::RecordedKind;
use barque_service_kit::{Access, Caller, Error, Mutation, Transaction, View};
use serde_json::json;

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

/// The ACLs other than the default ones, whose entries are part of the VPC's settings.
pub(crate) const CREATED: RecordedKind = RecordedKind {
    name: "ec2:network-acl",
    consequence: "The ACL allows all traffic, even if it has no entries.",
};

/// A default or created ACL.
pub(crate) struct Acl {
    id: String,
    pub(crate) vpc: VpcId,
    entries: Vec<AclEntry>,
}

impl Acl {
    fn is_default(&self) -> bool {
        self.id == Type::NetworkAcl.id_for(&self.vpc.to_string())
    }

    fn save(self, tx: &mut Transaction<'_>) -> Result<(), Error> {
        if self.is_default() {
            return Ok(tx.put(&VpcSettings { acl_entries: self.entries, ..vpc::settings(tx, self.vpc)? })?);
        }

        let mut document = CREATED.get(tx, &self.id)?.unwrap_or_default();
        document["Entries"] =
            self.entries.iter().map(|each| json!([each.is_egress, each.number, each.is_ipv6])).collect();
        CREATED.put(tx, &self.id, &document, None)
    }

    /// Returns the IDs of the associated subnets.
    fn subnets(&self, view: &View<'_>) -> Result<Vec<String>, Error> {
        let reference = if self.is_default() { "" } else { &self.id };
        let all = view.network().subnets_of(self.vpc).map(|subnet| subnet::settings(view, subnet));
        let all = all.collect::<Result<Vec<_>, _>>()?;
        Ok(all.into_iter().filter(|each| each.network_acl == reference).map(|each| each.subnet).collect())
    }
}

pub(crate) fn find(view: &View<'_>, id: &str) -> Result<Acl, Error> {
    if let Some(document) = CREATED.get(view, id)? {
        let vpc = vpc::find(view, document["VpcId"].as_str().unwrap_or_default())?.id;
        let entries: Vec<_> = serde_json::from_value(document["Entries"].clone()).unwrap_or_default();
        let entries =
            entries.into_iter().map(|(is_egress, number, is_ipv6)| AclEntry { is_egress, number, is_ipv6 });
        return Ok(Acl { id: id.to_owned(), vpc, entries: entries.collect() });
    }

    let vpc = vpc::find(view, &Type::Vpc.id_for(id)).ok().filter(|_| Type::NetworkAcl.id_for(id) == id);
    let vpc = vpc.ok_or_else(|| Type::NetworkAcl.not_found(id))?.id;
    Ok(Acl { id: id.to_owned(), vpc, entries: vpc::settings(view, vpc)?.acl_entries })
}

pub(crate) fn initial_entries() -> Vec<AclEntry> {
    effective(Vec::new(), true)
}

fn allows_ipv4(entries: &[AclEntry], is_egress: bool) -> bool {
    entries.iter().any(|entry| entry.is_egress == is_egress && !entry.is_ipv6)
}

fn position(entries: &[AclEntry], is_egress: bool, number: i32) -> Option<usize> {
    entries.iter().position(|entry| (entry.is_egress, entry.number) == (is_egress, number))
}

/// Adds an allowing entry to each direction that has none. In a created ACL, it has the highest free number, because
/// Terraform does not create an entry whose number it sees in use.
fn effective(mut entries: Vec<AclEntry>, is_default: bool) -> Vec<AclEntry> {
    for is_egress in [false, true] {
        let mut free =
            (INITIAL_NUMBER..FINAL_NUMBER).filter(|number| position(&entries, is_egress, *number).is_none());
        let free = if is_default { free.next() } else { free.next_back() };
        let number = free.filter(|_| !allows_ipv4(&entries, is_egress));
        entries.extend(number.map(|number| AclEntry { is_egress, number, is_ipv6: false }));
    }
    entries
}

fn describe_one(view: &View<'_>, id: String) -> Result<(String, shapes::NetworkAcl), Error> {
    let acl = find(view, &id)?;
    let mut entries = effective(acl.entries.clone(), acl.is_default());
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
    let associations = acl.subnets(view)?.into_iter().map(|subnet| shapes::NetworkAclAssociation {
        network_acl_association_id: Some(related_id(ASSOCIATION_PREFIX, &subnet)),
        network_acl_id: Some(id.clone()),
        subnet_id: Some(subnet),
    });
    let acl = shapes::NetworkAcl {
        associations: Some(associations.collect()),
        entries: Some(entries.collect()),
        is_default: Some(acl.is_default()),
        network_acl_id: Some(id.clone()),
        owner_id: Some(view.scope().account.clone()),
        tags: Some(tag::describe(view, &id)?),
        vpc_id: Some(acl.vpc.to_string()),
    };
    Ok((id, acl))
}

fn describe_all(view: &View<'_>) -> Result<Items<shapes::NetworkAcl>, Error> {
    let defaults = view.network().vpcs().map(|vpc| Type::NetworkAcl.id_for(&vpc.id.to_string()));
    let created = CREATED.list(view, "")?.into_iter().map(|(id, _)| id);
    defaults.chain(created).map(|id| describe_one(view, id)).collect()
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

impl Mutation for op::CreateNetworkAcl {
    const FIELDS: &'static [&'static str] = &["ClientToken", "DryRun", "TagSpecifications", "VpcId"];
    const IS_RECORDED_ONLY: bool = true;

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let tags = input.tag_specifications.as_deref();
        let mut access = tag::creation_access(view, "CreateNetworkAcl", Type::NetworkAcl, tags)?;
        access.push(Type::Vpc.access(view, &input.vpc_id)?);
        Ok(access)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let vpc = vpc::find(tx, &input.vpc_id)?.id.to_string();
        let token = client_token(input.client_token.as_deref())?;
        let is_earlier = |(_, acl): &(_, serde_json::Value)| !token.is_empty() && acl["ClientToken"] == token;

        let id = match CREATED.list(tx, "")?.into_iter().find(is_earlier) {
            Some((id, _)) => id,
            None => {
                let id = Type::NetworkAcl.new_id(tx);
                CREATED.put(tx, &id, &json!({"VpcId": vpc, "ClientToken": token}), None)?;
                tag::initialize(tx, Type::NetworkAcl, &id, input.tag_specifications.as_deref())?;
                id
            }
        };
        Ok(Self::Output {
            network_acl: Some(describe_one(tx, id)?.1),
            client_token: input.client_token.clone(),
        })
    }
}

impl Mutation for op::DeleteNetworkAcl {
    const FIELDS: &'static [&'static str] = &["DryRun", "NetworkAclId"];
    const IS_RECORDED_ONLY: bool = true;

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![Type::NetworkAcl.access(view, &input.network_acl_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let acl = find(tx, &input.network_acl_id)?;
        if acl.is_default() {
            return Err(Error::invalid(format!("cannot delete default network ACL {}", acl.id)));
        }
        if let Some(subnet) = acl.subnets(tx)?.first() {
            return Err(crate::error::in_use("networkAcl", &acl.id, &format!("the subnet {subnet}")));
        }

        CREATED.delete(tx, &acl.id)?;
        tag::clear(tx, &acl.id).map(|()| Empty {})
    }
}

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
        let mut acl = find(tx, &input.network_acl_id)?;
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
        if position(&acl.entries, is_egress, number).is_some() {
            let message = format!("The network acl entry identified by {number} already exists.");
            return Err(error("NetworkAclEntryAlreadyExists", message));
        }
        if acl.entries.iter().filter(|entry| entry.is_egress == is_egress).count() >= ENTRIES_MAX {
            return Err(error(
                "NetworkAclEntryLimitExceeded",
                "The maximum number of entries has been reached.",
            ));
        }
        acl.entries.push(AclEntry { is_egress, number, is_ipv6 });
        acl.save(tx)?;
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
        let mut acl = find(tx, &input.network_acl_id)?;
        let is_egress = input.egress;
        let number = input.rule_number;
        let mut remaining = effective(acl.entries.clone(), acl.is_default());
        let not_found =
            || error("InvalidNetworkAclEntry.NotFound", format!("The entry {number} does not exist."));
        let deleted = remaining.remove(position(&remaining, is_egress, number).ok_or_else(not_found)?);
        if !allows_ipv4(&remaining, is_egress) && acl.is_default() && has_interfaces(tx, acl.vpc) {
            let message = "Network ACLs that restrict traffic are not supported by this server, and this is the last \
                           entry that allows it. Use security groups instead.";
            return Err(error("UnsupportedOperation", message));
        }
        acl.entries.retain(|entry| *entry != deleted);
        acl.save(tx)?;
        Ok(Empty {})
    }
}

impl Mutation for op::ReplaceNetworkAclAssociation {
    const FIELDS: &'static [&'static str] = &["AssociationId", "DryRun", "NetworkAclId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![Type::NetworkAcl.access(view, &input.network_acl_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let id = &input.association_id;
        let subnet = subnet::find(tx, &Type::Subnet.id_for(id)).ok();
        let subnet = subnet.filter(|_| related_id(ASSOCIATION_PREFIX, id) == *id);
        let subnet = subnet.ok_or_else(|| association_not_found(id))?;
        let acl = find(tx, &input.network_acl_id)?;
        if subnet.vpc != acl.vpc {
            return Err(Error::invalid("The network ACL and the subnet belong to different networks."));
        }

        let network_acl = if acl.is_default() { String::new() } else { acl.id };
        tx.put(&SubnetSettings { network_acl, ..subnet::settings(tx, &subnet)? })?;
        Ok(shapes::ReplaceNetworkAclAssociationResult { new_association_id: Some(id.clone()) })
    }
}
