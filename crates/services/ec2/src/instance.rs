//! The instances of Auto Scaling groups, and the images that they are launched from.

use crate::shapes::op;
use barque_aws_protocol::shape::Timestamp;
use barque_compute::image::IMAGES;
use barque_compute::{Instance, Phase};
use barque_service_kit::{Access, Error, Query, Stored, View};
use serde_json::{Value, json};

use crate::describe::{Items, describe};
use crate::filter::Table;
use crate::resource::{Type, related_id};
use crate::shapes::DescribeImagesRequest;
use crate::subnet;

fn reservation(view: &View<'_>, instance: &Stored<Instance>) -> Value {
    let spec = instance.spec.clone().unwrap_or_default();
    let account = &view.scope().account;
    let (code, name) = match instance.phase() {
        Phase::Unspecified | Phase::Pending => (0, "pending"),
        Phase::PendingWait | Phase::PendingProceed | Phase::InService | Phase::TerminatingWait => {
            (16, "running")
        }
        Phase::TerminatingProceed => (32, "shutting-down"),
    };
    let tags = instance.tags.iter().map(|tag| json!({"Key": tag.key, "Value": tag.value}));
    let mut described = json!({
        "ImageId": spec.image_id,
        "InstanceId": instance.id,
        "InstanceType": spec.instance_type,
        "LaunchTime": Timestamp::from_ms(instance.launched_at_ms),
        "Placement": {"AvailabilityZone": instance.zone},
        "State": {"Code": code, "Name": name},
        "Tags": Vec::from_iter(tags),
    });
    if let Ok(subnet) = subnet::find(view, &instance.subnet) {
        (described["SubnetId"], described["VpcId"]) = (json!(instance.subnet), json!(subnet.vpc.to_string()));
    }
    json!({"ReservationId": related_id("r-", &instance.id), "OwnerId": account, "Instances": [described]})
}

fn reservations(view: &View<'_>) -> Result<Items<Value>, Error> {
    let instances = view.list::<Instance>("", None);
    instances.map(|instance| Ok(instance.map(|each| (each.id.clone(), reservation(view, &each)))?)).collect()
}

const INSTANCE_FILTERS: Table = &[
    ("availability-zone", "Instances.Placement.AvailabilityZone"),
    ("image-id", "Instances.ImageId"),
    ("instance-id", "Instances.InstanceId"),
    ("instance-state-code", "Instances.State.Code"),
    ("instance-state-name", "Instances.State.Name"),
    ("instance-type", "Instances.InstanceType"),
    ("subnet-id", "Instances.SubnetId"),
    ("tag", "Instances.Tags"),
    ("vpc-id", "Instances.VpcId"),
];

describe!(
    DescribeInstances, Type::Instance, INSTANCE_FILTERS, |view, _| reservations(view),
    ids: instance_ids = "InstanceIds", filters: filters = "Filters",
    output: DescribeInstancesResult.reservations
);

/// Returns the ECS-optimized images, and any other image that the request names. Only the machine driver knows which
/// images exist, and Terraform describes the image of every launch configuration.
fn images(input: &DescribeImagesRequest) -> Items<Value> {
    let image = |id: &str| {
        json!({
            "Description": "The machine driver resolves this ID.",
            "ImageId": id,
            "ImageType": "machine",
            "RootDeviceName": "/dev/xvda",
            "RootDeviceType": "ebs",
            "State": "available",
            "VirtualizationType": "hvm",
        })
    };
    let named = input.image_ids.iter().flatten().filter(|id| id.starts_with("ami-"));
    let mut images: Items<Value> = named.map(|id| (id.clone(), image(id))).collect();
    let owners = input.owners.as_deref().unwrap_or_default();
    if owners.is_empty() || owners.iter().any(|owner| owner == "amazon") {
        for known in IMAGES {
            let mut described = image(known.id);
            (described["Name"], described["Architecture"]) = (json!(known.name), json!(known.architecture));
            described["ImageOwnerAlias"] = json!("amazon");
            described["CreationDate"] = json!("1970-01-01T00:00:00.000Z");
            images.insert(known.id.to_owned(), described);
        }
    }
    images
}

const IMAGE_FILTERS: Table = &[
    ("architecture", "Architecture"),
    ("image-id", "ImageId"),
    ("name", "Name"),
    ("owner-alias", "ImageOwnerAlias"),
    ("root-device-type", "RootDeviceType"),
    ("state", "State"),
    ("virtualization-type", "VirtualizationType"),
];

describe!(
    DescribeImages, Type::Image, IMAGE_FILTERS, |_, input| Ok(images(input)),
    ids: image_ids = "ImageIds", filters: filters = "Filters",
    output: DescribeImagesResult.images, also: "Owners"
);

/// Describes the requested types whose sizes Barque knows. Terraform reads them for a `CreditSpecification`.
impl Query for op::DescribeInstanceTypes {
    const FIELDS: &'static [&'static str] = &["DryRun", "InstanceTypes"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(_: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let describe = |name: &String| {
            let unknown = || {
                crate::error::error(
                    "InvalidInstanceType",
                    format!("The instance type '{name:.64}' is not known."),
                )
            };
            let size = barque_compute::size_of(name).ok_or_else(unknown)?;

            Ok(serde_json::json!({
                "InstanceType": name,
                "BurstablePerformanceSupported": name.starts_with('t'),
                "MemoryInfo": {"SizeInMiB": size.memory_mib},
                "VCpuInfo": {"DefaultVCpus": size.cpu_units / 1024},
            }))
        };

        let types = input.instance_types.iter().flatten().map(describe).collect::<Result<_, Error>>()?;
        Ok(Self::Output { instance_types: Some(types), next_token: None })
    }
}
