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
    /// The path of its public parameters, below `/aws/service/ecs/optimized-ami/`.
    pub path: &'static str,
}

/// All images.
pub const IMAGES: [Image; 4] = [
    Image {
        id: "ami-0ec50000000000001",
        name: "al2023-ami-ecs-hvm-2023.0.0-kernel-6.1-x86_64",
        architecture: "x86_64",
        path: "amazon-linux-2023/recommended",
    },
    Image {
        id: "ami-0ec50000000000002",
        name: "al2023-ami-ecs-hvm-2023.0.0-kernel-6.1-arm64",
        architecture: "arm64",
        path: "amazon-linux-2023/arm64/recommended",
    },
    Image {
        id: "ami-0ec50000000000003",
        name: "amzn2-ami-ecs-hvm-2.0.0-x86_64-ebs",
        architecture: "x86_64",
        path: "amazon-linux-2/recommended",
    },
    Image {
        id: "ami-0ec50000000000004",
        name: "amzn2-ami-ecs-hvm-2.0.0-arm64-ebs",
        architecture: "arm64",
        path: "amazon-linux-2/arm64/recommended",
    },
];

/// Returns the value of a public parameter, given its name without the leading slash.
#[must_use]
pub fn public_parameter(name: &str) -> Option<String> {
    let path = name.strip_prefix("aws/service/ecs/optimized-ami/")?;
    IMAGES.iter().find_map(|image| match path.strip_prefix(image.path)? {
        "" => Some(
            serde_json::json!({"image_id": image.id, "image_name": image.name, "schema_version": 1})
                .to_string(),
        ),
        "/image_id" => Some(image.id.to_owned()),
        "/image_name" => Some(image.name.to_owned()),
        _ => None,
    })
}
