//! Versions and aliases, and what the qualifier of a request selects.

use crate::function::{self, LATEST, not_found, parse_reference};
use crate::stored::{Alias, Function, Version};
use barque_context::function::arn;
use barque_service_kit::{
    Access, Error, IndexEntry, Reference, Resource, StoreError, Stored, Transaction, View,
};
use std::collections::BTreeMap;

const BY_REVISION: &str = "revision";

impl Resource for Version {
    const KIND: &'static str = "lambda:version";
    const QUOTA: u32 = 20_000;

    fn id(&self) -> String {
        self.function
            .as_ref()
            .map(|function| version_id(&function.name, function.version))
            .unwrap_or_default()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        self.function.iter().map(|function| IndexEntry::new(BY_REVISION, &function.revision)).collect()
    }

    fn references(&self) -> Vec<Reference> {
        self.function.iter().map(|function| Reference::cascade(Function::key(&function.name))).collect()
    }

    fn read_access(&self, view: &View<'_>) -> Result<Vec<Access>, Error> {
        self.function.as_ref().map_or(Ok(Vec::new()), |function| function.read_access(view))
    }
}

impl Resource for Alias {
    const KIND: &'static str = "lambda:alias";
    const QUOTA: u32 = 20_000;

    fn id(&self) -> String {
        format!("{}:{}", self.function, self.name)
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(Function::key(&self.function))]
    }
}

impl Alias {
    /// Returns the versions that receive invocations.
    pub(crate) fn versions(&self) -> impl Iterator<Item = &String> {
        [&self.version].into_iter().chain(self.weights.keys())
    }

    /// Returns the version for an invocation, given a random number from 0 to 1.
    fn route(&self, random: f64) -> &str {
        self.weights
            .iter()
            .find(|(_, weight)| random < **weight)
            .map_or(&self.version, |(version, _)| version)
    }
}

pub(crate) fn version_id(name: &str, number: u64) -> String {
    format!("{name}:{number:020}")
}

/// Returns a version in the form of a function.
fn unwrap(version: Stored<Version>) -> Stored<Function> {
    Stored { value: version.value.function.unwrap_or_default(), tags: Vec::new(), secret: version.secret }
}

/// Returns the published versions of a function, oldest first.
pub(crate) fn all<'v>(
    view: &'v View<'_>,
    name: &str,
) -> impl Iterator<Item = Result<Stored<Function>, StoreError>> + use<'v> {
    view.list::<Version>(&format!("{name}:"), None).map(|version| version.map(unwrap))
}

/// Returns `$LATEST` or the version that has this revision.
pub(crate) fn with_revision(
    view: &View<'_>,
    name: &str,
    revision: &str,
) -> Result<Option<Stored<Function>>, StoreError> {
    match view.get::<Function>(name)?.filter(|latest| latest.revision == revision) {
        Some(latest) => Ok(Some(latest)),
        None => Ok(view.find::<Version>(BY_REVISION, revision, None).next().transpose()?.map(unwrap)),
    }
}

/// Publishes `$LATEST`, unless it has not changed since the last version. Returns that version's number.
pub(crate) fn publish(
    tx: &mut Transaction<'_>,
    name: &str,
    description: Option<&str>,
) -> Result<String, Error> {
    let Stored { value: mut latest, secret, .. } = function::find_latest(tx, name)?;
    if latest.published_revision == latest.revision
        && tx.get::<Version>(&version_id(name, latest.last_version))?.is_some()
    {
        return Ok(latest.last_version.to_string());
    }

    latest.last_version += 1;
    latest.published_revision.clone_from(&latest.revision);
    tx.put(&latest)?;

    let copy = Function {
        version: latest.last_version,
        revision: tx.uuid(),
        description: description.map_or(latest.description, str::to_owned),
        statements: BTreeMap::new(),
        policy_revision: String::new(),
        ..latest
    };
    let version = Version { function: Some(copy) };
    let environment = secret.map(|secret| tx.open(&secret)).transpose()?;
    tx.put(&version)?;
    tx.set_secret::<Version>(&version.id(), environment.as_deref())?;
    function::RECORDED.copy(tx, name, &function::RECORDED_BY_VERSION, &version.id())?;
    Ok(latest.last_version.to_string())
}

/// What a reference and a qualifier name.
pub(crate) struct Selected {
    /// The ARN, with the qualifier unless that is `$LATEST`.
    pub(crate) arn: String,
    /// The code and configuration. The tags and the concurrency are those of the whole function.
    pub(crate) function: Stored<Function>,
    pub(crate) alias: Option<Alias>,
}

impl Selected {
    pub(crate) fn find(view: &View<'_>, reference: &str, qualifier: Option<&str>) -> Result<Self, Error> {
        let (name, qualifier) = parse_reference(view, reference, qualifier)?;
        let latest = function::find_latest(view, name)?;
        let Some(qualifier) = qualifier else {
            return Ok(Self { arn: arn(view.scope(), name), function: latest, alias: None });
        };

        let arn = format!("{}:{qualifier}", arn(view.scope(), name));
        let alias = view.get::<Alias>(&format!("{name}:{qualifier}"))?.map(|alias| alias.value);
        let version = alias.as_ref().map_or(qualifier, |alias| &alias.version);
        if version == LATEST {
            return Ok(Self { arn, function: latest, alias });
        }

        let number = version.parse::<u64>().ok().filter(|number| number.to_string() == version);
        let found =
            number.map(|number| view.get::<Version>(&version_id(name, number))).transpose()?.flatten();
        let mut function = unwrap(found.ok_or_else(|| not_found(&arn))?);
        function.value.reserved_concurrency = latest.reserved_concurrency;
        function.tags = latest.tags;
        Ok(Self { arn, function, alias })
    }

    /// Returns the version that runs one invocation.
    pub(crate) fn route(&self) -> String {
        self.alias
            .as_ref()
            .map_or_else(|| self.function.version_name(), |alias| alias.route(rand::random()).to_owned())
    }

    /// Returns the statements and the revision of the resource policy.
    pub(crate) const fn policy_mut(&mut self) -> (&mut BTreeMap<String, String>, &mut String) {
        match &mut self.alias {
            Some(alias) => (&mut alias.statements, &mut alias.policy_revision),
            None => (&mut self.function.value.statements, &mut self.function.value.policy_revision),
        }
    }

    /// Returns the resource policy as JSON, unless it has no statements.
    pub(crate) fn policy(&self) -> Option<String> {
        let statements = self.alias.as_ref().map_or(&self.function.statements, |alias| &alias.statements);
        let statements = Vec::from_iter(statements.values().map(String::as_str)).join(",");
        (!statements.is_empty())
            .then(|| format!(r#"{{"Version":"2012-10-17","Id":"default","Statement":[{statements}]}}"#))
    }

    /// Stores a changed resource policy under a new revision.
    pub(crate) fn save_policy(mut self, tx: &mut Transaction<'_>) -> Result<(), Error> {
        *self.policy_mut().1 = tx.uuid();

        Ok(match (self.alias, self.function.value) {
            (Some(alias), _) => tx.put(&alias),
            (None, latest) if latest.version == 0 => tx.put(&latest),
            (None, version) => tx.put(&Version { function: Some(version) }),
        }?)
    }
}
