//! The code of functions: zip files in the blob store, and references to images.

use crate::function::{environment, invalid};
use crate::shapes::code as errors;
use crate::stored::{Code, Function};
use crate::version;
use barque_aws_protocol::shape::Blob;
use barque_context::function::{Package, PackageSource};
use barque_context::{Consistency, ErrorKind, MasterContext, OperationError};
use barque_model::TaskDefinition;
use barque_model::function::{NAME_LABEL, REVISION_LABEL, label};
use barque_service_kit::code::from_operation;
use barque_service_kit::{Context, Error, View, read};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use object_store::ObjectStoreExt;
use object_store::path::Path;
use ring::digest::{SHA256, digest};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// Lambda's limits on the size of an uploaded zip file, and on that of its contents.
pub(crate) const ZIP_BYTES_MAX: usize = 50 << 20;
const UNZIPPED_BYTES_MAX: u128 = 250 << 20;
/// Maximum size of a message to an agent.
const PART_BYTES_MAX: usize = 256 * 1024;
/// The directory of zip files in the blob store.
const DIRECTORY: &str = "lambda";
/// The age below which the transaction that names a zip file may still commit.
const ORPHAN_AGE_MS_MIN: u64 = 3_600_000;

fn path(code: &Code) -> Path {
    Path::from_iter([DIRECTORY, &code.object])
}

/// Stores the zip file or resolves the image of a request.
pub(crate) async fn prepare(
    context: &Context,
    zip_file: Option<&Blob>,
    image: Option<&str>,
) -> Result<Code, Error> {
    match (zip_file, image) {
        (Some(zip_file), None) => store_zip(&context.master, Bytes::from(zip_file.0.clone())).await,
        (None, Some(image)) => resolve_image(context, image).await,
        _ => Err(invalid("Specify exactly one of ZipFile and ImageUri.")),
    }
}

async fn store_zip(master: &MasterContext, content: Bytes) -> Result<Code, Error> {
    let checked = content.clone();
    let sha256 = tokio::task::spawn_blocking(move || check_zip(&checked)).await;
    let code = Code {
        object: format!("{}-{:032x}", master.replica().now().0, rand::random::<u128>()),
        size_bytes: content.len().try_into().unwrap_or(i64::MAX),
        sha256: sha256.map_err(|error| Error::new(errors::SERVICE, error.to_string()))??,
        ..Code::default()
    };
    if let Err(error) = delete_orphans(master).await {
        tracing::warn!(%error, "failed to delete the zip files that no function names");
    }
    let stored =
        master.blobs_for_write().await.map_err(from_operation)?.put(&path(&code), content.into()).await;
    stored.map_err(|error| Error::new(errors::SERVICE, format!("Failed to store the zip file: {error}")))?;
    Ok(code)
}

/// Deletes the zip files that interrupted calls have left behind. A file's name starts with the time of its upload.
async fn delete_orphans(master: &MasterContext) -> Result<(), Error> {
    let failed = |error: object_store::Error| Error::new(errors::SERVICE, error.to_string());
    let old_before_ms = master.replica().now().0.saturating_sub(ORPHAN_AGE_MS_MIN);
    let named: BTreeSet<Path> = read(master, Consistency::Linearizable, |view| {
        let mut paths = BTreeSet::new();
        for function in view.list::<Function>("", None) {
            paths.extend(of_all_versions(view, &function?.name)?.iter().map(path));
        }
        Ok::<_, Error>(paths)
    })
    .await?;
    let store = master.blobs().map_err(from_operation)?;
    let objects: Vec<_> = store.list(Some(&DIRECTORY.into())).try_collect().await.map_err(failed)?;
    for object in objects.iter().filter(|object| !named.contains(&object.location)) {
        let uploaded_at_ms =
            object.location.filename().and_then(|name| name.split_once('-')?.0.parse::<u64>().ok());
        if uploaded_at_ms.is_some_and(|at_ms| at_ms < old_before_ms) {
            store.delete(&object.location).await.map_err(failed)?;
        }
    }
    Ok(())
}

/// Reports the defects that a zip file's directory reveals, and returns its digest. Agents rely on none of this.
fn check_zip(content: &[u8]) -> Result<String, Error> {
    if content.len() > ZIP_BYTES_MAX {
        return Err(invalid(format!(
            "ZipFile must be smaller than {ZIP_BYTES_MAX} bytes. Use an image instead."
        )));
    }
    let archive =
        zip::ZipArchive::new(std::io::Cursor::new(content)).ok().filter(|archive| !archive.is_empty());
    let archive = archive.ok_or_else(|| {
        invalid("Could not unzip uploaded file. Check your file, then try to upload again.")
    })?;
    if archive.decompressed_size().is_some_and(|size| size > UNZIPPED_BYTES_MAX) {
        return Err(invalid(format!("Unzipped size must be smaller than {UNZIPPED_BYTES_MAX} bytes.")));
    }
    if archive.file_names().any(|name| name.starts_with('/') || name.split('/').any(|part| part == "..")) {
        return Err(invalid("The paths in ZipFile must be relative and must not contain '..'."));
    }
    Ok(Blob(digest(&SHA256, content).as_ref().to_vec()).to_base64())
}

