//! Launch templates. Their settings are passed to the machine driver, which applies them.

mod version;

use barque_aws_protocol::protocol::shorten;
use barque_aws_protocol::shape::Timestamp;
use barque_compute::LaunchTemplate;
use barque_service_kit::{Access, Caller, Error, Mutation, Transaction, View};

use crate::describe::{Items, describe};
use crate::error::{error, missing, token_mismatch};
use crate::filter::Table;
use crate::resource::Type;
use crate::shapes::{self, op};
use crate::{stored, tag};

pub(crate) fn find(view: &View<'_>, id: &str) -> Result<LaunchTemplate, Error> {
    stored::get(view, id)?.ok_or_else(|| Type::LaunchTemplate.not_found(id))
}

fn find_named(view: &View<'_>, name: &str) -> Result<LaunchTemplate, Error> {
    LaunchTemplate::named(view, name)?.ok_or_else(|| {
        let message = format!("The launch template '{}' does not exist.", shorten(name));
        error("InvalidLaunchTemplateName.NotFoundException", message)
    })
}

/// The `LaunchTemplateId` and `LaunchTemplateName` of a request.
#[derive(Clone, Copy)]
struct TemplateRef<'a>(Option<&'a str>, Option<&'a str>);

/// Returns the [`TemplateRef`] of a request.
macro_rules! template_ref {
    ($input:expr) => {
        TemplateRef($input.launch_template_id.as_deref(), $input.launch_template_name.as_deref())
    };
}
use template_ref;

impl TemplateRef<'_> {
    fn find(self, view: &View<'_>) -> Result<LaunchTemplate, Error> {
        match self {
            Self(Some(id), None) => find(view, id),
            Self(None, Some(name)) => find_named(view, name),
            Self(None, None) => Err(missing("LaunchTemplateId or LaunchTemplateName")),
            Self(Some(_), Some(_)) => Err(error(
                "InvalidParameterCombination",
                "Specify either LaunchTemplateId or LaunchTemplateName.",
            )),
        }
    }

    fn access(self, view: &View<'_>) -> Result<Access, Error> {
        let Some(id) = self.0 else {
            let id = self.find(view).ok().map(|template| template.id);
            return Type::LaunchTemplate.indirect_access(view, id.as_deref());
        };
        Type::LaunchTemplate.access(view, id)
    }
}

fn describe_one(view: &View<'_>, template: LaunchTemplate) -> Result<shapes::LaunchTemplate, Error> {
    Ok(shapes::LaunchTemplate {
        create_time: Some(Timestamp::from_ms(template.created_at_ms)),
        created_by: Some(template.created_by),
        default_version_number: Some(template.default_version),
        latest_version_number: Some(template.latest_version),
        tags: Some(tag::describe(view, &template.id)?),
        launch_template_id: Some(template.id),
        launch_template_name: Some(template.name),
        operator: None,
    })
}

fn describe_all(view: &View<'_>, names: Option<&[String]>) -> Result<Items<shapes::LaunchTemplate>, Error> {
    let templates: Vec<LaunchTemplate> = match names.filter(|names| !names.is_empty()) {
        Some(names) => names.iter().map(|name| find_named(view, name)).collect::<Result<_, _>>()?,
        None => stored::all(view)?,
    };
    templates.into_iter().map(|template| Ok((template.id.clone(), describe_one(view, template)?))).collect()
}

const FILTERS: Table = &[("launch-template-name", "LaunchTemplateName"), ("tag", "Tags")];

describe!(
    DescribeLaunchTemplates, Type::LaunchTemplate, FILTERS,
    |view, input| describe_all(view, input.launch_template_names.as_deref()),
    ids: launch_template_ids = "LaunchTemplateIds", filters: filters = "Filters",
    output: DescribeLaunchTemplatesResult.launch_templates, also: "LaunchTemplateNames"
);

impl Mutation for op::CreateLaunchTemplate {
    const FIELDS: &'static [&'static str] = &[
        "ClientToken",
        "DryRun",
        "LaunchTemplateName",
        "TagSpecifications",
        "VersionDescription",
        "LaunchTemplateData",
    ];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let tags = input.tag_specifications.as_deref();
        let mut access = tag::creation_access(view, "CreateLaunchTemplate", Type::LaunchTemplate, tags)?;
        access.extend(barque_compute::settings_access(view, &input.launch_template_data));
        Ok(access)
    }

    fn run(tx: &mut Transaction<'_>, caller: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let name = &input.launch_template_name;
        let request = version::Request {
            data: input.launch_template_data.clone(),
            description: input.version_description.as_deref(),
            client_token: input.client_token.as_deref(),
            is_user_data_trusted: true,
        };
        let template = match (LaunchTemplate::named(tx, name)?, request.repeated(tx)?) {
            (Some(template), Some(first)) if (&first.template, first.number) == (&template.id, 1) => template,
            (_, Some(_)) => return Err(token_mismatch()),
            (Some(_), None) => {
                let message = "Launch template name already in use.";
                return Err(error("InvalidLaunchTemplateName.AlreadyExistsException", message));
            }
            (None, None) => {
                let mut template = LaunchTemplate {
                    id: Type::LaunchTemplate.new_id(tx),
                    name: name.clone(),
                    created_at_ms: tx.now().0,
                    created_by: caller.arn.clone(),
                    default_version: 1,
                    ..LaunchTemplate::default()
                };
                request.add(tx, caller, &mut template)?;
                tag::initialize(tx, Type::LaunchTemplate, &template.id, input.tag_specifications.as_deref())?;
                template
            }
        };
        Ok(Self::Output { launch_template: Some(describe_one(tx, template)?), warning: None })
    }
}

impl Mutation for op::ModifyLaunchTemplate {
    const FIELDS: &'static [&'static str] =
        &["ClientToken", "DefaultVersion", "DryRun", "LaunchTemplateId", "LaunchTemplateName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let template = template_ref!(input);
        // Groups that use the default version launch instances with the role of the new one.
        let default = version::select(view, template, input.default_version.as_deref());
        let pass_role = default.and_then(|version| version.spec.as_ref()?.pass_role(view));
        Ok([template.access(view)?].into_iter().chain(pass_role).collect())
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let mut template = template_ref!(input).find(tx)?;
        if let Some(selector) = &input.default_version {
            template.default_version = version::find(tx, &template, selector)?.number;
            tx.put(&template)?;
        }
        Ok(Self::Output { launch_template: Some(describe_one(tx, template)?) })
    }
}

impl Mutation for op::DeleteLaunchTemplate {
    const FIELDS: &'static [&'static str] = &["DryRun", "LaunchTemplateId", "LaunchTemplateName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![template_ref!(input).access(view)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let template = template_ref!(input).find(tx)?;
        tx.delete::<LaunchTemplate>(&template.id)?;
        tag::clear(tx, &template.id)?;
        Ok(Self::Output { launch_template: Some(describe_one(tx, template)?) })
    }
}
