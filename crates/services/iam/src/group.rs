//! Groups and their members. A membership is stored in the user.

use barque_aws_protocol::shape::{Empty, Timestamp};
use barque_model::Scope;
use barque_service_kit::{
    Access, Caller, Error, IndexEntry, Kind, Mutation, Query, Reference, Resource, Service, Transaction, View,
};

use crate::DESCRIPTORS;
use crate::entity::{self, Entity};
use crate::holder::{Holder, NO_POLICIES};
use crate::shapes::{self, op};
use crate::stored::{Group, Policies, User};

const GROUPS_PER_USER_MAX: usize = 10;

pub(crate) fn register(service: Service) -> Service {
    service
        .kind(Kind::of::<Group>(DESCRIPTORS))
        .mutation::<op::CreateGroup>()
        .query::<op::GetGroup>()
        .query::<op::ListGroups>()
        .mutation::<op::UpdateGroup>()
        .mutation::<op::DeleteGroup>()
        .mutation::<op::AddUserToGroup>()
        .mutation::<op::RemoveUserFromGroup>()
        .query::<op::ListGroupsForUser>()
}

impl Resource for Group {
    const KIND: &'static str = "iam:group";
    const QUOTA: u32 = 500;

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

impl Entity for Group {
    const TYPE: &'static str = "group";

    fn name(&self) -> &str {
        &self.name
    }

    fn path(&self) -> &str {
        &self.path
    }
}

impl Holder for Group {
    const INLINE_SIZE_MAX: usize = 5120;

    fn unique_id(&self) -> &str {
        &self.unique_id
    }

    fn policies(&self) -> &Policies {
        self.policies.as_ref().unwrap_or(&NO_POLICIES)
    }

    fn policies_mut(&mut self) -> Result<&mut Policies, Error> {
        Ok(self.policies.get_or_insert_default())
    }
}

impl Group {
    /// Returns the groups of a user, sorted by ID.
    pub(crate) fn of(view: &View<'_>, user: &User) -> Result<Vec<Self>, Error> {
        user.groups.iter().map(|id| Ok(entity::find::<Self>(view, id)?.value)).collect()
    }

    fn to_shape(&self, scope: &Scope) -> shapes::Group {
        shapes::Group {
            arn: self.arn(scope),
            create_date: Timestamp::from_ms(self.created_at_ms),
            group_id: self.unique_id.clone(),
            group_name: self.name.clone(),
            path: self.path.clone(),
        }
    }
}

impl User {
    /// Leaves the group `left` and joins the group `joined`, both by ID.
    fn change_groups(mut self, left: Option<&str>, joined: Option<String>) -> Self {
        self.groups.retain(|id| Some(id.as_str()) != left);
        // The group's policies can change without a write to the user.
        self.is_limited |= joined.is_some();
        self.groups.extend(joined);
        self.groups.sort();
        self.groups.dedup();
        self
    }
}

fn access(view: &View<'_>, name: &str) -> Result<Vec<Access>, Error> {
    Ok(vec![entity::access::<Group>(view, name)?])
}

impl Mutation for op::CreateGroup {
    const FIELDS: &'static [&'static str] = &["GroupName", "Path"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let path = entity::path(input.path.as_deref());
        Ok(vec![Access::on(entity::arn::<Group>(view.scope(), &path, &input.group_name))])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let group = Group {
            name: input.group_name.clone(),
            path: entity::path(input.path.as_deref()),
            unique_id: entity::unique_id(tx, "AGPA"),
            created_at_ms: tx.now().0,
            policies: None,
        };
        Ok(Self::Output { group: entity::create(tx, &group, None)?.to_shape(tx.scope()) })
    }
}

