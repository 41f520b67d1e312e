//! Service-linked roles. They exist for stacks that create or read one: they have no policies, and no service
//! needs them.

use barque_service_kit::{Access, Caller, Error, Mutation, Query, Resource, Transaction, View};
use serde_json::json;

use super::{access, to_shape};
use crate::entity;
use crate::shapes::{CreateServiceLinkedRoleRequest, DeletionTaskStatusType, code, op};
use crate::stored::Role;

const PATH_PREFIX: &str = "/aws-service-role/";
const NAME_LENGTH_MAX: usize = 64;
/// Service principals and the names of their roles.
const ROLES: [(&str, &str); 4] = [
    ("autoscaling.amazonaws.com", "AWSServiceRoleForAutoScaling"),
    ("ecs.amazonaws.com", "AWSServiceRoleForECS"),
    ("ecs.application-autoscaling.amazonaws.com", "AWSServiceRoleForApplicationAutoScaling_ECSService"),
    ("elasticloadbalancing.amazonaws.com", "AWSServiceRoleForElasticLoadBalancing"),
];

impl Role {
    pub(crate) fn is_service_linked(&self) -> bool {
        self.path.starts_with(PATH_PREFIX)
    }

    /// Fails with `UnmodifiableEntity` for a service-linked role.
    pub(crate) fn check_modifiable(&self) -> Result<(), Error> {
        if self.is_service_linked() {
            let message = format!("Cannot perform the operation on the protected role '{}'.", self.name);
            return Err(Error::new(code::UNMODIFIABLE_ENTITY, message));
        }
        Ok(())
    }
}

/// Returns the path and name of the requested role.
fn path_and_name(input: &CreateServiceLinkedRoleRequest) -> Result<(String, String), Error> {
    let service = &input.aws_service_name;
    let (_, name) = ROLES.iter().find(|(principal, _)| principal == service).ok_or_else(|| {
        Error::new(
            code::INVALID_INPUT,
            format!("The service {service} has no service-linked role on this server."),
        )
    })?;
    let name =
        input.custom_suffix.as_ref().map_or_else(|| (*name).to_owned(), |suffix| format!("{name}_{suffix}"));
    if name.len() > NAME_LENGTH_MAX {
        return Err(Error::new(code::INVALID_INPUT, "The custom suffix makes the role name too long."));
    }
    Ok((format!("{PATH_PREFIX}{service}/"), name))
}

/// Splits `task/PATH/NAME/UNIQUE_ID` into `/PATH/NAME` and the unique ID of the deleted role.
fn parse_task_id(id: &str) -> Result<(&str, &str), Error> {
    let rest = id.strip_prefix("task").filter(|rest| rest.starts_with(PATH_PREFIX));
    rest.and_then(|rest| rest.rsplit_once('/')).ok_or_else(|| task_not_found(id))
}

fn task_not_found(id: &str) -> Error {
    Error::new(code::NO_SUCH_ENTITY, format!("The deletion task {id} cannot be found."))
}

impl Mutation for op::CreateServiceLinkedRole {
    const FIELDS: &'static [&'static str] = &["AWSServiceName", "CustomSuffix", "Description"];
    const IS_RECORDED_ONLY: bool = true;

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let (path, name) = path_and_name(input)?;
        let access = Access::on(entity::arn::<Role>(view.scope(), &path, &name));
        Ok(vec![access.key("iam:AWSServiceName", &input.aws_service_name)])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let (path, name) = path_and_name(input)?;
        if entity::get::<Role>(tx, &name)?.is_some() {
            // Scripts match this text to ignore the error.
            let message = format!(
                "Service role name {name} has been taken in this account, please try a different suffix."
            );
            return Err(Error::new(code::INVALID_INPUT, message));
        }
        let mut role = Role::new(tx, &name, Some(&path));
        role.configure(input.description.as_deref(), None)?;
        let statement = json!({"Effect": "Allow", "Principal": {"Service": input.aws_service_name}, "Action": "sts:AssumeRole"});
        role.trust(tx, &json!({"Version": "2012-10-17", "Statement": [statement]}).to_string())?;
        let role = entity::create(tx, &role, None)?;
        Ok(Self::Output { role: Some(to_shape(tx, &role)?) })
    }
}

impl Mutation for op::DeleteServiceLinkedRole {
    const FIELDS: &'static [&'static str] = &["RoleName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.role_name)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let role = entity::find::<Role>(tx, &input.role_name)?;
        if !role.is_service_linked() {
            let message = format!("The role {} is not a service-linked role.", role.name);
            return Err(Error::new(code::NO_SUCH_ENTITY, message));
        }
        tx.delete::<Role>(&role.id())?;
        Ok(Self::Output { deletion_task_id: format!("task{}{}/{}", role.path, role.name, role.unique_id) })
    }
}

/// Deletion is immediate and tasks are not stored, so a task has succeeded if its role no longer exists.
impl Query for op::GetServiceLinkedRoleDeletionStatus {
    const FIELDS: &'static [&'static str] = &["DeletionTaskId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let (resource, _) = parse_task_id(&input.deletion_task_id)?;
        Ok(vec![Access::on(entity::arn::<Role>(view.scope(), resource, ""))])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let (resource, unique_id) = parse_task_id(&input.deletion_task_id)?;
        let role = entity::get_by_arn::<Role>(view, &entity::arn::<Role>(view.scope(), resource, ""))?;
        if role.is_some_and(|role| role.unique_id == unique_id) {
            return Err(task_not_found(&input.deletion_task_id));
        }
        Ok(Self::Output { status: DeletionTaskStatusType::Succeeded, reason: None })
    }
}
