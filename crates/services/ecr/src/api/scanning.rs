//! Image scanning, whose settings are only recorded.

use super::{access, registry_id};
use crate::shapes::{code, op};
use crate::stored::Repository;
use crate::{image, repository};
use barque_service_kit::recorded::{Field, RecordedFields, RecordedKind};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Resource as _, Transaction, View};
use serde_json::json;

const NOT_SCANNED: &str = "No image is scanned.";
/// The ID of the only registry configuration.
const REGISTRY: &str = "registry";

pub(crate) static REPOSITORY_SCANNING: RecordedFields = RecordedFields {
    kind: Repository::KIND,
    id: |_, repository| repository["repositoryName"].as_str().map(str::to_owned),
    fields: &[Field::new("imageScanningConfiguration.scanOnPush", NOT_SCANNED)],
    written_by: &["CreateRepository", "PutImageScanningConfiguration"],
    returned_by: &[
        ("CreateRepository", "repository"),
        ("DescribeRepositories", "repositories"),
        ("PutImageScanningConfiguration", ""),
    ],
};

pub(crate) const REGISTRY_SCANNING: RecordedKind =
    RecordedKind { name: "ecr:scanning-configuration", consequence: NOT_SCANNED };

impl Mutation for op::PutImageScanningConfiguration {
    const FIELDS: &'static [&'static str] = &["registryId", "repositoryName"];
    const IS_RECORDED_ONLY: bool = true;

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.repository_name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        Ok(Self::Output {
            image_scanning_configuration: Some(crate::shapes::ImageScanningConfiguration {
                scan_on_push: Some(false),
            }),
            registry_id: registry_id(tx),
            repository_name: Some(repository::find(tx, &input.repository_name)?.name),
        })
    }
}

impl Mutation for op::PutRegistryScanningConfiguration {
    const FIELDS: &'static [&'static str] = &["rules", "scanType"];
    const IS_RECORDED_ONLY: bool = true;

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let rules = input["rules"].as_array().cloned().unwrap_or_default();
        let configuration =
            json!({"scanType": input["scanType"].as_str().unwrap_or("BASIC"), "rules": rules});

        // Terraform destroys the configuration by restoring the default.
        if rules.is_empty() && configuration["scanType"] == "BASIC" {
            REGISTRY_SCANNING.delete(tx, REGISTRY)?;
        } else {
            REGISTRY_SCANNING.put(tx, REGISTRY, &configuration, None)?;
        }
        Ok(Self::Output { registry_scanning_configuration: Some(configuration) })
    }
}

impl Query for op::GetRegistryScanningConfiguration {
    const FIELDS: &'static [&'static str] = &[];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, _: &Self::Input) -> Result<Self::Output, Error> {
        let configuration = REGISTRY_SCANNING.get(view, REGISTRY)?;
        let configuration = configuration.unwrap_or_else(|| json!({"scanType": "BASIC", "rules": []}));
        Ok(Self::Output { registry_id: registry_id(view), scanning_configuration: Some(configuration) })
    }
}

impl Query for op::DescribeImageScanFindings {
    const FIELDS: &'static [&'static str] =
        &["imageId", "maxResults", "nextToken", "registryId", "repositoryName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.repository_name)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let reference = input.image_id.image_digest.as_deref().or(input.image_id.image_tag.as_deref());
        let reference = reference.ok_or_else(|| Error::invalid("Specify imageDigest or imageTag."))?;
        image::find(view, &repository::find(view, &input.repository_name)?, reference)?;

        Err(Error::new(
            code::SCAN_NOT_FOUND,
            "The image has no scan, because this server does not scan images.",
        ))
    }
}
