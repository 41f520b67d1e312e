//! Creates, updates and deletes functions.

use super::Api;
use super::settings::{Settings, save};
use crate::function::{
    access, check_revision, configuration, find_latest, invalid, parse_name, qualified_access,
};
use crate::shapes::{
    Architecture, CreateFunctionRequest, DeleteFunctionRequest, DeleteFunctionResponse,
    FunctionConfiguration, PackageType, UpdateFunctionCodeRequest, UpdateFunctionConfigurationRequest,
    code as errors, op,
};
use crate::stored::{Alias, Function, Version};
use crate::version::{self, Selected};
use crate::{code, pool};
use barque_context::Caller;
use barque_context::function::{SERVICE_PRINCIPAL, arn};
use barque_service_kit::{Access, Action, Context, Error, Transaction, View, tags, transact};

const TIMEOUT_S_DEFAULT: i32 = 3;
const MEMORY_MIB_DEFAULT: i32 = 128;

/// Lists the members of [`Settings`] after the operation's own.
macro_rules! fields {
    ($($own:literal),*) => {
        &[
            $($own,)* "FunctionName", "Description", "Role", "Runtime", "Handler", "ImageConfig", "Timeout", "MemorySize",
            "Environment", "LoggingConfig.LogGroup",
        ]
    };
}

/// Borrows the [`Settings`] of either request.
macro_rules! settings {
    ($input:ident, $role:expr) => {
        Settings {
            description: $input.description.as_ref(),
            role: $role,
            runtime: $input.runtime,
            handler: $input.handler.as_ref(),
            image: $input.image_config.as_ref(),
            timeout_s: $input.timeout,
            memory_mib: $input.memory_size,
            environment: $input.environment.as_ref(),
            logging: $input.logging_config.as_ref(),
        }
    };
}

/// Runs a transaction on behalf of the caller.
pub(super) async fn change<T>(
    context: &Context,
    mutation: impl FnMut(&mut Transaction<'_>) -> Result<T, Error>,
) -> Result<T, Error> {
    transact(&context.master, &Caller { principal: context.caller.arn.clone() }, mutation).await
}

/// Describes a function that has been changed, after publishing it if the request asks for that.
fn finish(
    tx: &mut Transaction<'_>,
    name: &str,
    publishes: Option<bool>,
) -> Result<FunctionConfiguration, Error> {
    let version = (publishes == Some(true)).then(|| version::publish(tx, name, None)).transpose()?;
    configuration(tx, &Selected::find(tx, name, version.as_deref())?.function)
}

fn architecture(architectures: Option<&Vec<Architecture>>) -> Option<String> {
    architectures?.first().map(|architecture| architecture.as_str().to_owned())
}

impl Action<op::CreateFunction> for Api {
    const FIELDS: &'static [&'static str] =
        fields!["Code.ZipFile", "Code.ImageUri", "PackageType", "Architectures", "Tags", "Publish"];

    fn access(view: &View<'_>, input: &CreateFunctionRequest) -> Result<Vec<Access>, Error> {
        let tags = tags::from_map(input.tags.as_ref());
        let create =
            Access::on(arn(view.scope(), parse_name(view, &input.function_name)?)).request_tags(&tags);
        let tag = (!tags.is_empty()).then(|| create.clone().action("lambda:TagResource"));
        Ok([create, Access::pass_role(view, &input.role, SERVICE_PRINCIPAL)].into_iter().chain(tag).collect())
    }

    async fn run(
        &self,
        context: &Context,
        input: &CreateFunctionRequest,
    ) -> Result<FunctionConfiguration, Error> {
        let master = &context.master;
        let image = input.code.image_uri.as_deref();
        if image.is_some() != (input.package_type == Some(PackageType::Image)) {
            return Err(invalid("Specify ImageUri if and only if PackageType is Image."));
        }
        let code = code::prepare(context, input.code.zip_file.as_ref(), image).await?;
        let created = change(context, |tx| {
            let name = parse_name(tx, &input.function_name)?;
            if tx.get::<Function>(name)?.is_some() {
                return Err(Error::new(errors::RESOURCE_CONFLICT, format!("Function already exist: {name}")));
            }
            let function = Function {
                name: name.to_owned(),
                code: Some(code.clone()),
                timeout_s: TIMEOUT_S_DEFAULT,
                memory_mib: MEMORY_MIB_DEFAULT,
                architecture: architecture(input.architectures.as_ref()).unwrap_or_default(),
                ..Function::default()
            };
            settings!(input, Some(&input.role)).save(master, tx, function)?;
            tags::add::<Function>(tx, name, tags::from_map(input.tags.as_ref()))?;
            context.record(tx)?;
            // As on AWS, the new function is described by its unqualified ARN.
            let function_arn = Some(arn(tx.scope(), name));
            Ok(FunctionConfiguration { function_arn, ..finish(tx, name, input.publish)? })
        });
        code::discard_if_rejected(master, &code, created.await).await
    }
}

