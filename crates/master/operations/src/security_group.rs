//! Operations on security groups. Callers refer to groups by ID or name, including in rules.

use crate::authorization::applicable;
use crate::error::OperationError;
use crate::resolve::tag_set_key;
use crate::{Caller, Consistency, Operations};
use barque_context::access::{Permission, ResourceType};
use barque_model::security_group::{Direction, Peer, Traffic};
use barque_model::{SecurityGroup, SecurityGroupId, SecurityGroupRule, VpcId};
use barque_state::command::{ChangeSecurityGroupRules, CreateSecurityGroup, DeleteSecurityGroup};
use barque_state::store::{BASE_LEVEL, Commit, Selector, Write};
use barque_state::{Command, State};
use std::sync::Arc;

pub use barque_context::resolve::security_group_id;

/// A security group rule whose peer has not been parsed yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RuleInput {
    /// Ingress or egress.
    pub direction: Direction,
    /// The protocol and ports.
    pub traffic: Traffic,
    /// A CIDR block, or the ID or name of a group.
    pub peer: String,
}

impl Operations {
    /// Lists all security groups, ordered by VPC and name, starting with the default VPC.
    ///
    /// # Errors
    ///
    /// Returns an unavailable error if `consistency` cannot be satisfied.
    pub async fn list_security_groups(
        &self,
        consistency: Consistency,
    ) -> Result<Vec<Arc<SecurityGroup>>, OperationError> {
        self.authorize_read(consistency, Permission::new("ec2:DescribeSecurityGroups")).await?;

        self.read(consistency, |state| {
            let mut groups: Vec<_> = state.security_groups().cloned().collect();
            groups.sort_by_key(|group| (group.vpc != VpcId::DEFAULT, group.vpc, group.name.clone()));
            Ok(groups)
        })
        .await
    }

    /// Creates a security group.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` if the name is invalid or in use.
    pub async fn create_security_group(
        &self,
        caller: &Caller,
        name: &str,
        description: &str,
    ) -> Result<Arc<SecurityGroup>, OperationError> {
        let permission = Permission::new("ec2:CreateSecurityGroup")
            .on(ResourceType::SecurityGroup, [""])
            .on(ResourceType::DefaultVpc, [""])
            .affects(ResourceType::Named, [name]);
        self.authorize(permission).await?;

        self.delete_stale_tags(caller, SecurityGroupId::of(name)).await?;
        let command = CreateSecurityGroup { name: name.to_owned(), description: description.to_owned() };
        self.propose(caller, Command::CreateSecurityGroup(command)).await?;
        self.local_security_group(SecurityGroupId::of(name))
    }

    /// Deletes the EC2 tags of an earlier group with this ID. A new group would inherit them, and with them the
    /// permissions that policies grant by tag.
    async fn delete_stale_tags(&self, caller: &Caller, id: SecurityGroupId) -> Result<(), OperationError> {
        let key = tag_set_key(&id.to_string());
        let condition = self.read(Consistency::Linearizable, |state| {
            let is_stale = state.security_group(id).is_none() && state.store().get(&key).is_some();
            Ok(is_stale.then(|| state.store().condition(Selector::Key(key.clone()))))
        });
        let Some(condition) = condition.await? else { return Ok(()) };
        let commit =
            Commit { level: BASE_LEVEL, conditions: vec![condition], writes: vec![Write::Delete(key)] };
        // The condition fails only if a concurrent call has replaced or deleted the stale row.
        let _ = self.replica().propose(&caller.principal, Command::Commit(commit)).await?;
        Ok(())
    }

    /// Atomically adds and removes rules of a security group.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for an unknown group, a duplicate or missing rule, or too many
    /// rules. Returns `ClientException` if a task of the group runs on an instance that cannot enforce the
    /// rules.
    pub async fn change_security_group_rules(
        &self,
        caller: &Caller,
        group: &str,
        allow: &[RuleInput],
        revoke: &[RuleInput],
    ) -> Result<Arc<SecurityGroup>, OperationError> {
        let has = |rules: &[RuleInput], direction| rules.iter().any(|rule| rule.direction == direction);
        let actions = [
            ("ec2:AuthorizeSecurityGroupIngress", has(allow, Direction::Ingress)),
            ("ec2:AuthorizeSecurityGroupEgress", has(allow, Direction::Egress)),
            ("ec2:RevokeSecurityGroupIngress", has(revoke, Direction::Ingress)),
            ("ec2:RevokeSecurityGroupEgress", has(revoke, Direction::Egress)),
        ];
        let peers = allow.iter().filter_map(|rule| match parse_rule(rule).ok()?.peer {
            Peer::Group(id) => Some(self.scope().arn("ec2", format_args!("security-group/{id}"))),
            Peer::Addresses(_) | Peer::Ipv6Addresses(_) => None,
        });
        let describe = |permission| on_group(permission, group).refers_to(peers.clone());
        self.authorize_all(Consistency::Linearizable, |_| applicable(actions, describe)).await?;

        let rules = |rules: &[RuleInput]| rules.iter().map(parse_rule).collect::<Result<Vec<_>, _>>();
        let allowed = rules(allow)?;
        let revoked = rules(revoke)?;
        let group = self.read(Consistency::Linearizable, |state| resolve(state, group)).await?;
        let command = ChangeSecurityGroupRules { group, allowed, revoked };
        self.propose(caller, Command::ChangeSecurityGroupRules(command)).await?;
        self.local_security_group(group)
    }

    /// Deletes a security group.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for an unknown group, or `ClientException` if the group is in use.
    pub async fn delete_security_group(&self, caller: &Caller, group: &str) -> Result<(), OperationError> {
        self.authorize(on_group(Permission::new("ec2:DeleteSecurityGroup"), group)).await?;

        let group = self.read(Consistency::Linearizable, |state| {
            let group = resolve(state, group)?;
            if let Some(validator) = self.routing_validator() {
                validator.check_unused(state, self.scope(), group)?;
            }
            Ok(group)
        });
        let group = group.await?;
        self.propose(caller, Command::DeleteSecurityGroup(DeleteSecurityGroup { group })).await?;
        Ok(())
    }

    /// Returns a security group from the local state, without authorization.
    ///
    /// # Errors
    ///
    /// Returns an error if it does not exist.
    pub fn local_security_group(&self, id: SecurityGroupId) -> Result<Arc<SecurityGroup>, OperationError> {
        let group = self.replica().with_state(|state| state.security_group(id).cloned());
        group.ok_or_else(|| SecurityGroupId::not_found(&id.to_string()).into())
    }
}

fn on_group(permission: Permission, group: &str) -> Permission {
    permission.on(ResourceType::SecurityGroup, [group]).affects(ResourceType::Named, [group])
}

fn resolve(state: &State, text: &str) -> Result<SecurityGroupId, OperationError> {
    let id = security_group_id(text)?;
    let group = state.security_group(id);
    group.map(|group| group.id).ok_or_else(|| SecurityGroupId::not_found(text).into())
}

fn parse_rule(rule: &RuleInput) -> Result<SecurityGroupRule, OperationError> {
    let RuleInput { direction, traffic, peer } = rule;
    let is_cidr =
        peer.split_once('/').is_some_and(|(address, _)| address.parse::<std::net::IpAddr>().is_ok());
    let peer = if is_cidr { peer.parse()? } else { Peer::Group(security_group_id(peer)?) };
    Ok(SecurityGroupRule { direction: *direction, traffic: *traffic, peer })
}
