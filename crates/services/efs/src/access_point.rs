//! Access points.

use crate::names::{PAGE_SIZE, access_point_arn, id_of, new_id};
use crate::shapes::{self, AccessPointDescription, LifeCycleState, code, op};
use crate::stored::{AccessPoint, FileSystem, PosixUser};
use crate::{file_system, tags};
use barque_aws_protocol::shape::Empty;
use barque_service_kit::{
    Access, Caller, Error, IndexEntry, Mutation, Page, Query, Reference, Resource, Stored, Transaction, View,
};

const TOKEN_INDEX: &str = "token";
/// EFS's former quota, which keeps the deletion of a file system within one transaction.
const PER_FILE_SYSTEM_MAX: usize = 1000;
const FILE_SYSTEM_INDEX: &str = "file-system";

impl Resource for AccessPoint {
    const KIND: &'static str = "elasticfilesystem:access-point";

    fn id(&self) -> String {
        self.id.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        let token = IndexEntry::unique(TOKEN_INDEX, token_key(&self.file_system, &self.client_token));
        vec![token, IndexEntry::new(FILE_SYSTEM_INDEX, &self.file_system)]
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(FileSystem::key(&self.file_system))]
    }

    fn read_access(&self, view: &View<'_>) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &self.id)?.action("elasticfilesystem:DescribeAccessPoints")])
    }
}

fn token_key(file_system: &str, token: &str) -> String {
    format!("{file_system}/{token}")
}

/// Returns the permission on an access point, which need not exist.
pub(crate) fn access(view: &View<'_>, text: &str) -> Result<Access, Error> {
    let tags = barque_service_kit::tags::of::<AccessPoint>(view, id_of(text))?;
    Ok(Access::on(access_point_arn(view, id_of(text))).resource_tags(tags))
}

pub(crate) fn find(view: &View<'_>, text: &str) -> Result<Stored<AccessPoint>, Error> {
    let id = id_of(text);
    view.get(id)?.ok_or_else(|| {
        Error::new(code::ACCESS_POINT_NOT_FOUND, format!("Access point '{id}' does not exist."))
    })
}

fn posix_user(uid: i64, gid: i64) -> Result<PosixUser, Error> {
    // To the kernel, the highest ID means that the owner stays.
    let id = |id: i64| u32::try_from(id).ok().filter(|id| *id != u32::MAX);
    let user = id(uid).zip(id(gid)).map(|(uid, gid)| PosixUser { uid, gid });
    user.ok_or_else(|| Error::new(code::BAD_REQUEST, "User and group IDs must be below 4294967295."))
}

/// Applies the pattern of AWS's model: at most four names, none of which begins with a period.
fn root_directory(path: Option<&str>) -> Result<String, Error> {
    let path = path.unwrap_or("/");
    let is_name = |name: &str| {
        !name.is_empty() && !name.starts_with('.') && !name.contains(|it| "$#<>;`|&?{}^*\n\0".contains(it))
    };
    let are_names = |names: &str| names.split('/').count() <= 4 && names.split('/').all(is_name);

    if path == "/" || path.strip_prefix('/').is_some_and(are_names) {
        return Ok(path.to_owned());
    }
    let message = "RootDirectory.Path must be an absolute path of at most four names, which neither begin with a \
                   period nor contain any of $#<>;`|&?{}^*.";
    Err(Error::new(code::BAD_REQUEST, message))
}

fn describe(view: &View<'_>, point: &Stored<AccessPoint>) -> AccessPointDescription {
    let user = |user: PosixUser| shapes::PosixUser {
        uid: user.uid.into(),
        gid: user.gid.into(),
        secondary_gids: None,
    };
    let creation_info = point.creation_owner.map(|owner| shapes::CreationInfo {
        owner_uid: owner.uid.into(),
        owner_gid: owner.gid.into(),
        permissions: point.creation_permissions.clone(),
    });

    AccessPointDescription {
        access_point_arn: Some(access_point_arn(view, &point.id)),
        access_point_id: Some(point.id.clone()),
        client_token: Some(point.client_token.clone()),
        file_system_id: Some(point.file_system.clone()),
        life_cycle_state: Some(LifeCycleState::Available),
        name: tags::name(&point.tags),
        owner_id: Some(view.scope().account.clone()),
        posix_user: point.user.map(user),
        root_directory: Some(shapes::RootDirectory {
            creation_info,
            path: Some(point.root_directory.clone()),
        }),
        tags: Some(point.tags.iter().cloned().map(tags::encode).collect()),
    }
}

