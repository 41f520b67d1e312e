//! What a group launches its instances from: a launch template or a launch configuration.

use barque_aws_protocol::protocol::shorten;
use barque_compute::{LaunchSpec, LaunchTemplate, Source};
use barque_service_kit::{Access, Error, Sealed, View};

use crate::request::non_empty;
use crate::shapes::LaunchTemplateSpecification;
use crate::stored::{self, LaunchConfiguration};

/// The current content of a source.
pub(crate) struct Resolved {
    /// The source, with a version number.
    pub(crate) source: Source,
    pub(crate) spec: LaunchSpec,
    pub(crate) user_data: Option<Sealed>,
}

/// Returns what an instance would be launched from now, or `None` if the template or its version was deleted.
pub(crate) fn resolve(view: &View<'_>, source: &Source) -> Result<Option<Resolved>, Error> {
    if source.template.is_empty() {
        return Ok(view.get::<LaunchConfiguration>(&source.name)?.map(|found| Resolved {
            source: source.clone(),
            spec: found.value.spec.unwrap_or_default(),
            user_data: found.secret,
        }));
    }
    let Some(template) = stored::get::<LaunchTemplate>(view, &source.template)? else { return Ok(None) };
    Ok(template.version(view, &source.version)?.map(|found| Resolved {
        source: Source { version: found.number.to_string(), ..source.clone() },
        spec: found.value.spec.unwrap_or_default(),
        user_data: found.secret,
    }))
}

/// The `LaunchTemplate` and `LaunchConfigurationName` of a request.
#[derive(Clone, Copy)]
pub(crate) struct Requested<'a>(
    pub(crate) Option<&'a LaunchTemplateSpecification>,
    pub(crate) Option<&'a String>,
);

impl Requested<'_> {
    /// Returns the source, which exists, or `None` if the request names none.
    pub(crate) fn find(self, view: &View<'_>) -> Result<Option<Source>, Error> {
        let source = match self {
            Self(None, None) => return Ok(None),
            Self(Some(template), None) => find_template(view, template)?,
            Self(None, Some(name)) => Source { name: name.clone(), ..Source::default() },
            Self(Some(_), Some(_)) => {
                return Err(Error::invalid("Specify either LaunchTemplate or LaunchConfigurationName."));
            }
        };
        resolve(view, &source)?
            .map(|_| Some(source.clone()))
            .ok_or_else(|| Error::invalid(not_found(&source)))
    }

    /// Returns the permissions for launching instances from the source.
    pub(crate) fn access(self, view: &View<'_>) -> Result<Vec<Access>, Error> {
        let source = self.find(view).ok().flatten();
        let resolved = source.as_ref().map(|source| resolve(view, source)).transpose()?.flatten();
        let scope = view.scope();
        let arn = |id: &str| scope.arn("ec2", format_args!("launch-template/{id}"));
        let template = arn(source.as_ref().map_or("*", |source| &source.template));
        let run = self.0.map(|_| Access::on(template).shown_as(arn("*")).action("ec2:RunInstances"));
        Ok(run.into_iter().chain(resolved.and_then(|resolved| resolved.spec.pass_role(view))).collect())
    }
}

/// Describes a source that [`resolve`] does not find.
pub(crate) fn not_found(source: &Source) -> String {
    let name = shorten(&source.name);
    let version = shorten(&source.version);
    if source.template.is_empty() {
        format!("Launch configuration name not found - {name}")
    } else {
        format!("Version {version} of the launch template {name} does not exist.")
    }
}

fn find_template(view: &View<'_>, requested: &LaunchTemplateSpecification) -> Result<Source, Error> {
    let template = match (&requested.launch_template_id, &requested.launch_template_name) {
        (Some(id), None) => stored::get::<LaunchTemplate>(view, id)?,
        (None, Some(name)) => LaunchTemplate::named(view, name)?,
        _ => return Err(Error::invalid("Specify either LaunchTemplateId or LaunchTemplateName.")),
    };
    let template = template.ok_or_else(|| Error::invalid("The specified launch template does not exist."))?;
    let version = requested.version.clone().unwrap_or_else(|| "$Default".to_owned());
    Ok(Source { template: template.id, name: template.name, version })
}

/// Returns the `LaunchTemplate` and `LaunchConfigurationName` of a response.
pub(crate) fn describe(source: Option<&Source>) -> (Option<LaunchTemplateSpecification>, Option<String>) {
    let Some(source) = source.filter(|source| !source.template.is_empty()) else {
        return (None, source.map(|source| source.name.clone()));
    };
    let template = LaunchTemplateSpecification {
        launch_template_id: non_empty(&source.template),
        launch_template_name: non_empty(&source.name),
        version: non_empty(&source.version),
    };
    (Some(template), None)
}
