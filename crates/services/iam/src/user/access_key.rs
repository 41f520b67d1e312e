//! Access keys.

use barque_aws_protocol::shape::{Empty, Timestamp};
use barque_context::access_key::NewAccessKey;
use barque_model::limits::ACCESS_KEYS_PER_USER_MAX;
use barque_service_kit::{
    Access, Caller, Error, IndexEntry, Kind, Mutation, Query, Reference, Resource, Service, StoreError,
    Transaction, View,
};
use barque_state::iam::USER_INDEX;

use super::{access, user_name};
use crate::DESCRIPTORS;
use crate::entity;
use crate::shapes::{self, StatusType, code, op};
use crate::stored::{AccessKey, User};

pub(super) fn register(service: Service) -> Service {
    service
        .kind(Kind::of::<AccessKey>(DESCRIPTORS))
        .mutation::<op::CreateAccessKey>()
        .query::<op::ListAccessKeys>()
        .mutation::<op::UpdateAccessKey>()
        .mutation::<op::DeleteAccessKey>()
}

impl Resource for AccessKey {
    const KIND: &'static str = "iam:access-key";

    fn id(&self) -> String {
        self.id.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        vec![IndexEntry::new(USER_INDEX, &self.user_name)]
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(User::key(&self.user))]
    }
}

impl AccessKey {
    pub(crate) fn with_status(self, is_active: bool) -> Self {
        let deactivations = self.deactivations.saturating_add((self.is_active && !is_active).into());
        Self { is_active, deactivations, ..self }
    }

    /// Returns an active key of `user`.
    pub(crate) fn new(user: &User, id: &str, created_at_ms: u64) -> Self {
        Self {
            id: id.to_owned(),
            user: user.id(),
            user_name: user.name.clone(),
            is_active: true,
            deactivations: 0,
            created_at_ms,
        }
    }

    /// Returns the keys of a user, oldest first.
    pub(crate) fn of(view: &View<'_>, user: &User) -> Result<Vec<Self>, StoreError> {
        let keys = view.referrers::<Self>(&User::key(&user.id()), None).map(|key| Ok(key?.value));
        let mut keys = keys.collect::<Result<Vec<Self>, StoreError>>()?;
        keys.sort_by_key(|key| key.created_at_ms);
        Ok(keys)
    }

    const fn status(&self) -> StatusType {
        if self.is_active { StatusType::Active } else { StatusType::Inactive }
    }
}

/// Returns a key only if it belongs to the user on which the call was authorized.
fn find(view: &View<'_>, user: Option<&str>, id: &str) -> Result<AccessKey, Error> {
    let user = entity::find::<User>(view, user_name(user)?)?;
    let key = view.get::<AccessKey>(id)?.map(|key| key.value).filter(|key| key.user == user.id());
    key.ok_or_else(|| {
        Error::new(code::NO_SUCH_ENTITY, format!("The Access Key with id {id} cannot be found."))
    })
}

impl Mutation for op::CreateAccessKey {
    const FIELDS: &'static [&'static str] = &["UserName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, input.user_name.as_deref())
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let user = entity::find::<User>(tx, user_name(input.user_name.as_deref())?)?;
        if AccessKey::of(tx, &user)?.len() >= ACCESS_KEYS_PER_USER_MAX {
            return Err(entity::limit_exceeded("AccessKeysPerUser", ACCESS_KEYS_PER_USER_MAX));
        }
        let (id, secret) = NewAccessKey::generate(|alphabet, length| tx.random_string(alphabet, length));
        let key = AccessKey::new(&user, &id, tx.now().0);
        tx.put(&key)?;
        tx.set_secret::<AccessKey>(&id, Some(secret.as_bytes()))?;
        let access_key = shapes::AccessKey {
            access_key_id: id,
            create_date: Some(Timestamp::from_ms(key.created_at_ms)),
            secret_access_key: secret,
            status: key.status(),
            user_name: key.user_name,
        };
        Ok(Self::Output { access_key })
    }
}

impl Query for op::ListAccessKeys {
    const FIELDS: &'static [&'static str] = &["UserName", "Marker", "MaxItems"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, input.user_name.as_deref())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let user = entity::find::<User>(view, user_name(input.user_name.as_deref())?)?;
        let page = entity::page("access-keys", input.marker.as_deref(), input.max_items)?;
        let keys = view.referrers::<AccessKey>(&User::key(&user.id()), page.after());
        let (access_key_metadata, marker) = page.collect(keys, |key| {
            Ok(Some(shapes::AccessKeyMetadata {
                access_key_id: Some(key.id.clone()),
                create_date: Some(Timestamp::from_ms(key.created_at_ms)),
                status: Some(key.status()),
                user_name: Some(key.user_name.clone()),
            }))
        })?;
        Ok(Self::Output { access_key_metadata, is_truncated: Some(marker.is_some()), marker })
    }
}

impl Mutation for op::UpdateAccessKey {
    const FIELDS: &'static [&'static str] = &["UserName", "AccessKeyId", "Status"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, input.user_name.as_deref())
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        if input.status == StatusType::Expired {
            return Err(Error::new(code::INVALID_INPUT, "Status must be Active or Inactive."));
        }
        let key = find(tx, input.user_name.as_deref(), &input.access_key_id)?;
        tx.put(&key.with_status(input.status == StatusType::Active))?;
        Ok(Empty {})
    }
}

impl Mutation for op::DeleteAccessKey {
    const FIELDS: &'static [&'static str] = &["UserName", "AccessKeyId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, input.user_name.as_deref())
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let key = find(tx, input.user_name.as_deref(), &input.access_key_id)?;
        tx.delete::<AccessKey>(&key.id)?;
        Ok(Empty {})
    }
}
