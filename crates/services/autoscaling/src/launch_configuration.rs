//! Launch configurations, the unversioned predecessors of launch templates.

use barque_aws_protocol::protocol::shorten;
use barque_aws_protocol::shape::{Empty, Timestamp};
use barque_compute::{LaunchSpec, Source, settings_access, user_data};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Transaction, View};
use serde_json::{Value, json};

use crate::request::{page, selects};
use crate::shapes::{code, op};
use crate::source::not_found;
use crate::stored::{self, Group, LaunchConfiguration};

fn arn(view: &View<'_>, uuid: &str, name: &str) -> String {
    crate::arn(view, &format!("launchConfiguration:{uuid}:launchConfigurationName/{name}"))
}

fn access(view: &View<'_>, name: &str) -> Result<Access, Error> {
    let uuid = stored::get::<LaunchConfiguration>(view, name)?.map(|found| found.uuid);
    Ok(Access::on(arn(view, uuid.as_deref().unwrap_or("*"), name)).shown_as(arn(view, "*", name)))
}

fn name_of(input: &Value) -> &str {
    input["LaunchConfigurationName"].as_str().unwrap_or_default()
}

impl Mutation for op::CreateLaunchConfiguration {
    const FIELDS: &'static [&'static str] = &[
        "AssociatePublicIpAddress",
        "BlockDeviceMappings",
        "EbsOptimized",
        "IamInstanceProfile",
        "ImageId",
        "InstanceMonitoring",
        "InstanceType",
        "KeyName",
        "LaunchConfigurationName",
        "MetadataOptions",
        "PlacementTenancy",
        "SecurityGroups",
        "SpotPrice",
        "UserData",
    ];

    fn access(view: &View<'_>, input: &Value) -> Result<Vec<Access>, Error> {
        let mut create = access(view, name_of(input))?;
        for (key, member) in
            [("autoscaling:ImageId", "ImageId"), ("autoscaling:InstanceType", "InstanceType")]
        {
            create = create.key(key, input[member].as_str().unwrap_or_default());
        }
        Ok([create].into_iter().chain(settings_access(view, input)).collect())
    }

    fn run(tx: &mut Transaction<'_>, caller: &Caller, input: &Value) -> Result<Empty, Error> {
        let name = name_of(input);
        if tx.get::<LaunchConfiguration>(name)?.is_some() {
            let message = format!("A launch configuration already exists with the name {}", shorten(name));
            return Err(Error::new(code::ALREADY_EXISTS_FAULT, message));
        }
        let (spec, user_data) = LaunchSpec::parse(tx, caller, input.clone())?;
        if spec.image_id.is_empty() || spec.instance_type.is_empty() {
            return Err(Error::invalid("A launch configuration needs an ImageId and an InstanceType."));
        }
        let uuid = tx.uuid();
        let created_at_ms = tx.now().0;
        tx.put(&LaunchConfiguration { name: name.to_owned(), uuid, created_at_ms, spec: Some(spec) })?;
        tx.set_secret::<LaunchConfiguration>(name, user_data.as_deref().map(str::as_bytes))?;
        Ok(Empty {})
    }
}

impl Mutation for op::DeleteLaunchConfiguration {
    const FIELDS: &'static [&'static str] = &["LaunchConfigurationName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.launch_configuration_name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let source = Source { name: input.launch_configuration_name.clone(), ..Source::default() };
        for group in tx.list::<Group>("", None) {
            let group = group?;
            if group.source.as_ref() == Some(&source) {
                let message = format!(
                    "Cannot delete launch configuration {} because it is attached to AutoScalingGroup {}",
                    source.name, group.name
                );
                return Err(Error::new(code::RESOURCE_IN_USE_FAULT, message));
            }
        }
        let existed = tx.delete::<LaunchConfiguration>(&source.name)?;
        existed.then_some(Empty {}).ok_or_else(|| Error::invalid(not_found(&source)))
    }
}

impl Query for op::DescribeLaunchConfigurations {
    const FIELDS: &'static [&'static str] = &["LaunchConfigurationNames", "MaxRecords", "NextToken"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let page = page("launch configurations", input.next_token.as_ref(), input.max_records)?;
        let all = view.list::<LaunchConfiguration>("", page.after());
        let (launch_configurations, next_token) = page.collect(all, |each| {
            if !selects(input.launch_configuration_names.as_ref(), &each.name) {
                return Ok(None);
            }
            let mut described = each.spec.clone().unwrap_or_default().to_json();
            described["LaunchConfigurationARN"] = json!(arn(view, &each.uuid, &each.name));
            described["CreatedTime"] = json!(Timestamp::from_ms(each.created_at_ms));
            described["UserData"] = json!(user_data(view, each.secret.as_ref())?.unwrap_or_default());
            Ok(Some(described))
        })?;
        Ok(Self::Output { launch_configurations, next_token })
    }
}
