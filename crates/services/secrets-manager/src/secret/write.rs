//! Creates secrets, adds versions and moves staging labels.

use barque_aws_protocol::shape::Blob;
use barque_service_kit::{Access, Caller, Error, Mutation, Resource, Transaction, View, tags};

use super::{CURRENT, PREVIOUS, access, access_to_missing, check_name, find_active, parse_tags, with_key};
use crate::shapes::{
    CreateSecretRequest, CreateSecretResponse, PutSecretValueRequest, PutSecretValueResponse,
    UpdateSecretRequest, UpdateSecretResponse, UpdateSecretVersionStageRequest,
    UpdateSecretVersionStageResponse, code, op,
};
use crate::stored::{Secret, SecretVersion};

const SUFFIX_ALPHABET: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";
const SUFFIX_LENGTH: usize = 6;
const VALUE_BYTES_MAX: usize = 65_536;
const VERSIONS_MAX: usize = 100;
const STAGES_MAX: usize = 20;
/// Barque encrypts with its own key, so a customer's KMS key is rejected rather than ignored.
const DEFAULT_KEY: &str = "KmsKeyId=alias/aws/secretsmanager";

/// The value of a new version.
#[derive(Clone, Copy)]
struct SecretValue<'a> {
    bytes: &'a [u8],
    is_binary: bool,
}

fn parse_value<'a>(
    text: &'a Option<String>,
    binary: &'a Option<Blob>,
) -> Result<Option<SecretValue<'a>>, Error> {
    let value = match (text, binary) {
        (None, None) => return Ok(None),
        (Some(text), None) => SecretValue { bytes: text.as_bytes(), is_binary: false },
        (None, Some(binary)) => SecretValue { bytes: &binary.0, is_binary: true },
        (Some(_), Some(_)) => {
            let message =
                "You can't specify both a binary secret value and a string secret value in the same secret.";
            return Err(Error::new(code::INVALID_PARAMETER, message));
        }
    };
    if value.bytes.len() > VALUE_BYTES_MAX {
        return Err(Error::invalid(format!("A secret value can have at most {VALUE_BYTES_MAX} bytes.")));
    }
    Ok(Some(value))
}

/// Returns whether the version exists with this value, which makes the request a retry.
fn is_retry(
    view: &View<'_>,
    secret: &Secret,
    version_id: &str,
    value: SecretValue<'_>,
) -> Result<bool, Error> {
    let Some(version) = secret.version(view, version_id)? else { return Ok(false) };
    let stored = version.secret.as_ref().map(|sealed| view.open(sealed)).transpose()?;
    if version.is_binary == value.is_binary && stored.as_deref() == Some(value.bytes) {
        return Ok(true);
    }
    let message = "You can't modify an existing version, you can only create a new version.";
    Err(Error::new(code::RESOURCE_EXISTS, message))
}

