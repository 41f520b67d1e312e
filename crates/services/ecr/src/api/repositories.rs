//! Creates, describes, configures and deletes repositories.

use barque_aws_protocol::shape::Timestamp;
use barque_service_kit::{Access, Caller, Error, Mutation, Page, Query, Transaction, View};
use std::collections::BTreeMap;

use super::{PAGE_SIZE, access, registry_id, tags};
use crate::repository;
use crate::shapes::{
    self, CreateRepositoryRequest, CreateRepositoryResponse, DeleteRepositoryRequest,
    DeleteRepositoryResponse, DescribeRepositoriesRequest, DescribeRepositoriesResponse,
    EncryptionConfiguration, EncryptionType, ImageScanningConfiguration, ImageTagMutability,
    ImageTagMutabilityExclusionFilter as Exclusion, ImageTagMutabilityExclusionFilterType,
    PutImageTagMutabilityRequest, PutImageTagMutabilityResponse, code, op,
};
use crate::stored::{Image, Repository};

impl Repository {
    fn describe(&self, view: &View<'_>) -> shapes::Repository {
        let exclusions = self.mutability_exclusions.iter().map(|filter| Exclusion {
            filter: filter.clone(),
            filter_type: ImageTagMutabilityExclusionFilterType::Wildcard,
        });
        let has_exclusions = !self.mutability_exclusions.is_empty();
        shapes::Repository {
            created_at: Some(Timestamp::from_ms(self.created_at_ms)),
            encryption_configuration: Some(EncryptionConfiguration {
                encryption_type: EncryptionType::Aes256,
                kms_key: None,
            }),
            image_scanning_configuration: Some(ImageScanningConfiguration { scan_on_push: Some(false) }),
            image_tag_mutability: Some(match (self.is_immutable, has_exclusions) {
                (false, false) => ImageTagMutability::Mutable,
                (false, true) => ImageTagMutability::MutableWithExclusion,
                (true, false) => ImageTagMutability::Immutable,
                (true, true) => ImageTagMutability::ImmutableWithExclusion,
            }),
            image_tag_mutability_exclusion_filters: has_exclusions.then(|| exclusions.collect()),
            registry_id: registry_id(view),
            repository_arn: Some(repository::arn(view.scope(), &self.name)),
            repository_name: Some(self.name.clone()),
            repository_uri: Some(format!("{}/{}", view.registry_address(), self.name)),
        }
    }

    fn with_mutability(
        self,
        mutability: ImageTagMutability,
        exclusions: Option<&[Exclusion]>,
    ) -> Result<Self, Error> {
        let (is_immutable, has_exclusions) = match mutability {
            ImageTagMutability::Mutable => (false, false),
            ImageTagMutability::MutableWithExclusion => (false, true),
            ImageTagMutability::Immutable => (true, false),
            ImageTagMutability::ImmutableWithExclusion => (true, true),
        };
        let exclusions = exclusions.unwrap_or_default();
        if has_exclusions == exclusions.is_empty() {
            return Err(Error::invalid(
                "Specify imageTagMutabilityExclusionFilters if, and only if, imageTagMutability is \
                 MUTABLE_WITH_EXCLUSION or IMMUTABLE_WITH_EXCLUSION.",
            ));
        }
        let mutability_exclusions = exclusions.iter().map(|each| each.filter.clone()).collect();
        Ok(Self { is_immutable, mutability_exclusions, ..self })
    }
}