impl Mutation for op::CreateAccessPoint {
    const FIELDS: &'static [&'static str] =
        &["ClientToken", "FileSystemId", "PosixUser.Gid", "PosixUser.Uid", "RootDirectory", "Tags"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let create = file_system::access(view, &input.file_system_id)?;
        Ok(tags::on_create(create, "CreateAccessPoint", &tags::decode(input.tags.as_deref())))
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let file_system = file_system::find_available(tx, &input.file_system_id)?.value.id;

        let token = token_key(&file_system, &input.client_token);
        if let Some(existing) = tx.find::<AccessPoint>(TOKEN_INDEX, &token, None).next().transpose()? {
            let message = format!("Access point '{}' already exists with this client token.", existing.id);
            return Err(Error::new(code::ACCESS_POINT_ALREADY_EXISTS, message));
        }
        if tx.count::<AccessPoint>(FILE_SYSTEM_INDEX, &file_system, PER_FILE_SYSTEM_MAX)
            >= PER_FILE_SYSTEM_MAX
        {
            let message = format!("A file system can have at most {PER_FILE_SYSTEM_MAX} access points.");
            return Err(Error::new(code::ACCESS_POINT_LIMIT_EXCEEDED, message));
        }

        let root = input.root_directory.as_ref();
        let creation = root.and_then(|root| root.creation_info.as_ref());
        let point = AccessPoint {
            id: new_id(tx, "fsap"),
            file_system,
            client_token: input.client_token.clone(),
            root_directory: root_directory(root.and_then(|root| root.path.as_deref()))?,
            creation_owner: creation.map(|it| posix_user(it.owner_uid, it.owner_gid)).transpose()?,
            creation_permissions: creation.map(|it| it.permissions.clone()).unwrap_or_default(),
            user: input.posix_user.as_ref().map(|user| posix_user(user.uid, user.gid)).transpose()?,
        };

        tx.put(&point)?;
        barque_service_kit::tags::add::<AccessPoint>(tx, &point.id, tags::decode(input.tags.as_deref()))?;
        Ok(describe(tx, &find(tx, &point.id)?))
    }
}

impl Mutation for op::DeleteAccessPoint {
    const FIELDS: &'static [&'static str] = &["AccessPointId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.access_point_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let point = find(tx, &input.access_point_id)?;

        tx.delete::<AccessPoint>(&point.id)?;
        Ok(Empty {})
    }
}

impl Query for op::DescribeAccessPoints {
    const FIELDS: &'static [&'static str] = &["AccessPointId", "FileSystemId", "MaxResults", "NextToken"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![match (&input.access_point_id, &input.file_system_id) {
            (Some(id), None) => access(view, id)?,
            (None, id) => file_system::access(view, id.as_deref().unwrap_or("*"))?,
            (Some(_), Some(_)) => {
                return Err(Error::new(
                    code::BAD_REQUEST,
                    "Specify at most one of AccessPointId and FileSystemId.",
                ));
            }
        }])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let page =
            Page::new("access-points", input.next_token.as_deref(), input.max_results.unwrap_or(PAGE_SIZE))?;
        let item = |point: &Stored<AccessPoint>| Ok(Some(describe(view, point)));

        let (found, next_token) = match (&input.access_point_id, &input.file_system_id) {
            (Some(id), _) => (vec![describe(view, &find(view, id)?)], None),
            (None, Some(id)) => {
                let file_system = file_system::find(view, id)?;
                page.collect(view.find(FILE_SYSTEM_INDEX, &file_system.id, page.after()), item)?
            }
            (None, None) => page.collect(view.list("", page.after()), item)?,
        };
        Ok(Self::Output { access_points: Some(found), next_token })
    }
}
