//! Describes and lists secrets and versions, without their values.

use barque_aws_protocol::shape::Timestamp;
use barque_service_kit::{Access, Error, Page, Query, Stored, View};

use super::{access, find, non_empty, tag_shapes};
use crate::shapes::{
    DescribeSecretRequest, DescribeSecretResponse, Filter, FilterNameStringType, ListSecretVersionIdsRequest,
    ListSecretVersionIdsResponse, ListSecretsRequest, ListSecretsResponse, SecretListEntry,
    SecretVersionsListEntry, SortByType, SortOrderType, code, op,
};
use crate::stored::{Secret, SecretVersion};

const PAGE_SIZE: i32 = 100;

/// Returns whether a secret passes every filter. It must match one of a filter's values, and none of those that
/// start with `!`.
pub(super) fn matches(secret: &Stored<Secret>, filters: &[Filter]) -> bool {
    filters.iter().all(|filter| {
        let values = filter.values.iter().flatten();
        let has = |value: &str| has_prefix(secret, filter.key.unwrap_or(FilterNameStringType::All), value);
        let mut wanted = values.clone().filter(|value| !value.starts_with('!')).peekable();
        (wanted.peek().is_none() || wanted.any(|value| has(value)))
            && !values.filter_map(|value| value.strip_prefix('!')).any(has)
    })
}

fn has_prefix(secret: &Stored<Secret>, key: FilterNameStringType, prefix: &str) -> bool {
    match key {
        FilterNameStringType::Name => secret.name.starts_with(prefix),
        FilterNameStringType::Description => {
            secret.description.to_lowercase().starts_with(&prefix.to_lowercase())
        }
        FilterNameStringType::TagKey => secret.tags.iter().any(|tag| tag.key.starts_with(prefix)),
        FilterNameStringType::TagValue => secret.tags.iter().any(|tag| tag.value.starts_with(prefix)),
        FilterNameStringType::PrimaryRegion | FilterNameStringType::OwningService => false,
        FilterNameStringType::All => {
            let tags = secret.tags.iter().flat_map(|tag| [&tag.key, &tag.value]);
            let fields: Vec<String> =
                tags.chain([&secret.name, &secret.description]).map(|text| text.to_lowercase()).collect();
            prefix
                .to_lowercase()
                .split_whitespace()
                .all(|word| fields.iter().any(|field| field.contains(word)))
        }
    }
}

fn to_entry(view: &View<'_>, secret: &Stored<Secret>) -> SecretListEntry {
    SecretListEntry {
        arn: Some(secret.arn(view)),
        name: Some(secret.name.clone()),
        description: non_empty(&secret.description),
        kms_key_id: non_empty(&secret.kms_key_id),
        created_date: Some(Timestamp::from_ms(secret.created_at_ms)),
        last_changed_date: Some(Timestamp::from_ms(secret.changed_at_ms)),
        deleted_date: secret.is_deleted().then(|| Timestamp::from_ms(secret.deleted_at_ms)),
        secret_versions_to_stages: secret.stages_by_version(),
        tags: tag_shapes(secret),
        ..SecretListEntry::default()
    }
}

impl Query for op::DescribeSecret {
    const FIELDS: &'static [&'static str] = &["SecretId"];

    fn access(view: &View<'_>, input: &DescribeSecretRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.secret_id)?])
    }

    fn run(view: &View<'_>, input: &DescribeSecretRequest) -> Result<DescribeSecretResponse, Error> {
        let entry = to_entry(view, &find(view, &input.secret_id)?);
        Ok(DescribeSecretResponse {
            arn: entry.arn,
            name: entry.name,
            description: entry.description,
            kms_key_id: entry.kms_key_id,
            created_date: entry.created_date,
            last_changed_date: entry.last_changed_date,
            deleted_date: entry.deleted_date,
            version_ids_to_stages: entry.secret_versions_to_stages,
            tags: entry.tags,
            ..DescribeSecretResponse::default()
        })
    }
}

