//! `barque group`.

use super::scope::CommonArgs;
use crate::error::Error;
use crate::invoke::{Invoker, print_document, text, timestamp_ms};
use crate::output::{age, key_values, table};
use clap::Subcommand;
use serde_json::{Value, json};

/// The number of activities that `show` prints.
const ACTIVITIES_SHOWN: u32 = 10;

/// Inspect Auto Scaling groups.
#[derive(Debug, Subcommand)]
pub enum Group {
    /// List Auto Scaling groups
    Ls {
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Show a group, its instances and its latest activities with their causes
    Show {
        /// Group name
        name: String,
        #[command(flatten)]
        scope: CommonArgs,
    },
}

impl Group {
    pub(super) async fn run(self) -> Result<(), Error> {
        let (Self::Ls { scope } | Self::Show { scope, .. }) = &self;
        let client = Invoker::connect(&scope.target).await?;
        let output = scope.output;
        let describe = "autoscaling:DescribeAutoScalingGroups";
        let members = ("AutoScalingGroups", "NextToken");
        let Self::Show { name, .. } = self else {
            let groups = client.list(describe, json!({}), members).await?;
            return print_document(output, &json!({"AutoScalingGroups": groups}), |_| render_list(&groups));
        };
        let mut groups = client.list(describe, json!({"AutoScalingGroupNames": [name]}), members).await?;
        let mut group =
            groups.pop().ok_or_else(|| Error::Input(format!("the group {name} does not exist")))?;
        let latest = json!({"AutoScalingGroupName": name, "MaxRecords": ACTIVITIES_SHOWN});
        group["Activities"] =
            client.call("autoscaling:DescribeScalingActivities", latest).await?["Activities"].take();
        print_document(output, &group, render_details)
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Returns the launch template or launch configuration of a group or an instance.
fn source(owner: &Value) -> String {
    let template = &owner["LaunchTemplate"];
    if template.is_null() {
        return text(&owner["LaunchConfigurationName"]);
    }
    format!("{}:{}", text(&template["LaunchTemplateName"]), text(&template["Version"]))
}

fn render_list(groups: &[Value]) -> String {
    let row = |group: &Value| {
        let in_service =
            items(&group["Instances"]).filter(|instance| instance["LifecycleState"] == "InService");
        let sizes = ["DesiredCapacity", "MinSize", "MaxSize"].map(|member| group[member].to_string());
        let first = [text(&group["AutoScalingGroupName"]), in_service.count().to_string()];
        first.into_iter().chain(sizes).chain([source(group)]).collect()
    };
    table(&["group", "in service", "desired", "min", "max", "template"], groups.iter().map(row))
}

fn render_details(group: &Value) -> String {
    let suspended = items(&group["SuspendedProcesses"]).map(|process| text(&process["ProcessName"]));
    let header = key_values(&[
        ("name", text(&group["AutoScalingGroupName"])),
        ("arn", text(&group["AutoScalingGroupARN"])),
        (
            "desired",
            format!("{} (from {} to {})", group["DesiredCapacity"], group["MinSize"], group["MaxSize"]),
        ),
        ("template", source(group)),
        ("zones", Vec::from_iter(items(&group["AvailabilityZones"]).map(text)).join(", ")),
        ("suspended", Vec::from_iter(suspended).join(", ")),
    ]);
    let instance = |instance: &Value| {
        let texts = ["InstanceId", "LifecycleState", "HealthStatus", "AvailabilityZone"]
            .map(|name| text(&instance[name]));
        texts.into_iter().chain([instance["ProtectedFromScaleIn"].to_string(), source(instance)]).collect()
    };
    let activity = |activity: &Value| {
        let details = format!("{} {}", text(&activity["Cause"]), text(&activity["StatusMessage"]));
        let texts = ["StatusCode", "Description"].map(|member| text(&activity[member]));
        [age(timestamp_ms(&activity["StartTime"]))]
            .into_iter()
            .chain(texts)
            .chain([details.trim().to_owned()])
            .collect()
    };
    let columns = ["instance", "state", "health", "zone", "protected", "template"];
    let instances = table(&columns, items(&group["Instances"]).map(instance));
    let activities =
        table(&["age", "status", "activity", "cause"], items(&group["Activities"]).map(activity));
    format!("{header}\n{instances}\n{activities}")
}
