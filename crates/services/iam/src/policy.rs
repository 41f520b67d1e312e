//! Managed policies.

mod aws;
mod usage;
mod version;

pub(crate) use version::VERSIONS_MAX;

use barque_aws_protocol::shape::{Empty, Timestamp};
use barque_model::Scope;
use barque_service_kit::{
    Access, Caller, Code, Error, IndexEntry, Kind, Mutation, Query, Resource, Service, Stored, Transaction,
    View,
};
use barque_state::iam::POLICY_INDEX;

use crate::entity::{self, Entity};
use crate::shapes::{self, PolicyUsageType, code, op};
use crate::stored::Policy;
use crate::{DESCRIPTORS, tags};

impl Resource for Policy {
    const KIND: &'static str = "iam:policy";
    const QUOTA: u32 = 5000;

    fn id(&self) -> String {
        entity::id(&self.name)
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        vec![IndexEntry::unique(POLICY_INDEX, &self.name)]
    }
}

impl Entity for Policy {
    const TYPE: &'static str = "policy";
    const TAG_ACTION: &'static str = "iam:TagPolicy";
    const IS_ADDRESSED_BY_ARN: bool = true;

    fn name(&self) -> &str {
        &self.name
    }

    fn path(&self) -> &str {
        &self.path
    }

    fn arn(&self, scope: &Scope) -> String {
        if self.is_aws_managed {
            format!("{}{}{}", aws::ARN_PREFIX, self.path, self.name)
        } else {
            entity::arn::<Self>(scope, &self.path, &self.name)
        }
    }

    fn built_in(arn: &str) -> Option<Self> {
        aws::get(arn).cloned()
    }
}

impl Policy {
    /// Returns a policy without versions.
    pub(crate) fn new(tx: &mut Transaction<'_>, name: &str, path: Option<&str>) -> Self {
        let unique_id = entity::unique_id(tx, "ANPA");
        let created_at_ms = tx.now().0;
        Self { name: name.to_owned(), path: entity::path(path), unique_id, created_at_ms, ..Self::default() }
    }

    /// Returns the ID for the ARN of a customer managed policy, and `None` for an AWS managed policy.
    pub(crate) fn stored_id(arn: &str) -> Option<String> {
        (!arn.starts_with(aws::ARN_PREFIX)).then(|| entity::id(Self::name_in(arn)))
    }

    /// Returns a requested ARN as the policy spells it, so that a change of case cannot evade a condition.
    pub(crate) fn canonical_arn(view: &View<'_>, arn: &str) -> Result<String, Error> {
        let policy = entity::get::<Self>(view, entity::parse_arn::<Self>(arn)?)?;
        Ok(policy.map_or_else(|| arn.to_owned(), |policy| policy.arn(view.scope())))
    }

    /// Like [`Policy::canonical_arn`], but fails with `NoSuchEntity`.
    pub(crate) fn attachable_arn(view: &View<'_>, arn: &str) -> Result<String, Error> {
        let policy = entity::get::<Self>(view, entity::parse_arn::<Self>(arn)?)?;
        let message = || format!("Policy {arn} does not exist or is not attachable.");
        policy
            .map(|policy| policy.arn(view.scope()))
            .ok_or_else(|| Error::new(code::NO_SUCH_ENTITY, message()))
    }

    /// Returns a policy that a holder refers to. It is missing only if a later release introduced it.
    pub(crate) fn in_use(view: &View<'_>, arn: &str) -> Result<Self, Error> {
        let policy = match Self::stored_id(arn) {
            Some(id) => view.get::<Self>(&id)?.map(|policy| policy.value),
            None => Self::built_in(arn),
        };
        let message = || format!("This master does not know the policy {arn}. Upgrade it.");
        policy.ok_or_else(|| Error::new(Code::Internal, message()))
    }

    /// Returns the document in effect of a policy that a holder refers to.
    pub(crate) fn default_document(view: &View<'_>, arn: &str) -> Result<String, Error> {
        Self::in_use(view, arn).map(|policy| policy.document().to_owned())
    }