/// Stores `secret` with a new version that has `stages`, and returns the version ID.
fn add_version(
    tx: &mut Transaction<'_>,
    secret: &mut Secret,
    (token, value): (&Option<String>, SecretValue<'_>),
    stages: &[String],
) -> Result<String, Error> {
    let version_id = token.clone().unwrap_or_else(|| tx.uuid());
    if is_retry(tx, secret, &version_id, value)? {
        return Ok(version_id);
    }
    if stages.is_empty() || secret.stages.is_empty() {
        move_stage(secret, CURRENT, &version_id)?;
    }
    for stage in stages {
        move_stage(secret, stage, &version_id)?;
    }
    secret.changed_at_ms = tx.now().0;
    tx.put(secret)?;
    prune_versions(tx, secret)?;
    let name = secret.name.clone();
    let created_at_ms = secret.changed_at_ms;
    let version = SecretVersion { name, version_id, is_binary: value.is_binary, created_at_ms };
    tx.put(&version)?;
    tx.set_secret::<SecretVersion>(&version.id(), Some(value.bytes))?;
    Ok(version.version_id)
}

/// Makes room for one version by deleting the oldest without a label. One exists, because there are fewer labels
/// than versions.
fn prune_versions(tx: &mut Transaction<'_>, secret: &Secret) -> Result<(), Error> {
    let versions = tx.list::<SecretVersion>(&secret.version_prefix(), None).collect::<Result<Vec<_>, _>>()?;
    let deprecated = versions.iter().filter(|version| secret.stages_of(&version.version_id).is_empty());
    if versions.len() >= VERSIONS_MAX
        && let Some(oldest) = deprecated.min_by_key(|version| version.created_at_ms)
    {
        tx.delete::<SecretVersion>(&oldest.id())?;
    }
    Ok(())
}

fn move_stage(secret: &mut Secret, stage: &str, version_id: &str) -> Result<(), Error> {
    let previous = secret.stages.insert(stage.to_owned(), version_id.to_owned());
    if let Some(previous) = previous.filter(|previous| stage == CURRENT && previous != version_id) {
        // A version that has been current is no longer pending, and would look like an unfinished rotation.
        secret.stages.retain(|stage, holder| stage != "AWSPENDING" || *holder != previous);
        secret.stages.insert(PREVIOUS.to_owned(), previous);
    }
    if secret.stages.len() > STAGES_MAX {
        let message = format!("A secret can have at most {STAGES_MAX} staging labels.");
        return Err(Error::new(code::LIMIT_EXCEEDED, message));
    }
    Ok(())
}

impl Mutation for op::CreateSecret {
    const FIELDS: &'static [&'static str] = &[
        "Name",
        "ClientRequestToken",
        "Description",
        DEFAULT_KEY,
        "KmsKeyId=",
        "SecretBinary",
        "SecretString",
        "Tags",
    ];

    fn access(view: &View<'_>, input: &CreateSecretRequest) -> Result<Vec<Access>, Error> {
        check_name(&input.name)?;
        let tags = parse_tags(input.tags.as_deref().unwrap_or_default())?;
        let create = access_to_missing(view, &input.name).key("secretsmanager:Name", &input.name);
        let create = with_key(create, "secretsmanager:Description", input.description.as_ref());
        let create = with_key(create, "secretsmanager:KmsKeyId", input.kms_key_id.as_ref());
        let create = create.request_tags(&tags).resource_tags(tags.clone());
        let tag = (!tags.is_empty()).then(|| create.clone().action("secretsmanager:TagResource"));
        Ok([create].into_iter().chain(tag).collect())
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &CreateSecretRequest,
    ) -> Result<CreateSecretResponse, Error> {
        let name = &input.name;
        let token = &input.client_request_token;
        check_name(name)?;
        let value = parse_value(&input.secret_string, &input.secret_binary)?;
        let response = |view: &View<'_>, secret: &Secret, version_id| CreateSecretResponse {
            arn: Some(secret.arn(view)),
            name: Some(name.clone()),
            version_id,
            replication_status: None,
        };
        if let Some(existing) = tx.get::<Secret>(name)?.filter(|secret| !secret.is_expired(tx)) {
            if existing.is_deleted() {
                // Terraform matches "scheduled for deletion".
                let message = "You can't create this secret because a secret with this name is already scheduled for deletion.";
                return Err(Error::new(code::INVALID_REQUEST, message));
            }
            if let Some((token, value)) = token.as_ref().zip(value)
                && is_retry(tx, &existing, token, value)?
            {
                return Ok(response(tx, &existing, Some(token.clone())));
            }
            let message = format!("The operation failed because the secret {name} already exists.");
            return Err(Error::new(code::RESOURCE_EXISTS, message));
        }
        tx.delete::<Secret>(name)?;
        let mut secret = Secret {
            name: name.clone(),
            suffix: tx.random_string(SUFFIX_ALPHABET, SUFFIX_LENGTH),
            description: input.description.clone().unwrap_or_default(),
            kms_key_id: input.kms_key_id.clone().unwrap_or_default(),
            created_at_ms: tx.now().0,
            changed_at_ms: tx.now().0,
            ..Secret::default()
        };
        tx.put(&secret)?;
        tags::add::<Secret>(tx, name, parse_tags(input.tags.as_deref().unwrap_or_default())?)?;
        let version_id = value.map(|value| add_version(tx, &mut secret, (token, value), &[])).transpose()?;
        Ok(response(tx, &secret, version_id))
    }
}