impl Query for op::GetGroup {
    const FIELDS: &'static [&'static str] = &["GroupName", "Marker", "MaxItems"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.group_name)
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let group = entity::find::<Group>(view, &input.group_name)?;
        let page = entity::page("members", input.marker.as_deref(), input.max_items)?;
        let members = view.referrers::<User>(&Group::key(&group.id()), page.after());
        let (users, marker) = page.collect(members, |user| Ok(Some(user.to_summary(view.scope()))))?;
        Ok(Self::Output {
            group: group.to_shape(view.scope()),
            users,
            is_truncated: Some(marker.is_some()),
            marker,
        })
    }
}

impl Query for op::ListGroups {
    const FIELDS: &'static [&'static str] = &["PathPrefix", "Marker", "MaxItems"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(entity::access_to_list::<Group>(view, input.path_prefix.as_deref()))
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let paging = (input.path_prefix.as_deref(), input.marker.as_deref(), input.max_items);
        let (groups, marker) =
            entity::list::<Group, _>(view, paging, |group| Ok(group.to_shape(view.scope())))?;
        Ok(Self::Output { groups, is_truncated: Some(marker.is_some()), marker })
    }
}

impl Mutation for op::UpdateGroup {
    const FIELDS: &'static [&'static str] = &["GroupName", "NewGroupName", "NewPath"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let new_path = input.new_path.as_deref();
        let new_name = input.new_group_name.as_deref();
        entity::access_to_rename::<Group>(view, &input.group_name, new_path, new_name)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let old = entity::find::<Group>(tx, &input.group_name)?;
        let mut group = old.value.clone();
        group.path = input.new_path.clone().unwrap_or(group.path);
        group.name = input.new_group_name.clone().unwrap_or(group.name);
        entity::rename(tx, &old, &group, |tx| {
            let members: Vec<_> = tx.referrers::<User>(&Group::key(&old.id()), None).collect();
            for user in members {
                tx.put(&user?.value.change_groups(Some(&old.id()), Some(group.id())))?;
            }
            Ok(())
        })
    }
}

impl Mutation for op::DeleteGroup {
    const FIELDS: &'static [&'static str] = &["GroupName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.group_name)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let group = entity::find::<Group>(tx, &input.group_name)?;
        group.policies().check_deletable()?;
        if tx.referrers::<User>(&Group::key(&group.id()), None).next().is_some() {
            return Err(entity::delete_conflict("remove users from group"));
        }
        tx.delete::<Group>(&group.id())?;
        Ok(Empty {})
    }
}

impl Mutation for op::AddUserToGroup {
    const FIELDS: &'static [&'static str] = &["GroupName", "UserName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.group_name)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let group = entity::find::<Group>(tx, &input.group_name)?;
        let user = entity::find::<User>(tx, &input.user_name)?.value.change_groups(None, Some(group.id()));
        if user.groups.len() > GROUPS_PER_USER_MAX {
            return Err(entity::limit_exceeded("GroupsPerUser", GROUPS_PER_USER_MAX));
        }
        tx.put(&user)?;
        Ok(Empty {})
    }
}

impl Mutation for op::RemoveUserFromGroup {
    const FIELDS: &'static [&'static str] = &["GroupName", "UserName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.group_name)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let group = entity::find::<Group>(tx, &input.group_name)?;
        let user = entity::find::<User>(tx, &input.user_name)?.value;
        tx.put(&user.change_groups(Some(&group.id()), None))?;
        Ok(Empty {})
    }
}

impl Query for op::ListGroupsForUser {
    const FIELDS: &'static [&'static str] = &["UserName", "Marker", "MaxItems"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![entity::access::<User>(view, &input.user_name)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let groups = Group::of(view, &*entity::find::<User>(view, &input.user_name)?)?;
        let entries = groups.iter().map(|group| Ok((group.id(), group.to_shape(view.scope()))));
        let (groups, marker) =
            entity::page("groups", input.marker.as_deref(), input.max_items)?.fill(entries)?;
        Ok(Self::Output { groups, is_truncated: Some(marker.is_some()), marker })
    }
}
