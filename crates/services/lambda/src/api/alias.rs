//! Publishes versions, and manages aliases.

use crate::function::{LATEST, access, check_revision, configuration, find_latest, invalid};
use crate::shapes::{AliasConfiguration, AliasRoutingConfiguration, code, op};
use crate::stored::Alias;
use crate::version::{self, Selected};
use barque_aws_protocol::shape::Empty;
use barque_context::function::arn;
use barque_service_kit::{Access, Caller, Error, Mutation, Page, Query, Resource as _, Transaction, View};

const PAGE_SIZE: i32 = 50;

fn lookup(view: &View<'_>, reference: &str, name: &str) -> Result<Option<Alias>, Error> {
    Ok(view.get::<Alias>(&format!("{}:{name}", find_latest(view, reference)?.name))?.map(|alias| alias.value))
}

fn find(view: &View<'_>, reference: &str, name: &str) -> Result<Alias, Error> {
    let not_found = || Error::new(code::RESOURCE_NOT_FOUND, format!("Alias not found: {reference}:{name}"));
    lookup(view, reference, name)?.ok_or_else(not_found)
}

fn describe(view: &View<'_>, alias: Alias) -> AliasConfiguration {
    let weights = Some(alias.weights).filter(|weights| !weights.is_empty());
    AliasConfiguration {
        alias_arn: Some(format!("{}:{}", arn(view.scope(), &alias.function), alias.name)),
        description: Some(alias.description),
        function_version: Some(alias.version),
        name: Some(alias.name),
        revision_id: Some(alias.revision),
        routing_config: weights
            .map(|weights| AliasRoutingConfiguration { additional_version_weights: Some(weights) }),
    }
}

/// Validates and stores an alias under a new revision. `routing` replaces its weights.
fn save(
    tx: &mut Transaction<'_>,
    mut alias: Alias,
    routing: Option<&AliasRoutingConfiguration>,
) -> Result<AliasConfiguration, Error> {
    if let Some(routing) = routing {
        alias.weights = routing.additional_version_weights.clone().unwrap_or_default();
    }

    let is_valid = |(version, weight): (&String, &f64)| {
        *version != alias.version && alias.version != LATEST && (0.0..=1.0).contains(weight)
    };
    if alias.weights.len() > 1 || !alias.weights.iter().all(is_valid) {
        return Err(invalid(
            "RoutingConfig can send a share from 0 to 1 from one published version to one other.",
        ));
    }
    for version in alias.versions() {
        if Selected::find(tx, &alias.function, Some(version))?.alias.is_some() {
            return Err(invalid("An alias cannot point to another alias."));
        }
    }

    alias.revision = tx.uuid();
    tx.put(&alias)?;
    Ok(describe(tx, alias))
}

impl Mutation for op::PublishVersion {
    const FIELDS: &'static [&'static str] = &["CodeSha256", "Description", "FunctionName", "RevisionId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.function_name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let latest = find_latest(tx, &input.function_name)?;
        check_revision(&latest.revision, input.revision_id.as_deref())?;
        if input.code_sha256.as_ref().is_some_and(|expected| *expected != latest.code().sha256) {
            return Err(invalid("CodeSha256 is different from that of $LATEST. Read the function again."));
        }

        let number = version::publish(tx, &latest.name, input.description.as_deref())?;
        configuration(tx, &Selected::find(tx, &latest.name, Some(&number))?.function)
    }
}

impl Mutation for op::CreateAlias {
    const FIELDS: &'static [&'static str] =
        &["Description", "FunctionName", "FunctionVersion", "Name", "RoutingConfig"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.function_name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let name = &input.name;
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        if !name.bytes().all(is_allowed) || name.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(invalid(
                "Name must consist of letters, digits, hyphens and underscores, and must not be a number.",
            ));
        }
        if lookup(tx, &input.function_name, name)?.is_some() {
            return Err(Error::new(code::RESOURCE_CONFLICT, format!("Alias already exists: {name}")));
        }

        let alias = Alias {
            function: find_latest(tx, &input.function_name)?.value.name,
            name: name.clone(),
            version: input.function_version.clone(),
            description: input.description.clone().unwrap_or_default(),
            ..Alias::default()
        };
        save(tx, alias, input.routing_config.as_ref())
    }
}

impl Mutation for op::UpdateAlias {
    const FIELDS: &'static [&'static str] =
        &["Description", "FunctionName", "FunctionVersion", "Name", "RevisionId", "RoutingConfig"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.function_name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let mut alias = find(tx, &input.function_name, &input.name)?;
        check_revision(&alias.revision, input.revision_id.as_deref())?;

        alias.version = input.function_version.clone().unwrap_or(alias.version);
        alias.description = input.description.clone().unwrap_or(alias.description);
        save(tx, alias, input.routing_config.as_ref())
    }
}

impl Mutation for op::DeleteAlias {
    const FIELDS: &'static [&'static str] = &["FunctionName", "Name"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.function_name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        // As on AWS, deleting an alias that does not exist succeeds.
        if let Some(alias) = lookup(tx, &input.function_name, &input.name)? {
            tx.delete::<Alias>(&alias.id())?;
        }
        Ok(Empty {})
    }
}

impl Query for op::GetAlias {
    const FIELDS: &'static [&'static str] = &["FunctionName", "Name"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.function_name)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        Ok(describe(view, find(view, &input.function_name, &input.name)?))
    }
}

impl Query for op::ListAliases {
    const FIELDS: &'static [&'static str] = &["FunctionName", "FunctionVersion", "Marker", "MaxItems"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.function_name)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let prefix = format!("{}:", find_latest(view, &input.function_name)?.name);
        let page = Page::new("aliases", input.marker.as_deref(), input.max_items.unwrap_or(PAGE_SIZE))?;

        let (aliases, next_marker) = page.collect(view.list::<Alias>(&prefix, page.after()), |alias| {
            let is_selected = input.function_version.as_ref().is_none_or(|version| *version == alias.version);
            Ok(is_selected.then(|| describe(view, alias.value.clone())))
        })?;
        Ok(Self::Output { aliases: Some(aliases), next_marker })
    }
}
