//! Lists repositories, tags and referrers. A `Link` header leads to the next page.

use axum::Json;
use axum::response::{IntoResponse, Response};
use barque_context::Consistency;
use barque_service_kit::{StoreError, read};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};

use super::call::Call;
use super::failure::Failure;
use crate::image;
use crate::manifest::{self, Manifest};
use crate::name::Digest;
use crate::stored::{Image, Repository};

/// Default and maximum number of names per page.
const NAMES_MAX: usize = 1000;
/// Maximum number of referrers per page.
const REFERRERS_MAX: usize = 100;
/// A page of referrers ends once their manifests, which are read for their annotations, have this total size.
const REFERRER_BYTES_MAX: u64 = 1 << 20;

type Link = Option<[(&'static str, String); 1]>;

pub(super) async fn repositories(call: &Call<'_>) -> Result<Response, Failure> {
    let (names, link) = read(call.master, Consistency::Linearizable, |view| {
        let all = view.list::<Repository>("", call.parameters.last.as_deref());
        page(call, all.map(|repository| Ok(repository?.value.name)))
    })
    .await?;
    Ok((link, Json(json!({"repositories": names}))).into_response())
}

pub(super) async fn tags(call: &Call<'_>) -> Result<Response, Failure> {
    let (names, link) = call
        .read(|view, repository| {
            let all = image::list_tags(view, &repository, call.parameters.last.as_deref());
            Ok(page(call, all.map(|tag| Ok(tag?.value.name)))?)
        })
        .await?;
    Ok((link, Json(json!({"name": call.route.name, "tags": names}))).into_response())
}

fn page(
    call: &Call<'_>,
    mut all: impl Iterator<Item = Result<String, StoreError>>,
) -> Result<(Vec<String>, Link), StoreError> {
    let count = call.parameters.n.unwrap_or(NAMES_MAX).min(NAMES_MAX);
    let names: Vec<String> = all.by_ref().take(count).collect::<Result<_, _>>()?;
    let last = names.last().filter(|_| all.next().is_some());
    let link = last.map(|last| next_link(call, &format!("n={count}&last={last}")));
    Ok((names, link))
}

fn next_link(call: &Call<'_>, query: &str) -> [(&'static str, String); 1] {
    [("link", format!("<{}?{query}>; rel=\"next\"", call.parts.uri.path()))]
}

pub(super) async fn referrers(call: &Call<'_>) -> Result<Response, Failure> {
    let subject = Digest::parse(&call.route.reference)?;
    // Some clients do not escape the plus sign of a media type.
    let filter = call.parameters.artifact_type.as_ref().map(|text| text.replace(' ', "+"));
    let (images, has_more) = call
        .read(|view, repository| {
            let mut images = Vec::new();
            let mut size_bytes = 0;
            for image in image::list_referrers(view, &repository, &subject, call.parameters.last.as_deref()) {
                let image = image?.value;
                if images.len() == REFERRERS_MAX || size_bytes >= REFERRER_BYTES_MAX {
                    return Ok((images, true));
                }
                if filter.as_ref().is_none_or(|filter| *filter == image.artifact_type) {
                    size_bytes += image.manifest_size_bytes;
                    images.push(image);
                }
            }
            Ok((images, false))
        })
        .await?;
    let mut manifests = Vec::new();
    let _slot = call.download_slot().await?;
    for image in &images {
        manifests.push(descriptor(call, image).await?);
    }
    let link = images.last().filter(|_| has_more).map(|last| {
        let filter = filter
            .as_ref()
            .map(|text| format!("&artifactType={}", utf8_percent_encode(text, NON_ALPHANUMERIC)));
        next_link(call, &format!("last={}{}", last.digest, filter.unwrap_or_default()))
    });
    let applied = filter.map(|_| [("oci-filters-applied", "artifactType")]);
    let index = json!({"schemaVersion": 2, "mediaType": manifest::OCI_INDEX, "manifests": manifests});
    Ok((link, applied, [("content-type", manifest::OCI_INDEX)], index.to_string()).into_response())
}

async fn descriptor(call: &Call<'_>, image: &Image) -> Result<Value, Failure> {
    let Manifest { annotations, artifact_type, .. } =
        Manifest::parse(image.manifest(call.master).await?, None)?;
    let mut descriptor =
        json!({"mediaType": image.media_type, "digest": image.digest, "size": image.manifest_size_bytes});
    if let Some(artifact_type) = artifact_type {
        descriptor["artifactType"] = json!(artifact_type);
    }
    if !annotations.is_empty() {
        descriptor["annotations"] = json!(annotations);
    }
    Ok(descriptor)
}
