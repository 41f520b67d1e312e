//! Inline policies.

use barque_aws_protocol::shape::Empty;
use barque_policy::{PolicyKind, document_length};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Transaction, View};

use super::{Holder, update};
use crate::shapes::{code, op};
use crate::stored::{Group, InlinePolicy, Role, User};
use crate::{document, entity};

fn put<H: Holder>(tx: &mut Transaction<'_>, holder: &str, name: &str, text: &str) -> Result<Empty, Error> {
    update::<H>(tx, holder, |_, policies| {
        let policy = InlinePolicy { name: name.to_owned(), document: text.to_owned() };
        policies.inline.insert(entity::id(name), policy);
        let size: usize = policies.inline.values().map(|policy| document_length(&policy.document)).sum();
        if size > H::INLINE_SIZE_MAX {
            let limit = H::INLINE_SIZE_MAX;
            let noun = H::TYPE;
            let message = format!("Maximum policy size of {limit} bytes exceeded for {noun} {holder}");
            return Err(Error::new(code::LIMIT_EXCEEDED, message));
        }
        document::parse(PolicyKind::Inline, text).map(drop)
    })
}

fn delete<H: Holder>(tx: &mut Transaction<'_>, holder: &str, name: &str) -> Result<Empty, Error> {
    update::<H>(tx, holder, |_, policies| {
        policies.inline.remove(&entity::id(name)).map(drop).ok_or_else(|| not_found::<H>(name))
    })
}

/// Returns the names of the holder and of the policy, and the encoded document.
fn get<H: Holder>(view: &View<'_>, holder: &str, name: &str) -> Result<(String, String, String), Error> {
    let holder = entity::find::<H>(view, holder)?;
    let policy = holder.policies().inline.get(&entity::id(name)).ok_or_else(|| not_found::<H>(name))?;
    Ok((holder.name().to_owned(), policy.name.clone(), document::encode(&policy.document)))
}

fn not_found<H: Holder>(name: &str) -> Error {
    Error::new(code::NO_SUCH_ENTITY, format!("The {} policy with name {name} cannot be found.", H::TYPE))
}

macro_rules! master {
    ($kind:ty, $field:ident = $member:literal, $put:ident, $delete:ident, $get:ident, $list:ident) => {
        impl Mutation for op::$put {
            const FIELDS: &'static [&'static str] = &[$member, "PolicyName", "PolicyDocument"];

            fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
                Ok(vec![entity::access::<$kind>(view, &input.$field)?])
            }

            fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
                put::<$kind>(tx, &input.$field, &input.policy_name, &input.policy_document)
            }
        }

        impl Mutation for op::$delete {
            const FIELDS: &'static [&'static str] = &[$member, "PolicyName"];

            fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
                Ok(vec![entity::access::<$kind>(view, &input.$field)?])
            }

            fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
                delete::<$kind>(tx, &input.$field, &input.policy_name)
            }
        }

        impl Query for op::$get {
            const FIELDS: &'static [&'static str] = &[$member, "PolicyName"];

            fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
                Ok(vec![entity::access::<$kind>(view, &input.$field)?])
            }

            fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
                let ($field, policy_name, policy_document) =
                    get::<$kind>(view, &input.$field, &input.policy_name)?;
                Ok(Self::Output { $field, policy_name, policy_document })
            }
        }

        impl Query for op::$list {
            const FIELDS: &'static [&'static str] = &[$member, "Marker", "MaxItems"];

            fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
                Ok(vec![entity::access::<$kind>(view, &input.$field)?])
            }

            fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
                let holder = entity::find::<$kind>(view, &input.$field)?;
                let names =
                    holder.policies().inline.iter().map(|(id, each)| Ok((id.clone(), each.name.clone())));
                let page = entity::page("inline", input.marker.as_deref(), input.max_items)?;
                let (policy_names, marker) = page.fill(names)?;
                Ok(Self::Output { policy_names, is_truncated: Some(marker.is_some()), marker })
            }
        }
    };
}

master!(Role, role_name = "RoleName", PutRolePolicy, DeleteRolePolicy, GetRolePolicy, ListRolePolicies);
master!(User, user_name = "UserName", PutUserPolicy, DeleteUserPolicy, GetUserPolicy, ListUserPolicies);
master!(
    Group,
    group_name = "GroupName",
    PutGroupPolicy,
    DeleteGroupPolicy,
    GetGroupPolicy,
    ListGroupPolicies
);
