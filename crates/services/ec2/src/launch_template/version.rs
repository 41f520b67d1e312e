//! The versions of launch templates.

use barque_aws_protocol::protocol::shorten;
use barque_aws_protocol::shape::Timestamp;
use barque_compute::{BY_TOKEN, LaunchSpec, LaunchTemplate, LaunchTemplateVersion, user_data};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Resource, Stored, Transaction, View};
use serde_json::Value;

use super::{TemplateRef, template_ref};
use crate::describe::{Items, Selection};
use crate::error::{error, invalid_value, token_mismatch};
use crate::filter::Table;
use crate::resource::client_token;
use crate::shapes::{self, LaunchTemplateErrorCode, op};

/// Maximum number of versions of a template, all of which one commit must be able to delete.
const VERSIONS_MAX: usize = 1000;
/// Maximum number of versions in one request.
const SELECTORS_MAX: usize = 200;

type Version = Stored<LaunchTemplateVersion>;

pub(super) fn find(view: &View<'_>, template: &LaunchTemplate, selector: &str) -> Result<Version, Error> {
    template.version(view, selector)?.ok_or_else(|| {
        let message = format!("The launch template {} has no version {}.", template.id, shorten(selector));
        error("InvalidLaunchTemplateId.VersionNotFound", message)
    })
}

/// Returns a version if it exists, for the permissions of a request.
pub(super) fn select(view: &View<'_>, template: TemplateRef<'_>, selector: Option<&str>) -> Option<Version> {
    find(view, &template.find(view).ok()?, selector?).ok()
}

/// Returns the `LaunchTemplateData` of a version.
fn data(view: &View<'_>, version: &Version) -> Result<Value, Error> {
    let mut data = version.spec.clone().unwrap_or_default().to_json();
    if let Some(text) = user_data(view, version.secret.as_ref())? {
        data["UserData"] = text.into();
    }
    Ok(data)
}

/// Returns the data of a new version: that of the source version, with the members of the request replacing its own.
fn merged(view: &View<'_>, source: Option<&Version>, changes: &Value) -> Result<Value, Error> {
    let Some(source) = source else { return Ok(changes.clone()) };
    let mut merged = data(view, source)?;
    for (name, value) in changes.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null()) {
        merged[name] = value.clone();
    }
    Ok(merged)
}

/// A request for a new version.
pub(super) struct Request<'a> {
    pub(super) data: Value,
    pub(super) description: Option<&'a str>,
    pub(super) client_token: Option<&'a str>,
    /// False if the user data is inherited from a version that a restricted caller wrote.
    pub(super) is_user_data_trusted: bool,
}

impl Request<'_> {
    /// Returns the version that an earlier request with the same token created.
    pub(super) fn repeated(&self, view: &View<'_>) -> Result<Option<Version>, Error> {
        let token = self.client_token.unwrap_or_default();
        Ok(view.find(BY_TOKEN, token, None).next().transpose()?)
    }

    /// Stores the version and the template.
    pub(super) fn add(
        self,
        tx: &mut Transaction<'_>,
        caller: &Caller,
        template: &mut LaunchTemplate,
    ) -> Result<Version, Error> {
        if template.versions(tx)?.len() >= VERSIONS_MAX {
            let message = format!("A launch template can have at most {VERSIONS_MAX} versions.");
            return Err(error("LaunchTemplateVersionLimitExceeded", message));
        }
        let (mut spec, user_data) = LaunchSpec::parse(tx, caller, self.data)?;
        spec.is_user_data_trusted &= self.is_user_data_trusted;
        template.last_number += 1;
        template.latest_version = template.last_number;
        let version = LaunchTemplateVersion {
            template: template.id.clone(),
            number: template.last_number,
            description: self.description.unwrap_or_default().to_owned(),
            created_at_ms: tx.now().0,
            created_by: caller.arn.clone(),
            spec: Some(spec),
            client_token: client_token(self.client_token)?,
        };
        tx.put(template)?;
        tx.put(&version)?;
        tx.set_secret::<LaunchTemplateVersion>(&version.id(), user_data.as_deref().map(str::as_bytes))?;
        find(tx, template, "$Latest")
    }
}

fn describe_one(
    view: &View<'_>,
    template: &LaunchTemplate,
    version: &Version,
) -> Result<shapes::LaunchTemplateVersion, Error> {
    Ok(shapes::LaunchTemplateVersion {
        create_time: Some(Timestamp::from_ms(version.created_at_ms)),
        created_by: Some(version.created_by.clone()),
        default_version: Some(version.number == template.default_version),
        launch_template_data: Some(data(view, version)?),
        launch_template_id: Some(template.id.clone()),
        launch_template_name: Some(template.name.clone()),
        version_description: Some(version.description.clone()).filter(|text| !text.is_empty()),
        version_number: Some(version.number),
        operator: None,
    })
}