/// Returns the secrets that follow `after` in the requested order, which is by creation time by default.
fn sorted(
    view: &View<'_>,
    input: &ListSecretsRequest,
    after: Option<&str>,
) -> Result<Vec<Stored<Secret>>, Error> {
    let mut secrets = view.list::<Secret>("", None).collect::<Result<Vec<_>, _>>()?;
    secrets.sort_by_key(|secret| match input.sort_by {
        None | Some(SortByType::CreatedDate) => secret.created_at_ms,
        Some(SortByType::LastChangedDate) => secret.changed_at_ms,
        Some(SortByType::Name | SortByType::LastAccessedDate) => 0,
    });
    if input.sort_order == Some(SortOrderType::Desc) {
        secrets.reverse();
    }
    let Some(after) = after else { return Ok(secrets) };
    let message = "The last secret of the previous page was deleted. Start the listing again.";
    let last = secrets.iter().position(|secret| secret.name == after);
    Ok(secrets.split_off(last.ok_or_else(|| Error::new(code::INVALID_NEXT_TOKEN, message))? + 1))
}

impl Query for op::ListSecrets {
    const FIELDS: &'static [&'static str] = &[
        "Filters",
        "IncludePlannedDeletion",
        "MaxResults",
        "NextToken",
        "SortBy=created-date",
        "SortBy=last-changed-date",
        "SortBy=name",
        "SortOrder",
    ];

    fn access(_: &View<'_>, _: &ListSecretsRequest) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &ListSecretsRequest) -> Result<ListSecretsResponse, Error> {
        let page = Page::new("secrets", input.next_token.as_deref(), input.max_results.unwrap_or(PAGE_SIZE))?;
        let entry = |secret: &Stored<Secret>| {
            let is_listed = !secret.is_deleted()
                || input.include_planned_deletion == Some(true) && !secret.is_expired(view);
            let filters = input.filters.as_deref().unwrap_or_default();
            Ok((is_listed && matches(secret, filters)).then(|| to_entry(view, secret)))
        };
        // Without a requested order, the order of names keeps a token valid when its secret is deleted.
        let (secrets, next_token) = if input.sort_by.is_none() && input.sort_order.is_none() {
            page.collect(view.list("", page.after()), entry)?
        } else {
            page.collect(sorted(view, input, page.after())?.into_iter().map(Ok), entry)?
        };
        Ok(ListSecretsResponse { secret_list: Some(secrets), next_token })
    }
}

impl Query for op::ListSecretVersionIds {
    const FIELDS: &'static [&'static str] = &["SecretId", "IncludeDeprecated", "MaxResults", "NextToken"];

    fn access(view: &View<'_>, input: &ListSecretVersionIdsRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.secret_id)?])
    }

    fn run(
        view: &View<'_>,
        input: &ListSecretVersionIdsRequest,
    ) -> Result<ListSecretVersionIdsResponse, Error> {
        let secret = find(view, &input.secret_id)?;
        let prefix = secret.version_prefix();
        let page = Page::new(&prefix, input.next_token.as_deref(), input.max_results.unwrap_or(PAGE_SIZE))?;
        let (versions, next_token) =
            page.collect(view.list::<SecretVersion>(&prefix, page.after()), |version| {
                let stages = Some(secret.stages_of(&version.version_id)).filter(|stages| !stages.is_empty());
                Ok((stages.is_some() || input.include_deprecated == Some(true)).then(|| {
                    SecretVersionsListEntry {
                        version_id: Some(version.version_id.clone()),
                        version_stages: stages,
                        created_date: Some(Timestamp::from_ms(version.created_at_ms)),
                        kms_key_ids: Some(vec!["DefaultEncryptionKey".to_owned()]),
                        last_accessed_date: None,
                    }
                }))
            })?;
        let arn = Some(secret.arn(view));
        let name = Some(secret.name.clone());
        Ok(ListSecretVersionIdsResponse { arn, name, versions: Some(versions), next_token })
    }
}
