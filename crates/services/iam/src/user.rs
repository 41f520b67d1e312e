//! Users.

pub(crate) mod access_key;
mod other_credentials;

use barque_aws_protocol::shape::{Empty, Timestamp};
use barque_context::access::Principal;
use barque_model::{Scope, limits};
use barque_service_kit::{
    Access, Caller, Error, IndexEntry, Kind, Mutation, Query, Reference, Resource, Service, StoreError,
    Stored, Transaction, View,
};
use barque_state::iam::{CERTIFICATE_INDEX, USER_INDEX};
use serde_json::Value;

use crate::DESCRIPTORS;
use crate::entity::{self, Entity};
use crate::holder::{Holder, NO_POLICIES, boundary};
use crate::shapes::{self, op};
use crate::stored::{AccessKey, Group, Policies, User};
use crate::tags;

pub(crate) fn register(service: Service) -> Service {
    let service = service
        .kind(Kind::of::<User>(DESCRIPTORS))
        .complete_input(default_user_name)
        .mutation::<op::CreateUser>()
        .query::<op::GetUser>()
        .query::<op::ListUsers>()
        .mutation::<op::UpdateUser>()
        .mutation::<op::DeleteUser>();
    other_credentials::register(access_key::register(service))
}

impl Resource for User {
    const KIND: &'static str = "iam:user";
    const QUOTA: u32 = limits::USERS_MAX as u32;

    fn id(&self) -> String {
        entity::id(&self.name)
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        let mut entries = self.policies().indexes();
        entries.push(IndexEntry::unique(USER_INDEX, &self.name));
        let certificate = || IndexEntry::new(CERTIFICATE_INDEX, format!("operator/{}", self.name));
        entries.extend(self.is_limited.then(certificate));
        entries
    }

    fn references(&self) -> Vec<Reference> {
        let groups = self.groups.iter().map(|id| Reference::restrict(Group::key(id)));
        groups.chain(self.policies().references()).collect()
    }
}

impl Entity for User {
    const TYPE: &'static str = "user";
    const TAG_ACTION: &'static str = "iam:TagUser";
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

impl Holder for User {
    const INLINE_SIZE_MAX: usize = 2048;

    fn unique_id(&self) -> &str {
        &self.unique_id
    }

    fn policies(&self) -> &Policies {
        self.policies.as_ref().unwrap_or(&NO_POLICIES)
    }

    fn policies_mut(&mut self) -> Result<&mut Policies, Error> {
        self.is_limited = true;
        Ok(self.policies.get_or_insert_default())
    }
}

impl User {
    /// Returns the user with exactly this name. Certificates and the native API distinguish case.
    pub(crate) fn get_exact(view: &View<'_>, name: &str) -> Result<Option<Stored<Self>>, StoreError> {
        Ok(entity::get_by_name::<Self>(view, name)?.filter(|user| user.name == name))
    }

