//! Security groups. A person names them by id or by name, in rules too.

use crate::error::OperationError;
use crate::{Caller, Consistency, Operations};
use barque_model::security_group::{Direction, Peer, Traffic};
use barque_model::{SecurityGroup, SecurityGroupId, SecurityGroupRule};
use barque_state::command::{ChangeSecurityGroupRules, CreateSecurityGroup, DeleteSecurityGroup};
use barque_state::{Command, State};
use std::sync::Arc;

/// A rule as somebody wrote it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WrittenRule {
    /// Who begins.
    pub direction: Direction,
    /// What it is.
    pub traffic: Traffic,
    /// Who is at the other end: addresses, or the id or name of a group.
    pub peer: String,
}

impl Operations {
    /// All security groups in order of their names.
    ///
    /// # Errors
    /// If the masters cannot answer now.
    pub async fn list_security_groups(
        &self,
        consistency: Consistency,
    ) -> Result<Vec<Arc<SecurityGroup>>, OperationError> {
        self.read(consistency, |state| {
            let mut groups: Vec<_> = state.security_groups().cloned().collect();
            groups.sort_by(|one, other| one.name.cmp(&other.name));
            Ok(groups)
        })
        .await
    }

    /// Makes a security group.
    ///
    /// # Errors
    /// `InvalidParameterException` for a name that is none or is taken.
    pub async fn create_security_group(
        &self,
        caller: &Caller,
        name: &str,
        description: &str,
    ) -> Result<Arc<SecurityGroup>, OperationError> {
        let command = CreateSecurityGroup { name: name.to_owned(), description: description.to_owned() };
        self.propose(caller, Command::CreateSecurityGroup(command)).await?;
        self.security_group_after(SecurityGroupId::of(name))
    }

    /// Adds rules to a security group and takes others away, all or none.
    ///
    /// # Errors
    /// `InvalidParameterException` for a group that is not there, a rule that is there already or is not, and too many of them;
    /// `ClientException` if a task of the group is where it could not be kept.
    pub async fn change_security_group_rules(
        &self,
        caller: &Caller,
        group: &str,
        allow: &[WrittenRule],
        revoke: &[WrittenRule],
    ) -> Result<Arc<SecurityGroup>, OperationError> {
        let rules = |rules: &[WrittenRule]| rules.iter().map(read_rule).collect::<Result<Vec<_>, _>>();
        let (allowed, revoked) = (rules(allow)?, rules(revoke)?);
        let group = self.read(Consistency::Linearizable, |state| resolve(state, group)).await?;
        let command = ChangeSecurityGroupRules { group, allowed, revoked };
        self.propose(caller, Command::ChangeSecurityGroupRules(command)).await?;
        self.security_group_after(group)
    }

    /// Deletes a security group.
    ///
    /// # Errors
    /// `InvalidParameterException` for a group that is not there, `ClientException` for one that is in use.
    pub async fn delete_security_group(&self, caller: &Caller, group: &str) -> Result<(), OperationError> {
        let group = self.read(Consistency::Linearizable, |state| resolve(state, group)).await?;
        self.propose(caller, Command::DeleteSecurityGroup(DeleteSecurityGroup { group })).await?;
        Ok(())
    }

    /// A group as a change has left it, unless somebody has deleted it since.
    fn security_group_after(&self, id: SecurityGroupId) -> Result<Arc<SecurityGroup>, OperationError> {
        let group = self.replica().with_state(|state| state.security_group(id).cloned());
        group.ok_or_else(|| SecurityGroupId::not_found(&id.to_string()).into())
    }
}

/// The id of a group that is named by it, or by its name.
///
/// # Errors
/// `InvalidParameterException` for an id that is none.
pub fn security_group_id(text: &str) -> Result<SecurityGroupId, OperationError> {
    if text.starts_with("sg-") { Ok(text.parse()?) } else { Ok(SecurityGroupId::of(text)) }
}

fn resolve(state: &State, text: &str) -> Result<SecurityGroupId, OperationError> {
    let id = security_group_id(text)?;
    let group = state.security_group(id);
    group.map(|group| group.id).ok_or_else(|| SecurityGroupId::not_found(text).into())
}

fn read_rule(rule: &WrittenRule) -> Result<SecurityGroupRule, OperationError> {
    let WrittenRule { direction, traffic, peer } = rule;
    let is_block =
        peer.split_once('/').is_some_and(|(address, _)| address.parse::<std::net::IpAddr>().is_ok());
    let peer = if is_block { peer.parse()? } else { Peer::Group(security_group_id(peer)?) };
    Ok(SecurityGroupRule { direction: *direction, traffic: *traffic, peer })
}