impl Mutation for op::UpdateSecret {
    const FIELDS: &'static [&'static str] = &[
        "SecretId",
        "ClientRequestToken",
        "Description",
        DEFAULT_KEY,
        "KmsKeyId=",
        "SecretBinary",
        "SecretString",
    ];

    fn access(view: &View<'_>, input: &UpdateSecretRequest) -> Result<Vec<Access>, Error> {
        let update = access(view, &input.secret_id)?;
        let update = with_key(update, "secretsmanager:Description", input.description.as_ref());
        Ok(vec![with_key(update, "secretsmanager:KmsKeyId", input.kms_key_id.as_ref())])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &UpdateSecretRequest,
    ) -> Result<UpdateSecretResponse, Error> {
        let value = parse_value(&input.secret_string, &input.secret_binary)?;
        let mut secret = find_active(tx, &input.secret_id)?.value;
        secret.description = input.description.clone().unwrap_or(secret.description);
        secret.kms_key_id = input.kms_key_id.clone().unwrap_or(secret.kms_key_id);
        secret.changed_at_ms = tx.now().0;
        tx.put(&secret)?;
        let token = &input.client_request_token;
        let version_id = value.map(|value| add_version(tx, &mut secret, (token, value), &[])).transpose()?;
        Ok(UpdateSecretResponse { arn: Some(secret.arn(tx)), name: Some(secret.name), version_id })
    }
}

impl Mutation for op::PutSecretValue {
    const FIELDS: &'static [&'static str] =
        &["SecretId", "ClientRequestToken", "SecretBinary", "SecretString", "VersionStages"];

    fn access(view: &View<'_>, input: &PutSecretValueRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.secret_id)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &PutSecretValueRequest,
    ) -> Result<PutSecretValueResponse, Error> {
        let value = parse_value(&input.secret_string, &input.secret_binary)?;
        let missing =
            || Error::new(code::INVALID_REQUEST, "You must provide either SecretString or SecretBinary.");
        let version = (&input.client_request_token, value.ok_or_else(missing)?);
        let mut secret = find_active(tx, &input.secret_id)?.value;
        let version_id =
            add_version(tx, &mut secret, version, input.version_stages.as_deref().unwrap_or_default())?;
        Ok(PutSecretValueResponse {
            arn: Some(secret.arn(tx)),
            version_stages: Some(secret.stages_of(&version_id)),
            name: Some(secret.name),
            version_id: Some(version_id),
        })
    }
}

impl Mutation for op::UpdateSecretVersionStage {
    const FIELDS: &'static [&'static str] =
        &["SecretId", "VersionStage", "MoveToVersionId", "RemoveFromVersionId"];

    fn access(view: &View<'_>, input: &UpdateSecretVersionStageRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.secret_id)?.key("secretsmanager:VersionStage", &input.version_stage)])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &UpdateSecretVersionStageRequest,
    ) -> Result<UpdateSecretVersionStageResponse, Error> {
        let stage = &input.version_stage;
        let from = &input.remove_from_version_id;
        let to = &input.move_to_version_id;
        let mut secret = find_active(tx, &input.secret_id)?.value;
        let invalid = |message: String| Err(Error::new(code::INVALID_PARAMETER, message));
        // Naming the current holder makes the move a compare-and-swap.
        match (secret.stages.get(stage), from) {
            (holder, Some(from)) if holder != Some(from) => {
                return invalid(format!("The staging label {stage} is not attached to the version {from}."));
            }
            (Some(holder), None) if to.as_ref() != Some(holder) => {
                return invalid(format!(
                    "The staging label {stage} is attached to the version {holder}. Specify that version as \
                     RemoveFromVersionId."
                ));
            }
            _ => {}
        }
        match to {
            Some(to) if secret.version(tx, to)?.is_some() => move_stage(&mut secret, stage, to)?,
            Some(to) => {
                let message = format!("Secrets Manager can't find the specified secret version: {to}");
                return Err(Error::new(code::RESOURCE_NOT_FOUND, message));
            }
            None if from.is_none() => {
                return invalid("Specify MoveToVersionId or RemoveFromVersionId.".to_owned());
            }
            None if stage == CURRENT => {
                return invalid(format!("The staging label {CURRENT} can be moved, but not removed."));
            }
            None => drop(secret.stages.remove(stage)),
        }
        secret.changed_at_ms = tx.now().0;
        tx.put(&secret)?;
        Ok(UpdateSecretVersionStageResponse { arn: Some(secret.arn(tx)), name: Some(secret.name) })
    }
}