    /// Converts the user as lists show it: without its tags and permissions boundary.
    pub(crate) fn to_summary(&self, scope: &Scope) -> shapes::User {
        shapes::User {
            arn: self.arn(scope),
            create_date: Timestamp::from_ms(self.created_at_ms),
            password_last_used: None,
            path: self.path.clone(),
            permissions_boundary: None,
            tags: None,
            user_id: self.unique_id.clone(),
            user_name: self.name.clone(),
        }
    }
}

fn to_shape(user: &Stored<User>, scope: &Scope) -> shapes::User {
    let permissions_boundary = boundary::to_shape(user.policies());
    let tags = tags::to_shapes(&user.tags);
    shapes::User { permissions_boundary, tags, ..user.to_summary(scope) }
}

/// Sets an omitted `UserName` to the caller's name, so that the call is authorized and audited on that user.
fn default_user_name(operation: &str, caller: &Caller, input: &mut Value) -> Result<(), Error> {
    let has_default = ["GetUser", "CreateAccessKey", "ListAccessKeys", "UpdateAccessKey", "DeleteAccessKey"]
        .iter()
        .chain(other_credentials::WITH_OPTIONAL_USER)
        .any(|name| *name == operation);
    let Some(members) = input.as_object_mut().filter(|_| has_default) else { return Ok(()) };
    if members.get("UserName").is_some_and(|name| !name.is_null()) {
        return Ok(());
    }
    let name = match &caller.principal {
        Principal::User(name) => name.to_string(),
        Principal::Operator(name, _) => name.clone(),
        Principal::Root => return Ok(()),
        Principal::Role(_) | Principal::Service { .. } | Principal::Anonymous(_) => {
            return Err(missing_user_name());
        }
    };
    members.insert("UserName".to_owned(), name.into());
    Ok(())
}

/// Returns the name after [`default_user_name`], which leaves it unset for the root user.
fn user_name(name: Option<&str>) -> Result<&str, Error> {
    name.ok_or_else(missing_user_name)
}

fn missing_user_name() -> Error {
    Error::invalid("Must specify userName when calling with non-User credentials")
}

fn access(view: &View<'_>, name: Option<&str>) -> Result<Vec<Access>, Error> {
    Ok(name.map(|name| entity::access::<User>(view, name)).transpose()?.into_iter().collect())
}

impl Mutation for op::CreateUser {
    const FIELDS: &'static [&'static str] = &["UserName", "Path", "PermissionsBoundary", "Tags"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let arn = entity::arn::<User>(view.scope(), &entity::path(input.path.as_deref()), &input.user_name);
        let access = boundary::with_requested(view, Access::on(arn), input.permissions_boundary.as_deref())?;
        Ok(entity::access_to_create::<User>(access, input.tags.as_deref()))
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let user = User {
            name: input.user_name.clone(),
            path: entity::path(input.path.as_deref()),
            unique_id: entity::unique_id(tx, "AIDA"),
            created_at_ms: tx.now().0,
            policies: Some(boundary::initial_policies(tx, input.permissions_boundary.as_deref())?),
            is_limited: input.permissions_boundary.is_some(),
            ..User::default()
        };
        let created = entity::create(tx, &user, input.tags.as_deref())?;
        Ok(Self::Output { user: Some(to_shape(&created, tx.scope())) })
    }
}

impl Query for op::GetUser {
    const FIELDS: &'static [&'static str] = &["UserName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, input.user_name.as_deref())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let user = entity::find::<User>(view, user_name(input.user_name.as_deref())?)?;
        Ok(Self::Output { user: to_shape(&user, view.scope()) })
    }
}

impl Query for op::ListUsers {
    const FIELDS: &'static [&'static str] = &["PathPrefix", "Marker", "MaxItems"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(entity::access_to_list::<User>(view, input.path_prefix.as_deref()))
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let paging = (input.path_prefix.as_deref(), input.marker.as_deref(), input.max_items);
        let (users, marker) =
            entity::list::<User, _>(view, paging, |user| Ok(user.to_summary(view.scope())))?;
        Ok(Self::Output { users, is_truncated: Some(marker.is_some()), marker })
    }
}

impl Mutation for op::UpdateUser {
    const FIELDS: &'static [&'static str] = &["UserName", "NewUserName", "NewPath"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let new_path = input.new_path.as_deref();
        let new_name = input.new_user_name.as_deref();
        entity::access_to_rename::<User>(view, &input.user_name, new_path, new_name)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let old = entity::find::<User>(tx, &input.user_name)?;
        let mut user = old.value.clone();
        user.path = input.new_path.clone().unwrap_or(user.path);
        user.name = input.new_user_name.clone().unwrap_or(user.name);
        entity::rename(tx, &old, &user, |tx| {
            for key in AccessKey::of(tx, &old)? {
                tx.put(&AccessKey { user: user.id(), user_name: user.name.clone(), ..key })?;
            }
            Ok(())
        })
    }
}

impl Mutation for op::DeleteUser {
    const FIELDS: &'static [&'static str] = &["UserName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, Some(&input.user_name))
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let user = entity::find::<User>(tx, &input.user_name)?;
        user.policies().check_deletable()?;
        if !user.groups.is_empty() {
            return Err(entity::delete_conflict("remove users from group"));
        }
        if !AccessKey::of(tx, &user)?.is_empty() {
            return Err(entity::delete_conflict("delete access keys"));
        }
        tx.delete::<User>(&user.id())?;
        Ok(Empty {})
    }
}
