//! Versions of managed policies.

use barque_aws_protocol::shape::{Empty, Timestamp};
use barque_policy::PolicyKind;
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Transaction, View};

use super::access;
use crate::shapes::{self, code, op};
use crate::stored::{Policy, PolicyVersion};
use crate::{document, entity};

pub(crate) const VERSIONS_MAX: usize = 5;

pub(super) fn id(number: u32) -> String {
    format!("v{number}")
}

impl Policy {
    /// Validates a document, adds it as a version that is not the default, and returns its number.
    pub(crate) fn add_version(&mut self, text: &str, created_at_ms: u64) -> Result<u32, Error> {
        document::parse(PolicyKind::Managed, text)?;
        if self.versions.len() >= VERSIONS_MAX {
            let message = format!(
                "A managed policy can have up to {VERSIONS_MAX} versions. Before you create a new version, you \
                 must delete an existing version."
            );
            return Err(Error::new(code::LIMIT_EXCEEDED, message));
        }
        self.latest_version += 1;
        self.versions.insert(self.latest_version, PolicyVersion { document: text.to_owned(), created_at_ms });
        Ok(self.latest_version)
    }

    /// Returns the number of an existing version.
    fn find_version(&self, version_id: &str) -> Result<u32, Error> {
        self.versions.keys().copied().find(|number| id(*number) == version_id).ok_or_else(|| {
            Error::new(code::NO_SUCH_ENTITY, format!("Policy {} has no version {version_id}.", self.name))
        })
    }

    fn version_shape(&self, number: u32, has_document: bool) -> shapes::PolicyVersion {
        let version = self.versions.get(&number);
        shapes::PolicyVersion {
            document: version.filter(|_| has_document).map(|version| document::encode(&version.document)),
            version_id: Some(id(number)),
            is_default_version: Some(number == self.default_version),
            create_date: version.map(|version| Timestamp::from_ms(version.created_at_ms)),
        }
    }
}

impl Mutation for op::CreatePolicyVersion {
    const FIELDS: &'static [&'static str] = &["PolicyArn", "PolicyDocument", "SetAsDefault"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.policy_arn)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let mut policy = entity::find_stored::<Policy>(tx, &input.policy_arn)?.value;
        let number = policy.add_version(&input.policy_document, tx.now().0)?;
        if input.set_as_default == Some(true) {
            policy.default_version = number;
        }
        tx.put(&policy)?;
        Ok(Self::Output { policy_version: Some(policy.version_shape(number, false)) })
    }
}

impl Mutation for op::SetDefaultPolicyVersion {
    const FIELDS: &'static [&'static str] = &["PolicyArn", "VersionId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.policy_arn)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let mut policy = entity::find_stored::<Policy>(tx, &input.policy_arn)?.value;
        policy.default_version = policy.find_version(&input.version_id)?;
        tx.put(&policy)?;
        Ok(Empty {})
    }
}

impl Mutation for op::DeletePolicyVersion {
    const FIELDS: &'static [&'static str] = &["PolicyArn", "VersionId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.policy_arn)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let mut policy = entity::find_stored::<Policy>(tx, &input.policy_arn)?.value;
        let number = policy.find_version(&input.version_id)?;
        if number == policy.default_version {
            return Err(Error::new(code::DELETE_CONFLICT, "Cannot delete the default version of a policy."));
        }
        policy.versions.remove(&number);
        tx.put(&policy)?;
        Ok(Empty {})
    }
}

impl Query for op::GetPolicyVersion {
    const FIELDS: &'static [&'static str] = &["PolicyArn", "VersionId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.policy_arn)
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let policy = entity::find::<Policy>(view, &input.policy_arn)?;
        let number = policy.find_version(&input.version_id)?;
        Ok(Self::Output { policy_version: Some(policy.version_shape(number, true)) })
    }
}

impl Query for op::ListPolicyVersions {
    const FIELDS: &'static [&'static str] = &["PolicyArn", "Marker", "MaxItems"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.policy_arn)
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let policy = entity::find::<Policy>(view, &input.policy_arn)?;
        // The newest version comes first.
        let entry =
            |number: &u32| Ok((format!("{:010}", u32::MAX - number), policy.version_shape(*number, false)));
        let page = entity::page("versions", input.marker.as_deref(), input.max_items)?;
        let (versions, marker) = page.fill(policy.versions.keys().rev().map(entry))?;
        Ok(Self::Output { versions: Some(versions), is_truncated: Some(marker.is_some()), marker })
    }
}