impl Mutation for op::CreateLaunchTemplateVersion {
    const FIELDS: &'static [&'static str] = &[
        "ClientToken",
        "DryRun",
        "LaunchTemplateId",
        "LaunchTemplateName",
        "SourceVersion",
        "VersionDescription",
        "LaunchTemplateData",
    ];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let template = template_ref!(input);
        let source = select(view, template, input.source_version.as_deref());
        let data = merged(view, source.as_ref(), &input.launch_template_data)?;
        Ok([template.access(view)?].into_iter().chain(barque_compute::settings_access(view, &data)).collect())
    }

    fn run(tx: &mut Transaction<'_>, caller: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let mut template = template_ref!(input).find(tx)?;
        let changes = &input.launch_template_data;
        let source =
            input.source_version.as_ref().map(|selector| find(tx, &template, selector)).transpose()?;
        let inherited =
            source.as_ref().filter(|_| changes["UserData"].is_null()).and_then(|from| from.spec.as_ref());
        let request = Request {
            data: merged(tx, source.as_ref(), changes)?,
            description: input.version_description.as_deref(),
            client_token: input.client_token.as_deref(),
            is_user_data_trusted: inherited.is_none_or(|spec| spec.is_user_data_trusted),
        };
        let version = match request.repeated(tx)? {
            Some(earlier) if earlier.template == template.id => earlier,
            Some(_) => return Err(token_mismatch()),
            None => request.add(tx, caller, &mut template)?,
        };
        Ok(Self::Output {
            launch_template_version: Some(describe_one(tx, &template, &version)?),
            warning: None,
        })
    }
}

impl Mutation for op::DeleteLaunchTemplateVersions {
    const FIELDS: &'static [&'static str] = &["DryRun", "LaunchTemplateId", "LaunchTemplateName", "Versions"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![template_ref!(input).access(view)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let mut template = template_ref!(input).find(tx)?;
        let mut deleted = Vec::new();
        let mut failed = Vec::new();
        for text in limited(&input.versions)? {
            let number = parse_number("Versions", text)?;
            if number == template.default_version {
                return Err(invalid_value("Versions", text, "The default version cannot be deleted."));
            }
            let launch_template_id = Some(template.id.clone());
            let launch_template_name = Some(template.name.clone());
            let version_number = Some(number);
            if let Some(version) = template.version(tx, text)? {
                tx.delete::<LaunchTemplateVersion>(&version.id())?;
                deleted.push(shapes::DeleteLaunchTemplateVersionsResponseSuccessItem {
                    launch_template_id,
                    launch_template_name,
                    version_number,
                });
                continue;
            }
            let response_error = Some(shapes::ResponseError {
                code: Some(LaunchTemplateErrorCode::LaunchTemplateVersionDoesNotExist),
                message: Some("The launch template version does not exist.".to_owned()),
            });
            failed.push(shapes::DeleteLaunchTemplateVersionsResponseErrorItem {
                launch_template_id,
                launch_template_name,
                response_error,
                version_number,
            });
        }
        template.latest_version =
            template.versions(tx)?.last().map_or(template.default_version, |last| last.number);
        tx.put(&template)?;
        Ok(Self::Output {
            successfully_deleted_launch_template_versions: Some(deleted),
            unsuccessfully_deleted_launch_template_versions: Some(failed),
        })
    }
}

fn limited(selectors: &[String]) -> Result<&[String], Error> {
    if selectors.len() > SELECTORS_MAX {
        return Err(Error::invalid(format!("A request can name at most {SELECTORS_MAX} versions.")));
    }
    Ok(selectors)
}

fn parse_number(parameter: &str, text: &str) -> Result<i64, Error> {
    text.parse().map_err(|_| invalid_value(parameter, text, "It must be a version number."))
}

const FILTERS: Table = &[
    ("iam-instance-profile", "LaunchTemplateData.IamInstanceProfile.Arn"),
    ("image-id", "LaunchTemplateData.ImageId"),
    ("instance-type", "LaunchTemplateData.InstanceType"),
    ("is-default-version", "DefaultVersion"),
];

impl Query for op::DescribeLaunchTemplateVersions {
    const FIELDS: &'static [&'static str] = &[
        "DryRun",
        "Filters",
        "LaunchTemplateId",
        "LaunchTemplateName",
        "MaxResults",
        "MaxVersion",
        "MinVersion",
        "NextToken",
        "Versions",
    ];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let template = template_ref!(input).find(view)?;
        let versions = match limited(input.versions.as_deref().unwrap_or_default())? {
            [] => template.versions(view)?,
            selectors => {
                selectors.iter().map(|each| find(view, &template, each)).collect::<Result<_, _>>()?
            }
        };
        let min = input.min_version.as_ref().map_or(Ok(1), |text| parse_number("MinVersion", text))?;
        let max = input.max_version.as_ref().map_or(Ok(i64::MAX), |text| parse_number("MaxVersion", text))?;
        let mut items = Items::new();
        for version in versions.iter().filter(|version| (min..=max).contains(&version.number)) {
            // EC2 lists the newest version first.
            items.insert(
                format!("{:019}", i64::MAX - version.number),
                describe_one(view, &template, version)?,
            );
        }
        let filters = input.filters.as_deref();
        let next_token = input.next_token.as_deref();
        let selection = Selection { ids: None, filters, next_token, max_results: input.max_results };
        let (versions, next_token) = selection.page(&template.id, FILTERS, items)?;
        Ok(Self::Output { launch_template_versions: Some(versions), next_token })
    }
}
