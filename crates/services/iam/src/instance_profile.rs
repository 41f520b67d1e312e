//! Instance profiles.

use barque_aws_protocol::shape::{Empty, Timestamp};
use barque_service_kit::{
    Access, Caller, Error, Kind, Mutation, Query, Reference, Resource, Service, Stored, Transaction, View,
};

use crate::entity::{self, Entity};
use crate::shapes::{self, code, op};
use crate::stored::{InstanceProfile, Role};
use crate::{DESCRIPTORS, tags};

impl Resource for InstanceProfile {
    const KIND: &'static str = "iam:instance-profile";
    const QUOTA: u32 = 5000;

    fn id(&self) -> String {
        entity::id(&self.name)
    }

    fn references(&self) -> Vec<Reference> {
        entity::non_empty(&self.role).map(|role| Reference::restrict(Role::key(&role))).into_iter().collect()
    }
}

impl Entity for InstanceProfile {
    const TYPE: &'static str = "instance-profile";
    const TAG_ACTION: &'static str = "iam:TagInstanceProfile";

    fn name(&self) -> &str {
        &self.name
    }

    fn path(&self) -> &str {
        &self.path
    }
}

impl InstanceProfile {
    pub(crate) fn find_role(&self, view: &View<'_>) -> Result<Option<Stored<Role>>, Error> {
        if self.role.is_empty() { Ok(None) } else { Ok(view.get(&self.role)?) }
    }

    /// Returns the members that lists report.
    fn to_summary(&self, view: &View<'_>) -> Result<shapes::InstanceProfile, Error> {
        Ok(shapes::InstanceProfile {
            path: self.path.clone(),
            instance_profile_name: self.name.clone(),
            instance_profile_id: self.unique_id.clone(),
            arn: self.arn(view.scope()),
            create_date: Timestamp::from_ms(self.created_at_ms),
            roles: self
                .find_role(view)?
                .iter()
                .map(|role| role.to_summary(view))
                .collect::<Result<_, _>>()?,
            tags: None,
        })
    }
}

fn to_shape(view: &View<'_>, profile: &Stored<InstanceProfile>) -> Result<shapes::InstanceProfile, Error> {
    Ok(shapes::InstanceProfile { tags: tags::to_shapes(&profile.tags), ..profile.to_summary(view)? })
}

fn access(view: &View<'_>, name: &str) -> Result<Vec<Access>, Error> {
    Ok(vec![entity::access::<InstanceProfile>(view, name)?])
}

impl Mutation for op::CreateInstanceProfile {
    const FIELDS: &'static [&'static str] = &["InstanceProfileName", "Path", "Tags"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let path = entity::path(input.path.as_deref());
        let arn = entity::arn::<InstanceProfile>(view.scope(), &path, &input.instance_profile_name);
        Ok(entity::access_to_create::<InstanceProfile>(Access::on(arn), input.tags.as_deref()))
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let profile = InstanceProfile {
            name: input.instance_profile_name.clone(),
            path: entity::path(input.path.as_deref()),
            unique_id: entity::unique_id(tx, "AIPA"),
            created_at_ms: tx.now().0,
            role: String::new(),
        };
        let profile = entity::create(tx, &profile, input.tags.as_deref())?;
        Ok(Self::Output { instance_profile: to_shape(tx, &profile)? })
    }
}

impl Query for op::GetInstanceProfile {
    const FIELDS: &'static [&'static str] = &["InstanceProfileName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.instance_profile_name)
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        Ok(Self::Output {
            instance_profile: to_shape(view, &entity::find(view, &input.instance_profile_name)?)?,
        })
    }
}

impl Mutation for op::DeleteInstanceProfile {
    const FIELDS: &'static [&'static str] = &["InstanceProfileName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.instance_profile_name)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let profile = entity::find::<InstanceProfile>(tx, &input.instance_profile_name)?;
        if !profile.role.is_empty() {
            return Err(entity::delete_conflict("remove roles from instance profile"));
        }
        tx.delete::<InstanceProfile>(&profile.id())?;
        Ok(Empty {})
    }
}

impl Mutation for op::AddRoleToInstanceProfile {
    const FIELDS: &'static [&'static str] = &["InstanceProfileName", "RoleName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let pass_role = entity::access::<Role>(view, &input.role_name)?.action("iam:PassRole");
        Ok(vec![
            entity::access::<InstanceProfile>(view, &input.instance_profile_name)?,
            pass_role.key("iam:PassedToService", "ec2.amazonaws.com"),
        ])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let profile = entity::find::<InstanceProfile>(tx, &input.instance_profile_name)?.value;
        let role = entity::find::<Role>(tx, &input.role_name)?;
        role.check_modifiable()?;
        if !profile.role.is_empty() {
            return Err(entity::limit_exceeded("InstanceSessionsPerInstanceProfile", 1));
        }
        tx.put(&InstanceProfile { role: role.id(), ..profile })?;
        Ok(Empty {})
    }
}

impl Mutation for op::RemoveRoleFromInstanceProfile {
    const FIELDS: &'static [&'static str] = &["InstanceProfileName", "RoleName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.instance_profile_name)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let profile = entity::find::<InstanceProfile>(tx, &input.instance_profile_name)?.value;
        if entity::find::<Role>(tx, &input.role_name)?.id() != profile.role {
            let message =
                format!("The role {} is not in the instance profile {}.", input.role_name, profile.name);
            return Err(Error::new(code::NO_SUCH_ENTITY, message));
        }
        tx.put(&InstanceProfile { role: String::new(), ..profile })?;
        Ok(Empty {})
    }
}

impl Query for op::ListInstanceProfiles {
    const FIELDS: &'static [&'static str] = &["PathPrefix", "Marker", "MaxItems"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(entity::access_to_list::<InstanceProfile>(view, input.path_prefix.as_deref()))
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let paging = (input.path_prefix.as_deref(), input.marker.as_deref(), input.max_items);
        let (instance_profiles, marker) =
            entity::list::<InstanceProfile, _>(view, paging, |profile| profile.to_summary(view))?;
        Ok(Self::Output { instance_profiles, is_truncated: Some(marker.is_some()), marker })
    }
}

impl Query for op::ListInstanceProfilesForRole {
    const FIELDS: &'static [&'static str] = &["RoleName", "Marker", "MaxItems"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![entity::access::<Role>(view, &input.role_name)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let role = Role::key(&entity::find::<Role>(view, &input.role_name)?.id());
        let page = entity::page("role-profiles", input.marker.as_deref(), input.max_items)?;
        let profiles = view.referrers::<InstanceProfile>(&role, page.after());
        let (instance_profiles, marker) =
            page.collect(profiles, |profile| profile.to_summary(view).map(Some))?;
        Ok(Self::Output { instance_profiles, is_truncated: Some(marker.is_some()), marker })
    }
}

pub(crate) fn register(service: Service) -> Service {
    service
        .kind(Kind::of::<InstanceProfile>(DESCRIPTORS))
        .mutation::<op::CreateInstanceProfile>()
        .query::<op::GetInstanceProfile>()
        .mutation::<op::DeleteInstanceProfile>()
        .mutation::<op::AddRoleToInstanceProfile>()
        .mutation::<op::RemoveRoleFromInstanceProfile>()
        .query::<op::ListInstanceProfiles>()
        .query::<op::ListInstanceProfilesForRole>()
}
