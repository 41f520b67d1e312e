//! Roles.

pub(crate) mod lookup;
mod service_linked;
mod trust;

use barque_aws_protocol::shape::{Empty, Timestamp};
use barque_service_kit::{
    Access, Caller, Error, IndexEntry, Kind, Mutation, Query, Reference, Resource, Service, Stored,
    Transaction, View,
};

use crate::entity::{self, Entity};
use crate::holder::{Holder, NO_POLICIES, boundary};
use crate::shapes::{self, code, op};
use crate::stored::{InstanceProfile, Policies, Role};
use crate::{DESCRIPTORS, document, tags};

const DEFAULT_SESSION_DURATION_S: u32 = 3600;

impl Resource for Role {
    const KIND: &'static str = "iam:role";
    const QUOTA: u32 = 10_000;

    fn id(&self) -> String {
        entity::id(&self.name)
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        self.policies().indexes()
    }

    fn references(&self) -> Vec<Reference> {
        self.policies().references()
    }
}

impl Entity for Role {
    const TYPE: &'static str = "role";
    const TAG_ACTION: &'static str = "iam:TagRole";
    const HAS_CASELESS_TAG_KEYS: bool = true;

    fn name(&self) -> &str {
        &self.name
    }

    fn path(&self) -> &str {
        &self.path
    }

    fn boundary(&self) -> Option<&str> {
        self.policies().boundary_arn()
    }
}

impl Holder for Role {
    const INLINE_SIZE_MAX: usize = 10_240;

    fn unique_id(&self) -> &str {
        &self.unique_id
    }

    fn policies(&self) -> &Policies {
        self.policies.as_ref().unwrap_or(&NO_POLICIES)
    }

    fn policies_mut(&mut self) -> Result<&mut Policies, Error> {
        self.check_modifiable()?;
        Ok(self.policies.get_or_insert_default())
    }
}

impl Role {
    /// Returns a role without a trust policy.
    pub(crate) fn new(tx: &mut Transaction<'_>, name: &str, path: Option<&str>) -> Self {
        Self {
            name: name.to_owned(),
            path: entity::path(path),
            unique_id: entity::unique_id(tx, "AROA"),
            created_at_ms: tx.now().0,
            max_session_duration_s: DEFAULT_SESSION_DURATION_S,
            ..Self::default()
        }
    }

    /// Returns the members that lists report.
    pub(crate) fn to_summary(&self, view: &View<'_>) -> Result<shapes::Role, Error> {
        Ok(shapes::Role {
            path: self.path.clone(),
            role_name: self.name.clone(),
            role_id: self.unique_id.clone(),
            arn: self.arn(view.scope()),
            create_date: Timestamp::from_ms(self.created_at_ms),
            assume_role_policy_document: Some(document::encode(&self.displayed_trust_policy(view)?)),
            description: entity::non_empty(&self.description),
            max_session_duration: i32::try_from(self.max_session_duration_s).ok(),
            ..Default::default()
        })
    }

    /// Changes the settings that a request specifies.
    fn configure(
        &mut self,
        description: Option<&str>,
        max_session_duration_s: Option<i32>,
    ) -> Result<(), Error> {
        if let Some(description) = description {
            description.clone_into(&mut self.description);
        }
        if let Some(duration_s) = max_session_duration_s {
            self.check_modifiable()?;
            self.max_session_duration_s = duration_s.unsigned_abs();
        }
        Ok(())
    }
}

fn to_shape(view: &View<'_>, role: &Stored<Role>) -> Result<shapes::Role, Error> {
    let permissions_boundary = boundary::to_shape(role.policies());
    let tags = tags::to_shapes(&role.tags);
    Ok(shapes::Role { permissions_boundary, tags, ..role.to_summary(view)? })
}

fn access(view: &View<'_>, name: &str) -> Result<Vec<Access>, Error> {
    Ok(vec![entity::access::<Role>(view, name)?])
}