impl Mutation for op::CreateRepository {
    const FIELDS: &'static [&'static str] = &[
        "registryId",
        "repositoryName",
        "tags",
        "imageTagMutability",
        "imageTagMutabilityExclusionFilters",
        "encryptionConfiguration.encryptionType=AES256",
    ];

    fn access(view: &View<'_>, input: &CreateRepositoryRequest) -> Result<Vec<Access>, Error> {
        let tags = tags::parse(input.tags.as_deref().unwrap_or_default())?;
        let create = access(view, &input.repository_name)?.request_tags(&tags);
        let tag = (!tags.is_empty()).then(|| create.clone().action("ecr:TagResource"));
        Ok([create].into_iter().chain(tag).collect())
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &CreateRepositoryRequest,
    ) -> Result<CreateRepositoryResponse, Error> {
        let name = &input.repository_name;
        let repository = Repository::new(tx, name)?.with_mutability(
            input.image_tag_mutability.unwrap_or(ImageTagMutability::Mutable),
            input.image_tag_mutability_exclusion_filters.as_deref(),
        )?;
        if tx.get::<Repository>(name)?.is_some() {
            let message = format!("The repository with name '{name}' already exists in the registry.");
            return Err(Error::new(code::REPOSITORY_ALREADY_EXISTS, message));
        }
        tx.put(&repository)?;
        tags::add(tx, name, input.tags.as_deref().unwrap_or_default())?;
        Ok(CreateRepositoryResponse { repository: Some(repository.describe(tx)) })
    }
}

impl Query for op::DescribeRepositories {
    const FIELDS: &'static [&'static str] = &["registryId", "repositoryNames", "maxResults", "nextToken"];

    fn access(view: &View<'_>, input: &DescribeRepositoriesRequest) -> Result<Vec<Access>, Error> {
        match &input.repository_names {
            Some(names) => names.iter().map(|name| access(view, name)).collect(),
            None => Ok(vec![Access::on(repository::arn(view.scope(), "*"))]),
        }
    }

    fn run(
        view: &View<'_>,
        input: &DescribeRepositoriesRequest,
    ) -> Result<DescribeRepositoriesResponse, Error> {
        let page =
            Page::new("repositories", input.next_token.as_deref(), input.max_results.unwrap_or(PAGE_SIZE))?;
        let (repositories, next_token) = match &input.repository_names {
            Some(names) => {
                let describe =
                    |name: &String| Ok((name.clone(), repository::find(view, name)?.describe(view)));
                let named = names.iter().map(describe).collect::<Result<BTreeMap<_, _>, Error>>()?;
                page.fill(named.into_iter().map(Ok))?
            }
            None => {
                page.collect(view.list::<Repository>("", page.after()), |each| Ok(Some(each.describe(view))))?
            }
        };
        Ok(DescribeRepositoriesResponse { next_token, repositories: Some(repositories) })
    }
}

impl Mutation for op::DeleteRepository {
    const FIELDS: &'static [&'static str] = &["registryId", "repositoryName", "force"];

    fn access(view: &View<'_>, input: &DeleteRepositoryRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.repository_name)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &DeleteRepositoryRequest,
    ) -> Result<DeleteRepositoryResponse, Error> {
        let repository = repository::find(tx, &input.repository_name)?;
        if input.force != Some(true) && tx.list::<Image>(&repository.content_id(""), None).next().is_some() {
            let message = format!(
                "The repository with name '{}' cannot be deleted because it still contains images. Delete them, or \
                 set force.",
                repository.name
            );
            return Err(Error::new(code::REPOSITORY_NOT_EMPTY, message));
        }
        // Garbage collection deletes the content, which may not fit into one transaction.
        tx.delete::<Repository>(&repository.name)?;
        Ok(DeleteRepositoryResponse { repository: Some(repository.describe(tx)) })
    }
}

impl Mutation for op::PutImageTagMutability {
    const FIELDS: &'static [&'static str] =
        &["registryId", "repositoryName", "imageTagMutability", "imageTagMutabilityExclusionFilters"];

    fn access(view: &View<'_>, input: &PutImageTagMutabilityRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.repository_name)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &PutImageTagMutabilityRequest,
    ) -> Result<PutImageTagMutabilityResponse, Error> {
        let repository = repository::find(tx, &input.repository_name)?.with_mutability(
            input.image_tag_mutability,
            input.image_tag_mutability_exclusion_filters.as_deref(),
        )?;
        tx.put(&repository)?;
        let described = repository.describe(tx);
        Ok(PutImageTagMutabilityResponse {
            image_tag_mutability: described.image_tag_mutability,
            image_tag_mutability_exclusion_filters: described.image_tag_mutability_exclusion_filters,
            registry_id: described.registry_id,
            repository_name: described.repository_name,
        })
    }
}
