//! The image IDs that stand for AWS's ECS-optimized AMIs. Barque has no machine images: a driver maps these IDs, like
//! any other, to an image with an agent.

/// An ECS-optimized AMI.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Image {
    /// The image ID, which is the same in every installation.
    pub id: &'static str,
    /// A name that matches the patterns with which templates search for the AMI.
    pub name: &'static str,
    /// `x86_64` or `arm64`.
    pub architecture: &'static str,
}

/// All images.
pub const IMAGES: [Image; 4] = [
    Image {
        id: "ami-0ec50000000000001",
        name: "al2023-ami-ecs-hvm-2023.0.0-kernel-6.1-x86_64",
        architecture: "x86_64",
    },
    Image {
        id: "ami-0ec50000000000002",
        name: "al2023-ami-ecs-hvm-2023.0.0-kernel-6.1-arm64",
        architecture: "arm64",
    },
    Image { id: "ami-0ec50000000000003", name: "amzn2-ami-ecs-hvm-2.0.0-x86_64-ebs", architecture: "x86_64" },
    Image { id: "ami-0ec50000000000004", name: "amzn2-ami-ecs-hvm-2.0.0-arm64-ebs", architecture: "arm64" },
];

/// The levels of a public parameter's name that select a variant of an image.
const VARIANTS: [&str; 5] = ["arm64", "gpu", "inf", "kernel-5.10", "neuron"];

/// Returns the default value of a public parameter, given its name without the leading slash.
#[must_use]
pub fn public_parameter(name: &str) -> Option<String> {
    if let Some(tag) = name.strip_prefix("aws/service/aws-for-fluent-bit/") {
        let version = tag.strip_prefix("init-").unwrap_or(tag);
        let is_tag = ["latest", "stable"].contains(&version)
            || version.split('.').all(|part| part.parse::<u32>().is_ok());
        return is_tag.then(|| format!("public.ecr.aws/aws-observability/aws-for-fluent-bit:{tag}"));
    }

    if let Some(rest) = name.strip_prefix("aws/service/bottlerocket/aws-ecs-") {
        let (_, architecture) = rest.strip_suffix("/latest/image_id")?.split_once('/')?;
        return IMAGES
            .iter()
            .find(|image| image.architecture == architecture)
            .map(|image| image.id.to_owned());
    }

    let (path, attribute) =
        name.strip_prefix("aws/service/ecs/optimized-ami/")?.split_once("/recommended")?;
    let mut levels = path.split('/');
    let family = match levels.next()? {
        "amazon-linux-2023" => "al2023",
        "amazon-linux-2" | "amazon-linux" => "amzn2",
        _ => return None,
    };
    let architecture = if path.ends_with("arm64") { "arm64" } else { "x86_64" };
    let image =
        IMAGES.iter().find(|image| image.name.starts_with(family) && image.architecture == architecture);
    let image = image.filter(|_| levels.all(|level| VARIANTS.contains(&level)))?;

    match attribute {
        "" => Some(
            serde_json::json!({"image_id": image.id, "image_name": image.name, "schema_version": 1})
                .to_string(),
        ),
        "/image_id" => Some(image.id.to_owned()),
        "/image_name" => Some(image.name.to_owned()),
        _ => None,
    }
}