impl Mutation for op::CreateRole {
    const FIELDS: &'static [&'static str] = &[
        "RoleName",
        "Path",
        "AssumeRolePolicyDocument",
        "Description",
        "MaxSessionDuration",
        "PermissionsBoundary",
        "Tags",
    ];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let arn = entity::arn::<Role>(view.scope(), &entity::path(input.path.as_deref()), &input.role_name);
        let access = boundary::with_requested(view, Access::on(arn), input.permissions_boundary.as_deref())?;
        Ok(entity::access_to_create::<Role>(access, input.tags.as_deref()))
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let mut role = Role::new(tx, &input.role_name, input.path.as_deref());
        if role.is_service_linked() {
            let message = format!("The path {} is reserved for service-linked roles.", role.path);
            return Err(Error::new(code::INVALID_INPUT, message));
        }
        role.configure(input.description.as_deref(), input.max_session_duration)?;
        role.trust(tx, &input.assume_role_policy_document)?;
        role.policies = Some(boundary::initial_policies(tx, input.permissions_boundary.as_deref())?);
        let role = entity::create(tx, &role, input.tags.as_deref())?;
        Ok(Self::Output { role: to_shape(tx, &role)? })
    }
}

impl Query for op::GetRole {
    const FIELDS: &'static [&'static str] = &["RoleName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.role_name)
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        // The use of roles is not tracked, so each is described as AWS describes an unused one.
        let role = to_shape(view, &entity::find(view, &input.role_name)?)?;
        Ok(Self::Output {
            role: shapes::Role { role_last_used: Some(shapes::RoleLastUsed::default()), ..role },
        })
    }
}

impl Query for op::ListRoles {
    const FIELDS: &'static [&'static str] = &["PathPrefix", "Marker", "MaxItems"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(entity::access_to_list::<Role>(view, input.path_prefix.as_deref()))
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let paging = (input.path_prefix.as_deref(), input.marker.as_deref(), input.max_items);
        let (roles, marker) = entity::list::<Role, _>(view, paging, |role| role.to_summary(view))?;
        Ok(Self::Output { roles, is_truncated: Some(marker.is_some()), marker })
    }
}

impl Mutation for op::UpdateRole {
    const FIELDS: &'static [&'static str] = &["RoleName", "Description", "MaxSessionDuration"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.role_name)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let mut role = entity::find::<Role>(tx, &input.role_name)?.value;
        role.configure(input.description.as_deref(), input.max_session_duration)?;
        tx.put(&role)?;
        Ok(Self::Output {})
    }
}

impl Mutation for op::UpdateRoleDescription {
    const FIELDS: &'static [&'static str] = &["RoleName", "Description"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.role_name)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let mut role = entity::find::<Role>(tx, &input.role_name)?;
        role.value.configure(Some(&input.description), None)?;
        tx.put(&role.value)?;
        Ok(Self::Output { role: Some(to_shape(tx, &role)?) })
    }
}

impl Mutation for op::DeleteRole {
    const FIELDS: &'static [&'static str] = &["RoleName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.role_name)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let role = entity::find::<Role>(tx, &input.role_name)?;
        role.check_modifiable()?;
        role.policies().check_deletable()?;
        if tx.referrers::<InstanceProfile>(&Role::key(&role.id()), None).next().is_some() {
            return Err(entity::delete_conflict("remove roles from instance profile"));
        }
        tx.delete::<Role>(&role.id())?;
        Ok(Empty {})
    }
}

pub(crate) fn register(service: Service) -> Service {
    service
        .kind(Kind::of::<Role>(DESCRIPTORS))
        .mutation::<op::CreateRole>()
        .query::<op::GetRole>()
        .query::<op::ListRoles>()
        .mutation::<op::UpdateRole>()
        .mutation::<op::UpdateRoleDescription>()
        .mutation::<op::DeleteRole>()
        .mutation::<op::UpdateAssumeRolePolicy>()
        .mutation::<op::CreateServiceLinkedRole>()
        .mutation::<op::DeleteServiceLinkedRole>()
        .query::<op::GetServiceLinkedRoleDeletionStatus>()
}