/// Returns the repository and the tag or digest of an image in the built-in registry.
pub(crate) fn parse_builtin<'a>(master: &MasterContext, image: &'a str) -> Option<(&'a str, &'a str)> {
    let (host, path) = image.split_once('/')?;
    let scope = master.scope();
    let hosts =
        [master.registry_address(), &format!("{}.dkr.ecr.{}.amazonaws.com", scope.account, scope.region)];
    let (name, digest) = path.split_once('@').map_or((path, None), |(name, digest)| (name, Some(digest)));
    let (repository, tag) = name.split_once(':').unwrap_or((name, "latest"));
    hosts.iter().any(|own| own.eq_ignore_ascii_case(host)).then_some((repository, digest.unwrap_or(tag)))
}

/// Pins an image of the built-in registry, which the caller must be allowed to pull.
async fn resolve_image(context: &Context, image: &str) -> Result<Code, Error> {
    if image.is_empty() || image.len() > 255 || !image.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(invalid("ImageUri is not a valid image reference."));
    }
    let Some((repository, reference)) = parse_builtin(&context.master, image) else {
        let sha256 = hex::encode(digest(&SHA256, image.as_bytes()));
        return Ok(Code {
            sha256,
            image: image.to_owned(),
            resolved_image: image.to_owned(),
            ..Code::default()
        });
    };
    let key = if reference.contains(':') { "imageDigest" } else { "imageTag" };
    let input = json!({"repositoryName": repository, "imageIds": [{key: reference}]});
    let found =
        context.services.invoke(&context.master, &context.requester, "ecr:BatchGetImage", input).await;
    let missing = || invalid(format!("Source image {image} does not exist. Provide a valid source image."));
    let is_final =
        |error: &Error| error.code.is_fault() || error.code == barque_service_kit::Code::AccessDenied;
    let found = found.map_err(|error| if is_final(&error) { error } else { missing() })?;
    let digest = found["images"][0]["imageId"]["imageDigest"].as_str().ok_or_else(missing)?;
    let host = image.split('/').next().unwrap_or_default();
    Ok(Code {
        sha256: digest.trim_start_matches("sha256:").to_owned(),
        image: image.to_owned(),
        resolved_image: format!("{host}/{repository}@{digest}"),
        repository: repository.to_owned(),
        ..Code::default()
    })
}

/// Returns the code of `$LATEST` and of each published version.
pub(crate) fn of_all_versions(view: &View<'_>, name: &str) -> Result<Vec<Code>, Error> {
    let functions = view.get::<Function>(name).transpose().into_iter().chain(version::all(view, name));
    functions.map(|function| Ok(function?.code())).collect()
}

/// Deletes those of a function's former zip files that none of its versions names. A later upload deletes any
/// that this misses.
pub(crate) async fn discard_unused(master: &MasterContext, name: &str, former: Vec<Code>) {
    let Ok(used) = read(master, Consistency::Linearizable, |view| of_all_versions(view, name)).await else {
        return;
    };

    let unused: BTreeMap<_, _> =
        former.iter().filter(|code| !used.contains(code)).map(|code| (&code.object, code)).collect();
    for code in unused.into_values() {
        discard(master, code).await;
    }
}

/// Deletes a zip file that no function names.
async fn discard(master: &MasterContext, code: &Code) {
    if let Some(store) = master.blobs().ok().filter(|_| !code.object.is_empty())
        && let Err(error) = store.delete(&path(code)).await
    {
        tracing::warn!(object = code.object, %error, "failed to delete a function's unused zip file");
    }
}

/// Discards new code if the transaction that was to name it has certainly not been committed.
pub(crate) async fn discard_if_rejected<T>(
    master: &MasterContext,
    code: &Code,
    outcome: Result<T, Error>,
) -> Result<T, Error> {
    if outcome.as_ref().is_err_and(|error| !error.code.is_fault()) {
        discard(master, code).await;
    }
    outcome
}

/// Provides agents with the environment and code of functions.
pub(crate) struct Packages;

#[async_trait::async_trait]
impl PackageSource for Packages {
    async fn package(
        &self,
        master: &MasterContext,
        definition: &TaskDefinition,
    ) -> Result<Package, OperationError> {
        let current = |view: &View<'_>| {
            let name = label(definition, NAME_LABEL).unwrap_or_default();
            let function =
                version::with_revision(view, name, label(definition, REVISION_LABEL).unwrap_or_default())?;
            function.map(|function| Ok((function.code(), environment(view, &function)?))).transpose()
        };
        let found = read(master, Consistency::Stale, current).await;
        let found = found.map_err(|error: Error| unavailable(&error.message))?;
        let (code, environment) = found.ok_or_else(|| {
            OperationError::new(ErrorKind::ResourceNotFound, "The function has been updated or deleted.")
        })?;
        if code.object.is_empty() {
            return Ok(Package { environment, code: None });
        }
        let object = master.blobs()?.get(&path(&code)).await.map_err(|error| {
            if matches!(error, object_store::Error::NotFound { .. }) {
                let message = "The function's zip file is no longer in the blob store. Upload it again.";
                return OperationError::new(ErrorKind::ResourceNotFound, message);
            }
            unavailable(&error)
        })?;
        let parts = object.into_stream().map_err(|error| unavailable(&error)).map_ok(|mut rest: Bytes| {
            let next = move || (!rest.is_empty()).then(|| Ok(rest.split_to(rest.len().min(PART_BYTES_MAX))));
            stream::iter(std::iter::from_fn(next))
        });
        Ok(Package { environment, code: Some(parts.try_flatten().boxed()) })
    }
}

fn unavailable(cause: &dyn std::fmt::Display) -> OperationError {
    OperationError::new(ErrorKind::Unavailable, format!("Failed to read the function: {cause}"))
}