impl Action<op::UpdateFunctionConfiguration> for Api {
    const FIELDS: &'static [&'static str] = fields!["RevisionId"];

    fn access(view: &View<'_>, input: &UpdateFunctionConfigurationRequest) -> Result<Vec<Access>, Error> {
        let pass_role = input.role.iter().map(|role| Access::pass_role(view, role, SERVICE_PRINCIPAL));
        Ok([access(view, &input.function_name)?].into_iter().chain(pass_role).collect())
    }

    async fn run(
        &self,
        context: &Context,
        input: &UpdateFunctionConfigurationRequest,
    ) -> Result<FunctionConfiguration, Error> {
        let (name, updated) = change(context, |tx| {
            let function = find_latest(tx, &input.function_name)?.value;
            check_revision(&function.revision, input.revision_id.as_deref())?;
            let name = function.name.clone();
            settings!(input, input.role.as_ref()).save(&context.master, tx, function)?;
            context.record(tx)?;
            finish(tx, &name, None).map(|updated| (name, updated))
        })
        .await?;
        pool::remove_outdated(&context.master, &self.pool, &name).await;
        Ok(updated)
    }
}

impl Action<op::UpdateFunctionCode> for Api {
    const FIELDS: &'static [&'static str] =
        &["FunctionName", "ZipFile", "ImageUri", "Architectures", "RevisionId", "Publish"];

    fn access(view: &View<'_>, input: &UpdateFunctionCodeRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.function_name)?])
    }

    async fn run(
        &self,
        context: &Context,
        input: &UpdateFunctionCodeRequest,
    ) -> Result<FunctionConfiguration, Error> {
        let master = &context.master;
        let image = input.image_uri.as_deref();
        let code = code::prepare(context, input.zip_file.as_ref(), image).await?;
        let updated = change(context, |tx| {
            let before = find_latest(tx, &input.function_name)?.value;
            check_revision(&before.revision, input.revision_id.as_deref())?;
            if before.is_image() != image.is_some() {
                return Err(invalid("A function cannot change between ZipFile and ImageUri."));
            }
            let architecture =
                architecture(input.architectures.as_ref()).unwrap_or_else(|| before.architecture.clone());
            save(tx, Function { code: Some(code.clone()), architecture, ..before.clone() })?;
            finish(tx, &before.name, input.publish).map(|updated| (before, updated))
        });
        let (before, updated) = code::discard_if_rejected(master, &code, updated.await).await?;
        code::discard_unused(master, &before.name, vec![before.code()]).await;
        pool::remove_outdated(master, &self.pool, &before.name).await;
        Ok(updated)
    }
}

impl Action<op::DeleteFunction> for Api {
    const FIELDS: &'static [&'static str] = &["FunctionName", "Qualifier"];

    fn access(view: &View<'_>, input: &DeleteFunctionRequest) -> Result<Vec<Access>, Error> {
        // A permission on `$LATEST` or on all versions does not extend to the whole function.
        Ok(vec![match input.qualifier.as_deref() {
            None => access(view, &input.function_name)?,
            qualifier => qualified_access(view, &input.function_name, qualifier)?,
        }])
    }

    async fn run(
        &self,
        context: &Context,
        input: &DeleteFunctionRequest,
    ) -> Result<DeleteFunctionResponse, Error> {
        let deleted = change(context, |tx| {
            let Selected { function, alias, .. } =
                Selected::find(tx, &input.function_name, input.qualifier.as_deref())?;
            let names_latest =
                input.qualifier.is_some() || input.function_name.ends_with(crate::function::LATEST);
            if alias.is_some() || (function.version == 0 && names_latest) {
                return Err(invalid(
                    "Qualifier must be the number of a version. Omit it to delete the whole function.",
                ));
            }

            let codes = if function.version == 0 {
                delete_all(tx, &function)?
            } else {
                delete_version(tx, &function)?
            };
            Ok((function.value.name, codes))
        });

        let (name, codes) = deleted.await?;
        code::discard_unused(&context.master, &name, codes).await;
        pool::remove_outdated(&context.master, &self.pool, &name).await;
        Ok(DeleteFunctionResponse { status_code: Some(204) })
    }
}

/// Deletes a function with its versions and aliases, and returns their code.
fn delete_all(tx: &mut Transaction<'_>, latest: &Function) -> Result<Vec<crate::stored::Code>, Error> {
    let codes = code::of_all_versions(tx, &latest.name)?;
    tx.delete::<Function>(&latest.name)?;
    Ok(codes)
}

/// Deletes a version that no alias uses, and returns its code.
fn delete_version(tx: &mut Transaction<'_>, version: &Function) -> Result<Vec<crate::stored::Code>, Error> {
    for alias in tx.list::<Alias>(&format!("{}:", version.name), None) {
        let alias = alias?;
        if alias.versions().any(|used| *used == version.version_name()) {
            let message = format!("The version cannot be deleted, because the alias {} uses it.", alias.name);
            return Err(Error::new(errors::RESOURCE_CONFLICT, message));
        }
    }

    tx.delete::<Version>(&version::version_id(&version.name, version.version))?;
    Ok(vec![version.code()])
}
