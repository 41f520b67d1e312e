//! What a group launches its instances from: a launch template or a launch configuration.

use crate::stored::Group;
use barque_aws_protocol::protocol::shorten;
use barque_compute::{LaunchSpec, LaunchTemplate, Source};
use barque_service_kit::recorded::Setting;
use barque_service_kit::{Access, Error, Resource as _, Sealed, View};
use serde_json::{Value, json};

use crate::request::non_empty;
use crate::shapes::LaunchTemplateSpecification;
use crate::stored::{self, LaunchConfiguration};

/// Limit on a mixed instances policy as JSON, because every instance stores a copy.
const MIXED_INSTANCES_BYTES_MAX: usize = 16_384;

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
        spec: with_first_override(source, found.value.spec.unwrap_or_default()),
        user_data: found.secret,
    }))
}

/// The members of a request that name a source.
#[derive(Clone, Copy)]
pub(crate) struct Requested<'a> {
    pub(crate) template: Option<&'a LaunchTemplateSpecification>,
    pub(crate) configuration: Option<&'a String>,
    pub(crate) mixed_instances: Option<&'a Value>,
}

impl Requested<'_> {
    /// Returns the source, which exists, or `None` if the request names none.
    pub(crate) fn find(self, view: &View<'_>) -> Result<Option<Source>, Error> {
        let source = match (self.template, self.configuration, self.mixed_instances) {
            (None, None, None) => return Ok(None),
            (Some(template), None, None) => find_template(view, template)?,
            (None, Some(name), None) => Source { name: name.clone(), ..Source::default() },
            (None, None, Some(policy)) => find_mixed(view, policy.clone())?,
            _ => return Err(not_exactly_one()),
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
        let has_template = self.template.is_some() || self.mixed_instances.is_some();
        let run = has_template.then(|| Access::on(template).shown_as(arn("*")).action("ec2:RunInstances"));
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
    Ok(Source { template: template.id, name: template.name, version, mixed_instances: String::new() })
}

fn find_mixed(view: &View<'_>, mut policy: Value) -> Result<Source, Error> {
    let template = serde_json::from_value(policy["LaunchTemplate"]["LaunchTemplateSpecification"].take());
    let template = template
        .map_err(|_| Error::invalid("A MixedInstancesPolicy needs a LaunchTemplateSpecification."))?;

    let on_demand = policy["InstancesDistribution"]["OnDemandPercentageAboveBaseCapacity"].as_i64();
    if on_demand.is_some_and(|percent| !(0..=100).contains(&percent)) {
        return Err(Error::invalid("OnDemandPercentageAboveBaseCapacity must be from 0 to 100."));
    }

    let mixed_instances = policy.to_string();
    if mixed_instances.len() > MIXED_INSTANCES_BYTES_MAX {
        return Err(Error::invalid(format!(
            "A MixedInstancesPolicy is limited to {MIXED_INSTANCES_BYTES_MAX} bytes."
        )));
    }
    Ok(Source { mixed_instances, ..find_template(view, &template)? })
}

pub(crate) fn not_exactly_one() -> Error {
    Error::invalid("Specify exactly one of LaunchTemplate, LaunchConfigurationName and MixedInstancesPolicy.")
}

/// Returns the `MixedInstancesPolicy` of a source that has one.
pub(crate) fn mixed_instances(source: Option<&Source>) -> Option<Value> {
    let mut policy: Value = serde_json::from_str(&source?.mixed_instances).ok()?;
    policy["LaunchTemplate"]["LaunchTemplateSpecification"] = json!(describe(source).0);
    Some(policy)
}

/// Applies the first override of a mixed instances policy, which has the highest priority. A driver may choose another.
fn with_first_override(source: &Source, mut spec: LaunchSpec) -> LaunchSpec {
    let policy = mixed_instances(Some(source)).unwrap_or_default();
    let first = &policy["LaunchTemplate"]["Overrides"][0];

    for (field, member) in [(&mut spec.instance_type, "InstanceType"), (&mut spec.image_id, "ImageId")] {
        if let Some(value) = first[member].as_str() {
            value.clone_into(field);
        }
    }
    spec
}

/// Finds the groups whose instance types have weights.
pub(crate) fn recorded_weights(view: &View<'_>) -> Result<Vec<Setting>, Error> {
    let mut settings = Vec::new();
    for group in view.list::<Group>("", None) {
        let Group { name: id, source, .. } = group?.value;
        if source.is_some_and(|source| source.mixed_instances.contains("\"WeightedCapacity\"")) {
            let consequence = "Each instance counts as one unit of the group's capacity.";
            settings.push(Setting { kind: Group::KIND, id, name: "WeightedCapacity", consequence });
        }
    }
    Ok(settings)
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
