//! The security groups of a project: one for each network, and two for its load balancer.

use super::secrets::resolve;
use super::session::{Session, tag};
use crate::command::lb::items;
use crate::error::Error;
use crate::invoke::{optional, text};
use crate::wait::{self, Progress};
use barque_compose::{PROJECT_TAG, Project, Reference, Resolved};
use serde_json::{Value, json};
use std::collections::BTreeSet;

pub(super) const ANYWHERE: &str = "0.0.0.0/0";
/// Timeout for the nodes of a deleted load balancer to release its group.
const RELEASE_TIMEOUT_S: u64 = 30;

/// A rule with one peer.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rule {
    pub(super) is_egress: bool,
    /// `tcp`, `udp`, or `-1` for all traffic.
    pub(super) protocol: String,
    pub(super) ports: Option<(i64, i64)>,
    /// A CIDR block or the ID of a group.
    pub(super) peer: String,
}

impl Rule {
    pub(super) fn all(is_egress: bool, peer: &str) -> Self {
        Self { is_egress, protocol: "-1".into(), ports: None, peer: peer.to_owned() }
    }

    /// Returns the action and input that `verb`, `Authorize` or `Revoke`, this rule.
    fn request(&self, verb: &str, group: &str) -> (String, Value) {
        let mut permission = match self.peer.contains('/') {
            true => json!({"IpProtocol": self.protocol, "IpRanges": [{"CidrIp": self.peer}]}),
            false => json!({"IpProtocol": self.protocol, "UserIdGroupPairs": [{"GroupId": self.peer}]}),
        };
        if let Some((first, last)) = self.ports {
            (permission["FromPort"], permission["ToPort"]) = (json!(first), json!(last));
        }
        let direction = if self.is_egress { "Egress" } else { "Ingress" };
        (
            format!("ec2:{verb}SecurityGroup{direction}"),
            json!({"GroupId": group, "IpPermissions": [permission]}),
        )
    }
}

impl std::fmt::Display for Rule {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let traffic =
            self.ports.map_or("all traffic".into(), |(port, _)| format!("{}:{port}", self.protocol));
        write!(formatter, "{traffic} {} {}", if self.is_egress { "to" } else { "from" }, self.peer)
    }
}

fn rules(group: &Value) -> BTreeSet<Rule> {
    let mut rules = BTreeSet::new();
    for (member, is_egress) in [("IpPermissions", false), ("IpPermissionsEgress", true)] {
        for permission in items(&group[member]) {
            let blocks = items(&permission["IpRanges"]).map(|range| text(&range["CidrIp"]));
            let peers =
                blocks.chain(items(&permission["UserIdGroupPairs"]).map(|pair| text(&pair["GroupId"])));
            let ports = permission["FromPort"].as_i64().zip(permission["ToPort"].as_i64());
            rules.extend(peers.map(|peer| Rule {
                is_egress,
                protocol: text(&permission["IpProtocol"]),
                ports,
                peer,
            }));
        }
    }
    rules
}

/// The groups of the default VPC.
pub(super) struct Groups<'a> {
    session: &'a Session,
    pub(super) vpc: String,
    existing: Vec<Value>,
}

impl<'a> Groups<'a> {
    pub(super) async fn read(session: &'a Session) -> Result<Self, Error> {
        let input = json!({"Filters": [{"Name": "is-default", "Values": ["true"]}]});
        let vpc = text(&session.invoker.call("ec2:DescribeVpcs", input).await?["Vpcs"][0]["VpcId"]);
        let input = json!({"Filters": [{"Name": "vpc-id", "Values": [vpc]}]});
        let existing = session
            .invoker
            .list("ec2:DescribeSecurityGroups", input, ("SecurityGroups", "NextToken"))
            .await?;
        Ok(Self { session, vpc, existing })
    }

    fn find(&self, name: &str) -> Option<&Value> {
        self.existing.iter().find(|group| group["GroupName"] == name)
    }

    /// Returns the rules that a group had when the groups were read.
    pub(super) fn rules(&self, name: &str) -> BTreeSet<Rule> {
        self.find(name).map(rules).unwrap_or_default()
    }