    /// Returns the document of the default version.
    pub(crate) fn document(&self) -> &str {
        self.versions.get(&self.default_version).map_or("", |version| &version.document)
    }

    /// Returns the position in lists, which have customer managed policies first.
    pub(crate) fn sort_key(&self) -> String {
        format!("{}{}", u8::from(self.is_aws_managed), self.id())
    }

    /// Returns the members that `ListPolicies` reports.
    fn to_summary(&self, view: &View<'_>) -> Result<shapes::Policy, Error> {
        let arn = self.arn(view.scope());
        let updated_at_ms = self.versions.values().map(|version| version.created_at_ms).max();
        Ok(shapes::Policy {
            policy_name: Some(self.name.clone()),
            policy_id: Some(self.unique_id.clone()),
            path: Some(self.path.clone()),
            default_version_id: Some(version::id(self.default_version)),
            attachment_count: Some(usage::count(view, &arn, PolicyUsageType::PermissionsPolicy)?),
            permissions_boundary_usage_count: Some(usage::count(
                view,
                &arn,
                PolicyUsageType::PermissionsBoundary,
            )?),
            is_attachable: Some(true),
            create_date: Some(Timestamp::from_ms(self.created_at_ms)),
            update_date: updated_at_ms.map(Timestamp::from_ms),
            arn: Some(arn),
            ..Default::default()
        })
    }
}

fn to_shape(view: &View<'_>, policy: &Stored<Policy>) -> Result<Option<shapes::Policy>, Error> {
    let description = entity::non_empty(&policy.description);
    let tags = tags::to_shapes(&policy.tags);
    Ok(Some(shapes::Policy { description, tags, ..policy.to_summary(view)? }))
}

fn access(view: &View<'_>, arn: &str) -> Result<Vec<Access>, Error> {
    Ok(vec![entity::access::<Policy>(view, arn)?])
}

impl Mutation for op::CreatePolicy {
    const FIELDS: &'static [&'static str] = &["PolicyName", "Path", "PolicyDocument", "Description", "Tags"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let arn =
            entity::arn::<Policy>(view.scope(), &entity::path(input.path.as_deref()), &input.policy_name);
        Ok(entity::access_to_create::<Policy>(Access::on(arn), input.tags.as_deref()))
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let mut policy = Policy::new(tx, &input.policy_name, input.path.as_deref());
        policy.description = input.description.clone().unwrap_or_default();
        policy.default_version = policy.add_version(&input.policy_document, tx.now().0)?;
        let policy = entity::create(tx, &policy, input.tags.as_deref())?;
        Ok(Self::Output { policy: to_shape(tx, &policy)? })
    }
}

impl Query for op::GetPolicy {
    const FIELDS: &'static [&'static str] = &["PolicyArn"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.policy_arn)
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        Ok(Self::Output { policy: to_shape(view, &entity::find(view, &input.policy_arn)?)? })
    }
}

impl Mutation for op::DeletePolicy {
    const FIELDS: &'static [&'static str] = &["PolicyArn"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.policy_arn)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let policy = entity::find_stored::<Policy>(tx, &input.policy_arn)?;
        if usage::is_used(tx, &policy.arn(tx.scope()), None)? {
            return Err(Error::new(code::DELETE_CONFLICT, "Cannot delete a policy attached to entities."));
        }
        if policy.versions.len() > 1 {
            return Err(entity::delete_conflict("delete the policy's other versions"));
        }
        tx.delete::<Policy>(&policy.id())?;
        Ok(Empty {})
    }
}

pub(crate) fn register(service: Service) -> Service {
    service
        .kind(Kind::of::<Policy>(DESCRIPTORS))
        .mutation::<op::CreatePolicy>()
        .query::<op::GetPolicy>()
        .mutation::<op::DeletePolicy>()
        .mutation::<op::CreatePolicyVersion>()
        .mutation::<op::SetDefaultPolicyVersion>()
        .mutation::<op::DeletePolicyVersion>()
        .query::<op::GetPolicyVersion>()
        .query::<op::ListPolicyVersions>()
        .query::<op::ListEntitiesForPolicy>()
        .query::<op::ListPolicies>()
}