    pub(super) async fn put_networks(&self, project: &Project, resolved: &mut Resolved) -> Result<(), Error> {
        for (name, network) in &project.networks {
            // Projects share a network by its name. Its rules are those of the project that created it.
            let is_shared = |it: &&Value| {
                network.is_external
                    || tag(&it["Tags"], PROJECT_TAG).is_some() && !self.session.owns(&it["Tags"])
            };
            if let Some(shared) = self.find(name).filter(is_shared) {
                if network.is_internal && rules(shared).iter().any(|it| it.is_egress && it.peer.contains('/'))
                {
                    return Err(self
                        .session
                        .foreign(format!("security group {name}, which is not internal,")));
                }
                resolve(resolved, Reference::SecurityGroup(name.clone()), Some(text(&shared["GroupId"])));
                continue;
            }
            let desired = |id: &str| {
                [Rule::all(false, id), Rule::all(true, if network.is_internal { id } else { ANYWHERE })]
                    .into()
            };
            self.put(name, !network.is_external, desired, resolved).await?;
        }
        Ok(())
    }

    /// Makes a group have exactly the rules that `desired` returns for its ID. Returns the ID.
    pub(super) async fn put(
        &self,
        name: &str,
        is_owned: bool,
        desired: impl FnOnce(&str) -> BTreeSet<Rule>,
        resolved: &mut Resolved,
    ) -> Result<String, Error> {
        let session = self.session;
        let (group, actual) = if let Some(group) = self.find(name) {
            session.require_owned(format!("security group {name}"), &group["Tags"])?;
            (group.clone(), rules(group))
        } else {
            let mut input =
                json!({"GroupName": name, "Description": "Created by barque compose", "VpcId": self.vpc});
            if is_owned {
                input["TagSpecifications"] =
                    json!([{"ResourceType": "security-group", "Tags": session.tags()}]);
            }
            let created =
                session.change(format!("+ security group {name}"), "ec2:CreateSecurityGroup", input).await?;
            (created, [Rule::all(true, ANYWHERE)].into())
        };
        let id = resolve(
            resolved,
            Reference::SecurityGroup(name.into()),
            group["GroupId"].as_str().map(Into::into),
        );
        let desired = desired(&id);
        let added = desired.difference(&actual).map(|rule| ("Authorize", rule));
        for (verb, rule) in added.chain(actual.difference(&desired).map(|rule| ("Revoke", rule))) {
            if self.find(name).is_some() {
                session.announce(format!("~ security group {name}: {} {rule}", verb.to_lowercase()))?;
            }
            let (action, input) = rule.request(verb, &id);
            session.write(&action, input).await?;
        }
        Ok(id)
    }

    /// Deletes the project's groups that are not `used`, unless a task or another group still needs them.
    pub(super) async fn prune(&self, used: &[Reference]) -> Result<(), Error> {
        let session = self.session;
        let own = self.existing.iter().filter(|group| session.owns(&group["Tags"]));
        let mut unused: Vec<_> =
            own.filter(|it| !used.contains(&Reference::SecurityGroup(text(&it["GroupName"])))).collect();
        // The targets' group refers to that of the load balancer.
        let is_of_balancer = |group: &Value| group["GroupName"] == session.names.load_balancer_group();
        unused.sort_by_key(|group| is_of_balancer(group));
        let mut timeout_s = RELEASE_TIMEOUT_S;
        for group in unused {
            let name = text(&group["GroupName"]);
            let deleted = wait::until(if is_of_balancer(group) { timeout_s } else { 0 }, true, async || {
                let result =
                    session.write("ec2:DeleteSecurityGroup", json!({"GroupId": group["GroupId"]})).await;
                Ok(optional(result, "DependencyViolation")?
                    .map_or(Progress::NotYet(String::new()), Progress::Reached))
            });
            match deleted.await {
                Ok(_) => _ = session.announce(format!("- security group {name}"))?,
                Err(Error::NotReached(_)) => {
                    eprintln!(
                        "barque: the security group {name} is still in use; a later `up` or `down` deletes it"
                    );
                    timeout_s = if name == session.names.targets_group() { 0 } else { timeout_s };
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}
